"""A cluster of an early patch release of etcd moves to kvd without an upgrade, and back to that release.

The cluster has a past: it has grown by learners, has lost its founder, a member has a new address, and there are users,
leases and compactions. `migrate`: with `kvctl migrate`. `takeover`: kvd starts on each data directory.
"""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, testing
from lib.calls import b64, call, log_in
from lib.cluster import Cluster, free_port, wait_until
from lib.members import add, until_settled
from lib.migration import Migration, MovingMember
from lib.releases import OLD_RELEASES, released_etcd

# etcd keeps 5,000 entries before its snapshot. With more, a new member gets a snapshot instead of the log.
WRITES = 5400
LEASE = 77


class ClusterWithUsers(Cluster):
    tool_flags = ()

    def etcdctl(self, *args, **options):
        return super().etcdctl(*self.tool_flags, *args, **options)

    def kvctl(self, *args, **options):
        return super().kvctl(*self.tool_flags, *args, **options)


def join_as_learner(cluster, name, etcd):
    member = MovingMember(cluster, name, etcd)
    add(cluster, member, "--learner")
    identity = cluster.member_ids(cluster.members[0])[name]
    wait_until(f"{name} is promoted",
               lambda: cluster.kvctl("member", "promote", identity, endpoint=cluster.members[0], check=False).returncode == 0,
               60, pause=0.3)
    member.wait_healthy()
    cluster.settle()
    return member


def compact_at_deletion(cluster):
    """Up to 3.5.15, such a compaction removes the newest revision."""
    cluster.etcdctl("put", "short-lived", "v")
    revision = json.loads(cluster.etcdctl("del", "short-lived", "-w", "json").stdout)["header"]["revision"]
    cluster.etcdctl("compaction", "--physical", str(revision))


def live_a_past(cluster, etcd):
    """Some changes of the members are in etcd's last snapshot, and some only in its log."""
    (founder,) = cluster.members
    join_as_learner(cluster, "m1", etcd)
    with http2.Connection(founder.client_port) as connection:
        for first in range(0, WRITES, 100):
            puts = [http2.message((1, b"key%d" % (i % 500)), (2, b"%d" % i)) for i in range(first, first + 100)]
            for stream in [connection.send("/etcdserverpb.KV/Put", put) for put in puts]:
                assert connection.finish(stream)[0], "a put has failed"
    compact_at_deletion(cluster)
    join_as_learner(cluster, "m2", etcd)
    moved = join_as_learner(cluster, "m3", etcd)
    identities = cluster.member_ids()
    moved.stop()
    moved.peer_port = free_port()
    until_settled(cluster, "member", "update", identities["m3"], f"--peer-urls={moved.peer_url}")
    moved.start()
    moved.wait_healthy()
    if cluster.leader() is founder:
        cluster.etcdctl("move-leader", identities["m1"], endpoint=founder)
    cluster.members.remove(founder)
    until_settled(cluster, "member", "remove", identities["m0"])
    founder.ended()
    assert call(moved, "lease/grant", {"ID": LEASE, "TTL": 3600})[0] == 200
    cluster.etcdctl("put", "leased", "v", f"--lease={LEASE:x}")
    for command in ("user add root:secret", "user grant-role root root", "role add some",
                    "role grant-permission some readwrite color", "user add ann:pw", "user grant-role ann some", "auth enable"):
        cluster.etcdctl(*command.split())
    cluster.tool_flags = ("--user", "root:secret")
    compact_at_deletion(cluster)


def check(cluster, name):
    assert {member.implementation.name for member in cluster.members} == {name}
    cluster.etcdctl("--user", "ann:pw", "put", "color", name)
    cluster.wait_equal()
    expected = sorted(["started", m.name, m.peer_url, m.client_url, "false"] for m in cluster.members)
    for member in cluster.members:
        listed = cluster.etcdctl("member", "list", endpoint=member).stdout
        assert sorted(row.split(", ")[1:] for row in listed.splitlines()) == expected, f"{member.name} lists\n{listed}"
        assert cluster.etcdctl("get", "key399", "--print-value-only", endpoint=member).stdout == f"{WRITES - 1}\n"
        assert "[leased]" in cluster.etcdctl("lease", "timetolive", "--keys", f"{LEASE:x}", endpoint=member).stdout
        refused = cluster.etcdctl("--user", "ann:pw", "put", "other", "v", endpoint=member, check=False)
        assert "permission denied" in refused.stderr, refused
    testing.step(f"three members of {name} know each other, and have the keys, the lease and the users")


def refuses_what_old_etcd_applies(cluster, kvd):
    token = log_in(kvd, "ann", "pw")
    for operation in ({"request_txn": {"success": [{"request_put": {"key": b64("other")}}]}},
                      {"request_put": {"key": b64("color"), "lease": LEASE}}):
        assert call(kvd, "kv/txn", {"success": [operation]}, token)[0] == 403
    cluster.wait_equal()


def take_over(cluster, kvd):
    leader = cluster.leader()
    order = [*(member for member in cluster.members if member is not leader), leader]
    for member in order:
        member.stop()
        member.implementation = kvd
        member.start()
        member.wait_healthy()
        refuses_what_old_etcd_applies(cluster, member)


def main():
    args = testing.arguments(__doc__, release=OLD_RELEASES, way=("migrate", "takeover"))
    programs = {"kvd": args.implementation, "etcd": released_etcd(args.release)}
    cluster = ClusterWithUsers(args.implementation, 0, ["--snapshot-count=100", "--bcrypt-cost=4"])
    cluster.found([MovingMember(cluster, "m0", programs["etcd"])])

    def migrate(to):
        names, _ = Migration(testing.need_helper(args, "kvctl"), cluster, programs, f"--to={to}").finish()
        assert len(names) == 3, names

    with cluster:
        live_a_past(cluster, programs["etcd"])
        testing.step(f"etcd {args.release} has a past")
        if args.way == "migrate":
            migrate("kvd")
            assert "received and saved database snapshot" in cluster.members[0].log()
        else:
            take_over(cluster, args.implementation)
        check(cluster, "kvd")
        migrate("etcd")
        check(cluster, "etcd")


if __name__ == "__main__":
    main()
