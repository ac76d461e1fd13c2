#!/usr/bin/python3
"""Measures what the check of 5,000 open TLS connections costs the other clients of the leader.

Each connection has a certificate of its own and a watch. One client puts all the time, while the trusted file stays as it is,
gets another CA, and loses the CA of all 5,000. Fails if a put takes 100 ms longer than the slowest one before, if a heartbeat
is late, or if the connections do not end within 10 s.
"""
import os
import resource
import selectors
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests", "conformance"))
from lib import metrics, testing
from lib.certificate_files import FilesCluster
from lib.certificate_setups import ca
from lib.certificates import TlsMember
from lib.http2 import Connection, framed, message

CONNECTIONS = 5000
PHASE_SECONDS = 10
MOST_DELAY_SECONDS = 0.1
COUNTERS = ("etcd_server_heartbeat_send_failures_total", "etcd_server_leader_changes_seen_total")


def counters(member: TlsMember) -> list[float]:
    families = metrics.parse(member.get("/metrics", timeout=30))
    return [sum(families[name].samples.values()) for name in COUNTERS]


def open_watch(connection: Connection) -> Connection:
    stream = connection.begin("/etcdserverpb.Watch/Watch")
    connection.send_data(stream, framed(message((1, message((1, b"quiet"))))), flags=0)
    connection.receive(stream)
    return connection


def slowest_put(writer: Connection, title: str) -> float:
    times = []
    until = time.monotonic() + PHASE_SECONDS
    while (begun := time.monotonic()) < until:
        writer.call("/etcdserverpb.KV/Put", message((1, b"k"), (2, b"v")))
        times.append(time.monotonic() - begun)
    times.sort()
    print(f"{title:28} {len(times):6} puts, median {1000 * times[len(times) // 2]:5.1f} ms, slowest {1000 * times[-1]:6.1f} ms")
    return times[-1]


def count_ended(watches: list[Connection]) -> int:
    with selectors.DefaultSelector() as selector:
        for watch in watches:
            selector.register(watch.socket, selectors.EVENT_READ)
        return len(selector.select(0))


def main() -> None:
    args = testing.arguments(__doc__)
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    cluster = FilesCluster([args.implementation] * 3)
    cluster.client_threads = 0
    with cluster:
        leader, former, client = cluster.leader(), ca(), cluster.files("client")
        leader.for_clients.trust(cluster.root, former)
        watches = []
        for _ in range(CONNECTIONS):
            client.issue(former)
            watches.append(open_watch(Connection(leader.client_port, tls=client.context())))
        writer = Connection(leader.client_port, tls=cluster.admin.context())
        usual = slowest_put(writer, "no change")
        before = counters(leader)
        leader.for_clients.trust(cluster.root, former, ca())
        checked = slowest_put(writer, "all are checked, and stay")
        assert count_ended(watches) == 0, "a valid connection has ended"
        leader.for_clients.trust(cluster.root)
        closed = slowest_put(writer, "all are checked, and end")
        assert count_ended(watches) == CONNECTIONS, f"only {count_ended(watches)} connections have ended"
        assert counters(leader) == before, f"{COUNTERS}: {before}, then {counters(leader)}"
        assert max(checked, closed) <= usual + MOST_DELAY_SECONDS, "a put was delayed"
        print("no heartbeat was late")


if __name__ == "__main__":
    main()
