"""Ordinary mistakes with joining and with shared stores."""
import asyncio
import contextlib
import os
import pathlib
import queue
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from unittest import mock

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

    def test_a_store_with_users_admits_only_root(self):
        root = {"user": "root", "password": "secret"}
        store = self.store(peer_url=free_url(), flags=["--bcrypt-cost=4"], **root)
        store["k"] = "v"
        for user in ("root", "app"):
            store.add_user(user, "secret")
        store.grant_role("root", "root")
        store.enable_auth()
        second = {"peer_url": free_url(), "join": [store.peer_url]}
        for login in ({}, {**root, "user": "app"}, {**root, "password": "wrong"}):
            for folder in ("second", None):
                with self.assertRaisesRegex(kvd.FailedPreconditionError, "`user` and `password`"):
                    self.store(folder, **second, **login)
        self.assertEqual(len(store.members()), 1)
        self.assertEqual(self.store("second", **second, **root)["k"], b"v")

    def test_an_empty_path_is_refused(self):
        self.enterContext(contextlib.chdir(self.directory))
        for call in (lambda: kvd.Store(""), lambda: kvd.Store(data_dir=b""), lambda: kvd.Store("", shared=True),
                     lambda: kvd.Store("data", ["--data-dir", ""]), lambda: kvd.failover("")):
            self.assertRaisesRegex(kvd.InvalidArgumentError, "data directory is empty", call)
        self.assertRaisesRegex(ValueError, "client_tls is empty", kvd.Store, client_tls=kvd.Tls("m.pem", "m.key", ""))
        self.assertEqual(os.listdir(), [])

    def test_a_configuration_file_does_not_hide_its_data_in_memory(self):
        self.enterContext(contextlib.chdir(self.directory))
        pathlib.Path("c.yml").write_text("max-txn-ops: 200\n")
        self.store("default.etcd").close()
        self.assertRaisesRegex(kvd.FailedPreconditionError, "default.etcd has the data", kvd.Store, flags=["--config-file=c.yml"])

    def test_a_member_in_memory_has_no_vote_and_leaves(self):
        store = self.store(peer_url=free_url())
        with self.store(None, peer_url=free_url(), join=[store.peer_url]) as guest:
            guest["k"] = "1"
            self.assertEqual(sorted(member.is_learner for member in store.members()), [False, True])
        store["k"] = "2"
        self.assertEqual(len(store.members()), 1)

    def test_a_store_in_memory_admits_no_voter(self):
        store = self.store(None, peer_url=free_url())
        guest = self.store(None, peer_url=free_url(), join=[store.peer_url])
        for member in (store, guest):
            self.assertRaisesRegex(kvd.FailedPreconditionError, "is in memory", self.store, peer_url=free_url(),
                                   join=[member.peer_url])
        self.assertEqual([member.client_urls for member in store.members()], [[], []])

    def test_a_new_address_is_registered(self):
        first = self.store("a", peer_url=free_url())
        for name, flags in (("replica", ["--read-replica"]), ("voter", [])):
            options = {"name": name, "flags": flags, "join": [first.peer_url]}
            self.store(name, peer_url=free_url(), **options).close()
            moved = self.store(name, peer_url=free_url(), **options)
            moved["k"] = name
            self.assertIn(([moved.peer_url], bool(flags)), [(one.peer_urls, one.is_learner) for one in first.members()])
        registered = moved.peer_url
        moved.close()
        flags = ["--listen-peer-urls=" + registered]
        self.store("voter", flags=flags, peer_url=registered.replace("127.0.0.1", "0.0.0.0"))
        self.assertIn([registered], [one.peer_urls for one in first.members()])

    def test_a_founder_at_a_wildcard_address_is_named(self):
        url = free_url().replace("127.0.0.1", "127.0.0.2")
        self.store("a", flags=["--listen-peer-urls=" + url], peer_url=url.replace("127.0.0.2", "0.0.0.0"))
        self.assertRaisesRegex(kvd.Error, "advertises http://0.0.0.0", self.store, peer_url=free_url(), join=[url])

    def test_a_new_address_in_cluster_is_registered(self):
        cluster = {"a": free_url(), "b": free_url()}
        first = self.store("a", name="a", cluster=cluster, wait=False)
        self.store("b", name="b", cluster=cluster).close()
        cluster["b"] = free_url()
        self.store("b", name="b", cluster=cluster)
        self.assertIn([cluster["b"]], [one.peer_urls for one in first.members()])

    def test_calls_without_a_leader_name_the_cause_and_have_no_effect(self):
        url, changes = free_url(), queue.SimpleQueue()
        store = self.store("a", peer_url=free_url(), on_leader=changes.put)
        self.store("b", peer_url=url, join=[store.peer_url]).close()
        while store.status().leader_id:
            changes.get(timeout=WAIT)
        for call, *arguments in ((store.get, "k"), (store.put, "k", "v"), (store.acquire, "door")):
            with self.assertRaisesRegex(kvd.UnavailableError, f"no leader.*{url} is not connected.*kvd.failover") as raised:
                call(*arguments, timeout=1)
            self.assertFalse(raised.exception.outcome_unknown)
        self.store("b", peer_url=url, wait=False)
        store["later"] = "v"
        self.assertEqual(list(store), [b"later"])

    def test_a_mirror_behind_a_blocked_callback_is_current_or_says_so(self):
        store, go_on = self.store(None), threading.Event()
        mirror = store.mirror("k", on_change=lambda changes: go_on.wait(4 * WAIT))
        self.addCleanup(go_on.set)
        mirror.reach([store.put("k", str(i)) for i in range(200)][-1])
        mirror.check()
        with self.assertRaisesRegex(kvd.UnavailableError, "on_change"):
            for _ in range(20):
                mirror.reach(store.put("k", bytes(1 << 20)))
                mirror.check()
        revision = store.put("k", "")
        self.assertRaisesRegex(TimeoutError, "on_change", mirror.reach, revision + 1, timeout=0.1)
        go_on.set()
        mirror.reach(store.put("k", "last"))
        mirror.check()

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
                                  ("--bcrypt-cost", {"sync": False, "flags": ["--bcrypt-cost", "12"]})):
                self.assertRaisesRegex(kvd.FailedPreconditionError, "option " + name, self.store, shared=True, **options)
        url = free_url()
        serving = self.store(shared=True, client_url=url)
        modest, demanding = self.store(shared=True, sync=False), self.store(shared=True, client_url=url)
        serving.close()
        modest["k"] = "1"
        self.assertEqual(self.enterContext(kvd.connect(url, timeout=WAIT))["k"], b"1")
        demanding.close()
        self.assertEqual(modest["k"], b"1")

    def test_tuning_keeps_no_process_out_and_returns_after_a_script(self):
        script = self.store(shared=True)
        application = self.store(shared=True, history_revisions=2, flags=["--max-txn-ops", "3"])
        four = [kvd.Put(key, "") for key in "abcd"]
        first, *_ = [application.txn(then=four).revision for _ in range(10)]
        script.close()
        self.assertRaisesRegex(kvd.InvalidArgumentError, "too many operations", application.txn, then=four)
        with self.assertRaises(kvd.CompactedError):
            for _ in range(10 * WAIT):
                application.get("a", revision=first)
                time.sleep(0.1)
        # Each has tuning that the other lacks.
        others = [self.store(shared=True, history_revisions=5), self.store(shared=True, quota_bytes=1 << 30)]
        application.close()
        self.assertTrue(all(other.txn(then=four) for other in others))

    def test_a_recovery_takes_the_options_of_the_start(self):
        options = {"start_timeout": 2 * WAIT, "on_end": print, "wait": True}
        self.store(None).snapshot(backup := self.directory / "backup")
        self.assertRaises(TimeoutError, kvd.restore, backup, self.directory / "data", start_timeout=0)
        kvd.restore(backup, self.directory / "data", **options)
        self.assertEqual(len(self.store(**options)), 0)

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
        for shared in (True, False):
            self.assertRaisesRegex(kvd.FailedPreconditionError, "belongs to another user", self.store, shared=shared)
        self.assertRaisesRegex(kvd.FailedPreconditionError, "belongs to another user", kvd.failover, self.directory / "data")
        self.assertEqual({path.stat().st_uid for path in (self.directory / "data").rglob("*")}, {NOBODY})
        self.store(None).snapshot(self.directory / "backup")
        kvd.recover(self.directory / "backup", self.directory / "data")
        self.assertEqual({path.stat().st_uid for path in (self.directory / "data/member").rglob("*")}, {NOBODY})

    def test_a_recovery_does_not_turn_authentication_off(self):
        with self.store(user="root", password="r", flags=["--bcrypt-cost=4"]) as store:
            store.snapshot(self.directory / "open")
            store.add_user("root", "r")
            store.add_role("root")
            store.grant_role("root", "root")
            store.enable_auth()
            store.snapshot(self.directory / "locked")
        self.assertRaisesRegex(kvd.FailedPreconditionError, "authentication is on", kvd.recover, self.directory / "open",
                               self.directory / "data")
        kvd.recover(self.directory / "locked", self.directory / "data")
        self.assertTrue(self.store(user="root", password="r").is_auth_enabled())

    def test_a_short_first_run_leaves_an_archive_that_restores(self):
        archive = self.directory / "archive"
        archive.mkdir()
        with self.store(flags=[f"--backup-to={archive.as_uri()}"]) as store:
            store["k"] = "v"
        kvd.recover(archive.as_uri(), self.directory / "restored")
        self.assertEqual(self.store("restored")["k"], b"v")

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

    def test_a_replaced_lease_can_still_take_its_key(self):
        store = self.store(None)
        for refresh in (store.put, lambda *put, ttl: asyncio.run(kvd.aio.wrap(store).put(*put, ttl=ttl))):
            store.put("k", "new", ttl=600)
            seen = store.get("k").lease
            refresh("k", "refreshed", ttl=600)
            store.put("k", "changed", lease=seen)
            self.assertEqual(store["k"], b"changed")

    def test_a_program_may_revoke_the_leases_that_it_replaces(self):
        store = self.store(None)
        store.put("k", "", ttl=600)
        for _ in range(20):
            replaced = store.get("k").lease
            store.put("k", "", ttl=600)
            store.revoke_lease(replaced)
            self.assertEqual(store.list_leases(), [store.get("k").lease])

    def test_each_refresh_gets_a_new_lease_and_renews_no_other(self):
        store = self.store(None)
        leases = set()
        for i in range(20):
            self.assertEqual(store.put("k", str(i), ttl=600), store.get("k").mod_revision)
            leases.add(store.get("k").lease)
        self.assertEqual((len(leases), set(store.list_leases())), (20, leases))
        store.put("k", "", ttl=60)
        self.assertEqual(store.describe_lease(store.get("k").lease).ttl, 60)

    def test_put_if_and_write_take_a_ttl_and_leave_no_unused_lease(self):
        for is_async in (False, True):
            store = self.store(None)

            def call(name, *arguments, store=store, is_async=is_async, **options):
                result = getattr(kvd.aio.wrap(store) if is_async else store, name)(*arguments, **options)
                return asyncio.run(result) if is_async else result

            self.assertIs(call("put_if", "k", "first", ttl=600), True)
            first = store.get("k")
            self.assertIs(call("put_if", "k", "second", ttl=600), False)
            self.assertRaises(kvd.InvalidArgumentError, call, "put", "", "v", ttl=600)
            self.assertRaises(kvd.InvalidArgumentError, call, "write", "missing", ttl=600, keep_value=True)
            self.assertRaises(ValueError, call, "write", "k", "v", ttl=600, keep_lease=True)
            self.assertRaises(TypeError, call, "put_if", "k", "v", "1", ttl=600)
            self.assertEqual((store["k"], store.list_leases()), (b"first", [first.lease]))

            self.assertIs(call("put_if", "k", "third", first.mod_revision, ttl=500), True)
            self.assertEqual(store.describe_lease(store.get("k").lease).ttl, 500)
            self.assertEqual(call("write", "k", ttl=400, keep_value=True, previous=True).previous.value, b"third")
            self.assertEqual((store["k"], store.describe_lease(store.get("k").lease).ttl), (b"third", 400))

    def test_a_put_with_an_unknown_outcome_keeps_its_lease(self):
        store, error = self.store(None), kvd.DeadlineExceededError(4, "late")
        error.outcome_unknown = True
        with mock.patch("kvd._responses.revision", side_effect=error):  # the put has taken effect
            self.assertRaises(kvd.DeadlineExceededError, store.put, "k", "v", ttl=600)
        self.assertEqual(store["k"], b"v")

    def test_each_of_many_refreshes_at_once_is_put(self):
        store = self.store(None)

        async def at_once():
            return await asyncio.gather(*(kvd.aio.wrap(store).put("k", "", ttl=600) for _ in range(50)))

        store.put("k", "", ttl=600)
        self.assertEqual((len(set(asyncio.run(at_once()))), store.get("k").version), (50, 51))

    def test_a_put_with_a_ttl_needs_no_permission_to_read(self):
        store = self.store(None, client_url="127.0.0.1:0")
        for name in ("root", "writer"):
            store.add_user(name, "secret")
            store.add_role(name)
            store.grant_role(name, name)
        store.grant_permission("writer", kvd.Range.key("k"), "write")
        store.enable_auth()
        writer = self.enterContext(kvd.connect(store.client_url, user="writer", password="secret", timeout=WAIT))
        self.assertLess(writer.put("k", "", ttl=600), writer.put("k", "", ttl=600))

    def test_a_put_with_a_ttl_spares_leases_that_the_program_uses(self):
        store = self.store(None)
        own = store.grant_lease(600)
        store.put("k", "", lease=own)
        store.put("k", "", ttl=600)
        store.put("companion", "", lease=store.get("k").lease)
        for _ in range(10):
            store.put("k", "", ttl=600)
            self.assertNotEqual(store.get("k").lease, store.get("companion").lease)
        self.assertIn(own.id, store.list_leases())
