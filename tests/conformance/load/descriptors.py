"""Idle client connections use up all file descriptors that clients may have; the members continue to write.

Two ways to be limited: the soft limit is low and the hard one is not, as under systemd, or both are low. `long` opens
5,000 connections beside 200 MB of writes to three members.
"""
import contextlib
import os
import resource
import socket
import sys
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, free_port, wait_until

try:
    import grpc
except ImportError:
    grpc = None

MIB = 1 << 20
PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])


def field(number, data):
    """A length-delimited protobuf field."""
    length, encoded = len(data), b""
    while length >= 0x80:
        encoded += bytes([length & 0x7F | 0x80])
        length >>= 7
    return bytes([number << 3 | 2]) + encoded + bytes([length]) + data


def connect(port):
    """An HTTP/2 connection without a call."""
    connection = socket.create_connection(("127.0.0.1", port), timeout=5)
    connection.sendall(PREFACE)
    return connection


def metrics_healthy(port):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}/health", timeout=5) as response:
            return response.status == 200
    except OSError:
        return False


def run(args, limit, raised, size, idle, megabytes):
    """`raised`: the hard limit stays high, so that members can raise the soft one."""
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
    cluster = Cluster(args.implementation, size)
    metrics = {}
    for member in cluster.members:
        metrics[member.name] = free_port()
        member.extra_args = ["--listen-metrics-urls", f"http://127.0.0.1:{metrics[member.name]}"]
    if not raised:
        command = cluster.members[0].__class__.command
        for member in cluster.members:
            member.command = lambda member=member: ["/bin/sh", "-c", f"ulimit -n {limit}; exec \"$@\"", "sh",
                                                    *command(member)]
    connections = []
    with cluster, contextlib.ExitStack() as stack:
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))  # of this script
        stack.enter_context(Canary(cluster.members, fresh=[b"k"]))
        with grpc.insecure_channel(cluster.leader().endpoint, options=[("grpc.enable_http_proxy", 0)]) as channel:
            put = channel.unary_unary("/etcdserverpb.KV/Put", request_serializer=bytes, response_deserializer=bytes)
            put(field(1, b"first") + field(2, b"value"), timeout=20)
            try:
                for i in range(idle):
                    connections.append(connect(cluster.members[i % size].client_port))
            except OSError as error:  # the backlog is full, too
                testing.step(f"no more connections: {error}")
            time.sleep(0.5)
            testing.step(f"{len(connections)} idle connections")
            for i in range(megabytes):
                put(field(1, b"k%d" % i) + field(2, os.urandom(MIB)), timeout=60)
            testing.step(f"{megabytes} MB written")
            for member in cluster.members:
                assert member.alive(), f"{member.name} ended:\n{member.log_tail()}"
                assert metrics_healthy(metrics[member.name]), f"{member.name} is not healthy"
                if raised:
                    assert member.healthy(), f"{member.name} does not serve new clients"
                else:
                    log = member.log()
                    assert log.count("the limit of client connections is reached") == 1, member.log_tail()
                assert "Too many open files" not in member.log(), member.log_tail()
            put(field(1, b"last") + field(2, b"value"), timeout=20)
        for connection in connections:
            connection.close()
        # The member now accepts the connections in the backlog, finds them closed, and accepts others.
        for member in cluster.members:
            wait_until(f"{member.name} serves new clients", member.healthy, 30)
        stack.close()
        cluster.wait_equal()


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    if grpc is None:
        testing.skip("there is no python3-grpcio")
    if args.length == "short":
        run(args, limit=256, raised=True, size=1, idle=300, megabytes=2)
        run(args, limit=256, raised=False, size=1, idle=300, megabytes=150)
        return
    if resource.getrlimit(resource.RLIMIT_NOFILE)[1] < 8192:
        testing.skip("the hard limit of open files is below 8192")
    for raised in (True, False):
        run(args, limit=1024, raised=raised, size=3, idle=5000, megabytes=200)


if __name__ == "__main__":
    main()
