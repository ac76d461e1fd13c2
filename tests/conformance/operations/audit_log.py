"""The audit log: a line for each request, by whichever client, and no secret in any; it holds up no request when its reader
sleeps or its disk is full, says what it has left out, and goes on in a new file when it is rotated."""
import base64
import ctypes
import json
import os
import signal
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, testing
from lib.cluster import Cluster, wait_until

SECRET = "s3cret-marker"
LONG_KEY, READS = "k" * 300, 12_000


class AuditedCluster(Cluster):
    """One member, with its log at `log`."""

    def __init__(self, implementation, *args):
        super().__init__(implementation, 1)
        self.log = os.path.join(self.directory, "audit.log")
        self.members[0].extra_args = ["--audit-log", self.log, "--log-level", "debug", "--bcrypt-cost", "4", *args]

    def lines(self, path=None):
        with open(path or self.log, errors="strict") as log:
            # The member may be writing the last one.
            return [json.loads(line) for line in log if line.endswith("\n")]

    def wait_line(self, **expected):
        """A line with these members, which a request has caused that is answered already."""
        def find():
            return next((line for line in self.lines() if expected.items() <= line.items()), None)

        try:
            return wait_until(f"a line with {expected}", find, 10)
        except AssertionError as error:
            raise AssertionError(f"{error}: {self.lines()}") from None


def requests(cluster):
    """Each kind of request, from etcdctl."""
    etcdctl = cluster.etcdctl
    etcdctl("put", "app/x", SECRET)
    line = cluster.wait_line(method="/etcdserverpb.KV/Put", request={"key": "app/x"}, code="OK")
    assert line["client"].startswith("127.0.0.1:") and line["ms"] > 0 and line["ts"].endswith("Z"), line
    etcdctl("get", "app/", "--prefix")
    cluster.wait_line(method="/etcdserverpb.KV/Range", request={"key": "app/", "range_end": "app0"})
    etcdctl("put", b"\xff\xfe", SECRET)
    cluster.wait_line(method="/etcdserverpb.KV/Put", request={"key_base64": "//4="})
    etcdctl("txn", stdin=f'value("app/x") = "{SECRET}"\n\nput app/y {SECRET}\n\ndel app/x\n\n')
    cluster.wait_line(method="/etcdserverpb.KV/Txn",
                      request={"if": [{"key": "app/x"}], "then": [{"put": "app/y"}], "else": [{"delete": "app/x"}]})
    lease = etcdctl("lease", "grant", "100").stdout.split()[1]
    etcdctl("lease", "revoke", lease)
    cluster.wait_line(method="/etcdserverpb.Lease/LeaseRevoke", request={"lease": lease.lstrip("0")})
    etcdctl("get", "x", "--rev", "100000", check=False)
    cluster.wait_line(method="/etcdserverpb.KV/Range", code="OutOfRange")
    with subprocess.Popen(["etcdctl", "--endpoints", cluster.endpoints, "watch", "app/", "--prefix"],
                          env={**os.environ, "ETCDCTL_API": "3"}, stdout=subprocess.DEVNULL) as watch:
        cluster.wait_line(event="watch", request={"key": "app/", "range_end": "app0"}, code="OK")
        watch.terminate()
    cluster.wait_line(event="end", method="/etcdserverpb.Watch/Watch", code="Canceled")
    subprocess.run(["curl", "-sf", f"{cluster.members[0].client_url}/v3/lock/lock", "-d", '{"name": "bXV0ZXg="}'], check=True)
    assert cluster.wait_line(method="/v3lockpb.Lock/Lock")["request"]["name"] == "mutex"


def gateway(cluster):
    """Requests as JSON over HTTP have the same lines."""
    def post(path, **fields):
        subprocess.run(["curl", "-s", f"{cluster.members[0].endpoint}/v3/{path}", "-d", json.dumps(fields)], check=True,
                       stdout=subprocess.DEVNULL, timeout=30)

    value = base64.b64encode(SECRET.encode()).decode()
    post("kv/put", key=base64.b64encode(b"json").decode(), value=value)
    line = cluster.wait_line(method="/etcdserverpb.KV/Put", request={"key": "json"}, code="OK")
    assert line["client"].startswith("127.0.0.1:"), line
    post("auth/authenticate", name="root", password=SECRET)
    cluster.wait_line(method="/etcdserverpb.Auth/Authenticate", request={"user": "root"}, code="FailedPrecondition")
    post("kv/put", key=5, value=value)
    cluster.wait_line(method="/etcdserverpb.KV/Put", request={}, code="InvalidArgument")


def users(cluster):
    """Who makes a request, and who is refused."""
    kvctl, root, alice = cluster.kvctl, f"root:{SECRET}", f"alice:{SECRET}"
    for user in (root, alice):
        kvctl("user", "add", user)
    kvctl("auth", "enable")
    kvctl("--user", alice, "get", "app/x", check=False)
    cluster.wait_line(method="/etcdserverpb.KV/Range", user="alice", request={"key": "app/x"}, code="PermissionDenied")
    kvctl("--user", alice, "watch", "app/x", check=False)
    cluster.wait_line(event="watch", user="alice", request={"key": "app/x"}, code="PermissionDenied")
    kvctl("--user", f"alice:wrong{SECRET}", "get", "app/x", check=False)
    cluster.wait_line(method="/etcdserverpb.Auth/Authenticate", request={"user": "alice"}, code="InvalidArgument")
    kvctl("--auth-jwt-token", SECRET, "get", "with-a-token", check=False)
    line = cluster.wait_line(request={"key": "with-a-token"}, code="Unauthenticated")
    assert "user" not in line, line
    kvctl("--user", root, "auth", "disable")
    cluster.wait_line(method="/etcdserverpb.Auth/AuthDisable", user="root", code="OK")


def secrets(cluster):
    """Requests with a secret wherever one can be."""
    with http2.Connection(cluster.members[0].client_port) as client:
        value = SECRET.encode()
        leader = http2.message((1, b"office"), (2, b"office/1"))
        for method, request in (
                ("etcdserverpb.KV/Put", http2.message((1, b"k"), (2, value))),
                ("etcdserverpb.KV/Put", http2.message((1, b"k"), (2, value), (99, value))),
                ("etcdserverpb.KV/Range", b"\xff" + value),
                ("etcdserverpb.Auth/Authenticate", http2.message((1, b"u"), (2, value))),
                ("etcdserverpb.Auth/UserAdd", http2.message((1, b"u"), (2, value))),
                ("etcdserverpb.Auth/UserAdd", http2.message((1, b"v"), (2, value), (4, value))),
                ("etcdserverpb.Auth/UserChangePassword", http2.message((1, b"u"), (2, value), (3, value))),
                ("etcdserverpb.Auth/UserDelete", http2.message((1, b"v"))),
                ("v3electionpb.Election/Campaign", http2.message((1, b"office"), (3, value))),
                ("v3electionpb.Election/Proclaim", http2.message((1, leader), (2, value))),
                ("etcdserverpb.Nothing/Nothing", value)):
            client.finish(client.send("/" + method, request))
    cluster.wait_line(method="/v3electionpb.Election/Proclaim", request={"name": "office", "key": "office/1"})
    with open(cluster.log) as log:
        text = log.read()
    assert "UserChangePassword" in text
    for secret in (SECRET, base64.b64encode(value).decode().rstrip("=")):
        assert secret not in text and secret not in cluster.members[0].log()


def rotation(cluster):
    """As logrotate does it."""
    old = cluster.log + ".1"
    os.rename(cluster.log, old)
    cluster.members[0].signal(signal.SIGHUP)
    cluster.etcdctl("put", "rotated", "1")
    wait_until("a new file", lambda: os.path.exists(cluster.log), 10)
    cluster.wait_line(request={"key": "rotated"})
    before = cluster.lines(old)
    assert before and all(line.get("request") != {"key": "rotated"} for line in before)
    os.unlink(cluster.log)
    cluster.etcdctl("put", "removed", "1")
    wait_until("a new file", lambda: os.path.exists(cluster.log), 10)
    cluster.wait_line(request={"key": "removed"})


def writes_only(args):
    with AuditedCluster(args.implementation, "--audit-log-requests", "writes") as cluster:
        cluster.etcdctl("get", "a")
        cluster.etcdctl("put", "a", "1")
        cluster.wait_line(request={"key": "a"}, method="/etcdserverpb.KV/Put")
        assert not [line for line in cluster.lines() if line["method"] == "/etcdserverpb.KV/Range"]


def read_much(cluster):
    """More requests than the member keeps lines for in memory. None may wait for the log."""
    request = http2.message((1, LONG_KEY.encode()), (2, LONG_KEY.encode() + b"z"))
    longest = 0
    with http2.Connection(cluster.members[0].client_port) as client:
        for _ in range(READS // 100):
            start = time.monotonic()
            for stream in [client.send("/etcdserverpb.KV/Range", request) for _ in range(100)]:
                client.finish(stream)
            longest = max(longest, time.monotonic() - start)
    assert longest < 5, f"requests waited {longest} s for the log"


def recorded(lines):
    """How many of these requests the log has or misses."""
    return sum((line.get("request", {}).get("key") == LONG_KEY) + line.get("dropped", 0) for line in lines)


def sleeping_reader(args):
    """The log is a FIFO, whose reader opens it and then reads nothing for a while."""
    cluster = AuditedCluster(args.implementation)
    os.mkfifo(cluster.log)
    with cluster:
        reader = os.open(cluster.log, os.O_RDONLY | os.O_NONBLOCK)
        os.set_blocking(reader, True)
        read_much(cluster)
        chunks = []
        thread = threading.Thread(target=lambda: chunks.extend(iter(lambda: os.read(reader, 1 << 16), b"")))
        thread.start()
        wait_until("the reader has the log", lambda: recorded(map(json.loads, b"".join(chunks).split(b"\n")[:-1]))
                   >= READS, 60, pause=0.5)
        cluster.members[0].stop()
        thread.join(10)
        os.close(reader)
        missing = sum(json.loads(line).get("dropped", 0) for line in b"".join(chunks).splitlines())
        assert missing > 0
        testing.step(f"{READS} requests while the reader slept, {missing} lines dropped; no request waited")


def full_disk(args):
    """In a mount namespace of its own, which needs root."""
    if ctypes.CDLL(None).unshare(0x00020000) != 0 or subprocess.run(["mount", "--make-rprivate", "/"], check=False).returncode:
        return testing.skip_part("a full disk needs root")
    cluster = AuditedCluster(args.implementation)
    small = os.path.join(cluster.directory, "small")
    os.mkdir(small)
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", small], check=True)
    cluster.log = os.path.join(small, "audit.log")
    cluster.members[0].extra_args[1] = cluster.log
    try:
        with cluster:
            read_much(cluster)
            assert "cannot write the audit log" in cluster.members[0].log()
            subprocess.run(["mount", "-o", "remount,size=64m", small], check=True)
            wait_until("the log is complete", lambda: recorded(cluster.lines()) >= READS, 60, pause=0.5)
            wait_until("the member says so", lambda: "the audit log is written again" in cluster.members[0].log(), 10)
    finally:
        subprocess.run(["umount", small], check=False)
    return testing.step("a full disk held up no request, and every line is whole")


def main():
    args = testing.arguments(__doc__)
    with AuditedCluster(args.implementation) as cluster:
        requests(cluster)
        testing.step("all kinds of requests")
        gateway(cluster)
        testing.step("the JSON gateway")
        users(cluster)
        testing.step("users")
        secrets(cluster)
        testing.step("no secret in the log")
        rotation(cluster)
        testing.step("rotation")
    writes_only(args)
    testing.step("writes only")
    sleeping_reader(args)
    full_disk(args)


if __name__ == "__main__":
    main()
