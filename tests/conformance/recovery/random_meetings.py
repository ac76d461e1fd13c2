"""Two or three sides of a cluster boot in a random order, and some members are paused meanwhile. In the end, the sides that a
recovery has replaced are down, and that recovery runs with its own writes. A side that it does not know either does not start, or
is reported. short: each story once. long: 100 meetings.

Each story begins with three stopped members that have more writes than their backup, and returns the members that must run.
"""
import concurrent.futures
import os
import random
import shutil
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import members, testing
from lib.cluster import Cluster, wait_until
from lib.recoveries import BARRED, PATIENCE, await_report, kvutl, listing, recover, save, start

FLAGS = ["--strict-reconfig-check=false", "--heartbeat-interval=50", "--election-timeout=500"]
AT_ONCE = 5


class Meeting:
    def __init__(self, args, cluster, rng):
        self.args, self.cluster, self.rng = args, cluster, rng
        self.a, self.b, self.c = rng.sample(cluster.members, 3)
        self.unknown = []  # the members of a side that no record orders
        self.backup = save(cluster)
        self.write(self.a, "old", 3)
        cluster.settle()
        self.power_off()

    def power_off(self):
        for member in self.cluster.members:
            if member.alive():
                member.kill()

    def write(self, member, side, count=1):
        for _ in range(count):
            wait_until(f"{member.name} takes a write", lambda: member.healthy() and self.cluster.kvctl(
                "put", "side", side, endpoint=member, check=False).returncode == 0, PATIENCE)

    def restore(self, member):
        recover(self.args, member, self.backup)
        start(member)

    def grow(self, successor, *joiners):
        """Without `joiners`, two new machines may join."""
        if not joiners and self.rng.random() < 0.5:
            joiners = self.cluster.spare("d"), self.cluster.spare("e")
        for member in joiners:
            if member in self.cluster.members:
                self.cluster.members.remove(member)
                shutil.rmtree(member.data_dir)
            members.add(self.cluster, member)
        return [successor, *joiners]

    def recovery(self):
        self.restore(self.a)
        return self.grow(self.a)

    def forced_start(self):
        self.a.extra_args = ["--force-new-cluster"]
        start(self.a)
        self.a.extra_args = []
        return self.grow(self.a)

    def failover(self):
        self.a.start()
        wait_until("a plan", lambda: self.cluster.kvctl("failover", "--dry-run", check=False).returncode == 0,
                   PATIENCE, pause=0.5)
        self.cluster.kvctl("failover", "--yes", "--wait=1s", check=False)
        self.a.ended(PATIENCE)
        start(self.a)
        return self.grow(self.a)

    def take_back(self):
        self.restore(self.a)
        self.write(self.a, "regretted", 5)
        self.b.start()
        assert self.b.ended(PATIENCE) == 1
        self.power_off()
        kvutl(self.args, "take-back", f"--data-dir={self.b.data_dir}").check_returncode()
        start(self.b)
        return self.grow(self.b)

    def new_disk_and_old_backup(self):
        self.restore(self.a)
        self.grow(self.a, self.b, self.c)
        self.write(self.a, "earlier", 5)
        self.cluster.settle()
        self.power_off()
        shutil.rmtree(self.b.data_dir)
        self.restore(self.b)
        self.unknown = [self.a, self.c]
        return self.grow(self.b)

    def tie(self):
        for member in self.a, self.b:
            self.power_off()
            self.restore(member)
        self.unknown = [self.a]
        return [self.b]

    def empty_founder(self):
        shutil.rmtree(self.a.data_dir)
        self.a.extra_args = [listing(self.a), *self.rng.choice([[], ["--force-new-cluster"]])]
        start(self.a)
        self.write(self.a, "empty", 6)
        self.power_off()
        start(self.b, self.c)
        self.unknown = [self.a]
        return [self.b, self.c]

    def hold(self, story):
        winners = story(self)
        self.write(winners[0], "right")
        self.power_off()
        everyone = self.cluster.members
        for member in self.rng.sample(everyone, len(everyone)):
            member.start()
            time.sleep(self.rng.choice([0, 0, 0.3, 2]))
            if self.rng.random() < 0.4:
                self.toggle_pause(self.rng.choice(everyone))
        time.sleep(self.rng.choice([0, 1, 4]))
        for member in self.rng.sample(everyone, len(everyone)):
            if member.paused:
                self.toggle_pause(member)

        def has_ended():
            for member in winners:
                assert member.alive(), f"{member.name} of the winning side has exited with {member.process.returncode}"
            return not any(member.alive() for member in everyone if member not in winners + self.unknown)

        wait_until("all others give way", has_ended, PATIENCE)
        for member in winners:
            member.wait_healthy()
        found = wait_until("a read", lambda: self.cluster.kvctl("get", "side", "--print-value-only", endpoint=winners[0],
                                                                check=False).stdout, PATIENCE)
        assert found == "right\n", found
        self.write(winners[-1], "last")
        assert has_ended()
        if self.unknown:
            self.check_unknown_side(winners)

    def check_unknown_side(self, winners):
        wait_until("the other side serves, or is refused",
                   lambda: not all(member.alive() for member in self.unknown) or self.unknown[0].healthy(), PATIENCE)
        if all(member.alive() for member in self.unknown):
            await_report(*self.unknown, winners[0])
        for member in self.unknown:
            assert member.alive() or BARRED in member.log_tail(1), member.log_tail()

    @staticmethod
    def toggle_pause(member):
        if member.alive():
            member.resume() if member.paused else member.pause()


STORIES = (Meeting.recovery, Meeting.forced_start, Meeting.failover, Meeting.take_back, Meeting.new_disk_and_old_backup,
           Meeting.tie, Meeting.empty_founder)


def meet(args, number):
    story = STORIES[number % len(STORIES)]
    try:
        with Cluster(args.implementation, 3, FLAGS) as cluster:
            Meeting(args, cluster, random.Random(f"{testing.seed()} {number}")).hold(story)
    except AssertionError as error:
        return f"meeting {number}, {story.__name__}: {error}"
    testing.step(f"meeting {number}, {story.__name__}")
    return None


def main():
    args = testing.arguments(__doc__, length=["short", "long"])
    with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
        failures = list(filter(None, pool.map(lambda number: meet(args, number),
                                              range(len(STORIES) if args.length == "short" else 100))))
    assert not failures, "\n".join(failures)


main()
