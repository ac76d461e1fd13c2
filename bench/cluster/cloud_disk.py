"""The scenario `cloud-disk`: what puts cost on a file system with a journal, on a device with a latency or a cap."""
import contextlib
import ctypes
import functools
import mmap
import os
import statistics
import subprocess
import time
import urllib.request
from collections.abc import Callable, Iterator
from typing import Any

import kubernetes_work
from session import Failed, Session, Unavailable
from lib import devices
from lib.cluster import Implementation

SECONDS = 100
PARTS = [(file_system, limit, members) for file_system in ("ext4", "xfs") for limit in ("latency", "cap") for members in (1, 3)]
PARTS += [(file_system, "wear", 1) for file_system in devices.MAKERS]
LATENCY_MS = 2
CAP_BYTES = 25_000_000
RATES = {"latency": 100, "cap": 500}
CLONE_NEWNS = 0x20000
SYNCS = "etcd_disk_wal_fsync_duration_seconds_count"
Report = dict[str, Any]


@functools.cache
def enter_own_mounts() -> None:
    """So that no mount outlasts this process."""
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        raise Unavailable("a cloud disk needs a mount namespace")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)


def write_us(disk: devices.Device) -> float:
    """The median time of an overwrite with a sync, which no store can beat."""
    path, block, times = disk.path / "bare", mmap.mmap(-1, 4096), []
    file = os.open(path, os.O_CREAT | os.O_WRONLY | os.O_DIRECT)
    for _ in range(200):
        begun = time.perf_counter()
        os.pwrite(file, block, 0)
        os.fdatasync(file)
        times.append(time.perf_counter() - begun)
    os.close(file)
    path.unlink()
    return statistics.median(times) * 1e6


def counts(session: Session, disks: list[devices.Device]) -> list[float]:
    """Writes and bytes of the devices, syncs of the logs, and puts. Each is that of the mean member."""
    def of(member: Any, disk: devices.Device) -> list[float]:
        with urllib.request.urlopen(member.client_url + "/metrics", timeout=30) as page:
            values = dict(line.split()[:2] for line in page.read().decode().splitlines() if line and line[0] != "#")
        return [*disk.written(), float(values[SYNCS]), float(values["etcd_mvcc_put_total"])]
    return [statistics.mean(column) for column in zip(*map(of, session.cluster.members, disks), strict=True)]


def counted(session: Session, disks: list[devices.Device], work: Callable[[], Report]) -> Report:
    """The latencies of the work, and what the devices have written for it, with its warm-up."""
    before = counts(session, disks)
    report = work()
    if report["errors"]:
        raise Failed(f"{session.system}: {report['first_error']}")
    writes, size, syncs, puts = (now - then for now, then in zip(counts(session, disks), before, strict=True))
    if not puts:
        raise kubernetes_work.NoWrites(f"{session.system}: no put was applied")
    kept = ("seconds", "rate", "ops_per_second", "p50_us", "p99_us", "max_us")
    return {name: report[name] for name in kept if name in report} | {
        "device_writes_per_sync": writes / syncs, "device_writes_per_put": writes / puts,
        "device_kib_per_put": size / puts / 1024}


def single_puts(session: Session, disks: list[devices.Device], value: int, seconds: float) -> Report:
    return counted(session, disks, lambda: session.run(
        "put", "--keys", 100, "--value", value, "--connections", 1, "--streams", 1, "--seconds", seconds, "--warmup", 0.2))


def lone_client(session: Session, disks: list[devices.Device], name: str, seconds: float) -> None:
    limit_us = write_us(disks[0])
    for size, value, share in (("256", 256, 0.25), ("4k", 4096, 1)):
        report = single_puts(session, disks, value, seconds * share)
        session.keep(f"{name}_put_{size}", report | {"mean_in_writes": 1e6 / report["ops_per_second"] / limit_us,
                                                    "p99_in_writes": report["p99_us"] / limit_us})


def wear(session: Session, disks: list[devices.Device], name: str, seconds: float) -> None:
    for size, value in (("1k", 1024), ("4k", 4096)):
        report = single_puts(session, disks, value, seconds / 10)
        session.keep(f"{name}_put_{size}", {figure: report[figure] for figure in report if figure.startswith("device_")})


def steady_puts(session: Session, disks: list[devices.Device], name: str, seconds: float) -> None:
    rate = RATES["cap"]
    session.keep(f"{name}_put_4k", counted(session, disks, lambda: session.run(
        "put", "--keys", 10_000, "--value", 4096, "--rate", rate, "--seconds", seconds, "--warmup", 0.2) | {"rate": rate}))


def updates(session: Session, disks: list[devices.Device], name: str, seconds: float, rate: int) -> None:
    work = kubernetes_work.Work(4096, rate, seconds, warmup=1, objects=100, compact_seconds=kubernetes_work.COMPACT_SECONDS)
    session.keep(f"{name}_kubernetes", counted(session, disks, lambda: kubernetes_work.updates(session, work)))


@contextlib.contextmanager
def on_devices(session: Session, file_system: str, limit: str) -> Iterator[list[devices.Device]]:
    with contextlib.ExitStack() as stack:
        stack.callback(session.cluster.close)
        if lacks := devices.missing(file_system, latency=limit == "latency", cap=limit == "cap"):
            raise Unavailable(f"a cloud disk needs {lacks}")
        enter_own_mounts()
        members = session.cluster.members
        disks = [stack.enter_context(devices.device(file_system, LATENCY_MS if limit == "latency" else 0)) for _ in members]
        for member, disk in zip(members, disks, strict=True):
            member.data_dir = str(disk.path / "data")
        stack.enter_context(session)
        for member, disk in zip(members, disks, strict=True):
            devices.run("sync", "--file-system", disk.path)
            if limit == "cap":
                stack.enter_context(disk.capped(member.process.pid, CAP_BYTES))
        yield disks


def cloud_disk(kvbench: str, implementation: Implementation, scale: float, file_system: str, limit: str,
               members: int) -> dict[str, Report]:
    """Each member has a device of its own, with ext4 and its journal or with XFS. The device takes 2 ms for each write, or
    25 MB a second. Three members get Kubernetes' updates of 4 kB: 100 a second with the latency, and 500 with the cap. One
    member gets the puts of one client with the latency, and 500 puts a second with the cap. `wear` has one client and neither
    limit. Writes and bytes are those of one device."""
    session = Session(kvbench, implementation, members)
    name, seconds = f"{file_system}_{limit}", SECONDS * scale
    with on_devices(session, file_system, limit) as disks:
        if members > 1:
            updates(session, disks, name, seconds / 2, RATES[limit])
        else:
            {"latency": lone_client, "cap": steady_puts, "wear": wear}[limit](session, disks, name, seconds)
    return session.measures
