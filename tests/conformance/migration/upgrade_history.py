"""Three members of kvd 0.2.0 are upgraded under load, taken back, and upgraded again.

After each step all members have equal hashes, and in the end every acknowledged write is there. The cluster keeps its cluster
ID, gets one history ID, and finds the same one again after the time under 0.2.0. No member refuses another.

0.2.0 is built in build/older, which takes as long as a whole build. KVD_OLDER=/path/to/kvd uses another binary.
"""
import os
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Implementation, wait_until
from lib.load import Load
from migration.upgrade import expect_same_history, older_kvd, replace

RELEASE = "4afb066"


def stored_history(member):
    """The ID in the member's data directory; None if there is none."""
    with open(os.path.join(member.data_dir, "member", "version")) as file:
        found = re.search(r"^history ([1-9a-f]\w*) ", file.read(), re.M)
    return found and found.group(1)


def replace_all(cluster, version, what):
    for member in cluster.members:
        replace(member, version)
        testing.step(f"{member.name} {what}; equal hashes at revision {expect_same_history(cluster)}")


def common_history(cluster):
    wait_until("each member has stored a history", lambda: all(stored_history(m) for m in cluster.members), 30)
    histories = {stored_history(member) for member in cluster.members}
    assert len(histories) == 1, histories
    return histories.pop()


def main():
    args = testing.arguments(__doc__)
    program = testing.need_helper(args, "conformance_killload")
    older, newer = Implementation("kvd", binary=older_kvd(RELEASE)), args.implementation
    with Cluster(older, 3) as cluster, Load(program, cluster, clients=16) as load:
        cluster_id = cluster.members[0].status()["header"]["cluster_id"]
        load.run()
        replace_all(cluster, newer, "is upgraded")
        history = common_history(cluster)
        replace_all(cluster, older, "runs 0.2.0 again")
        assert not any(stored_history(member) for member in cluster.members), "0.2.0 has kept a history that it can outdate"
        replace_all(cluster, newer, "is upgraded again")
        assert common_history(cluster) == history
        load.stop()
        cluster.wait_equal()
        for member in cluster.members:
            count = load.verify(member)
            assert member.status()["header"]["cluster_id"] == cluster_id
            assert "another history" not in member.log(), member.log_tail()
        testing.step(f"{count} acknowledged writes are on each member, in history {history}")


if __name__ == "__main__":
    main()
