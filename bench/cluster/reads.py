"""What reads cost in a store that has a history and is being written."""
import concurrent.futures
import contextlib
import random
import subprocess
import threading
import time
from collections.abc import Iterator
from typing import Any

import grpc  # type: ignore
from etcd3 import etcdrpc as pb  # type: ignore
from session import Failed, Session

# isort: split
from lib.cluster import tied

SIZES = {"small": 10_000, "large": 100_000}
PAGE = 500
PATIENCE = 600  # seconds


class Client:
    """One connection to the only member."""

    def __init__(self, session: Session) -> None:
        options = [("grpc.max_receive_message_length", -1), ("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
        channel = grpc.insecure_channel(session.cluster.members[0].endpoint, options)
        self.kv, self.watches = pb.KVStub(channel), pb.WatchStub(channel)
        self.system, self.random = session.system, random.Random(1)

    def expect(self, what: str, found: int, wanted: int) -> None:
        if found != wanted:
            raise Failed(f"{self.system}: {found} {what}, and not {wanted}")

    def scatter(self, prefix: bytes, keys: int, value_bytes: int) -> int:
        """Writes each key once, in a new random order. Returns the last revision."""
        numbers = self.random.sample(range(keys), keys)
        for first in range(0, keys, 100):
            puts = [{"request_put": {"key": prefix + b"%010d" % number, "value": self.random.randbytes(value_bytes)}}
                    for number in numbers[first:first + 100]]
            response = self.kv.Txn(pb.TxnRequest(success=puts), PATIENCE)
        return int(response.header.revision)

    def range(self, prefix: bytes, **fields: object) -> Any:
        return self.kv.Range(pb.RangeRequest(**({"key": prefix, "range_end": prefix + b"~"} | fields)), PATIENCE)

    def delete(self, prefix: bytes, keys: int) -> None:
        deleted = self.kv.DeleteRange(pb.DeleteRangeRequest(key=prefix, range_end=prefix + b"~"), PATIENCE).deleted
        self.expect("deleted keys", deleted, keys)

    def pages(self, prefix: bytes, keys: int, revision: int) -> None:
        start, left = prefix, keys
        while left > 0:
            page = self.range(prefix, key=start, limit=PAGE, revision=revision)
            self.expect("counted keys", page.count, left)
            self.expect("keys in a page", len(page.kvs), min(left, PAGE))
            start, left = page.kvs[-1].key + b"\0", left - PAGE

    @contextlib.contextmanager
    def watching(self, prefix: bytes, revision: int, events: int) -> Iterator[None]:
        """Expects events with previous values after the block."""
        create = {"key": prefix, "range_end": prefix + b"~", "start_revision": revision, "prev_kv": True}
        responses = self.watches.Watch(iter([pb.WatchRequest(create_request=create)]), PATIENCE)
        next(responses)
        yield
        seen = 0
        while seen < events:
            last = next(responses).events
            self.expect("previous values", sum(event.HasField("prev_kv") for event in last), len(last))
            seen += len(last)
        responses.cancel()
        self.expect("events", seen, events)


@contextlib.contextmanager
def beside_writer(session: Session) -> Iterator[list[float]]:
    """Another client makes 20 puts a second. Yields their latencies in seconds."""
    client, ended, latencies = Client(session), threading.Event(), list[float]()

    def put() -> None:
        began = time.monotonic()
        client.kv.Put(pb.PutRequest(key=b"other", value=b"value"), PATIENCE)
        latencies.append(time.monotonic() - began)

    def repeat() -> None:
        while not ended.wait(0.05):
            put()

    put()  # so that the first read already finds a change
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(repeat)
        try:
            yield latencies
        finally:
            ended.set()
        writing.result()


@contextlib.contextmanager
def measured(session: Session, name: str) -> Iterator[None]:
    session.settle()
    with beside_writer(session) as latencies:
        began, cpu = time.monotonic(), session.cpu_seconds()
        yield
        figures = {"cpu_seconds": session.cpu_seconds() - cpu, "took_seconds": time.monotonic() - began}
    session.keep(name, figures | {"max_us": max(latencies) * 1e6})


def reads(session: Session, scale: float, size: str) -> None:
    """One member, beside 20 puts a second; "max" is the slowest of these. Keys are written in a scattered order, N is 10,000
    (small) or 100,000 (large), and values have 900 bytes. pages: 2 N keys of 256 bytes in pages of 500 at one revision.
    overwritten: pages of N keys that have changed since. replay: a watch of these N changes, with `prev_kv`. top: ten reads of
    the first ten of N/2 keys by value. deletion: N keys under a watch with `prev_kv`. queue: 100 reads of the first key behind
    these, before and after a compaction."""
    client, keys = Client(session), int(SIZES[size] * scale)
    revision = client.scatter(b"list/", 2 * keys, 256)
    with measured(session, f"pages_{size}"):
        client.pages(b"list/", 2 * keys, revision)
    revision = client.scatter(b"queue/a", keys, 900)
    client.scatter(b"queue/a", keys, 900)
    with measured(session, f"overwritten_{size}"):
        client.pages(b"queue/a", keys, revision)
    with measured(session, f"replay_{size}"), client.watching(b"queue/a", revision + 1, keys):
        pass
    client.scatter(b"top/", keys // 2, 900)
    with measured(session, f"top_{size}"):
        for _ in range(10):
            client.expect("keys", len(client.range(b"top/", limit=10, sort_target="VALUE", sort_order="DESCEND").kvs), 10)
    client.scatter(b"queue/a", keys, 900)  # the reads above have left the present records in the caches
    with measured(session, f"deletion_{size}"), client.watching(b"queue/a", 0, keys):
        client.delete(b"queue/a", keys)
    revision = client.scatter(b"queue/b", 100, 900)
    for name in ("queue", "compacted_queue"):
        if name == "compacted_queue":
            client.kv.Compact(pb.CompactionRequest(revision=revision, physical=True), PATIENCE)
        with measured(session, f"{name}_{size}"):
            for _ in range(100):
                client.expect("counted keys", client.range(b"queue/", limit=1).count, 100)


def busy_pages(session: Session, scale: float) -> None:
    """One member. A million scattered keys of 256 bytes are listed in pages of 500: idle, and beside 1,000 puts a second of
    these keys."""
    keys = PAGE * max(1, int(2000 * scale))
    Client(session).scatter(b"/registry/bench/", keys, 256)
    session.settle()

    def list_all() -> dict[str, float]:
        report = session.run("list", "--shape", "paged", "--keys", keys, "--page", PAGE, "--calls", keys // PAGE)
        if report["errors"] or report["lists"] != 1:
            raise Failed(f"{session.system}: the list is incomplete: {report}")
        return {"took_seconds": report["seconds"], "cpu_seconds": report["cpu_seconds"]}

    list_all()  # fills the caches
    session.keep("idle_pages", list_all())
    words = session.words("put", "--keys", keys, "--rate", 1000, "--seconds", PATIENCE)
    with subprocess.Popen(tied(words), stdout=subprocess.DEVNULL) as writer:
        try:
            time.sleep(2)
            session.keep("busy_pages", list_all())
            if writer.poll() is not None:
                raise Failed(f"{session.system}: the writer has exited")
        finally:
            writer.kill()
