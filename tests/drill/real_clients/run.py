"""Faults, judged by what real clients see. Demands what docs/guarantees.md publishes.

    run.py                                        each fault, at the leader and at a follower
    run.py --faults stall,hang --at leader --clients jetcd
    run.py --short                                the round of `make test-extra`"""
import argparse
import concurrent.futures
import contextlib
import os
import sys
import traceback

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[1:1] = [os.path.dirname(HERE), os.path.join(os.path.dirname(os.path.dirname(HERE)), "conformance")]

import judge
import one_round
import programs
from far_member import enter_own_machine
from faults import FAULTS
from lib import releases, testing
from lib.cluster import Implementation
from table import table
from worker import ALL, BALANCED, ONE

PLACES = ("leader", "follower")


def arguments():
    def add_list(flag, names):
        def parse(text):
            if not set(text.split(",")) <= set(names):
                raise argparse.ArgumentTypeError(f"choose from {','.join(names)}")
            return [name for name in names if name in text.split(",")]

        parser.add_argument(flag, type=parse, default=list(names), help=f"some of {','.join(names)}")

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_list("--faults", FAULTS)
    add_list("--at", PLACES)
    add_list("--clients", programs.KINDS)
    parser.add_argument("--short", action="store_true", help="the leader's disk hangs; longer timeouts, and no jetcd")
    parser.add_argument("--jobs", type=int, default=2, help="how many rounds run at once")
    parser.add_argument("--verbose", action="store_true", help="describe all failed calls, also those on etcd")
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--work-dir", default="build/release/tests/conformance", help="where the clients are built")
    args = parser.parse_args()
    if args.short:
        args.faults, args.at = ["hang"], ["leader"]
        args.clients = [kind for kind in args.clients if kind != "jetcd"]
    return args


def plan(args):
    """The rounds, as (server, fault, place). That of etcd comes before that of kvd."""
    rounds = []
    for fault in args.faults:
        for place in args.at:
            rounds += [("etcd", fault, place)] * FAULTS[fault].passes + [("kvd", fault, place)]
    return rounds


def verdict(results, name, timing):
    server, fault, place = name
    if server == "etcd":
        return []
    etcd = results.get(("etcd", fault, place))
    if FAULTS[fault].passes and not etcd:
        return ["the round of etcd is missing"]
    return judge.misses(fault, results[name], etcd, timing)


def report(name, result, misses, verbose):
    failed = sum(len(tally.errors) for tally in result.tallies.values())
    calls = sum(tally.calls for tally in result.tallies.values())
    testing.step(f"{' '.join(name)}: {failed} of {calls} calls have failed, {result.restarts} restarts")
    lines = [f"MISS: {text}" for text in misses] + [text for text in result.violations if text not in misses]
    if verbose:
        lines += [f"{kind} {reach}: {judge.describe(tally)}"
                  for (kind, reach), tally in result.tallies.items() if tally.errors]
    for line in lines:
        print("    " + line, flush=True)


def main():
    args = arguments()
    testing.need_helper(args, "kvd")
    testing.need_program("haproxy")
    commands = programs.build(args, args.clients)
    servers = {"kvd": Implementation("kvd", os.path.abspath(args.bin_dir)),
               "etcd": Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))}
    enter_own_machine()
    # The load is paced and light. But clients that get too little CPU time fall behind for good, which looks like a fault.
    with contextlib.suppress(PermissionError):
        os.nice(-10)
    timing = one_round.PATIENT if args.short else one_round.USUAL
    results, failed = {}, []
    with programs.running(args, commands) as running, concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        rounds = {(server, fault, place): pool.submit(one_round.play, servers[server], running, timing, FAULTS[fault],
                                                      place == "leader") for server, fault, place in plan(args)}
        try:
            for name, future in rounds.items():
                try:
                    results[name] = future.result()
                except Exception:
                    testing.step(f"{' '.join(name)}: the round has not ended\n{traceback.format_exc()}")
                    failed.append(name)
                    continue
                misses = verdict(results, name, timing)
                report(name, results[name], misses, args.verbose)
                failed += [name] * bool(misses)
        finally:
            pool.shutdown(cancel_futures=True)
    print(f"\nFailed calls, with the fault at the {' / at the '.join(args.at)}; those on etcd are in brackets.")
    for reach in (ALL, BALANCED, ONE):
        print("\n" + table(results, args.at, reach))
    if failed:
        sys.exit("\nthese rounds have failed: " + ", ".join(" ".join(name) for name in failed))


if __name__ == "__main__":
    main()
