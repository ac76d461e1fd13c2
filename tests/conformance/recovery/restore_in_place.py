"""`kvutl snapshot restore --in-place`, with the log in the data directory (`inside`) or in a --wal-dir (`apart`)."""
import hashlib
import itertools
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.stored_keys import Keys


def files(directory):
    """Without the zeros that a log has allocated ahead."""
    def digest(path):
        with path.open("rb") as file:
            return path.stat().st_size, hashlib.sha256(file.read(1 << 20)).digest()

    return {str(path.relative_to(directory)): digest(path) for path in directory.rglob("*") if path.is_file()}


class Scene:
    def __init__(self, args, cluster):
        self.kvutl = testing.need_helper(args, "kvutl")
        (self.member,) = cluster.members
        self.keys = Keys(self.member)
        self.volumes = pathlib.Path(cluster.directory, "volumes")
        self.backup = f"{cluster.directory}/backup.db"
        self.member.data_dir = f"{self.volumes}/data"
        self.member.extra_args = [f"--wal-dir={self.volumes}/log"] if args.log == "apart" else []

    def restore(self, *flags, under=(), backup=None):
        url = self.member.peer_url
        return subprocess.run([*under, self.kvutl, "snapshot", "restore", backup or self.backup, "--in-place", "--name=m0",
                               f"--data-dir={self.member.data_dir}", f"--initial-cluster=m0={url}",
                               f"--initial-advertise-peer-urls={url}", *self.member.extra_args, *flags],
                              capture_output=True, text=True, timeout=120, check=False)

    def refused(self, cause, *flags, backup=None):
        before = files(self.volumes)
        done = self.restore(*flags, backup=backup)
        assert done.returncode != 0 and cause in done.stderr and files(self.volumes) == before, done
        return done.stderr

    def serve(self):
        """Returns the value that the member had, and the revision of a new one; None if it waits for the restore."""
        self.member.start()
        try:
            self.member.wait_healthy()
        except AssertionError:
            assert "Repeat it" in self.member.log_tail(1), self.member.log_tail()
            return None
        found = self.keys.values("key")["key"], self.keys.put("key", "later")
        self.member.kill()
        return found


def refusals(scene):
    assert "stop it first" in scene.restore().stderr
    assert "stop it first" in scene.restore(f"--wal-dir={scene.member.data_dir}/member/wal").stderr
    scene.member.kill()
    damaged = pathlib.Path(scene.backup + ".damaged")
    damaged.write_bytes(pathlib.Path(scene.backup).read_bytes()[:-32] + bytes(32))
    scene.refused("sha256", backup=damaged)
    scene.refused("see revisions again", "--bump-revision=1", "--mark-compacted")
    scene.refused("wal-dir", f"--wal-dir={scene.volumes}/typo")
    scene.refused("wal-dir", "--wal-dir=" if scene.member.extra_args else f"--wal-dir={scene.volumes}")
    assert scene.serve()[0] == b"later"
    testing.step("a refused restore leaves the member as it was")


def repeated(scene):
    for number in (1, 2, 3):
        done = scene.restore()
        assert scene.serve() == (b"saved", number * 10**9 + 3), done
        if number > 1:
            subprocess.run(re.search(r"`(rm -r .*)`", done.stderr)[1], shell=True, check=True)
            assert not list(scene.volumes.rglob("before-restore*"))
    testing.step("each restore of one file continues above the last, and its command removes the old data")


def killed(scene):
    original = f"{scene.volumes}.original"
    scene.volumes.rename(original)
    old = {re.sub("^(data|log)/", r"\1/before-restore-1/", name): digest for name, digest in files(pathlib.Path(original)).items()
           if name != "log/lock"}
    outcomes = []
    for call in ("fsync", "fdatasync", "/^rename"):
        for number in itertools.count(1):
            assert number < 200
            shutil.rmtree(scene.volumes, ignore_errors=True)
            subprocess.run(["cp", "-a", "--sparse=always", original, scene.volumes], check=True)
            done = scene.restore(under=["strace", "-f", "-o", os.devnull, f"--trace={call}",
                                        f"--inject={call}:signal=KILL:when={number}"])
            if "restored snapshot" in done.stderr:
                break
            # The member tries a copy, because the repeated restore must find what the kill has left.
            subprocess.run(["cp", "-a", "--sparse=always", scene.volumes, f"{scene.volumes}.left"], check=True)
            outcomes.append(scene.serve())
            shutil.rmtree(scene.volumes)
            os.rename(f"{scene.volumes}.left", scene.volumes)
            done = scene.restore()
            assert done.returncode == 0 and old.items() <= files(scene.volumes).items(), (call, number, done)
            assert scene.serve() == (b"saved", 4 * 10**9 + 3), (call, number)
    assert set(outcomes) == {(b"later", 3 * 10**9 + 4), None, (b"saved", 4 * 10**9 + 3)}, outcomes
    testing.step(f"after {len(outcomes)} kills the old data are whole, and the repeated restore finishes; "
                 f"{outcomes.count(None)} times no member starts before that")


def unreadable(scene):
    scene.serve()
    for manifest in scene.volumes.glob("data/member/rocksdb/*/MANIFEST*"):
        manifest.unlink()
    flags = re.search(r"--bump-revision=\d+ --mark-compacted", scene.refused("cannot be read"))[0]
    scene.restore(*flags.split()).check_returncode()
    value, revision = scene.serve()
    assert value == b"saved" and 5 * 10**9 < revision < 10**14
    testing.step("old data without a readable revision need the flags of the message")


def await_archive(scene, archive, revision):
    def reaches_it():
        done = subprocess.run([scene.kvutl, "backup", "verify", f"--from={archive}", "-w", "json"],
                              capture_output=True, timeout=60, check=False)
        return done.returncode == 0 and int(json.loads(done.stdout)["revision"]) >= revision

    wait_until(f"the archive has revision {revision}", reaches_it, 60, 0.2)


def with_authentication(args):
    """A state from before `auth enable` replaces the data only on request."""
    cluster = Cluster(args.implementation, 1, ["--bcrypt-cost=4"])
    scene = Scene(args, cluster)
    member, archive, root = scene.member, f"file://{cluster.directory}/archive", "--user=root:word"
    place = [f"--data-dir={member.data_dir}", *member.extra_args]
    member.extra_args = [*member.extra_args, f"--backup-to={archive}", "--backup-sync-interval=1s"]
    os.mkdir(f"{cluster.directory}/archive")
    with cluster:
        await_archive(scene, archive, 1)
        revisions = [scene.keys.put("key", "open")]
        cluster.kvctl("snapshot", "save", scene.backup)
        revisions.append(scene.keys.put("key", "still open"))
        cluster.kvctl(root, "auth", "enable", "--create-root")
        cluster.kvctl(root, "put", "key", "locked")
        cluster.kvctl(root, "snapshot", "save", scene.backup + ".locked")
        await_archive(scene, archive, revisions[1] + 1)
        member.kill()
        member.extra_args = place[1:]
        scene.refused("--turn-auth-off")

        def recover(revision):
            return subprocess.run([scene.kvutl, "recover", f"--from={archive}", f"--to-revision={revision}", *place],
                                  capture_output=True, text=True, timeout=120, check=False)

        assert "--turn-auth-off" in recover(revisions[0]).stderr
        for done in (recover(revisions[1] + 1), scene.restore(backup=scene.backup + ".locked")):
            assert done.returncode == 0, done
        scene.refused("--turn-auth-off")
        assert scene.restore("--turn-auth-off").returncode == 0 and scene.serve()[0] == b"open"
    testing.step("a restore turns authentication off only on request")


def main():
    args = testing.arguments(__doc__, log=["inside", "apart"])
    testing.need_program("strace")
    cluster = Cluster(args.implementation, 1, ["--heartbeat-interval=10", "--election-timeout=100"])
    scene = Scene(args, cluster)
    with cluster:
        scene.keys.put("key", "saved")
        cluster.kvctl("snapshot", "save", scene.backup)
        for _ in range(3):
            scene.keys.put("key", "later")
        for part in (refusals, repeated, killed, unreadable):
            part(scene)
    with_authentication(args)


main()
