"""One cluster of kvd or etcd on loopback, and kvbench pointed at it."""
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "tests", "conformance"))
from lib.certificates import Authority, TlsCluster, TlsMember, both_sides
from lib.cluster import Cluster, Implementation, clean_environment

MIB = 1 << 20
QUOTA = "8589934592"  # etcd's ceiling


class Failed(Exception):
    pass


class Unavailable(Failed):
    """This machine lacks a program or a permission that a scenario needs."""


class SlowDiskMember(TlsMember):
    """strace delays each sync. That works for a static Go program too. With -D, the member keeps the process ID."""

    def __init__(self, cluster: Cluster, name: str, delay_ms: int) -> None:
        super().__init__(cluster, name)
        self.delay_ms = delay_ms

    def command(self) -> list[str]:
        return ["strace", "-D", "-f", "--seccomp-bpf", "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e",
                f"inject=fsync,fdatasync:delay_enter={self.delay_ms * 1000}", *super().command()]


def show(system: str, name: str, report: dict[str, Any]) -> None:
    shown = ("ops_per_second", "p50_us", "p99_us", "cpu_us_per_op", "mib_per_second", "peak_mib", "member_peak_mib",
             "resident_mib", "written_per_payload", "directory_peak_mib", "ready_ms", "gap_ms", "cpu_percent", "more_mib",
             "ratio", "cpu_seconds", "took_seconds", "moved_mib", "snapshots", "device_writes_per_put", "device_kib_per_put")
    print(f"    {system:5} {name:24}", "  ".join(f"{k} {report[k]:.6g}" for k in shown if k in report), flush=True)


class Session:
    """One cluster of one implementation under a scenario, and kvbench pointed at it."""

    def __init__(self, kvbench: str, implementation: Implementation, members: int, quota: str = QUOTA, tls: bool = False,
                 more_flags: Sequence[str] = (), sync_delay_ms: int = 0) -> None:
        """`tls`: on both ports, with certificates of clients and peers. `sync_delay_ms` needs it."""
        if sync_delay_ms and shutil.which("strace") is None:
            raise Unavailable("a slow disk needs strace")
        self.sync_delay_ms = sync_delay_ms
        self.kvbench = kvbench
        self.system = implementation.name
        self.measures: dict[str, dict[str, Any]] = {}
        self.environment = clean_environment()
        flags = ["--log-level", "error", "--quota-backend-bytes", quota, *more_flags]
        if tls:
            self.certificates = tempfile.TemporaryDirectory()
            authority = Authority(self.certificates.name)
            authority.issue("member")
            cert, key = authority.issue("client")
            self.environment.update(KVBENCH_CACERT=authority.ca, KVBENCH_CERT=cert, KVBENCH_KEY=key)
            self.cluster: Cluster = TlsCluster([implementation] * members, flags + both_sides(authority), authority)
        else:
            self.cluster = Cluster(implementation, members, flags)
        self.cluster.client_threads = 0
        if sync_delay_ms:
            self.cluster.found([SlowDiskMember(self.cluster, f"m{i}", sync_delay_ms) for i in range(members)])

    def __enter__(self) -> "Session":
        self.cluster.__enter__()
        return self

    def __exit__(self, *details: object) -> None:
        self.cluster.__exit__(*details)

    def words(self, command: str, *options: object, all_members: bool = False) -> list[str]:
        alone = len(self.cluster.members) == 1
        target = self.cluster.endpoints if all_members or alone else self.cluster.leader().endpoint
        pids = ",".join(str(m.process.pid) for m in self.cluster.members if m.alive())
        return [self.kvbench, command, "--endpoints", target, "--pids", pids, *map(str, options)]

    def run(self, command: str, *options: object, timeout: float = 400, all_members: bool = False) -> dict[str, Any]:
        words = self.words(command, *options, all_members=all_members)
        result = subprocess.run(words, capture_output=True, text=True, timeout=timeout, env=self.environment)
        if result.returncode != 0:
            raise Failed(f"{self.system}: {' '.join(words)}: {result.stderr.strip()}")
        return dict(json.loads(result.stdout))

    def take(self, name: str, command: str, *options: object, **more: Any) -> dict[str, Any]:
        """Runs kvbench and keeps its report as measure `name`; one with errors in it is no measure."""
        report = self.run(command, *options, **more)
        if report.get("errors", 0) > 0 and command != "gap":
            raise Failed(f"{self.system}: {name}: {report['errors']} errors: {report.get('first_error')}")
        self.keep(name, report)
        return report

    def keep(self, name: str, report: dict[str, Any]) -> None:
        self.measures[name] = report
        show(self.system, name, report)

    def resident_mib(self) -> float:
        return float(sum(m.memory_bytes() for m in self.cluster.members) / MIB)

    def cpu_seconds(self) -> float:
        # The clock of clock_getcpuclockid(3), which Python lacks. /proc has steps of 10 ms.
        return sum(time.clock_gettime(~member.process.pid << 3 | 2) for member in self.cluster.members)

    def proc_numbers(self, file: str, name: str) -> list[int]:
        """The number after `name` in /proc/PID/`file` of each member."""
        found = []
        for member in self.cluster.members:
            with open(f"/proc/{member.process.pid}/{file}") as lines:
                found += [int(line.split()[1]) for line in lines if line.startswith(name)]
        return found

    def written_mib(self) -> float:
        return sum(self.proc_numbers("io", "write_bytes:")) / MIB

    def settle(self) -> None:
        """Waits until no member writes to its disk, so that the next measure has no background work of the last one."""
        for _ in range(60):
            before = self.written_mib()
            time.sleep(2)
            if self.written_mib() == before:
                return
        raise Failed(f"{self.system}: still writes to its disk after two minutes without load")

    def member_peak_mib(self) -> float:
        return max(self.proc_numbers("status", "VmHWM:")) / 1024

    def reset_peaks(self) -> None:
        for member in self.cluster.members:
            with open(f"/proc/{member.process.pid}/clear_refs", "w") as file:
                file.write("5")

    def disk_mib(self) -> float:
        total = 0
        for member in self.cluster.members:
            for directory, _, files in os.walk(member.data_dir):
                for name in files:
                    try:
                        total += os.stat(os.path.join(directory, name)).st_blocks * 512
                    except FileNotFoundError:
                        pass  # a file of the engine's that has just been replaced
        return total / MIB

    def streams_lists(self) -> bool:
        """Whether the server has KV.RangeStream, which came with etcd 3.7."""
        return tuple(map(int, self.cluster.leader().status()["version"].split(".")[:2])) >= (3, 7)

    def revision(self) -> int:
        return int(self.cluster.leader().status()["header"]["revision"])
