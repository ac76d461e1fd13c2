"""The directory of a running store is renamed, replaced or deleted. No copy may be damaged, and the store must not serve."""
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import urllib.request
import zlib

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[1] / "conformance"), str(HERE.parents[2] / "python")]

from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, wait_until

import kvd

PATIENCE = 60


def contents(directory):
    return {path.relative_to(directory): path.is_file() and zlib.crc32(path.read_bytes()) for path in directory.rglob("*")}


def delete_in_use(directory):
    """The store may create a file after a directory was listed, and rmtree() then leaves that directory."""
    def is_deleted():
        shutil.rmtree(directory, ignore_errors=True)
        return not directory.exists()

    wait_until(f"{directory} is deleted", is_deleted, PATIENCE)


def error_of(call):
    try:
        call()
    except kvd.Error as error:
        return str(error)
    return ""


def await_refusal(store):
    wait_until("a refusal that names the cause",
               lambda: "while it was in use" in error_of(lambda: store.put("probe", "", timeout=1)), PATIENCE)


def library_replaced(work, part, shared):
    """`part` of the directory changes places with that of another store, and the store closes at once."""
    data, other = work / "data", work / "other"
    with kvd.Store(other, shared=shared, timeout=PATIENCE) as store:
        store["k"] = "other"
    if shared:
        (other / "shared" / "socket").touch()
    before = contents(other)

    def exchange():
        for source, target in (data / part, work / "aside"), (other / part, data / part), (work / "aside", other / part):
            source.rename(target)

    with kvd.Store(data, shared=shared, timeout=PATIENCE) as store:
        store.put("k", "latest", ttl=3600)
        exchange()
    exchange()
    assert contents(other) == before, "the close has changed the other copy"
    with kvd.Store(data, timeout=PATIENCE) as store:
        assert store["k"] == b"latest"
    assert not (data / "member" / "rocksdb" / "damaged").exists()


def library_moved_and_back(work):
    data, old = work / "data", work / "old"
    with kvd.Store(data, timeout=PATIENCE) as store:
        for flushes in False, True:
            store["k"] = str(flushes)
            data.rename(old)
            if flushes:
                error_of(lambda: store.defragment(timeout=2))
            await_refusal(store)
            assert not data.exists()
            old.rename(data)
            wait_until("the store serves again", lambda: not error_of(lambda: store.put("probe", "")), PATIENCE)
            assert store["k"] == str(flushes).encode()


def shared_store_deleted(work):
    """The next process in line must not found an empty store."""
    with kvd.Store(work, shared=True, timeout=PATIENCE) as first, kvd.Store(work, shared=True, timeout=PATIENCE) as second:
        second["k"] = "v"
        delete_in_use(work / "member")
        first.close()
        await_refusal(second)
    assert not (work / "member").exists()


def shared_store_replaced(work):
    """A process of the old store must not follow the socket into the new one."""
    data = work / "data"
    with kvd.Store(data, shared=True, timeout=PATIENCE) as first, kvd.Store(data, shared=True, timeout=PATIENCE) as second:
        second["k"] = "v"
        data.rename(work / "old")
        await_refusal(second)
        first.close()
        with kvd.Store(data, shared=True, timeout=PATIENCE) as new:
            assert "while it was in use" in error_of(lambda: second.put("k", "v", timeout=3))
            assert not new.list()


def library_deleted(work):
    """The open store has the last copy."""
    data = work / "data"
    with kvd.Store(data, timeout=PATIENCE) as store:
        store["k"] = "v"
        delete_in_use(data)
        await_refusal(store)
        store.snapshot(work / "backup.db")
    kvd.restore(work / "backup.db", data)
    with kvd.Store(data, timeout=PATIENCE) as store:
        assert store["k"] == b"v"


def await_unhealthy(cluster, member):
    wait_until("the member is not healthy", lambda: not member.healthy(), PATIENCE)
    status = cluster.kvctl("status", check=False)
    assert status.returncode != 0 and f"{member.name} has lost its data directory" in status.stdout, status
    with urllib.request.urlopen(member.client_url + "/livez", timeout=PATIENCE) as alive:
        assert alive.status == 200  # a restart would found an empty cluster


def server_deleted(args):
    """The running member has the last copy. It is saved, and restored in the same place."""
    with Cluster(args.implementation) as cluster:
        member, = cluster.members
        data, backup = pathlib.Path(member.data_dir), os.path.join(cluster.directory, "backup.db")
        cluster.kvctl("put", "k", "v")
        delete_in_use(data)
        await_unhealthy(cluster, member)
        assert cluster.etcdctl("--command-timeout=1s", "put", "k", "lost", check=False).returncode != 0
        cluster.kvctl("snapshot", "save", backup)
        subprocess.run([testing.need_helper(args, "kvutl"), "snapshot", "restore", backup, "--data-dir", data, "--name", "m0",
                        "--initial-cluster", f"m0={member.peer_url}", "--initial-advertise-peer-urls", member.peer_url],
                       check=True, capture_output=True, timeout=PATIENCE)
        restored = contents(data)
        member.stop(PATIENCE)
        assert contents(data) == restored, "the stop has changed the restored copy"
        member.start()
        member.wait_healthy()
        assert cluster.kvctl("get", "k", "--print-value-only").stdout == "v\n"


def leader_loses_its_log(args):
    """The others go on, but not with the vote of a log that a restart would not find."""
    cluster = Cluster(args.implementation, 3)
    for member in cluster.members:
        member.extra_args = ["--wal-dir", member.data_dir + ".wal/"]
    with cluster, Canary(cluster.members):
        leader = cluster.leader()
        one, another = (member for member in cluster.members if member is not leader)

        def takes_writes():
            return cluster.etcdctl("--command-timeout=3s", "put", "k", "v", endpoint=one, check=False).returncode == 0

        os.rename(leader.data_dir + ".wal", leader.data_dir + ".old")
        await_unhealthy(cluster, leader)
        wait_until("another leader", lambda: takes_writes() and one.status()["leader"] in
                   [member.status()["header"]["member_id"] for member in (one, another)], PATIENCE)
        assert "It survives" not in cluster.kvctl("status", check=False).stdout
        another.kill()
        assert not takes_writes()
        os.rename(leader.data_dir + ".old", leader.data_dir + ".wal")
        wait_until("the quorum returns", takes_writes, PATIENCE)
        leader.wait_healthy()


@contextlib.contextmanager
def scene(title):
    testing.step(title)
    with tempfile.TemporaryDirectory(prefix="kvd-moved-") as work:
        yield pathlib.Path(work)


def main():
    args = testing.arguments(__doc__)
    for part in "", "member", "member/wal", "member/rocksdb", "member/rocksdb/1":
        with scene(f"library: data/{part} is replaced") as work:
            library_replaced(work, part, shared=not part)
    for test in library_moved_and_back, library_deleted, shared_store_deleted, shared_store_replaced:
        with scene(test.__name__) as work:
            test(work)
    for test in server_deleted, leader_loses_its_log:
        testing.step(test.__name__)
        test(args)


if __name__ == "__main__":
    main()
