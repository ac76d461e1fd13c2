"""kvd started on data directories of a real etcd: it serves all that etcd did, with the same HashKV, or refuses and
changes no file. `short`: Debian's etcd. `long`: etcd 3.4 to 3.7, each with every history and every way to stop."""
import hashlib
import json
import os
import shutil
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Implementation, clean_environment, wait_until
from lib.releases import RELEASES, program

TAKEN_OVER = "took over the data of etcd"
# A wish that kvd cannot fulfil here: the database is there.
NOTHING_LEFT = "nothing is left"


def files(directory):
    """Path -> checksum of every file, None for directories."""
    found = {}
    for path, _, names in os.walk(directory):
        found[path] = None
        for name in names:
            with open(os.path.join(path, name), "rb") as file:
                found[os.path.join(path, name)] = hashlib.sha256(file.read()).hexdigest()
    return found


class Release:
    """The programs of one release of etcd."""

    def __init__(self, name):
        self.name = name
        if name == "3.4":
            self.etcd, self.restore = testing.real_etcd(), [shutil.which("etcdctl"), "snapshot", "restore"]
        else:
            self.etcd = Implementation("etcd", binary=program(name, "etcd"))
            self.restore = [program(name, "etcdutl"), "snapshot", "restore"]


class Directory:
    """One member's data directory, on which etcd and kvd start in turn."""

    def __init__(self, args, release, *flags):
        self.kvd, self.release = args.implementation, release
        self.cluster = Cluster(release.etcd)
        self.member = self.cluster.members[0]
        self.flags = list(flags)

    def __enter__(self):
        return self

    def __exit__(self, exception_type, exception, trace):
        self.cluster.__exit__(exception_type, exception, trace)

    def path(self, *parts):
        return os.path.join(self.member.data_dir, "member", *parts)

    def start(self, implementation):
        self.member.implementation = implementation
        self.member.extra_args = [] if implementation is self.kvd else self.flags
        self.member.start()
        self.member.wait_healthy()

    def start_etcd(self):
        self.start(self.release.etcd)

    def write(self, prefix, count=40):
        """Puts, deletions, a transaction, a large value, a lease, a role and a user."""
        run = self.cluster.etcdctl
        puts = "".join(f"put {prefix}{i:03} {'v' * (i % 50 + 1)}\n" for i in range(count))
        lease = run("lease", "grant", "600").stdout.split()[1]
        run("txn", stdin=f"\n{puts}\n\n")
        run("put", "--lease", lease, prefix + "leased", "1")
        run("put", prefix + "large", stdin="x" * 100_000)
        for _ in range(3):
            run("put", prefix + "again", "1")
        run("del", prefix + "000")
        run("role", "add", prefix + "role")
        run("user", "add", prefix + "user:password")
        run("user", "grant-role", prefix + "user", prefix + "role")

    def serves(self):
        """What a client can see of the state."""
        def answer(*command):
            parsed = json.loads(self.cluster.etcdctl(*command, "-w", "json").stdout)
            return {k: v for k, v in parsed.items() if k != "header"}

        status = self.member.status()
        hashed = self.member.hash_kv()
        return {
            "revision": status["header"]["revision"],
            "hash": (hashed["hash"], hashed.get("compact_revision", 0)),
            "keys": answer("get", "", "--prefix"),
            "leases": sorted(lease["id"] for lease in answer("lease", "list").get("leases", [])),
            "members": answer("member", "list"),
            "users": answer("user", "list"),
            "roles": answer("role", "list"),
        }

    def check_takeover(self, what, expected):
        """etcd has ended: kvd serves the same, also after its next start, and etcd's files lie aside."""
        keys = len(expected["keys"].get("kvs", []))
        seen = len(self.member.log())
        self.start(self.kvd)
        after = self.serves()
        for part, before in expected.items():
            assert after[part] == before, f"{what}: etcd served {part} {before}, kvd {after[part]}"
        lines = [line for line in self.member.log()[seen:].splitlines() if TAKEN_OVER in line]
        assert len(lines) == 1, lines
        assert os.path.exists(self.path("etcd-before", "db")) and not os.path.exists(self.path("snap", "db"))
        self.cluster.etcdctl("put", "by-kvd", "1")
        after = self.serves()
        self.member.stop()
        self.start(self.kvd)
        assert self.serves() == after and self.member.log()[seen:].count(TAKEN_OVER) == 1
        self.member.kill()
        testing.step(f"{what}: kvd serves all {keys} keys")

    def refuses(self, what, *texts):
        before = files(self.member.data_dir)
        self.member.implementation = self.kvd
        seen = len(self.member.log())
        self.member.start()
        assert self.member.ended() == 1, self.member.log_tail()
        fatal = [line for line in self.member.log()[seen:].splitlines() if '"level":"fatal"' in line]
        assert len(fatal) == 1, self.member.log_tail()
        for text in texts:
            assert text in fatal[0], f"{what}: {text!r} is not in {fatal[0]}"
        after = files(self.member.data_dir)
        changed = [path for path in before.keys() | after.keys() if before.get(path, "") != after.get(path, "")]
        assert not changed, f"{what}: the refused start has changed {changed}"
        testing.step(f"{what}: refused, and no file changed: {json.loads(fatal[0])['msg'][:200]}")

    def restore(self, backup, *flags):
        member = self.member
        shutil.rmtree(member.data_dir, ignore_errors=True)
        subprocess.run([*self.release.restore, backup, "--data-dir", member.data_dir, "--name", member.name,
                        "--initial-cluster", f"{member.name}={member.peer_url}",
                        "--initial-advertise-peer-urls", member.peer_url, *flags],
                       check=True, capture_output=True, env=clean_environment())


# The histories. Each leaves a running etcd.

def fresh(directory):
    directory.start_etcd()
    directory.write("a")


def compacted(directory):
    fresh(directory)
    cluster = directory.cluster
    cluster.etcdctl("compaction", "3")
    directory.write("b")
    cluster.etcdctl("compaction", str(directory.member.status()["header"]["revision"]))
    cluster.etcdctl("del", "a001")
    directory.write("c")


def with_snapshots(directory):
    """The log has markers, and the last one is behind the first entries."""
    directory.flags += ["--snapshot-count", "20"]
    compacted(directory)
    wait_until("a snapshot", lambda: any(n.endswith(".snap") for n in os.listdir(directory.path("snap"))), 10)


def purged(directory):
    """The first segment of the log is gone. etcd looks for segments to remove every 30 seconds."""
    directory.flags += ["--snapshot-count", "20", "--max-wals", "1"]
    fresh(directory)
    first = directory.member.wal()[0]
    for i in range(150):
        directory.cluster.etcdctl("put", f"filler{i % 10}", stdin="f" * 1_000_000)
    wait_until("etcd removes a segment", lambda: first not in directory.member.wal(), 60, pause=1)


def restored(directory, *flags):
    fresh(directory)
    backup = os.path.join(directory.cluster.directory, "backup.db")
    directory.cluster.etcdctl("snapshot", "save", backup, endpoint=directory.member)
    directory.member.kill()
    directory.restore(backup, *flags)
    directory.start_etcd()


def restored_and_used(directory):
    restored(directory)
    directory.write("b")


def restored_with_bump(directory):
    restored(directory, "--bump-revision", "1000000", "--mark-compacted")
    directory.write("b")


HISTORIES = (fresh, compacted, with_snapshots, purged, restored, restored_and_used, restored_with_bump)


# The ways to stop. Each returns what kvd has to serve.

def stopped(directory):
    expected = directory.serves()
    directory.member.stop()
    return expected


def killed(directory):
    """Right after a write: its entry is in the log, and usually not in the database."""
    directory.cluster.etcdctl("put", "last", "1")
    expected = directory.serves()
    directory.cluster.etcdctl("put", "last", "1")
    directory.member.kill()
    # The hash cannot be asked for any more at the last revision.
    expected["revision"] += 1
    return {part: expected[part] for part in ("revision", "leases", "members", "users", "roles")} | {
        "keys": {"kvs": [bump(kv, expected["revision"]) for kv in expected["keys"]["kvs"]],
                 "count": expected["keys"]["count"]}}


def bump(kv, revision):
    if kv["key"] != "bGFzdA==":  # "last"
        return kv
    return kv | {"mod_revision": revision, "version": kv["version"] + 1}


def table(args, releases, histories):
    for release in map(Release, releases):
        for history in histories:
            if history is restored_with_bump and release.name == "3.4":
                continue  # does not have the flags
            for stop in (stopped, killed):
                with Directory(args, release) as directory:
                    history(directory)
                    directory.check_takeover(f"etcd {release.name}, {history.__name__}, {stop.__name__}", stop(directory))


def restored_and_never_started(args, release):
    with Directory(args, release) as directory:
        fresh(directory)
        expected = directory.serves()
        backup = os.path.join(directory.cluster.directory, "backup.db")
        directory.cluster.etcdctl("snapshot", "save", backup, endpoint=directory.member)
        directory.member.kill()
        directory.restore(backup)
        del expected["members"]  # the new member has another ID
        directory.check_takeover(f"etcd {release.name}, restored and never started", expected)
        member = directory.member
        member.implementation = release.etcd
        member.start()
        assert member.ended() != 0, "etcd has started without its database"
        directory.start(directory.kvd)
        kept = directory.serves()["keys"]["count"]
        assert kept == expected["keys"]["count"] + 1, kept  # and "by-kvd"
        testing.step(f"etcd {release.name}: started by mistake, it ends, and kvd goes on")


def under_load(args, release):
    """etcd is killed while clients write: no write that was acknowledged is lost."""
    with Directory(args, release) as directory:
        fresh(directory)
        acknowledged = []

        def load(number):
            for i in range(10_000):
                result = directory.cluster.etcdctl("put", f"w{number}-{i:04}", "1", check=False)
                if result.returncode != 0:
                    return
                acknowledged.append(f"w{number}-{i:04}")

        threads = [threading.Thread(target=load, args=(n,)) for n in range(4)]
        for thread in threads:
            thread.start()
        time.sleep(2)
        before = directory.member.hash_kv()
        time.sleep(0.5)
        directory.member.kill()
        for thread in threads:
            thread.join()
        directory.start(directory.kvd)
        keys = set(directory.cluster.etcdctl("get", "w", "--prefix", "--keys-only").stdout.split())
        missing = [key for key in acknowledged if key not in keys]
        assert not missing, missing
        after = directory.member.hash_kv(before["hash_revision"] if "hash_revision" in before
                                         else before["header"]["revision"])
        assert after["hash"] == before["hash"], (before, after)
        testing.step(f"etcd {release.name}, killed under load: kvd serves all {len(acknowledged)} acknowledged writes")


def damaged_input(args, release):
    with Directory(args, release) as directory:
        fresh(directory)
        member = directory.member
        second = directory.cluster.spare(member.name, directory.kvd)
        second.data_dir = member.data_dir
        second.start()
        assert second.ended() == 1 and "stop it first" in second.log(), second.log_tail()
        testing.step("etcd runs on the directory: refused")
        expected = stopped(directory)
        kept = member.data_dir + ".kept"
        shutil.copytree(member.data_dir, kept)

        def again():
            shutil.rmtree(member.data_dir)
            shutil.copytree(kept, member.data_dir)

        database = directory.path("snap", "db")
        os.truncate(database, 3 * 4096)  # both meta pages are left
        directory.refuses("the database cut off", database)
        with open(database, "wb") as file:
            file.write(b"not a database" * 1000)
        directory.refuses("another file in the place of the database", database, "not an etcd database")
        again()
        with open(database, "r+b") as file:
            size = file.seek(0, os.SEEK_END)
            for page in range(2, size // 4096):
                file.seek(page * 4096)
                file.write(b"\xff" * 64)
        directory.refuses("damaged pages of the database", database)
        again()
        with open(member.wal()[0], "r+b") as file:
            file.seek(2000)
            file.write(b"\xff" * 64)
        directory.refuses("a damaged log", member.wal()[0])
        again()
        shutil.rmtree(directory.path("wal"))
        directory.refuses("the log lost", directory.path("wal"), "is missing", "--force-new-cluster")
        directory.cluster.args.append("--force-new-cluster")
        directory.start(directory.kvd)
        assert directory.serves()["keys"] == expected["keys"]
        member.stop()
        directory.cluster.args.clear()
        testing.step("the log lost, --force-new-cluster: kvd serves what the database holds")
        again()
        directory.check_takeover("after all that", expected)


def way_back(args, release):
    """As docs/migrating.md says: with the data of the takeover, and with all data."""
    with Directory(args, release) as directory:
        fresh(directory)
        before = stopped(directory)["keys"]
        directory.start(directory.kvd)
        directory.cluster.etcdctl("put", "by-kvd", "1")
        after = directory.serves()["keys"]
        now, later = (os.path.join(directory.cluster.directory, name) for name in ("now.db", "later.db"))
        directory.cluster.etcdctl("snapshot", "save", later, endpoint=directory.member)
        directory.member.stop()
        shutil.copy(directory.path("etcd-before", "db"), now)
        # An etcd that crashes on kvd's directory leaves such an outdated database.
        stray = shutil.copy(now, directory.path("snap", "db"))
        directory.refuses("two databases", f"by mistake, move away {stray}:")
        os.remove(stray)
        directory.start(directory.kvd)
        assert directory.serves()["keys"] == after
        directory.member.stop()
        backups = [(now, before, ["--skip-hash-check"])]
        if release.name != "3.6":  # it refuses data of a cluster of version 3.7
            backups.append((later, after, []))
        for backup, keys, flags in backups:
            directory.restore(backup, *flags)
            directory.start_etcd()
            assert directory.serves()["keys"] == keys, backup
            directory.member.stop()
        testing.step(f"etcd {release.name}: back to etcd, with {len(backups)} of 2 backups")


def three_members(args, release):
    """The programs of a cluster are exchanged one after the other, while it serves. Members of 3.4 cannot run beside kvd:
    all of them are exchanged at once."""
    with Cluster(release.etcd, size=3) as cluster:
        cluster.etcdctl("txn", stdin="\n" + "".join(f"put k{i:03} {i}\n" for i in range(100)) + "\n\n")
        if release.name == "3.4":
            member = cluster.members[0]
            member.stop()
            member.implementation = args.implementation
            member.start()
            assert member.ended() == 1 and "stop all members" in member.log_tail(), member.log_tail()
            member.implementation = release.etcd
            member.start()
            member.wait_healthy()
            cluster.etcdctl("put", "after the refusal", "1")
            for member in cluster.members:
                member.stop()
            for member in cluster.members:
                member.implementation = args.implementation
                member.start()
            for member in cluster.members:
                member.wait_healthy()
        else:
            for member in cluster.members:
                member.stop()
                cluster.etcdctl("put", f"without {member.name}", "1", endpoint=cluster.leader())
                member.implementation = args.implementation
                member.start()
                member.wait_healthy()
        cluster.wait_equal()
        kept = json.loads(cluster.etcdctl("get", "", "--prefix", "-w", "json", endpoint=cluster.members[0]).stdout)["count"]
        assert kept == (101 if release.name == "3.4" else 103), kept
        testing.step(f"etcd {release.name}: all programs of a cluster of three are exchanged")


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    long = args.length == "long"
    debian = Release("3.4")
    damaged_input(args, debian)
    restored_and_never_started(args, debian)
    under_load(args, debian)
    three_members(args, debian)
    way_back(args, debian)
    if not long:
        return table(args, ["3.4"], [with_snapshots])
    for release in RELEASES:
        restored_and_never_started(args, Release(release))
        under_load(args, Release(release))
        three_members(args, Release(release))
        way_back(args, Release(release))
    table(args, ["3.4", *RELEASES], HISTORIES)


if __name__ == "__main__":
    main()
