"""Faults, judged by what real clients see. Prints the tables of docs/guarantees.md.

    run.py                                        each fault, at the leader and at a follower
    run.py --faults stall,hang --at leader --clients jetcd
    run.py --short                                the round of `make test`"""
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
    parser.add_argument("--verbose", action="store_true", help="describe all failed calls, also those of the yardsticks")
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--work-dir", default="build/release/tests/conformance", help="where the clients are built")
    args = parser.parse_args()
    if args.short:
        args.faults, args.at = ["hang"], ["leader"]
        args.clients = [kind for kind in args.clients if kind != "jetcd"]
    return args


def plan(args):
    """The rounds, as (server, fault, place). The yardsticks of a round come before it."""
    rounds = [("kvd", "killed", place) for place in args.at]
    for fault in args.faults:
        for place in args.at if fault != "killed" else ():
            rounds += [("etcd", fault, place)] * FAULTS[fault].passes + [("kvd", fault, place)]
    return rounds


def verdict(results, name, timing):
    server, fault, place = name
    if server == "etcd":
        return []
    killed, etcd = results.get(("kvd", "killed", place)), results.get(("etcd", fault, place))
    if not killed or (FAULTS[fault].passes and not etcd):
        return ["a yardstick is missing"]
    return judge.misses(fault, results[name], killed, etcd, timing)


def report(name, result, misses, verbose):
    failed = sum(len(tally.errors) for tally in result.tallies.values())
    calls = sum(tally.calls for tally in result.tallies.values())
    testing.step(f"{' '.join(name)}: {failed} of {calls} calls have failed, {result.restarts} restarts")
    lines = [f"MISS: {text}" for text in misses] + [text for text in result.violations if text not in misses]
    if verbose:
        lines += [f"{kind}, {'all' if has_all else 'one'}: {judge.describe(tally)}"
                  for (kind, has_all), tally in result.tallies.items() if tally.errors]
    for line in lines:
        print("    " + line, flush=True)


def main():
    args = arguments()
    testing.need_helper(args, "kvd")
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
    for has_all in (True, False):
        print("\n" + table(results, args.at, has_all))
    if failed:
        sys.exit("\nthese rounds have failed: " + ", ".join(" ".join(name) for name in failed))


if __name__ == "__main__":
    main()
