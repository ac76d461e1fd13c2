"""kvctl snapshot save: with a quorum the backup has all committed writes; without one the command warns or fails."""
import fcntl
import json
import os
import pathlib
import shutil
import socketserver
import sys
import threading
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import run
from lib.cluster import Cluster, wait_until


def save(cluster, member, *flags):
    """The result of the command, and the revision of the file."""
    path = os.path.join(cluster.directory, "backup.db")
    said = cluster.kvctl("snapshot", "save", path, *flags, endpoint=member, check=False)
    assert not os.path.exists(path + ".part"), said
    assert said.returncode != 0 or not os.path.exists(path + ".part.lock"), said
    return said, json.loads(cluster.kvctl("snapshot", "status", path, "-w", "json", endpoint=member).stdout)["revision"]


def put(cluster, member):
    return json.loads(cluster.kvctl("put", "key", "x" * 50_000, "-w", "json", endpoint=member).stdout)["header"]["revision"]


class Hangs(socketserver.StreamRequestHandler):
    """Accepts an HTTP/2 connection and responds to no call, as a member that is cut off does with a login."""

    def handle(self):
        self.wfile.write(b"\0\0\0\4\0\0\0\0\0")  # SETTINGS
        self.rfile.read()


def after_an_endpoint_that_hangs(kvctl, cluster):
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Hangs) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        command = [kvctl, f"--endpoints=127.0.0.1:{server.server_address[1]},{cluster.endpoints}", "--user=root:secret",
                   "--dial-timeout=1s", "snapshot", "save", os.path.join(cluster.directory, "backup.db")]
        # The longer time is for a busy machine.
        assert any(run([*command, f"--command-timeout={seconds}s"], timeout=90).returncode == 0 for seconds in (1, 15))
        server.shutdown()


def with_authentication(args, implementation):
    cluster = Cluster(args.implementation)
    member = cluster.members[0]
    member.implementation = implementation
    with cluster:
        committed = put(cluster, member)
        for command in ("user add root:secret", "user grant-role root root", "user add ann:secret", "auth enable"):
            cluster.etcdctl(*command.split())
        said, revision = save(cluster, member, "--require-quorum", "--user=root:secret")
        assert (said.returncode, said.stderr, revision) == (0, "", committed), said
        if implementation is args.implementation:
            said, _ = save(cluster, member, "--require-quorum", "--user=ann:secret")
            assert said.returncode != 0 and "permission denied" in said.stderr and "quorum" not in said.stderr, said
            after_an_endpoint_that_hangs(testing.need_helper(args, "kvctl"), cluster)
    testing.step(f"{implementation.name} with authentication confirms its quorum to root")


def not_to_be_trusted(args):
    with Cluster(args.implementation) as cluster:
        member, = cluster.members
        _, first = save(cluster, member)
        second = put(cluster, member)
        path = os.path.join(cluster.directory, "backup.db")
        with open(path + ".part.lock", "wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            said = cluster.kvctl("snapshot", "save", path, check=False)
            assert said.returncode != 0 and "another process" in said.stderr and os.path.exists(lock.name), said
        testing.step("a second run does not write to the file of the first")

        alarm = {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": str(member.status()["header"]["member_id"])}
        urllib.request.urlopen(member.client_url + "/v3/maintenance/alarm", json.dumps(alarm).encode(), timeout=30).close()
        said, revision = save(cluster, member, "--require-quorum")
        assert said.returncode != 0 and "CORRUPT" in said.stderr and revision == first, said
        said, revision = save(cluster, member)
        assert said.returncode != 0 and "Save to a new file" in said.stderr and revision == first, said
        os.remove(path)
        said, revision = save(cluster, member)
        assert said.returncode == 0 and "CORRUPT" in said.stderr and revision == second, said
        testing.step("for an only endpoint with the alarm CORRUPT the command warns, or fails")


def unreadable_backup(args, survivor, path):
    if not shutil.which("strace"):
        return testing.skip_part("there is no strace")
    said = run(["strace", "-fo", path + ".trace", "-P", path, "-e", "inject=pread64:error=EIO",
                testing.need_helper(args, "kvctl"), "--endpoints", survivor.endpoint, "--command-timeout=2s",
                "snapshot", "save", path], timeout=60)
    assert said.returncode != 0 and "it may be newer" in said.stderr, said


def behind_its_backup(args):
    with Cluster(args.implementation, 3) as cluster:
        leader, survivor = cluster.leader(), cluster.follower()
        cluster.settle()
        survivor.stop()
        newest = put(cluster, leader)
        save(cluster, leader)
        for member in cluster.members:
            if member is not survivor:
                member.kill()
        survivor.start()
        wait_until("the survivor responds", lambda: not cluster.kvctl("endpoint", "status", check=False).returncode, 60)
        said, revision = save(cluster, survivor, "--command-timeout=2s")
        assert said.returncode != 0 and "Save to a new file" in said.stderr and revision == newest, said
        cluster.kvctl("snapshot", "save", os.path.join(cluster.directory, "new.db"), "--command-timeout=2s")
        unreadable_backup(args, survivor, os.path.realpath(os.path.join(cluster.directory, "new.db")))
    testing.step("the last survivor replaces no newer backup, and is saved to a new file")


def main():
    args = testing.arguments(__doc__)
    not_to_be_trusted(args)
    behind_its_backup(args)
    for implementation in (args.implementation, testing.real_etcd()):
        with_authentication(args, implementation)
    with Cluster(args.implementation, 3, ["--strict-reconfig-check=false"]) as cluster:
        leader, follower = cluster.leader(), cluster.follower()
        learner = cluster.spare("learner")
        cluster.kvctl("member", "add", "learner", "--learner", f"--peer-urls={learner.peer_url}")
        cluster.members.append(learner)
        learner.joins = ",".join(f"{member.name}={member.peer_url}" for member in cluster.members)
        learner.start()
        wait_until("the learner serves", learner.status, 60)
        for member in (follower, learner):
            member.pause()
            committed = [put(cluster, leader) for _ in range(5)][-1]
            member.resume()
            said, revision = save(cluster, member, "--require-quorum", "--command-timeout=30s")
            assert (said.returncode, said.stderr, revision) == (0, "", committed), (said, revision, committed)
        testing.step("backups of a follower and a learner that were behind have all writes")

        newest = put(cluster, follower)
        for member in cluster.founders:
            if member is not follower:
                member.kill()
        before = pathlib.Path(cluster.directory, "backup.db").read_bytes()
        for member in (follower, learner):
            said, _ = save(cluster, member, "--require-quorum", "--command-timeout=1s")
            assert said.returncode != 0 and "quorum" in said.stderr and "unknown flag" not in said.stderr, said
            assert pathlib.Path(cluster.directory, "backup.db").read_bytes() == before
        said, revision = save(cluster, follower)
        assert said.returncode == 0 and "Warning" in said.stderr and "quorum" in said.stderr and revision == newest, said
        testing.step("without a quorum the command warns, or fails and leaves the older file")


if __name__ == "__main__":
    main()
