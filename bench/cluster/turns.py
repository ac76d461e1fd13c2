#!/usr/bin/python3
"""Compares builds of kvd under the calls of the scenario `hot`, on a machine whose speed varies too much for compare.py.

  turns.py BIN_DIR BIN_DIR... [--rounds N] [--measures NAME,...]

A cluster of each build runs all the time, and they get the load in turns of a fifth of a second. So a slow minute of the machine
hits all alike. The output has the ratio of each build to the first: the median over the rounds, and its interval as in
compare.py. `all CPU` also counts the work between the turns, such as flushes. Name a build twice to see the noise.
"""
import argparse
import contextlib
import os
import random
import statistics
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from compare import interval
from run import ROOT
from session import Session

from lib.cluster import Implementation

KEYS = ["--keys", "10000"]
ONE_CLIENT = ["--connections", "1", "--streams", "1"]
FIRST_LEASE, LEASES = 10_000_000, 10_000
MEASURES = {
    "get_linearizable": ["get"],
    "get_serializable": ["get", "--serializable"],
    "get_1_client": ["get", "--serializable", *ONE_CLIENT],
    "renewals": ["keepalive", "--first", str(FIRST_LEASE), "--leases", str(LEASES)],
    "put_1_client": ["put", *ONE_CLIENT],
    # The last, because it leaves each build with other files to read and to compact.
    "put_256_in_flight": ["put"],
}
TURN_SECONDS = 0.2


def ratio(these: list[float], first: list[float]) -> str:
    ratios = [this / that for this, that in zip(these, first, strict=True)]
    low, high = interval(ratios) or (min(ratios), max(ratios))
    return f"{statistics.median(ratios):.3f} ({low:.3f} to {high:.3f})"


def compare(sessions: list[Session], name: str, rounds: int) -> None:
    rates: dict[Session, list[float]] = {session: [] for session in sessions}
    costs: dict[Session, list[float]] = {session: [] for session in sessions}
    cpu_before = [session.cpu_seconds() for session in sessions]
    for _ in range(rounds):
        for session in random.sample(sessions, len(sessions)):
            before = session.cpu_seconds()
            keys = [] if name == "renewals" else KEYS
            report = session.run(*MEASURES[name], *keys, "--seconds", TURN_SECONDS, "--warmup", 0)
            if report.get("errors", 0) > 0:
                sys.exit(f"turns.py: {name}: {report.get('first_error')}")
            rates[session].append(report["ops_per_second"])
            costs[session].append((session.cpu_seconds() - before) / report["ops_per_second"])
    all_cpu = [(session.cpu_seconds() - before) / sum(rates[session])
               for session, before in zip(sessions, cpu_before, strict=True)]
    first = sessions[0]
    for index, session in enumerate(sessions[1:], 1):
        print(f"{name:18} build {index + 1}: calls a second {ratio(rates[session], rates[first])}, "
              f"CPU for a call {ratio(costs[session], costs[first])}, all CPU {all_cpu[index] / all_cpu[0]:.3f}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", nargs="+", metavar="BIN_DIR")
    parser.add_argument("--rounds", type=int, default=100)
    parser.add_argument("--measures", type=lambda names: names.split(","), default=list(MEASURES), help=", ".join(MEASURES))
    args = parser.parse_args()
    programs = [Implementation("kvd", directory) for directory in args.builds]
    if len(programs) < 2 or args.rounds < 1:
        parser.error("it needs two builds and one round")
    if unknown := [name for name in args.measures if name not in MEASURES]:
        parser.error(f"no such measure: {', '.join(unknown)}")
    if missing := [program.binary for program in programs if not program.available()]:
        parser.error(f"there is no {missing[0]}")
    kvbench = os.path.join(ROOT, "build", "release", "bin", "kvbench")
    with contextlib.ExitStack() as stack:
        sessions = [stack.enter_context(Session(kvbench, program, 3)) for program in programs]
        for session in sessions:
            session.run("fill", *KEYS)
        for name in args.measures:
            for session in sessions if name == "renewals" else ():
                session.run("lease-grant", "--first", FIRST_LEASE, "--count", LEASES)
            compare(sessions, name, args.rounds)


if __name__ == "__main__":
    main()
