"""A paused member finds an Unlock or Resign in a socket that its client has closed since. It must keep the key, because that
client may hold the lock again."""
import json
import os
import re
import socket
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.calls import b64, call
from lib.cluster import Cluster, wait_until

CLIENTS = 200  # more than the events that an I/O thread takes from the kernel at once


def succeed(member, path, **body):
    status, response = call(member, path, body)
    assert status == 200, response
    return response


def acquire(member, number, lease):
    """Returns the path and the body of the release."""
    name = b64(f"queue/{number}")
    if number % 2:
        return "lock/unlock", {"key": succeed(member, "lock/lock", name=name, lease=lease)["key"]}
    return "election/resign", {"leader": succeed(member, "election/campaign", name=name, lease=lease)["leader"]}


def send_and_give_up(member, path, body):
    text = json.dumps(body)
    with socket.create_connection(tuple(member.endpoint.split(":"))) as connection:
        connection.sendall(f"POST /v3/{path} HTTP/1.1\r\nHost: kvd\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


def ended_releases(member):
    with urllib.request.urlopen(member.client_url + "/metrics", timeout=10) as response:
        counts = re.findall(r'^grpc_server_handled_total\{.*"(?:Unlock|Resign)".*\} (\d+)', response.read().decode(), re.M)
    return sum(map(int, counts))


def holders(member):
    succeed(member, "kv/put", key=b64("after all deletions"))
    return int(succeed(member, "kv/range", key=b64("queue/"), range_end=b64("queue0"), count_only=True).get("count", 0))


def main():
    args = testing.arguments(__doc__)
    for size in (1, 3):
        with Cluster(args.implementation, size) as cluster:
            member = cluster.follower() if size > 1 else cluster.members[0]
            lease = succeed(member, "lease/grant", TTL=3600)["ID"]
            releases = [acquire(member, number, lease) for number in range(CLIENTS)]
            member.pause()
            for path, body in releases:
                send_and_give_up(member, path, body)
            member.resume()
            wait_until("the member has ended the calls", lambda member=member: ended_releases(member) == CLIENTS, 60)
            left = holders(member)
            assert left == CLIENTS, f"releases that were given up have deleted {CLIENTS - left} keys"
            for path, body in releases:
                succeed(member, path, **body)
            assert holders(member) == 0
            testing.step(f"{size} members: only a release whose client waits deletes its key")


if __name__ == "__main__":
    main()
