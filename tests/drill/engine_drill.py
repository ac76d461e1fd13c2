"""Drills for the real storage engine: `damage` damages the files of a member, `crashes` kills it at bad times.

A failure prints its seed and its round. The seed determines the data and the faults, not how the threads run."""
import argparse
import collections
import concurrent.futures
import contextlib
import io
import os
import random
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from damage import DamageDrill  # noqa: E402
from engine_crashes import CrashDrill  # noqa: E402
from lib import cluster as clusters  # noqa: E402
from lib import testing  # noqa: E402
from scene import step  # noqa: E402

DRILLS = {"damage": DamageDrill, "crashes": CrashDrill}


class Tools:
    def __init__(self, bin_dir):
        self.faults, self.split_tables, self.kvutl = (
            os.path.abspath(os.path.join(bin_dir, name)) for name in ("libdrill_faults.so", "drill_split_tables", "kvutl"))
        assert os.path.exists(self.faults), f"there is no {self.faults}"  # the loader would only warn
        self.story = io.StringIO()  # of the present round


def run_rounds(args, job):
    """Runs every args.jobs-th round on a cluster of its own. Returns how often each thing happened."""
    tools, counts = Tools(args.bin_dir), collections.Counter()
    with contextlib.closing(clusters.Cluster(clusters.Implementation("kvd", args.bin_dir), size=0)) as cluster:
        number = "before the first"
        try:
            drill = DRILLS[args.drill](cluster, tools, random.Random(args.seed))
            for number in range(args.first + job, args.first + args.rounds, args.jobs):
                tools.story = io.StringIO()
                counts.update(drill.round(random.Random(f"{args.seed} {number}")))
            if args.drill == "damage" and job == 0:
                number = "over quota"
                drill.over_quota()
                number = "failed writeback"
                drill.failed_writeback()
        except BaseException:
            print(f"seed {args.seed}, round {number}: {tools.story.getvalue()}", file=sys.stderr)
            for member in cluster.members:
                if member.process is not None:
                    print(f"--- log of {member.name}\n{member.log_tail(12)}", file=sys.stderr)
            raise
    return counts


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("drill", choices=DRILLS)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--seed", type=int, default=testing.seed())
    parser.add_argument("--rounds", type=int, default=50)
    parser.add_argument("--first", type=int, default=0, help="the number of the first round")
    parser.add_argument("--jobs", type=int, default=2, help="clusters that run at the same time")
    args = parser.parse_args()
    step(f"{args.drill}: seed {args.seed}")
    with concurrent.futures.ProcessPoolExecutor(args.jobs) as pool:
        counts = sum(pool.map(run_rounds, [args] * args.jobs, range(args.jobs)), collections.Counter())
    print("; ".join(f"{name}: {count}" for name, count in sorted(counts.items())))
    step(f"{args.drill}: {args.rounds} rounds without a wrong response")


if __name__ == "__main__":
    main()
