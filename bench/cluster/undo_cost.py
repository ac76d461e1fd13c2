#!/usr/bin/env python3
"""Time, CPU time and memory of `kvctl undo --exact`, from the history, a backup and an archive. One member.

  undo_cost.py [--bin-dir DIR] [--against KVCTL] [--sources history,backup,archive] [KEYSxBYTES ...]

The undo overwrites half of the keys, creates the other half, and deletes as many. The values do not compress.
KVCTL is another program, such as that of the commit before.
"""
import argparse
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterable

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from session import Failed, Session  # isort: split

from lib import http2
from lib.cluster import Implementation, wait_until

BIN = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "build", "release", "bin")
SIZES = ["10x100", "10x100000", "1000x100", "1000x100000", "100000x100", "100000x2000"]


def put_all(connection: http2.Connection, keys: list[bytes], size: int) -> int:
    """Returns the last revision."""
    batch = max(1, min(128, 1_000_000 // size))
    calls = []
    for first in range(0, len(keys), batch):
        puts = (http2.message((2, http2.message((1, key), (2, os.urandom(size))))) for key in keys[first:first + batch])
        calls.append(connection.send("/etcdserverpb.KV/Txn", b"".join(http2.message((2, put)) for put in puts)))
        if len(calls) > 4:
            connection.finish(calls.pop(0))
    for call in calls:
        connection.finish(call)
    return int(http2.decoded(http2.decoded(connection.call("/etcdserverpb.KV/Range", http2.message((1, b"any"))))[1][0])[3][0])


def measure(session: Session, command: Iterable[str], expected: str) -> str:
    cpu, begun = session.cpu_seconds(), time.monotonic()
    with subprocess.Popen(list(command), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          env=session.environment) as undo:
        assert undo.stdout is not None
        said = undo.stdout.read()
        _, status, usage = os.wait4(undo.pid, 0)
    if status != 0 or expected not in said:
        raise Failed(said)
    return (f"{time.monotonic() - begun:6.2f} s; kvctl {usage.ru_utime + usage.ru_stime:5.2f} s of CPU and "
            f"{usage.ru_maxrss >> 10:4} MiB; member {session.cpu_seconds() - cpu:5.2f} s of CPU")


def run(args: argparse.Namespace, count: int, size: int, directory: str) -> None:
    archive, backup = f"file://{directory}/archive", f"{directory}/backup.db"
    os.mkdir(f"{directory}/archive")
    flags = [f"--backup-to={archive}", "--backup-sync-interval=1s"]
    with (Session("", Implementation("kvd", args.bin_dir), 1, more_flags=flags) as session,
          http2.Connection.to(session.cluster.members[0], timeout=120) as connection):
        kvctl = session.cluster.kvctl
        wait_until("a base", lambda: kvctl("backup", "list", f"--from={archive}", check=False).stdout, 60)
        keys = [b"/data/%08d" % n for n in range(count)]
        revision = put_all(connection, keys, size)
        wait_until("the archive", lambda: f" {revision} " in kvctl("backup", "list", f"--from={archive}").stdout, 120, 0.2)
        kvctl("snapshot", "save", backup)
        sources = {"history": [], "backup": [f"--from={backup}"], "archive": [f"--from={archive}"]}
        for source in args.sources.split(","):
            for program in filter(None, (f"{args.bin_dir}/kvctl", args.against)):
                kvctl("del", "/data/", "--prefix", "--command-timeout=60s")
                put_all(connection, [key + b"-later" * (n % 2) for n, key in enumerate(keys)], 5)
                command = [program, f"--endpoints={session.cluster.endpoints}", "undo", "--prefix=/data/", "--exact", "--yes",
                           f"--to-revision={revision}", *sources[source]]
                figures = measure(session, command, f"has {count} keys, as at revision {revision}")
                print(f"{count:7} keys of {size:6} B, {source:8}{figures}", program * (program == args.against), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin-dir", default=BIN)
    parser.add_argument("--against", metavar="KVCTL")
    parser.add_argument("--sources", default="history,backup,archive")
    parser.add_argument("sizes", nargs="*", default=SIZES, metavar="KEYSxBYTES")
    args = parser.parse_args()
    for size in args.sizes:
        with tempfile.TemporaryDirectory() as directory:
            count, value_bytes = map(int, size.split("x"))
            run(args, count, value_bytes, directory)


if __name__ == "__main__":
    main()
