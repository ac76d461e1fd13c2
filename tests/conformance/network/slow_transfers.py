"""A transfer that makes progress does not time out. The kernel limits the speed of loopback.

short: a mirror, and a slow reader of a WebSocket. long: also undo, a backup, an archive in S3, and a member that hangs."""
import base64
import contextlib
import json
import os
import random
import subprocess
import sys
import time

import websocket

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Process
from lib.cluster import Cluster, wait_until
from lib.s3_server import S3Server
from lib.slow_link import LinkedMember

KEYS = 10  # of 100 kB: one page or transaction, which needs 8 s at 1 Mbit/s


@contextlib.contextmanager
def slow_link(rate="1mbit"):
    subprocess.run(f"tc qdisc add dev lo root tbf rate {rate} burst 10k latency 200ms".split(), check=True)
    yield
    subprocess.run(["tc", "qdisc", "del", "dev", "lo", "root"], check=True)


def fill(cluster, prefix, keys):
    for number in range(keys):
        cluster.kvctl("put", f"{prefix}{number}", base64.b64encode(random.randbytes(75_000)).decode())


def count(cluster):
    return len(cluster.kvctl("get", "k", "--prefix", "--keys-only", "--command-timeout=50s").stdout.split())


def mirror(args, origin):
    with Cluster(args.implementation) as copy, slow_link():
        process = Process(origin.directory, "mirror",
                          [f"{args.bin_dir}/kvctl", "--endpoints", origin.endpoints, "make-mirror", copy.endpoints])
        try:
            wait_until("the copy is complete", lambda: count(copy) == KEYS, 120, 2)
        finally:
            process.stop()
    testing.step("a mirror reads and writes over a slow link")


def mirror_through_relay(args, origin):
    """The relay buffers the whole request, so a ping of the client would wait behind it."""
    with Cluster(args.implementation) as copy, LinkedMember(copy, "relay", 40_000) as relay:
        relay.peer_port = copy.members[0].client_port
        process = Process(origin.directory, "relayed",
                          [f"{args.bin_dir}/kvctl", "--endpoints", origin.endpoints, "make-mirror", relay.peer_url])
        try:
            wait_until("the copy is complete", lambda: count(copy) == KEYS, 120, 2)
            assert "trying again" not in process.log(), process.log()
        finally:
            process.stop()
    testing.step("a write takes longer than the keepalive")


def websocket_reader(cluster):
    client = websocket.create_connection(f"ws://{cluster.members[0].client_url.split('://')[1]}/v3/maintenance/snapshot",
                                         timeout=60, http_no_proxy=["127.0.0.1"], skip_utf8_validation=True)
    client.send("{}")
    left = None
    while message := client.recv():
        result = json.loads(message)["result"]
        left = int(result.get("remaining_bytes", 0))
        time.sleep(len(result["blob"]) / 300e3)
        client.ping()
    assert left == 0, left
    testing.step("a slow reader that sends pings gets the end of its response")


def undo_and_backup(cluster):
    undo = ("undo", "--prefix=k", f"--to-revision={KEYS + 1}", "--yes")
    cluster.kvctl("del", "k", "--prefix")
    with slow_link():
        limited = cluster.kvctl(*undo, "--command-timeout=2s", check=False)
        assert limited.returncode != 0 and "deadline exceeded" in limited.stderr, limited
    with slow_link("300kbit"):  # a message takes longer than the keepalive
        cluster.kvctl("snapshot", "save", f"{cluster.directory}/backup.db", timeout=300)
        cluster.kvctl("history", "k", "--prefix", timeout=300)
        cluster.kvctl(*undo, timeout=300)
    assert count(cluster) == KEYS
    testing.step("a backup, history and undo; a limit of the user holds")


def hung_member(args, cluster):
    with slow_link("300kbit"):
        undo = Process(cluster.directory, "undo", [f"{args.bin_dir}/kvctl", "--endpoints", cluster.endpoints, "undo",
                                                   "--prefix=k", f"--to-revision={KEYS + 1}", "--yes"])
        time.sleep(7)  # within the first page, and after the default timeout
        cluster.members[0].pause()
        assert undo.process.wait(180) > 0, undo.log()
    cluster.members[0].resume()
    testing.step("a transfer without progress ends")


def archive(args, cluster):
    fill(cluster, "large", 40)
    member = cluster.members[0]
    member.stop()
    with S3Server() as store, slow_link("400kbit"):
        os.environ.update(store.environment)
        cluster.args.append(f"--backup-to={store.url}")
        member.start()
        base, = wait_until("the base is stored", lambda: [key for key, data in dict(store.objects).items() if len(data) > 4e6],
                           400, 1)
        wait_until("the member goes on", lambda: store.requests[-1].key != base, 400, 1)
        assert sum(request.method == "PUT" and request.key == base for request in store.requests) == 1
        assert "timed out" not in member.log()
        testing.step("an upload to S3 takes over a minute")
        subprocess.run([f"{args.bin_dir}/kvutl", "backup", "verify", "--from", store.url], check=True, timeout=600)
    testing.step("so does a download")


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    testing.enter_own_network()
    subprocess.run(["ip", "link", "set", "lo", "mtu", "1500"], check=True)
    with Cluster(args.implementation) as cluster:
        fill(cluster, "k", KEYS)
        websocket_reader(cluster)
        mirror(args, cluster)
        if args.length == "long":
            mirror_through_relay(args, cluster)
            undo_and_backup(cluster)
            hung_member(args, cluster)
            archive(args, cluster)


main()
