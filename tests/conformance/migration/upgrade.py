"""Three members of an older commit are replaced one by one by this build, under load, and then go back.

After each step all members have the same history, and in the end every acknowledged write is there. The changed rules of
what log entries do take effect once the last old member is gone, and end when the first one is back.

The older commit is built in build/older, which takes as long as a whole build. KVD_OLDER=/path/to/kvd uses another binary.
"""
import os
import re
import subprocess
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Implementation, wait_until
from lib.load import Load

OLDER = "e46489d"
FIRST_HISTORY_LEASE = "6b76642d68000001"
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))


def older_kvd(commit=OLDER):
    """The path of kvd as of the older commit, built if it is not there yet."""
    given = os.environ.get("KVD_OLDER")
    if given:
        return given
    source = os.path.join(ROOT, "build", "older", commit)
    binary = os.path.join(source, "build", "release", "bin", "kvd")
    if os.access(binary, os.X_OK):
        return binary
    known = subprocess.run(["git", "-C", ROOT, "cat-file", "-e", commit + "^{commit}"], capture_output=True)
    if known.returncode != 0:
        testing.skip(f"the commit {commit} is not in this checkout")
    if not os.path.isdir(source):
        subprocess.run(["git", "-C", ROOT, "worktree", "prune"], check=True)
        subprocess.run(["git", "-C", ROOT, "worktree", "add", "--detach", source, commit], check=True, capture_output=True)
    subprocess.run(["scripts/install-deps.sh"], cwd=source, check=True)  # it needs packages that this commit does not
    subprocess.run(["cmake", "--preset", "release"], cwd=source, check=True)
    subprocess.run(["cmake", "--build", "build/release", "--target", "kvd"], cwd=source, check=True)
    return binary


def apply_level(member):
    """The one in force, as this build tells it; None from an older one."""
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


def main():
    args = testing.arguments(__doc__)
    program = testing.need_helper(args, "conformance_killload")
    older, newer = Implementation("kvd", binary=older_kvd()), args.implementation
    with Cluster(older, 3) as cluster, Load(program, cluster, clients=16) as load:
        load.run()
        for member in cluster.members:
            replace(member, newer)
            testing.step(f"{member.name} is upgraded; the same history up to revision {expect_same_history(cluster)}")
            if member is not cluster.members[-1]:
                expect_apply_level([member], lambda level: level == 0)
        expect_apply_level(cluster.members, lambda level: level and level > 0)
        testing.step("the changed rules are in force")
        for i, member in enumerate(cluster.members):
            replace(member, older)
            testing.step(f"{member.name} is as before; the same history up to revision {expect_same_history(cluster)}")
            expect_apply_level(cluster.members[i + 1:], lambda level: level == 0)
        load.stop()
        cluster.wait_equal()
        for member in cluster.members:
            count = load.verify(member)
        leases = cluster.etcdctl("lease", "list").stdout.splitlines()[1:]
        assert leases == [FIRST_HISTORY_LEASE], f"the lease of an apply level is left: {leases}"
        testing.step(f"{count} acknowledged writes are on each member")


if __name__ == "__main__":
    main()
