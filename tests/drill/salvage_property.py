"""Clients make conditional writes, leases and compactions. The member is killed, and one of its files is damaged at a random
place. After `kvutl salvage`, each key has its last acknowledged record, or the command has named it or its revisions."""
import argparse
import collections
import os
import pathlib
import random
import re
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

import backup_file
from lib import testing
from lib.calls import log_in
from lib.cluster import Cluster, Implementation
from lib.stored_keys import Keys, encoded
from scene import step
from self_repair import database, kvutl

DAMAGES_PER_STORE = 25
Record = collections.namedtuple("Record", "key created modified version value lease")


class Clients:
    """Write, and keep the model."""

    def __init__(self, member, rng):
        self.keys, self.rng = Keys(member), rng
        self.names = [b"key%03d" % number for number in range(rng.choice((8, 40, 120)))]
        self.model, self.leases, self.revision, self.compacted = {}, [], 1, 1
        self.has_password = False
        self.tried = collections.defaultdict(list)  # key -> the revisions that its writes have got or would have got

    def condition(self, key):
        """(comparison, whether it holds)"""
        now, holds = self.model.get(key), self.rng.random() < 0.9
        if now and self.rng.random() < 0.1:
            return {"target": "VALUE", "value": encoded(now.value if holds else b"other")}, holds
        return {"target": "MOD", "mod_revision": (now.modified if now else 0) + (not holds)}, holds

    def write(self):
        rng = self.rng
        key = rng.choice(self.names)
        guard, now = rng.choice((key, key, rng.choice(self.names))), self.model.get(key)
        compare, holds = self.condition(guard)
        keeps_value, deletes = now and rng.random() < 0.1, now and rng.random() < 0.15
        value = now.value if keeps_value else rng.randbytes(rng.choice((20, 300, 3000, 9000)))
        lease = rng.choice([0, 0, 0, *self.leases[-2:]])
        put = {"key": encoded(key), "lease": lease, **({"ignore_value": True} if keeps_value else {"value": encoded(value)})}
        self.tried[key].append(self.revision + 1)
        self.revision += holds
        operation = {"request_delete_range": {"key": encoded(key)}} if deletes else {"request_put": put}
        assert self.keys.write("kv/txn", compare=[{"key": encoded(guard), **compare}], success=[operation]) == self.revision
        if holds and deletes:
            del self.model[key]
        elif holds:
            created, version = (now.created, now.version) if now else (self.revision, 0)
            self.model[key] = Record(key, created, self.revision, version + 1, value, lease)

    def work(self, steps):
        for _ in range(steps):
            draw = self.rng.random()
            if draw < 0.04:
                self.leases.append(int(self.keys.call("lease/grant", TTL=3600, ID=self.rng.getrandbits(40) + 1)["ID"]))
            elif draw < 0.06 and self.leases:
                lease = self.leases.pop(0)
                self.revision = self.keys.write("lease/revoke", ID=lease)
                for key in [key for key, record in self.model.items() if record.lease == lease]:
                    self.tried[key].append(self.revision)
                    del self.model[key]
            elif draw < 0.08 and self.compacted < self.revision:
                self.compacted = self.rng.randint(self.compacted + 1, self.revision)
                self.keys.call("kv/compaction", revision=self.compacted)
            else:
                self.write()


def is_named(key, tried, said):
    if f'Lost: the key "{key.decode()}"' in said:
        return True
    if any(tried[-1] >= int(first) for first in re.findall(r"from revision (\d+) on", said)):
        return True
    gaps = re.findall(r'revisions (\d+) to (\d+)(?: to keys between "(\w*)" and (?:"(\w*)"|the end))?', said)
    return any(int(first) <= revision <= int(last) and after < key.decode() < (before or "~")
               for first, last, after, before in gaps for revision in tried)


def judge(member, clients):
    """Returns the kind of the outcome."""
    backup = pathlib.Path(member.cluster.directory, "salvaged.db")
    done = kvutl(member, "salvage", member.data_dir, backup)
    doubts_auth = done.returncode == 1 and "authentication is off in the backup" in done.stderr
    if done.returncode != 0 and not doubts_auth:
        assert done.returncode == 1 and "does not open" in done.stderr and not backup.exists(), done
        return "refused"
    tables = backup_file.buckets(backup.read_bytes())
    backup.unlink()
    has_auth = dict(tables["auth"]).get(b"authEnabled") == b"\1"
    assert not has_auth if doubts_auth else has_auth == clients.has_password, done
    records = {record[0]: Record(*record) for record in (backup_file.record(*row) for row in tables["key"])}
    found = {key: record for key, record in records.items() if record.version > 0}
    for key in found.keys() | clients.model.keys():
        assert found.get(key) == clients.model.get(key) or is_named(key, clients.tried[key], done.stdout), (key, done.stdout)
    if "from revision" in done.stdout:
        return "in doubt from a revision"
    leases = {int.from_bytes(lease, "big") for lease, _ in tables["lease"]}
    assert leases >= set(clients.leases) or '"lease"' in done.stdout, done.stdout
    return "named losses" if "Lost" in done.stdout else "whole"


def one_store(implementation, seed, outcomes):
    rng = random.Random(seed)
    with Cluster(implementation, 1) as cluster:
        (member,) = cluster.members
        clients = Clients(member, rng)
        clients.has_password = seed % 2 == 0
        if clients.has_password:
            cluster.kvctl("user", "add", "root:secret")
            cluster.kvctl("auth", "enable")
        for flushes in reversed(range(rng.randint(2, 3))):
            clients.keys.token = log_in(member, "root", "secret")
            clients.work(rng.randint(30, 200))
            if flushes:
                member.stop()
                member.start()
                member.wait_healthy()
        member.kill()
        assert judge(member, clients) == "whole"
        folder = pathlib.Path(database(member))
        files = [*sorted(folder.glob("*.sst")) * 4, *sorted(folder.glob("*.blob")) * 3, *member.wal() * 2,
                 *folder.glob("MANIFEST*")]
        for _ in range(DAMAGES_PER_STORE):
            path = rng.choice(files)
            with open(path, "r+b") as file:
                at = rng.randrange(len(file.read(8 << 20).rstrip(b"\0")))
                intact = os.pread(file.fileno(), rng.choice((1, 1, 16, 4096)), at)
                os.pwrite(file.fileno(), bytes(byte ^ 1 << rng.randrange(8) for byte in intact), at)
                try:
                    outcomes[judge(member, clients)] += 1
                except AssertionError as error:
                    raise AssertionError(f"seed {seed}, {len(intact)} bytes at {at} of {path}") from error
                os.pwrite(file.fileno(), intact, at)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--seed", type=int, default=testing.seed())
    parser.add_argument("--rounds", type=int, default=500)
    args = parser.parse_args()
    outcomes = collections.Counter()
    for seed in range(args.seed, args.seed + args.rounds // DAMAGES_PER_STORE):
        one_store(Implementation("kvd", os.path.abspath(args.bin_dir)), seed, outcomes)
    step(f"salvage: {dict(outcomes)}")
    # A command that always refuses, or doubts everything, would pass the checks above. RocksDB's files differ from run to
    # run, and so do the shares: about a third are whole, and a fifth refused. The limits are far from both.
    assert 8 * outcomes["whole"] > args.rounds > 2 * outcomes["refused"], outcomes


if __name__ == "__main__":
    main()
