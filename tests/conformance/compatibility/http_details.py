"""Raw requests of HTTP/1 get the same responses from kvd and from etcd 3.7, but for the listed differences. /metrics is
compressed for the same clients. Pings of HTTP/2 follow the keep-alive flags."""
import gzip
import os
import socket
import ssl
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, releases, testing
from lib.certificates import TlsCluster
from lib.cluster import Cluster, Implementation

PUT = "POST /v3/kv/put HTTP/1.1\r\nHost: a\r\n"
BODY = '{"key":"YQ=="}'  # 14 bytes. A put without it fails, so the status shows whether the body has arrived.
LENGTH = "Content-Length: 14\r\n"
CHUNKED = PUT + "Transfer-Encoding: chunked\r\n\r\n"
# Follows each request. Its response shows that the server has found the end of the request, and keeps the connection.
NEXT = "GET /livez/none HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
COMPARED = ("Location", "Allow", "Content-Encoding", "Access-Control-Allow-Origin", "Access-Control-Allow-Methods")


def get(target, *fields, method="GET", version="HTTP/1.1"):
    return "\r\n".join([f"{method} {target} {version}", "Host: a", *fields, "", ""])


def put(target):
    return get(target, LENGTH.strip(), method="POST") + BODY


SAME = [
    # Lines and fields.
    "GET /version HTTP/1.0\n\n",
    "GET /version HTTP/1.1\nHost: a\n\n",
    "GET /version HTTP/1.1\r\nHost: a\n\r\n",
    "GET /version HTTP/1.1\nHost: a\r\n\n",
    f"POST /v3/kv/put HTTP/1.1\nhOsT:a\ncontent-LENGTH:\t14 \n\n{BODY}",
    f"{PUT}Content-Length:\r\n 14\r\n\r\n{BODY}",
    put("/v3/kv/put") + "\r\n",
    "GET /version HTTP/1.1\r\n Host: a\r\n\r\n",
    *(get("/version", field) for field in ("A:", "A: b\r\n\tc", "A: \xe4", "A : b", "A b: c", ": b", "A", "A: b\rc", "A: \0",
                                           "A: \x7f", "\xe4: b", "A_b.c~: d", "A: " + 30_000 * "b")),
    # Host.
    "GET /version HTTP/1.1\r\n\r\n",
    "GET http://a/version HTTP/1.1\r\n\r\n",
    "GET /version HTTP/1.0\r\nHost: a\r\nHost: a\r\n\r\n",
    get("/version", "Host: a"),
    *(f"GET /version HTTP/1.1\r\nHost: {host}\r\n\r\n" for host in ("", "a:1", "b", "a b", "a/b", "u@a", "[::1]:1", "\xe4")),
    # Versions and connections.
    *(get("/version", *fields, version=version) for version in ("HTTP/1.0", "HTTP/1.1", "HTTP/1.2")
      for fields in ([], ["Connection: Keep-Alive"], ["Connection: TE, CLOSE"], ["Connection: closed"])),
    get("/version", "Connection: Upgrade, HTTP2-Settings", "Upgrade: h2c", "HTTP2-Settings: AAMAAABk"),
    *(get("/version") + get("/version", version=version)
      for version in ("HTTP/2.0", "HTTP/0.9", "HTTP/1", "http/1.1", "HTTP/1.10")),
    get("/version") + "GET  /version HTTP/1.1\r\nHost: a\r\n\r\n",
    get("/version") + "GET /version\r\n",
    # Methods.
    *(get(path, method=method) for method in ("OPTIONS", "POST", "DELETE", "get", "M-SEARCH", "G(T")
      for path in ("/version", "/health", "/readyz", "/metrics", "/nothing", "*")),
    *(get(path, method="HEAD") for path in ("/metrics", "/nothing", "/v3/kv/range", "//health")),
    get("/v3/kv/range"),
    get("a:80", method="CONNECT"),
    get("//version", method="OPTIONS"),
    # Paths.
    *map(get, ("/", "//", "//version", "/version/", "/version//", "/./version", "/a/../version", "/../version", "/version/.",
               "/version/..", "/a//b/", "//health?serializable=true&x=%20", "/v3", "/v3?a=b", "/v3/", "/VERSION", "/version?",
               "/version#a", "/version;a", "/%76ersion", "/livez%2Fserializable_read", "/livez/serializable%5fread",
               "/%2e/version", "/a/%2e%2e/version", "/%2Fversion", "/%", "/%zz", "/%0", "/version?%zz", "/version%00", "/a\x01",
               "/\xe4", "version", "?a", "/v2/keys/a", "/v2/keys//a")),
    *map(put, ("/v3beta/kv/put", "/v3/kv/put/", "/v3//kv/put", "//v3/kv/put", "/v3/kv/%70ut", "/v3/kv%2Fput", "/v3%2Fkv/put",
               "/v3/kv/put?a=b", "http://a/v3/kv/put")),
    # Whole URLs. Their host counts for --host-whitelist.
    *map(get, ("http://a/version", "HTTPS://u:p@a:1/version?x", "http://b/version", "http://a", "http://a?x=/version",
               "http://a//version", "http:///version", "http:/version", "http:version",
               "http://a:x/version", "http://[::1/version", "://a/version")),
    "GET http://a/version HTTP/1.1\r\nHost: b\r\n\r\n",
    # Expect.
    *(f"{PUT}Expect: {value}\r\n{LENGTH}\r\n{BODY}"
      for value in ("100-continue", "100-CONTINUE", "a, 100-continue", "", "a", "100-continued")),
    f"{PUT}Expect: 100-continue\r\nContent-Length: 0\r\n\r\n",
    f"POST /v3/kv/put HTTP/1.0\r\nHost: a\r\nExpect: 100-continue\r\n{LENGTH}\r\n{BODY}",
    f"{PUT}Expect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\ne\r\n{BODY}\r\n0\r\n\r\n",
    # The length of the body.
    *(f"{PUT}Content-Length: {value}\r\n\r\n{BODY}" for value in (
        "014", "14\r\nContent-Length: 14", "14\r\nContent-Length: 15", "14\r\nContent-Length: 014", "14, 14", "+14", "-14",
        "0xe", "", "1 4", "9223372036854775808")),
    get("/version", "Content-Length: 3") + "abc",
    *(f"{PUT}Transfer-Encoding: {value}\r\n\r\ne\r\n{BODY}\r\n0\r\n\r\n" for value in (
        "CHUNKED", "identity", "gzip, chunked", "chunked, chunked", "", "chunked\r\nTransfer-Encoding: chunked",
        "chunked\r\nContent-Length: x", "chunked\r\nTrailer: A", "chunked\r\nTrailer: A, content-length")),
    f"POST /v3/kv/put HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n{LENGTH}\r\n{BODY}",
    # Chunks.
    *(f"{CHUNKED}{size}\r\n{BODY}\r\n0\r\n\r\n" for size in (
        "E", "e ", "e\t", "e;a", 'e;a="b;c"', "000000000000000e", "0000000000000000e", " e", "e ;a", "e a", "0xe", "+e", "",
        "e\r", "e;a\rb", "e;" + 5000 * "a")),
    f"{CHUNKED}e\n{BODY}\r\n0\r\n\r\n",
    f"{CHUNKED}e;a\n{BODY}\r\n0\r\n\r\n",
    *(f"{CHUNKED}1\r\n{BODY[0]}{end}d\r\n{BODY[1:]}\r\n0\r\n\r\n" for end in ("\r\n", "\n", "\r", "", "a\r\n")),
    *(f"{CHUNKED}e\r\n{BODY}\r\n{last}\r\n" for last in ("00;a\r\n", "0\r\nA: b\r\n", "0\r\nA: b\r\n c\r\nHost: b\r\n")),
    # Compression.
    *(get("/metrics", "Accept-Encoding: " + value) for value in (
        "gzip", "", "identity", "*", "br", "deflate, gzip, br", "gzip;q=0", "gzip;q=0.0", "gzip; q=0.001",
        "gzip;q=1.0, identity; q=0.5, *;q=0", "gzip;q=0.5, identity", "identity, gzip", "identity;q=0, gzip", "identity;q=0",
        "*;q=0.5, gzip", "*;q=0", "GZIP", "x-gzip", "gzip;q=x", "br\r\nAccept-Encoding: gzip")),
]

# Requests with the statuses of etcd and of kvd. docs/api-differences.md has the reasons.
DIFFERENT = [
    (get("/health", method="HEAD"), [405, 404], [200, 404]),
    (get("/version", "A: " + 70_000 * "b"), [200, 404], [431]),
    (get("/version") + "\r\n", [200, 400], [200, 404]),
    (f"{PUT}Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\ne\r\n{BODY}\r\n0\r\n\r\n", [200, 404], [200]),
    (f"{CHUNKED}e\r\n{BODY}\r\n0\n\n", [200], [400]),
    (f"{CHUNKED}e\r\n{BODY}\r\n0\r\nno field\r\n\r\n", [200], [400]),
]


def read_body(stream, fields):
    if "Content-Length" in fields:
        return stream.read(int(fields["Content-Length"]))
    if "Transfer-Encoding" not in fields:
        return stream.read()
    body = b""
    while size := int(stream.readline(), 16):
        body += stream.read(size + 2)[:-2]
    while stream.readline().strip():
        pass
    return body


def exchange(port, request):
    """(version, status, compared fields) of each response until the server closes. Names of fields keep their case."""
    responses = []
    with socket.create_connection(("127.0.0.1", port), timeout=30) as client, client.makefile("rb") as stream:
        client.sendall((request + NEXT).encode("latin-1"))
        try:
            while line := stream.readline():
                version, status = line.decode().split()[:2]
                fields = dict(field.decode().strip().split(": ", 1) for field in iter(stream.readline, b"\r\n"))
                if status != "100" and (responses or not request.startswith("HEAD")):
                    body = read_body(stream, fields)
                    assert "Content-Encoding" not in fields or b"\netcd_server_has_leader 1\n" in gzip.decompress(body)
                # Go refuses some malformed requests before it adds these fields, and some after.
                compared = {name: fields[name] for name in COMPARED if name in fields and status != "400"}
                responses.append((version, int(status), compared))
        except ConnectionResetError:
            pass  # the server has closed without reading NEXT
    return responses


def raw_requests(args):
    flags = ["--host-whitelist=a,test,127.0.0.1", "--cors=*"]
    etcd = Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))
    with Cluster(etcd, 1, flags) as theirs, Cluster(args.implementation, 1, flags) as ours:
        ports = [cluster.members[0].client_port for cluster in (theirs, ours)]
        wrong = []
        for request in SAME:
            expected, found = (exchange(port, request) for port in ports)
            if expected != found or not found:
                wrong.append(f"{request[:200]!r}\n  etcd: {expected}\n  kvd:  {found}")
        for request, *expected in DIFFERENT:
            found = [[status for _, status, _ in exchange(port, request)] for port in ports]
            if expected != found:
                wrong.append(f"{request[:200]!r}\n  etcd and kvd: {found}, not {expected}")
        assert not wrong, "\n".join(wrong)
        testing.step(f"{len(SAME)} requests get the same responses, and {len(DIFFERENT)} the listed ones")
        # etcd escapes these twice. Unescaped, a browser would take "/\\b" for another server.
        assert exchange(ports[1], get("//\\b%20\xe4"))[0][2]["Location"] == "/%5Cb%20%E4"

        with socket.create_connection(("127.0.0.1", ours.members[0].peer_port), timeout=30) as client:
            client.sendall(b"GET /version HTTP/1.0\n\n")
            assert b" 200 OK" in client.recv(100), "the peer port takes bare LFs too"
        with http2.Connection(ports[1]) as client:
            stream = client.begin("/v3/kv/put", ("expect", "100-Continue"))
            with client.socket.makefile("rb") as frames:
                while (head := frames.read(9))[3] != http2.HEADERS:
                    frames.read(int.from_bytes(head[:3], "big"))
                assert frames.read(head[2]).endswith(b"\x82\x08\x01"), "100, in the Huffman code of HPACK"
            client.send_data(stream, BODY.encode())
            assert b'"revision"' in client.finish(stream)[0]
        for port in ports:
            with http2.Connection(port) as client:
                stream = client.begin("/etcdserverpb.KV/Put", ("content-type", "application/grpc"), ("grpc-timeout", "0n"))
                client.send_data(stream, b"\0\0\0\0\6" + http2.message((1, b"late")))
                assert client.finish(stream)[0] == b""
                assert b"late" not in client.call("/etcdserverpb.KV/Range", http2.message((1, b"late")))
        testing.step("HTTP/2 has Expect too, and a call without time left has no effect")


class Pinger:
    """An HTTP/2 connection without calls."""

    def __init__(self, member, context=None):
        self.socket = socket.create_connection(("127.0.0.1", member.client_port), timeout=30)
        if context:
            context.set_alpn_protocols(["h2"])
            self.socket = context.wrap_socket(self.socket)
        self.stream = self.socket.makefile("rb")
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + http2.frame(http2.SETTINGS, 0, 0))

    def next(self):
        """What the server sends next: "ping", which is acknowledged, "ack", or the reason of a GOAWAY."""
        while head := self.stream.read(9):
            payload = self.stream.read(int.from_bytes(head[:3], "big"))
            if head[3] == http2.GOAWAY:
                return payload[8:].decode()
            if head[3] == http2.PING and head[4] & http2.ACK:
                return "ack"
            if head[3] == http2.PING:
                self.socket.sendall(http2.frame(http2.PING, http2.ACK, 0, payload))
                return "ping"
        return "closed"

    def ping(self, pause):
        """The first thing other than an acknowledgement that six pings bring."""
        for _ in range(6):
            time.sleep(pause)
            self.socket.sendall(http2.frame(http2.PING, 0, 0, b"12345678"))
            if (found := self.next()) != "ack":
                return found
        return None


def pings(args):
    fast = ["--heartbeat-interval=10", "--election-timeout=100"]
    for flags, pause, expected in (
            (["--grpc-keepalive-interval=0"], 0, "too_many_pings"),
            (["--grpc-keepalive-min-time=1us", "--grpc-keepalive-interval=0"], 0.02, None),
            (["--grpc-keepalive-min-time=1us", "--grpc-keepalive-permit-without-stream=false"], 0.02, "too_many_pings")):
        with Cluster(args.implementation, 1, fast + flags) as cluster:
            assert (found := Pinger(cluster.members[0]).ping(pause)) == expected, (flags, found)
    with TlsCluster([args.implementation], [*fast, "--auto-tls", "--peer-auto-tls"]) as cluster:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        assert Pinger(cluster.members[0], context).ping(0) is None, "as in etcd, there is no limit under TLS"
    testing.step("the pings of clients are limited as the flags say")

    every_second = [*fast, "--grpc-keepalive-interval=1s"]
    with (Cluster(args.implementation, 1, [*every_second, "--grpc-keepalive-timeout=0"]) as off,
          Cluster(args.implementation, 1, [*every_second, "--grpc-keepalive-timeout=1h"]) as on):
        quiet, pinged = Pinger(off.members[0]), Pinger(on.members[0])
        assert [pinged.next(), pinged.next()] == ["ping", "ping"], "the second ping does not wait for the timeout"
        quiet.socket.sendall(http2.frame(http2.PING, 0, 0, b"12345678"))
        assert quiet.next() == "ack", "a timeout of 0 turns the pings off"
    testing.step("the server pings at its interval, or not at all")


def main():
    args = testing.arguments(__doc__)
    raw_requests(args)
    pings(args)


if __name__ == "__main__":
    main()
