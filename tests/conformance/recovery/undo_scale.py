"""`kvctl undo` of many keys from a large archive: prints its time and peak memory. Killed halfway and run again, it gives the
same result. `--exact` is measured too. UNDO_KEYS (100,000) keys have values of UNDO_BYTES (10^9) in all, which do not
compress."""
import base64
import glob
import os
import random
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Process, Scratch
from lib.cluster import Cluster, wait_until
from lib.stored_keys import Keys

KEYS = int(os.environ.get("UNDO_KEYS", "100000"))
BYTES = int(os.environ.get("UNDO_BYTES", "1000000000"))
VALUE_BYTES = BYTES // KEYS
BATCH = max(1, min(100, 1_000_000 // VALUE_BYTES))
MOST_MEMORY = 1 << 30


def batch_from(first):
    return {f"/data/{i:08}": random.Random(i).randbytes(VALUE_BYTES) for i in range(first, min(first + BATCH, KEYS))}


def count(keys):
    return int(keys.call("kv/range", **keys.interval("/data/"), count_only=True).get("count", 0))


def check_all(keys, once=True):
    """Each key has its value. `once`: and was written only once."""
    assert count(keys) == KEYS
    for first in range(0, KEYS, BATCH):
        wanted = batch_from(first)
        found = keys.records("/data/", key=keys.interval(min(wanted))["key"], limit=len(wanted))
        assert {key: base64.b64decode(kv["value"]) for key, kv in found.items()} == wanted, first
        assert not once or all(kv["version"] == "1" for kv in found.values())


def measure(directory, command):
    """Runs the command, and returns its output."""
    begun = time.monotonic()
    with Process(directory, f"undo-{begun}", command) as undo:
        _, status, usage = wait_until("undo ends", lambda: (ended := os.wait4(undo.process.pid, os.WNOHANG))[0] and ended, 900)
        assert status == 0, undo.log()
        testing.step(f"undo took {time.monotonic() - begun:.1f} s, {usage.ru_utime + usage.ru_stime:.1f} s of CPU and "
                     f"{usage.ru_maxrss >> 10} MiB of memory: {undo.log().splitlines()[-1]}")
        assert usage.ru_maxrss << 10 < MOST_MEMORY
        return undo.log()


def kill_when(directory, command, what, condition, number=signal.SIGKILL):
    with Process(directory, "killed", command) as undo:
        wait_until(what, lambda: condition() or undo.process.poll() is not None, 900, 0.005)
        assert undo.process.poll() is None, undo.log()
        undo.process.send_signal(number)
        return undo.process.wait(120)


def main():
    args = testing.arguments(__doc__)
    kvctl = testing.need_helper(args, "kvctl")
    with Scratch() as archive, Scratch() as scratch, Cluster(args.implementation, 1, [
            f"--backup-to=file://{archive}", "--backup-sync-interval=1s",
            f"--quota-backend-bytes={max(8 * BYTES, 1 << 31)}"]) as cluster:
        keys = Keys(cluster.members[0])
        source = f"--from=file://{archive}"
        command = [kvctl, "--endpoints", cluster.endpoints, "undo", "--prefix=/data/", "--before-delete", source, "--yes",
                   f"--scratch-dir={scratch}"]

        def delete_and_compact():
            deleted = keys.delete_prefix("/data/")
            keys.compact()
            wait_until("the deletion is archived",
                       lambda: f" {deleted + 1} " in cluster.kvctl("backup", "list", source).stdout, 600, 0.5)

        wait_until("a base", lambda: cluster.kvctl("backup", "list", source, check=False).stdout, 60)
        keys.put("/data/deleted-long-ago", "")
        keys.delete("/data/deleted-long-ago")
        for first in range(0, KEYS, BATCH):
            keys.put_all(batch_from(first))
        delete_and_compact()
        size = int(subprocess.run(["du", "-sb", archive], capture_output=True, text=True, check=True).stdout.split()[0])
        testing.step(f"{KEYS} keys are deleted; the archive has {size / 1e6:.0f} MB")
        assert f"created {KEYS}," in measure(cluster.directory, command)
        check_all(keys)

        delete_and_compact()
        replays = ("the replay runs", lambda: glob.glob(scratch + "/*/replay"))
        assert kill_when(cluster.directory, command, *replays, signal.SIGTERM) == 5 and not os.listdir(scratch)
        kill_when(cluster.directory, command, *replays)
        assert os.listdir(scratch) and count(keys) == 0
        kill_when(cluster.directory, command, "half of the keys are back", lambda: count(keys) >= KEYS // 2)
        assert count(keys) < KEYS, "undo was not killed in time: take more keys"
        testing.step(f"killed during the replay, and again after {count(keys)} keys")
        measure(cluster.directory, command)
        check_all(keys)
        assert not os.listdir(scratch)
        testing.step("the repeated command has given the same keys, and has left no files")

        wanted = keys.revision()
        keys.delete_prefix("/data/")
        for first in range(0, KEYS, BATCH):  # every second key differs, and each of the others has a later one in its place
            keys.put_all({key + "-later" * (i % 2): b"wrong" for i, key in enumerate(batch_from(first), first)})
        keys.compact()
        exact = [*(word for word in command if word != "--before-delete"), f"--to-revision={wanted}", "--exact"]
        assert f"overwritten {KEYS - KEYS // 2}, deleted {KEYS // 2}" in measure(cluster.directory, exact)
        check_all(keys, once=False)


if __name__ == "__main__":
    main()
