"""Requests in unusual but valid encodings, sent to kvd, have the same effect on members of etcd 3.5 and 3.7: on those that
run beside it, and on one that joins later and reads the old entries. ODD_SEED chooses the requests."""
import os
import pathlib
import random
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, testing
from lib.cluster import Cluster, Implementation, Member
from lib.http2 import varint
from lib.members import add
from lib.releases import program

REQUESTS = 600
UNKNOWN = b"a field that no release knows"
KEYS = [b"%c" % letter for letter in b"abcdefghijkl"]
LEASES = (1, 2, 3)


class OddEncoder:
    """A message is a list of (number, value), where a value is a number, bytes or a message. It has all of its fields,
    also those with their default."""

    def __init__(self, seed):
        self.random = random.Random(seed)

    def chance(self, probability):
        return self.random.random() < probability

    def number(self, value, most_bytes=10):
        short = varint(value)
        if len(short) >= most_bytes or not self.chance(0.1):
            return short
        return short[:-1] + bytes([short[-1] | 0x80]) + b"\x80" * self.random.randrange(most_bytes - len(short)) + b"\0"

    def field(self, number, value):
        if isinstance(value, int):
            return self.number(number << 3, 5) + self.number(value)
        content = value if isinstance(value, bytes) else self.encode(value)
        return self.number(number << 3 | 2, 5) + self.number(len(content), 5) + content

    def encode(self, message):
        fields = [(number, value) for number, value in message if value not in (0, b"") or self.chance(0.5)]
        if self.chance(0.3):
            self.random.shuffle(fields)
        if self.chance(0.2):
            fields.insert(self.random.randint(0, len(fields)), (self.random.randint(20, 63), self.random.choice((7, UNKNOWN))))
        return b"".join(self.field(number, value) for number, value in fields)

    def sometimes_twice(self, make):
        """Decoders take the last of a repeated number or text. Some merge a repeated message, and others replace it."""
        return make() + make() if self.chance(0.2) else make()

    def flag(self):
        return self.random.choice((0, 0, 0, 1, 2, 1 << 32))

    def interval(self, key, end):
        first, last = sorted(self.random.sample(KEYS, 2))
        return [(key, first), (end, last if self.chance(0.15) else b"")]

    def put(self):
        return [(1, self.random.choice(KEYS)), (2, self.random.choice((b"", b"1", b"2"))),
                (3, self.random.choice((0, 0, 0, *LEASES))), (4, self.flag()), (5, 0), (6, 0)]

    def deletion(self):
        return [*self.interval(1, 2), (3, self.flag())]

    def read(self):
        return [*self.interval(1, 2), (3, 0), (5, self.random.choice((0, 1, 1 << 32))), (8, self.flag())]

    def comparison(self):
        target = self.random.choice((0, 3, 4))
        operand = {0: (4, self.random.randrange(3)), 3: (7, self.random.choice((b"", b"1"))), 4: (8, self.random.randrange(2))}
        result = self.random.randrange(4) + self.random.choice((0, 0, 1 << 32))
        return [(1, result), (2, target), operand[target], *self.interval(3, 64)]

    def transaction(self, depth=2):
        kinds = [(1, self.read), (2, self.put), (2, self.put), (3, self.deletion)]
        if depth > 1:
            kinds.append((4, lambda: self.transaction(depth - 1)))

        def operation():
            number, make = self.random.choice(kinds)
            return [(number, self.sometimes_twice(make))]

        return [*((1, self.sometimes_twice(self.comparison)) for _ in range(self.random.randrange(3))),
                *((branch, self.sometimes_twice(operation)) for branch in (2, 3) for _ in range(self.random.randint(1, 2)))]

    def request(self):
        method, make = self.random.choices([
            ("KV/Put", self.put), ("KV/DeleteRange", self.deletion), ("KV/Txn", self.transaction),
            ("Lease/LeaseGrant", lambda: [(1, 3600), (2, self.random.choice(LEASES))]),
            ("Lease/LeaseRevoke", lambda: [(1, self.random.choice(LEASES))])], weights=(8, 2, 8, 2, 1))[0]
        return f"/etcdserverpb.{method}", self.encode(self.sometimes_twice(make))


def send(encoder, member):
    with http2.Connection(member.client_port) as connection:
        served = sum(bool(connection.finish(connection.send(*encoder.request()))[0]) for _ in range(REQUESTS))
    # The others are invalid for every server: a key twice in a transaction, or a lease that is missing or exists.
    assert served > REQUESTS // 2, served


def main():
    args = testing.arguments(__doc__)
    encoder = OddEncoder(testing.seed("ODD_SEED"))
    old, new = (Implementation("etcd", binary=program(release, "etcd", build=False)) for release in ("3.5", "3.7"))
    cluster = Cluster(args.implementation, 0)
    cluster.found([Member(cluster, "kvd"), Member(cluster, "old", old)])
    with cluster:
        send(encoder, cluster.members[0])
        testing.step(f"kvd and etcd 3.5 are equal at revision {cluster.wait_equal()}")
        add(cluster, cluster.spare("later", old))
        testing.step(f"so is an etcd 3.5 that has joined, at revision {cluster.wait_equal()}")
        for segment in cluster.members[-1].wal():
            assert UNKNOWN not in pathlib.Path(segment).read_bytes(), "a client's own bytes are in the log"
    with Cluster(args.implementation, 1) as cluster:
        send(encoder, cluster.members[0])
        add(cluster, cluster.spare("later", new))
        testing.step(f"an etcd 3.7 that joins kvd is equal at revision {cluster.wait_equal()}")


if __name__ == "__main__":
    main()
