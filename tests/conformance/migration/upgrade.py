"""Three members of the last release are replaced one by one by this build, under load, taken back, and upgraded again.

After each step all members have equal hashes, and in the end every acknowledged write is there. The cluster keeps its ID and
its history ID. The changed rules of what log entries do take effect once the last old member is gone, and end when the first
one is back.
"""
import os
import re
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import kvd_releases, testing
from lib.cluster import Cluster, wait_until
from lib.load import Load



def apply_level(member):
    """The one in force, or None if the member tells none."""
    with urllib.request.urlopen(member.client_url + "/metrics", timeout=5) as response:
        found = re.search(r"^kvd_server_apply_level (\d+)", response.read().decode(), re.M)
    return int(found.group(1)) if found else None


def expect_apply_level(members, wanted):
    """`wanted` tells whether a level is right."""
    wait_until(f"the apply level on {[m.name for m in members]}", lambda: all(wanted(apply_level(m)) for m in members), 60)


def expect_same_history(cluster):
    revision = min(member.status()["header"]["revision"] for member in cluster.members)
    hashes = {member.name: member.hash_kv(revision)["hash"] for member in cluster.members}
    assert len(set(hashes.values())) == 1, f"HashKV differs at revision {revision}: {hashes}"
    return revision


def replace(member, version):
    member.stop()
    member.implementation = version
    member.start()
    member.wait_healthy()


def stored_history(member):
    """The ID in the member's data directory; None if there is none."""
    with open(os.path.join(member.data_dir, "member", "version")) as file:
        found = re.search(r"^history ([1-9a-f]\w*) ", file.read(), re.M)
    return found and found.group(1)


def common_history(cluster):
    wait_until("each member has stored a history", lambda: all(stored_history(m) for m in cluster.members), 30)
    histories = {stored_history(member) for member in cluster.members}
    assert len(histories) == 1, histories
    return histories.pop()


def upgrade(cluster, newer, old_level):
    """Returns the history ID."""
    for member in cluster.members:
        replace(member, newer)
        testing.step(f"{member.name} is upgraded; the same history up to revision {expect_same_history(cluster)}")
        if member is not cluster.members[-1]:
            expect_apply_level([member], lambda level: level == old_level)
    expect_apply_level(cluster.members, lambda level: level and level >= old_level)
    return common_history(cluster)


def main():
    args = testing.arguments(__doc__, release=list(kvd_releases.COMMITS))
    program = testing.need_helper(args, "conformance_killload")
    older = kvd_releases.server(args.release)
    with Cluster(older, 3) as cluster, Load(program, cluster, clients=16) as load:
        cluster_id = cluster.members[0].status()["header"]["cluster_id"]
        expect_apply_level(cluster.members, lambda level: level != 0)
        load.count(100)
        load.run()
        old_level = apply_level(cluster.members[0]) or 0
        history = upgrade(cluster, args.implementation, old_level)
        for i, member in enumerate(cluster.members):
            replace(member, older)
            testing.step(f"{member.name} is as before; the same history up to revision {expect_same_history(cluster)}")
            expect_apply_level(cluster.members[i + 1:], lambda level: level == old_level)
        assert upgrade(cluster, args.implementation, old_level) == history
        load.stop()
        cluster.wait_equal()
        for member in cluster.members:
            count = load.verify(member)
            assert member.status()["header"]["cluster_id"] == cluster_id
            assert "another history" not in member.log(), member.log_tail()
        testing.step(f"{count} acknowledged writes are on each member, in history {history}")


if __name__ == "__main__":
    main()
