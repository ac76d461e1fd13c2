#!/usr/bin/python3
"""kvd beside etcd: the same work on both, in alternating rounds, on this machine.

  run.py [--full | --scenarios NAME,...] [--rounds N] [--seconds S] [--scale X] [--out DIRECTORY]
         [--bin-dir DIRECTORY] [--dist] [--only kvd|etcd] [--commit ID] [--resume] [--fixed-rate-seconds S]

Each scenario starts one cluster of one system at a time on loopback, with real fsync and a data directory of its own,
which goes when it ends; in odd rounds etcd comes first. Without arguments a selection of about an hour runs, with
--seconds 30 of about twenty minutes. --full runs everything (about seven hours, and 35 GB of disk). Results:
DIRECTORY/<scenario>.json and table.md, where what other runs have left for other scenarios stays (default:
build/bench). publish.py copies them to the repository's table. The output ends with the goals of budget.py.

etcd 3.7 is built first, which needs Go. Without Go, the etcd of the machine is used.
"""
import argparse
import os
import pathlib
import platform
import shlex
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import limits  # noqa: E402
import report  # noqa: E402
from progress import Progress, digest  # noqa: E402
from scenarios import SCENARIOS  # noqa: E402
from session import Failed, Unavailable  # noqa: E402
from lib.cluster import Implementation  # noqa: E402
from lib.releases import RELEASES  # noqa: E402

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
# Scenario and rounds.
SELECTION = [("kubernetes", 1), ("control-plane", 1), ("slow-disk", 1), ("lease", 1), ("lifecycle", 1),
             ("hot", 3), ("list", 2), ("reads", 1), ("watch", 2), ("during", 1), ("million", 1), ("failover", 2),
             ("distance", 1), ("idle", 1)]
FULL = [(name, {"growth": 3, "flat": 1, "idle": 3, "large": 1, "lifecycle": 3, "replacement": 1,
                "lifecycle-growth": 3, "hyperscale": 1, "reads": 3, "busy-pages": 3, "distance": 3,
                "cloud-disk": 1}.get(name, 5))
        for name in SCENARIOS]


def machine():
    cpu = "unknown"
    with open("/proc/cpuinfo") as info:
        for line in info:
            if line.startswith("model name"):
                cpu = line.split(":", 1)[1].strip()
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / (1 << 30)
    return {"cpu": cpu, "cores": os.cpu_count(), "memory_gib": memory, "kernel": platform.release(), "sync_p50_us": []}


def output(*command, cwd=None):
    result = subprocess.run(command, capture_output=True, text=True, cwd=cwd)
    return result.stdout.strip() if result.returncode == 0 else ""


def versions(implementations):
    said = {}
    for implementation in implementations:
        lines = output(implementation.binary, "--version").splitlines()
        # kvd names the etcd that it stands for first, and then itself.
        own = [line for line in lines if line.startswith("kvd Version")] or lines[:1]
        said[implementation.name] = own[0].replace("etcd Version:", "etcd").replace("kvd Version:", "kvd")
    return said


def commit():
    revision = output("git", "rev-parse", "--short=10", "HEAD", cwd=ROOT)
    changed = output("git", "status", "--porcelain", "--untracked-files=no", "--", "src", "bench", ":!bench/results",
                     cwd=ROOT)
    return (revision or "unknown") + ("+changes" if changed else "")


def implementation_of(name, args):
    """etcd is built from its Go modules."""
    if name == "kvd":
        return Implementation(name, os.path.join(ROOT, "build", "dist", "bin") if args.dist else args.bin_dir)
    if subprocess.run(["scripts/build-etcd.sh", RELEASES["3.7"]], cwd=ROOT, check=False).returncode == 0:
        return Implementation(name, binary=os.path.join(ROOT, "build", name, RELEASES["3.7"], name))
    print("run.py: using the etcd of this machine instead", flush=True)
    return Implementation(name)


def limits_of_machine(name, args):
    bare = limits.sync()
    if name == "hot":
        bare |= limits.log_syncs() | limits.echo(os.path.join(args.bin_dir, "..", "bench", "echo_server"))
    return {figure: float(f"{value:.4g}") for figure, value in bare.items()}


def scales_of_parts(name: str, args: argparse.Namespace) -> dict[tuple, float]:
    scenario = SCENARIOS[name]
    scales = dict.fromkeys(scenario.parts, scenario.scale(args))
    if scenario.fixed_rate_parts and args.fixed_rate_seconds:
        scales |= dict.fromkeys(scenario.fixed_rate_parts, args.fixed_rate_seconds / scenario.seconds)
    return scales


def run_scenario(name, rounds, implementations, args):
    """False if a run has failed. The other runs are still made, and the table names the failed one."""
    scenario = SCENARIOS[name]
    wanted = [i for i in implementations if i.name in scenario.systems]
    if not wanted:
        raise Unavailable(f"it runs only on {', '.join(scenario.systems)}")
    kvbench, here = os.path.join(args.bin_dir, "kvbench"), machine()
    scales = scales_of_parts(name, args)
    progress = Progress(pathlib.Path(args.out, name + ".json"), {
        "scenario": name, "what": (scenario.run.__doc__ or "").strip(), "command": args.command,
        "time": time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()), "commit": args.commit or commit(), "machine": here,
        "versions": versions(wanted), "rounds": [], "failed": [],
        "setup": {"duration": scenario.scale(args), "machine": [here["cpu"], here["cores"], here["kernel"]],
                  "duration at a fixed rate": (scenario.fixed_rate_parts and args.fixed_rate_seconds) or None,
                  "list of parts": repr(scenario.parts), "kvbench": digest(kvbench),
                  **{one.name: digest(one.binary) for one in wanted}},
    })
    if args.resume:
        progress.resume()
    for number in range(progress.rounds + 1, rounds + 1):
        print(f"{name}: round {number} of {rounds}", flush=True)
        for part in scenario.parts[progress.parts:]:
            bare = {} if progress.parts else {"machine": limits_of_machine(name, args)}
            measures, failed = {one.name: dict(bare) for one in wanted}, []
            for implementation in (wanted if number % 2 == 0 else wanted[::-1]):
                try:
                    measures[implementation.name] |= scenario.measure_part(kvbench, implementation, scales[part], part)
                except Unavailable:
                    raise
                except (Failed, AssertionError, subprocess.TimeoutExpired) as error:
                    print(f"run.py: {name}: {error}", file=sys.stderr)
                    failed.append(" ".join([implementation.name, *map(str, part), f"in round {number}"]))
            progress.add(measures, failed, ends_round=part == scenario.parts[-1])
    return not progress.result["failed"]


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--full", action="store_true")
    parser.add_argument("--scenarios", default="", help=", ".join(SCENARIOS))
    parser.add_argument("--rounds", type=int, default=0)
    parser.add_argument("--scale", type=float, default=1, help="how long windows are, against their usual length")
    parser.add_argument("--seconds", type=float, default=0, help="the duration of each run of " +
                        ", ".join(f"{name} (usually {one.seconds})" for name, one in SCENARIOS.items() if one.seconds))
    parser.add_argument("--fixed-rate-seconds", type=float, default=0,
                        help="replaces --seconds for those runs of kubernetes that have a fixed rate")
    parser.add_argument("--out", default=os.path.join(ROOT, "build", "bench"))
    parser.add_argument("--bin-dir", default=os.path.join(ROOT, "build", "release", "bin"))
    parser.add_argument("--dist", action="store_true",
                        help="measure the programs that scripts/dist.sh has built; only the load comes from --bin-dir")
    parser.add_argument("--only", choices=("kvd", "etcd"))
    parser.add_argument("--commit", help="what kvd was built from, where that is not this tree")
    parser.add_argument("--resume", action="store_true",
                        help="keep the runs in DIRECTORY and make only the missing ones; needs the same programs and duration")
    args = parser.parse_args()
    if args.rounds < 0 or args.seconds < 0 or args.fixed_rate_seconds < 0 or args.scale <= 0:
        parser.error("--rounds, --seconds, --fixed-rate-seconds and --scale are above 0")
    # What another needs to do the same: not where things lie on this machine.
    kept = {"--scenarios": args.scenarios, "--rounds": args.rounds, "--seconds": args.seconds and f"{args.seconds:g}",
            "--fixed-rate-seconds": args.fixed_rate_seconds and f"{args.fixed_rate_seconds:g}",
            "--scale": args.scale if args.scale != 1 else None}
    words = [word for name, value in kept.items() if value for word in (name, str(value))]
    switches = [name for name, is_set in (("--dist", args.dist), ("--full", args.full)) if is_set]
    args.command = shlex.join(["bench/cluster/run.py", *switches, *words])
    return args


def main():
    args = arguments()
    plan = FULL if args.full else SELECTION
    if args.scenarios:
        plan = [(name, 1) for name in args.scenarios.split(",")]
        unknown = [name for name, _ in plan if name not in SCENARIOS]
        if unknown:
            sys.exit(f"run.py: no such scenario: {', '.join(unknown)}; there are {', '.join(SCENARIOS)}")
    needed = dict.fromkeys(system for name, _ in plan for system in SCENARIOS[name].systems if args.only in (None, system))
    implementations = [implementation_of(system, args) for system in needed]
    for implementation in implementations:
        if not implementation.available():
            sys.exit(f"run.py: there is no {implementation.name} ({implementation.binary})")
    os.makedirs(args.out, exist_ok=True)
    failed = []
    for name, rounds in plan:
        try:
            if not run_scenario(name, args.rounds or rounds, implementations, args):
                failed.append(name)
        except Unavailable as error:
            print(f"run.py: leaving {name} out: {error}", file=sys.stderr)
            if args.scenarios:
                failed.append(name)
        except (Failed, AssertionError, subprocess.TimeoutExpired) as error:
            print(f"run.py: {name}: {error}", file=sys.stderr)
            failed.append(name)
    print("\n".join(report.summary(report.write(args.out))))
    print(f"written: {os.path.relpath(args.out)}/table.md and a JSON file for each scenario")
    if failed:
        sys.exit(f"run.py: failed: {', '.join(failed)}")


if __name__ == "__main__":
    main()
