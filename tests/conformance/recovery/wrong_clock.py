"""The clock of the leader is eight hours ahead for a while. Status reports it, and the archive claims nothing that it lacks.
A member that starts with such a clock keeps its key history."""
import datetime
import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until

BEYOND_TOLERANCE = 5  # seconds; the archive dates a write within three


def now():
    return datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")


def ahead_at_start(args):
    with Cluster(args.implementation, 1, ["--auto-compaction-retention=100s"]) as cluster:
        member, = cluster.members
        cluster.kvctl("put", "key", "old")
        cluster.kvctl("put", "key", "new")
        times = pathlib.Path(member.data_dir, "member", "revision-times")
        wait_until("a sample of revision 3", lambda: times.exists() and (3).to_bytes(8) in times.read_bytes(), 60)
        member.stop()
        command = ["env", f"LD_PRELOAD={os.path.abspath(testing.need_helper(args, 'libshifted_clock.so'))}",
                   f"CLOCK_AHEAD={cluster.directory}", *member.command()]
        member.command = lambda: command
        member.start()
        member.wait_healthy()
        time.sleep(3)
        assert cluster.kvctl("get", "key", "--rev=2", "--print-value-only").stdout == "old\n"
        testing.step("a clock that is ahead at the start costs no key history")


def main():
    args = testing.arguments(__doc__)
    ahead_at_start(args)
    cluster = Cluster(args.implementation, 2)
    wrong = cluster.members[0]
    archive, ahead = pathlib.Path(cluster.directory, "archive"), pathlib.Path(cluster.directory, "ahead")
    archive.mkdir()
    wrong.extra_args = [f"--backup-to=file://{archive}", "--backup-sync-interval=1s"]
    cluster.members[1].extra_args = ["--election-timeout=50000", "--initial-election-tick-advance=false"]  # it does not lead
    command = ["env", f"LD_PRELOAD={os.path.abspath(testing.need_helper(args, 'libshifted_clock.so'))}", f"CLOCK_AHEAD={ahead}",
               *wrong.command()]
    wrong.command = lambda: command

    def kvutl(*words):
        return subprocess.run([testing.need_helper(args, "kvutl"), *words, f"--from=file://{archive}"], capture_output=True,
                              text=True, timeout=120, check=False)

    def put(revision):
        cluster.kvctl("put", "key", "value")
        wait_until("the archive", lambda: f"revision {revision} " in kvutl("backup", "verify").stdout, 90, pause=0.5)

    def refused(cause, *words):
        done = kvutl(*words)
        assert done.returncode == 1 and cause in done.stderr, done

    restore = ("restore", f"--data-dir={cluster.directory}/restored", "--to-time")
    with cluster:
        put(2)
        ahead.touch()
        wait_until("the problem", lambda: "ahead of that of m1" in cluster.kvctl("status", check=False).stdout, 60, pause=0.5)
        put(3)
        time.sleep(BEYOND_TOLERANCE)
        in_doubt = now()
        refused("in the future", "backup", "verify", "--max-age=5m")
        refused("in the future", *restore, in_doubt)
        ahead.unlink()
        wait_until("no problem", lambda: "clock" not in cluster.kvctl("status", check=False).stdout, 60, pause=0.5)
        put(4)
        refused("does not record whether", *restore, in_doubt)
        kvutl("backup", "verify", "--max-age=5m").check_returncode()
        wrong.kill()
        time.sleep(1)
        refused("--max-age is 1s", "backup", "verify", "--max-age=1s")
        refused("has nothing at", *restore, now())
    testing.step("the archive ends with its last record")


main()
