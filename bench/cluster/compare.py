#!/usr/bin/python3
"""What a change does to speed: this tree's kvd beside the kvd of another commit, in alternating runs.

  compare.py REF [--scenario NAME,...] [--pairs N] [--scale X] [--seconds S] [--bin-dir DIRECTORY] [--out FILE]

REF is built in build/against/source, a git worktree of its own that stays there for the next time. Each pair runs a
scenario once with either program, each on a cluster of its own; which comes first changes from pair to pair. For every
measure it prints the median over the pairs of this tree's figure divided by REF's, an interval that holds the true
median with 95 % certainty or more, and whether that interval leaves out 1. Of forty measures that did not change, one
may seem to have. Fewer than six pairs cannot tell a change from noise.
"""
import argparse
import fcntl
import json
import math
import os
import statistics
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from run import ROOT, commit  # noqa: E402
from report import number  # noqa: E402
from scenarios import SCENARIOS, Failed  # noqa: E402
from lib.cluster import Implementation  # noqa: E402

AGAINST = os.path.join(os.path.abspath(ROOT), "build", "against")
MORE_IS_BETTER = ("ops_per_second", "mib_per_second", "keys_per_second", "events_per_cpu_second",
                  "events_per_delivery_cpu_second")
LESS_IS_BETTER = ("p50_us", "p99_us", "p999_us", "cpu_us_per_op", "written_bytes_per_op", "peak_mib", "resident_mib",
                  "disk_mib", "ready_ms", "gap_ms", "cpu_percent", "kib_per_connection", "cpu_ns_per_byte", "more_mib",
                  "member_peak_mib", "written_per_payload", "directory_peak_mib")


def git(*words, cwd=ROOT):
    result = subprocess.run(["git", *words], cwd=cwd, capture_output=True, text=True)
    if result.returncode != 0:
        raise Failed(f"git {' '.join(words)}: {result.stderr.strip()}")
    return result.stdout.strip()


def check_out(revision):
    """build/against/source at `revision`. Changes that somebody made there are not overwritten."""
    source = os.path.join(AGAINST, "source")
    git("worktree", "prune")  # `make clean` removes the directory and not what git knows of it
    if not os.path.exists(source):
        git("worktree", "add", "--detach", source, revision)
        return source
    if git("status", "--porcelain", "--untracked-files=no", cwd=source):
        raise Failed(f"there are changes in {source}; to drop them: git worktree remove --force {source}")
    git("checkout", "--quiet", "--detach", revision, cwd=source)
    return source


def build(source):
    """The program of that tree, built as this tree's is (make build), with the packages that it needs."""
    print(f"building {git('log', '-1', '--format=%h %s', cwd=source)}", flush=True)
    for words in (["scripts/install-deps.sh"], ["cmake", "--preset", "release"],
                  ["cmake", "--build", "build/release", "--target", "kvd"]):
        result = subprocess.run(words, cwd=source, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if result.returncode != 0:
            raise Failed(f"{' '.join(words)} in {source} ended with {result.returncode}:\n{result.stdout[-4000:]}")
    return os.path.join(source, "build", "release", "bin")


def interval(ratios):
    """The places, from either end of the sorted ratios, between which the true median lies with at least 95 %
    certainty, whatever the distribution; None for too few."""
    count = len(ratios)
    outside, place = 2 * 0.5 ** count, None  # the chance that the median lies beyond the outermost
    for i in range(count // 2):
        if outside > 0.05:
            break
        place = i
        outside += 2 * math.comb(count, i + 1) * 0.5 ** count
    if place is None:
        return None
    ordered = sorted(ratios)
    return ordered[place], ordered[-1 - place]


def comparisons(pairs):
    """(measure, figure, figures of this tree, figures of REF) of what both programs gave in each pair."""
    for measure, figures in pairs[0]["this"].items():
        for figure in figures:
            # The control plane's job is the same in each run, so its CPU time is comparable.
            if figure not in MORE_IS_BETTER + LESS_IS_BETTER and (measure, figure) != ("control_plane", "cpu_seconds"):
                continue
            both = [(p["this"].get(measure, {}).get(figure), p["against"].get(measure, {}).get(figure)) for p in pairs]
            if all(this and that for this, that in both):
                yield measure, figure, [this for this, _ in both], [that for _, that in both]


def best(figure, this, that):
    choose = max if figure in MORE_IS_BETTER else min
    return choose(this) / choose(that)


def judged(figure, ratios):
    low_high = interval(ratios)
    if low_high is None:
        return "too few pairs"
    if low_high[0] <= 1 <= low_high[1]:
        return ""
    return "BETTER" if (statistics.median(ratios) > 1) == (figure in MORE_IS_BETTER) else "WORSE"


def table(pairs):
    lines = [f"{'measure':24} {'figure':21} {'REF':>10} {'this':>10} {'ratio':>7}  {'interval':15} {'best':>6}"]
    for measure, figure, this, that in comparisons(pairs):
        ratios = [a / b for a, b in zip(this, that)]
        low, high = interval(ratios) or (min(ratios), max(ratios))
        lines.append(f"{measure:24} {figure:21} {number(statistics.median(that)):>10} "
                     f"{number(statistics.median(this)):>10} {statistics.median(ratios):7.3f}  "
                     f"{f'{low:.3f}–{high:.3f}':15} {best(figure, this, that):6.3f} {judged(figure, ratios)}".rstrip())
    return lines


def run_pairs(name, programs, args, kept):
    scenario = SCENARIOS[name]
    pairs = kept["scenarios"][name] = []
    for pair in range(args.pairs):
        print(f"{name}: pair {pair + 1} of {args.pairs}", flush=True)
        figures = {}
        for side in (("this", "against") if pair % 2 == 0 else ("against", "this")):
            print(f"  {side}", flush=True)
            figures[side] = scenario.measure(os.path.join(args.bin_dir, "kvbench"), programs[side], scenario.scale(args))
        pairs.append(figures)
        with open(args.out, "w") as file:
            json.dump(kept, file, indent=1, ensure_ascii=False)


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("ref", metavar="REF", help="a commit, branch or tag")
    parser.add_argument("--scenario", default="hot", help=", ".join(SCENARIOS))
    parser.add_argument("--pairs", type=int, default=10)
    parser.add_argument("--scale", type=float, default=1, help="how long windows are, against their usual length")
    parser.add_argument("--seconds", type=float, default=0, help="as in run.py")
    parser.add_argument("--bin-dir", default=os.path.join(ROOT, "build", "release", "bin"))
    parser.add_argument("--out", default=os.path.join(AGAINST, "result.json"), help="every figure of every run")
    args = parser.parse_args()
    args.scenarios = args.scenario.split(",")
    unknown = [name for name in args.scenarios if name not in SCENARIOS]
    if unknown:
        parser.error(f"no such scenario: {', '.join(unknown)}; there are {', '.join(SCENARIOS)}")
    if args.pairs < 1:
        parser.error("--pairs is at least 1")
    return args


def main():
    args = arguments()
    revision = git("rev-parse", "--verify", "--quiet", args.ref + "^{commit}") if args.ref else ""
    os.makedirs(AGAINST, exist_ok=True)
    with open(os.path.join(AGAINST, "lock"), "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            raise Failed("another comparison runs in this tree") from None
        programs = {"this": Implementation("kvd", args.bin_dir),
                    "against": Implementation("kvd", build(check_out(revision)))}
        for side, program in programs.items():
            if not program.available():
                raise Failed(f"there is no {program.binary} ({side})")
        kept = {"this": commit(), "against": revision[:10], "time": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()),
                "scenarios": {}}
        for name in args.scenarios:
            run_pairs(name, programs, args, kept)
    for name, pairs in kept["scenarios"].items():
        print(f"\n{name}: {kept['this']} against {kept['against']} (REF), {len(pairs)} pairs")
        print("\n".join(table(pairs)))
    print(f"\nevery figure: {os.path.relpath(args.out)}")


if __name__ == "__main__":
    try:
        main()
    except (Failed, AssertionError, subprocess.TimeoutExpired) as error:
        sys.exit(f"compare.py: {error}")
