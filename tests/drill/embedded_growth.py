"""The files of a store stay bounded under short runs, and under requests that write nothing."""
import pathlib
import random
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "python"))

import kvd  # noqa: E402


def short_runs(directory, runs=40):
    """Each run leaves a table, and a file with its large value."""
    values = [random.Random(run).randbytes(10_000) for run in range(runs)]
    for run, value in enumerate(values):
        with kvd.Store(str(directory), timeout=120, start_timeout=120) as store:
            store[f"k{run}"] = value
        tables, blobs = (len(list(directory.glob(f"member/rocksdb/*/*.{kind}"))) for kind in ("sst", "blob"))
        assert tables <= min(run + 1, 9) and blobs <= 17, f"run {run} leaves {tables} tables and {blobs} blob files"
    with kvd.Store(str(directory), timeout=120, start_timeout=120) as store:
        assert [store[f"k{run}"] for run in range(runs)] == values


def runs_without_a_close(directory):
    program = f"import kvd, os; store = kvd.Store({str(directory)!r}, timeout=120); store['k'] = 'v'; os._exit(0)"
    counts = []
    for _ in range(5):
        subprocess.run([sys.executable, "-c", program], cwd=pathlib.Path(kvd.__file__).parents[1], check=True)
        counts.append(len(list(directory.glob("member/rocksdb/*/*"))))
    assert counts[-1] <= counts[2], counts


def failed_comparisons(directory):
    with kvd.Store(str(directory), sync=False, timeout=120, start_timeout=120) as store:
        store["k"] = "v"
        for _ in range(100):
            assert store.setdefault("k", bytes(1_000_000)) == b"v"
        end = time.monotonic() + 60
        while (directory / "member/wal" / f"{0:016x}-{0:016x}.wal").exists():
            assert time.monotonic() < end, "after 100 MB of requests, the log still has its first segment"
            time.sleep(0.1)


if __name__ == "__main__":
    for check in short_runs, runs_without_a_close, failed_comparisons:
        with tempfile.TemporaryDirectory() as work:
            check(pathlib.Path(work, "data"))
