"""Each kind of file call fails for a while, with EIO, EMFILE and ENOSPC, from a place that the seed chooses.

That happens in the library, in a server under a supervisor, and in three such servers at once, as on shared storage. No
acknowledged write may be lost, and service must return by itself. Only a failed sync may end the embedding program, or
crash a server."""
import argparse
import contextlib
import errno
import functools
import itertools
import os
import pathlib
import random
import signal
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[1] / "conformance"), str(HERE.parent / "real_clients")]

import io_work
from file_calls import KINDS, Fault, FileCalls
from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, Implementation, die_with_parent, wait_until

import kvd

SIZES = {"library": 1, "server": 1, "cluster": 3}
PATIENCE = 240
# Places that a seed seldom finds. The last field is the life of the store in which the fault begins, and whether it runs then.
KNOWN = [
    ("library", Fault("write", errno.EIO, "N-N.wal", 20, 6), (0, False)),
    ("library", Fault("rename", errno.EIO, "next.tmp", 1, 1), (0, False)),
    ("server", Fault("read", errno.EIO, "N.blob", 1, 6), (1, True)),
    ("cluster", Fault("read", errno.EIO, "N.sst", 1, 6), (1, False)),
]


class Round:
    def __init__(self, bin_dir, target, fault, begin=(0, False)):
        self.target, self.fault, self.begin = target, fault, begin
        self.cluster = Cluster(Implementation("kvd", bin_dir), SIZES[target], ["--max-wals=1"])
        self.members = self.cluster.members
        disk = pathlib.Path(self.cluster.directory, "disk")
        disk.mkdir()
        for member in self.members:
            member.data_dir = str(disk / member.name)
        self.journal = disk.with_name("journal")
        self.journal.touch()
        self.calls = FileCalls(disk, fault)
        self.calls.fault = None
        self.exits = 0
        self.worker = self.canary = None

    def close(self):
        if self.canary:
            self.canary.stop()
        if self.worker:
            self.worker.kill()
            self.worker.wait()
        self.cluster.close()
        self.calls.close()

    def judge_exit(self, code, orderly):
        after_sync = self.calls.failed and self.fault.kind == "sync"
        assert code in orderly or (after_sync and code == -signal.SIGABRT), f"a process has exited with {code}"

    def supervise(self, what, done):
        def look():
            for member in self.members:
                if not member.alive():
                    self.judge_exit(member.process.returncode, [1] if self.calls.failed else [])
                    self.exits += 1
                    time.sleep(0.3)
                    self.calls.launch(member.start)
            return done()

        wait_until(what, look, PATIENCE, 0.1)

    def all_healthy(self):
        with contextlib.suppress(AssertionError):  # a member has just exited
            return all(member.healthy() for member in self.members)

    def succeeds(self, *command):
        return self.cluster.kvctl(*command, check=False).returncode == 0

    def start_worker(self, *where):
        with open(self.members[0].log_path, "a") as log:
            self.worker = subprocess.Popen([sys.executable, HERE / "io_work.py", self.journal, *where], stderr=log,
                                           preexec_fn=die_with_parent, env={**os.environ, "LC_ALL": "C.UTF-8", "LANGUAGE": "de"})

    def reach(self, life, runs):
        if (life, runs) == self.begin:
            self.calls.fault = self.fault

    def live(self, life):
        """A start, the work, and a stop."""
        self.reach(life, False)
        if self.target == "library":
            self.calls.launch(functools.partial(self.start_worker, "library", self.members[0].data_dir))
            self.judge_exit(self.worker.wait(PATIENCE), [0])
            self.exits += self.worker.returncode != 0
            return
        for member in self.members:
            self.calls.launch(member.start)
        self.supervise("all members start", self.all_healthy)
        self.canary = Canary(self.members)
        self.canary.start()
        self.supervise("the canary has its lease", self.canary.grant)
        self.reach(life, True)
        self.start_worker("remote", self.cluster.endpoints)
        self.supervise("the work is done", lambda: self.worker.poll() is not None)
        assert self.worker.returncode == 0, "the work has failed"
        if self.target == "cluster":  # sends and installs a snapshot
            if life % 2 == 0:  # a database that is mostly garbage is sent as records, which need no links
                self.supervise("a defragmentation", lambda: self.succeeds("defrag"))
            self.supervise("a repair", lambda: self.succeeds("member", "repair", "m1", "--wait=20s"))
        self.supervise("service returns", lambda: self.all_healthy() and self.succeeds("status"))
        self.canary.finish(self.supervise)
        for member in self.members:
            member.process.terminate()
        for member in self.members:
            self.judge_exit(member.ended(PATIENCE), [0, 1, -signal.SIGTERM])

    def check_data(self):
        if self.target == "library":
            store = kvd.Store(self.members[0].data_dir, timeout=60)
        else:
            self.cluster.__enter__().wait_equal()
            store = kvd.connect(*self.cluster.endpoints.split(","), timeout=60)
        with store:
            io_work.check(store, self.journal)
            store.put("last", "write")

    def run(self):
        try:
            # The number of calls differs from run to run, so the place can be in a later life.
            for life in range(5):
                self.live(life)
                if life > 0 and (self.calls.failed or not self.fault):
                    break
            self.check_data()
            if self.fault and self.fault.seconds <= 1:
                assert not any("is damaged" in member.log() for member in self.members), "intact files were called damaged"
        except BaseException:
            for member in self.members:
                print(f"--- {member.log_path}\n{member.log_tail(30)}", file=sys.stderr)
            raise
        finally:
            self.close()
        return self


def drawn(args, rng):
    """Yields, for each round, the faults to try until one takes place."""
    @functools.cache
    def counts_of(target):
        return Round(args.bin_dir, target, None).run().calls.counts

    def faults(target, kind, error):
        places = sorted((file, count) for (other, file), count in counts_of(target).items() if other == kind)
        for file, count in rng.choices(places, [min(count, 8) for _, count in places], k=4):
            yield target, Fault(kind, error, file, 1 + int(rng.random() * count), args.seconds)

    rounds = [(target, kind, error)
              for target, kind, error in itertools.product(args.targets, args.kinds, (errno.EIO, errno.EMFILE, errno.ENOSPC))
              if kind != "link" or target == "cluster"]  # only a snapshot for another member has links
    rng.shuffle(rounds)
    return [faults(*one) for one in rounds[:args.rounds]]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", required=True)
    parser.add_argument("--seed", type=int, default=testing.seed())
    parser.add_argument("--seconds", type=float, default=1, help="how long the calls fail")
    parser.add_argument("--rounds", type=int, help="default: each target with each kind and each error")
    parser.add_argument("--targets", nargs="+", choices=SIZES, default=list(SIZES))
    parser.add_argument("--kinds", nargs="+", choices=KINDS, default=list(KINDS))
    parser.add_argument("--known", action="store_true", help="fixed places instead of drawn ones")
    args = parser.parse_args()
    rounds = [[one] for one in KNOWN] if args.known else drawn(args, random.Random(args.seed))
    for attempts in rounds:
        for target, fault, *begin in attempts:
            testing.step(f"{target}: {fault.kind} {fault.count} of {fault.file}, {errno.errorcode[fault.error]}")
            done = Round(args.bin_dir, target, fault, *begin).run()
            print(f"          {done.calls.failed} failed calls, {done.exits} exits", flush=True)
            if done.calls.failed:
                break
        else:
            sys.exit("no call has failed")
    print(f"{len(rounds)} rounds have passed")


if __name__ == "__main__":
    main()
