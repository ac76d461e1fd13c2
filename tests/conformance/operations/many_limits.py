"""`kvctl limit set` at three members at once stops at 100 limits. Each limit that `kvctl limit list` shows is enforced."""
import concurrent.futures
import os
import sys
import types

import grpc

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster


def write(cluster, lines):
    cluster.etcdctl("txn", stdin="\n" + "".join(f"{line}\n" for line in lines) + "\n\n")


def list_without_the_use(cluster, code):
    """`limit list` through a relay that ends the call for the use with `code`."""
    class Relay(grpc.GenericRpcHandler):
        def service(self, details):
            def forward(request, context):
                if details.method == "/kvdpb.Usage/Limits":
                    context.abort(code, "the relay has no use")
                return member.unary_unary(details.method)(request, timeout=30)
            return grpc.unary_unary_rpc_method_handler(forward)

    with grpc.insecure_channel(cluster.members[0].endpoint.removeprefix("http://")) as member:
        relay = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [Relay()])
        port = relay.add_insecure_port("127.0.0.1:0")
        relay.start()
        try:
            return cluster.kvctl("limit", "list", endpoint=types.SimpleNamespace(endpoint=f"127.0.0.1:{port}"), check=False)
        finally:
            relay.stop(None)


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, 3) as cluster:
        limit = r'"{\"max_bytes\":100}"'
        for turn in range(11):  # deleted keys stay in the index, before those of the limits
            write(cluster, (f"put /_kvd/limits//a{turn}-{i}/ nonsense" for i in range(100)))
        cluster.etcdctl("del", "--prefix", "/_kvd/limits/")
        write(cluster, [f"put /_kvd/limits//old{i}/ {limit}" for i in range(96)] + ["put /_kvd/limits//bad/ nonsense"])

        def add(number):
            return cluster.kvctl("limit", "set", f"/new{number}/", "--max-bytes=100", "--command-timeout=30s", check=False,
                                 endpoint=cluster.members[number % 3])

        with concurrent.futures.ThreadPoolExecutor(12) as pool:
            results = list(pool.map(add, range(12)))
        added = [f"/new{number}/" for number, said in enumerate(results) if said.returncode == 0]
        assert len(added) == 4, results
        assert all("too many limits" in said.stderr for said in results if said.returncode != 0), results
        rows = [row.split() for row in cluster.kvctl("limit", "list").stdout.splitlines()[1:]]
        listed = [row[0] for row in rows if "invalid" not in row]
        assert len(rows) == 101 and len(listed) == 100 and set(added) <= set(listed), rows
        testing.step("4 of 12 concurrent commands get the last 4 places")

        member = cluster.members[0]
        member.stop()
        member.start()
        member.wait_healthy()
        for prefix in (*added, listed[-1]):
            said = cluster.kvctl("put", prefix + "key", "x" * 1000, endpoint=member, check=False)
            assert "as much room as they may" in said.stderr, said
        cluster.kvctl("limit", "set", listed[-1], "--max-bytes=1MiB", endpoint=member)
        cluster.kvctl("put", listed[-1] + "key", "x" * 1000, endpoint=member)
        assert "too long" in cluster.kvctl("limit", "set", "x" * 5000, "--max-bytes=1", check=False).stderr
        assert "not in force" in cluster.kvctl("limit", "set", "--for-user=ann", "--writes-per-second=1").stderr
        testing.step("the limits are in force after a restart, and can be changed")

        said = list_without_the_use(cluster, grpc.StatusCode.INTERNAL)
        assert said.returncode == 1 and "the relay has no use" in said.stderr and not said.stdout, said
        said = list_without_the_use(cluster, grpc.StatusCode.UNIMPLEMENTED)
        assert said.returncode == 0 and said.stdout.splitlines()[1].split()[1] == "?", said
        testing.step("the list fails with the call for the use, unless the member lacks that call")


if __name__ == "__main__":
    main()
