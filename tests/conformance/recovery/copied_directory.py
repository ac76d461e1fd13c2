"""`cp -r` of a data directory while its member takes writes and removes files, as `kubeadm upgrade` makes it: a member
starts from each copy, and has all writes that were acknowledged before. `du` is not taken for a copy."""
import concurrent.futures
import contextlib
import os
import shutil
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.load import Load

COPIES = int(os.environ.get("COPIES", "5"))


def copy_directory(member, target, last):
    """`last`: the part that is copied a second after the rest; None: in the order of cp."""
    subprocess.run(["cp", "-r", member.data_dir, target], check=True)
    if last:
        time.sleep(1)
        shutil.rmtree(os.path.join(target, "member", last))
        subprocess.run(["cp", "-r", os.path.join(member.data_dir, "member", last), os.path.join(target, "member")],
                       check=True)


def copy_log_with_gap(member, target):
    """Copies the log again, like a cp that is interrupted just after it has read beyond the last record."""
    source, target = (os.path.join(directory, "member", "wal") for directory in (member.data_dir, target))
    zeros = bytes(64 << 10)
    for name in sorted(os.listdir(source)):
        with open(os.path.join(source, name), "rb") as original, open(os.path.join(target, name), "wb") as copy:
            while chunk := original.read(len(zeros)):
                copy.write(chunk)
                if chunk == zeros and name.endswith(".wal"):
                    time.sleep(0.2)
                    shutil.copyfileobj(original, copy)


@contextlib.contextmanager
def writes_and_removals(cluster, small, large=None, rewrites=2):
    """The member takes writes, and rewrites the files of its database as after hours of writes. Both are bounded, because it
    keeps at most 2 GiB of old files, however slow the machine is."""
    ended = threading.Event()

    def rewrite():
        for _ in range(rewrites):
            cluster.etcdctl("defrag", endpoint=cluster.members[0], check=False)
            if ended.wait(1):
                return

    with concurrent.futures.ThreadPoolExecutor() as pool:
        jobs = [pool.submit(rewrite), pool.submit(small.count, 20_000)]
        if large:
            jobs.append(pool.submit(large.count, 4_000))
        try:
            yield
        finally:
            ended.set()
        for job in jobs:
            job.result()


def old_files_go_while_du_runs(member):
    """A member that takes `du`, or its own start, for a copy keeps its files until they have 2 GiB."""
    seen = set()

    def a_table_is_gone():
        subprocess.run(["du", "-s", member.data_dir], capture_output=True, check=False)
        tables = {name for _, _, names in os.walk(member.data_dir) for name in names if name.endswith(".sst")}
        seen.update(tables)
        return tables != seen

    wait_until("the removal of a table", a_table_is_gone, 100, pause=1)
    assert "cannot keep more old files" not in member.log()
    testing.step("the member removes old files while du runs")


def main():
    args = testing.arguments(__doc__)
    killload = testing.need_helper(args, "conformance_killload")
    with Cluster(args.implementation) as cluster:
        member = cluster.members[0]
        # Small values lie in tables, large ones in files of their own. Both together fill a log segment in seconds.
        with Load(killload, cluster, clients=16, value_bytes=500) as small, \
                Load(killload, cluster, clients=8, value_bytes=30_000, prefix="large") as large:
            with writes_and_removals(cluster, small, rewrites=100):
                old_files_go_while_du_runs(member)
            large.count(4_000)
            for number in range(COPIES):
                cluster.etcdctl("put", "before", str(number), endpoint=member)
                copy = cluster.spare(member.name)
                copy.data_dir = os.path.join(cluster.directory, f"copy{number}")
                last = (None, "rocksdb", "wal")[number % 3]
                order = f", {last} last" if last else ""
                with writes_and_removals(cluster, small, large):
                    copy_directory(member, copy.data_dir, last)
                    if number % 5 == 0:
                        copy_log_with_gap(member, copy.data_dir)
                        order = ", wal last and interrupted"
                size = sum(os.path.getsize(os.path.join(top, name))
                           for top, _, names in os.walk(copy.data_dir) for name in names)
                copy.extra_args = ["--skip-start-checks=member"]  # its original runs
                copy.start()
                cluster.members.append(copy)  # so that it ends with the test
                copy.wait_healthy()
                kept = cluster.etcdctl("get", "before", "--print-value-only", endpoint=copy).stdout.strip()
                assert kept == str(number), f"copy {number} has {kept!r}"
                copy.kill()
                cluster.members.remove(copy)
                shutil.rmtree(copy.data_dir)
                testing.step(f"copy {number}, {size / 1e6:.0f} MB{order}: a member starts from it, with all earlier writes")


if __name__ == "__main__":
    main()
