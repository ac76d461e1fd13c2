"""Requests that take long, come in numbers, or belong to clients that do not read: the others are served meanwhile.
Run with --impl etcd to see what is compared."""
import os
import sys
import threading
import time
import urllib.error
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, wait_until
from lib.http2 import RESOURCE_EXHAUSTED, Connection, message

MIB = 1 << 20
KV = "/etcdserverpb.KV/"
VALUES = 16
# A range over every key; as an operation of a transaction.
EVERYTHING = message((1, b"\0"), (2, b"\0"))
READ = message((1, EVERYTHING))


def write(key, value=b"v"):
    return message((2, message((1, key), (2, value))))


def transaction(*operations):
    return b"".join(message((2, operation)) for operation in operations)


class Watch:
    """How long /health takes at most while the `with` block runs, and by how much the member grows."""

    def __init__(self, member):
        self.member = member
        self.slowest = 0.0
        self.grown = 0

    def run(self):
        while not self.stopped:
            start = time.monotonic()
            with urllib.request.urlopen(self.member.client_url + "/health", timeout=60) as answer:
                answer.read()
            self.slowest = max(self.slowest, time.monotonic() - start)
            self.grown = max(self.grown, self.member.memory_bytes() - self.before)
            time.sleep(0.01)

    def __enter__(self):
        self.stopped = False
        self.before = self.member.memory_bytes()
        self.thread = threading.Thread(target=self.run)
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopped = True
        self.thread.join()

    def check(self, what):
        testing.step(f"{what}: /health took {self.slowest * 1000:.0f} ms at most, {self.grown // MIB} MB more in use")
        assert self.slowest < 2, self.slowest
        assert self.grown < 150 * MIB, self.grown


def long_transactions(member):
    """The whole database, a hundred times over, to a client that takes nothing."""
    with Connection(member.client_port) as client:
        with Connection(member.client_port, window=0) as idle, Watch(member) as watch:
            idle.send(KV + "Txn", transaction(*[READ] * 100))
            time.sleep(2)
        watch.check("a transaction that reads 1.6 GB")

        with Connection(member.client_port, window=0) as idle, Watch(member) as watch:
            idle.send(KV + "Txn", transaction(*[READ] * 50, write(b"written"), *[READ] * 50))
            wait_until("the write is applied", lambda: b"written" in client.call(KV + "Range", message((1, b"written"))), 10)
            time.sleep(1)
        watch.check("one that writes besides")

        answer = client.call(KV + "Txn", transaction(READ, write(b"late", b"x"), READ))
        assert len(answer) > 2 * VALUES * 1_000_000, len(answer)
        before, after = answer[:len(answer) // 2], answer[len(answer) // 2:]
        assert b"late" not in before and b"late" in after, "each range sees what is written before it"

        reads = [READ] * 20
        refused, trailers = client.finish(client.send(KV + "Txn", transaction(write(b"first"), *reads, write(b"last"))))
        assert refused == b"" and RESOURCE_EXHAUSTED in trailers, trailers
        assert b"first" not in client.call(KV + "Range", message((1, b"first")))
        testing.step("one that would read 320 MB between its writes is refused, and writes nothing")


def passwords(member):
    with Connection(member.client_port) as client, Connection(member.client_port) as flood:
        client.call("/etcdserverpb.Lease/LeaseGrant", message((1, 2), (2, 77)))
        client.call(KV + "Put", message((1, b"leased"), (2, b"x"), (3, 77)))
        streams = [flood.send("/etcdserverpb.Auth/UserAdd", message((1, b"u%d" % i), (2, b"password")))
                   for i in range(120)]
        start = time.monotonic()
        wait_until("the lease ends", lambda: b"leased" not in client.call(KV + "Range", message((1, b"leased"))), 15)
        lived = time.monotonic() - start
        results = [flood.finish(stream) for stream in streams]
        refused = sum(RESOURCE_EXHAUSTED in trailers for _, trailers in results)
        assert refused == 0, refused
        testing.step(f"{len(results)} users at once; a lease of 2 s ended after {lived:.1f} s")


def hashes(member):
    with Connection(member.client_port) as flood:
        for i in range(1000):
            flood.send("/etcdserverpb.Maintenance/HashKV", message((1, 2 + i % VALUES)))
        time.sleep(0.2)
    with Connection(member.client_port) as client:
        start = time.monotonic()
        answer, _ = client.finish(client.send("/etcdserverpb.Maintenance/Snapshot"))
        took = time.monotonic() - start
        assert len(answer) > VALUES * 1_000_000
        assert took < 10, took
        assert client.call("/etcdserverpb.Maintenance/HashKV")
        testing.step(f"a backup after 1000 hashes for a client that has gone took {took:.1f} s")


def long_body(member):
    """For the corruption check of the other members, which asks with some twenty bytes."""
    cluster = f"{member.status()['header']['cluster_id']:x}"
    request = urllib.request.Request(member.peer_url + "/members/hashkv", data=b"[" + b"1," * (4 * MIB - 8) + b"1]",
                                     method="POST", headers={"X-Etcd-Cluster-ID": cluster})
    start = time.monotonic()
    try:
        urllib.request.urlopen(request, timeout=60)
        raise AssertionError("it was taken")
    except urllib.error.HTTPError as error:
        assert error.code == 400, error
    except OSError:  # closed before the body had been sent
        pass
    took = time.monotonic() - start
    assert took < 5, took
    testing.step(f"8 MB of JSON on the peer port were refused after {took:.1f} s")


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation) as cluster, Canary(cluster.members):
        member = cluster.members[0]
        for i in range(VALUES):
            cluster.etcdctl("put", f"k{i:02}", stdin=os.urandom(500_000).hex())
        long_transactions(member)
        hashes(member)
        long_body(member)
        passwords(member)


if __name__ == "__main__":
    main()
