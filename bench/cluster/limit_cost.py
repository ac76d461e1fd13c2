#!/usr/bin/env python3
"""What limits add to the CPU time of a put. Single members get the same puts at the same time, so that all see the same noise.

  limit_cost.py [--rounds N] [--against KVD]

KVD is another program, such as the release before. It runs without limits.
"""
import argparse
import concurrent.futures
import contextlib
import os
import statistics
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from session import Session  # isort: split

from lib.cluster import Implementation

BIN = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "build", "release", "bin")
KEYS = 20_000


def limit(session: Session, max_bytes: str) -> None:
    """100 limits. The first covers the keys of kvbench."""
    for prefix in ("/registry/bench/", *(f"/tenant-{n}/" for n in range(99))):
        session.cluster.kvctl("limit", "set", prefix, f"--max-bytes={max_bytes}", "--writes-per-second=10000000")


def cpu_per_put(session: Session) -> float:
    report = session.take("put", "put", "--keys", KEYS, "--seconds", 2, "--warmup", 0.2)
    return float(report["cpu_us_per_op"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--against", metavar="KVD")
    args = parser.parse_args()
    kvd = Implementation("kvd", BIN)
    programs = {"no limits": kvd, "no limits, again": kvd, "100 limits": kvd, "100 limits, 0.6 MB left": kvd}
    if args.against:
        programs[args.against] = Implementation("kvd", binary=args.against)
    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(len(programs)) as pool:
        sessions = {name: stack.enter_context(Session(f"{BIN}/kvbench", program, 1)) for name, program in programs.items()}
        limit(sessions["100 limits"], "1GiB")
        limit(sessions["100 limits, 0.6 MB left"], str(KEYS * 330))
        rounds = [list(pool.map(cpu_per_put, sessions.values())) for _ in range(args.rounds)]
    for place, name in enumerate(programs):
        low, middle, high = statistics.quantiles([costs[place] / costs[0] for costs in rounds], n=4)
        cost = statistics.median(costs[place] for costs in rounds)
        print(f"{name:30} {cost:6.2f} µs a put; {middle:.3f} of the first (quartiles {low:.3f}, {high:.3f})")


if __name__ == "__main__":
    main()
