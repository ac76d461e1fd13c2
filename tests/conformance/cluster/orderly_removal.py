"""The removal of a running member fails no write, whoever asks for it. A removal that fails leaves the member serving."""
import contextlib
import http.client
import json
import os
import socket
import sys
import threading
import time
import urllib.error
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import go_writers, testing
from lib.calls import b64, call
from lib.cluster import Cluster, wait_until


def takes_connections(member):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", member.client_port)) == 0


@contextlib.contextmanager
def gateway_writer(member):
    """Writes to one member until that refuses the connection, which is when a client may safely try another one."""
    statuses, is_over = [], threading.Event()

    def write():
        connection = http.client.HTTPConnection(member.endpoint, timeout=60)
        try:
            while not is_over.is_set():
                connection.request("POST", "/v3/lease/grant", json.dumps({"TTL": 600}))
                response = connection.getresponse()
                statuses.append((response.status, response.read()))
        except ConnectionRefusedError:
            pass
        except (OSError, http.client.HTTPException) as error:
            statuses.append((0, error))

    thread = threading.Thread(target=write)
    thread.start()
    try:
        wait_until("the gateway takes writes", lambda: statuses, 60)
        yield
    finally:
        is_over.set()
        thread.join()
    assert all(status == 200 for status, _ in statuses), statuses[-3:]


def remove(cluster, member, ask):
    """`ask` gets the ID. The cluster refuses it until its members have been connected for 5 s."""
    identity, dismissals = cluster.member_ids()[member.name], member.log().count("turns its clients away")

    def is_removed():
        result = ask(identity)
        assert result.returncode == 0 or "unhealthy cluster" in result.stderr, result.stderr
        assert result.returncode == 0 or member.log().count("turns its clients away") == dismissals
        return result.returncode == 0

    with gateway_writer(member):
        wait_until(f"the removal of {member.name}", is_removed, 60, 0.5)
        assert member.ended() == 0, member.log_tail()
    assert "permanently removed from the cluster" in member.log().splitlines()[-1], member.log_tail()
    cluster.members.remove(member)


def removals_under_load(cluster, program):
    with go_writers.GoWriters(program, cluster.members, 16) as writers:
        for what, choose in (("a follower, at the leader", lambda: (cluster.follower(), cluster.leader())),
                             ("the leader, at a follower", lambda: (cluster.leader(), cluster.follower())),
                             ("the leader, at itself", lambda: (cluster.leader(),) * 2)):
            writers.await_writes(200)
            member, asked = choose()
            remove(cluster, member, lambda id_, at=asked: cluster.etcdctl("member", "remove", id_, endpoint=at, check=False))
            writers.await_writes(200)
            testing.step(f"no write fails: {what}")
        writers.finish()


def announcements(cluster):
    """Plays the member that has got a removal, which then fails."""
    member = cluster.follower()
    header = member.status()["header"]

    def send(path, attempt, member_id=header["member_id"]):
        body = f"cluster {int(header['cluster_id']):x} member {int(member_id):x} {attempt}"
        try:
            with urllib.request.urlopen(f"{member.peer_url}/members/{path}", body.encode(), timeout=60) as response:
                return response.status
        except urllib.error.HTTPError as refusal:
            return refusal.code

    assert send("leave", "for another member", member_id=7) == 412 and takes_connections(member)
    assert send("leave", "first") == send("leave", "second") == 200 and not takes_connections(member)
    assert send("stay", "first") == 200 and not takes_connections(member)
    assert send("stay", "second") == 200
    assert call(member, "kv/put", {"key": b64("back")})[0] == 200
    cluster.etcdctl("put", "back", "again", endpoint=member)
    testing.step("a member serves again when each attempt to remove it has failed")


def hanging_member(cluster):
    member, leader = cluster.follower(), cluster.leader()
    identity = cluster.member_ids()[member.name]
    member.pause()
    began = time.monotonic()
    cluster.kvctl("member", "remove", identity, "--command-timeout=60s", endpoint=leader)
    testing.step(f"a member that hangs is removed after {time.monotonic() - began:.1f} s")
    member.resume()
    assert member.ended() == 0 and "permanently removed" in member.log().splitlines()[-1], member.log_tail()
    cluster.members.remove(member)


def main():
    args = testing.arguments(__doc__)
    testing.need_helper(args, "kvctl")
    program = go_writers.build(args)
    with Cluster(args.implementation, 6) as cluster:
        announcements(cluster)
        removals_under_load(cluster, program)
        hanging_member(cluster)


if __name__ == "__main__":
    main()
