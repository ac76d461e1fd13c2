"""A small store is small: its threads and its files. bench/embedded/footprint.py measures wake-ups and CPU time."""
import contextlib
import pathlib
import random
import shutil
import tempfile
import time
import unittest

from test_api import WAIT, free_url
from test_process import run

import kvd

MIB = 1 << 20
VALUE = random.Random(1).randbytes(MIB)


class FootprintTest(unittest.TestCase):
    def setUp(self):
        self.data = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()), "data")

    def store(self, name="data", **options):
        return self.enterContext(kvd.Store(self.data.with_name(name), timeout=WAIT, start_timeout=2 * WAIT, **options))

    def disk_bytes(self, folder=""):
        return sum(path.stat().st_blocks * 512 for path in (self.data / folder).rglob("*"))

    def test_a_few_keys_take_little_disk_space_and_survive_a_lost_database(self):
        with self.store() as store:
            store.txn([], [kvd.Put(str(i), VALUE[:256]) for i in range(100)])
            self.assertLess(self.disk_bytes(), 2 * MIB)
        shutil.rmtree(self.data / "member/rocksdb")
        self.assertEqual(len(self.store()), 100)

    def test_a_store_that_has_dropped_its_log_grows_into_a_cluster(self):
        with self.store() as store:
            for i in range(6):
                store[str(i)] = VALUE
        self.assertLess(self.disk_bytes("member/wal"), 2 * MIB)
        url = free_url()
        first = self.store(peer_url=url)
        second, third = (self.store(name, peer_url=free_url(), join=[url]) for name in ("second", "third"))
        first.close()
        self.assertEqual(second["5"], VALUE)
        self.assertEqual([item.value for item in third.scan()], 6 * [VALUE])

    def test_a_crash_after_a_dropped_log_loses_nothing(self):
        run("""
            with kvd.Store(sys.argv[1], timeout=60) as store:
                for i in range(6):
                    store[str(i)] = bytes(1 << 20)
            store = kvd.Store(sys.argv[1], timeout=60)
            store["last"] = "1"
            os._exit(0)
            """, self.data)
        self.assertEqual(len(self.store()), 7)

    def test_a_close_frees_compacted_data(self):
        with self.store() as store:
            for _ in range(12):
                store["k"] = VALUE
            store.compact(store.status().revision)
        for _ in range(3):  # a close gives up after some seconds
            with self.store() as store:
                self.assertEqual(store["k"], VALUE)
        self.assertLess(self.disk_bytes(), 4 * MIB)

    def test_scans_with_and_without_caches_agree_with_a_read(self):
        def whole(items):
            return [(*item, item.create_revision, item.version, item.lease) for item in items]

        with self.store(sync=False) as store:
            for i in range(2600):
                store[str(i % 2500)] = VALUE[:i % 300]
        store = self.store()
        store.put("leased", "", ttl=600)
        scans = [whole(store.scan()) for _ in range(4)]
        self.assertEqual(scans, 4 * [whole(store.list())])
        self.assertEqual(len(scans[0]), 2501)

    def test_threads_exit_after_their_work_and_wait_while_none_can_start(self):
        run("""
            import contextlib, ctypes, threading, time
            store = kvd.Store(sys.argv[1], timeout=60)
            store["a"] = store["b"] = bytes(1 << 20)
            store["c"] = ""
            assert len(list(store.scan())) == 3
            deadline = time.monotonic() + 30
            while len(os.listdir("/proc/self/task")) > 9 + threading.active_count():
                assert time.monotonic() < deadline
                time.sleep(0.1)

            libc, attributes = ctypes.CDLL(None), ctypes.create_string_buffer(128)
            libc.pthread_attr_init(attributes)
            def set_stack_size(size):
                libc.pthread_attr_setstacksize(attributes, ctypes.c_size_t(size))
                assert libc.pthread_setattr_default_np(attributes) == 0
            set_stack_size(1 << 60)
            with contextlib.suppress(kvd.Error):
                list(store.scan(timeout=0.3))
                sys.exit("the scan needed no thread")
            with contextlib.suppress(kvd.Error):
                for _ in range(5):  # not every write needs one
                    store.put("c", "", timeout=0.3)
            set_stack_size(8 << 20)
            store["d"] = ""
            assert list(store.scan())[-1].key == b"d"
            """, self.data)

    def test_a_closed_shared_store_can_be_copied(self):
        with kvd.Store(self.data, shared=True, timeout=WAIT) as store:
            store["a"] = "b"
        with kvd.Store(shutil.copytree(self.data, self.data.with_name("copy")), shared=True, timeout=WAIT) as copy:
            self.assertEqual(copy["a"], b"b")

    def test_a_process_that_a_callback_starts_can_be_terminated(self):
        run("""
            import queue, signal, subprocess
            started = queue.Queue()
            with kvd.Store(sys.argv[1], timeout=60, on_leader=lambda _: started.put(subprocess.Popen(["sleep", "20"]))):
                child = started.get(timeout=60)
                child.terminate()
                assert child.wait() == -signal.SIGTERM
            """, self.data)

    def test_each_callback_has_the_signal_mask_of_the_program(self):
        run("""
            import logging, queue, signal
            masks = queue.Queue()
            def report(name):
                return lambda *_: masks.put((name, signal.pthread_sigmask(signal.SIG_BLOCK, [])))
            logging.getLogger("kvd").setLevel(logging.INFO)
            logging.getLogger("kvd").addFilter(report("log"))
            logging.getLogger("kvd").addHandler(logging.NullHandler())
            signal.pthread_sigmask(signal.SIG_SETMASK, [signal.SIGUSR1])
            with kvd.Store(sys.argv[1], timeout=60, on_leader=report("on_leader")) as store:
                signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])
                store.mirror(on_change=report("on_change"))
                store.revoke_lease(store.acquire("door", on_lost=report("on_lost")).lease)
                early, late = {signal.SIGUSR1}, {signal.SIGUSR1, signal.SIGUSR2}
                expected = {"log": early, "on_leader": early, "on_change": late, "on_lost": late}
                missing = set(expected)
                while missing:
                    name, mask = masks.get(timeout=60)
                    assert mask == expected[name], (name, mask)
                    missing.discard(name)
            """, self.data)

    def test_a_full_quota_does_not_outlive_its_option(self):
        with kvd.Store(self.data, quota_bytes=2 * MIB, timeout=WAIT) as store:
            for number in range(10):  # the alarm follows the first refusal
                with contextlib.suppress(kvd.ResourceExhaustedError):
                    store[str(number)] = VALUE
                time.sleep(0.1)
        with kvd.Store(self.data, timeout=WAIT) as store:
            store["more"] = VALUE
            self.assertEqual(store["more"], VALUE)

    def test_a_database_that_has_lost_its_name_is_kept(self):
        with kvd.Store(self.data, timeout=WAIT) as store:
            store.update({str(number): VALUE for number in range(6)})
        active, log = self.data / "member/rocksdb/ACTIVE", self.data / "member/wal"
        active.unlink()
        with self.assertRaises(kvd.DataLossError) as refusal:
            kvd.Store(self.data)
        self.assertNotIn("--force-new-cluster", str(refusal.exception))
        aside = log.rename(log.with_name("aside"))
        for flags in [], ["--force-new-cluster"]:
            self.assertRaisesRegex(kvd.DataLossError, "ACTIVE", kvd.Store, self.data, flags=flags)
        aside.rename(log)
        active.write_text("1")
        with kvd.Store(self.data, timeout=WAIT) as store:
            self.assertEqual(len(store), 6)

    def test_all_threads_block_signals(self):
        run("""
            import pathlib, re, signal
            stores = [kvd.Store(sys.argv[1], shared=True, timeout=60) for _ in range(2)]
            for store in stores:
                store["a"] = store["b"] = bytes(1 << 20)
                list(store.scan())
            for thread in set(os.listdir("/proc/self/task")) - {str(os.getpid())}:
                try:
                    status = pathlib.Path("/proc/self/task", thread, "status").read_text()
                except OSError:
                    continue
                blocked = int(re.search(r"SigBlk:(.*)", status)[1], 16)
                assert blocked >> (signal.SIGTERM - 1) & 1 or "Threads:\\t0" in status, status
            assert signal.SIGTERM not in signal.pthread_sigmask(signal.SIG_BLOCK, [])
            """, self.data)
