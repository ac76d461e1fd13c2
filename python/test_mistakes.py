"""Ordinary mistakes with joining and with shared stores."""
import asyncio
import os
import pathlib
import queue
import subprocess
import sys
import tempfile
import unittest

from test_api import ROOT, WAIT, free_url

import kvd
import kvd.aio

NOBODY = 65534


class MistakeTest(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def store(self, folder="data", **options):
        options = {"timeout": WAIT, "start_timeout": 2 * WAIT, **options}
        return self.enterContext(kvd.Store(folder and self.directory / folder, **options))

    def test_join_without_another_member_founds_nothing(self):
        url = free_url()
        for join in ([url], []):
            self.assertRaisesRegex(kvd.FailedPreconditionError, "names no other member", self.store, peer_url=url, join=join)
        with self.store(peer_url=url) as first:
            first["k"] = "v"
        self.assertEqual(self.store(peer_url=url, join=[url])["k"], b"v")

    def test_another_token_is_refused(self):
        store = self.store(peer_url=free_url(), cluster_token="production")
        for token in ("test", None):
            self.assertRaisesRegex(kvd.FailedPreconditionError, "another cluster_token", self.store, "stray", peer_url=free_url(),
                                   join=[store.peer_url], cluster_token=token)
        self.assertEqual(len(store.members()), 1)

    def test_a_member_in_memory_has_no_vote_and_leaves(self):
        store = self.store(peer_url=free_url())
        with self.store(None, peer_url=free_url(), join=[store.peer_url]) as guest:
            guest["k"] = "1"
            self.assertEqual(sorted(member.is_learner for member in store.members()), [False, True])
        store["k"] = "2"
        self.assertEqual(len(store.members()), 1)

    def test_a_dead_learner_is_named_and_then_makes_way(self):
        store, dead, url = self.store(peer_url=free_url()), free_url(), free_url()
        store.add_member([dead], learner=True)
        with self.assertRaisesRegex(TimeoutError, dead.rpartition(":")[2] + " does not respond"):
            self.store("next", peer_url=url, join=[store.peer_url], start_timeout=6)
        self.store("next", peer_url=url, join=[store.peer_url])
        self.assertEqual([member.is_learner for member in store.members()], [False, False])

    def test_a_wait_for_the_majority_names_the_missing_member(self):
        urls = free_url(), free_url()
        with self.store("a", peer_url=urls[0]):
            self.store("b", peer_url=urls[1], join=urls).close()
        self.assertRaisesRegex(TimeoutError, urls[1] + " is not connected", self.store, "a", peer_url=urls[0], start_timeout=1)

    def test_a_refused_leave_keeps_the_locks(self):
        urls = free_url(), free_url()
        first = self.store("a", peer_url=urls[0], user="root", password="p")
        second = self.store("b", peer_url=urls[1], join=urls, user="app", password="p")
        for user in ("root", "app"):
            first.add_user(user, "p")
            first.add_role(user)
            first.grant_role(user, user)
        first.grant_permission("app", kvd.Range.prefix("door"), "readwrite")
        first.enable_auth()
        claim = second.acquire("door", ttl=600)
        self.assertRaises(kvd.PermissionDeniedError, second.leave)
        self.assertTrue(second.txn([claim.guard]))

    def test_no_process_gets_less_than_it_asks_for(self):
        with self.store(shared=True, sync=False):
            for name, options in (("sync", {}), ("client_url", {"sync": False, "client_url": free_url()}),
                                  ("--max-txn-ops", {"sync": False, "flags": ["--max-txn-ops", "500"]})):
                self.assertRaisesRegex(kvd.FailedPreconditionError, "option " + name, self.store, shared=True, **options)
        url = free_url()
        serving = self.store(shared=True, client_url=url)
        modest, demanding = self.store(shared=True, sync=False), self.store(shared=True, client_url=url)
        serving.close()
        modest["k"] = "1"
        self.assertEqual(self.enterContext(kvd.connect(url, timeout=WAIT))["k"], b"1")
        demanding.close()
        self.assertEqual(modest["k"], b"1")

    def test_a_failed_takeover_is_repeated(self):
        ends, lock = queue.SimpleQueue(), self.directory / "data/member/wal/lock"
        serving, other = self.store(shared=True), self.store(shared=True, on_end=ends.put)
        other["k"] = "v"
        lock.unlink()
        lock.mkdir()
        serving.close()
        self.assertRaisesRegex(kvd.Error, "cannot open the store.*lock", other.get, "k", timeout=5)
        lock.rmdir()
        self.assertEqual((other["k"], ends.empty()), (b"v", True))

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_root_does_not_serve_the_store_of_another_user(self):
        self.store(shared=True).close()
        for path in (self.directory / "data", *(self.directory / "data").rglob("*")):
            os.chown(path, NOBODY, NOBODY)
        self.assertRaisesRegex(kvd.FailedPreconditionError, "belongs to another user", self.store, shared=True)
        self.assertEqual({path.stat().st_uid for path in (self.directory / "data").rglob("*")}, {NOBODY})

    def test_an_open_peer_port_is_warned_of(self):
        for host, warns in (("127.0.0.1", False), ("0.0.0.0", True)):
            port = free_url().rpartition(":")[2]
            flags = [f"--listen-peer-urls=http://{host}:{port}"]
            program = f"import kvd; kvd.Store(None, {flags}, peer_url='127.0.0.1:{port}').close()"
            ran = subprocess.run([sys.executable, "-c", program], cwd=ROOT / "python", capture_output=True, text=True, check=True)
            self.assertEqual("can join this store" in ran.stderr, warns, ran.stderr)

    def test_put_with_a_ttl(self):
        store = self.store()
        with store.watch("k", timeout=WAIT, puts=False) as deletions:
            store.put("k", "v", ttl=2)
            asyncio.run(kvd.aio.wrap(store).put("long", "v", ttl=600))
            self.assertEqual(next(deletions).key, b"k")
        self.assertRaises(ValueError, store.put, "k", "v", ttl=5, lease=7)
        self.assertRaises(ValueError, store.put, "k", "v", ttl=0)
        self.assertRaises(TypeError, store.put, "k", None, ttl=600)
        self.assertEqual(store.list_leases(), [store.get("long").lease])
