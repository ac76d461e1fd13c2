"""kvctl migrate continues if its lock expires while it compares the data, unless another run has taken the lock.

A leader of etcd renews no lease while it hashes a large database. Here the database is small, and a relay in front of the
leader revokes the lock's lease when the request for the hash arrives.
"""
import contextlib
import json
import os
import select
import socket
import socketserver
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Implementation
from lib.migration import Migration, MovingMember
from lib.network import in_background
from lib.releases import program

LOCK = "/_kvctl/migrate-lock"


class Relay(socketserver.ThreadingTCPServer):
    daemon_threads = True

    def __init__(self, member):
        super().__init__(("127.0.0.1", 0), None)
        self.member, self.action, self.clients = member, None, []
        member.extra_args.append(f"--advertise-client-urls=http://127.0.0.1:{self.server_address[1]}")
        in_background(self.serve_forever)

    def before_next_hash(self, action):
        """Closes the connections, because HTTP/2 spells the name of a method only once in each."""
        self.action = action
        for client in self.clients:
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def finish_request(self, client, _):
        self.clients.append(client)
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.member.client_port)) as server:
            while True:
                source = select.select([client, server], [], [])[0][0]
                if not (data := source.recv(65536)):
                    return
                if b"/HashKV" in data and self.action:
                    self.action()
                    self.action = None
                (server if source is client else client).sendall(data)


def main():
    args = testing.arguments(__doc__)
    etcd = Implementation("etcd", binary=program("3.7", "etcd", build=False))
    cluster = Cluster(args.implementation, 0)
    cluster.found([MovingMember(cluster, f"m{i}", etcd) for i in range(3)])
    relay = Relay(cluster.members[-1])

    def lease_of_lock():
        return json.loads(cluster.kvctl("get", LOCK, "-w", "json").stdout)["kvs"][0]["lease"]

    def expire():
        cluster.kvctl("lease", "revoke", f"{lease_of_lock():x}")

    def expire_and_take():
        expire()
        cluster.kvctl("put", LOCK, "another run")

    def replace_member(action):
        """Returns what the command asks for after that."""
        relay.before_next_hash(action)
        for _ in ("stop", "start"):
            run.obey(run.next_request())
        request = run.next_request()
        assert relay.action is None, f"the relay has seen no request for a hash: {run.text()}"
        return request

    with cluster:
        # The leader is replaced last.
        cluster.kvctl("move-leader", cluster.member_ids()[relay.member.name])
        run = Migration(testing.need_helper(args, "kvctl"), cluster, {"kvd": args.implementation})
        assert run.next_request(), run.text()
        assert replace_member(expire), run.text()
        assert lease_of_lock()
        testing.step("the run takes a new lock, and begins with the next member")

        assert not replace_member(expire_and_take) and run.process.returncode == 1, run.text()
        assert f"kvctl del {LOCK}" in run.text() and "data directory" not in run.text(), run.text()
        testing.step("the run stops no further member while another one has the lock")


main()
