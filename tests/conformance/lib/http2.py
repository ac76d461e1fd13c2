"""gRPC calls on a connection whose every frame the test decides: for clients that do not read, send very many calls
at once, or leave. Plaintext; no package is needed."""
import collections
import socket
import struct

DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = 0, 1, 3, 4, 6, 7, 8, 9
END_STREAM = ACK = 1
END_HEADERS = 4
FRAME_BYTES = 16384
HEADER_TABLE_SIZE, INITIAL_WINDOW_SIZE = 1, 4
RESOURCE_EXHAUSTED = b"\x018"  # the value of grpc-status, with its length, in a header block
REFUSED_STREAM, CANCEL = struct.pack(">I", 7), struct.pack(">I", 8)  # payloads of RST_STREAM


class GoAway(ConnectionError):
    pass


def varint(n):
    n &= 2**64 - 1
    out = b""
    while n >= 0x80:
        out += bytes([n & 0x7F | 0x80])
        n >>= 7
    return out + bytes([n])


def message(*fields):
    """message((1, 5), (2, b"bytes")): an encoded protobuf message."""
    out = b""
    for number, value in fields:
        if isinstance(value, int):
            out += varint(number << 3) + varint(value)
        else:
            out += varint(number << 3 | 2) + varint(len(value)) + value
    return out


def decoded(data):
    """The values of an encoded message by field number, in lists. An absent field is [0]. Only for varints and bytes."""
    def take_varint():
        nonlocal at
        value = shift = 0
        while True:
            byte, at = data[at], at + 1
            value, shift = value | (byte & 0x7F) << shift, shift + 7
            if byte < 0x80:
                return value - (value >> 63 << 64)

    found, at = {}, 0
    while at < len(data):
        tag, value = take_varint(), take_varint()
        if tag & 7 == 2:
            value, at = data[at:at + value], at + value
        found.setdefault(tag >> 3, []).append(value)
    return collections.defaultdict(lambda: [0], found)


def framed(request):
    return b"\0" + struct.pack(">I", len(request)) + request


def frame(kind, flags, stream, payload=b""):
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def literal(name, value):
    """A header field without compression; the name is shorter than 127 bytes."""
    length = bytes([len(value)]) if len(value) < 127 else b"\x7f" + varint(len(value) - 127)
    return bytes([0, len(name)]) + name.encode() + length + value.encode()


def login_call(user, password):
    return "/etcdserverpb.Auth/Authenticate", message((1, user.encode()), (2, password.encode()))


class Connection:
    """`window` is how much the server may send of each answer; 0: nothing, ever."""

    def __init__(self, port, window=2**31 - 1, host="127.0.0.1", timeout=30, tls=None):
        self.window = window
        self.token = None
        self.last_stream = 2**31 - 1  # the last one that the server may process, by its GOAWAY
        self.refused = set()
        self.next_stream = 1
        self.buffer = b""
        self.answers = {}  # stream -> bytes of its messages so far
        self.ended = {}  # stream -> the block of its last headers
        self.first_room = 65535  # what the server takes of each request before it renews the window
        self.room = {0: 65535}  # stream -> what the server takes now; 0: on all streams together
        self.socket = socket.create_connection((host, port), timeout=timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            tls.set_alpn_protocols(["h2"])
            self.socket = tls.wrap_socket(self.socket, server_hostname=host)
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" +
                            # Without a table every header is spelled out.
                            frame(SETTINGS, 0, 0, struct.pack(">HIHI", HEADER_TABLE_SIZE, 0, INITIAL_WINDOW_SIZE,
                                                              window)) +
                            frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 2**31 - 1 - 65535)))

    @classmethod
    def to(cls, member, login=None, **options):
        """`login`: a user and its password."""
        host, port = member.endpoint.rsplit(":", 1)
        connection = cls(int(port), host=host, **options)
        if login:
            connection.token = decoded(connection.call(*login_call(*login)))[2][0].decode()
        return connection

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.socket.close()

    def begin(self, method, *fields):
        """Sends the head of a request, of a gRPC call unless there are `fields`, and returns its stream."""
        stream, self.next_stream = self.next_stream, self.next_stream + 2
        self.room[stream] = self.first_room
        head = b"".join(literal(*field) for field in (
            (":method", "POST"), (":scheme", "http"), (":path", method), (":authority", "test"), ("te", "trailers"),
            *(fields or [("content-type", "application/grpc")]), *([("authorization", self.token)] if self.token else [])))
        self.socket.sendall(frame(HEADERS, END_HEADERS, stream, head))
        return stream

    def send(self, method, request=b""):
        """Sends a call, and returns its stream. Reads answers only where the server's windows make it wait."""
        stream = self.begin(method)
        self.send_data(stream, framed(request))
        self.room.pop(stream, None)
        return stream

    def send_data(self, stream, data, flags=END_STREAM):
        """The flags are those of the last frame. Returns early if the server ends the call."""
        while data:
            room = min(self.room[0], self.room[stream], FRAME_BYTES)
            if room <= 0:
                self.read_frame()
                if stream in self.ended:
                    return
                continue
            part, data = data[:room], data[room:]
            self.room[0] -= len(part)
            self.room[stream] -= len(part)
            self.socket.sendall(frame(DATA, 0 if data else flags, stream, part))

    def read_frame(self):
        while len(self.buffer) < 9 or len(self.buffer) < 9 + int.from_bytes(self.buffer[:3], "big"):
            more = self.socket.recv(1 << 20)
            if not more:
                raise ConnectionError("the server closed the connection")
            self.buffer += more
        size = int.from_bytes(self.buffer[:3], "big")
        kind, flags, stream = self.buffer[3], self.buffer[4], int.from_bytes(self.buffer[5:9], "big")
        payload, self.buffer = self.buffer[9:9 + size], self.buffer[9 + size:]
        if kind == SETTINGS and not flags & ACK:
            for name, value in struct.iter_unpack(">HI", payload):
                if name == INITIAL_WINDOW_SIZE:
                    for open_stream in self.room.keys() - {0}:
                        self.room[open_stream] += value - self.first_room
                    self.first_room = value
            self.socket.sendall(frame(SETTINGS, ACK, 0))
        elif kind == PING and not flags & ACK:
            self.socket.sendall(frame(PING, ACK, 0, payload))
        elif kind == WINDOW_UPDATE and stream in self.room:
            self.room[stream] += int.from_bytes(payload, "big")
        elif kind == DATA:
            self.answers.setdefault(stream, bytearray()).extend(payload)
            if size:
                self.socket.sendall(frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", size)))
        elif kind == GOAWAY:
            self.last_stream = int.from_bytes(payload[:4], "big")
            raise GoAway(f"the server sent the client away: {payload!r}")
        elif kind == RST_STREAM and payload == REFUSED_STREAM:
            self.refused.add(stream)
        if kind == RST_STREAM or kind in (DATA, HEADERS) and flags & END_STREAM:
            self.ended[stream] = payload if kind == HEADERS else b""

    def is_unprocessed(self, stream):
        """Whether the server has said so. gRPC then sends the call again."""
        return stream > self.last_stream or stream in self.refused

    def receive(self, stream):
        """The next message of a stream, which must not end before it."""
        while True:
            answer = self.answers.get(stream, b"")
            if len(answer) >= (end := 5 + int.from_bytes(answer[1:5], "big")):
                self.answers[stream] = answer[end:]
                return bytes(answer[5:end])
            assert stream not in self.ended, f"the stream has ended: {self.ended[stream]}"
            self.read_frame()

    def finish(self, stream):
        """Waits for the end of a call: (its messages with their prefixes, the header block that says the status)."""
        while stream not in self.ended:
            self.read_frame()
        return bytes(self.answers.pop(stream, b"")), self.ended.pop(stream)

    def call(self, method, request=b""):
        """A unary call that must succeed: the answer's message."""
        answer, trailers = self.finish(self.send(method, request))
        assert len(answer) >= 5, (method, trailers)
        return answer[5:]
