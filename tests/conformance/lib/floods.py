"""Clients that fill a server's memory or occupy its threads, each in a process of its own with the lowest priority.

    with Floods(ports, peer_ports):
        ...

Each function of FLOODS attacks one port until it returns, and is called again and again. FLOODS=lists,watchers in the
environment selects some of them. No package is needed.
"""
import base64
import gzip
import json
import multiprocessing
import os
import random
import socket
import struct
import time
import urllib.request

from lib.cluster import die_with_parent
from lib.http2 import (CANCEL, CONTINUATION, END_HEADERS, HEADERS, PING, RST_STREAM, SETTINGS, Connection, frame, framed,
                       literal, message)

KV = "/etcdserverpb.KV/"
# A range over every key.
EVERYTHING = message((1, b"\0"), (2, b"\0"))
HOLD = 25  # seconds that a client stays and does not read
LARGE_KEYS = 64
SMALL_KEY = b"small/00000"


def large_key(i):
    return b"large/%02d" % (i % LARGE_KEYS)


def range_of(key):
    return message((1, key))


class Http1:
    """Sends a request, and takes what the socket's buffer holds of the answer."""

    def __init__(self, port, request):
        self.socket = socket.socket()
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        self.socket.connect(("127.0.0.1", port))
        self.socket.sendall(request)


def hold(connections):
    """Keeps the connections as long as the server does, and takes nothing that needs a window."""
    end = time.monotonic() + HOLD
    for connection in connections:
        connection.socket.setblocking(False)
    while connections and time.monotonic() < end:
        time.sleep(0.5)
        for connection in list(connections):
            try:
                if not connection.socket.recv(4096):
                    connections.remove(connection)
            except BlockingIOError:
                pass
            except OSError:
                connections.remove(connection)


def closed_windows(port):
    """Reads of large values whose answers nobody takes."""
    connections = []
    for _ in range(10):
        connections.append(Connection(port, window=0))
        for i in range(100):
            connections[-1].send(KV + "Range", range_of(large_key(i)))
    hold(connections)


def lists(port):
    """Everything, many times at once, and never read."""
    connections = [Connection(port, window=0) for _ in range(10)]
    for connection in connections:
        for _ in range(20):
            connection.send(KV + "Range", EVERYTHING)
    hold(connections)


def transactions(port):
    """Transactions that read everything a hundred times."""
    operation = message((2, message((1, EVERYTHING))))
    connections = [Connection(port, window=0) for _ in range(10)]
    for connection in connections:
        connection.send(KV + "Txn", operation * 100)
    hold(connections)


def json_lists(port):
    """Large values as JSON, over HTTP/2 and HTTP/1.1."""
    connections = [Connection(port, window=0) for _ in range(5)]
    for connection in connections:
        for i in range(50):
            body = json.dumps({"key": base64.b64encode(large_key(i)).decode()}).encode()
            connection.send_data(connection.begin("/v3/kv/range", ("content-type", "application/json")), body)
    body = json.dumps({"key": "AA==", "range_end": "AA=="}).encode()
    for _ in range(20):
        connections.append(Http1(port, b"POST /v3/kv/range HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\n" %
                                 len(body) + body))
    hold(connections)


def snapshots(port):
    connections = [Connection(port, window=0) for _ in range(10)]
    for connection in connections:
        connection.send("/etcdserverpb.Maintenance/Snapshot")
    hold(connections)


def watchers(port):
    """Watches of the whole history, which stays at the server."""
    create = message((1, message((1, b"\0"), (2, b"\0"), (3, 1))))
    connections = [Connection(port, window=0) for _ in range(20)]
    for connection in connections:
        for _ in range(500):
            connection.send_data(connection.begin("/etcdserverpb.Watch/Watch"), framed(create), flags=0)
    hold(connections)


def half_requests(port):
    """Large puts that lack their last byte."""
    part = framed(bytes(1_000_000))[:-1]
    connections = [Connection(port) for _ in range(10)]
    for connection in connections:
        connection.socket.settimeout(2)
        try:
            for _ in range(15):
                connection.send_data(connection.begin(KV + "Put"), part, flags=0)
        except TimeoutError:
            pass  # the server takes no more
    hold(connections)


def pipelined(port):
    """HTTP/1.1 requests for long pages, one after the other, without reading the answers."""
    sockets = [socket.create_connection(("127.0.0.1", port), timeout=5) for _ in range(20)]
    for s in sockets:
        s.setblocking(False)
    end = time.monotonic() + HOLD
    while time.monotonic() < end:
        for s in sockets:
            try:
                s.send(b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n" * 500)
            except BlockingIOError:
                pass
        time.sleep(0.1)


def long_heads(port):
    """Calls with long headers that never send their request."""
    connections = [Connection(port) for _ in range(5)]
    fields = [(":method", "POST"), (":scheme", "http"), (":path", KV + "Put"), (":authority", "x"),
              ("content-type", "application/grpc")]
    head = b"".join(literal(*field) for field in fields) + literal("x", "y" * 100) * 100
    for connection in connections:
        for i in range(1000):
            connection.socket.sendall(frame(HEADERS, END_HEADERS, 2 * i + 1, head))
    hold(connections)


def bombs(port):
    """Requests that are short until they are decompressed, and headers that do not end."""
    bomb = gzip.compress(bytes(1 << 28), 9)
    with Connection(port) as connection:
        for _ in range(10):
            stream = connection.begin(KV + "Put", ("content-type", "application/grpc"), ("grpc-encoding", "gzip"))
            connection.send_data(stream, b"\1" + struct.pack(">I", len(bomb)) + bomb)
            connection.finish(stream)
    with Connection(port) as connection:
        connection.socket.sendall(frame(HEADERS, 0, 1, literal(":method", "POST")))
        for _ in range(10_000):
            connection.socket.sendall(frame(CONTINUATION, 0, 1, literal("x", "y" * 100) * 100))


def resets(port):
    """Calls that are cancelled at once, and frames that need an answer."""
    with Connection(port) as connection:
        for i in range(20_000):
            stream = connection.send(KV + "Range", range_of(large_key(i)))
            connection.socket.sendall(frame(RST_STREAM, 0, stream, CANCEL))
    with Connection(port) as connection:
        while True:
            connection.socket.sendall(frame(PING, 0, 0, b"12345678") * 100 + frame(SETTINGS, 0, 0) * 100)


def lasting_resets(port):
    """Watches and small reads that are cancelled at once, on one connection for as long as the server keeps it."""
    create = framed(message((1, range_of(b"quiet"))))
    end = time.monotonic() + HOLD
    with Connection(port) as connection:
        while time.monotonic() < end:
            for _ in range(500):
                watch = connection.begin("/etcdserverpb.Watch/Watch")
                connection.send_data(watch, create, flags=0)
                read = connection.send(KV + "Range", range_of(SMALL_KEY))
                connection.socket.sendall(frame(RST_STREAM, 0, watch, CANCEL) + frame(RST_STREAM, 0, read, CANCEL))
            connection.finish(connection.send(KV + "Range", range_of(SMALL_KEY)))  # reads all that has come meanwhile
            connection.answers.clear()
            connection.ended.clear()
            connection.room = {0: connection.room[0]}


def unread_small_calls(port):
    """Small reads without end. The responses stay behind a closed window, or behind a full socket."""
    connections = [Connection(port, window=0, timeout=2), Connection(port, timeout=2)]
    for connection in connections:
        connection.room[0] = 2**31  # so that `send` reads nothing
    sending, end = list(connections), time.monotonic() + HOLD
    while sending and time.monotonic() < end:
        for connection in list(sending):
            try:
                for _ in range(1000):
                    connection.send(KV + "Range", range_of(SMALL_KEY))
            except OSError:
                sending.remove(connection)  # the server takes no more
    hold(connections)


def idle_connections(port):
    hold([Connection(port) for _ in range(2000)])


def large_puts(port):
    """Eight at a time, 4 MB a second."""
    value = os.urandom(500_000)
    with Connection(port) as connection:
        for _ in range(10):
            streams = [connection.send(KV + "Put", message((1, large_key(random.randrange(LARGE_KEYS))), (2, value)))
                       for _ in range(8)]
            for stream in streams:
                connection.finish(stream)
            time.sleep(1)


def hashes(port):
    with Connection(port) as connection:
        for i in range(500):
            connection.send("/etcdserverpb.Maintenance/HashKV", message((1, 2 + i)))
        time.sleep(2)


def passwords(port):
    with Connection(port) as connection:
        streams = [connection.send("/etcdserverpb.Auth/UserAdd", message((1, b"u%d" % random.getrandbits(60)),
                                                                         (2, b"password"))) for _ in range(50)]
        for stream in streams:
            connection.finish(stream)


def peer_bodies(port):
    """Messages on the peer port that never end, long requests for hashes, and connections without a request."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/members", timeout=10) as page:
        cluster = page.headers["X-Etcd-Cluster-ID"].encode()
    head = (b" HTTP/1.1\r\nHost: x\r\nX-Server-Version: 3.7.1\r\nX-Min-Cluster-Version: 3.0.0\r\n"
            b"X-Etcd-Cluster-ID: " + cluster + b"\r\nContent-Length: ")
    sockets = [socket.create_connection(("127.0.0.1", port), timeout=5) for _ in range(300)]
    for i, s in enumerate(sockets[:40]):
        s.settimeout(2)
        try:
            if i % 2:
                s.sendall(b"POST /raft" + head + b"100000000\r\n\r\n" + bytes(8 << 20))
            else:
                s.sendall(b"POST /members/hashkv" + head + b"8388608\r\n\r\n" + b"[" + b"1," * (8 << 19))
        except OSError:
            pass  # it takes no more
    time.sleep(HOLD)


FLOODS = (closed_windows, lists, transactions, json_lists, snapshots, watchers, half_requests, pipelined, long_heads,
          bombs, resets, lasting_resets, unread_small_calls, idle_connections, large_puts, hashes, passwords)


def run(flood, port):
    die_with_parent()
    os.setpriority(os.PRIO_PROCESS, 0, int(os.environ.get("FLOOD_NICE", 19)))
    while True:
        try:
            flood(port)
        except (OSError, AssertionError):
            pass  # the server has closed a connection
        time.sleep(0.1)


class Floods:
    """Every flood at once; those on client ports take turns with the members."""

    def __init__(self, ports, peer_ports):
        only = os.environ.get("FLOODS", "").split(",")
        floods = [flood for flood in FLOODS if only == [""] or flood.__name__ in only]
        targets = [(flood, ports[i % len(ports)]) for i, flood in enumerate(floods)]
        targets += [(peer_bodies, port) for port in peer_ports]
        self.processes = [multiprocessing.Process(target=run, args=target, daemon=True) for target in targets]

    def __enter__(self):
        for process in self.processes:
            process.start()
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.join()
