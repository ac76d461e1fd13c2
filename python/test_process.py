"""Signals, exit, fork and logs: each in a process of its own."""
import os
import pathlib
import subprocess
import sys
import textwrap
import unittest

from test_api import WAIT, free_url

import kvd


def run(program, *arguments):
    done = subprocess.run([sys.executable, "-c", "import kvd, os, sys\n" + textwrap.dedent(program), *arguments],
                          cwd=pathlib.Path(__file__).parent, capture_output=True, text=True, timeout=2 * WAIT)
    assert done.returncode == 0, (done.returncode, done.stderr)
    return done


class ProcessTest(unittest.TestCase):
    def test_ctrl_c_ends_every_wait(self):
        done = run("""
            import signal, socket, threading
            signal.signal(signal.SIGINT, signal.default_int_handler)
            silent = socket.create_server(("127.0.0.1", 0))
            store, client = kvd.Store(), kvd.connect("127.0.0.1:%d" % silent.getsockname()[1], timeout=1000)
            claim, watch, mirror = store.acquire("door"), store.watch("k"), store.mirror("k")
            for wait in (lambda: store.lock("door").__enter__(), lambda: next(watch), claim.wait_ended, lambda: client.get("k"),
                         lambda: mirror.reach(99, timeout=1000),
                         lambda: kvd.Store(name="a", cluster=dict(zip("abc", sys.argv[1:])))):
                try:
                    threading.Timer(0.1, os.kill, (os.getpid(), signal.SIGINT)).start()
                    wait()
                except KeyboardInterrupt as interrupt:
                    kept = interrupt
                    print("interrupted")
            store["k"] = "the watch goes on"
            print(next(watch).value.decode())
            claim.release()
            store.acquire("door", 30)
            """, *(free_url() for _ in range(3)))
        self.assertEqual(done.stdout, "interrupted\n" * 6 + "the watch goes on\n")

    def test_close_leaves_a_call_alone_that_another_thread_frees(self):
        done = run("""
            import threading
            from kvd._library import lib
            store, free, cancel = kvd.Store(), lib.kvd_call_free, lib.kvd_call_cancel
            closer = threading.Thread(target=store.close)

            def free_slowly(call):
                lib.kvd_call_free, lib.kvd_call_cancel = free, lambda _: print("used while it is freed")
                closer.start()
                closer.join(0.2)
                print("close waits:", closer.is_alive())
                lib.kvd_call_cancel = cancel
                free(call)

            lib.kvd_call_free = free_slowly
            try:
                store.acquire("door")
            except kvd.ClosedError:
                closer.join()
            """)
        self.assertEqual(done.stdout, "close waits: True\n")

    def test_a_child_does_not_keep_the_directory(self):
        run("""
            import tempfile
            with tempfile.TemporaryDirectory() as directory:
                store, (wait, end) = kvd.Store(directory), os.pipe()
                if os.fork() == 0:
                    os.close(end)
                    os.read(wait, 1)
                    os._exit(0)
                store.close()
                kvd.Store(directory).close()
            """)

    def test_exit_closes_what_is_open(self):
        url = free_url()
        with kvd.Store(client_url=url, timeout=WAIT) as store:
            done = run("""
                import threading
                store, client = kvd.Store(), kvd.connect(sys.argv[1], timeout=30)
                client.acquire("door", ttl=600)
                client.put("leased", "", lease=client.lease(600, on_lost=print))
                client.mirror(on_change=id)
                threading.Thread(target=list, args=(store.watch("k"),), daemon=True).start()
                files = (os.path.realpath(f"/proc/self/fd/{fd}") for fd in os.listdir("/proc/self/fd"))
                print(next(file for file in files if "/member/" in file))
                """, url)
            self.assertEqual((list(store), done.stderr), ([], ""))
            self.assertFalse(os.path.exists(done.stdout.partition("/member/")[0]))

    def test_on_change_closes_the_store(self):
        done = run("""
            import threading, time

            def on_change(changes):
                running.set()
                while is_second and not store.closed:
                    time.sleep(0.01)
                store.close()
                ended.set()

            for is_second in (False, True):
                store, running, ended = kvd.Store(), threading.Event(), threading.Event()
                store["k"] = ""
                try:
                    store.mirror(on_change=on_change)
                except kvd.ClosedError:
                    pass
                (running if is_second else ended).wait()
                store.close()
                print(ended.wait(30))
            """)
        self.assertEqual(done.stdout, "True\nTrue\n")

    def test_fork(self):
        done = run("""
            def in_child(*calls):
                if os.fork() == 0:
                    for call in calls:
                        try:
                            print(call(), flush=True)
                        except kvd.ForkError:
                            print("refused", flush=True)
                    sys.exit(7)
                assert os.waitstatus_to_exitcode(os.wait()[1]) == 7

            in_child(lambda: len(kvd.Store()))
            store = kvd.Store()
            claim, watch = store.acquire("door"), store.watch("k")
            in_child(lambda: len(store), kvd.Store, lambda: next(watch), claim.release, claim.close, store.close)
            store["k"] = "parent"
            print(claim.is_held, next(watch).value)
            """)
        self.assertEqual(done.stdout.split(), ["0", *["refused"] * 4, "None", "None", "True", "b'parent'"])

    def test_log_goes_to_logging(self):
        done = run("""
            import logging
            logging.basicConfig(stream=sys.stdout, level=logging.INFO, format="%(name)s %(levelname)s %(message)s")
            kvd.Store()
            """)
        self.assertIn("kvd INFO ", done.stdout)
        self.assertEqual(done.stderr, "")

    def test_log_goes_to_stderr_without_handlers(self):
        self.assertIn('"level":"info"', run("kvd.Store(flags=['--log-level=info'])").stderr)

    def test_log_outputs_win(self):
        done = run("kvd.Store(flags=['--log-level=info', '--log-outputs=stdout'])")
        self.assertEqual(('"level":"info"' in done.stdout, done.stderr), (True, ""))


if __name__ == "__main__":
    unittest.main()
