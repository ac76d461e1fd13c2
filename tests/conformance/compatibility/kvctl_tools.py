"""make-mirror to another cluster, which is restarted meanwhile; check datascale; the commands of etcd 2's documents;
top; support-bundle.

`long` also runs check perf, which takes a minute.
"""
import contextlib
import json
import os
import select
import shutil
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, testing
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import Cluster, Implementation, clean_environment, die_with_parent, wait_until
from lib.stored_keys import Keys


def run(kvctl, cluster, *words, code=0, timeout=120):
    result = subprocess.run([kvctl, "--endpoints", cluster.endpoints, *words], capture_output=True, text=True,
                            timeout=timeout, env=clean_environment())
    assert result.returncode == code, (words, result.returncode, result.stdout, result.stderr)
    return result.stdout


def keys(cluster, prefix):
    """Key and value of each key, without the prefix."""
    lines = cluster.etcdctl("get", prefix, "--prefix").stdout.splitlines()
    return {key.removeprefix(prefix): value for key, value in zip(lines[::2], lines[1::2])}


def mirror(kvctl, source):
    with Cluster(Implementation("etcd"), size=1) as target:
        for first in range(0, 1200, 100):  # more than a page
            puts = "\n".join(f"put from/{i:04} {i}" for i in range(first, first + 100))
            source.etcdctl("txn", stdin=f"\n{puts}\n\n\n")
        source.etcdctl("put", "other", "not mirrored")
        process = subprocess.Popen([kvctl, "--endpoints", source.endpoints, "make-mirror", "--prefix=from/", "--dest-prefix=to/",
                                    target.endpoints], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                                   preexec_fn=die_with_parent, env=clean_environment())
        try:
            wait_until("all keys are copied", lambda: keys(target, "to/") == keys(source, "from/"), 30, 0.2)
            source.etcdctl("put", "from/new", "1")
            source.etcdctl("del", "from/0001")
            # A kill during a write would leave its outcome unknown, which ends the command.
            wait_until("the deletion", lambda: "0001" not in keys(target, "to/"), 30, 0.2)
            time.sleep(1)
            target.members[0].kill()
            time.sleep(1)
            source.etcdctl("put", "from/while-it-is-down", "2")
            time.sleep(1)
            target.members[0].start()
            target.members[0].wait_healthy()
            wait_until("changes follow", lambda: keys(target, "to/") == keys(source, "from/"), 30, 0.2)
            found = keys(target, "to/")
            assert found["new"] == "1" and found["while-it-is-down"] == "2" and "0001" not in found, found
            assert not keys(target, "other")
            assert process.poll() is None
        finally:
            process.kill()
            process.communicate()
    testing.step("make-mirror copies, follows, and outlives a restart of the destination")


@contextlib.contextmanager
def mirroring(kvctl, source, endpoints, *flags):
    with subprocess.Popen([kvctl, "--endpoints", source.endpoints, "make-mirror", *flags, endpoints], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, preexec_fn=die_with_parent,
                          env=clean_environment()) as process:
        try:
            yield process
        finally:
            process.kill()


def restarted_mirror(kvctl, implementation):
    with Cluster(implementation, 1) as source, Cluster(implementation, 1, ["--bcrypt-cost=4"]) as target:
        renaming = ["--prefix=from/", "--dest-prefix=to/"]

        def copies(marker, *flags, login=()):
            source.kvctl("put", f"from/{marker}", "v")
            with mirroring(kvctl, source, target.endpoints, *renaming, *flags):
                wait_until(f"the copy of {marker}", lambda: target.kvctl(*login, "get", f"to/{marker}").stdout, 30)

        def refusal(*flags, code=1, destination=target):
            with mirroring(kvctl, source, destination.endpoints, *flags) as process:
                assert process.wait(30) == code, process.stderr.read()
                return process.stderr.read()

        for first in range(0, 1200, 100):  # more than a page
            Keys(source.members[0]).put_all({f"from/{number:04}": "v" for number in range(first, first + 100)})
        target.kvctl("put", "to0", "beside the prefix")
        copies("x-first")
        copies("x-restarted")
        for deleted in (["from/0000"], ["from/0995", "from/1010"], ["from/x-restarted"]):
            source.kvctl("del", *deleted)
        source.kvctl("put", "from/new", "v")
        before = keys(target, "to/")
        said = refusal(*renaming)
        assert '"to/0000"' in said and '"to/1000"' in said and "and 7 more" in said and "--prune" in said, said
        assert keys(target, "to/") == before
        copies("x-kept", "--keep-extra")
        assert before.keys() < keys(target, "to/").keys()
        copies("x-pruned", "--prune")
        assert keys(target, "to/") == keys(source, "from/") and target.kvctl("get", "to0").stdout

        assert "contains --prefix" in refusal("--prefix=from/", "--no-dest-prefix", "--prune", code=128, destination=source)
        assert keys(target, "to/") == keys(source, "from/")

        target.kvctl("user", "add", "writer:word")
        target.kvctl("role", "add", "writer")
        target.kvctl("role", "grant-permission", "writer", "write", "to/", "--prefix")
        target.kvctl("user", "grant-role", "writer", "writer")
        target.kvctl("--user=root:word", "auth", "enable", "--create-root")
        assert "--keep-extra" in refusal(*renaming, "--dest-user=writer:word")
        copies("x-blind", "--dest-user=writer:word", "--keep-extra", login=["--user=root:word"])
    testing.step("a restarted make-mirror names the keys that the source lacks, and deletes or keeps them on demand")


def failing_watch_commands(kvctl, cluster):
    small = json.loads(run(kvctl, cluster, "put", "watched/small", "v", "-w", "json"))["header"]["revision"]
    cluster.etcdctl("put", "watched/large", stdin="x" * 200_000)
    for key, command, cause in (("large", ["true"], "argument list too long"), ("small", ["no-such-program"], "not found in $PATH"),
                                ("small", ["/dev/null"], "permission denied"), ("small", ["sh", "-c", "exit 127"], "exit status 127"),
                                ("small", ["sh", "-c", "kill -9 $$"], "killed by signal 9")):
        result = subprocess.run([kvctl, "--endpoints", cluster.endpoints, "watch", f"watched/{key}", f"--rev={small}", "--", *command],
                                capture_output=True, text=True, timeout=60, env=clean_environment())
        assert result.returncode == 1 and cause in result.stderr, (command, result.stderr)
    testing.step("watch says why its command has failed")


def password_after_a_colon(kvctl, cluster):
    def add(script):
        return subprocess.run(["sh", "-c", script, "sh", kvctl, "--endpoints", cluster.endpoints, "user", "add", "--interactive=false"],
                              capture_output=True, text=True, timeout=60, env=clean_environment())

    assert "two passwords" in add('(sleep 0.2; echo secret) | "$@" system:node').stderr
    assert add('"$@" plain:word < /dev/null').stdout == "User plain created\n"
    assert add('echo word | "$@" asked:word --user root').stdout.endswith("User asked created\n")
    assert run(kvctl, cluster, "user", "list").split() == ["asked", "plain"]
    testing.step("user add takes NAME:PASSWORD only if stdin has no password")


def mirror_onto_itself(kvctl, implementation):
    with Cluster(implementation, size=1) as cluster, Cluster(implementation, size=1) as twin:
        cluster.etcdctl("put", "a/k", "1")
        for flags in ([], ["--prefix=a/"], ["--prefix=a/", "--dest-prefix=a/copy/"], ["--dest-prefix=copy/"]):
            with mirroring(kvctl, cluster, cluster.endpoints, *flags) as process:
                assert process.wait(30) == 128 and "is the source cluster" in process.stderr.read(), flags
        assert cluster.members[0].status()["header"]["revision"] == 2
        assert "found 0 leases" in cluster.etcdctl("lease", "list").stdout
        with mirroring(kvctl, cluster, cluster.endpoints, "--prefix=a/", "--dest-prefix=b/"):
            wait_until("a copy beside the range", lambda: keys(cluster, "b/") == {"k": "1"}, 30)

        # The advertised peer URL determines the IDs.
        (member,), url = twin.members, cluster.members[0].peer_url
        member.stop()
        shutil.rmtree(member.data_dir)
        member.extra_args = [f"--initial-advertise-peer-urls={url}", f"--initial-cluster={member.name}={url}"]
        member.start()
        member.wait_healthy()
        assert member.status()["header"]["cluster_id"] == cluster.members[0].status()["header"]["cluster_id"]
        with mirroring(kvctl, cluster, twin.endpoints):
            wait_until("a copy in a cluster with the same ID", lambda: keys(twin, "a/") == {"k": "1"}, 30)
    testing.step("make-mirror refuses to mirror a range onto itself, and nothing else")


@contextlib.contextmanager
def stalling_relay(port):
    """Passes the first connection on, and further ones only once the event is set. Yields its port and the event."""
    first, released = threading.Lock(), threading.Event()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            if not first.acquire(blocking=False):
                released.wait(60)
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as member:
                other = {member: self.request, self.request: member}
                while (ready := select.select(other, [], [], 60)[0]) and (data := ready[0].recv(65536)):
                    other[ready[0]].sendall(data)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield server.server_address[1], released
        finally:
            server.shutdown()


def mirror_of_protected_keys(kvctl, implementation):
    def protect(cluster):
        cluster.kvctl("--user=root:word", "auth", "enable", "--create-root")

    def copies(source, target, prefix, *flags, login=()):
        with mirroring(kvctl, source, target.endpoints, "--prefix=k", f"--dest-prefix={prefix}", *flags):
            wait_until(f"the copy {prefix}", lambda: "secret" in target.kvctl(*login, "get", prefix).stdout, 30)

    def is_refused(source, target, *flags):
        with mirroring(kvctl, source, target.endpoints, *flags) as process:
            assert process.wait(30) == 128 and "--dest-public" in process.stderr.read(), flags
        assert not target.kvctl("get", "k").stdout

    root, fast = "--user=root:word", ["--bcrypt-cost=4"]
    with Cluster(implementation, 1, fast) as source, Cluster(implementation, 1, fast) as target, tempfile.TemporaryDirectory() as files:
        source.kvctl("put", "k", "secret")
        copies(source, target, "of-an-open-source", root)
        protect(source)
        is_refused(source, target, root, "--dest-user=root:word")
        copies(source, target, "asked-for", root, "--dest-public")
        authority = Authority(files)
        authority.issue("member")
        authority.issue("client")
        with TlsCluster([implementation], both_sides(authority), authority) as secure:
            certificate = [word.replace("--", "--dest-", 1) if word.startswith("--") else word for word in secure.tool_flags]
            copies(source, secure, "k", root, *certificate)
            is_refused(secure, target, *secure.tool_flags)
        # A destination that takes a certificate need not demand one, and its silence proves nothing.
        demanding = both_sides(authority)
        with TlsCluster([implementation], demanding[:4] + demanding[7:], authority) as lax:
            with stalling_relay(int(lax.endpoints.rsplit(":", 1)[1])) as (port, released), \
                    mirroring(kvctl, source, f"https://127.0.0.1:{port}", root, *certificate) as process:
                assert select.select([process.stderr], [], [], 30)[0] and "cannot tell" in process.stderr.readline()
                released.set()
                assert process.wait(60) == 128 and not lax.kvctl("get", "k").stdout
        protect(target)
        copies(source, target, "with-users", root, "--dest-user=root:word", login=[root])
    testing.step("make-mirror publishes protected keys only on demand")


def mirror_with_unknown_outcome(kvctl, source):
    with Cluster(source.implementation, size=2) as target, mirroring(kvctl, source, target.members[0].endpoint, "--prefix=lost/") as process:
        source.etcdctl("put", "lost/k", "1")
        wait_until("the copy", lambda: keys(target, "lost/") == {"k": "1"}, 30)
        target.members[1].kill()
        source.etcdctl("put", "lost/k", "2")
        assert process.wait(30) == 1 and "may still apply it" in process.stderr.read()
    testing.step("make-mirror exits after a write whose outcome is unknown")


def mirror_at_limits(kvctl, source):
    expected = {f"{number:03}": "v" for number in range(120)}
    Keys(source.members[0]).put_all({"slow/" + key: value for key, value in expected.items()})
    source.settle()
    with Cluster(source.implementation, 1, ["--bcrypt-cost=4"]) as target:
        target.kvctl("limit", "set", "slow/", "--writes-per-second=40")
        with mirroring(kvctl, source, target.endpoints, "--prefix=slow/", "--max-txn-ops=20") as process:
            wait_until("the copy", lambda: process.poll() is not None or keys(target, "slow/") == expected, 60)
            assert process.poll() is None, process.stderr.read()
        assert {kv["version"] for kv in Keys(target.members[0]).records("slow/").values()} == {"1"}
        # A member refuses a write for its rate once the waiting writes have taken their memory.
        Keys(source.members[0]).put("large/key", "v" * 1_000_000)
        source.settle()
        target.kvctl("limit", "set", "large/", "--bytes-per-second=1KiB")
        with http2.Connection.to(target.members[0]) as flood:
            calls = [flood.send("/etcdserverpb.KV/Put", http2.message((1, b"large/flood"), (2, bytes(500_000))))
                     for _ in range(60)]
            while calls[-1] not in flood.ended:
                flood.read_frame()
            with mirroring(kvctl, source, target.endpoints, "--prefix=large/", "--keep-extra") as process:
                assert select.select([process.stderr], [], [], 30)[0], "the mirror says nothing"
                said = process.stderr.readline()
                assert "more slowly" in said, said
                target.kvctl("limit", "remove", "large/")
                wait_until("the copy", lambda: "key" in keys(target, "large/"), 60)
        target.kvctl("limit", "set", "full/", "--max-bytes=100")
        with mirroring(kvctl, source, target.endpoints, "--prefix=slow/", "--dest-prefix=full/") as process:
            assert process.wait(30) == 1 and "as much room" in process.stderr.read()
    testing.step("make-mirror waits at a limit of writes, and exits at a limit of space")


def old_commands(kvctl, cluster):
    assert run(kvctl, cluster, "set", "/dir/a", "1") == "1\n"
    assert run(kvctl, cluster, "mk", "/dir/sub/b", "2") == "2\n"
    run(kvctl, cluster, "mk", "/dir/sub/b", "3", code=4)
    assert run(kvctl, cluster, "ls", "/dir") == "/dir/a\n/dir/sub/\n"
    assert run(kvctl, cluster, "ls", "/dir", "--recursive") == "/dir/a\n/dir/sub/b\n"
    run(kvctl, cluster, "rm", "/dir", "--recursive")
    run(kvctl, cluster, "rm", "/dir/a", code=4)
    assert run(kvctl, cluster, "ls", "/dir") == ""
    assert run(kvctl, cluster, "cluster-health").endswith("cluster is healthy\n")
    member = cluster.members[0]
    alarm = {"action": "ACTIVATE", "alarm": "NOSPACE", "memberID": str(member.status()["header"]["member_id"])}
    urllib.request.urlopen(member.client_url + "/v3/maintenance/alarm", json.dumps(alarm).encode(), timeout=30).close()
    assert run(kvctl, cluster, "cluster-health", code=5).endswith("cluster is unhealthy\n")
    run(kvctl, cluster, "alarm", "disarm")
    testing.step("set, mk, ls, rm, cluster-health")


def support_bundle(kvctl, cluster, directory):
    """Finds what a bug report needs, also of a member that is down, and no value."""
    cluster.etcdctl("put", "a-secret-key", "a-secret-value")
    log = os.path.join(directory, "member.log")
    with open(log, "w") as file:
        file.write("x" * (5 << 20) + "last line")
    bundle = os.path.join(directory, "bundle.txt")
    cluster.members[2].kill()
    try:
        said = run(kvctl, cluster, "support-bundle", "--output", bundle, "--log", log)
        assert "but no keys, values or passwords" in said, said
        with open(bundle) as file:
            text = file.read()
        for expected in ("does not respond: Connection refused", "raft_term", '"etcdserver"', "last line",
                         "\netcd_server_has_leader 1\n"):
            assert expected in text, (expected, text[:3000])
        assert "a-secret" not in text
        assert text.count("\nprocess_resident_memory_bytes ") == 2
        assert len(text) < 5 << 20
        run(kvctl, cluster, "support-bundle", "--output", bundle, code=6)  # exists
    finally:
        cluster.members[2].start()
        cluster.members[2].wait_healthy()
    testing.step("support-bundle names a member that is down, and no key or value")


def top(kvctl, cluster):
    """Names the prefix and the client that are heavy, on whichever member the client is."""
    puts = "\n".join(f"put /heavy/pods/{i} {i}" for i in range(100))
    for _ in range(3):
        cluster.etcdctl("txn", stdin=f"\n{puts}\n\n\n")
        for i in range(20):
            cluster.etcdctl("put", f"/heavy/pods/{i}", "1")
    cluster.etcdctl("get", "/light/a")
    text = run(kvctl, cluster, "top", "--most=5")
    clients, keys_shown = text.split("\nkeys\n")
    assert "\n127.0.0.1 " in clients, text
    assert keys_shown.startswith("/heavy/pods/ "), text
    testing.step("top names the heaviest prefix and client")


def usage(kvctl, cluster):
    """Names the prefix that takes the most room, and its history."""
    for size in (50_000, 10):
        cluster.etcdctl("put", "/heavy/large/a", stdin="x" * size)
    cluster.wait_equal()  # a member counts what it has applied
    text = run(kvctl, cluster, "usage", "/heavy")
    first = text.split("\n\n")[1].splitlines()[0].split()
    assert first[:2] == ["/heavy/large/", "1"] and first[4] == "1", text
    assert "\n/heavy/pods/ " in text and "all of /heavy/ " in text, text
    run(kvctl, cluster, "usage", "/a", "/b", code=128)
    testing.step("usage names the prefix that takes the most room")


def limits(kvctl, cluster):
    """They hold at every member, also after a restart."""
    run(kvctl, cluster, "limit", "set", "/tenant/", "--max-bytes", "20KiB", "--writes-per-second=100000")
    cluster.etcdctl("put", "/tenant/a", stdin="x" * 15_000)
    restarted = cluster.members[1]
    restarted.kill()
    restarted.start()
    restarted.wait_healthy()
    for member in cluster.members:
        refused = cluster.etcdctl("put", "/tenant/b", endpoint=member, check=False, stdin="x" * 15_000)
        assert refused.returncode != 0 and "take as much room as they may" in refused.stderr, refused
    text = run(kvctl, cluster, "limit", "list")
    assert text.splitlines()[1].split() == ["/tenant/", "15", "KiB", "20", "KiB", "100000", "-", "0", "B", "73", "%"], text
    run(kvctl, cluster, "limit", "remove", "/tenant/")
    cluster.wait_equal()  # a member enforces a limit until it has applied the removal
    cluster.etcdctl("put", "/tenant/b", stdin="x" * 15_000)
    run(kvctl, cluster, "limit", "remove", "/tenant/", code=1)
    run(kvctl, cluster, "limit", "set", "/tenant/", "--max-bytes=many", code=128)
    run(kvctl, cluster, "limit", "set", "/tenant/", code=128)
    testing.step("limits of a prefix")


def member_that_starts(kvctl, implementation):
    """A command that began before the member listens succeeds soon after the member is ready."""
    with Cluster(implementation, size=1) as cluster:
        member = cluster.members[0]
        member.stop()
        process = subprocess.Popen([kvctl, "--endpoints", member.endpoint, "--command-timeout=30s", "get", "key"],
                                   stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, preexec_fn=die_with_parent,
                                   env=clean_environment())
        time.sleep(0.3)
        member.start()
        cluster.leader()
        began = time.monotonic()
        said, _ = process.communicate(timeout=40)
        assert process.returncode == 0, said
        assert time.monotonic() - began < 3, time.monotonic() - began
        testing.step("a command waits for a member that starts")


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    kvctl = testing.need_helper(args, "kvctl")
    testing.real_etcd()
    with Cluster(args.implementation, size=3) as cluster:
        top(kvctl, cluster)  # first, because it also shows the load of the seconds before
        old_commands(kvctl, cluster)
        member_that_starts(kvctl, args.implementation)
        failing_watch_commands(kvctl, cluster)
        password_after_a_colon(kvctl, cluster)
        usage(kvctl, cluster)
        limits(kvctl, cluster)
        with tempfile.TemporaryDirectory() as directory:
            support_bundle(kvctl, cluster, directory)
        mirror(kvctl, cluster)
        restarted_mirror(kvctl, cluster.implementation)
        mirror_onto_itself(kvctl, cluster.implementation)
        mirror_of_protected_keys(kvctl, cluster.implementation)
        mirror_with_unknown_outcome(kvctl, cluster)
        mirror_at_limits(kvctl, cluster)
        said = run(kvctl, cluster, "check", "datascale", "--auto-compact", "--auto-defrag")
        assert "PASS: Approximate system memory used" in said, said
        assert not keys(cluster, "/etcdctl-check-datascale/")
        testing.step(said.strip().splitlines()[-1])
        if args.length == "long":
            said = run(kvctl, cluster, "check", "perf")
            assert said.endswith("\nPASS\n"), said
            testing.step(" | ".join(said.splitlines()))


main()
