"""A follower that was away catches up with 1 GB of data while the cluster takes 2,000 writes/s.

30 seconds after its start it is at most 1,000 entries behind the leader, it has received at most one snapshot, and its
directory is no larger than the leader's plus one snapshot.
"""
import os
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment

VALUE_BYTES = 1 << 20
VALUES = 1000
WRITES_PER_SECOND = 2000
# The leader keeps the log for a follower that was heard from within the last 30 seconds.
AWAY_SECONDS = 35
CATCH_UP_SECONDS = 30
MOST_ENTRIES_BEHIND = 1000


def size_of(directory):
    """Bytes on disk. Files may go while they are counted."""
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            try:
                total += os.stat(os.path.join(folder, name)).st_blocks * 512
            except FileNotFoundError:
                pass
    return total


def applied(member):
    return int(member.status()["raftAppliedIndex"])


def main():
    args = testing.arguments(__doc__)
    bench = testing.need_helper(args, "kvbench")
    with Cluster(args.implementation, 3, ["--quota-backend-bytes", str(16 << 30)]) as cluster:
        leader = cluster.leader()

        def command(name, *options):
            return [bench, name, "--endpoints", leader.endpoint, *map(str, options)]

        subprocess.run(command("fill", "--keys", VALUES, "--value", VALUE_BYTES, "--streams", 4), check=True,
                       stdout=subprocess.DEVNULL, env=clean_environment(), timeout=600)
        testing.step(f"{size_of(leader.data_dir) >> 20} MB in the leader's directory")
        follower = next(member for member in cluster.members if member is not leader)
        seconds = AWAY_SECONDS + CATCH_UP_SECONDS + 60
        with subprocess.Popen(command("put", "--keys", 1000, "--value", 64, "--rate", WRITES_PER_SECOND, "--warmup", 0,
                                      "--seconds", seconds), stdout=subprocess.DEVNULL, env=clean_environment()) as load:
            try:
                first = applied(leader)
                follower.kill()
                seen = len(follower.log())
                time.sleep(AWAY_SECONDS)
                missed = applied(leader) - first
                testing.step(f"{follower.name} was away for {missed} entries")
                assert missed >= 20_000, "the load is too small for this test"
                follower.start()
                time.sleep(CATCH_UP_SECONDS)
                behind = applied(leader) - applied(follower)
                snapshots = follower.log()[seen:].count("applied snapshot")
                testing.step(f"after {CATCH_UP_SECONDS} s it is {behind} entries behind, with {snapshots} snapshot(s)")
                assert load.poll() is None, "the load has ended too early"
            finally:
                load.kill()
        of_leader, of_follower = size_of(leader.data_dir), size_of(follower.data_dir)
        testing.step(f"directories: leader {of_leader >> 20} MB, {follower.name} {of_follower >> 20} MB")
        assert behind <= MOST_ENTRIES_BEHIND
        assert snapshots <= 1
        assert of_follower <= of_leader + VALUES * VALUE_BYTES * 1.1
        cluster.wait_equal()


if __name__ == "__main__":
    main()
