"""How long a follower takes no write after the leader is killed, frozen or cut off, on kvd and on etcd 3.7. Needs root.

A client begins a put every 5 ms. The pause is the longest time between two successes, and a cell has the median of the rounds.
Each round has a new cluster, because members become more patient after a leader has returned. A run takes about ten minutes.
"""
import argparse
import json
import os
import random
import statistics
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from dead_leader import FAULTS, new_cluster  # noqa: E402
from lib import releases, testing  # noqa: E402
from lib.cluster import Implementation, tied  # noqa: E402
from network import FIRST_HOST, around  # noqa: E402
from wire import CUT, Wire  # noqa: E402

SIZES = (3, 5)
HOSTS = range(FIRST_HOST, FIRST_HOST + max(SIZES))
CALM_SECONDS = 1
SECONDS = 4


def pause_ms(bin_dir: str, store: Implementation, size: int, fault: str, wire: Wire) -> float:
    wire.set({})
    with new_cluster(store, size, wire) as cluster:
        leader = cluster.leader()
        follower = random.choice([member for member in cluster.members if member is not leader])
        command = [f"{bin_dir}/kvbench", "gap", "--endpoints", follower.endpoint, "--seconds", str(SECONDS)]
        with subprocess.Popen(tied(command), stdout=subprocess.PIPE) as client:
            time.sleep(CALM_SECONDS + random.random() / 10)  # anywhere between two ticks
            if fault == "killed":
                leader.kill()
            elif fault == "frozen":
                leader.pause()
            else:
                wire.set(around(leader.host, HOSTS, CUT))
            return float(json.loads(client.communicate(timeout=60)[0])["gap_ms"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--rounds", type=int, default=5)
    args = parser.parse_args()
    stores = [Implementation("kvd", args.bin_dir), Implementation("etcd", binary=releases.program("3.7", "etcd"))]
    testing.enter_own_network()
    print("| the leader is |", *(f"{store.name}, {size} members |" for size in SIZES for store in stores))
    print("|---|" + "---:|" * len(SIZES) * len(stores))
    with Wire(HOSTS, seed=1) as wire:
        for fault in FAULTS:
            medians = [statistics.median(pause_ms(args.bin_dir, store, size, fault, wire) for _ in range(args.rounds))
                       for size in SIZES for store in stores]
            print(f"| {fault} |", *(f"{median:,.0f} ms |" for median in medians), flush=True)


if __name__ == "__main__":
    main()
