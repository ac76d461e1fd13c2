#!/usr/bin/python3
"""Four processes on one store, none of which serves it, beside four on one file of sqlite3: the sum of their operations per
second, as in python_bench.py."""
import multiprocessing
import sqlite3
import statistics
import tempfile
import time
from contextlib import closing

from python_bench import KEYS, VALUE, measure_kvd, measure_sqlite, rate

import kvd

PROCESSES = 4
SECONDS = 2
ROUNDS = 3


def of_kvd(path: str, sync: bool, writes: bool) -> float:
    with kvd.Store(path, shared=True, sync=sync) as store:
        return rate(lambda key: store.put(key, VALUE) if writes else store[key], SECONDS)


def of_sqlite(path: str, sync: bool, writes: bool) -> float:
    with closing(sqlite3.connect(path, isolation_level=None, timeout=60)) as database:
        database.execute(f"PRAGMA synchronous = {'FULL' if sync else 'OFF'}")
        if writes:
            return rate(lambda key: database.execute("REPLACE INTO kv VALUES (?, ?)", (key, b"%256d" % time.time_ns())), SECONDS)
        return rate(lambda key: database.execute("SELECT value FROM kv WHERE key = ?", (key,)).fetchone()[0], SECONDS)


def main() -> None:
    rows = {"kvd": "", "sqlite3": ""}
    with tempfile.TemporaryDirectory(dir=".") as directory, multiprocessing.get_context("spawn").Pool(PROCESSES) as pool:
        measure_kvd(f"{directory}/kvd", False, 0.1)  # these two write the keys
        measure_sqlite(f"{directory}/sqlite3", False, 0.1)
        for sync, writes in ((True, True), (False, True), (True, False)):
            with kvd.Store(f"{directory}/kvd", shared=True, sync=sync):
                for name, measure in zip(rows, (of_kvd, of_sqlite), strict=True):
                    tasks = PROCESSES * [(f"{directory}/{name}", sync, writes)]
                    sums = [sum(pool.starmap(measure, tasks)) for _ in range(ROUNDS)]
                    rows[name] += f" {statistics.median(sums):,.0f} |"
    print(f"{len(KEYS)} keys\n\n| | puts | puts, no sync | reads |\n|---|---|---|---|")
    for name, row in rows.items():
        print(f"| {name}, {PROCESSES} processes |{row}")


if __name__ == "__main__":
    main()
