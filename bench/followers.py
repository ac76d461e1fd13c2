"""After a write through one member, another member is stale no more often than in a real etcd cluster."""
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "conformance"))
from lib import testing
from lib.cluster import Cluster, clean_environment, die_with_parent

TRIES = 60
# The counts vary, above all on a busy machine, so rounds are added until the result is clear.
ROUNDS = range(4, 13)


def count(program, cluster):
    """The counts of one run of the helper, by name."""
    leader = cluster.leader()
    follower = next(member for member in cluster.members if member is not leader)
    result = subprocess.run([program, leader.endpoint, follower.endpoint, str(TRIES)], check=True, timeout=100,
                            stdout=subprocess.PIPE, text=True, env=clean_environment(), preexec_fn=die_with_parent)
    words = result.stdout.split()
    return dict(zip(words[::2], map(int, words[1::2])))


def median(rounds, what):
    return sorted(one[what] for one in rounds)[len(rounds) // 2]


def later(etcd, tested):
    """The counts in which the tested followers are significantly later than etcd's."""
    tries = TRIES * len(etcd)
    total = {what: (sum(one[what] for one in etcd), sum(one[what] for one in tested)) for what in ("stale", "uncompacted")}
    found = []
    if total["stale"][1] > 1.25 * total["stale"][0] + tries / 10:
        found.append(f"stale gets: {total['stale']} of {tries}")
    if total["uncompacted"][1] > total["uncompacted"][0] + tries / 20:
        found.append(f"watches from compacted revisions: {total['uncompacted']} of {tries}")
    if median(tested, "visible-us") > 1.5 * median(etcd, "visible-us"):
        found.append(f"put until visible: {median(etcd, 'visible-us')}, {median(tested, 'visible-us')} us")
    return found


def main():
    args = testing.arguments(__doc__)
    program = testing.need_helper(args, "bench_followers")
    Cluster.client_threads = 0
    with Cluster(testing.real_etcd(), 3) as etcd, Cluster(args.implementation, 3) as tested:
        of_etcd, of_tested = [], []
        while len(of_etcd) < ROUNDS.start or (later(of_etcd, of_tested) and len(of_etcd) < ROUNDS.stop):
            # In turns, so that other load on the machine affects both.
            of_etcd.append(count(program, etcd))
            of_tested.append(count(program, tested))
            testing.step(f"etcd {of_etcd[-1]}, {args.impl} {of_tested[-1]}")
        found = later(of_etcd, of_tested)
        assert not found, "etcd, " + args.impl + ": " + "; ".join(found)


if __name__ == "__main__":
    main()
