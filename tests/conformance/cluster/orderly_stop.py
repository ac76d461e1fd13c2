"""SIGTERM fails no request: rolling restarts under 64 writers of etcd's Go client, and calls of the JSON gateway."""
import http.client
import json
import os
import signal
import socket
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import go_writers, testing
from lib.calls import b64, call
from lib.cluster import Cluster, wait_until


def restart(member):
    code = member.stop(60)
    assert code == -signal.SIGTERM, f"{member.name} has exited with {code}"
    member.start()
    member.wait_healthy()


def rolling_restarts(cluster, program, rounds):
    with go_writers.GoWriters(program, cluster.members, 64) as writers:
        for _ in range(rounds):
            # The leader goes first. Its successor is among the others, so a round has two transfers or three.
            leader = cluster.leader()
            for member in sorted(cluster.members, key=lambda one, first=leader: one is not first):
                writers.await_writes(500)
                restart(member)
        writers.await_writes(500)
        writes = writers.finish()
    cluster.wait_equal()
    testing.step(f"{3 * rounds} restarts under {writes} writes: none failed or took effect twice, and the watch got all")


def refuses_connections(member):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", member.client_port)) != 0


def waiters_keep_their_place(cluster):
    member, other = cluster.follower(), cluster.leader()
    name = b64("queue")

    def keys():
        return call(other, "kv/range", {"key": b64("queue/"), "range_end": b64("queue0")})[1].get("kvs", [])

    for lease in (1, 2, 3):
        assert call(other, "lease/grant", {"ID": lease, "TTL": 600})[0] == 200
    assert call(other, "lock/lock", {"name": name, "lease": 1})[0] == 200
    waiters = []
    for path, lease in (("lock/lock", 2), ("election/campaign", 3)):
        waiters.append(http.client.HTTPConnection(member.endpoint, timeout=60))
        waiters[-1].request("POST", f"/v3/{path}", json.dumps({"name": name, "lease": lease}))
    wait_until("all wait", lambda: len(keys()) == 3, 60)
    before = keys()
    restart(member)
    for waiter in waiters:
        assert b"server stopped" in waiter.getresponse().read()
        waiter.close()
    assert keys() == before, keys()
    testing.step("a waiting lock and a waiting campaign keep their keys")


def gateway_calls(cluster):
    member = cluster.leader()
    body = json.dumps({"key": b64("slow"), "value": b64("upload")}).encode()
    watch, upload = (http.client.HTTPConnection(member.endpoint, timeout=60) for _ in range(2))
    watch.request("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("other")}}))
    events = watch.getresponse()
    assert json.loads(events.readline())["result"]["created"]
    upload.putrequest("POST", "/v3/kv/put")
    upload.putheader("Content-Length", str(len(body)))
    upload.endheaders(body[:10])

    member.signal(signal.SIGTERM)
    wait_until("the port is closed", lambda: refuses_connections(member), 60)
    assert "server stopped" in events.read().decode()
    upload.send(body[10:])
    response = upload.getresponse()
    assert response.status == 200 and response.getheader("Connection") == "close", (response.status, response.read())
    upload.close()
    watch.close()
    assert member.ended() == -signal.SIGTERM
    assert "still running" not in member.log(), member.log_tail()
    assert cluster.kvctl("get", "slow", "--print-value-only").stdout == "upload\n"
    testing.step("a put of the gateway that is still arriving succeeds, and a watch ends with an error")


def without_quorum(cluster):
    last, other = (member for member in cluster.members if member.alive())
    other.kill()
    put = http.client.HTTPConnection(last.endpoint, timeout=60)
    put.request("POST", "/v3/kv/put", json.dumps({"key": b64("never")}))
    assert last.stop(60) == -signal.SIGTERM
    response = put.getresponse()
    assert response.status == 503 and b"server stopped" in response.read()
    testing.step("a member without a quorum does not wait until a write times out")


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    testing.need_helper(args, "kvctl")
    program = go_writers.build(args)
    with Cluster(args.implementation, 3) as cluster:
        rolling_restarts(cluster, program, 1 if args.length == "short" else 20)
        waiters_keep_their_place(cluster)
        gateway_calls(cluster)
        without_quorum(cluster)


if __name__ == "__main__":
    main()
