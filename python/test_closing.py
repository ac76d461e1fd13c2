"""A close ends whatever a callback waits for. Each case has a process of its own, because a failure is a deadlock."""
import unittest

from test_process import run

# `wait` runs in the callback of a mirror of `store`.
SETUP = """
    import contextlib, faulthandler, threading, time
    faulthandler.dump_traceback_later(30, exit=True)
    def begin(store, wait):
        waits, ended = threading.Event(), threading.Event()
        def on_change(_):
            waits.set()
            with contextlib.suppress(kvd.Error, kvd.ClosedError):
                wait()
            ended.set()
        store.mirror("jobs/", on_change=on_change)
        waits.wait()
        time.sleep(0.05)
        return ended
"""


class ClosingTest(unittest.TestCase):
    def check_close_ends(self, waiter: str, rounds: int = 1) -> None:
        """`waiter` is an expression that uses `store`, and gives the function that waits."""
        run(SETUP + f"""
    for _ in range({rounds}):
        store = kvd.Store(timeout=1000)
        ended = begin(store, {waiter})
        store.close()
        assert ended.is_set()
""")

    def test_a_callback_waits_for_a_feed(self) -> None:
        for feed in ("watch", "observe"):  # a close finds its objects in any order
            self.check_close_ends(f"lambda feed=store.{feed}('k'): list(feed)", rounds=8)

    def test_a_callback_waits_for_another_mirror(self) -> None:
        self.check_close_ends("lambda other=store.mirror('k'): other.reach(99)", rounds=8)

    def test_a_callback_waits_for_the_end_of_a_lease(self) -> None:
        self.check_close_ends("store.lease(600).wait_ended")

    def test_a_callback_waits_for_a_call(self) -> None:
        run(SETUP + """
    store = kvd.Store(timeout=1000, client_url="127.0.0.1:0")
    client = kvd.connect(store.client_url, timeout=1000)
    gone = threading.Event()
    ended = begin(client, lambda: gone.wait() and client.get("k"))
    store.close()
    gone.set()
    time.sleep(0.2)
    client.close()
    assert ended.is_set()
""")

    def test_at_exit_the_callbacks_of_two_stores_wait_for_each_other(self) -> None:
        run(SETUP + """
    first, second = kvd.Store(timeout=1000), kvd.Store(timeout=1000)
    begin(first, lambda watch=second.watch("k"): list(watch))
    begin(second, lambda watch=first.watch("k"): list(watch))
""")
