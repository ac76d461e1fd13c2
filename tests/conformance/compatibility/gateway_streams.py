"""The two-way streams of the JSON gateway. A real WebSocket client gets the same messages from kvd as from etcd 3.7. Streams
over plain HTTP are served while their request arrives. Logins and origins count, and no client takes unbounded memory."""
import contextlib
import http.client
import json
import os
import re
import signal
import socket
import struct
import sys
import time

import websocket

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, metrics, testing
from lib.calls import b64, call, log_in
from lib.cluster import Cluster, Implementation, wait_until
from lib.releases import program

MIB = 1 << 20
MOST_GROWTH = 100 * MIB


class Client:
    def __init__(self, member, path, **options):
        self.socket = websocket.create_connection(f"ws://{member.endpoint}{path}", timeout=60, **options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.shutdown()

    def send(self, message):
        self.socket.send(json.dumps(message))

    def read(self):
        """Some clients cannot join fragments, so a message must be one frame."""
        frame = self.socket.recv_frame()
        assert frame.opcode == websocket.ABNF.OPCODE_TEXT and frame.fin, frame
        return json.loads(frame.data)

    def ask(self, message):
        self.send(message)
        return self.read()

    def close_code(self):
        frame = self.socket.recv_frame()
        assert frame.opcode == websocket.ABNF.OPCODE_CLOSE, frame
        return int.from_bytes(frame.data[:2], "big")


def must(member, path, body, token=None):
    status, answer = call(member, path, body, token)
    assert status == 200, (path, status, answer)
    return answer


def put(member, key, value):
    """Not as JSON, because a thread of low priority reads long texts."""
    with http2.Connection(member.client_port) as connection:
        connection.call("/etcdserverpb.KV/Put", http2.message((1, key.encode()), (2, value.encode())))


def create(key, **more):
    return {"create_request": {"key": b64(key), **more}}


def conversation(member):
    """All messages that a server sends in it."""
    with Client(member, "/v3/watch") as client:
        yield client.ask(create("a", watch_id=1, prev_kv=True))
        for value in ("<1>", "x" * 1_000_000):
            put(member, "a", value)
            yield client.read()
        yield client.ask({"progress_request": {}})
        yield client.ask(create("a", watch_id=1))
        yield client.ask({"cancel_request": {"watch_id": 1}})
        client.socket.ping("hello")
        yield client.socket.recv_frame().data.decode()
        # A request in fragments, in two messages, with another one, and as a binary message.
        text = json.dumps(create('}"\\', watch_id=2, unknown='}\\"{'))
        client.socket.send_frame(websocket.ABNF.create_frame(text[:25], websocket.ABNF.OPCODE_TEXT, fin=0))
        client.socket.send_frame(websocket.ABNF.create_frame(text[25:], websocket.ABNF.OPCODE_CONT))
        yield client.read()
        client.socket.send('{"cancel_request":')
        client.socket.send('{"watch_id":2}}')
        yield client.read()
        client.socket.send_binary((json.dumps(create("b", watch_id=3)) + json.dumps(create("c" * 100_000, watch_id=4))).encode())
        yield from (client.read(), client.read())
        client.socket.send_close()
        yield client.close_code()
    must(member, "lease/grant", {"ID": 7, "TTL": 600})
    with Client(member, "/v3beta/lease/keepalive") as client:
        yield from (client.ask({"ID": lease}) for lease in (7, 8, 7))
    with Client(member, "/v3/nothing") as client:
        yield client.read()
    for path, body in (("user/add", {"name": "root", "password": "pw"}), ("role/add", {"name": "root"}),
                       ("user/grant", {"user": "root", "role": "root"}), ("enable", {})):
        must(member, f"auth/{path}", body)
    token = log_in(member, "root", "pw")
    for login in ({}, {"subprotocols": ["Bearer", token]}, {"subprotocols": ["Bearer", "forged.1"]},
                  {"cookie": f"other=1; token={token}"}):
        with Client(member, "/v3/watch", **login) as client:
            yield client.ask(create("a"))
    must(member, "auth/disable", {}, token)


def like_etcd(kvd):
    def comparable(member):
        return [re.sub(r'"(cluster_id|member_id|raft_term)": "\d+"', r"\1", json.dumps(message, sort_keys=True))
                for message in conversation(member)]

    with Cluster(Implementation("etcd", binary=program("3.7", "etcd", build=False)), 1, ["--bcrypt-cost=4"]) as etcd:
        theirs = comparable(etcd.members[0])
    for one, other in zip(comparable(kvd), theirs, strict=True):
        assert one == other, f"\nkvd:  {one[:500]}\netcd: {other[:500]}"


def one_request(member):
    """etcd 3.7 never responds to these, because it waits for the end of the request."""
    leader = must(member, "election/campaign", {"name": b64("e"), "lease": 7, "value": b64("v")})["leader"]
    with Client(member, "/v3/election/observe") as client:
        assert client.ask({"name": b64("e")})["result"]["kv"]["value"] == b64("v")
        must(member, "election/proclaim", {"leader": leader, "value": b64("w")})
        assert client.read()["result"]["kv"]["value"] == b64("w")
    for i in range(7):
        put(member, f"long/{i}", "x" * 1_000_000)
    with Client(member, "/v3/kv/range") as client:
        client.send({"key": b64("long/"), "range_end": b64("long0")})
        frames = [client.socket.recv_frame() for _ in range(2)]
        assert [frame.fin for frame in frames] == [0, 1]
        assert len(json.loads(b"".join(frame.data for frame in frames))["kvs"]) == 7
        assert client.close_code() == 1000


def chunk(text):
    return b"%x\r\n%s\r\n" % (len(text), text)


def begin_chunks(member, path):
    connection = http.client.HTTPConnection("127.0.0.1", member.client_port, timeout=60)
    connection.request("POST", path, headers={"Transfer-Encoding": "chunked"})
    return connection


def plain_http(member):
    with contextlib.closing(begin_chunks(member, "/v3/lease/keepalive")) as connection:
        connection.send(chunk(b'{"ID"') + chunk(b":7}"))
        response = connection.getresponse()
        assert json.loads(response.readline())["result"]["TTL"] == "600"
        connection.send(chunk(b'{"ID":8}'))
        assert json.loads(response.readline())["result"]["ID"] == "8"
        connection.send(chunk(b""))
        assert response.read() == b""
        connection.request("GET", "/version")
        assert connection.getresponse().status == 200
    for bad, why in ((chunk(b"{") + chunk(b""), "unexpected EOF"), (b"no chunk\r\n", "chunk")):
        with contextlib.closing(begin_chunks(member, "/v3/watch")) as connection:
            connection.send(bad)
            response = connection.getresponse()
            assert response.status == 400 and why in json.load(response)["error"]["message"]
    with http2.Connection(member.client_port) as connection:
        stream = connection.begin("/v3/lease/keepalive", ("content-type", "application/json"))
        # Together they exceed the window of the stream, and the limit of a request.
        for count in range(1, 13):
            connection.send_data(stream, b'{"ID":7,"other":"%s"}' % (b"x" * 400_000), flags=0)
            while connection.answers.get(stream, b"").count(b"\n") < count:
                connection.read_frame()
        connection.send_data(stream, b" ")
        assert connection.finish(stream)[0].count(b'"TTL":"600"') == 12


def refusal_of(member, **options):
    try:
        with Client(member, "/v3/watch", **options):
            return None
    except websocket.WebSocketBadStatusException as refused:
        return refused.status_code


def bad_input(member):
    for text, why in (("nonsense", "invalid character"), ('{"create_request":5}', "proto:"), ("[]", "proto:"),
                      (json.dumps(create("k" * 2_200_000)), "larger than max")):
        with Client(member, "/v3/watch") as client:
            client.socket.send(text)
            assert why in client.read()["error"]["message"]
            assert client.close_code() == 1000
    with Client(member, "/v3/watch") as client:
        client.socket.sock.sendall(b"\x81\x02{}")  # without a mask
        assert client.close_code() == 1002
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", member.client_port, timeout=60)) as connection:
        connection.request("GET", "/v3/watch", headers={"Connection": "Upgrade", "Upgrade": "websocket"})
        response = connection.getresponse()
        assert response.status == 400 and "Sec-WebSocket-Key" in json.load(response)["message"]


def push(link, data, times):
    """Sends until the server takes no more or closes the connection. Returns the number of times."""
    link.settimeout(1)
    for done in range(times):
        try:
            link.sendall(data)
        except OSError:
            return done
    return times


def masked_head(first_byte, length):
    """With a mask of zeros."""
    return struct.pack(">BBQI", first_byte, 0xFF, length, 0)


def await_no_watchers(member):
    wait_until("the watches have ended", lambda: metrics.scrape(member)["etcd_debugging_mvcc_watcher_total"].value() == 0, 60)


def bounded_memory(member):
    before = member.memory_bytes()
    with Client(member, "/v3/watch") as client:
        client.socket.sock.sendall(masked_head(0x81, 1 << 60))
        assert client.close_code() == 1009
    with Client(member, "/v3/watch") as client:
        client.socket.send('{"never ends":[')
        client.socket.sock.sendall((masked_head(0x81, MIB) + b"1," * (MIB // 2)) * 4)
        assert f"more than {4 * MIB} bytes" in client.read()["error"]["message"]
    with Client(member, "/v3/watch") as client:
        assert push(client.socket.sock, (b"\x89\xfd\0\0\0\0" + b"p" * 125) * 8000, 300) < 300, "all pings were read"
        assert member.memory_bytes() - before < MOST_GROWTH
    # Fifty watches get each value, and the client reads none of the 270 MB.
    with Client(member, "/v3/watch", sockopt=[(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)]) as client:
        for _ in range(50):
            client.ask(create("unread"))
        for _ in range(40):
            put(member, "unread", "x" * 100_000)
        assert push(client.socket.sock, masked_head(0x81, 23 * 40_000) + b'{"progress_request":{}}' * 40_000, 300) < 300
        growth = member.memory_bytes() - before
        assert growth < MOST_GROWTH, growth
    await_no_watchers(member)
    print(f"the member has grown by {growth // MIB} MiB")


def origins(args):
    with Cluster(args.implementation, 1, ["--cors=http://page.example:8080", "--host-whitelist=127.0.0.1"]) as cluster:
        (member,) = cluster.members
        for allowed in ({"origin": "http://page.example:8080"}, {"origin": member.client_url}, {"suppress_origin": True}):
            assert refusal_of(member, **allowed) is None, allowed
        assert refusal_of(member, origin="http://other.example") == 403
        assert refusal_of(member, host="other.example") == 421
        wait_until("the log names the origin", lambda: "http://other.example" in member.log(), 30)


def logins(member):
    must(member, "auth/enable", {})
    token = log_in(member, "root", "pw")
    for login, is_served in (({"header": [f"Authorization: {token}"]}, True),
                             ({"cookie": f"token={token}", "origin": "http://other.example"}, False)):
        with Client(member, "/v3/watch", **login) as client:
            assert ("canceled" not in client.ask(create("a"))["result"]) == is_served, login
    must(member, "auth/disable", {}, token)


def orderly_stop(member):
    with Client(member, "/v3/watch") as watch, Client(member, "/v3/lease/keepalive") as renewal, \
            Client(member, "/v3/election/observe") as silent:
        watch.ask(create("a"))
        renewal.ask({"ID": 7})
        assert member.stop(60) in (0, -signal.SIGTERM)
        for client in (watch, renewal):
            assert client.read()["error"]["code"] == 14
        assert [client.close_code() for client in (watch, renewal, silent)] == [1000] * 3


def progress_header(member):
    def watch(connection, headers):
        connection.request("POST", "/v3/watch", json.dumps({"create_request": {"key": b64("quiet")}}), headers)
        return connection.getresponse()

    for interval, status in (("100m", 200), ("99m", 400), ("61S", 400), ("soon", 400), (None, 200)):
        with contextlib.closing(http.client.HTTPConnection(member.endpoint, timeout=60)) as connection:
            response = watch(connection, {"Kvd-Progress-Interval": interval} if interval else {})
            assert response.status == status, (interval, response.read())
            assert response.getheader("X-Accel-Buffering") == ("no" if interval == "100m" else None), interval
            if interval == "100m":
                revision = call(member, "kv/put", {"key": b64("beside")})[1]["header"]["revision"]
                assert any(json.loads(response.readline())["result"]["header"]["revision"] == revision for _ in range(300))


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, 1, ["--bcrypt-cost=4"]) as cluster, Client(cluster.members[0], "/v3/watch") as late:
        late.socket.send('{"create_request":')
        begun = time.monotonic()
        for part in (like_etcd, one_request, plain_http, progress_header, bad_input, bounded_memory, logins):
            part(cluster.members[0])
            testing.step(part.__name__)
        origins(args)
        assert "did not arrive in time" in late.read()["error"]["message"] and time.monotonic() - begun > 9
        orderly_stop(cluster.members[0])
        testing.step("origins, a request that is never completed, and an orderly stop")


if __name__ == "__main__":
    main()
