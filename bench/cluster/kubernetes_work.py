"""Kubernetes' steady work on a cluster: `kvbench kubernetes` with `du` beside it, and the scenarios that use it."""
import dataclasses
import statistics
import subprocess
import threading
import time
from typing import Any

from session import Failed, Session

SECONDS = 180
FLAT_SECONDS = 3600
OBJECTS = 5000
SIZES = {"1k": 1024, "4k": 4096, "10k": 10_240}
LOADS = {"saturated": 0, "1000": 1000}  # writes a second
COMPACT_SECONDS = 10
MAX_WATCH_LAG_SECONDS = 10
DU_SECONDS = 3  # no divisor of COMPACT_SECONDS, so that du sees every phase between two compactions


class NoWrites(Failed):
    """No write was acknowledged in the measured time."""


@dataclasses.dataclass(frozen=True)
class Work:
    value_bytes: int
    rate: float  # writes a second; 0: saturated
    seconds: float
    warmup: float
    objects: int
    compact_seconds: float
    series_seconds: float = 0
    du: bool = True
    writers: int = 50


class DiskUsage:
    """Runs du on the members' data directories again and again, as a node's monitoring does."""

    def __init__(self, session: Session, repeat: bool) -> None:
        self.directories = [member.data_dir for member in session.cluster.members]
        self.samples: list[tuple[float, float]] = []  # monotonic time, MiB of the largest directory
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self.repeat if repeat else None)

    def __enter__(self) -> "DiskUsage":
        self.thread.start()
        return self

    def __exit__(self, *details: object) -> None:
        self.ended.set()
        self.thread.join()
        self.sample()

    def repeat(self) -> None:
        while not self.ended.wait(DU_SECONDS):
            self.sample()

    def sample(self) -> None:
        # du exits with 1 if a file is removed while it runs. Its sums are still printed.
        lines = subprocess.run(["du", "-sk", *self.directories], capture_output=True, text=True, check=False).stdout
        self.samples.append((time.monotonic(), max(int(line.split()[0]) for line in lines.splitlines()) / 1024))

    def largest(self, begin: float, end: float) -> float:
        """Between two monotonic times. Without a sample there, the nearest one."""
        nearest = min(self.samples, key=lambda sample: abs(sample[0] - end))[1]
        return max((size for at, size in self.samples if begin <= at <= end), default=nearest)

    def figures(self) -> dict[str, float]:
        return {"directory_peak_mib": max(size for _, size in self.samples), "directory_mib": self.samples[-1][1]}


def updates(session: Session, work: Work) -> dict[str, Any]:
    """The report of one run. A failed write, or a wrong or missing event, raises Failed."""
    with DiskUsage(session, work.du) as disk:
        report = session.run(
            "kubernetes", "--keys", work.objects, "--value", work.value_bytes, "--rate", work.rate, "--seconds",
            work.seconds, "--warmup", work.warmup, "--compact-every", work.compact_seconds, "--series",
            work.series_seconds, "--writers", work.writers, all_members=True, timeout=work.seconds + work.warmup + 600)
    for count in ("errors", "missing", "wrong_events"):
        if report[count] > 0:
            raise Failed(f"{session.system}: {count}: {report[count]} {report.get('first_error', '')}")
    if work.compact_seconds >= MAX_WATCH_LAG_SECONDS and report.get("late_compactions"):
        raise Failed(f"{session.system}: a watch was more than {work.compact_seconds} s behind")
    if report["operations"] == 0:
        raise NoWrites(f"{session.system}: no write was acknowledged in {work.seconds} s")
    begin = disk.samples[-1][0] - report["seconds"]
    for part in report.get("series", []):
        end = begin + part["at_seconds"]
        part["directory_mib"] = disk.largest(end - work.series_seconds, end)
    return report | disk.figures() | {"rate": work.rate}


def steady(value_bytes: int, rate: float, seconds: float, objects: int) -> Work:
    """The history has its full size after two compactions. A short run has a shorter warm-up."""
    return Work(value_bytes, rate, seconds, min(2 * COMPACT_SECONDS, seconds / 6), objects, COMPACT_SECONDS)


def kubernetes(session: Session, scale: float, size: str, load: str) -> None:
    """Kubernetes' steady work on three members with TLS: 50 writers update 5,000 objects of 1, 4 or 10 kB, as fast as
    they can or 1,000 times a second. Each member has a watch with `prev_kv`. A compaction comes every 10 s, and `du`
    every 3 s."""
    session.keep(f"{size}_{load}", updates(session, steady(SIZES[size], LOADS[load], SECONDS * scale, OBJECTS)))


def growth(session: Session, scale: float, factor: int) -> None:
    """The work of `kubernetes` at 1,500 writes of 4 kB a second, with 5,000 objects and with ten times as many."""
    session.keep(f"objects_x{factor}", updates(session, steady(4096, 1500, SECONDS * scale, OBJECTS * factor)))


def drift(series: list[dict[str, float]]) -> dict[str, float]:
    """The last third of a series over its first third, without the first twelfth: five minutes of an hour."""
    settled = series[len(series) // 12:]
    third = max(1, len(settled) // 3)
    found = {}
    for name, figure in (("memory", "member_resident_mib"), ("directory", "directory_mib"), ("p99", "p99_us")):
        first, last = (statistics.median(values) if name == "p99" else max(values)
                       for values in ([part[figure] for part in parts] for parts in (settled[:third], settled[-third:])))
        if first > 0 and last > 0:
            found[name + "_drift"] = last / first
    return found


def flat(session: Session, scale: float) -> None:
    """The work of `kubernetes` at 1,500 writes of 4 kB a second for a long time. A drift is the last third of
    the run over the first third, after a twelfth of the run has passed."""
    seconds = FLAT_SECONDS * scale
    report = updates(session, dataclasses.replace(steady(4096, 1500, seconds, OBJECTS), warmup=0, series_seconds=seconds / 60))
    session.keep("flat", report | drift(report["series"]))
