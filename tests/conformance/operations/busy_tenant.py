"""A tenant above its rate waits, and holds up nobody else. The status names it before it has filled the archive's volume."""
import contextlib
import json
import os
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, testing
from lib.cluster import Cluster, clean_environment, wait_until

PUT = "/etcdserverpb.KV/Put"


def put_of(key, size):
    return http2.message((1, key.encode()), (2, os.urandom(size)))


def waiting(cluster):
    member = cluster.members[0]
    cluster.kvctl("limit", "set", "/slow/", "--bytes-per-second=1KiB")
    with http2.Connection.to(member) as client:
        client.call(PUT, put_of("/slow/debt", 50 << 10))
        calls = [client.send(PUT, put_of(f"/slow/{n}", 10)) for n in range(5)]
        client.call(PUT, put_of("/other/key", 10))
        assert not set(calls) & set(client.ended), "the other tenant has passed them on their connection"
        assert "so writes wait for their turn" in cluster.kvctl("status", check=False).stdout
        late = cluster.kvctl("put", "/slow/late", "x", check=False)
        assert "may have 1 KiB per second, and the turn of a write would come after its deadline" in late.stderr, late
        with http2.Connection.to(member) as leaving:
            leaving.send(PUT, put_of("/slow/left", 10))
            leaving.call(PUT, put_of("/other/key", 10))
        time.sleep(1)
        cluster.kvctl("limit", "set", "/slow/", "--bytes-per-second=1MiB")
        revisions = [http2.decoded(http2.decoded(client.finish(call)[0][5:])[1][0])[3][0] for call in calls]
        assert revisions == sorted(set(revisions)), revisions
    keys = cluster.kvctl("get", "/slow/", "--prefix", "--keys-only").stdout.split()
    assert keys == [f"/slow/{n}" for n in range(5)] + ["/slow/debt"], keys
    testing.step("writes wait in order; one that is late, or whose client has left, is not applied")


def stop(cluster):
    member = cluster.members[0]
    cluster.kvctl("limit", "set", "/slow/", "--bytes-per-second=1KiB")
    with http2.Connection.to(member) as client:
        client.call(PUT, put_of("/slow/debt", 50 << 10))
        call = client.send(PUT, put_of("/slow/at-stop", 10))
        client.call(PUT, put_of("/other/key", 10))
        member.signal(signal.SIGTERM)
        for _ in range(2):  # a member that stops sends GOAWAY twice
            with contextlib.suppress(http2.GoAway):
                while call not in client.ended:
                    client.read_frame()
        assert client.finish(call)[0], "the waiting write has a response"
    member.ended()
    member.start()
    member.wait_healthy()
    testing.step("a stop fails no waiting write")


def filling(cluster):
    def warnings():
        problems = json.loads(cluster.kvctl("status", "-w", "json", check=False).stdout)["problems"]
        return [problem["message"] for problem in problems if problem["code"] == "archiveNearlyFull"]

    def names_the_writer():
        client.call(PUT, put_of("/busy/configmaps/state", 200 << 10))
        return any('prefix "/busy/configmaps/"' in what and "127.0.0.1" in what for what in warnings())

    assert not warnings()
    with http2.Connection.to(cluster.members[0]) as client:
        for _ in range(12):
            client.call(PUT, put_of("/busy/configmaps/state", 1 << 20))
        wait_until("the warning", names_the_writer, 60, pause=0.5)
        revision = http2.decoded(http2.decoded(client.call(PUT, put_of("/other/key", 10)))[1][0])[3][0]
    wait_until("the archive, which still works", lambda: f" {revision} " in cluster.kvctl("backup", "list").stdout, 60, pause=0.5)
    testing.step("the status warns before the volume is full, and names the writer")


def without_from(cluster, url, program):
    assert "/other/key" in cluster.kvctl("history", "/other/key", "--since=1h").stdout
    assert url in cluster.kvctl("undo", "/other/key", "--to-time=2020-01-01T00:00Z", "--dry-run", check=False).stderr
    empty = cluster.kvctl("backup", "list", "--from=", check=False)
    assert empty.returncode != 0 and "--from must name the archive" in empty.stderr, empty
    # For kvctl alone, the member's URL leads to another directory.
    hidden = 'mount -t tmpfs none "$0" && exec "$@"'
    for words in ("backup list -w json", "undo /other/key --to-time=2020-01-01T00:00Z --dry-run"):
        done = subprocess.run(["unshare", "-m", "sh", "-c", hidden, url.removeprefix("file://"), program,
                               f"--endpoints={cluster.endpoints}", *words.split()],
                              capture_output=True, text=True, timeout=60, env=clean_environment(), check=False)
        assert done.returncode == 1 and "has no backup of the member's cluster" in done.stderr, done
    for words in ("user add root:word", "user add ann:word", "auth enable"):
        cluster.kvctl(*words.split())
    assert url in cluster.kvctl("backup", "list", "--user=root:word").stderr
    refused = cluster.kvctl("backup", "list", "--user=ann:word", check=False)
    assert refused.returncode != 0 and "only to an administrator" in refused.stderr and url not in refused.stderr, refused
    testing.step("a member names its archive, but only to an administrator")


def main():
    testing.enter_own_network()
    args = testing.arguments(__doc__)
    with tempfile.TemporaryDirectory() as volume:
        # kvd leaves 256 MiB free.
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=306m", "none", volume], check=True)
        try:
            url = "file://" + volume
            flags = [f"--backup-to={url}", "--backup-sync-interval=1s", "--bcrypt-cost=4"]
            with Cluster(args.implementation, 1, flags) as cluster:
                waiting(cluster)
                stop(cluster)
                filling(cluster)
                without_from(cluster, url, testing.need_helper(args, "kvctl"))
        finally:
            subprocess.run(["umount", "--lazy", volume], check=True)


if __name__ == "__main__":
    main()
