#!/usr/bin/env python3
"""The leader's CPU time for a write with 10,000 watchers: on the leader of three voters, and on five read replicas.

The writes go to the members that have the watchers. The goal is for watchers of one key: with replicas the leader uses at most
half. The exit code is 1 if it is missed. The other rows show where replicas stop paying off. A run takes about a minute.
"""
import argparse
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "tests", "conformance"))
from lib.cluster import Cluster, Implementation, Member  # noqa: E402
from lib.members import add_read_replicas  # noqa: E402

WATCHERS = 10_000
REPLICAS = 5
GOAL = 0.5
# Watched keys, and writes per second.
LOADS = ((1, 50), (100, 500), (WATCHERS, 500))


def cpu_per_write(args: argparse.Namespace, cluster: Cluster, serving: list[Member], keys: int, rate: int) -> float:
    """Microseconds of the leader."""
    leader = cluster.leader()
    command = [args.kvbench or os.path.join(args.bin_dir, "kvbench"), "watch", "--pids", str(leader.process.pid),
               "--endpoints", ",".join(member.endpoint for member in serving), "--watchers", str(WATCHERS),
               "--keys", str(keys), "--rate", str(rate * args.pace), "--seconds", str(args.seconds), "--warmup", "1"]
    result = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True, timeout=args.seconds + 180).stdout)
    if result["missing"] != 0 or result["puts"] == 0 or cluster.leader() is not leader:
        sys.exit(f"the run does not count, because events are missing or the leader has changed: {result}")
    return float(result["cpu_seconds"] * 1e6 / result["puts"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin", help="has kvd, kvctl and kvbench")
    parser.add_argument("--kvbench", help="another kvbench than that of --bin-dir")
    parser.add_argument("--seconds", type=float, default=7, help="of each of the six measurements")
    parser.add_argument("--pace", type=float, default=1, help="a factor for the rates of writes")
    args = parser.parse_args()
    Cluster.client_threads = 0
    with Cluster(Implementation("kvd", args.bin_dir), 3) as cluster:
        alone = [cpu_per_write(args, cluster, [cluster.leader()], *load) for load in LOADS]
        replicas = add_read_replicas(cluster, REPLICAS)
        relieved = [cpu_per_write(args, cluster, replicas, *load) for load in LOADS]
    print("| watchers that get each write | watchers on the leader | watchers on the replicas |\n|---|---|---|")
    for (keys, _), before, after in zip(LOADS, alone, relieved, strict=True):
        print(f"| {WATCHERS // keys:,} | {before:,.0f} µs | {after:,.0f} µs |")
    reached = relieved[0] <= GOAL * alone[0]
    print(f"the goal, a ratio of at most {GOAL} in the first row, is {'reached' if reached else 'missed'}", file=sys.stderr)
    return 0 if reached else 1


if __name__ == "__main__":
    sys.exit(main())
