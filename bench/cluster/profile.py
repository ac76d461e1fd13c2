#!/usr/bin/python3
"""Where the time goes: flame graphs of kvd's leader under the workloads of the benchmarks.

  profile.py [--out DIRECTORY] [--bin-dir DIRECTORY] [WORKLOAD...]    default: all

Writes DIRECTORY/flame-<workload>.svg (default: build/bench) and prints in which part of the samples each function is
on the stack. Needs perf (linux-perf).
"""
import argparse
import os
import shutil
import subprocess
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..")]
import flame  # noqa: E402
from scenarios import Session, filled  # noqa: E402
from lib.cluster import Implementation, tied  # noqa: E402

ROOT = os.path.join(HERE, "..", "..")
SECONDS = 4
WORKLOADS = {
    "kubernetes-tls": ["kubernetes", "--keys", 5000, "--compact-every", 2],
    "kubernetes-1000-tls": ["kubernetes", "--keys", 5000, "--compact-every", 2, "--rate", 1000],
    "put": ["put", "--keys", 10_000],
    "put-1-client": ["put", "--keys", 10_000, "--connections", 1, "--streams", 1],
    "get-linearizable": ["get", "--keys", 10_000],
    "get-serializable": ["get", "--keys", 10_000, "--serializable"],
    "put-tls": ["put", "--keys", 10_000],
    "get-linearizable-tls": ["get", "--keys", 10_000],
    "list": ["list", "--keys", 100_000],
    "watch": ["watch", "--keys", 100, "--rate", 1000],
    **{f"beside-{activity}": ["during", "--keys", 100_000, "--activity", activity]
       for activity in ("compact", "list", "snapshot", "watchers")},
}


def profile_load(session, workload):
    steady = workload[0] == "kubernetes"  # it creates its objects itself, in about two seconds
    for _ in range(0 if steady else 2):
        session.run("fill", *workload[1:3])
    leader = str(session.cluster.leader().process.pid)
    words = session.words(*workload, "--seconds", SECONDS + 1, "--warmup", 3 if steady else 0.5, all_members=steady)
    with subprocess.Popen(tied(words), stdout=subprocess.PIPE, text=True,
                          env=session.environment) as load:
        # "during" measures at rest first.
        time.sleep(3 if steady else 0.5 + (SECONDS + 1 if workload[0] == "during" else 0))
        stacks = flame.record(leader, str(SECONDS))
        print(load.communicate(timeout=60)[0])
    return stacks, f"kvd, leader of three: {' '.join(map(str, workload))}"


def profile_restart(session):
    filled(session, 1_000_000, "fill_1m")
    member = session.cluster.members[0]
    member.stop(120)
    member.start()
    time.sleep(0.1)  # perf misses threads that start while it attaches
    return flame.record(str(member.process.pid), "0.6"), "kvd, 0.6 s of a start with 1 million keys"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--out", default=os.path.join(ROOT, "build", "bench"))
    parser.add_argument("--bin-dir", default=os.path.join(ROOT, "build", "release", "bin"))
    parser.add_argument("--lines", type=int, default=45)
    parser.add_argument("workloads", nargs="*", default=[*WORKLOADS, "restart"], help=", ".join([*WORKLOADS, "restart"]))
    args = parser.parse_args()
    if shutil.which("perf") is None:
        sys.exit("profile.py: there is no perf; scripts/install-deps.sh profile installs it")
    os.makedirs(args.out, exist_ok=True)
    for name in args.workloads:
        print(f"== {name}")
        with Session(os.path.join(args.bin_dir, "kvbench"), Implementation("kvd", args.bin_dir),
                     1 if name == "restart" else 3, tls=name.endswith("-tls")) as session:
            stacks, title = profile_restart(session) if name == "restart" else profile_load(session, WORKLOADS[name])
        with open(os.path.join(args.out, f"flame-{name}.svg"), "w") as file:
            file.write(flame.draw(stacks, title))
        print("\n".join(flame.inclusive(stacks, args.lines)))


if __name__ == "__main__":
    main()
