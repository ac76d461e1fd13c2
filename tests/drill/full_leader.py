"""A leader with a nearly full disk hands over, also when it stays in service because no majority has disk space. Such a leader
keeps no log for a follower, whose snapshots could then repeat without end."""
import contextlib
import os
import sys

sys.path.insert(1, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "conformance"))
from full_disk import MB, SmallDisks, has_left
from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, wait_until


def main():
    args = testing.arguments(__doc__)
    testing.enter_own_network()
    cluster = Cluster(args.implementation, 3)
    with contextlib.closing(cluster), SmallDisks(cluster, 300) as disks, cluster, Canary(cluster.members):
        disk_of = dict(zip(cluster.members, disks, strict=True))
        leader = cluster.leader()
        full, healthy = (member for member in cluster.members if member is not leader)
        disk_of[full].fill(50 * MB)
        wait_until("the follower leaves service", lambda: has_left(cluster, full), 60)
        disk_of[leader].fill(50 * MB)
        wait_until("the member with disk space leads", lambda: cluster.leader() is healthy, 60, pause=0.5)


main()
