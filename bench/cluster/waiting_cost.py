#!/usr/bin/env python3
"""What writes cost that wait for their turn under a rate, and what a neighbour without a limit notices. One member.

  waiting_cost.py [--seconds S] [--bin-dir DIR]

Each waiter sends its next put when it has a response, and stops at a refusal. The neighbour puts 100 times a second, and its
CPU time is subtracted. The rows with 0 waiters are the control: one client keeps to the same rate by itself.
"""
import argparse
import base64
import collections
import concurrent.futures
import json
import os
import resource
import selectors
import socket
import statistics
import sys
import time
from collections.abc import Iterator

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from session import Session  # isort: split

from lib import http2
from lib.cluster import Implementation

BIN = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "build", "release", "bin")
PUT = "/etcdserverpb.KV/Put"
RATE = 500
KEY = b"/limited/key"


def through_grpc(port: int, clients: int, value: bytes) -> Iterator[bool]:
    """Yields for each response whether the put has succeeded. All clients share a connection, as in an API server."""
    request = http2.message((1, KEY), (2, value))
    with http2.Connection(port) as connection:
        for _ in range(clients):
            connection.send(PUT, request)
        while True:
            while not connection.ended:
                connection.read_frame()
            succeeded = bool(connection.finish(next(iter(connection.ended)))[0])
            yield succeeded
            if succeeded:
                connection.send(PUT, request)


def through_gateway(port: int, clients: int, value: bytes) -> Iterator[bool]:
    """The same with a connection for each client."""
    body = json.dumps({"key": base64.b64encode(KEY).decode(), "value": base64.b64encode(value).decode()})
    request = f"POST /v3/kv/put HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode()
    sockets = [socket.create_connection(("127.0.0.1", port), timeout=30) for _ in range(clients)]
    try:
        with selectors.DefaultSelector() as selector:
            for one in sockets:
                selector.register(one, selectors.EVENT_READ, one)
                one.sendall(request)
            while True:
                for ready, _ in selector.select():
                    succeeded = ready.data.recv(1 << 16).startswith(b"HTTP/1.1 200")
                    yield succeeded
                    if succeeded:
                        ready.data.sendall(request)
                    else:
                        selector.unregister(ready.data)
    finally:
        for one in sockets:
            one.close()


def neighbour(port: int, seconds: float) -> list[float]:
    """The times of its puts, in milliseconds."""
    times = []
    with http2.Connection(port) as connection:
        first = time.monotonic()
        for n in range(int(100 * seconds)):
            time.sleep(max(0, first + n / 100 - time.monotonic()))
            begun = time.monotonic()
            connection.call(PUT, http2.message((1, b"/other/key"), (2, b"x" * 100)))
            times.append(1000 * (time.monotonic() - begun))
    return times


def use_up_burst(responses: Iterator[bool]) -> int:
    """Reads responses until the rate holds them back, or for two seconds. Returns the number of refusals."""
    begun = time.monotonic()
    outcomes = collections.Counter([next(responses)])
    end = time.monotonic() + 2
    while (now := time.monotonic()) < end and outcomes[True] < RATE * (1 + now - begun) - 10:
        outcomes[next(responses)] += 1
    return outcomes[False]


def latency(times: list[float]) -> str:
    return f"neighbour: median {statistics.median(times):5.2f} ms, p99 {statistics.quantiles(times, n=100)[-1]:6.2f} ms"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=3)
    parser.add_argument("--bin-dir", default=BIN)
    args = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with concurrent.futures.ProcessPoolExecutor(1) as pool, Session("", Implementation("kvd", args.bin_dir), 1) as session:
        port = session.cluster.members[0].client_port
        cpu = session.cpu_seconds()
        print(f"{'no other client':>76}  {latency(pool.submit(neighbour, port, args.seconds).result())}")
        cpu_of_neighbour = session.cpu_seconds() - cpu
        for name, interface in (("gRPC", through_grpc), ("gateway", through_gateway)):
            for size in (100, 16 << 10):
                for waiters in (0, 1, 100, 5000):
                    session.cluster.kvctl("limit", "set", "/limited/", f"--writes-per-second={RATE if waiters else 10 * RATE}")
                    responses = interface(port, max(waiters, 1), os.urandom(size))
                    refused = use_up_burst(responses) if waiters else 0
                    beside = pool.submit(neighbour, port, args.seconds)
                    cpu, begun, puts = session.cpu_seconds(), time.monotonic(), 0
                    while not beside.done():
                        puts += (succeeded := next(responses))
                        refused += not succeeded
                        if not waiters:
                            time.sleep(max(0, begun + puts / RATE - time.monotonic()))
                    cpu = session.cpu_seconds() - cpu - cpu_of_neighbour
                    rate = puts / (time.monotonic() - begun)
                    print(f"{name:8}{size:6} B {waiters:5} waiters {refused:5} refused {rate:5.0f}/s "
                          f"{1e6 * cpu / puts:6.0f} µs of CPU a put  {latency(beside.result())}", flush=True)
                    del responses


if __name__ == "__main__":
    main()
