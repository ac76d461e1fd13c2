"""kvctl migrate does not act on a record that a backup has brought from another cluster or history, or that another user may
have written. It stops without its lock, and gives no advice from a state that it cannot read."""
import json
import os
import re
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Member
from lib.stored_keys import Keys
from recovery.restore_again import lose, restore, run

KEY = "/_kvctl/migrate"
LOCK = "/_kvctl/migrate-lock"
ROOT = ["--user", "root:secret"]


def migrate(cluster, *flags):
    """Stops at the first call of --run. Returns the error, and the name of the member for which it was called."""
    done = cluster.kvctl("migrate", "--to=etcd", "--run=echo called for $MIGRATE_NAME; false", *flags, check=False)
    assert done.returncode == 1, done
    return done.stderr, re.findall(r"called for (\S+)", done.stdout)


def restore_all(args, cluster, backup):
    for member in cluster.members:
        assert restore(args, member, "snapshot", "restore", backup).returncode == 0
    run(cluster.members)


def wrong_flags(cluster):
    for flag in ("--settings=", "--wait=-1s"):
        done = cluster.kvctl("migrate", "--dry-run", flag, check=False)
        assert done.returncode == 128 and flag.split("=")[0] in done.stderr, done


def lock(cluster, kvctl):
    """REQUIRES: a record, of a member that runs."""
    assert not cluster.kvctl("get", LOCK).stdout and "found 0" in cluster.kvctl("lease", "list").stdout
    error, _ = migrate(cluster, f"--run={kvctl} --endpoints={cluster.endpoints} del {LOCK}", "--wait=20s")
    assert "has lost its lock" in error and "data directory" not in error, error
    cluster.kvctl("put", LOCK, "by hand")
    error, called = migrate(cluster)
    assert f"kvctl del {LOCK}" in error and not called, (error, called)
    cluster.kvctl("del", LOCK)
    testing.step("a run releases its lock, and does nothing without it")

    leader = cluster.leader()
    Keys(leader).call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=leader.status()["header"]["member_id"])
    assert len(migrate(cluster)[1]) == 1
    cluster.kvctl("alarm", "disarm")
    testing.step("a replacement goes on in a cluster that has no space for the lock")


def lose_during_run(cluster):
    pids = " ".join(str(member.process.pid) for member in cluster.members)
    error, _ = migrate(cluster, f"--run=kill -9 {pids}; false", "--command-timeout=2s")
    assert "is not known" in error and "data directory" not in error, error
    for member in cluster.members:
        member.ended()
        shutil.rmtree(member.data_dir)
    testing.step("without a cluster to ask, the command gives no advice on data directories")


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, 3, ["--bcrypt-cost=4"]) as cluster:
        _, begun = migrate(cluster)
        assert len(begun) == 1 and migrate(cluster)[1] == begun
        backup = os.path.join(cluster.directory, "backup.db")
        cluster.kvctl("snapshot", "save", backup, endpoint=cluster.leader())
        wrong_flags(cluster)
        lock(cluster, testing.need_helper(args, "kvctl"))
        lose_during_run(cluster)
        restore_all(args, cluster, backup)
        error, called = migrate(cluster)
        assert "written in the history" in error and not called, (error, called)
        lose(cluster.members)
        cluster.found([Member(cluster, "alone")])
        restore_all(args, cluster, backup)
        error, called = migrate(cluster)
        assert "written in the cluster" in error and f"kvctl del {KEY}" in error and not called, (error, called)
        testing.step("a record from a backup stops the command, with the same URLs and with others")

        stranger = Member(cluster, "stranger")
        record = {"to": "etcd", "id": "1", "name": "stranger", "peerURLs": [stranger.peer_url],
                  "clientURLs": [stranger.client_url]}
        cluster.kvctl("put", KEY, json.dumps(record))
        error, called = migrate(cluster)
        assert "does not name its cluster" in error and not called, (error, called)

        for command in ("user add root:secret", "user grant-role root root", "role add wide", "user add ann:pw",
                        "role grant-permission wide readwrite / --prefix", "user grant-role ann wide"):
            cluster.kvctl(*command.split())
        members = cluster.member_ids()
        record.update(cluster=f"{cluster.members[0].status()['header']['cluster_id']:x}", history="0",
                      members=["1", *members.values()])
        cluster.kvctl("auth", "enable")
        cluster.kvctl("put", KEY, json.dumps(record), "--user", "ann:pw")
        error, called = migrate(cluster, *ROOT)
        assert "the role wide may write" in error and stranger.peer_url in error and not called, (error, called)
        assert stranger.peer_url not in cluster.kvctl("member", "list", *ROOT).stdout
        trust = re.search(r"--trust-record=\d+", error).group()
        assert migrate(cluster, *ROOT, trust + "0")[1] == []
        assert migrate(cluster, *ROOT, trust)[1] == ["stranger"]
        testing.step("a record of the first version, or one that a user may have written, adds a member only when confirmed")


if __name__ == "__main__":
    main()
