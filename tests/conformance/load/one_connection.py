"""A client's small calls do not wait for its own large responses, or for its many streams."""
import json
import os
import struct
import sys
import time
from collections.abc import Callable

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.calls import b64
from lib.canary import KV, LEASE, Canary
from lib.cluster import Cluster, Member, wait_until
from lib.http2 import WINDOW_UPDATE, Connection, decoded, frame, framed, message

ROOT = ("root", "secret")
WATCHES = 17_000
LISTS, OBJECTS, OBJECT_BYTES = 48, 20, 100_000
LIST = message((1, b"object/"), (2, b"object0"))


def transaction(*operations: tuple[int, bytes]) -> bytes:
    """Each operation is (1, a range) or (2, a put)."""
    return message(*((2, message(operation)) for operation in operations))


def send_json(connection: Connection, path: str, **body: str) -> int:
    stream = connection.begin("/v3/kv/" + path, ("content-type", "application/json"))
    connection.send_data(stream, json.dumps(body).encode())
    return stream


LARGE_CALLS = {
    "lists": lambda connection: connection.send(KV + "Range", LIST),
    "transactions that list": lambda connection: connection.send(KV + "Txn", transaction((1, LIST))),
    "transactions that write and list":
        lambda connection: connection.send(KV + "Txn", transaction((2, message((1, b"written"))), (1, LIST))),
    "lists as JSON": lambda connection: send_json(connection, "range", key=b64("object/"), range_end=b64("object0")),
}


def small_calls(connection: Connection, name: str) -> None:
    key, value = message((1, name.encode())), b"a small value"
    connection.call(KV + "Put", key + message((2, value)))
    assert value in connection.call(KV + "Range", key)
    assert value in connection.call(KV + "Txn", transaction((1, key)))
    assert value in connection.call(KV + "Txn", transaction((1, key), (2, key + message((2, value)))))
    assert b"revision" in connection.finish(send_json(connection, "put", key=b64(name), value=b64("JSON")))[0]
    assert b64("JSON").encode() in connection.finish(send_json(connection, "range", key=b64(name)))[0]
    lease = message((1, decoded(connection.call(LEASE + "LeaseGrant", message((1, 600))))[2][0]))
    for method in ("LeaseKeepAlive", "LeaseTimeToLive"):
        assert decoded(connection.call(LEASE + method, lease))[3][0] > 0


def begin_large_calls(connection: Connection, begin: Callable[[Connection], int]) -> list[int]:
    streams = []
    for _ in range(LISTS):
        streams.append(begin(connection))
        time.sleep(0.01)  # so that the responses have piled up when the next calls arrive
    return streams


def take_all(connection: Connection, streams: list[int]) -> None:
    for stream in streams:
        answer, trailers = connection.finish(stream)
        assert len(answer) > OBJECTS * OBJECT_BYTES, (answer[:300], trailers)


def behind_windows(member: Member, name: str, begin: Callable[[Connection], int]) -> None:
    """The client takes only the beginning of each large response, until its small calls are done."""
    with Connection.to(member, ROOT, window=65535) as connection:
        streams = begin_large_calls(connection, begin)
        small_calls(connection, name)
        assert not connection.ended.keys() & set(streams), connection.ended
        connection.socket.sendall(b"".join(frame(WINDOW_UPDATE, 0, stream, struct.pack(">I", 1 << 30)) for stream in streams))
        take_all(connection, streams)
    testing.step(f"small calls pass {LISTS} {name}, which arrive afterwards")


def behind_full_socket(member: Member, observer: Connection) -> None:
    """No response can arrive, but the calls take effect."""
    with Connection.to(member, ROOT) as connection:
        streams = begin_large_calls(connection, LARGE_CALLS["lists"])
        for number in range(3):
            key = message((1, b"unread/%d" % number))
            connection.send(KV + "Put", key)
            wait_until("the put takes effect", lambda key=key: 2 in decoded(observer.call(KV + "Range", key)), 30)
        take_all(connection, streams)
    testing.step("puts take effect while the socket is full")


def many_streams(member: Member) -> None:
    with Connection.to(member, ROOT) as connection:
        for first in range(0, WATCHES, 500):
            streams = [connection.begin("/etcdserverpb.Watch/Watch") for _ in range(500)]
            for number, stream in enumerate(streams, first):
                connection.send_data(stream, framed(message((1, message((1, b"watched/%d" % number))))), flags=0)
            for stream in streams:
                response = decoded(connection.receive(stream))
                assert response[3][0] and not response[4][0], response  # created, and not cancelled
        connection.call(KV + "Put", message((1, b"watched/%d" % (WATCHES - 1)), (2, b"the event")))
        assert b"the event" in connection.receive(streams[-1])
        assert not connection.ended, "a watch has ended"
    testing.step(f"a put beside {WATCHES} streams reaches the last of them")


def main() -> None:
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, 1, ["--bcrypt-cost=4"]) as cluster:
        (member,) = cluster.members
        for command in ("user add " + ":".join(ROOT), "user grant-role root root", "auth enable"):
            cluster.etcdctl(*command.split())
        with Connection.to(member, ROOT) as observer, Canary([member], fresh=[b"object/", b"unread/"], login=ROOT):
            for number in range(OBJECTS):
                observer.call(KV + "Put", message((1, b"object/%d" % number), (2, os.urandom(OBJECT_BYTES))))
            for name, begin in LARGE_CALLS.items():
                behind_windows(member, name, begin)
            behind_full_socket(member, observer)
            many_streams(member)


if __name__ == "__main__":
    main()
