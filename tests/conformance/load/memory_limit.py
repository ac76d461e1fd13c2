"""A member stays below --memory-limit under floods of ordinary calls, and serves the small calls of another client meanwhile.

`short`: one member with a limit of 256 MiB, and a few fixed floods.
`long`: one of three members runs with default settings in a cgroup of 512 MiB. A seed (TEST_SEED) chooses each flood:
its protocol and call, the number of connections, the sizes of requests and values, deadlines, whether the clients read, TLS, and
the quorum. FLOODS=3,17 in the environment runs only these of the seed's floods.
"""
import contextlib
import dataclasses
import json
import math
import os
import pathlib
import random
import re
import resource
import ssl
import sys
import tempfile
import threading
import time
import urllib.request
from collections.abc import Iterator
from typing import Self

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import metrics, testing
from lib.calls import b64
from lib.canary import KV, LEASE
from lib.certificates import Authority
from lib.cluster import Cluster, Implementation, Member, free_port, wait_until
from lib.crowd import PROTOCOLS, READERS, Call, Crowd
from lib.http2 import Connection, decoded, message

MIB = 1 << 20
LONG_FLOODS = 100
KINDS = ("get", "list", "streamed list", "put", "put that returns the value", "transaction that reads", "watch")
LISTED_KEYS = 20
# What the calls of a flood would take together, unless they are too many.
FLOOD_BYTES, MOST_CALLS = 1500 * MIB, 150_000
RENEWED_LEASE = 4711


@dataclasses.dataclass(frozen=True)
class Flood:
    protocol: str
    kind: str
    connections: int
    value_bytes: int
    request_bytes: int = 0
    reads: str = "all"
    ending: str = "none"  # or "deadline", "reset", or "leaving": the clients disconnect, and come again
    tls: bool = False
    quorum: bool = True
    stall: bool = False  # the member stands still while the first calls are sent, and the clients begin to read late
    total_bytes: int = FLOOD_BYTES

    def calls_of_each(self) -> int:
        response = self.value_bytes * (LISTED_KEYS if "list" in self.kind else 1)
        size = self.request_bytes + (0 if self.kind == "put" else response)
        return max(1, min(self.total_bytes // size, MOST_CALLS) // self.connections)

    def call(self) -> Call:
        # The request grows by a field that the server skips, or by blanks.
        padding = message((99, bytes(self.request_bytes))) if self.request_bytes else b""
        value, text = bytes(self.request_bytes), "x" * self.request_bytes
        key, every = message((1, b"value/0")), message((1, b"value/"), (2, b"value0"))
        as_json, every_json = {"key": b64("value/0")}, {"key": b64("value/"), "range_end": b64("value0")}
        transaction = message((2, message((2, message((1, b"written"))))), (2, message((1, key))))
        method, request, path, body = {
            "get": (KV + "Range", key + padding, "kv/range", as_json),
            "list": (KV + "Range", every + padding, "kv/range", every_json),
            "streamed list": (KV + "RangeStream", every + padding, "kv/range", every_json),
            "put": (KV + "Put", message((1, b"written"), (2, value)), "kv/put",
                    {"key": b64("written"), "value": b64(text[:750_000])}),
            "put that returns the value": (KV + "Put", key + message((4, 1), (5, 1)) + padding, "kv/put",
                                           {**as_json, "prev_kv": True, "ignore_value": True}),
            "put that keeps the value": (KV + "Put", key + message((5, 1)), "kv/put", {**as_json, "ignore_value": True}),
            "transaction that reads": (KV + "Txn", transaction + padding, "kv/txn",
                                       {"success": [{"request_put": {"key": b64("written")}}, {"request_range": as_json}]}),
            "watch": ("/etcdserverpb.Watch/Watch", message((1, every)) + padding, "watch", {"create_request": every_json}),
        }[self.kind]
        encoded = (json.dumps(body)[:-1].ljust(self.request_bytes) + "}").encode()
        return Call(method, request, "/v3/" + path, encoded, stays_open=self.kind == "watch",
                    timeout_ms=200 if self.ending == "deadline" else 0, is_reset=self.ending == "reset")


def random_flood(chance: random.Random) -> Flood:
    def between(least: int, most: int) -> int:
        return round(math.exp(chance.uniform(math.log(least), math.log(most))))

    protocol = chance.choice(PROTOCOLS[:1] * 2 + PROTOCOLS)
    return Flood(protocol, chance.choice(KINDS), between(1 if protocol in PROTOCOLS[:2] else 100, 2000), between(100, 1_000_000),
                 between(100, chance.choice((200, 1_000_000))), chance.choice(READERS[:1] + READERS),
                 chance.choice(("none", "none", "deadline", "reset", "leaving")), tls=chance.random() < 0.3,
                 quorum=chance.random() < 0.7, stall=chance.random() < 0.5)


class FloodedMember(Member):
    """It has a second client port with TLS, and starts in `cgroup` if that is set."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        super().__init__(cluster, name)
        self.cgroup: pathlib.Path | None = None
        self.tls_port = free_port()
        authority = Authority(cluster.directory)
        certificate, key = authority.issue("member")
        self.tls = ssl.create_default_context(cafile=authority.ca)
        self.extra_args = ["--listen-client-urls", f"{self.client_url},https://127.0.0.1:{self.tls_port}",
                           "--cert-file", certificate, "--key-file", key]

    def command(self) -> list[str]:
        enter = ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(self.cgroup / "cgroup.procs")] if self.cgroup else []
        return [*enter, *super().command()]

    def take_peak(self) -> int:
        """The most resident memory since the last call."""
        process = pathlib.Path("/proc", str(self.process.pid))
        peak = int(re.findall(r"VmHWM:\s+(\d+)", (process / "status").read_text())[0]) << 10
        (process / "clear_refs").write_text("5")
        return peak

    def metric(self, name: str) -> int:
        return int(metrics.scrape(self)[name].value())


@contextlib.contextmanager
def memory_cgroup(limit: int) -> Iterator[pathlib.Path]:
    root = pathlib.Path("/sys/fs/cgroup")
    own = re.search(r":memory:/(.*)", pathlib.Path("/proc/self/cgroup").read_text())
    if os.geteuid() != 0 or not (own or "memory" in (root / "cgroup.subtree_control").read_text().split()):
        testing.skip("needs root and the memory controller of cgroups")
    group = pathlib.Path(tempfile.mkdtemp(prefix="kvd-", dir=root / "memory" / own[1] if own else root))
    try:
        (group / ("memory.limit_in_bytes" if own else "memory.max")).write_text(str(limit))
        with contextlib.suppress(OSError):  # a kernel without swap lacks the file
            (group / ("memory.swappiness" if own else "memory.swap.max")).write_text("0")
        yield group
    finally:
        group.rmdir()


class Bystander(threading.Thread):
    """Makes small calls during a flood, and writes the events of a flood of watches."""

    def __init__(self, member: Member, flood: Flood) -> None:
        super().__init__(daemon=True)
        self.member, self.flood = member, flood
        self.stopped = threading.Event()
        self.failure: Exception | None = None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stopped.set()
        self.join()

    def run(self) -> None:
        value = bytes(self.flood.value_bytes)
        try:
            with Connection.to(self.member) as connection:
                while not self.stopped.wait(0.05):
                    connection.call(KV + "Range", message((1, b"small"), (7, 1)))
                    urllib.request.urlopen(self.member.client_url + "/livez", timeout=30).close()
                    if not self.flood.quorum:
                        continue
                    assert decoded(connection.call(LEASE + "LeaseKeepAlive", message((1, RENEWED_LEASE))))[3][0] > 0
                    count = min(LISTED_KEYS, MIB // len(value)) if self.flood.kind == "watch" else 0
                    for stream in [connection.send(KV + "Put", message((1, b"value/%d" % n), (2, value))) for n in range(count)]:
                        connection.finish(stream)
        except (OSError, AssertionError) as failure:
            self.failure = failure


def prepare(member: Member, value_bytes: int) -> None:
    """Also frees the disk space of the flood before."""
    with Connection.to(member, timeout=120) as connection:
        for number in range(LISTED_KEYS):
            response = connection.call(KV + "Put", message((1, b"value/%d" % number), (2, os.urandom(value_bytes))))
        connection.call(KV + "Compact", message((1, decoded(decoded(response)[1][0])[3][0])))


def send(member: FloodedMember, flood: Flood, seconds: float, until_ends: int | None = None) -> Crowd:
    port, tls = (member.tls_port, member.tls) if flood.tls else (member.client_port, None)
    waves = 3 if flood.ending == "leaving" else 1
    for _ in range(waves):
        with Crowd(port, flood.connections, flood.protocol, flood.reads, tls) as crowd:
            crowd.begin(flood.call(), flood.calls_of_each())
            if flood.stall:
                member.pause()
                crowd.send_ahead(0.3)
                member.resume()
                time.sleep(0.7)
            crowd.run(seconds / waves, until_ends)
    return crowd


def endure(cluster: Cluster, flood: Flood, seconds: float,
           until_ends: int | None = None) -> tuple[int | None, Crowd | None, list[str]]:
    """Floods the first member. Returns its peak, or None if it was killed, the clients, and what else went wrong."""
    member, others = cluster.members[0], [] if flood.quorum else cluster.members[1:]
    crowd, faults = None, []
    try:
        prepare(member, flood.value_bytes)
        member.take_peak()
        with contextlib.ExitStack() as stack:
            bystander = stack.enter_context(Bystander(member, flood))
            for other in others:
                other.pause()
                stack.callback(other.resume)
            crowd = send(member, flood, seconds, until_ends)
        if bystander.failure:
            faults.append(f"a small call of another client has failed: {bystander.failure!r}")
    except (OSError, AssertionError) as failure:
        faults.append(f"the flood cannot begin: {failure!r}")

    def is_idle() -> bool:
        with contextlib.suppress(OSError, AssertionError):
            return member.metric("kvd_memory_requests_bytes") == 0 and all(one.healthy() for one in cluster.members)
        return False

    wait_until("the member is healthy, and holds nothing for clients that have gone",
               lambda: not member.alive() or is_idle(), 180, 0.2)
    if member.alive():
        return member.take_peak(), crowd, faults
    # In its cgroup, the same entries of the log could kill it again.
    cgroup, member.cgroup = member.cgroup, None
    member.start()
    member.wait_healthy(180)
    member.stop(120)
    member.cgroup = cgroup
    member.start()
    member.wait_healthy(180)
    return None, crowd, [f"the member has ended: {flood}"]


def new_cluster(implementation: Implementation, size: int, *flags: str) -> Cluster:
    cluster = Cluster(implementation, 0, flags)
    cluster.found([FloodedMember(cluster, "m0"), *(Member(cluster, f"m{number}") for number in range(1, size))])
    return cluster


def grant_lease(member: Member) -> None:
    with Connection.to(member) as connection:
        connection.call(LEASE + "LeaseGrant", message((1, 3600), (2, RENEWED_LEASE)))


def short(implementation: Implementation) -> None:
    limit = 256 * MIB
    with new_cluster(implementation, 1, f"--memory-limit={limit // MIB}MiB") as cluster:
        member = cluster.members[0]
        grant_lease(member)
        burst = Flood("gRPC", "get", 60, 50_000, stall=True, total_bytes=500 * MIB)
        calls = burst.connections * burst.calls_of_each()
        peak, crowd, faults = endure(cluster, burst, 60, calls)
        assert not faults and crowd and peak and peak < limit, (peak, faults)
        assert crowd.ends == {"ok": calls}, crowd.ends
        testing.step(f"{calls} gets at once all succeed in {peak // MIB} MiB")
        for flood in (Flood("JSON over HTTP/2", "transaction that reads", 40, 50_000, reads="window", total_bytes=400 * MIB),
                      Flood("WebSocket", "list", 60, 300_000, reads="nothing"),
                      Flood("gRPC", "put that keeps the value", 1, 1_000_000, total_bytes=200 * MIB)):
            peak, _, faults = endure(cluster, flood, 1)
            assert not faults and peak and peak < limit, (flood, peak, faults)
            testing.step(f"{peak // MIB} MiB for {flood}")
        most = limit // (128 << 10)
        with Crowd(member.client_port, most - 1, "JSON over HTTP/1.1", "all"), Connection.to(member) as last:
            last.call(KV + "Range", message((1, b"small")))
            with Connection.to(member) as surplus, contextlib.suppress(ConnectionError):
                surplus.call(KV + "Range", message((1, b"small")))
                raise AssertionError(f"more than {most} connections are served")
        assert "the limit of client connections is reached" in member.log()
        member.wait_healthy()
        testing.step(f"{most} connections are served, and no more")


def long(implementation: Implementation) -> None:
    chance, chosen = random.Random(testing.seed()), os.environ.get("FLOODS")
    floods = list(enumerate(random_flood(chance) for _ in range(LONG_FLOODS)))
    cluster, peaks, faults = new_cluster(implementation, 3), [], []
    member = cluster.members[0]
    with memory_cgroup(512 * MIB) as member.cgroup, cluster:
        limit = member.metric("kvd_memory_limit_bytes")
        assert limit < 512 * MIB, "the member does not see its cgroup"
        grant_lease(member)
        for number, flood in [floods[int(number)] for number in chosen.split(",")] if chosen else floods:
            peak, crowd, found = endure(cluster, flood, 4)
            if peak and peak >= limit:
                found.append(f"{peak // MIB} MiB are above the limit")
            testing.step(f"{number}: {peak // MIB if peak else 'KILLED'} MiB for {dataclasses.astuple(flood)[:-1]} {found or ''}")
            if crowd:
                testing.step(f"    {crowd.received_bytes() // MIB} MiB received, {crowd.closed()} closed, {dict(crowd.ends)}")
            peaks.append(peak)
            faults += [f"flood {number}: {fault}" for fault in found]
    testing.step(f"the largest peak is {max(filter(None, peaks), default=0) // MIB} MiB, and the limit {limit // MIB} MiB; "
                 f"{peaks.count(None)} of {len(peaks)} floods have killed the member")
    assert not faults, "\n".join(faults)


def main() -> None:
    args = testing.arguments(__doc__, length=("short", "long"))
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    if most_files < 4096:
        testing.skip("needs a limit of 4,096 open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    (short if args.length == "short" else long)(args.implementation)


if __name__ == "__main__":
    main()
