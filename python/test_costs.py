"""The shortcuts that make calls cheap do their job, and keep the guarantees. bench/embedded/interfaces.py has the times."""
import contextlib
import ctypes
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import unittest
import urllib.request

from test_api import ROOT, WAIT
from test_process import run

import kvd

SERVE = "import kvd, sys\nwith kvd.Store(sys.argv[1], shared=True): print(flush=True), sys.stdin.read()"


def wake_ups_of_clients():
    count = 0
    for path in pathlib.Path("/proc/self/task").glob("*/status"):
        with contextlib.suppress(OSError):  # the thread has ended
            if re.match(r"Name:\s+kvd-(client|socket)\n", status := path.read_text()):
                count += int(re.search(r"\nvoluntary_ctxt_switches:\s+(\d+)", status)[1])
    return count


class CostTest(unittest.TestCase):
    def setUp(self):
        self.data = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "data")

    def store(self, **options):
        return self.enterContext(kvd.Store(self.data, timeout=WAIT, start_timeout=2 * WAIT, **options))

    def server(self):
        process = self.enterContext(subprocess.Popen([sys.executable, "-c", SERVE, self.data], cwd=ROOT / "python",
                                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.addCleanup(process.kill)
        process.stdout.readline()
        return process

    def read_directly(self, store):
        store.get("k")  # connects
        before = wake_ups_of_clients()
        for _ in range(100):
            store.get("k")
        self.assertLess(wake_ups_of_clients() - before, 20, "the reads pass other threads")

    def test_a_direct_read_sees_each_write_and_each_error(self):
        self.server()
        writer, reader = self.store(shared=True), self.store(shared=True, prefix="p/")
        self.read_directly(reader)
        for size in (*range(100), 1_400_000):
            revision = writer.put("p/k", bytes(size))
            self.assertEqual(reader.get("k"), (b"k", bytes(size), revision))
        writer.compact(revision)
        self.assertRaises(kvd.CompactedError, reader.get, "k", revision=revision - 1)
        self.assertRaises(kvd.OutOfRangeError, reader.get, "k", revision=revision + 1)

    def test_a_direct_read_needs_a_permission(self):
        root = self.store(shared=True, user="root", password="1")
        root.add_user("root", "1"), root.grant_role("root", "root"), root.add_role("r"), root.grant_permission("r", "k", "read")
        root.add_user("u", "2"), root.grant_role("u", "r"), root.enable_auth()
        reader = self.store(shared=True, user="u", password="2")
        self.read_directly(reader)
        self.assertRaises(kvd.PermissionDeniedError, reader.get, "other")
        root.revoke_role("u", "r")
        self.assertRaises(kvd.PermissionDeniedError, reader.get, "k")

    def test_a_direct_read_of_a_suspended_process_ends(self):
        server, reader = self.server(), self.store(shared=True)
        reader["k"] = "1"
        self.read_directly(reader)
        server.send_signal(signal.SIGSTOP)
        os.waitpid(server.pid, os.WUNTRACED)
        with self.assertRaises((kvd.DeadlineExceededError, kvd.UnavailableError)):
            reader.get("k", timeout=0.5)
        server.send_signal(signal.SIGCONT)
        self.read_directly(reader)
        server.kill()
        self.assertEqual(reader["k"], b"1")

    def test_an_idle_reader_does_not_delay_a_close(self):
        for _ in range(5):
            serving, reader = self.store(shared=True, sync=False), self.store(shared=True, sync=False)
            self.read_directly(reader)
            began = time.monotonic()
            serving.close()
            took = time.monotonic() - began
            self.assertIsNone(reader.get("k"))
            reader.close()
            if took < 1:  # so long a member waits for the answer to its last ping
                return
        self.fail(f"the close took {took} s")

    @unittest.skipIf(hasattr(ctypes.CDLL(None), "__asan_init"), "UBSan needs free file descriptors")
    def test_a_read_without_a_free_descriptor(self):
        run("""
            import resource
            with kvd.Store(sys.argv[1], shared=True, timeout=60), kvd.Store(sys.argv[1], shared=True, timeout=60) as reader:
                reader["k"] = "1"
                limits = resource.getrlimit(resource.RLIMIT_NOFILE)
                resource.setrlimit(resource.RLIMIT_NOFILE, (3, limits[1]))
                assert reader["k"] == b"1"
                resource.setrlimit(resource.RLIMIT_NOFILE, limits)
            """, self.data)

    def test_a_mirror_counts_and_finds_its_keys_without_their_values(self):
        run("""
            import resource
            def faults():
                return resource.getrusage(resource.RUSAGE_THREAD).ru_minflt
            with kvd.Store(timeout=60) as store, store.mirror() as mirror:
                assert not mirror
                mirror.reach(max(store.put(str(key), bytes(1 << 20)) for key in range(40)))
                before = faults()
                assert mirror and len(mirror) == len(list(mirror)) == 40 and "7" in mirror and "40" not in mirror
                assert faults() - before < 1000, "a copy of the values has 10,000 pages"
            """)

    def test_a_free_lock_takes_one_transaction_and_notices_an_early_deletion(self):
        store = self.store(client_url="127.0.0.1:0")
        with kvd.connect(store.client_url, timeout=WAIT) as client:
            claim = client.acquire("door")
            store.delete_prefix("door/")
            self.assertIsInstance(claim.wait_ended(WAIT), kvd.NotFoundError)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(store.client_url + "/metrics") as response:
            self.assertRegex(response.read().decode(), r'\ngrpc_server_started_total{grpc_method="Txn".*} 1\n')

    def test_a_short_script_imports_no_slow_module(self):
        run("""
            with kvd.Store() as store:
                store["k"] = "1"
                assert store["k"] and store.list("k") and store.put_if("l", "1") and store.delete("k")
            assert not {"dataclasses", "inspect", "asyncio", "kvd._records"} & set(sys.modules)
            assert set(kvd.__all__) <= set(dir(kvd))
            import pickle
            assert pickle.loads(b"ckvd._values\\nRange\\n.") is kvd.Range  # as 0.7.0 has pickled it
            """)


if __name__ == "__main__":
    unittest.main()
