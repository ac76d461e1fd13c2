"""Counts the elections of three healthy members with the default timers, in situations that delay heartbeats, and prints a table.

The last release runs each situation too. The new programs must have no election. A leader that is stopped, or whose disk falls
behind, hands over instead. The table also has these handovers, and how often a follower has asked for an early election."""
import argparse
import contextlib
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from lib import devices, kvd_releases, metrics, testing  # noqa: E402
from lib.calls import call  # noqa: E402
from lib.cluster import Cluster, Implementation, Member, tied, wait_until  # noqa: E402
from network import FIRST_HOST, RemoteMember, all_links  # noqa: E402
from wire import Rule, Wire  # noqa: E402

HOSTS = range(FIRST_HOST, FIRST_HOST + 3)
SPINNERS_PER_CORE = 8
PATIENCE = 300
ASKS = "asking the other members for an early election"
FLAGS = ("--catch-up-time=0", "--snapshot-count=1000", "--snapshot-catchup-entries=100", "--max-wals=1")


class Counts(NamedTuple):
    elections: int
    handovers: int
    suspicions: int


class Run:
    """One situation on one cluster."""

    def __init__(self, args: argparse.Namespace, server: Implementation, stack: contextlib.ExitStack) -> None:
        self.args, self.server, self.stack = args, server, stack
        self.cluster = Cluster(server, 3, FLAGS)
        self.first_term = 0

    def start(self) -> None:
        self.stack.enter_context(self.cluster)
        self.cluster.settle()
        self.first_term = self.term()

    def term(self) -> int:
        running = [member for member in self.cluster.members if member.alive()]
        return max(wait_until(f"{member.name} has a status", member.status, PATIENCE)["raftTerm"] for member in running)

    def counts(self) -> Counts:
        """Only the candidate of a handover has not asked for pre-votes."""
        terms, handovers, suspicions = self.term() - self.first_term, 0, 0
        for member in self.cluster.members:
            asked = False
            for line in (json.loads(text) for text in member.log().splitlines() if text.startswith("{") and text.endswith("}")):
                suspicions += line["msg"] == ASKS
                if line["msg"] == ASKS or line.get("role") == "PreCandidate":
                    asked = True
                elif line["msg"] == "raft state changed":
                    handovers += line["role"] == "Candidate" and not asked and line["term"] > self.first_term
                    asked = asked and line["leader"] == "0"
        return Counts(terms - handovers, handovers, suspicions)

    def bench(self, command: str, *flags: object, members: list[Member] | None = None) -> list[str]:
        endpoints = ",".join(member.endpoint for member in members or self.cluster.members if member.alive())
        return tied([f"{self.args.bin_dir}/kvbench", command, "--endpoints", endpoints, *map(str, flags)])

    def load(self, command: str, *flags: object) -> None:
        report = subprocess.run(self.bench(command, *flags), stdout=subprocess.PIPE, check=False, timeout=PATIENCE).stdout
        assert json.loads(report)["operations"] > 0, report

    def puts(self, value: int, streams: int, share: float = 1) -> None:
        self.load("put", "--keys", 1000, "--value", value, "--connections", 6, "--streams", streams,
                  "--seconds", share * self.args.seconds)

    def fill(self) -> None:
        self.load("fill", "--keys", self.args.megabytes * 100, "--value", 10_000, "--connections", 2, "--streams", 16)

    def beside(self, command: list[str]) -> None:
        process = self.stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
        self.stack.callback(process.kill)

    def steady_puts(self, *members: Member) -> None:
        flags = ("--keys", 100, "--value", 1000, "--rate", 200, "--seconds", PATIENCE)
        self.beside(self.bench("put", *flags, members=list(members)))

    def own_disks(self, latency_ms: int = 0) -> list[devices.Device]:
        """The members' logs of messages are there too."""
        disks = [self.stack.enter_context(devices.device("ext4", latency_ms)) for _ in self.cluster.members]
        for member, disk in zip(self.cluster.members, disks, strict=True):
            member.data_dir, member.log_path = str(disk.path / "data"), str(disk.path / "log")
        return disks


def saturated(run: Run) -> None:
    run.start()
    run.puts(256, 200, 0.5)
    run.puts(1_000_000, 8, 0.5)


def busy_cores(run: Run) -> None:
    run.start()
    for _ in range(SPINNERS_PER_CORE * len(os.sched_getaffinity(0))):
        run.beside(tied(["sh", "-c", "while :; do :; done"]))
    run.puts(4096, 50)


def slow_disk(run: Run) -> None:
    run.own_disks(latency_ms=50)
    run.start()
    run.puts(4096, 50)


def capped_disk(run: Run) -> None:
    disks = run.own_disks()
    run.start()
    for member, disk in zip(run.cluster.members, disks, strict=True):
        run.stack.enter_context(disk.capped(member.process.pid, 5_000_000))
    run.puts(16_384, 20)


def distance(run: Run) -> None:
    wire = run.stack.enter_context(Wire(HOSTS, seed=1))
    wire.set(all_links(HOSTS, Rule(delay=(0.2, 0.2))))
    run.cluster.found([RemoteMember(run.cluster, f"m{i}", host, wire) for i, host in enumerate(HOSTS)])
    run.start()
    time.sleep(run.args.seconds / 2)
    run.puts(4096, 20, 0.5)


def snapshot(run: Run) -> None:
    run.start()
    leader, follower = run.cluster.leader(), run.cluster.follower()
    follower.stop(PATIENCE)
    run.fill()
    run.steady_puts(leader)
    follower.start()
    run.cluster.etcdctl("snapshot", "save", f"{run.cluster.directory}/backup", endpoint=leader, timeout=PATIENCE)
    follower.wait_healthy(PATIENCE)
    run.cluster.settle(timeout=PATIENCE)
    assert metrics.scrape(follower)["etcd_network_snapshot_receive_success"].value() > 0, follower.log_tail()


def defragmentation(run: Run) -> None:
    run.start()
    run.fill()
    run.fill()
    run.steady_puts()
    revision = call(run.cluster.leader(), "kv/range", {"key": "AA=="})[1]["header"]["revision"]
    run.cluster.etcdctl(f"--command-timeout={PATIENCE}s", "compact", revision, timeout=PATIENCE)
    run.cluster.etcdctl(f"--command-timeout={PATIENCE}s", "defrag", timeout=PATIENCE)


def rolling_upgrade(run: Run) -> None:
    for member in run.cluster.members:
        member.implementation = run.args.last_release
    run.start()
    for member in run.cluster.members:
        member.stop(PATIENCE)
        member.implementation = run.server
        member.start()
        member.wait_healthy()
        run.puts(4096, 10, 0.3)


SITUATIONS: dict[str, Callable[[Run], None]] = {situation.__name__: situation for situation in (
    saturated, busy_cores, slow_disk, capped_disk, distance, snapshot, defragmentation, rolling_upgrade)}


def count(args: argparse.Namespace, name: str, server: Implementation) -> Counts:
    with contextlib.ExitStack() as stack:
        run = Run(args, server, stack)
        SITUATIONS[name](run)
        return run.counts()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("situations", nargs="*", default=list(SITUATIONS), help=", ".join(SITUATIONS))
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--last-release", help="a directory with its kvd; by default it is built")
    parser.add_argument("--seconds", type=float, default=30, help="of load in each situation")
    parser.add_argument("--megabytes", type=int, default=500, help="of data for a snapshot or a defragmentation")
    args = parser.parse_args()
    testing.need_program("etcdctl")
    testing.need_helper(args, "kvbench")
    if lacks := devices.missing("ext4", latency=True, cap=True):
        testing.skip(f"needs {lacks}")
    if not os.path.exists("/dev/net/tun"):
        testing.skip("there is no /dev/net/tun")
    args.last_release = Implementation("kvd", args.last_release or kvd_releases.programs(kvd_releases.previous(), "kvd"))
    testing.enter_own_network()
    print("| situation | elections before | now | handovers before | now | suspicions |\n|---|---|---|---|---|---|")
    wrong = []
    for name in args.situations:
        before, now = (count(args, name, server) for server in (args.last_release, Implementation("kvd", args.bin_dir)))
        cells = (name, before.elections, now.elections, before.handovers, now.handovers, now.suspicions)
        print("|", *(f"{cell} |" for cell in cells), flush=True)
        wrong += [name] if now.elections else []
    assert not wrong, f"a healthy cluster had an election: {', '.join(wrong)}"


if __name__ == "__main__":
    main()
