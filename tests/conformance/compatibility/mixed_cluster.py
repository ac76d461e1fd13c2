"""kvd beside members of a released etcd, each kind leading in turn: leases, snapshots in both directions,
compaction, etcd's corruption checks, learners. No member ends, and all hold the same."""
import json
import os
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.load import Load
from lib.members import add, until_settled
from lib.releases import RELEASES, program, released_etcd

# More entries than a member keeps in its log for others.
AWAY_WRITES = 8_000
LOG_FLAGS = ("--snapshot-count", "1000")


def etcd_flags(release):
    """Also kvd's, which has those of 3.7."""
    if release == "3.5":
        return ["--experimental-corrupt-check-time", "1s", "--experimental-compact-hash-check-enabled",
                "--experimental-compact-hash-check-time", "1s", "--experimental-snapshot-catchup-entries", "500"]
    return ["--corrupt-check-time", "1s", "--feature-gates", "CompactHashCheck=true",
            "--compact-hash-check-time", "1s", "--snapshot-catchup-entries", "500"]


def make_leader(cluster, member):
    if cluster.leader() is member:
        return
    target = format(member.status()["header"]["member_id"], "x")
    cluster.etcdctl("move-leader", target, endpoint=cluster.leader())
    wait_until(f"{member.name} leads", lambda: cluster.leader() is member, 10)


def check_leases(cluster):
    """Every call through every member; the followers pass them on to the leader."""
    for member in cluster.members:
        lease = cluster.etcdctl("lease", "grant", "600", endpoint=member).stdout.split()[1]
        cluster.etcdctl("put", f"leased-{member.name}", "x", "--lease", lease, endpoint=member)
        for other in cluster.members:
            left = cluster.etcdctl("lease", "timetolive", lease, "--keys", endpoint=other).stdout
            assert "granted with TTL(600s)" in left and f"leased-{member.name}" in left, f"{other.name}: {left}"
            renewed = cluster.etcdctl("lease", "keep-alive", "--once", lease, endpoint=other).stdout
            assert "keepalived with TTL(600)" in renewed, f"{other.name}: {renewed}"
            gone = cluster.etcdctl("lease", "timetolive", "1234", endpoint=other).stdout
            assert "already expired" in gone, f"{other.name}: {gone}"
        cluster.etcdctl("lease", "revoke", lease, endpoint=member)
    # A lease that expires under this leader.
    lease = cluster.etcdctl("lease", "grant", "2").stdout.split()[1]
    cluster.etcdctl("put", "short", "x", "--lease", lease)
    wait_until("the lease ends", lambda: not cluster.etcdctl("get", "short").stdout, 20)


def bring_back_by_snapshot(cluster, load, away):
    away.kill()
    seen = len(away.log())
    load.count(AWAY_WRITES)
    away.start()
    away.wait_healthy()
    wait_until(f"{away.name} gets a snapshot", lambda: "applied snapshot" in away.log()[seen:], 30)
    load.count(100)
    cluster.wait_equal()
    # Members read the membership of a snapshot again when they start.
    away.kill()
    away.start()
    away.wait_healthy()
    cluster.wait_equal()


def check_compaction(cluster, leader):
    """What the checks of both kinds compare: also where nothing lives, and at the compacted revision itself."""
    cluster.etcdctl("del", "", "--prefix")
    cluster.etcdctl("put", "k", "a")
    cluster.etcdctl("del", "k")
    cluster.etcdctl("put", "k", "b")
    revision = cluster.wait_equal()
    for compacted in (revision - 1, revision):
        cluster.etcdctl("compaction", "--physical", str(compacted))
        wait_until(f"equal hashes of the compaction of {compacted}", lambda: len({
            (h["hash"], h.get("compact_revision")) for h in (m.hash_kv(compacted) for m in cluster.members)}) == 1, 20)
        cluster.wait_equal()
    seen = len(leader.log())
    for text in ("finished peer corruption check", "successfully checked hash on whole cluster"):
        # The second line is logged once for each revision, perhaps before this point.
        where = leader.log() if "whole" in text else leader.log()[seen:]
        wait_until(f"{leader.name}: {text}", lambda: text in where or text in leader.log()[seen:], 20)
    # While members of etcd compact, their hashes can differ for a moment. The leader then compares again.
    assert "alarm raised" not in leader.log(), "members seemed to differ"


def check_learner(cluster, learner, through):
    """A member joins, is promoted through a follower, which passes that on to the leader, and is removed."""
    add(cluster, learner, "--learner")
    identity = cluster.member_ids()[learner.name]

    def promoted():
        result = cluster.etcdctl("member", "promote", identity, endpoint=through, check=False)
        early = ("in sync with leader", "unhealthy", "not enough started")
        assert result.returncode == 0 or any(text in result.stderr for text in early), result.stderr
        return result.returncode == 0

    wait_until(f"{learner.name} is promoted through {through.name}", promoted, 30, pause=0.2)
    learner.wait_healthy()
    cluster.wait_equal()
    until_settled(cluster, "member", "remove", identity)
    learner.ended()
    cluster.members.remove(learner)


def check_backup(cluster, kvd, release):
    path = os.path.join(cluster.directory, "backup.db")
    cluster.etcdctl("snapshot", "save", path, endpoint=kvd)
    shown = subprocess.run([program(release, "etcdutl"), "snapshot", "status", path, "-w", "json"],
                           capture_output=True, text=True, check=True)
    status = json.loads(shown.stdout)
    assert status["revision"] == kvd.status()["header"]["revision"], status
    assert status.get("version", "") == ("" if release == "3.5" else release + ".0"), status
    os.remove(path)


def main():
    args = testing.arguments(__doc__, release=list(RELEASES))
    load_program = testing.need_helper(args, "conformance_killload")
    etcd = released_etcd(args.release)
    cluster = Cluster(args.implementation, 3, LOG_FLAGS)
    for member in cluster.members[1:]:
        member.implementation = etcd
        member.extra_args = etcd_flags(args.release)
    cluster.members[0].extra_args = [*etcd_flags("3.7"), "--catch-up-time=0"]
    with cluster, Load(load_program, cluster) as load:
        load.count(200)
        kvd, etcd_leader, etcd_follower = cluster.members
        for leader, away in ((kvd, etcd_follower), (etcd_leader, kvd)):
            make_leader(cluster, leader)
            testing.step(f"{leader.implementation.name} leads")
            check_leases(cluster)
            testing.step("leases")
            bring_back_by_snapshot(cluster, load, away)
            testing.step(f"a snapshot from {leader.implementation.name} to {away.implementation.name}")
            make_leader(cluster, leader)
            check_compaction(cluster, leader)
            testing.step("compaction and corruption checks")
            check_backup(cluster, kvd, args.release)
            learner = cluster.spare(f"{leader.name}-learner", away.implementation)
            learner.extra_args = away.extra_args
            check_learner(cluster, learner, through=away)
            testing.step(f"a learner of {away.implementation.name}")
        alarms = cluster.etcdctl("alarm", "list").stdout
        assert not alarms, f"an alarm was raised: {alarms}"
        for member in cluster.members:
            assert member.alive(), f"{member.name} has ended:\n{member.log_tail()}"


if __name__ == "__main__":
    main()
