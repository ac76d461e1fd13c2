"""The power fails while a program uses its store, or opens or closes it. The store must open, with an unbroken series of writes.
With `sync` on, that has each acknowledged write. With `sync` off, it has those before the last close.

On ext4 and XFS, the file system drops what has not reached the device. `model` records the program's system calls, and also
tears unsynced writes (disk_trace.py)."""
import argparse
import os
import pathlib
import random
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS.parent / "python"), str(TESTS / "conformance"), str(TESTS / "drill")]

import disk_trace
import kvd
from lib import devices, testing
from lib.cluster import tied

KEYS = 50
PATIENCE = 120


def value_of(number, large_share):
    rng = random.Random(number)
    return b"%d " % number + rng.randbytes(500_000 if rng.random() < large_share else rng.choice((10, 300, 4000, 9000)))


def opened(directory, sync):
    return kvd.Store(directory, sync=sync, history_revisions=100, timeout=PATIENCE, start_timeout=PATIENCE,
                     flags=["--log-level=error"])


def promise(revision):
    os.write(1, f"{time.time()} {revision}\n".encode())  # in one piece


def work(directory, sync, large_share, runs):
    """Put number N makes revision N. After each step, prints the time and a revision that must not be lost."""
    rng = random.Random(runs)
    promise(1)
    for _ in range(runs):
        with opened(directory, sync) as store:
            first = store.status().revision + 1
            for number in range(first, first + rng.choice((1, 1, 40, 300))):
                store[str(number % KEYS)] = value_of(number, large_share)
                promise(number if sync else 1)
                if rng.random() < 0.2:
                    time.sleep(0.003)  # the log prepares blocks in pauses
        promise(number)


def worker(directory, sync, large_share, runs):
    return [sys.executable, __file__, "--work", str(directory), str(int(sync)), str(large_share), str(runs)]


def promised(output, until):
    return max((int(number) for at, number in map(str.split, output.splitlines()) if float(at) < until), default=1)


def check(directory, sync, large_share, least):
    with opened(str(directory), sync) as store:
        last = store.status().revision
        assert last >= least, f"write {least} was promised, but the last one is {last}"
        wanted = {str(number % KEYS): value_of(number, large_share) for number in range(max(2, last - KEYS + 1), last + 1)}
        assert store.count("") == len(wanted) and all(store[key] == value for key, value in wanted.items()), last
    return last


def on_device(file_system, sync, rounds, rng):
    large_share, least = 0.02 if sync else 0.3, 1
    with devices.device(file_system) as disk:
        for _ in range(rounds):
            command = tied(worker(disk.path / "data", sync, large_share, rng.randint(1000, 2000)))
            with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as program:
                try:
                    output = "".join(program.stdout.readline() for _ in range(rng.choice((1, 2, 41, 150, 300, 400))))
                    time.sleep(rng.uniform(0, 0.1))
                    program.send_signal(signal.SIGSTOP)  # it must not see the errors of a stopped file system
                    assert os.WIFSTOPPED(os.waitpid(program.pid, os.WUNTRACED)[1]), "the program has ended"
                    disk.lose_power()
                finally:
                    program.kill()
                least = max(least, promised(output + program.stdout.read(), time.time()))
            disk.mount_again()
            least = check(disk.path / "data", sync, large_share, least)
    return least


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ 0x82F63B78 * (crc & 1)
    return crc ^ 0xFFFFFFFF


def make_original(mark):
    """The file `synced` names its own inode. With another one the directory is a copy, in which a start accepts more."""
    if mark.exists() and len(old := mark.read_bytes()) == 28 and any(old):
        body = old[:16] + struct.pack("<Q", mark.stat().st_ino)
        mark.write_bytes(body + struct.pack("<I", crc32c(body)))


def in_model(sync, rounds, rng):
    with tempfile.TemporaryDirectory() as work_dir:
        data, log, survivor = (pathlib.Path(work_dir, name) for name in ("data", "strace", "survivor"))
        data.mkdir(mode=0o700)
        output = subprocess.run([*disk_trace.strace_command(str(log)), *worker(data, sync, 0.01, 3 + rounds // 6)],
                                stdout=subprocess.PIPE, text=True, check=True, timeout=600).stdout
        calls, disk, last = disk_trace.Trace(log, data).calls, disk_trace.Disk(str(data)), 1
        # Most calls append to the log. The others have more ways to go wrong.
        rare = [number for number, call in enumerate(calls) if call.name != "write"]
        cuts = {rng.choice(rng.choice((rare, range(len(calls))))) for _ in range(4 * rounds)}
        for number, call in enumerate(calls):
            if number in cuts:
                disk_trace.write_out(disk.crash(rng), str(data), str(survivor))
                make_original(survivor / "member/wal/synced")
                last = check(survivor, sync, 0.01, promised(output, calls[max(number - 1, 0)].time))
                shutil.rmtree(survivor)
            disk.apply(call)
    return last


def main():
    if sys.argv[1:2] == ["--work"]:
        return work(sys.argv[2], sys.argv[3] == "1", float(sys.argv[4]), int(sys.argv[5]))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=40, help="for each disk, with and without sync")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--disks", default="model,ext4,xfs")
    parser.add_argument("--bin-dir", help="is not used; KVD_LIBRARY names the library")
    args = parser.parse_args()
    testing.enter_own_network()  # for mounts that end with the test
    rng = random.Random(args.seed)
    for disk in args.disks.split(","):
        if lacks := devices.missing(disk) if disk != "model" else not shutil.which("strace") and "strace":
            testing.skip_part(f"{disk} needs {lacks}")
            continue
        for sync in True, False:
            last = in_model(sync, args.rounds, rng) if disk == "model" else on_device(disk, sync, args.rounds, rng)
            testing.step(f"{disk}, sync {'on' if sync else 'off'}: each store has opened, the last with {last - 1} writes")
    return None


if __name__ == "__main__":
    main()
