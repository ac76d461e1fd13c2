"""Calls about leases that a follower passes on to the leader: many at once, a long response, and a dead first peer URL."""
import http.client
import json
import os
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.calls import b64, call
from lib.cluster import Cluster, Member, wait_until

CLIENTS = 200


def connections_to(port: int) -> int:
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table]
    return sum(row[2].endswith(f":{port:04X}") and row[3] == "01" for row in rows)


def many_calls(leader: Member, follower: Member) -> None:
    for lease in range(1, CLIENTS + 1):
        assert call(follower, "lease/grant", {"ID": lease, "TTL": 1000 + lease})[0] == 200
    before = connections_to(leader.peer_port)
    leader.pause()
    waiting = []
    for lease in range(1, CLIENTS + 1):
        for path, field in (("keepalive", "TTL"), ("timetolive", "grantedTTL")):
            connection = http.client.HTTPConnection(follower.endpoint, timeout=60)
            connection.request("POST", f"/v3/lease/{path}", json.dumps({"ID": lease}))
            waiting.append((connection, field, 1000 + lease))
    wait_until("the follower asks", lambda: connections_to(leader.peer_port) >= before + 20, 60)
    time.sleep(0.3)  # in which it must not open more
    opened = connections_to(leader.peer_port) - before
    leader.resume()
    for connection, field, ttl in waiting:
        response = json.loads(connection.getresponse().readline())
        assert response.get("result", response).get(field) == str(ttl), response
        connection.close()
    # The members also probe and ask each other.
    assert opened <= 40, f"{opened} connections"
    testing.step(f"{len(waiting)} calls share {opened} connections")


def long_list(follower: Member) -> None:
    for first in range(0, 50, 10):
        puts = [{"request_put": {"key": b64(f"{number:0100000}"), "lease": 1}} for number in range(first, first + 10)]
        assert call(follower, "kv/txn", {"success": puts})[0] == 200
    status, response = call(follower, "lease/timetolive", {"ID": 1, "keys": True})
    assert status == 200 and len(response["keys"]) == 50, status
    testing.step("a follower lists 5 MB of keys")


def dead_first_url(cluster: Cluster, leader: Member, follower: Member) -> None:
    # Members sort URLs, and the working one must be the last. The other one takes requests, and never responds.
    with socket.create_server(("127.0.0.1", 0)) as silent:
        urls = f"http://127.0.0.1:{silent.getsockname()[1]},http://localhost:{leader.peer_port}"
        for value in urls.split(",")[1], urls:
            cluster.kvctl("member", "update", cluster.member_ids(leader)[leader.name], f"--peer-urls={value}", endpoint=leader)
        cluster.settle()
        status, response = call(follower, "lease/timetolive", {"ID": 1})
        assert status == 200 and response["grantedTTL"] == "1001", response
    testing.step("a call goes to the peer URL that works")


def main() -> None:
    args = testing.arguments(__doc__)
    # The leader must stay while it is paused.
    with Cluster(args.implementation, 3, ["--election-timeout=5000"]) as cluster:
        leader, follower = cluster.leader(), cluster.follower()
        many_calls(leader, follower)
        long_list(follower)
        dead_first_url(cluster, leader, follower)


if __name__ == "__main__":
    main()
