"""kvctl migrate does not act on a record that a backup has brought from another cluster or history, or that another user may
have written."""
import json
import os
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Member
from recovery.restore_again import lose, restore, run

KEY = "/_kvctl/migrate"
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


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, 3, ["--bcrypt-cost=4"]) as cluster:
        _, begun = migrate(cluster)
        assert len(begun) == 1 and migrate(cluster)[1] == begun
        backup = os.path.join(cluster.directory, "backup.db")
        cluster.kvctl("snapshot", "save", backup, endpoint=cluster.leader())

        lose(cluster.members)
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
