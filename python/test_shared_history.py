"""A shared store keeps the longest history that one of its open processes wants."""
import contextlib
import os
import pathlib
import subprocess
import sys
import tempfile
import time
import unittest
from typing import Any

from test_api import ROOT, WAIT

import kvd

QUOTA = 16 << 20  # a member compacts whenever it has written a sixteenth of it


def has(store: kvd.Store, revision: int) -> bool:
    try:
        store.get("k", revision=revision)
    except kvd.CompactedError:
        return False
    return True


def fill(store: kvd.Store) -> int:
    """Writes enough for two compactions, and returns the first of its 50 revisions."""
    return min(store.put("k", bytes(50_000)) for _ in range(50))


def overfill(store: kvd.Store, pause: float = 0) -> list[int]:
    """Writes twice the quota, and returns the revisions."""
    revisions = []
    for _ in range(2 * QUOTA // 100_000):
        revisions.append(store.put("k", bytes(100_000)))
        time.sleep(pause)
    return revisions


class SharedHistoryTest(unittest.TestCase):
    def setUp(self) -> None:
        self.data = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "data"

    def store(self, **options: Any) -> kvd.Store:
        return self.enterContext(kvd.Store(self.data, shared=True, quota_bytes=QUOTA, timeout=WAIT, **options))

    def await_compaction(self, store: kvd.Store, revision: int) -> None:
        for _ in range(10 * WAIT):
            if not has(store, revision):
                return
            time.sleep(0.1)
        self.fail(f"revision {revision} was not compacted")

    def test_equal_options_compact(self) -> None:
        serving, _ = self.store(history_revisions=2), self.store(history_revisions=2)
        self.assertFalse(has(serving, fill(serving)))

    def test_each_kind_of_longer_history_holds_until_its_process_closes(self) -> None:
        serving = self.store(history_revisions=2)
        for options in ({"history_revisions": 1000}, {"history_revisions": 2**63 - 1}, {"history_seconds": 3600}, {},
                        {"flags": ["--auto-compaction-retention=1"]}):
            with self.subTest(options), self.store(**options):
                self.assertTrue(has(serving, fill(serving)))
            self.assertFalse(has(serving, fill(serving)))

    def test_the_longest_of_several_is_kept_and_no_more(self) -> None:
        serving, *_ = [self.store(history_revisions=revisions) for revisions in (2, 5, 60, 7)]
        first, second = fill(serving), fill(serving)
        self.assertEqual((has(serving, first), has(serving, second - 10)), (False, True))

    def test_a_time_ends_for_a_process_that_counts_revisions(self) -> None:
        serving, _ = self.store(history_revisions=2), self.store(history_seconds=1)
        first = fill(serving)
        time.sleep(1.1)
        fill(serving)
        self.assertFalse(has(serving, first))

    def test_a_process_that_keeps_a_time_keeps_the_revisions_of_another(self) -> None:
        serving, other = self.store(history_seconds=1), self.store(history_revisions=10)
        revisions = [other.put("k", "") for _ in range(30)]
        self.await_compaction(serving, revisions[-12])
        self.assertTrue(has(serving, revisions[-11]))

    def test_a_script_that_takes_over_keeps_the_history_of_a_worker(self) -> None:
        # The script has more tuning, so it takes over.
        first, worker = self.store(history_revisions=30), self.store(history_revisions=30)
        revisions = [worker.put("k", "") for _ in range(50)]
        script = self.store(history_revisions=2, flags=["--max-txn-ops=99"])
        first.close()
        self.await_compaction(script, revisions[-32])
        self.assertTrue(has(worker, revisions[-31]))

    def test_a_killed_process_wants_nothing(self) -> None:
        serving = self.store(history_revisions=2)
        program = "import kvd, sys; store = kvd.Store(sys.argv[1], shared=True); print(flush=True); sys.stdin.read()"
        with subprocess.Popen([sys.executable, "-c", program, self.data], cwd=ROOT / "python", stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as other:
            other.stdout.readline()
            self.assertTrue(has(serving, fill(serving)))
            other.kill()
        self.assertFalse(has(serving, fill(serving)))

    def test_a_full_store_is_compacted_once_the_long_history_is_not_wanted(self) -> None:
        serving = self.store(history_revisions=2)
        with self.store(history_revisions=10_000), self.assertRaises(kvd.ResourceExhaustedError):
            first = fill(serving)
            for _ in range(1000):
                serving.put("k", os.urandom(100_000))
                time.sleep(0.01)
        with contextlib.suppress(kvd.ResourceExhaustedError):
            serving.put("k", "")
        self.await_compaction(serving, first)

    def test_a_reader_without_the_option_stops_no_write(self) -> None:
        application, reader = self.store(history_revisions=20), self.store()
        self.assertTrue(has(reader, fill(application)))
        self.assertTrue(has(reader, overfill(application, 0.005)[-21]))

    def test_a_serving_reader_applies_the_longest_stated_history_when_space_runs_short(self) -> None:
        reader, application, _ = self.store(), self.store(history_revisions=2), self.store(history_revisions=100)
        first = fill(application)
        self.assertTrue(has(reader, first))
        for _ in range(400):
            revision = application.put("k", bytes(100_000))
            self.assertTrue(has(reader, max(revision - 100, first)))
            time.sleep(0.005)
        self.assertFalse(has(reader, first))

    def test_the_history_of_a_closed_process_applies_when_space_runs_short(self) -> None:
        reader = self.store()
        self.store(history_revisions=20).close()
        self.assertTrue(has(reader, fill(reader)))
        self.assertTrue(has(reader, overfill(reader, 0.005)[-21]))

    def test_a_store_remembers_its_history_for_a_program_without_the_option(self) -> None:
        with kvd.Store(self.data, history_revisions=20) as store:
            store.put("k", "")
        with kvd.Store(self.data, quota_bytes=QUOTA, timeout=WAIT) as store:
            self.assertTrue(has(store, fill(store)))
            self.assertTrue(has(store, overfill(store, 0.005)[-21]))

    def test_the_time_in_which_a_store_is_closed_counts(self) -> None:
        with kvd.Store(self.data, history_seconds=3) as store:
            first, _ = store.put("k", "old"), store.put("k", "new")
            time.sleep(0.5)
        time.sleep(3)
        with kvd.Store(self.data, history_seconds=3) as store:
            time.sleep(1)
            self.assertFalse(has(store, first))

    def test_a_stated_time_applies_when_space_runs_short(self) -> None:
        for order in ({}, {"history_seconds": 1}), ({"history_seconds": 1}, {}):
            self.data = self.data.with_name(f"data{len(order[0])}")
            with self.subTest(order), self.store(**order[0]) as serving, self.store(**order[1]):
                self.assertFalse(has(serving, overfill(serving, 0.02)[0]))

    def test_a_full_store_keeps_all_if_no_process_allows_less(self) -> None:
        never = {"flags": ["--no-space-compaction=false"]}
        some = {"history_revisions": 2}
        for number, (first, second) in enumerate([({}, {}), (some, never), (never, some), ({}, {"history_seconds": 3600})]):
            self.data = self.data.with_name(f"data{number}")
            with self.subTest((first, second)), self.store(**first) as serving, self.store(**second):
                oldest = fill(serving)
                self.assertRaises(kvd.ResourceExhaustedError, overfill, serving, 0.005)
                self.assertTrue(has(serving, oldest))
