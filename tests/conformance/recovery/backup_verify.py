"""`kvutl backup verify`, and what `kvutl restore` and `kvctl backup list` say about an archive that has lost something.
`damage`: files of a new archive are removed, damaged, or changed together with their checksums. `old`: the archive in
fixtures/archive-0.2.0.tar.gz is restored. `record` writes that file; --bin-dir must then have the programs of kvd 0.2.0."""
import contextlib
import glob
import hashlib
import json
import os
import re
import shutil
import struct
import subprocess
import sys
import tarfile
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from recovery.backup import Archive, hash_now, metric, other_data, utc, wait_archived
from lib import testing
from lib.cluster import Cluster, wait_until

FIXTURE = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "fixtures", "archive-0.2.0.tar.gz")


def crc32c(crc, data):
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def with_frame_checksums(segment):
    out, crc = b"", 0
    while len(out) < len(segment):
        size, = struct.unpack_from("<I", segment, len(out))
        message = segment[len(out) + 8:len(out) + 8 + size]
        crc = crc32c(crc, message)
        out += struct.pack("<II", size, crc) + message
    return out


def read(path):
    with open(path, "rb") as file:
        return file.read()


@contextlib.contextmanager
def changed(path, content):
    """The file has this content for a while; None: it is missing."""
    before = read(path)
    os.remove(path)
    if content is not None:
        with open(path, "wb") as file:
            file.write(content)
    yield
    with open(path, "wb") as file:
        file.write(before)


class Verifier(Archive):
    def __init__(self, args, place):
        self.target, self.scratch, self.new = (os.path.join(place, name) for name in ("archive", "scratch", "new"))
        os.makedirs(self.target, exist_ok=True)
        os.mkdir(self.scratch)
        super().__init__(args, "file://" + self.target)

    def files(self, pattern):
        return sorted(glob.glob(os.path.join(self.target, "*", pattern)))

    def verify(self, *words):
        result = self.run("kvutl", "backup", "verify", "--from", self.url, "--scratch-dir", self.scratch, "-w", "json", *words)
        assert not os.listdir(self.scratch)
        return result

    def passes(self, *words):
        code, output, errors = self.verify(*words)
        assert code == 0, (words, errors)
        return json.loads(output)

    def fails(self, text, *words):
        code, output, errors = self.verify(*words)
        assert code == 1 and not output and len(errors) == 1 and re.search(text, errors[0]), (words, code, errors)
        return errors[0]

    def both_fail(self, text):
        """Returns the revision that the error names, after it has restored it."""
        shutil.rmtree(self.new, ignore_errors=True)
        self.refuses(self.new, text)
        named = re.search(r"--to-revision (\d+)( --timeline \S+)?", self.fails(text))
        if named:
            assert self.hash_at(self.new, *named[0].split())[1] == int(named[1])
        return named and int(named[1])

    def list_warnings(self):
        return subprocess.run([os.path.join(self.bin_dir, "kvctl"), "backup", "list", "--from", self.url], capture_output=True,
                              text=True, timeout=60, check=False).stderr


def write_archive(args, archive):
    """Two bases, with segments after each. Returns the HashKV at the end."""
    with Cluster(args.implementation, 1, ["--backup-to", archive.url, "--backup-sync-interval", "1s"]) as cluster:
        member = cluster.members[0]
        wait_until("the first hash", lambda: archive.files("hash-*"), 60)
        assert archive.passes("--max-age", "10m")["revision"] == 1
        other_data(cluster)
        cluster.etcdctl("put", "early", "in the second base")
        wait_archived(member)
        assert metric(member, "kvd_backup_restorable") == 1 and metric(member, "kvd_backup_breaks_total") == 0
        with changed(archive.files("base-*")[0], None):
            wait_until("a new base with its hash", lambda: len(archive.files("hash-*")) == 2, 60)
        assert metric(member, "kvd_backup_breaks_total") > 0
        for value in "first", "second", "third":
            cluster.etcdctl("put", value, value + " value")
            wait_archived(member)
        expected = hash_now(cluster)
        member.stop()
    return expected


def damage(args, place):
    archive = Verifier(args, place)
    archive.fails("there is no archive")
    expected = write_archive(args, archive)
    last = expected[1]
    newest = archive.passes()
    assert newest["revision"] == last and newest["equalHashes"] == 4, newest
    assert archive.passes("--all")["equalHashes"] > 4
    assert archive.hash_at(archive.new) == expected and not archive.list_warnings()
    archive.fails("ago; --max-age is 1ms", "--max-age", "1ms")
    archive.fails("must be positive", "--max-age", "0s")
    archive.fails("cannot create a directory", "--scratch-dir", os.path.join(place, "missing"))
    testing.step("an intact archive is verified")

    old_base, base = archive.files("base-*")
    second, third = (next(path for path in archive.files("log-*") if value in read(path))
                     for value in (b"second value", b"third value"))
    with changed(second, None):
        assert archive.both_fail("lacks the segment") == last - 2
        assert "newest state cannot be restored" in archive.list_warnings()
    with changed(third, None):
        assert archive.both_fail("lacks the segment") == last - 1
    with changed(second, read(second)[:-1]):
        assert archive.both_fail("is cut off") == last - 2
    with changed(base, read(base)[:-1]):
        archive.fails("is damaged.*can be restored without that file")
        assert archive.hash_at(archive.new) == expected
    for path in archive.files("newest")[0], archive.files("hash-*")[-1]:
        with changed(path, b"x"):
            archive.fails("is cut off")
            assert archive.hash_at(archive.new) == expected
    with changed(old_base, read(old_base)[:-1]):
        archive.passes()
        archive.fails("is damaged", "--all")
    testing.step("missing and damaged files: the error names a revision that can be restored")

    with changed(second, with_frame_checksums(read(second).replace(b"second value", b"another text"))):
        assert archive.both_fail("have another hash") == last - 2
        other = archive.hash_at(archive.new, "--skip-hash-check")
        assert other[1] == last and other != expected
    database = read(base)[:-32].replace(b"in the second base", b"in another backup.")
    with changed(base, database + hashlib.sha256(database).digest()):
        archive.both_fail("HashKV at revision")
    testing.step("other data with valid checksums differ from the recorded hashes")


def record(args, place):
    """The leader is killed with writes that it has not archived."""
    archive = Verifier(args, place)
    with Cluster(args.implementation, 3, ["--backup-to", archive.url]) as cluster:
        leader = cluster.leader()
        wait_until("a base", lambda: archive.files("base-*"), 60)
        other_data(cluster)
        time.sleep(2)
        facts = {"middle": hash_now(cluster), "middle time": utc(time.time())}
        wait_archived(leader)
        cluster.etcdctl("put", "before the kill", "1")
        time.sleep(6)
        facts["unknown time"] = utc(time.time())
        leader.kill()
        leader = cluster.leader()
        cluster.etcdctl("put", "after the kill", "1", endpoint=leader)
        wait_archived(leader)
        facts["end"] = hash_now(cluster)
    with open(os.path.join(archive.target, "facts.json"), "w") as file:
        json.dump(facts, file)
    with tarfile.open(FIXTURE, "w:gz") as tar:
        tar.add(archive.target, "archive")


def old(args, place):
    with tarfile.open(FIXTURE) as tar:
        tar.extractall(place)
    archive = Verifier(args, place)
    facts = json.loads(read(os.path.join(archive.target, "facts.json")))
    archive.refuses(archive.new, f"does not record.*--to-revision {facts['middle'][1]} ", "--to-time", facts["unknown time"])
    assert list(archive.hash_at(archive.new)) == facts["end"]
    assert list(archive.hash_at(archive.new, "--to-time", facts["middle time"])) == facts["middle"]
    assert [part["lastRevision"] for part in archive.list()] == [facts["end"][1]] and not archive.list_warnings()
    archive.fails("no hash to compare with: kvd 0.2.0")
    found = archive.passes("--allow-no-hashes", "--all")
    assert (found["revision"], found["equalHashes"]) == (facts["end"][1], 0), found
    with changed(archive.files("log-*")[0], None):
        archive.fails("lacks the segment", "--allow-no-hashes")
    testing.step("an archive of kvd 0.2.0 is restored, and verified only on request")


def main():
    cases = {"damage": damage, "old": old, "record": record}
    args = testing.arguments(__doc__, case=tuple(cases))
    with tempfile.TemporaryDirectory(prefix="kvd-archive-") as place:
        cases[args.case](args, place)


if __name__ == "__main__":
    main()
