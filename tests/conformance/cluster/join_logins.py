"""Who may join by itself while authentication is on."""
import os
import shutil
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import Authority, TlsCluster, TlsMember, both_sides
from lib.cluster import Cluster, Member, free_port, wait_until

AUTO = ["--initial-cluster-state=auto", "--bcrypt-cost=4"]
ROOT = "--user=root:secret"


def protect(cluster):
    for command in ("put k protected", "user add root:secret", "user add app:word", "user add second:word", "role add root",
                    "user grant-role second root", "auth enable"):
        cluster.kvctl(*command.split())


def ids(cluster):
    rows = cluster.kvctl(ROOT, "member", "list", endpoint=cluster.members[0]).stdout.splitlines()
    return {row.split(", ")[0] for row in rows}


def start(cluster, member, *flags):
    member.extra_args = list(flags)
    if member not in cluster.members:
        cluster.members.append(member)
    member.start()
    return member


def is_refused(cluster, member, words, *flags):
    before = ids(cluster)
    assert start(cluster, member, *flags).ended(60) == 1 and words in member.log_tail(1), member.log_tail()
    assert ids(cluster) == before and not os.path.exists(f"{member.data_dir}/member/wal")


def joins(cluster, member, *flags):
    start(cluster, member, *flags).wait_healthy()
    wait_until(f"{member.name} has the data",
               lambda: "protected" in cluster.kvctl(ROOT, "get", "k", endpoint=member, check=False).stdout, 60)


def without_tls(args):
    with Cluster(args.implementation, 3, AUTO) as cluster:
        protect(cluster)
        replica = Member(cluster, "replica")
        is_refused(cluster, replica, "set --join-password", "--read-replica")
        for login in (["--join-password=wrong"], ["--join-user=app", "--join-password=word"],
                      ["--join-user=nobody", "--join-password=secret"]):
            is_refused(cluster, replica, "the password is wrong, or its user lacks", "--read-replica", *login)
        joins(cluster, replica, "--read-replica", "--join-user=second", "--join-password=word")
        testing.step("a new member needs the password of an administrator")

        lost = cluster.members[2]
        lost.kill()
        shutil.rmtree(lost.data_dir)
        is_refused(cluster, lost, "kvctl member remove")
        is_refused(cluster, lost, "the password is wrong", "--join-password=secret\n")
        cluster.kvctl(ROOT, "user", "add", "joiner", "--new-user-password=secret\n")
        cluster.kvctl(ROOT, "user", "grant-role", "joiner", "root")
        joins(cluster, lost, "--join-user=joiner", "--join-password=secret\n")
        assert len(ids(cluster)) == 4 and not any("secret" in member.log() for member in cluster.members)
        testing.step("so does one that has lost its data")

        added = Member(cluster, "added")
        add = (ROOT, "member", "add", "added", "--learner", f"--peer-urls={added.peer_url}")
        wait_until("the member is added", lambda: cluster.kvctl(*add, check=False).returncode == 0, 60)
        is_refused(cluster, Member(cluster, "other"), "set --join-password", "--read-replica")
        joins(cluster, added)
        testing.step("a member that root has added needs none")


def with_tls(args, authority):
    with TlsCluster([args.implementation], ["--auto-tls", "--peer-auto-tls", *AUTO]) as cluster:
        protect(cluster)
        is_refused(cluster, TlsMember(cluster, "replica"), "set --join-password", "--read-replica")

    cluster = TlsCluster([args.implementation], [*both_sides(authority), *AUTO], authority)
    plain = f"http://127.0.0.1:{free_port()}"
    cluster.members[0].extra_args = [f"--listen-peer-urls={cluster.members[0].peer_url},{plain}"]
    with cluster:
        protect(cluster)
        is_refused(cluster, TlsMember(cluster, "plain"), "set --join-password", "--read-replica", f"--initial-cluster=m0={plain}")
        joins(cluster, TlsMember(cluster, "replica"), "--read-replica")
    testing.step("a certificate counts only if the handshake has verified it")


def main():
    args = testing.arguments(__doc__)
    without_tls(args)
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory)
        for name in ("member", "client"):
            authority.issue(name)
        with_tls(args, authority)


if __name__ == "__main__":
    main()
