"""The blocking client, on a member in this process."""
import collections.abc
import contextlib
import copy
import gc
import logging
import math
import pathlib
import pickle
import queue
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

import kvd

ROOT = pathlib.Path(__file__).resolve().parent.parent
logging.getLogger("kvd").setLevel(logging.ERROR)
WAIT = 30  # seconds, for what must happen


def free_url(scheme="http"):
    """Reserves the port until the process ends, as tests/support/free_port.h does."""
    for port in range(13000, 20000):
        with socket.socket(type=socket.SOCK_DGRAM) as reservation, socket.socket() as probe, contextlib.suppress(OSError):
            reservation.bind(("127.0.0.1", port))
            probe.bind(("127.0.0.1", port))
            reservation.detach()
            return f"{scheme}://127.0.0.1:{port}"
    raise OSError("no free port")


def unreachable(holding):
    """Makes the revocation of a lease or a claim fail without an effect."""
    def fail(_, timeout_ms):
        return kvd._library.lib.kvd_describe_lease(holding._connection.handle(), 1, timeout_ms)

    return mock.patch.object(holding, "_give_up_function", fail)


def keys(items):
    return [item.key for item in items]


class OneStore(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.store = kvd.Store(timeout=WAIT, sync=False)
        cls.addClassCleanup(cls.store.close)

    def setUp(self):
        self.store.clear()


class KeysTest(OneStore):
    def test_version_is_that_of_the_project(self):
        self.assertEqual(kvd.__version__, re.search(r"project\(kvd VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text())[1])

    def test_ranges_and_options(self):
        store = self.store
        first = store.put("a/1", "z")
        store.update({"a/2": "y", "a/3": "x", "b": ""})
        last = store.put("a/1", "w")
        page = store.list("a/", 2)
        self.assertEqual((keys(page), page.revision, page.total, page.more), ([b"a/1", b"a/2"], last, 3, True))
        self.assertEqual((page[0].create_revision, page[0].mod_revision, page[0].version), (first, last, 2))
        self.assertEqual(keys(store.list(kvd.Range.between("a/2", "b"), reverse=True)), [b"a/3", b"a/2"])
        self.assertEqual(keys(store.list(kvd.Range.starting_at("a/3"))), [b"a/3", b"b"])
        self.assertEqual(keys(store.list("a/", sort_by="value")), [b"a/1", b"a/3", b"a/2"])
        self.assertEqual(keys(store.list(min_mod_revision=last)), [b"a/1"])
        self.assertEqual(keys(store.list(max_create_revision=first)), [b"a/1"])
        self.assertEqual({item.value for item in store.list(keys_only=True)}, {b""})
        self.assertEqual((store.count("a/"), store.count(revision=first)), (3, 1))
        self.assertEqual(store.get("a/1", revision=first, serializable=True).value, b"z")
        self.assertEqual(store.write("b", "new", previous=True).previous.value, b"")
        self.assertEqual(keys(store.erase(kvd.Range.prefix("a/"), previous=True).previous), [b"a/1", b"a/2", b"a/3"])
        self.assertEqual(store.delete_prefix("b"), 1)

    def test_scan_reads_one_revision(self):
        self.store.update({f"k{n}": "old" for n in range(5)})
        scan = self.store.scan("k", page_size=2)
        seen = [next(scan)]
        self.store.update({"k4": "new", "k5": "new"})
        self.assertEqual([item.value for item in seen + list(scan)], [b"old"] * 5)

    def test_mapping(self):
        store = self.store
        self.assertIsInstance(store, collections.abc.MutableMapping)
        self.assertTrue(store)
        self.assertEqual({store: 1}[store], 1)
        self.assertNotEqual(store, {})
        store.update(a="1", b=bytearray(b"2"), c=memoryview(b"3"))
        self.assertEqual(dict(store), {b"a": b"1", b"b": b"2", b"c": b"3"})
        self.assertEqual((len(store), list(reversed(store)), list(store.values())), (3, [b"c", b"b", b"a"], [b"1", b"2", b"3"]))
        self.assertIn((b"a", b"1"), store.items())
        self.assertEqual((store.get("a", b"x"), store.get("z", b"x"), store.get("z")), (b"1", b"x", None))
        self.assertEqual((store.setdefault("a", "x"), store.setdefault("d", "4")), (b"1", b"4"))
        self.assertEqual((store.popitem(), store.pop("a"), store.pop("a", None)), ((b"d", b"4"), b"1", None))
        store.clear()
        self.assertRaises(KeyError, store.popitem)
        self.assertRaises(KeyError, store.pop, "a")

    def test_empty_key_is_missing(self):
        store = self.store
        self.assertEqual((store.get("", 5), store.pop("", 5), ("", b"") in store.items()), (5, 5, False))
        self.assertRaises(kvd.InvalidArgumentError, store.get, "")
        for method in (store.__getitem__, store.__delitem__, store.pop):
            self.assertRaises(KeyError, method, "")
        self.assertEqual(store.transact(lambda attempt: ("" in attempt, attempt.get("", 5))), (False, 5))
        self.assertRaises(kvd.InvalidArgumentError, store.watch, kvd.Range.key(""))

    def test_negative_settings_are_refused(self):
        for option in ({"election_timeout": -1}, {"history_seconds": -0.5}, {"history_revisions": -1}, {"quota_bytes": -1}):
            self.assertRaises(kvd.InvalidArgumentError, kvd.Store, **option)

    def test_wrong_arguments_change_nothing(self):
        store = self.store
        for wrong in (5, 1.5, None, True, [1], {}):
            self.assertRaises(TypeError, store.put, "k", wrong)
            self.assertRaises(TypeError, store.put, wrong, "v")
            self.assertRaises(TypeError, store.list, wrong)
        self.assertRaises(TypeError, store.delete, kvd.Range.prefix(""))
        self.assertRaises(TypeError, store.put, "k", "v", timeout="1")
        self.assertRaises(TypeError, store.put, "k", "v", lease="1")
        self.assertRaises(TypeError, store.list, revers=True)
        self.assertRaises(TypeError, store.txn, [True], [kvd.Put("k", "v")])
        self.assertRaises(TypeError, bool, kvd.exists("k"))
        self.assertRaises(OverflowError, store.put_if, "k", "v", 2**64)
        self.assertRaises(ValueError, store.list, sort_by="size")
        self.assertRaises(ValueError, store.put, "k", "v", timeout=math.nan)
        self.assertRaises(ValueError, store.add_role, "a\0b")
        self.assertRaises(TypeError, kvd.Store, flags="--name=a")
        self.assertRaises(TypeError, copy.deepcopy, store)
        self.assertEqual(len(store), 0)

    def test_errors_and_values_can_be_pickled(self):
        old = self.store.put("k", "1")
        self.store.compact(self.store.put("k", "2"))
        for kind, code, call in [(kvd.CompactedError, 11, lambda: self.store.get("k", revision=old)),
                                 (kvd.OutOfRangeError, 11, lambda: self.store.get("k", revision=old + 100)),
                                 (kvd.NotFoundError, 5, lambda: self.store.put("k", "v", lease=77)),
                                 (kvd.DeadlineExceededError, 4, lambda: self.store.watch("none").next_changes(0))]:
            with self.assertRaises(kvd.Error) as caught:
                call()
            again = pickle.loads(pickle.dumps(caught.exception))
            self.assertEqual((type(again), again.code, str(again), again.outcome_unknown),
                             (kind, code, str(caught.exception), False))
        page = pickle.loads(pickle.dumps(self.store.list()))
        self.assertEqual((page, page.revision, page[0].version), ([(b"k", b"2", old + 1)], old + 1, 2))


class TransactionTest(OneStore):
    def test_comparisons(self):
        with self.store.lease(60) as lease:
            revision = self.store.put("k", "m", lease=lease)
            value, version = kvd.Value("k"), kvd.Version("k")
            for holds, conditions in {
                True: [value == "m", value != "x", value < "n", value > "l", version >= 1, version <= 1, kvd.exists("k"),
                       kvd.CreateRevision("k") == revision, kvd.LeaseId("k") == lease, kvd.missing(kvd.Range.prefix("x"))],
                False: [value == "x", value < "m", version > 1, kvd.ModRevision("k") != revision, kvd.missing("k"),
                        kvd.LeaseId("k") == 0, kvd.Value("none") != "x"],
            }.items():
                self.assertEqual([bool(self.store.txn([one])) for one in conditions], [holds] * len(conditions))

    def test_nested(self):
        self.store.update(a="1", b="2")
        result = self.store.txn([kvd.missing("a")], otherwise=[
            kvd.Put("a", "3", previous=True), kvd.Txn([kvd.Value("a") == "1"], [kvd.Delete("b"), kvd.Get(kvd.Range.prefix(""))])])
        written, inner = result.results
        self.assertEqual((result.succeeded, written.previous.value, inner.succeeded), (False, b"1", True))
        self.assertEqual((inner.results[0].count, inner.results[1]), (1, [(b"a", b"3", result.revision)]))

    def test_transact_loses_no_update(self):
        def add(attempt):
            attempt["n"] = str(number := int(attempt.get("n", b"0")) + 1)
            return number

        with ThreadPoolExecutor(4) as pool:
            self.assertEqual(sorted(pool.map(lambda _: self.store.transact(add), range(40))), list(range(1, 41)))

    def test_transact_runs_again_after_each_kind_of_conflict(self):
        store = self.store
        for rival in (lambda: store.put("p/new", ""), lambda: store.delete("p/old"), lambda: store.put("absent", ""),
                      lambda: store.compact(store.put("other", ""))):
            store.clear()
            store["p/old"] = ""
            rivals = [lambda: None, rival]

            def body(attempt, rivals=rivals):
                attempt.list("p/")
                rivals.pop()()
                attempt["saw"] = str("absent" in attempt)

            store.transact(body)
            self.assertEqual(rivals, [])

    def test_transact_runs_again_after_a_wrapped_compaction(self):
        rivals = [lambda: None, lambda: self.store.compact(self.store.put("other", ""))]

        def body(attempt):
            attempt.get("a")
            rivals.pop()()
            try:
                attempt.get("b")
            except kvd.Error as error:
                raise LookupError from error

        self.store.transact(body)
        self.assertEqual(rivals, [])
        # The compaction of another revision is no conflict.
        self.assertRaises(kvd.CompactedError, self.store.transact, lambda _: self.store.get("a", revision=1))

    def test_functions_that_do_not_run_are_refused(self):
        def generator(*arguments):
            yield arguments[0].put("k", "v")

        def named(attempt):
            yield attempt.put("k", "v")

        async def coroutine(attempt):
            attempt.put("k", "v")

        async def async_generator(attempt):
            yield attempt.put("k", "v")

        for body in (generator, coroutine, async_generator, lambda one: named(one), lambda one: async_generator(one)):
            self.assertRaises(TypeError, self.store.transact, body)
        self.assertRaises(TypeError, self.store.lease, 60, on_lost=generator)
        self.assertRaises(TypeError, self.store.mirror, on_change=async_generator)
        self.store["a"] = ""
        self.assertEqual(list(self.store.transact(lambda attempt: (item.key for item in attempt.list()))), [b"a"])

    def test_transact_sees_its_writes_and_commits_nothing_after_an_error(self):
        self.store.update({"p/1": "1", "p/2": "2"})

        def fail(attempt):
            del attempt["p/1"]
            attempt["p/3"] = "3"
            self.assertEqual(keys(attempt.list("p/")), [b"p/2", b"p/3"])
            raise LookupError

        def swallow(attempt):
            attempt["p/3"] = "3"
            with mock.patch.object(attempt, "_fetch", side_effect=kvd.InvalidArgumentError(3, "refused")):
                self.assertRaises(kvd.InvalidArgumentError, attempt.get, "k")

        def never(attempt):
            attempt["p/3"] = attempt["p/1"]
            self.store["p/1"] = "1"

        self.assertRaises(LookupError, self.store.transact, fail)
        self.assertRaises(kvd.InvalidArgumentError, self.store.transact, swallow)
        self.assertRaises(kvd.DeadlineExceededError, self.store.transact, never, timeout=0.2)
        self.assertEqual(list(self.store), [b"p/1", b"p/2"])


class FollowingTest(OneStore):
    def test_watch_options_and_progress(self):
        store = self.store
        first = store.put("k", "1")
        store["k2"] = "other"
        store["k"] = "2"
        del store["k"]
        with store.watch(kvd.Range.key("k"), first + 1, WAIT, previous=True) as watch:
            self.assertEqual([(event.value, event.previous.value) for event in (next(watch), next(watch))],
                             [(b"2", b"1"), (b"", b"2")])
            self.assertRaises(TimeoutError, watch.next_changes, 0.01)
            last = store.put("elsewhere", "")
            watch.request_progress()
            self.assertEqual((watch.next_changes(WAIT), watch.revision), (kvd.Changes([], last), last))
        self.assertRaises(kvd.ClosedError, watch.next_changes)
        self.assertTrue(next(store.watch("k", first, WAIT, puts=False)).is_delete)
        store.compact(last)
        with self.assertRaises(kvd.CompactedError) as caught:
            next(store.watch("k", first, WAIT))
        self.assertEqual(caught.exception.compact_revision, last)

    def test_close_ends_the_wait_of_another_thread(self):
        watch = self.store.watch("k")
        threading.Timer(0.05, watch.close).start()
        self.assertEqual(list(watch), [])

    def test_iteration_times_out_beside_another_reader(self):
        for feed in (self.store.watch("k", timeout=0.01), self.store.observe("chief", 0.01)):
            with ThreadPoolExecutor(1) as pool, feed, feed._turn:  # as a reader that waits without a limit
                self.assertEqual(pool.submit(list, feed).result(WAIT), [])

    def test_mirror(self):
        self.store["m/a"] = "1"
        changes = queue.Queue()
        with self.store.mirror("m/", on_change=changes.put) as mirror:
            self.assertEqual(keys(changes.get(timeout=WAIT).events), [b"m/a"])
            mirror.reach(revision := self.store.put("m/b", "2"))
            mirror.check()
            self.assertEqual((dict(mirror), len(mirror), mirror.revision), ({b"m/a": b"1", b"m/b": b"2"}, 2, revision))
            self.assertEqual(("m/a" in mirror, "m/" in mirror, "" in mirror, bool(mirror)), (True, False, False, True))
            self.assertEqual((mirror.get("m/c", 0), mirror.get("m/b").mod_revision), (0, revision))
            self.assertEqual(keys(changes.get(timeout=WAIT).events), [b"m/b"])
        self.assertRaises(kvd.ClosedError, len, mirror)

    def test_mirror_can_be_closed_by_its_callback(self):
        closed = threading.Event()

        def on_change(changes):
            if b"last" in keys(changes.events):
                mirror.close()
                closed.set()

        mirror = self.store.mirror(on_change=on_change)
        self.store["last"] = ""
        self.assertTrue(closed.wait(WAIT))


class LeaseTest(OneStore):
    def test_plain_lease(self):
        store = self.store
        lease = store.grant_lease(60, id=7)
        store.put("k", "v", lease=lease)
        store.write("k", "w", keep_lease=True)
        self.assertEqual((store.renew_lease(7).ttl, store.describe_lease(7).keys, store.get("k").lease), (60, [b"k"], 7))
        self.assertIn(7, store.list_leases())
        store.resume_lease(7).detach()
        self.assertIn("k", store)
        store.revoke_lease(lease)
        self.assertNotIn("k", store)
        self.assertNotIn("", store)
        self.assertRaises(kvd.NotFoundError, store.describe_lease, 7)

    def test_lease_lives_without_a_reference_and_reports_its_loss(self):
        lost = queue.Queue()
        self.store.put("k", "v", lease=self.store.lease(2, on_lost=lost.put))
        self.store.revoke_lease(self.store.get("k").lease)
        self.assertIsInstance(lost.get(timeout=WAIT), kvd.Error)
        with self.store.lease(60, on_lost=lost.put) as lease:
            self.assertIsNone(lease.wait_ended(0))
        self.assertIsInstance(lease.wait_ended(WAIT), kvd.CancelledError)
        self.assertEqual((lease.is_alive, lost.qsize()), (False, 0))

    def test_lock(self):
        with self.store.lock("door", ttl=30) as claim:
            self.assertEqual((claim.is_held, self.store.describe_lease(claim.lease).ttl), (True, 30))
            self.assertTrue(self.store.txn([claim.guard]))
            self.assertRaises(kvd.AlreadyExistsError, self.store.acquire, "door", wait=False)
            del self.store[claim.key]
            self.assertIsInstance(claim.wait_ended(WAIT), kvd.Error)
            self.assertFalse(self.store.txn([claim.guard]))
        with self.store.acquire("door") as later:
            self.assertGreater(later.revision, claim.revision)

    def test_second_interrupt_does_not_keep_the_lock(self):
        call = kvd._operations.acquire(self.store, "door", ttl=600)
        call.wait()
        with mock.patch.object(call, "wait", side_effect=KeyboardInterrupt):
            self.assertRaises(KeyboardInterrupt, call.settled_result)
        self.assertIsNone(self.store.leader("door"))

    def test_election(self):
        with self.store.observe("chief", WAIT) as leaders:
            self.assertIsNone(next(leaders))
            claim = self.store.campaign("chief", "a")
            self.assertEqual(next(leaders).value, b"a")
            claim.proclaim("b")
            self.assertEqual((next(leaders).value, self.store.leader("chief").value), (b"b", b"b"))
            claim.release()
            self.assertIsNone(next(leaders))


class AdministrationTest(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.directory = pathlib.Path(directory.name)

    def test_snapshot_and_restore(self):
        backup = self.directory / "backup.db"
        with kvd.Store(history_revisions=1000, timeout=WAIT) as store:
            revision = store.put("k", "v")
            store.defragment()
            self.assertEqual(store.snapshot(backup), backup.stat().st_size)
        self.assertEqual(kvd.restore(backup, self.directory / "data", bump_revision=0), revision)
        self.assertRaises(kvd.Error, kvd.restore, backup, self.directory / "data")
        self.assertEqual(kvd.Store(self.directory / "data")["k"], b"v")
        kvd.Store(self.directory / "data").close()  # the one before has stopped with its last reference

    def test_members(self):
        one, two = free_url(), free_url()
        ended = queue.Queue()
        with kvd.Store(name="a", peer_url=one, election_timeout=0.5, timeout=WAIT, flags=["--strict-reconfig-check=false"]) as a:
            status = a.status()
            self.assertTrue(status.is_leader and status.leader_id == status.member_id and not status.errors, status)
            added = a.add_member([two], learner=True)
            self.assertEqual((added.peer_urls, added.is_learner), ([two], True))
            with kvd.Store(name="b", cluster={"a": one, "b": two}, join="existing", on_end=ended.put, start_timeout=WAIT):
                self.assertEqual({member.name for member in a.members()}, {"a", "b"})
                a.update_member(added.id, [two])
                self.assertRaises(kvd.Error, a.move_leader, added.id)
                a.remove_member(added.id)
                self.assertIsNone(ended.get(timeout=WAIT))
            self.assertRaises(kvd.NotFoundError, a.promote_member, added.id)

    def test_async_callbacks_are_refused(self):
        async def callback(_):
            pass

        self.assertRaises(TypeError, kvd.Store, on_end=callback)
        with kvd.Store() as store:
            self.assertRaises(TypeError, store.lease, 10, on_lost=callback)
            self.assertRaises(TypeError, store.mirror, on_change=callback)

    def test_next_changes_times_out_beside_another_reader(self):
        with kvd.Store() as store, store.watch("k", timeout=WAIT) as watch, ThreadPoolExecutor(1) as pool:
            other = pool.submit(next, watch)
            time.sleep(0.2)
            self.assertRaises(kvd.DeadlineExceededError, watch.next_changes, 0.1)
            store["k"] = "v"
            self.assertEqual(other.result(WAIT).value, b"v")

    def test_start_timeout(self):
        with self.assertRaises(kvd.DeadlineExceededError):
            kvd.Store(name="a", cluster={name: free_url() for name in "abc"}, start_timeout=0.2)

    def test_tls_and_users(self):
        for arguments in (["member", "m", "127.0.0.1"], ["client", "app"]):
            subprocess.run([ROOT / "deploy/certificates/make-certificates.sh", self.directory, *arguments], check=True,
                           capture_output=True)
        member, app = (kvd.Tls(*(self.directory / file for file in (f"{name}.pem", f"{name}.key", "ca.pem")))
                       for name in ("m", "app"))
        url = free_url("https")
        with kvd.Store(client_url=url, client_tls=member, user="root", password="r", timeout=WAIT,
                       flags=["--bcrypt-cost=4"]) as store:
            for name in ("root", "app"):
                store.add_user(name, "r")
                store.add_role(name)
                store.grant_role(name, name)
            store.change_password("app", "secret")
            granted = [kvd.Permission(kvd.Range.prefix("app/"), "readwrite"), kvd.Permission(kvd.Range.key("motd"), "read")]
            for permission in granted:
                store.grant_permission("app", permission.keys, permission.access)
            store.enable_auth()
            self.assertEqual((store.is_auth_enabled(), store.users(), store.roles_of("app"), store.permissions_of("app")),
                             (True, ["app", "root"], ["app"], granted))
            pem = {f"{name}_pem": getattr(app, name).read_text() for name in ("ca", "certificate", "key")}
            for options in ({"tls": app}, pem):
                with kvd.connect(url, user="app", password="secret", timeout=WAIT, **options) as client:
                    client["app/k"] = "v"
                    self.assertRaises(kvd.PermissionDeniedError, client.put, "motd", "v")
            store.revoke_permission("app", "motd")
            store.revoke_role("app", "app")
            self.assertEqual((store.permissions_of("app"), store.roles_of("app")), (granted[:1], []))
            store.disable_auth()
            store.remove_user("app")
            store.remove_role("app")
            self.assertEqual((store.users(), store.roles()), (["root"], ["root"]))

    def test_lock_outlasts_an_outage(self):
        url = free_url()
        with kvd.Store(client_url=url, timeout=WAIT) as store, kvd.connect(url, timeout=WAIT) as client:
            with client.lock("door", ttl=2) as claim, client.acquire("other", ttl=2) as impatient:
                patient = client.campaign("third", "me", ttl=2, keep_renewing=True)
                store.close()
                self.assertIsInstance(impatient.wait_ended(WAIT), kvd.DeadlineExceededError)
                self.assertEqual((claim.wait_ended(0.2), patient.wait_ended(0.2)), (None, None))
                client.close()  # waits for the member once, and not for each claim

    def test_close_gives_locks_up_and_ends_waits(self):
        url = free_url()
        with kvd.Store(client_url=url, timeout=WAIT) as store, store.lock("taken"), ThreadPoolExecutor(1) as pool:
            with kvd.connect(url, timeout=WAIT) as client, store.watch("taken", timeout=WAIT) as queued:
                client.acquire("mine")
                kvd.connect(url, timeout=WAIT).acquire("unreferenced")
                gc.collect()
                self.assertTrue(store.delete(store.leader("unreferenced").key))
                waiting = pool.submit(client.acquire, "taken")
                next(queued)
            self.assertIsInstance(waiting.exception(WAIT), kvd.Error)
            self.assertEqual(len(store), 1)  # the key of its own lock

    def test_close_tries_again_after_a_failed_release(self):
        url = free_url()
        with kvd.Store(client_url=url, timeout=WAIT) as store:
            for closes_client in (False, True):
                with kvd.connect(url, timeout=WAIT) as client:
                    claim, lease = client.acquire("door", ttl=600), client.lease(600)
                    for holding, give_up in ((claim, claim.release), (lease, lease.revoke)):
                        with unreachable(holding):
                            self.assertRaises(kvd.Error, give_up)
                        (client if closes_client and holding is lease else holding).close()
                    self.assertEqual(store.list_leases(), [])

    def test_close_withdraws_a_wait_that_is_just_beginning(self):
        def stall(frame, event, _):
            if event == "return" and frame.f_code is kvd._call.Call.__init__.__code__:
                time.sleep(0.5)

        url = free_url()
        with (kvd.Store(client_url=url, timeout=WAIT) as store, store.lock("taken"),
              ThreadPoolExecutor(1, initializer=sys.setprofile, initargs=(stall,)) as pool):
            with kvd.connect(url, timeout=WAIT) as client, store.watch("taken", timeout=WAIT) as queued:
                waiting = pool.submit(client.acquire, "taken")
                next(queued)
            self.assertIsInstance(waiting.exception(WAIT), kvd.Error)
            self.assertEqual(len(store), 1)


if __name__ == "__main__":
    unittest.main()
