"""One file of a member is damaged in each round. Every response afterwards has to be right, or an error."""
import errno
import itertools
import os
import random
import shutil
import subprocess

import file_parts
from checked_client import CheckedClient, Refused
from faulty_member import FaultyMember, add_learner
from lib.cluster import wait_until
from store_model import Model

MEMBER_ARGS = ("--snapshot-count=10", "--snapshot-catchup-entries=2", "--max-txn-ops=1000")
KIND_WEIGHTS = {"sst": 20, "blob": 4, "MANIFEST": 4, "wal": 5}
PART_WEIGHTS = {"first block": 6, "data": 3}
LEASES = range(1, 21)


class Original:
    """A data directory to which each round returns, with what a member must respond on it."""

    def __init__(self, member, client, compacted, link):
        self.model, self.compacted = client.model, compacted
        self.hash = client.hash(self.model.revision)
        member.finish()  # the last writes are only in the log
        paths = [os.path.join(folder, name) for folder, _, names in os.walk(member.data_dir) for name in names]
        self.files = {path: (file_parts.used_bytes(path), os.path.getsize(path)) for path in paths}
        self.folders = [folder for folder, _, _ in os.walk(member.data_dir)]
        # With another inode of this file the member takes the directory for a copy.
        self.synced, self.link = os.path.join(member.data_dir, "member", "wal", "synced"), link
        os.link(self.synced, link)

    def restore(self, as_copy=False):
        shutil.rmtree(self.folders[0])
        for folder in self.folders:
            os.mkdir(folder, 0o700)
        if not as_copy:
            os.link(self.link, self.synced)
        for path, (data, size) in self.files.items():
            with open(path, "wb") as file:
                file.write(data)
                file.truncate(size)


class DamageDrill:
    def __init__(self, cluster, tools, rng):
        self.cluster, self.tools = cluster, tools
        cluster.args = list(MEMBER_ARGS)
        self.member, self.learner = (FaultyMember(cluster, name, tools.faults) for name in ("m0", "learner"))
        cluster.found([self.member])
        cluster.members = [self.member, self.learner]
        self.originals = [self.written(rng)]
        self.originals.append(self.restored(rng, self.originals[0]))

    def write_some(self, client, rng, transactions):
        for _ in range(transactions):
            operations = []
            for number in rng.sample(range(700), 25):
                key = b"key/%03d" % number
                size = 9000 if rng.random() < 0.02 else rng.choice((0, 150, 150, 400))
                lease = rng.choice(LEASES) if rng.random() < 0.1 else 0
                operations.append(("delete", key, b"") if rng.random() < 0.1 else ("put", key, rng.randbytes(size), lease))
            client.write(operations)

    def restart(self, client, split=False):
        self.member.stop()
        if split:
            databases = os.path.join(self.member.data_dir, "member", "rocksdb")
            with open(os.path.join(databases, "ACTIVE"), encoding="utf-8") as active:
                subprocess.run([self.tools.split_tables, os.path.join(databases, active.read())], check=True, timeout=60)
        assert self.member.serve(client)

    def written(self, rng):
        """A level of many small files, and above it files that overwrite, delete and sweep its records."""
        client = CheckedClient(self.member, Model())
        assert self.member.serve(client)
        for lease in LEASES:
            client.call("lease/grant", ID=lease, TTL=100_000)
            client.model.leases.add(lease)
        self.write_some(client, rng, 50)
        self.restart(client, split=True)
        self.write_some(client, rng, 8)
        client.call("kv/compaction", revision=15, physical=True)
        self.restart(client)
        self.write_some(client, rng, 4)
        return Original(self.member, client, 15, os.path.join(self.cluster.directory, "synced-written"))

    def restored(self, rng, source):
        """Files that a restore has written, and a log that does not reach back to the first write."""
        member, client = self.member, CheckedClient(self.member, source.model.copy())
        backup = os.path.join(self.cluster.directory, "backup.db")
        assert member.serve(client)
        self.cluster.kvctl("snapshot", "save", backup, endpoint=member)
        member.finish()
        shutil.rmtree(member.data_dir)
        subprocess.run([self.tools.kvutl, "snapshot", "restore", backup, "--bump-revision=0", "--data-dir", member.data_dir,
                        "--name", member.name, "--initial-cluster", f"{member.name}={member.peer_url}",
                        "--initial-advertise-peer-urls", member.peer_url], check=True, capture_output=True, timeout=60)
        assert member.serve(client)
        self.write_some(client, rng, 4)
        self.restart(client)
        self.write_some(client, rng, 4)
        return Original(member, client, source.compacted, os.path.join(self.cluster.directory, "synced-restored"))

    def damage(self, rng, in_copy):
        """Returns the kind of file, the kind of block and the fault."""
        files = file_parts.files_by_kind(self.member.data_dir)
        if in_copy:
            del files["wal"]  # a copy of a running member may end anywhere in its log (decision 11)
        kind, = rng.choices(list(files), [KIND_WEIGHTS.get(name, 1) for name in files])
        path, = rng.choices(files[kind], [min(os.path.getsize(name), 50_000) + 5000 for name in files[kind]])
        parts = file_parts.parts_of(kind, path)
        part, = rng.choices(list(parts), [PART_WEIGHTS.get(name, 1) for name in parts])
        offset = rng.randrange(*parts[part])
        fault, = rng.choices(("flip", "cut", "unreadable"), (2, 1, 1))
        if fault == "unreadable":
            self.member.set_faults(unreadable=(os.stat(path).st_ino, offset, offset + 1))
        elif fault == "cut":
            os.truncate(path, offset)
        else:
            with open(path, "r+b") as file:
                byte = os.pread(file.fileno(), 1, offset)[0]
                os.pwrite(file.fileno(), bytes([byte ^ 1 << rng.randrange(8)]), offset)
        print(f"{fault}: byte {offset} ({part}) of {path}", file=self.tools.story)
        return kind, part, fault

    def reads(self, client, original, rng):
        """Every kind of read, in random order."""
        now = client.model.revision

        def same_hash():
            assert client.hash(original.model.revision) == original.hash, "the hash is wrong"

        reads = [lambda: client.check_list(now), lambda: client.check_list(now, in_txn=True),
                 lambda: client.check_list(now, limit=rng.randrange(1, 500), in_txn=True),
                 lambda: client.check_list(now, revision=rng.randrange(original.compacted, now)),
                 lambda: [client.check_get(record) for record in rng.sample(client.model.records_at(now), 5)],
                 lambda: client.check_watch(original.compacted), lambda: client.check_backup(now), client.check_leases, same_hash]
        rng.shuffle(reads)
        return reads

    def join(self, client):
        """A new member gets a snapshot."""
        def cannot_send():
            return not self.member.alive() or "the database is damaged" in self.member.log()

        shutil.rmtree(self.learner.data_dir, ignore_errors=True)
        learner = add_learner(self.member, self.learner, client.model)
        self.learner.start()
        try:
            now = client.model.revision
            wait_until("the new member catches up", lambda: cannot_send() or learner.revision(1) == now, 60, 0.02)
            if cannot_send():
                raise Refused("the member sends no snapshot")
            learner.check_list(now)
        finally:
            self.learner.finish()

    def use(self, steps):
        """True if all steps succeed."""
        refused = False
        for step in steps:
            try:
                step()
            except Refused:
                refused = True
        return not refused

    def round(self, rng):
        """Returns what was done, and the outcome."""
        member, original = self.member, rng.choices(self.originals, (2, 1))[0]
        client = CheckedClient(member, original.model.copy())
        member.set_faults()
        state, = rng.choices(("running", "at rest", "in a copy"), (6, 3, 2))
        running = state == "running"
        original.restore(as_copy=state == "in a copy")
        if running:
            assert member.serve(client), "the member does not start on undamaged data"
        kind, part, fault = self.damage(rng, state == "in a copy")
        right = running or member.serve(client)
        if right:
            steps = self.reads(client, original, rng)
            if rng.random() < 0.2:
                steps.insert(0, client.defragment)  # RocksDB's compaction reads the damaged file
            if rng.random() < 0.1:
                steps.insert(0, lambda: self.join(client))
            right = self.use(steps)
        acknowledged = right and self.use([lambda: client.write([("put", b"last", b"acknowledged", 0)])])
        member.finish()
        if acknowledged or fault == "unreadable":
            # A running member reads its log and its manifest only at the next start. A failed read has destroyed nothing.
            member.set_faults()
            serves = member.serve(client)
            if serves and not acknowledged and client.revision() == original.model.revision:
                client.model.undo_after(original.model.revision)
            whole = serves and self.use(self.reads(client, original, rng))
            assert whole or fault != "unreadable", "data are lost after a read has failed"
            right = right and whole
            member.finish()
        return [f"{kind} {part}", fault, state, "all right" if right else "error"]

    def over_quota(self):
        """An exceeded quota is a full disk: the member goes on, and its database recovers."""
        member, original = self.member, self.originals[0]
        client = CheckedClient(member, original.model.copy())
        member.set_faults()
        original.restore()
        assert member.serve(client)
        member.set_faults(over_quota=True)
        client.call("maintenance/defragment")
        wait_until("a full disk", lambda: not member.alive() or "the disk of the database is full" in member.log(), 60)
        client.check_list(client.model.revision)
        member.set_faults()
        wait_until("the recovery", lambda: "has space again" in member.log(), 60)
        client.write([("put", b"last", b"acknowledged", 0)])
        client.check_backup(client.model.revision)
        member.finish()

    def failed_writeback(self):
        """A file whose writeback has failed is not used: the member waits for disk space, or exits. No write is lost."""
        member, original, rng = self.member, self.originals[0], random.Random(1)
        for error, value_bytes in itertools.product((errno.ENOSPC, errno.EIO), (4_000, 40_000)):  # a table, a blob file
            client = CheckedClient(member, original.model.copy())
            original.restore()
            assert member.serve(client)
            for batch in range(3_000_000 // (25 * value_bytes)):
                client.write([("put", b"new/%d/%d" % (batch, i), rng.randbytes(value_bytes), 0) for i in range(25)])
            member.set_faults(writeback_errno=error)
            self.use([client.defragment])
            if error == errno.ENOSPC:
                wait_until("a full disk", lambda: "the disk of the database is full" in member.log(), 60)
                member.set_faults()
                wait_until("the recovery", lambda: "has space again" in member.log(), 60)
            else:
                wait_until("the exit", lambda: not member.alive(), 60)
                assert os.strerror(error) in member.log() and "the database is damaged" not in member.log()
                member.set_faults()
            member.finish()
            assert member.serve(client)
            client.check_backup(client.model.revision)
            member.finish()
