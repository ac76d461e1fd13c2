#!/usr/bin/env python3
"""Counts what one of Kubernetes' updates costs three members with TLS: the sleeps of each thread, and the system calls by name.

  sleeps.py PROGRAM... [--rate WRITES/S] [--value BYTES] [--seconds S] [--no-calls]

A PROGRAM is a kvd or an etcd, and gets a column. The figures are sums over the members, divided by the writes. They include what
the members do periodically. A sleep is a context switch that the thread has asked for, also one that waits for the disk.

Sleeps and CPU time are measured first, because tracing costs time. The system calls need perf (linux-perf) and root.
"""
import argparse
import collections
import concurrent.futures
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import kubernetes_work
from session import Failed, Session
from lib.cluster import Implementation

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
SLEEPS, CPU, CALLS, FAILED = "sleeps", "CPU, µs", "system calls", "failed system calls"
WARMUP_SECONDS = 1
SPARE_SECONDS = 3  # for the questions about the revision
PERF_SECONDS = 5  # for its start and its end
SMALLEST_SHOWN = 0.05

Figures = dict[tuple[str, str], float]  # by section and row


def of_threads(session: Session) -> Figures:
    """Since the start of the members. Threads count together if their names differ only in a number."""
    figures: Figures = collections.defaultdict(float)
    for member in session.cluster.members:
        for task in pathlib.Path(f"/proc/{member.process.pid}/task").iterdir():
            try:
                status = dict(line.split(":", 1) for line in (task / "status").read_text().splitlines())
                nanoseconds = int((task / "schedstat").read_text().split()[0])
            except (FileNotFoundError, ProcessLookupError):
                continue  # the thread has ended
            name = status["Name"].strip().rstrip("-0123456789")
            figures[SLEEPS, name] += int(status["voluntary_ctxt_switches"])
            figures[CPU, name] += nanoseconds / 1000
    return figures


def count_sleeps(session: Session, seconds: float) -> Figures:
    before = of_threads(session)
    time.sleep(seconds)
    return {row: number - before.get(row, 0) for row, number in of_threads(session).items()}


def count_calls(session: Session, seconds: float) -> Figures:
    pids = ",".join(str(member.process.pid) for member in session.cluster.members)
    traced = subprocess.run(["perf", "trace", "--summary", "--mmap-pages=4096", f"--pid={pids}", "--", "sleep", str(seconds)],
                            capture_output=True, text=True, check=False)
    figures: Figures = collections.defaultdict(float)
    for name, calls, errors in re.findall(r"^ +(\w+) +(\d+) +(\d+) +\d+\.\d+ ", traced.stderr, re.MULTILINE):
        figures[CALLS, name] += int(calls)
        figures[FAILED, name] += int(errors)
    if not figures or "LOST" in traced.stderr:
        raise Failed(f"perf has not counted all system calls: {traced.stderr[:500]}")
    return figures


def measure(session: Session, args: argparse.Namespace) -> Figures:
    counts: list[Callable[[Session, float], Figures]] = [count_sleeps] if args.no_calls else [count_sleeps, count_calls]
    seconds = len(counts) * args.seconds + SPARE_SECONDS + (0 if args.no_calls else PERF_SECONDS)
    work = kubernetes_work.Work(args.value, args.rate, seconds, WARMUP_SECONDS, kubernetes_work.OBJECTS,
                                kubernetes_work.COMPACT_SECONDS, du=False)
    figures: Figures = {}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        load = pool.submit(kubernetes_work.updates, session, work)
        while not load.done() and session.revision() < work.objects + args.rate * WARMUP_SECONDS:
            time.sleep(0.2)
        for count in counts:
            revision, begun = session.revision(), time.monotonic()
            counted = count(session, args.seconds)
            writes = (session.revision() - revision) * args.seconds / (time.monotonic() - begun)
            figures |= {row: number / max(writes, 1) for row, number in counted.items()}
        has_ended = load.done()
        load.result()
        if has_ended:
            raise Failed(f"{session.system}: the load has ended before the count, because the machine is too busy")
    return figures


def print_table(names: list[str], columns: list[Figures]) -> None:
    def print_row(title: str, numbers: list[float]) -> None:
        print(f"{title:24}", *(f"{number:12.2f}" for number in numbers))

    print(f"{'for each write':24}", *(f"{name:>12}" for name in names))
    for section in (SLEEPS, CPU, CALLS, FAILED):
        rows = {row: [column.get(row, 0) for column in columns] for figures in columns for row in figures if row[0] == section}
        if rows:
            print_row(section, [sum(numbers) for numbers in zip(*rows.values(), strict=True)])
        for (_, name), numbers in sorted(rows.items(), key=lambda row: row[1], reverse=True):
            if max(numbers) >= SMALLEST_SHOWN:
                print_row("  " + name, numbers)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", nargs="+", metavar="PROGRAM")
    parser.add_argument("--kvbench", default=os.path.join(ROOT, "build", "release", "bin", "kvbench"))
    parser.add_argument("--rate", type=float, default=100)
    parser.add_argument("--value", type=int, default=1024)
    parser.add_argument("--seconds", type=float, default=10, help="of each of the two counts")
    parser.add_argument("--no-calls", action="store_true", help="count no system calls")
    args = parser.parse_args()
    if args.rate <= 0 or args.seconds <= 0:
        parser.error("--rate and --seconds are above 0")
    for path in (*args.programs, args.kvbench):
        if not os.access(path, os.X_OK):
            parser.error(f"{path} is not a program")
    if not args.no_calls and shutil.which("perf") is None:
        parser.error("there is no perf; scripts/install-deps.sh profile installs it, and --no-calls does without")
    names = [os.path.basename(path) for path in args.programs]
    columns = []
    for name, path in zip(names, args.programs, strict=True):
        with Session(args.kvbench, Implementation(name, binary=os.path.abspath(path)), 3, tls=True) as session:
            columns.append(measure(session, args))
    print_table(names, columns)


if __name__ == "__main__":
    try:
        main()
    except (Failed, AssertionError, subprocess.TimeoutExpired) as error:
        sys.exit(f"sleeps.py: {error}")
