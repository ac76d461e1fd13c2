"""Access that is ended, ends on open connections too, and clients with valid credentials keep their watches.

logins        `auth enable`
certificates  a revocation, a dropped CA, and trusted files that cannot be read
rotation      "Rotate a CA" of docs/tls.md, and the revocation of a member
"""
import contextlib
import itertools
import json
import os
import pathlib
import socket
import ssl
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import pki, registry, releases, testing
from lib.calls import b64
from lib.certificate_files import FilesCluster, replace
from lib.certificate_setups import ca
from lib.cluster import free_port, tied, wait_until
from lib.http2 import WINDOW_UPDATE, Connection, decoded, frame, framed, message

args = testing.arguments(__doc__, scene=("logins", "certificates", "rotation"))
CLOSED = "closed a connection whose certificate is no longer trusted"
LIBRARY = """import kvd, sys
client = kvd.connect(*sys.argv[1].split(","), tls=kvd.Tls(*sys.argv[2:5]), **dict(zip(("user", "password"), sys.argv[5:])))
for event in client.watch("k"): print(event)"""
ETCD3 = """import etcd3, sys
client = etcd3.client("127.0.0.1", int(sys.argv[1]), cert_cert=sys.argv[2], cert_key=sys.argv[3], ca_cert=sys.argv[4])
for event in client.watch("k")[0]: print(event.value)"""
_values = itertools.count()


class Watchers(contextlib.ExitStack):
    """Programs that watch the key k."""

    def __init__(self, cluster):
        super().__init__()
        self.cluster = cluster
        self.running = {}

    def start(self, name, program, files, login=(), key="k"):
        paths, endpoints = [files.cert, files.key, files.ca], self.cluster.endpoints
        words = ["--endpoints", endpoints, *files.tool_flags(), *(["--user", ":".join(login)] if login else []), "watch", key]
        command = {"kvctl": [os.path.join(args.bin_dir, "kvctl"), *words],
                   "go": [releases.program("3.7", "etcdctl", build=False), *words],
                   "libkvd": [sys.executable, "-uc", LIBRARY, endpoints, *paths, *login],
                   "etcd3": [sys.executable, "-uc", ETCD3, str(self.cluster.members[0].client_port), *paths]}[program]
        path = pathlib.Path(self.cluster.directory, f"{name}-{program}.out")
        with path.open("w") as output:
            child = self.enter_context(subprocess.Popen(tied(command), stdout=output, stderr=output,
                                                        env=registry.environment_of_tree(args)))
        self.callback(child.kill)
        self.running[name, program] = child, path

    def of(self, name):
        return [one for (owner, _), one in self.running.items() if owner == name]

    def put(self):
        value = f"value-{next(_values)}."
        self.cluster.kvctl("put", "k", value)
        return value

    def await_all(self):
        """Until each one has printed an event."""
        wait_until("all watch", lambda: self.put() and all("value-" in path.read_text() for _, path in self.running.values()),
                   90, 0.2)

    def expect(self, name, *values):
        for _, path in self.of(name):
            try:
                wait_until(f"{path.name} has {values}", lambda path=path: all(one in path.read_text() for one in values), 60)
            except AssertionError as error:
                raise AssertionError(f"{error}\n{path.read_text()[-1500:]}") from None


def open_stream(connection, method, request):
    stream = connection.begin(method)
    connection.send_data(stream, framed(request), flags=0)
    connection.receive(stream)
    return stream


def open_http(port, files, request, until):
    """A connection on which the response to the request has arrived up to `until`."""
    sock = files.context().wrap_socket(socket.create_connection(("127.0.0.1", port), timeout=30), server_hostname="127.0.0.1")
    sock.sendall(request)
    read_until(sock, until)
    return sock


def read_until(sock, text):
    received = b""
    while text not in received:
        more = sock.recv(65536)
        assert more, received
        received += more


def read_to_end(sock):
    received = b""
    with contextlib.suppress(ConnectionError, ssl.SSLError):
        while more := sock.recv(1 << 20):
            received += more
    return received


class Streams:
    """One client's streams of each kind. It waits for the lock l, and its snapshot is stuck in the first window."""

    def __init__(self, member, files):
        self.grpc = grpc = Connection(member.client_port, tls=files.context())
        self.watch = open_stream(grpc, "/etcdserverpb.Watch/Watch", message((1, message((1, b"k")))))
        self.renewal = message((1, decoded(grpc.call("/etcdserverpb.Lease/LeaseGrant", message((1, 600))))[2][0]))
        self.keep_alive = open_stream(grpc, "/etcdserverpb.Lease/LeaseKeepAlive", self.renewal)
        self.observe = grpc.send("/v3electionpb.Election/Observe", message((1, b"l")))
        grpc.receive(self.observe)
        queue = waiters(member.cluster)
        self.lock = grpc.send("/v3lockpb.Lock/Lock", message((1, b"l")))
        wait_until("the lock waits", lambda: waiters(member.cluster) > queue, 30)
        self.slow = Connection(member.client_port, window=65535, tls=files.context())
        self.snapshot = self.slow.send("/etcdserverpb.Maintenance/Snapshot")
        while not self.slow.answers:
            self.slow.read_frame()
        body = json.dumps({"create_request": {"key": b64("k")}}).encode()
        head = b"/v3/watch HTTP/1.1\r\nHost: 127.0.0.1\r\n"
        self.json = open_http(member.client_port, files, b"POST %bContent-Length: %d\r\n\r\n%b" % (head, len(body), body),
                              b"created")
        self.websocket = open_http(member.client_port, files, b"GET %bUpgrade: websocket\r\nConnection: Upgrade\r\n"
                                   b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: %b\r\n\r\n" % (head, b64("0" * 16).encode()),
                                   b"\r\n\r\n")
        self.websocket.sendall(bytes([0x81, 0x80 | len(body), 0, 0, 0, 0]) + body)
        read_until(self.websocket, b"created")

    def finish_snapshot(self):
        self.slow.socket.sendall(frame(WINDOW_UPDATE, 0, self.snapshot, (2**30).to_bytes(4, "big")))
        return self.slow.finish(self.snapshot)

    def check_work(self, value):
        """`value` was the last one of k."""
        while value.encode() not in self.grpc.receive(self.watch):
            pass
        self.grpc.send_data(self.keep_alive, framed(self.renewal), flags=0)
        assert decoded(self.grpc.receive(self.keep_alive))[3] == [600]
        assert not {self.observe, self.lock} & self.grpc.ended.keys()
        assert len(self.finish_snapshot()[0]) > 3 << 20


def waiters(cluster):
    return len(cluster.kvctl("get", "l/", "--prefix", "--keys-only").stdout.split()) - 1


def prepare_streams(cluster):
    """Takes the lock, and makes the snapshot larger than what a member sends ahead."""
    with Connection(cluster.members[0].client_port, tls=cluster.admin.context()) as connection:
        for key in (b"l/holder", b"large1", b"large2", b"large3", b"large4"):
            connection.call("/etcdserverpb.KV/Put", message((1, key), (2, os.urandom(1 << 20) if b"/" not in key else b"")))


def logins():
    with FilesCluster([args.implementation]) as cluster, Watchers(cluster) as watchers:
        member = cluster.members[0]
        for words in ("user add root --no-password", "user add app:pw", "role add app", "role grant-permission app read k r",
                      "user grant-role app app"):
            cluster.kvctl(*words.split())
        stranger, app = cluster.files("stranger"), cluster.files("app")
        for program in ("go", "kvctl", "libkvd"):
            watchers.start("password", program, stranger, ("app", "pw"))
            watchers.start("stranger", program, stranger)
        for program in ("go", "etcd3"):
            watchers.start("certificate", program, app)
        watchers.start("stranger", "etcd3", stranger)
        watchers.await_all()
        prepare_streams(cluster)
        kept, ended = Streams(member, cluster.admin), Streams(member, stranger)
        cluster.kvctl("put", "leased", "v", "--lease", f"{decoded(ended.renewal)[1][0]:x}")
        # The watches have heard of no revision since this one.
        revision = json.loads(cluster.kvctl("put", "other", "v", "-w", "json").stdout)["header"]["revision"]
        cluster.kvctl("compaction", str(revision))

        cluster.kvctl("auth", "enable")
        secrets = watchers.put(), watchers.put()
        for name in ("password", "certificate"):
            watchers.expect(name, *secrets)
        kept.check_work(secrets[-1])
        testing.step("clients with a password or the certificate of a user keep their watches, and miss no event")

        for child, path in watchers.of("stranger"):
            child.wait(30)
            assert not any(secret in path.read_text() for secret in secrets), path.name
        for stream in (ended.watch, ended.observe, ended.lock):
            assert b"value-" not in ended.grpc.finish(stream)[0]
        ended.grpc.send_data(ended.keep_alive, framed(ended.renewal), flags=0)
        assert not ended.grpc.finish(ended.keep_alive)[0]
        data, _ = ended.finish_snapshot()
        assert len(data) < 3 << 20
        for sock in (ended.json, ended.websocket):
            read_until(sock, b"user name is empty")
        wait_until("the stranger has left the queue", lambda: waiters(cluster) == 1, 30)
        testing.step("the streams of the others end")

        cluster.kvctl("user", "revoke-role", "app", "app")
        secret = watchers.put()
        kept.grpc.receive(kept.watch)
        watchers.running["certificate", "go"][0].wait(30)
        assert not any(secret in path.read_text() for _, path in watchers.running.values())
        testing.step("a watch that has begun without authentication ends with the permission of its user")


def certificates():
    cluster = FilesCluster([args.implementation])
    member, metrics_port, former = cluster.members[0], free_port(), ca()
    member.extra_args.append(f"--listen-metrics-urls=https://127.0.0.1:{metrics_port}")
    server, namesake = member.for_clients, ca(subject="root CA")
    server.trust(cluster.root, namesake, former)
    with cluster:
        prepare_streams(cluster)
        leaked, twin, dropped = cluster.files("leaked"), cluster.files("twin"), cluster.files("dropped", former)
        twin.issue(namesake, serial=leaked.certificate.serial)
        kept, ended = Streams(member, twin), Streams(member, leaked)
        health = b"GET /health HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"
        scraper, other = (open_http(metrics_port, files, health, b"true") for files in (leaked, dropped))
        assert not scraper.session.has_ticket and not scraper.session.id, "a resumed session would skip the checks"

        # The trusted file is cut off within the second CA.
        replace(server.ca, pki.bundle([cluster.root, namesake])[:-100])
        server.revoke(cluster.root, leaked.certificate)
        for sock in (ended.grpc.socket, ended.slow.socket, ended.json, ended.websocket, scraper):
            read_to_end(sock)
        wait_until("the revoked client has left the queue", lambda: waiters(cluster) == 1, 30)
        testing.step("a revocation closes the connections of each kind, also beside a damaged trusted file")

        # Dates end no connection.
        server.trust(cluster.root, ca(subject="root CA", key=namesake.key, valid=(-9, -1)))
        read_to_end(other)
        testing.step("so does a CA that has left the trusted file")

        # Each revocation shows that the member has checked its connections with such a file.
        for damage in (lambda: server.ca.write_bytes(b""), server.ca.unlink):
            witness = cluster.files("witness")
            sock = open_http(metrics_port, witness, health, b"true")
            damage()
            server.revoke(cluster.root, leaked.certificate, witness.certificate)
            read_to_end(sock)
        cluster.kvctl("put", "k", "last")
        kept.check_work("last")
        wait_until("each is in the log", lambda: member.log().count(CLOSED) == 8, 30)
        testing.step("the same serial number of another CA with the same name stays, also without a trusted file")


def rotation():
    with FilesCluster([args.implementation] * 3) as cluster, Watchers(cluster) as watchers:
        old, new, app = cluster.root, ca(), cluster.files("app")
        everybody = [app, cluster.admin, *(files for one in cluster.members for files in (one.for_clients, one.for_peers))]

        def is_healthy():
            return cluster.kvctl("status", check=False).returncode == 0

        for program in ("kvctl", "libkvd"):
            watchers.start("app", program, app)
        watchers.await_all()
        for files in everybody:
            # Go and Python cannot read a file that is joined without a line end.
            replace(files.ca, (old.pem if files in (app, cluster.admin) else old.pem.rstrip()) + new.pem)
        watchers.start("app", "go", app)  # it reads its CAs once
        watchers.await_all()
        wait_until("healthy after step 1", is_healthy, 30)
        for files in everybody:
            files.issue(new)
        watchers.start("app", "etcd3", app)  # it reads all its files once
        watchers.await_all()
        wait_until("healthy after step 2", is_healthy, 30)
        assert not any(CLOSED in member.log() for member in cluster.members)

        writers = [Connection(member.client_port, tls=cluster.admin.context()) for member in cluster.members]
        for files in everybody:
            files.trust(new)
        values, until = [], time.monotonic() + 4
        while time.monotonic() < until:
            streams = [writer.send("/etcdserverpb.KV/Put", message((1, b"other"), (2, b"v"))) for writer in writers]
            for writer, stream in zip(writers, streams, strict=True):
                answer, trailers = writer.finish(stream)
                assert answer, trailers
            if len(values) < 4 * (4 - until + time.monotonic()):
                values.append(f"value-{next(_values)}.")
                writers[0].call("/etcdserverpb.KV/Put", message((1, b"k"), (2, values[-1].encode())))
        wait_until("the old connections of clients are closed",
                   lambda: sum(member.log().count('"subject":"CN=app"') for member in cluster.members) >= 3, 30)
        watchers.expect("app", *values, watchers.put())
        wait_until("healthy after step 3", is_healthy, 30)
        testing.step("through the rotation no write fails, and each watch gets each event")

        lost = cluster.follower()
        others = [member for member in cluster.members if member is not lost]
        for member in others:
            member.for_peers.revoke(new, lost.for_peers.certificate)
        wait_until("the revoked member hears no leader", lambda: not (lost.status() or {"leader": 1}).get("leader"), 30)
        cluster.kvctl("put", "k", "secret", endpoint=others[0])
        assert "revoked" in cluster.kvctl("status", endpoint=others[0], check=False).stdout
        assert "secret" not in cluster.kvctl("get", "k", "--consistency=s", endpoint=lost, check=False).stdout
        lost.for_peers.issue(new)
        wait_until("healthy with a new certificate", is_healthy, 60)
        testing.step("a member whose certificate is revoked gets no more data, and returns with a new one")


{"logins": logins, "certificates": certificates, "rotation": rotation}[args.scene]()
