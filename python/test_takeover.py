"""What goes on when another process takes a shared store over, and what ends while the store is closed."""
import concurrent.futures
import contextlib
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import unittest

from test_api import ROOT, WAIT

import kvd

SERVE = "import kvd, sys\nwith kvd.Store(sys.argv[1], shared=True): print(flush=True), sys.stdin.read()"
WATCH = """
import kvd, sys
with kvd.Store(sys.argv[1], shared=True, history_revisions=10, timeout=60) as store, store.watch("quiet", timeout=60) as changes:
    print(flush=True)
    print(next(changes).value.decode(), flush=True)
"""


class TakeoverTest(unittest.TestCase):
    def setUp(self):
        self.data = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "data"

    def store(self, **options):
        return self.enterContext(kvd.Store(self.data, shared=True, timeout=WAIT, **options))

    def process(self, program):
        process = self.enterContext(subprocess.Popen([sys.executable, "-c", program, self.data], cwd=ROOT / "python", text=True,
                                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(process.kill)
        process.stdout.readline()
        return process

    @contextlib.contextmanager
    def suspended(self, process):
        process.send_signal(signal.SIGSTOP)
        yield
        process.send_signal(signal.SIGCONT)

    def test_the_time_of_a_takeover_does_not_count_against_leases(self):
        serving = self.store()
        with self.suspended(self.process(SERVE)):
            serving.put("k", "", ttl=2)
            serving.close()
            time.sleep(2.5)
            self.assertIn("k", self.store(), "also if a new process takes over")

    def test_frequent_takeovers_do_not_keep_a_lease_alive(self):
        serving = self.store()
        lease = serving.grant_lease(600)
        for _ in range(8):
            time.sleep(0.5)
            successor = self.store()
            serving.close()
            serving = successor
            serving.put("served", "")
        self.assertLess(serving.describe_lease(lease).remaining, 599)

    def test_leases_expire_after_all_processes_have_closed_together(self):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            directories = [self.data.with_name(f"data{number}") for number in range(6)]
            for number, self.data in enumerate(directories):
                serving, *others = [self.store() for _ in range(4)]
                serving.put("k", "", ttl=2)
                serving.close()
                time.sleep(number * 0.004)  # the others close at each stage of their takeover
                list(pool.map(kvd.Store.close, others))
            time.sleep(3)
            for self.data in directories:
                stores = list(pool.map(lambda _: self.store(), range(4)))
                deadline = time.monotonic() + 1  # less than the TTL
                while "k" in stores[0]:
                    self.assertLess(time.monotonic(), deadline, self.data)

    def test_a_quiet_watch_survives_a_compaction_and_a_crash(self):
        serving, worker = self.process(SERVE), self.store()
        with worker.watch("quiet", timeout=WAIT) as changes, worker.watch("busy", timeout=WAIT) as witness:
            worker.compact(max(worker.put("other", "") for _ in range(20)))
            worker.put("busy", "")
            next(witness)
            serving.kill()
            serving.wait()
            worker.put("quiet", "new")
            self.assertEqual(next(changes).value, b"new")

    def test_a_quiet_watch_survives_a_close_and_a_compaction(self):
        serving, watching = self.store(), self.process(WATCH)
        last = max(serving.put("other", "") for _ in range(20))
        with self.suspended(watching):
            serving.close()
            successor = self.store()
            successor.compact(last)
        successor.put("quiet", "new")
        self.assertEqual(watching.stdout.readline(), "new\n")

    def test_a_quiet_watch_survives_a_crash_and_the_compaction_of_a_start(self):
        serving, watching = self.process(SERVE), self.process(WATCH)
        with kvd.Store(self.data, shared=True, timeout=WAIT) as writer:
            first = min(writer.put("other", "") for _ in range(50))
        with self.suspended(watching):
            serving.kill()
            serving.wait()
            successor = self.store(history_revisions=10)
        successor.put("quiet", "new")
        while True:  # until the start has compacted
            try:
                successor.get("other", revision=first)
            except kvd.CompactedError:
                break
            self.assertLess(successor.put("other", ""), first + 10 * WAIT)
            time.sleep(0.1)
        self.assertEqual(watching.stdout.readline(), "new\n")
