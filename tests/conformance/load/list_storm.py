#!/usr/bin/env python3
"""Three API servers list everything at the same moment, right after the member's restart.

Each lists in pages of 10,000 keys, as kube-apiserver does when it starts. The member has less memory than data: it
must answer every list completely and stay below --memory-limit, while a normal client goes on.

`small`: 1 GB of data. `large`: 10 GB.
"""
import multiprocessing
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from load.floods import LEASE, MIB, Memory, NormalClients, p99, report
from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, die_with_parent
from lib.floods import KV
from lib.http2 import Connection, message

LIMIT = 768 * MIB
VALUE = 20_000  # a pod of Kubernetes with its status
PAGE = 10_000
KINDS = 10
SERVERS = 3


def key(kind, i):
    return b"/registry/kind%d/%06d" % (kind, i)


def fill(member, keys):
    value = os.urandom(VALUE)
    with Connection(member.client_port) as client:
        for kind in range(KINDS):
            for first in range(0, keys, 100):
                streams = [client.send(KV + "Put", message((1, key(kind, i)), (2, value)))
                           for i in range(first, min(first + 100, keys))]
                for stream in streams:
                    client.finish(stream)


def api_server(port, keys, results):
    die_with_parent()
    size = 0
    try:
        with Connection(port) as client:
            for kind in range(KINDS):
                for first in range(0, keys, PAGE):
                    stream = client.send(KV + "Range", message((1, key(kind, first)), (2, b"/registry/kind%d0" % kind),
                                                               (3, PAGE)))
                    while stream not in client.ended:
                        client.read_frame()
                        size += len(client.answers.pop(stream, b""))
                    assert b"\x010" in client.ended[stream], client.ended[stream]  # grpc-status
        results.put((size, None))
    except (OSError, AssertionError) as error:
        results.put((size, repr(error)))


def main():
    args = testing.arguments(__doc__, size=("small", "large"))
    size = (1 if args.size == "small" else 10) * 10**9
    keys = size // VALUE // KINDS
    is_kvd = args.impl == "kvd"
    limit = [f"--memory-limit={LIMIT // MIB}MiB"] if is_kvd else []
    with Cluster(args.implementation, 1, [*limit, "--quota-backend-bytes", str(4 * size)]) as cluster:
        member = cluster.members[0]
        fill(member, keys)
        testing.step(f"{size / 1e9:.0f} GB stored")
        member.stop()
        member.start()
        member.wait_healthy()
        with Connection(member.client_port) as client:
            client.call("/etcdserverpb.Lease/LeaseGrant", message((1, 60), (2, LEASE)))
        memory = Memory(cluster.members)
        memory.start()
        results = multiprocessing.Queue()
        servers = [multiprocessing.Process(target=api_server, args=(member.client_port, keys, results), daemon=True)
                   for _ in range(SERVERS)]
        with NormalClients(cluster.members) as clients, Canary(cluster.members, fresh=[b"/registry/kind0/"]):
            start = time.monotonic()
            for server in servers:
                server.start()
            listed = [results.get() for _ in servers]
            report(f"during {SERVERS} lists of everything in {time.monotonic() - start:.0f} s", others := clients.take())
        testing.step(f"at most {memory.highest[member.name] // MIB} MiB resident")
        for received, error in listed:
            assert error is None and received >= size, (received, error)
        if not is_kvd:
            return
        assert memory.highest[member.name] < LIMIT
        assert not [result for result in others if result[2] is not None]
        assert p99(others, "put") < 2


if __name__ == "__main__":
    main()
