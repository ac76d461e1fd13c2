"""Settings and surroundings that an etcd cluster is used to: Unix sockets between members, a new cluster on the
addresses of a running one, data that are compared at the start, and HTTP that web pages cannot reach.
"""
import http.client
import os
import shutil
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Member


class UnixMember(Member):
    """Its peer URL is a path, relative to the working directory as etcd has it, or absolute."""

    @property
    def peer_url(self):
        directory = self.cluster.directory if self.name == "m0" else os.path.relpath(self.cluster.directory)
        return f"unix://{directory}/{self.name}.sock"


def unix_sockets(args):
    cluster = Cluster(args.implementation, 3)
    cluster.found([UnixMember(cluster, f"m{i}") for i in range(3)])
    with cluster:
        cluster.etcdctl("put", "over", "sockets", endpoint=cluster.follower())
        cluster.wait_equal()


def new_token(args):
    """Its members start one after the other in the places of the old ones."""
    with Cluster(args.implementation, 3, ["--initial-cluster-token=old"]) as cluster:
        cluster.etcdctl("put", "old", "cluster")
        cluster.args = ["--initial-cluster-token=new"]
        for member in cluster.members:
            member.stop()
            shutil.rmtree(member.data_dir)
            member.start()
        for member in cluster.members:
            member.wait_healthy()
        assert cluster.etcdctl("get", "old", "--print-value-only").stdout == ""


def initial_check(args):
    """Two clusters with equal IDs and revisions and different data: a member of one does not start in the other."""
    with Cluster(args.implementation, 3, ["--feature-gates=InitialCorruptCheck=true"]) as cluster:
        member = cluster.members[0]
        foreign = member.data_dir + ".foreign"
        cluster.etcdctl("put", "k", "one")
        cluster.wait_equal()
        for each in cluster.members:
            each.stop()
        os.rename(member.data_dir, foreign)
        for each in cluster.members:
            shutil.rmtree(each.data_dir, ignore_errors=True)
            each.start()
        for each in cluster.members:
            each.wait_healthy()
        cluster.etcdctl("put", "k", "two")
        cluster.wait_equal()
        member.stop()
        own = member.data_dir + ".own"
        os.rename(member.data_dir, own)
        os.rename(foreign, member.data_dir)
        member.start()
        assert member.ended() != 0
        assert "found data inconsistency with peers" in member.log(), member.log_tail()
        shutil.rmtree(member.data_dir)
        os.rename(own, member.data_dir)
        member.start()
        member.wait_healthy()
        assert "initial corruption checking passed" in member.log()


def clients_do_not_fill_the_log(member, ask):
    before = len(member.log())
    for _ in range(20):
        assert ask(Host="x" * 20_000)[0] == 421
        with urllib.request.urlopen(f"{member.client_url}/readyz?exclude={'x' * 20_000}", timeout=5) as answer:
            assert answer.status == 200
    grown = len(member.log()) - before
    assert grown < 10_000, f"{grown} bytes of log for 40 requests"


def access_control(args):
    def ask(method="GET", **headers):
        connection = http.client.HTTPConnection("127.0.0.1", member.client_port, timeout=5)
        connection.request(method, "/version", headers=headers)
        response = connection.getresponse()
        response.read()
        connection.close()
        return response.status, response.getheader("Access-Control-Allow-Origin")

    with Cluster(args.implementation, 1) as cluster:
        member = cluster.members[0]
        is_kvd = args.implementation.name == "kvd"
        assert ask(Host="evil.example") == (200, None if is_kvd else "*")
        member.stop()
        member.extra_args = ["--host-whitelist=localhost,127.0.0.1", "--cors=http://page.example"]
        member.start()
        member.wait_healthy()
        assert ask(Host="evil.example")[0] == 421
        assert ask(Host="localhost:2379") == (200, None)
        assert ask(Origin="http://page.example") == (200, "http://page.example")
        assert ask("OPTIONS", Origin="http://page.example") == (200, "http://page.example")
        assert ask(Origin="http://other.example") == (403 if is_kvd else 200, None)
        cluster.etcdctl("put", "k", "v")  # gRPC has no such rule
        if is_kvd:
            clients_do_not_fill_the_log(member, ask)


def main():
    args = testing.arguments(__doc__)
    for run in (unix_sockets, new_token, initial_check, access_control):
        run(args)
        testing.step(run.__name__)


if __name__ == "__main__":
    main()
