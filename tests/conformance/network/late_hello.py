"""The peer port accepts a TLS hello that arrives just after the member has peeked at an empty socket."""
import os
import pathlib
import socket
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import TlsCluster
from lib.cluster import wait_until
from lib.slow import Slow, thread_of

THREAD = "peer-0"
DELAY = 0.2  # seconds for each read; the member gives a whole handshake 5 s


def peeks(thread):
    """Whether the thread is stopped in a recvfrom of one byte with MSG_PEEK."""
    return pathlib.Path(f"/proc/{thread}/syscall").read_text("ascii").split()[3:5] == [hex(1), hex(socket.MSG_PEEK)]


def connect_until_peeked(member):
    """On a busy machine, strace or this script can miss a peek."""
    thread = thread_of(member, THREAD)
    for _ in range(10):
        connection = socket.create_connection(("127.0.0.1", member.peer_port), 60)
        try:
            wait_until("a peek", lambda: peeks(thread), 2, pause=0.01)
            return connection
        except AssertionError:
            connection.close()
    raise AssertionError("the member does not peek at a new connection")


def main():
    args = testing.arguments(__doc__)
    testing.need_program("strace")
    with TlsCluster([args.implementation], ["--auto-tls", "--peer-auto-tls"]) as cluster:
        [member] = cluster.members
        with Slow(member, THREAD, "recvfrom", DELAY), cluster.context.wrap_socket(connect_until_peeked(member)) as secure:
            secure.sendall(b"GET /version HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert secure.recv(100).startswith(b"HTTP/1.1 200")


main()
