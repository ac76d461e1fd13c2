"""Optional work on small, nearly full volumes: it causes no refused put, and the space of deleted data returns.

Runs in a mount namespace of its own."""
import argparse
import concurrent.futures
import contextlib
import glob
import itertools
import json
import os
import random
import shutil
import sys
import threading

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from checked_client import CheckedClient, Refused, b64  # noqa: E402
from drill import INSIDE, unshared  # noqa: E402
from faulty_member import add_learner  # noqa: E402
from full_disk import MB, SmallDisk  # noqa: E402
from lib import devices, metrics, testing  # noqa: E402
from lib.canary import Canary  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from lib.slow_link import LinkedMember  # noqa: E402
from store_model import Model  # noqa: E402

PATIENCE = 180
FLAGS = ("--max-txn-ops=5000",)
LOG_BYTES = 250 * MB  # about, with the unflushed data
NEEDS_MORE = "needs more free disk space"


class Store:
    """One member on a volume of its own."""

    def __init__(self, cluster, disk):
        self.cluster, self.disk = cluster, disk
        (self.member,) = cluster.members
        self.client = CheckedClient(self.member, Model())
        self.rng = random.Random(1)

    def used(self):
        return shutil.disk_usage(self.disk.path).used

    def metric(self, name):
        return metrics.scrape(self.member)[name].value()

    def files(self):
        return self.metric("kvd_database_disk_bytes")

    def write(self, value_bytes, enough):
        """Two of five keys begin with `old/`, so that each file has some."""
        # Equal values are too far apart for the compression.
        values = [b64(self.rng.randbytes(value_bytes)) for _ in range(min(MB // value_bytes, 4000))]
        for number in range(5000):
            if number % 5 == 0 and enough():
                return
            keys = [b"%s/%016x" % (b"old" if i % 5 < 2 else b"kept", self.rng.getrandbits(64)) for i in range(len(values))]
            self.client.call("kv/txn", success=[
                {"request_put": {"key": b64(key), "value": value}} for key, value in zip(keys, values, strict=True)])
        raise AssertionError("the data do not grow")

    def restart(self, kvd):
        """Flushes all data, and waits until no compaction runs that has counted on the present free space."""
        self.member.stop(PATIENCE)
        self.member.implementation = kvd
        self.member.start()
        self.member.wait_healthy(PATIENCE)
        used = []
        wait_until("the files stay as they are",
                   lambda: used.append(self.used()) or (used[-4:] == used[-1:] * 4 and not self.has_other_files()),
                   PATIENCE, pause=0.3)

    def has_other_files(self):
        """Whether the database has unfinished or replaced files."""
        with contextlib.suppress(FileNotFoundError):
            return sum(map(os.path.getsize, glob.glob(self.disk.path + "/member/rocksdb/1/*"))) > self.files() + MB
        return True

    def leave_free(self, free):
        self.disk.grow(int(self.used() + free) // 2**20 + 1)

    def delete_and_compact(self, physical=True):
        deleted = self.client.call("kv/deleterange", key=b64(b"old/"), range_end=b64(b"old0"))
        self.client.call("kv/compaction", revision=deleted["header"]["revision"], physical=physical)

    def takes_put(self):
        try:
            return bool(self.client.call("kv/put", key=b64(b"probe")))
        except Refused as error:
            assert "database space exceeded" in str(error), error
            return False

    @contextlib.contextmanager
    def no_refused_put(self):
        """Yields a list with the free space at each put."""
        done, free = threading.Event(), []

        def put():
            while not done.wait(0.02):
                free.append(self.disk.free())
                assert self.takes_put(), f"a put was refused with {free[-1] // MB} MB free"

        with Canary([self.member]), concurrent.futures.ThreadPoolExecutor() as pool:
            puts = pool.submit(put)
            try:
                yield free
            finally:
                done.set()
                puts.result()
        assert "disk of the database is full" not in self.member.log()


@contextlib.contextmanager
def store_on_volume(kvd, *flags):
    cluster = Cluster(kvd, 1, (*FLAGS, *flags))
    with contextlib.closing(SmallDisk(cluster.members[0], 3000)) as disk, cluster:
        yield Store(cluster, disk)


def space_returns(kvd, writer, value_bytes, percent):
    """`percent`: how full a volume of about 1 GB is. None: fewer data, and the free space of 85 %."""
    with store_on_volume(writer) as store:
        store.write(value_bytes, lambda: store.files() >= (percent * 10 * MB - LOG_BYTES if percent else 120 * MB))
        store.restart(kvd)
        store.leave_free(store.used() * (100 - percent) / percent if percent else 150 * MB)
        full, before = store.used() / (store.used() + store.disk.free()), store.files()
        goal = store.disk.free() + 0.3 * before
        with store.no_refused_put() as free:
            store.delete_and_compact()
            wait_until("the space returns", lambda: store.disk.free() > goal and not store.metric("etcd_disk_defrag_inflight"),
                       PATIENCE, pause=0.3)
        assert store.files() < 0.75 * before
        testing.step(f"values of {value_bytes} bytes, {full:.0%} full: the files go from {before // MB:.0f} to "
                     f"{store.files() // MB:.0f} MB; {len(free)} puts, with at least {min(free) // MB} MB free")


def steady_writes(kvd):
    """RocksDB's next compaction would rewrite all tables, which are larger than the free space."""
    with store_on_volume(kvd) as store:
        def write_until(size):
            store.write(4000, lambda: store.metric("etcd_mvcc_db_total_size_in_bytes") >= size)

        def tables():
            return set(glob.glob(store.disk.path + "/member/rocksdb/1/*.sst"))

        # The tables have each record twice, and level 0 is compacted at 256 MiB.
        write_until(100 * MB)
        store.restart(kvd)
        store.leave_free(420 * MB)
        before = tables()
        with store.no_refused_put():
            write_until(165 * MB)
            wait_until("the compaction", lambda: before - tables() and not store.has_other_files(), PATIENCE)
        testing.step("RocksDB's compactions leave the space of puts alone")


def operator_recipe(kvd):
    # The log keeps its segments. The disk space of a removed one would be enough for the defragmentation.
    with store_on_volume(kvd, "--max-wals=100") as store:
        store.write(100_000, lambda: store.files() >= 140 * MB)
        store.restart(kvd)
        store.leave_free(125 * MB)
        store.disk.fill(8 * MB)
        wait_until("puts are refused", lambda: not store.takes_put(), PATIENCE)
        store.delete_and_compact()
        wait_until("the log names the missing space", lambda: NEEDS_MORE in store.member.log(), PATIENCE)
        failed = store.cluster.kvctl("defrag", "--command-timeout=60s", check=False)
        assert failed.returncode != 0 and "more bytes of free disk space" in failed.stderr, failed
        (line,) = [line for line in store.member.log().splitlines() if NEEDS_MORE in line]
        assert json.loads(line)["missing-bytes"] > 0
        store.disk.give_room()
        store.cluster.kvctl("defrag", "--command-timeout=60s")
        wait_until("puts are taken", store.takes_put, PATIENCE)
        assert "disk of the database is full" not in store.member.log()
        testing.step("a defragmentation without space fails, and one below the reserve ends the refusals")


def transfers(kvd):
    with store_on_volume(kvd) as store, LinkedMember(store.cluster, "new", MB // 2) as new, \
            contextlib.closing(SmallDisk(new, 500)) as new_disk:
        store.write(100_000, lambda: store.files() >= 80 * MB)
        store.restart(kvd)
        add_learner(store.member, new, Model())
        store.cluster.members.append(new)
        new.start()
        incoming = new.data_dir + "/member/rocksdb/incoming"
        wait_until("the transfer", lambda: os.path.isdir(incoming) and os.listdir(incoming), PATIENCE)
        store.leave_free(150 * MB)
        with store.no_refused_put():
            store.delete_and_compact(physical=False)
            store.cluster.kvctl("defrag", endpoint=store.member)
            wait_until("the checkpoint gives way", lambda: store.disk.free() > 170 * MB, PATIENCE)
        assert "disk space of the checkpoint" in store.member.log()
        testing.step("a checkpoint gives up the files that a reclaim has replaced")

        store.restart(kvd)
        resumed = new.received
        wait_until("the next transfer", lambda: new.received > resumed + MB and os.path.isdir(incoming), PATIENCE)
        store.member.kill()
        new_disk.fill(100 * MB)
        wait_until("the received files give way", lambda: not os.path.isdir(incoming), PATIENCE)
        testing.step("the files of an interrupted transfer are removed when space is short")


def shared_blocks(kvd):
    if lacks := devices.missing("xfs"):
        return testing.skip_part(f"a copy with shared blocks needs {lacks}")
    with devices.device("xfs") as disk:
        cluster = Cluster(kvd, 1, FLAGS)
        cluster.members[0].data_dir = str(disk.path / "data")
        with cluster:
            store, copy = Store(cluster, disk), disk.path / "copy"
            store.write(100_000, lambda: store.files() >= 140 * MB)
            store.member.stop(PATIENCE)
            devices.run("cp", "-a", "--reflink", store.member.data_dir, copy)
            store.member.start()
            store.member.wait_healthy(PATIENCE)
            devices.run("fallocate", "--length", shutil.disk_usage(disk.path).free - 190 * MB, disk.path / "other")
            store.delete_and_compact()
            cluster.kvctl("defrag", "--command-timeout=60s", check=False)
            wait_until("the log names the cause", lambda: "shares their blocks" in store.member.log(), PATIENCE)
            assert shutil.disk_usage(disk.path).free > 180 * MB and store.takes_put()
            before = store.files()
            shutil.rmtree(copy)
            wait_until("the space returns", lambda: store.files() < 0.75 * before, PATIENCE, pause=0.3)
    return testing.step("a reclaim waits for a copy that shares the blocks")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--writer-bin-dir", help="another version of kvd, which writes the data for `short` and `matrix`")
    parser.add_argument("--value-bytes", type=int, nargs="+", default=(200, 10_000, 100_000), help="for `matrix`")
    parser.add_argument("--percent", type=int, nargs="+", default=(50, 75, 85), help="for `matrix`")
    parser.add_argument("parts", nargs="+", choices=("short", "matrix", "steady", "recipe", "transfers", "shared"))
    args = parser.parse_args()
    if INSIDE not in os.environ:
        command = unshared("mount") or testing.skip("no mount namespaces here")
        os.execvpe(command[0], [*command, sys.executable, *sys.argv], {**os.environ, INSIDE: "1"})
    kvd = Implementation("kvd", args.bin_dir)
    writer = Implementation("kvd", args.writer_bin_dir or args.bin_dir)
    cases = {"short": ((2000, None), (100_000, None)), "matrix": itertools.product(args.value_bytes, args.percent)}
    for part in args.parts:
        if part in cases:
            for value_bytes, percent in cases[part]:
                space_returns(kvd, writer, value_bytes, percent)
        else:
            {"steady": steady_writes, "recipe": operator_recipe, "transfers": transfers, "shared": shared_blocks}[part](kvd)


if __name__ == "__main__":
    main()
