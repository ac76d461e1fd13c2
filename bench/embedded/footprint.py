#!/usr/bin/python3
"""Measures what an embedded store costs its program, beside SQLite: wake-ups, threads, disk space and CPU time.

Keys have 13 bytes, values 256, and each commit syncs. The stores take turns, and the table has the medians.
"""
import argparse
import os
import statistics
import subprocess
import sys
import tempfile
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PYTHON_SCAN = """
import sys, time
if sys.argv[1] == "kvd":
    import kvd
    scan = kvd.Store(sys.argv[2]).scan
else:
    import sqlite3
    db = sqlite3.connect(sys.argv[2] + "/db")
    scan = lambda: db.execute("select k, v from kv order by k")
before = time.process_time()
assert sum(len(item[1]) for item in scan()) == 256 * 100_000
print("first scan from Python: CPU ms", (time.process_time() - before) * 1e3, sep="\\t")
"""


class Column:
    """A store and its figures. Without a library it is SQLite."""

    def __init__(self, work: Path, build: Path, library: Path | None = None, package: Path | None = None) -> None:
        work.mkdir()
        self.work, self.program = work, build / "bench/footprint_step"
        self.kind = "kvd" if library else "sqlite"
        self.has_python = bool(package or not library)
        self.figures: dict[str, list[float]] = defaultdict(list)
        self.environment = {**os.environ, "LD_LIBRARY_PATH": str(work), "KVD_LIBRARY": str(work / "libkvd.so"),
                            "PYTHONPATH": str(package or "")}
        if library:
            for name in (build / "src/embed").glob("libkvd.so*"):
                (work / name.name).symlink_to(library.resolve(strict=True))

    def command(self, step: str, data: str) -> list[str | Path]:
        return [self.program, self.kind, step, self.work / data]

    def note(self, line: str) -> None:
        measure, value = line.split("\t")
        self.figures[measure].append(float(value))

    def run(self, command: list[str | Path]) -> None:
        for line in subprocess.check_output(command, env=self.environment, encoding="utf-8", timeout=600).splitlines():
            self.note(line)

    def note_disk(self, measure: str, data: str) -> None:
        blocks = sum(path.stat().st_blocks for path in (self.work / data).rglob("*"))
        self.figures[measure + ": disk MiB"].append(blocks / 2048)

    def cell(self, measure: str) -> str:
        return f"{statistics.median(self.figures[measure]):,.2f}" if measure in self.figures else ""


def measure_idle(columns: list[Column]) -> None:
    """These are counts, so all stores can be idle at the same time."""
    with ExitStack() as processes:
        outputs = []
        for column in columns:
            for label, step in ("idle", "idle"), ("shared, serving process", "share"), ("shared, other process", "share"):
                process = processes.enter_context(subprocess.Popen(
                    column.command(step, step), env=column.environment, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
                if process.stdout is None or process.stdout.readline() != "open\n":
                    sys.exit(f"{column.work.name} did not open")
                outputs.append((column, label, process.stdout))
        for column, label, output in outputs:
            for _ in "wake-ups", "threads":
                column.note(f"{label}: {output.readline()}")


def measure_work(columns: list[Column], rounds: int) -> None:
    for column in columns:
        column.note_disk("100 keys", "idle")
        for step, measure in ("overwrite", "one key after 150 MB of overwrites and a compaction"), ("load", "100,000 keys"):
            column.run(column.command(step, step))
            column.note_disk(measure, step)
    for turn in range(rounds):
        for column in columns[::-1] if turn % 2 else columns:
            column.run(column.command("read", "load"))
            if column.has_python:
                column.run([sys.executable, "-B", "-c", PYTHON_SCAN, column.kind, column.work / "load"])
            column.run(column.command("calls", f"calls-{turn}"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", type=Path, default=ROOT / "build/release")
    parser.add_argument("--against", type=Path, metavar="LIBRARY", help="another libkvd with the same binary interface")
    parser.add_argument("--against-python", type=Path, metavar="FOLDER", help="the folder `python` of its version")
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--directory", default="/var/tmp", help="for the data; it must be on a disk")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.directory) as work:
        columns = [Column(Path(work, "kvd"), options.build, options.build / "src/embed/libkvd.so", ROOT / "python"),
                   Column(Path(work, "SQLite"), options.build)]
        if options.against:
            columns.append(Column(Path(work, "against"), options.build, options.against, options.against_python))
        measure_idle(columns)
        measure_work(columns, options.rounds)
    print(f"| load average {os.getloadavg()[0]:.1f} |", " | ".join(column.work.name for column in columns), "|")
    print("|---|" + "--:|" * len(columns))
    for measure in columns[0].figures:
        print("|", measure, "|", " | ".join(column.cell(measure) for column in columns), "|")


if __name__ == "__main__":
    main()
