"""Many clients in one thread, which all send the same calls at once. They speak gRPC, JSON over HTTP/2 or HTTP/1.1, or JSON
over a WebSocket, with or without TLS. No package is needed."""
import collections
import dataclasses
import selectors
import socket
import ssl
import struct
import time
from collections.abc import Iterator
from typing import Self

from lib import http2
from lib.http2 import frame, literal

PROTOCOLS = ("gRPC", "JSON over HTTP/2", "JSON over HTTP/1.1", "WebSocket")
# "window" and "part" keep the flow control of HTTP/2 closed, at once or after 64 KiB of each response.
READERS = ("all", "nothing", "window", "part")
OPEN_WINDOW = 2**31 - 1
# Of a response, in the blocks that the server sends without a table: the status 200, and grpc-status 0.
HTTP_OK, GRPC_OK = b"\x88", b"\x010"


@dataclasses.dataclass(frozen=True)
class Call:
    method: str
    message: bytes
    path: str  # of the JSON gateway
    json: bytes
    stays_open: bool = False  # as a watch does
    timeout_ms: int = 0  # 0: none
    is_reset: bool = False  # over HTTP/2, the client cancels it right after its request


class Client:
    """`ends` counts how the calls have ended. It is for HTTP/2 only."""

    def __init__(self, port: int, tls: ssl.SSLContext | None, protocol: str, reads: str, ends: collections.Counter[str]) -> None:
        self.protocol, self.reads, self.ends = protocol, reads, ends
        self.is_http2 = protocol in PROTOCOLS[:2]
        self.socket = socket.socket()
        self.socket.settimeout(30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        # Otherwise the kernel would take megabytes for each client that does not read.
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 20 if reads == "all" else 4096)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 16)
        self.socket.connect(("127.0.0.1", port))
        if tls:
            tls.set_alpn_protocols(["h2" if self.is_http2 else "http/1.1"])
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        self.unread = b""
        self.unsent = memoryview(b"")
        self.replies = b""  # frames that go before the next request
        self.requests: Iterator[bytes | None] = iter(())
        self.room = 65535  # of the server's window for the connection. That of a stream takes a whole request.
        self.refused: set[int] = set()
        self.received_bytes = 0
        self.is_open = True
        if self.is_http2:
            window = {"window": 0, "part": 65535}.get(reads, OPEN_WINDOW)
            settings = struct.pack(">HIHI", http2.HEADER_TABLE_SIZE, 0, http2.INITIAL_WINDOW_SIZE, window)
            self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(http2.SETTINGS, 0, 0, settings) +
                                frame(http2.WINDOW_UPDATE, 0, 0, struct.pack(">I", OPEN_WINDOW - 65535)))
            while self.room == 65535:
                assert self.receive(), "the server has closed a new connection"
        self.socket.setblocking(False)

    def begin(self, call: Call, count: int) -> None:
        timeout = [("grpc-timeout", f"{call.timeout_ms}m")] if call.timeout_ms else []
        lines = "".join(f"{name}: {value}\r\n" for name, value in [("Host", "127.0.0.1"), *timeout])
        if self.is_http2:
            self.requests = self.streams(call, count, timeout)
        elif self.protocol == "WebSocket":
            head = (f"GET {call.path} HTTP/1.1\r\n{lines}Connection: Upgrade\r\nUpgrade: websocket\r\n"
                    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n")
            size = len(call.json)
            length = (bytes([0x80 | size]) if size < 126 else b"\xfe" + struct.pack(">H", size) if size < 1 << 16
                      else b"\xff" + struct.pack(">Q", size))
            self.requests = iter((head.encode() + b"\x81" + length + bytes(4), call.json))  # a mask that changes nothing
        else:
            head = f"POST {call.path} HTTP/1.1\r\n{lines}Content-Length: {len(call.json)}\r\n\r\n"
            self.requests = (part for _ in range(count) for part in (head.encode(), call.json))

    def streams(self, call: Call, count: int, fields: list[tuple[str, str]]) -> Iterator[bytes | None]:
        """The frames of the calls, some at a time. None while the server's window is closed."""
        is_grpc = self.protocol == "gRPC"
        head = b"".join(literal(*field) for field in (
            (":method", "POST"), (":scheme", "http"), (":path", call.method if is_grpc else call.path),
            (":authority", "127.0.0.1"), ("content-type", "application/grpc" if is_grpc else "application/json"), *fields))
        body, frames = memoryview(http2.framed(call.message) if is_grpc else call.json), b""
        for stream in range(1, 2 * count, 2):
            frames += frame(http2.HEADERS, http2.END_HEADERS, stream, head)
            for at in range(0, len(body), http2.FRAME_BYTES):
                part = body[at:at + http2.FRAME_BYTES]
                if len(frames) >= http2.FRAME_BYTES or self.room < len(part):
                    yield frames
                    frames = b""
                while self.room < len(part):
                    yield None
                if stream in self.refused:
                    break
                self.room -= len(part)
                is_last = at + len(part) == len(body) and not call.stays_open
                frames += frame(http2.DATA, http2.END_STREAM if is_last else 0, stream, bytes(part))
            if call.is_reset:
                frames += frame(http2.RST_STREAM, 0, stream, http2.CANCEL)
        yield frames

    def send(self) -> bool:
        """Sends a little. False if there is nothing to send now."""
        if not self.unsent:
            self.unsent, self.replies = memoryview(self.replies or next(self.requests, None) or b""), b""
        if not self.unsent:
            return False
        self.unsent = self.unsent[self.socket.send(self.unsent[:1 << 16]):]
        return True

    def receive(self) -> bool:
        """False at the end of the connection."""
        data = self.socket.recv(1 << 18)
        self.received_bytes += len(data)
        if self.is_http2:
            self.unread += data
            at = 0
            while (end := at + 9 + int.from_bytes(self.unread[at:at + 3], "big")) <= len(self.unread):
                kind, flags, stream = struct.unpack_from(">BBI", self.unread, at + 3)
                self.on_frame(kind, flags, stream, b"" if kind == http2.DATA else self.unread[at + 9:end])
                at = end
            self.unread = self.unread[at:]
        return bool(data)

    def on_frame(self, kind: int, flags: int, stream: int, payload: bytes) -> None:
        if kind in (http2.SETTINGS, http2.PING) and not flags & http2.ACK:
            self.replies += frame(kind, http2.ACK, 0, payload if kind == http2.PING else b"")
        elif kind == http2.WINDOW_UPDATE and stream == 0:
            self.room += int.from_bytes(payload, "big")
        elif kind == http2.HEADERS and self.protocol != "gRPC" and HTTP_OK not in payload[:2]:
            self.refused.add(stream)
        if kind in (http2.DATA, http2.HEADERS) and flags & http2.END_STREAM:
            if self.protocol == "gRPC" and not payload.endswith(GRPC_OK):
                self.refused.add(stream)
            self.ends["failed" if stream in self.refused else "ok"] += 1


class Crowd:
    """`reads` is one of READERS."""

    def __init__(self, port: int, connections: int, protocol: str, reads: str, tls: ssl.SSLContext | None = None) -> None:
        self.ends: collections.Counter[str] = collections.Counter()
        self.clients = [Client(port, tls, protocol, reads, self.ends) for _ in range(connections)]
        self.selector = selectors.DefaultSelector()
        self.reading = 0 if reads == "nothing" else selectors.EVENT_READ

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.selector.close()
        for client in self.clients:
            client.socket.close()

    def begin(self, call: Call, count: int) -> None:
        """Each client makes the call `count` times, or once over a WebSocket."""
        for client in self.clients:
            client.begin(call, count)
            is_read = client.is_http2 or client.reads == "all"
            self.selector.register(client.socket, selectors.EVENT_WRITE | (self.reading if is_read else 0), client)

    def send_ahead(self, seconds: float) -> None:
        """Sends what the sockets take, and reads nothing."""
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            writable = [key for key, events in self.selector.select(0) if events & selectors.EVENT_WRITE]
            if not writable:
                return
            for key in writable:
                self.serve(key, selectors.EVENT_WRITE)

    def run(self, seconds: float, until_ends: int | None = None) -> None:
        end = time.monotonic() + seconds
        while time.monotonic() < end and self.ends.total() != until_ends:
            for key, events in self.selector.select(0.05):
                self.serve(key, events)

    def serve(self, key: selectors.SelectorKey, events: int) -> None:
        client, wanted = key.data, key.events | selectors.EVENT_WRITE
        try:
            if events & selectors.EVENT_READ and not client.receive():
                raise ConnectionError
            if not client.send():
                wanted &= ~selectors.EVENT_WRITE
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            pass
        except OSError:
            client.is_open, wanted = False, 0
        if not wanted:
            self.selector.unregister(key.fileobj)
        elif wanted != key.events:
            self.selector.modify(key.fileobj, wanted, client)

    def closed(self) -> int:
        """How many connections the server has closed, as far as their clients have noticed."""
        return sum(not client.is_open for client in self.clients)

    def received_bytes(self) -> int:
        return sum(client.received_bytes for client in self.clients)
