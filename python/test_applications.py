"""What applications need: several processes, containers, restarts, and a cluster that grows."""
import asyncio
import concurrent.futures
import ctypes
import inspect
import os
import pathlib
import queue
import subprocess
import sys
import tempfile
import time
import unittest

from test_api import ROOT, WAIT, free_url, keys
from test_process import run

import kvd


class ApplicationTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def store(self, folder="data", **options):
        return self.enterContext(kvd.Store(self.directory / folder, timeout=WAIT, start_timeout=2 * WAIT, **options))

    def test_a_takeover_keeps_watches_and_locks_although_a_child_lives(self):
        program = "import kvd, os, sys; s = kvd.Store(sys.argv[1], shared=True); os.fork() or print(flush=True); sys.stdin.read()"
        for name in ("short", "long" * 40, "a,b"):
            with subprocess.Popen([sys.executable, "-c", program, self.directory / name], cwd=ROOT / "python",
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE) as server:
                server.stdout.readline()
                first, second = self.store(name, shared=True), self.store(name, shared=True)
                self.assertEqual((self.directory / name / "shared").stat().st_mode & 0o777, 0o700)
                claim, watch = first.acquire("door"), first.watch("k", timeout=WAIT)
                second["k"] = "1"
                server.kill()
                server.wait()
                self.assertEqual(second["k"], b"1")
                second["k"] = "2"
                self.assertRaises(kvd.AlreadyExistsError, second.acquire, "door", wait=False)
                second.close()
                self.assertEqual([next(watch).value, next(watch).value, first["k"]], [b"1", b"2", b"2"])
                self.assertTrue(first.txn([claim.guard]) and claim.is_held)
                self.assertRaisesRegex(kvd.Error, "another process", self.store, name)

    def test_refusals(self):
        self.assertRaisesRegex(kvd.InvalidArgumentError, "needs a directory", kvd.Store, shared=True)
        self.assertRaisesRegex(kvd.InvalidArgumentError, "need a peer_url", kvd.Store, join=[free_url()])
        self.assertRaisesRegex(TypeError, "no option 'share'", kvd.Store, share=True)
        alone = self.store()
        self.assertRaisesRegex(kvd.Error, "another process", self.store, shared=True)
        self.assertRaisesRegex(kvd.FailedPreconditionError, "last voter", alone.leave)
        alone.close()
        self.assertRaisesRegex(kvd.Error, "To grow the store", self.store, name="a", cluster={"a": free_url(), "b": free_url()})
        other = self.store("other", peer_url="127.0.0.1:0")
        self.assertRaisesRegex(kvd.Error, "a store of its own", self.store, peer_url=free_url(), join=[other.peer_url])

    def test_a_store_that_has_grown_takes_cluster_also_without_its_file_of_peers(self):
        urls = {"a": free_url(), "b": free_url()}
        with self.store("a", name="a", peer_url=urls["a"]) as first:
            first["k"] = "v"
        self.assertRaisesRegex(kvd.Error, "To grow the store", self.store, "a", name="a", cluster=urls)
        with self.store("a", name="a", peer_url=urls["a"]), self.store("b", name="b", peer_url=urls["b"], join=[urls["a"]]):
            pass
        (self.directory / "a/member/peers").unlink(missing_ok=True)  # as after a short run
        with concurrent.futures.ThreadPoolExecutor() as pool:
            stores = list(pool.map(lambda name: self.store(name, name=name, cluster=urls), urls))
        self.assertEqual([store["k"] for store in stores], [b"v", b"v"])

    def test_no_write_fails_while_a_store_grows_to_three_and_shrinks(self):
        first = self.store("a", peer_url=free_url())

        def grow_and_shrink():
            joined = [self.store(name, peer_url=free_url(), join=[first.peer_url]) for name in "bc"]
            self.assertEqual(len(first.members()), 3)
            for member in reversed(joined):
                member.leave()

        writes = 0
        with concurrent.futures.ThreadPoolExecutor() as pool:
            others = pool.submit(grow_and_shrink)
            while concurrent.futures.wait([others], timeout=0.01).not_done:
                first["k"] = "v"
                writes += 1
            others.result()
        self.assertEqual((len(first.members()), first.get("k").version), (1, writes))

    def test_an_unused_client_survives_a_fork(self):
        store = self.store(client_url="127.0.0.1:0")
        run("""
            client = kvd.connect(sys.argv[1], timeout=30)
            child = os.fork()
            client["parent" if child else "child"] = ""
            assert not child or os.wait()[1] == 0
            """, store.client_url)
        self.assertEqual((list(store), store.members()[0].client_urls), ([b"child", b"parent"], [store.client_url]))

    def test_a_store_without_ports_has_no_urls(self):
        store = self.store()
        member, = store.members()
        self.assertEqual((member.peer_urls, member.client_urls, store.client_url, store.peer_url), ([], [], None, None))

    @unittest.skipUnless(os.geteuid() == 0, "mounts need root")
    def test_a_small_volume_without_tmp(self):
        program = """if True:
            import contextlib, kvd, os, time
            def eventually(attempt):
                for _ in range(600):
                    with contextlib.suppress(kvd.ResourceExhaustedError):  # puts can outrun the compactions
                        if attempt():
                            return
                    time.sleep(0.1)
                raise AssertionError("the store has not freed its disk space")
            for _ in range(2):
                with kvd.Store("/mnt/data", history_revisions=100, timeout=60) as store:
                    for _ in range(1400):
                        eventually(lambda: store.put("state", os.urandom(20_000)))
                    eventually(lambda: sum(name.endswith(".wal") for name in os.listdir("/mnt/data/member/wal")) < 12)
            """
        self.run_on_a_small_volume(program)

    @unittest.skipUnless(os.geteuid() == 0, "mounts need root")
    def test_a_deletion_on_a_small_volume_refuses_no_put(self):
        self.run_on_a_small_volume("""if True:
            import kvd, os, shutil, time
            def free():
                return shutil.disk_usage("/mnt").free
            with kvd.Store("/mnt/data", timeout=60) as store:
                for batch in range(400):
                    if free() > 20 << 20:
                        store.txn(then=[kvd.Put(f"{i % 2}/{batch}/{i}", os.urandom(2000)) for i in range(50)])
                        time.sleep(0.02)
                goal = free() + (4 << 20)
                store.delete_prefix("0/")
                store.compact(store.put("probe", ""))
                for _ in range(2000):
                    store.put("probe", "")
                    if free() > goal:
                        break
                    time.sleep(0.05)
                else:
                    raise AssertionError("the store has not freed its disk space")
            """)

    @unittest.skipUnless(os.geteuid() == 0, "mounts need root")
    def test_a_timeout_on_a_full_volume_names_the_disk(self):
        self.run_on_a_small_volume("""if True:
            import kvd, subprocess
            with kvd.Store("/mnt/data", timeout=60) as store:
                subprocess.run("cat /dev/zero > /mnt/other 2> /dev/null", shell=True)
                try:
                    for _ in range(500):
                        store.delete(bytes(100_000), timeout=3)
                except kvd.Error as error:
                    assert "disk space" in str(error), error
                else:
                    raise AssertionError("the log has not filled up")
                finally:
                    subprocess.run(["rm", "/mnt/other"], check=True)
            """)

    def run_on_a_small_volume(self, program):
        setup = 'mount -t tmpfs -o size=64m none /mnt && mount -o rbind,ro /tmp /tmp && exec "$@"'
        subprocess.run(["unshare", "-m", "sh", "-c", setup, "-", sys.executable, "-c", program], cwd=ROOT / "python", check=True)

    @unittest.skipIf(hasattr(ctypes.CDLL(None), "__asan_init"), "UBSan needs free file descriptors")
    def test_a_first_connection_without_a_free_descriptor(self):
        program = """if True:
            import kvd, resource, sys
            with kvd.Store(sys.argv[1], shared=True, timeout=60), kvd.connect(f"unix://{sys.argv[1]}/shared/socket") as client:
                limits = resource.getrlimit(resource.RLIMIT_NOFILE)
                resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
                try:
                    client.put("k", "v", timeout=1)
                except kvd.Error:
                    resource.setrlimit(resource.RLIMIT_NOFILE, limits)
                    client.put("k", "v", timeout=60)
                else:
                    raise AssertionError("the client had connected before")
            """
        with tempfile.TemporaryDirectory() as directory:
            subprocess.run([sys.executable, "-c", program, directory], cwd=ROOT / "python", check=True)

    def test_history_stays_within_the_quota(self):
        store = self.store(history_revisions=100, quota_bytes=32 << 20)
        for _ in range(1500):
            revision = store.put("state", bytes(50_000))
        self.assertIsNotNone(store.get("state", revision=revision - 100))

    def test_leases_expire_while_the_store_is_closed(self):
        with self.store() as store:
            store.put("brief", "", lease=store.grant_lease(1))
            store.put("long", "", lease=store.grant_lease(600, 7))
        ends = self.directory / "data/member/lease-ends"
        outdated = ends.read_bytes()
        time.sleep(3)
        with self.store() as store:
            self.assertEqual(list(store), [b"long"])
            self.assertLess(store.describe_lease(7).remaining, 598)
            store.revoke_lease(7)
            store.grant_lease(6000, 7)
        ends.write_bytes(outdated)  # as after a crash
        self.assertGreater(self.store().describe_lease(7).remaining, 600)

    def test_a_crash_keeps_the_time_that_a_lease_has_used(self):
        run("import time; store = kvd.Store(sys.argv[1]); store.grant_lease(20, 7); time.sleep(7); os._exit(0)",
            self.directory / "data")
        self.assertLessEqual(self.store().describe_lease(7).remaining, 16)

    def test_the_last_member_starts_after_a_crash_that_follows_a_leave(self):
        url = free_url()
        run("a = kvd.Store(sys.argv[1], peer_url=sys.argv[2]); a['k'] = 'v';"
            "kvd.Store(peer_url='127.0.0.1:0', join=[a.peer_url]).leave(); os._exit(0)", self.directory / "data", url)
        self.assertEqual(self.store(peer_url=url).get("k").value, b"v")

    def test_a_member_without_a_majority(self):
        urls, changes = (free_url(), free_url()), queue.SimpleQueue()
        first = self.store("a", peer_url=urls[0], on_leader=changes.put)
        self.assertTrue(changes.get(timeout=WAIT).is_leader)
        with self.store("b", peer_url=urls[1], join=urls) as second:
            second["k"] = "v"
        self.assertIn(0, (changes.get(timeout=WAIT).leader_id for _ in range(10)))
        for expected in (kvd.UnavailableError, kvd.DeadlineExceededError):
            for call, *arguments in (first.get, "k"), (first.put, "k", "late"):
                self.assertRaisesRegex(expected, "no leader", call, *arguments, timeout=0.1)
        first.close()
        second = self.store("b", peer_url=urls[1], join=urls, wait=False)
        self.assertEqual(second.get("k", serializable=True).value, b"v")
        self.assertRaises(TimeoutError, second.wait_ready, 0.1)
        first = self.store("a", peer_url=urls[0], join=urls)
        second.wait_ready(WAIT)
        first.acquire("door", ttl=600)
        first.leave()
        second.acquire("door", wait=False)
        self.assertEqual((first.closed, len(second.members())), (True, 1))

    def test_a_prefix_confines_each_kind_of_call(self):
        whole = self.store(client_url="127.0.0.1:0")
        lease = whole.grant_lease(600)
        for key in ("a", "app/", "app0"):
            whole.put(key, "other", lease=lease)
        with kvd.connect(whole.client_url, prefix="app/", timeout=WAIT) as app, app.watch("", previous=True) as watch:
            app.put("a", "1", lease=lease)
            self.assertEqual((list(app), whole["app/a"], app.describe_lease(lease.id).keys), ([b"a"], b"1", [b"a"]))
            self.assertEqual(app.write("a", "2", previous=True).previous.key, b"a")
            self.assertEqual((next(watch).key, next(watch).previous.key), (b"a", b"a"))
            nested = app.txn([kvd.Value("a") == "2"], [kvd.Txn([], [kvd.Put("b", ""), kvd.Get(kvd.Range.starting_at("a"))])])
            self.assertEqual(keys(nested.results[0].results[1]), [b"a", b"b"])
            with app.lock("door"):
                self.assertRaises(kvd.AlreadyExistsError, whole.acquire, "app/door", wait=False)
            self.assertRaises(kvd.InvalidArgumentError, app.put, "", "")
            app.clear()
        self.assertEqual(list(whole), [b"a", b"app/", b"app0"])

    def test_server_name(self):
        subprocess.run([ROOT / "deploy/certificates/make-certificates.sh", self.directory, "member", "m", "store.example.com"],
                       check=True, capture_output=True)
        tls = kvd.Tls(*(self.directory / name for name in ("m.pem", "m.key", "ca.pem")))
        url = self.store(client_url="127.0.0.2:0", client_tls=tls).client_url
        self.assertEqual(kvd.connect(url, tls=tls, server_name="store.example.com", timeout=WAIT).count(), 0)
        for name in (None, "other.example.com"):
            self.assertRaises(kvd.UnavailableError, kvd.connect(url, tls=tls, server_name=name, timeout=0.5).count)

    def test_help_and_repr(self):
        shown = [inspect.signature(one).return_annotation for one in (kvd.Store.put, kvd.connect, kvd.aio.Store.watch)]
        self.assertEqual(shown, ["int", "Client", "Watch"])
        with kvd.Store(data_dir=self.directory) as store:
            self.assertEqual(repr(store), f"<kvd.Store {self.directory}>")
            self.assertIn("is_held=True", repr(store.acquire("door")))

    def test_many_rivals_need_few_attempts(self):
        attempts = []

        async def count(attempt):
            attempts.append(None)
            attempt.put("n", str(int(await attempt.get("n", b"0")) + 1))

        async def rivals():
            async with kvd.aio.Store(timeout=4 * WAIT) as store:
                await asyncio.gather(*(store.transact(count) for _ in range(200)))
                return await store.get("n", b"")

        self.assertEqual(asyncio.run(rivals()), b"200")
        self.assertLess(len(attempts), 3000)
