"""The archive of --backup-to, in a directory. Three members under load write it, and one of them is killed. Then the cluster is
lost, and is restored to a revision whose HashKV was noted, and to a time. A target that fails holds up no write, and wrong
requests change nothing. `short`: a few seconds of load; `long`: 5,000 writes a second for a minute; `target`: the target that
fails; `s3`: the load of `long`, and an encrypted archive in an object store."""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment, die_with_parent, free_port, wait_until
from lib.load import Load
from lib.releases import go_program

AS_IT_IS = "--bump-revision=0"


def utc(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(seconds)) + f".{int(seconds * 1000) % 1000:03}Z"


class Archive:
    """A cluster that writes to the archive at `url`, and the tools that read it."""

    def __init__(self, args, url, *flags, open_target=None):
        self.url, self.flags, self.bin_dir = url, list(flags), args.bin_dir
        self.open_target = open_target

    def run(self, program, *words):
        done = subprocess.run([os.path.join(self.bin_dir, program), *words], capture_output=True, text=True, timeout=300,
                              env=clean_environment())
        errors = [line for line in done.stderr.splitlines() if line.startswith("Error: ")]
        return done.returncode, done.stdout, errors

    def list(self):
        code, output, errors = self.run("kvctl", "backup", "list", "--from", self.url, "-w", "json", *self.flags)
        assert code == 0, errors
        return json.loads(output)

    def restore(self, member, *words):
        founders = ",".join(f"{m.name}={m.peer_url}" for m in member.cluster.founders)
        code, _, errors = self.run("kvutl", "restore", "--from", self.url, "--data-dir", member.data_dir, "--name", member.name,
                                   "--initial-cluster", founders, "--initial-advertise-peer-urls", member.peer_url, *self.flags,
                                   *words)
        assert code == 0, errors

    def refuses(self, directory, text, *words, url=None):
        """The restore fails with one line that has `text`, and leaves nothing."""
        before = os.path.exists(directory)
        code, _, errors = self.run("kvutl", "restore", "--from", url or self.url, "--data-dir", directory, *self.flags, *words)
        assert code == 1 and len(errors) == 1 and re.search(text, errors[0]), (words, code, errors)
        assert os.path.exists(directory) == before, f"{words} has made {directory}"

    def hash_at(self, directory, *words):
        """(HashKV, its revision, compact revision) of a restored member that does not run."""
        shutil.rmtree(directory, ignore_errors=True)
        code, _, errors = self.run("kvutl", "restore", "--from", self.url, "--data-dir", directory, AS_IT_IS, *self.flags, *words)
        assert code == 0, errors
        found = json.loads(self.run("kvutl", "hashkv", directory, "-w", "json")[1])
        return found["hash"], found["hashRevision"], found["compactRevision"]


def metric(member, name):
    with urllib.request.urlopen(member.client_url + "/metrics", timeout=5) as page:
        return next(float(line.split()[1]) for line in page.read().decode().splitlines() if line.startswith(name + " "))


def age(member):
    return metric(member, "kvd_backup_newest_restorable_age_seconds")


def wait_archived(member):
    """Until the archive has everything that is committed now."""
    start = time.monotonic()
    wait_until("the archive has caught up", lambda: time.monotonic() - start > age(member), 60)


def other_data(cluster):
    """What is not in HashKV, or changes it in another way than a put."""
    lease = cluster.etcdctl("lease", "grant", "1000").stdout.split()[1]
    cluster.etcdctl("put", "leased", "1", f"--lease={lease}")
    revoked = cluster.etcdctl("lease", "grant", "1000").stdout.split()[1]
    cluster.etcdctl("put", "revoked", "1", f"--lease={revoked}")
    cluster.etcdctl("lease", "revoke", revoked)
    cluster.etcdctl("put", "deleted", "1")
    cluster.etcdctl("txn", stdin='value("deleted") = "1"\n\ndel deleted\nput kept 2\n\n\n')
    cluster.etcdctl("compaction", "5")
    cluster.etcdctl("role", "add", "reader")
    cluster.etcdctl("user", "add", "someone:secret")
    cluster.etcdctl("user", "grant-role", "someone", "reader")


def other_members(cluster):
    add = ["member", "add", "learner", "--learner", "--peer-urls=http://127.0.0.1:1"]
    wait_until("a learner", lambda: cluster.etcdctl(*add, check=False).returncode == 0, 30)
    ids = cluster.member_ids(endpoint=cluster.members[0])
    cluster.etcdctl("member", "remove", next(ids[name] for name in ids if not name.startswith("m")))


def hash_now(cluster):
    """While nothing is written."""
    member = next(m for m in cluster.members if m.alive())
    cluster.etcdctl("get", "none", endpoint=member)  # HashKV does not wait for a member that is behind
    found = member.hash_kv()
    revision = found.get("hash_revision") or found["header"]["revision"]
    return found["hash"], revision, found.get("compact_revision", 0)


def write(load, seconds):
    """5,000 writes a second, or as many as the clients manage if `seconds` is none."""
    if not seconds:
        load.run()
        time.sleep(2)
        return load.stop()
    total, begun = 0, time.monotonic()
    for _ in range(seconds):
        start = time.monotonic()
        total = load.count(5000)
        time.sleep(max(0, start + 1 - time.monotonic()))
    testing.step(f"{5000 * seconds / (time.monotonic() - begun):.0f} writes a second")
    return total


def lost_cluster(args, archive, seconds):
    """The load, the kill, and the restores."""
    killload = testing.need_helper(args, "conformance_killload")
    with Cluster(args.implementation, 3, ["--backup-to", archive.url, "--backup-sync-interval", "1s", *archive.flags]) as cluster:
        other_data(cluster)
        if archive.open_target:
            # The base is larger than what is sent at once.
            for i in range(12):
                cluster.etcdctl("put", f"large{i}", stdin=os.urandom(500_000).hex())
            archive.open_target()
        wait_archived(cluster.leader())  # with a base
        with Load(killload, cluster) as load:
            write(load, seconds and seconds // 2)
            before = hash_now(cluster)
            wait_archived(cluster.leader())  # the last write gets its time with the next mark
            moment = utc(time.time())
            time.sleep(1.2)
            other_members(cluster)
            leader = cluster.leader()
            load.run()
            leader.kill()
            time.sleep(3)
            load.stop()
            write(load, seconds and seconds // 2)
            after = hash_now(cluster)
        cluster.etcdctl("put", "later", "1", endpoint=cluster.leader())
        wait_archived(cluster.leader())
        testing.step(f"an archive under load, revision {after[1]}; the leader was killed")
        ranges = archive.list()
        assert len(ranges) == 1, f"the new leader has not gone on with the archive: {ranges}"
        assert ranges[0]["lastRevision"] > after[1], ranges
        for member in cluster.members:
            if member.alive():
                member.kill()
            shutil.rmtree(member.data_dir)

        scratch = os.path.join(cluster.directory, "scratch")
        assert archive.hash_at(scratch, "--to-revision", str(before[1])) == before
        assert archive.hash_at(scratch, "--to-time", moment) == before
        assert archive.hash_at(scratch)[1] == after[1] + 1
        start = time.monotonic()
        for member in cluster.members:
            archive.restore(member, AS_IT_IS, "--to-revision", str(after[1]))
        testing.step(f"three members restored in {time.monotonic() - start:.1f} s")
        for member in cluster.members:
            member.start()
        for member in cluster.members:
            member.wait_healthy()
        for member in cluster.members:
            assert hash_now(cluster) == after, f"{member.name}: {hash_now(cluster)}, not {after}"
        assert cluster.etcdctl("get", "leased").stdout.split() == ["leased", "1"]
        assert cluster.etcdctl("user", "get", "someone").stdout.split() == ["User:", "someone", "Roles:", "reader"]
        cluster.etcdctl("put", "after the restore", "1")
        cluster.wait_equal()
        wait_archived(cluster.leader())
        assert len(archive.list()) == 2
        testing.step("the cluster has the HashKV of that revision, and goes on with a new timeline")
        return ranges[0]


def bad_requests(archive, directory, known):
    """None of them changes anything."""
    new, revision = os.path.join(directory, "new"), str(known["lastRevision"])
    archive.refuses(directory, "not empty")
    archive.refuses(new, "is before the archive begins", "--to-time", "2020-01-01T00:00Z")
    archive.refuses(new, "its oldest revision is restored with", "--to-time", "2020-01-01T00:00Z")
    archive.refuses(new, "nothing at 2099", "--to-time", "2099-01-01T00:00Z")
    archive.refuses(new, "no time with a zone, like", "--to-time", "yesterday")
    archive.refuses(new, "does not have revision|ends at revision", "--to-revision", "123456789", "--timeline", known["timeline"])
    archive.refuses(new, "exclude each other", "--to-revision", "5", "--to-time", "2099-01-01T00:00Z")
    archive.refuses(new, "there is no timeline", "--timeline", "x")
    archive.refuses(new, "no place for an archive", url="ftp://x")
    archive.refuses(new, "does not exist", url="file:///does/not/exist")

    # Damage. The archive is in a directory.
    timeline = os.path.join(archive.url.removeprefix("file://"), known["timeline"])
    names = sorted(os.listdir(timeline))
    base = os.path.join(timeline, next(name for name in names if name.startswith("base-")))
    segment = os.path.join(timeline, [name for name in names if name.startswith("log-")][-2])
    wanted = ["--to-revision", revision, "--timeline", known["timeline"]]
    # A restore that fails at a segment ends while the entries before it are still applied. So it is repeated.
    for path, text, times in ((base, "is damaged", 1), (segment, "checksum|cut off", 5)):
        with open(path, "rb") as file:
            content = file.read()
        for damaged in times * (content[:-1], content[:len(content) // 2] + bytes([content[len(content) // 2] ^ 1])
                                + content[len(content) // 2 + 1:]):
            with open(path, "wb") as file:
                file.write(damaged)
            archive.refuses(new, text, *wanted)
        with open(path, "wb") as file:
            file.write(content)
    os.rename(segment, segment + ".away")
    archive.refuses(new, "does not have revision|lacks the segment", *wanted)
    os.rename(segment + ".away", segment)
    os.rename(base, base + ".away")
    archive.refuses(new, "no complete base", *wanted)
    os.rename(base + ".away", base)
    archive.hash_at(new, *wanted)
    testing.step("bad requests and damaged files: one line each, and nothing changed")


def failing_target(args, directory):
    """The directory goes away, as that of a server which is not reached."""
    target = os.path.join(directory, "target")
    os.mkdir(target)
    archive = Archive(args, "file://" + target)
    with Cluster(args.implementation, 1, ["--backup-to", archive.url, "--backup-sync-interval", "1s"]) as cluster:
        member = cluster.members[0]
        cluster.etcdctl("put", "a", "1")
        wait_archived(member)
        os.rename(target, target + ".away")
        for i in range(10):
            start = time.monotonic()
            cluster.etcdctl("put", "a", str(i))
            assert time.monotonic() - start < 5
        wait_until("a warning", lambda: "cannot write the archive" in member.log(), 20)
        wait_until("the age rises", lambda: age(member) > 1, 20)
        assert metric(member, "kvd_backup_failures_total") > 0
        os.rename(target + ".away", target)
        wait_archived(member)
        # Stopped in order, a member alone goes on with its archive.
        cluster.etcdctl("put", "a", "last")
        member.stop()
        member.start()
        member.wait_healthy()
        cluster.etcdctl("put", "a", "after the restart")
        wait_archived(member)
        assert len(archive.list()) == 1
    testing.step("a target that was away for a while: no put waited, and the archive is complete")


def object_store(args, place):
    """An encrypted archive in a store with the API of S3: versitygw, which checks the signature of each request."""
    server = go_program("versitygw", "1.8.0")
    buckets = os.path.join(place, "buckets")
    os.mkdir(buckets)
    port = free_port()
    endpoint = f"http://127.0.0.1:{port}"
    os.environ.update(AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="secret")
    key = os.path.join(place, "key")
    with open(key, "w") as file:
        file.write(os.urandom(32).hex() + "\n")

    def make_bucket():
        wait_until("the bucket", lambda: subprocess.run(
            ["curl", "-sf", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", "id:secret", "-X", "PUT",
             "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", endpoint + "/backups"],
            check=False, stdout=subprocess.DEVNULL).returncode == 0, 30)

    with open(os.path.join(place, "store.log"), "w") as log, subprocess.Popen(
            [server, "--access", "id", "--secret", "secret", "--port", f"127.0.0.1:{port}", "posix", buckets],
            stdout=log, stderr=log, preexec_fn=die_with_parent) as store:
        try:
            url = f"s3://backups/a/cluster?endpoint={endpoint}"
            archive = Archive(args, url, "--backup-encryption-key-file", key, open_target=make_bucket)
            known = lost_cluster(args, archive, 60)
            new = os.path.join(place, "new")
            Archive(args, url).refuses(new, "is encrypted")
            with open(key, "w") as file:
                file.write("0" * 64)
            archive.refuses(new, "has another key", "--to-revision", str(known["lastRevision"]))
            archive.refuses(new, "NoSuchBucket", url=f"s3://other?endpoint={endpoint}")
            os.environ["AWS_SECRET_ACCESS_KEY"] = "wrong"
            archive.refuses(new, "SignatureDoesNotMatch")
        finally:
            store.terminate()
    testing.step("an encrypted archive in an object store")


def main():
    args = testing.arguments(__doc__, case=("short", "long", "target", "s3"))
    with tempfile.TemporaryDirectory(prefix="kvd-archive-") as place:
        target = os.path.join(place, "archive")
        os.mkdir(target)
        archive = Archive(args, "file://" + target)
        if args.case == "target":
            return failing_target(args, place)
        if args.case == "s3":
            return object_store(args, place)
        known = lost_cluster(args, archive, 60 if args.case == "long" else 0)
        return bad_requests(archive, place, known)


if __name__ == "__main__":
    main()
