"""A member and its learner are killed while deletions, compactions, flushes, backups, snapshots and lists run at once,
with random delays between their threads. Every start has to succeed, and has to equal the model."""
import concurrent.futures
import random
import threading
import time

from checked_client import CheckedClient, Refused
from faulty_member import FaultyMember, add_learner
from lib.cluster import wait_until
from store_model import Model

# Short logs make the learner need snapshots. Slow sweeps let crashes and flushes fall into them.
MEMBER_ARGS = ("--snapshot-count=10", "--snapshot-catchup-entries=2", "--max-txn-ops=2000", "--compaction-batch-limit=100",
               "--compaction-sleep-interval=30ms", "--heartbeat-interval=20")


class CrashDrill:
    def __init__(self, cluster, tools, _rng):
        cluster.args = list(MEMBER_ARGS)
        self.tools = tools
        self.voter, self.learner = (FaultyMember(cluster, name, tools.faults) for name in ("m0", "learner"))
        cluster.found([self.voter])
        cluster.members = [self.voter, self.learner]
        self.model = Model()
        self.client = CheckedClient(self.voter, self.model)
        self.acknowledged = 1
        self.compactions = [-1]  # the last one that was acknowledged, and perhaps one in flight
        assert self.voter.serve(self.client)
        self.learner_client = add_learner(self.voter, self.learner, self.model)
        assert self.learner.serve(self.learner_client)

    def write(self, operations):
        self.client.write(operations)
        self.acknowledged = self.model.revision

    def compact(self, revision):
        if revision > self.compactions[0]:
            self.compactions.append(revision)
            self.client.call("kv/compaction", revision=revision)
            del self.compactions[0]

    def write_step(self, rng):
        def key():
            return b"%c/%02d" % (rng.choice(b"az"), rng.randrange(40))

        def value():
            return rng.randbytes(9000 if rng.random() < 0.05 else rng.randrange(100))

        choice = rng.random()
        if choice < 0.2:
            self.write([("put", b"bulk/%04d" % i, b"", 0) for i in range(rng.randrange(300, 1200))])
            if rng.random() < 0.7:
                # A clean-up by a script: deletions and compactions in quick succession.
                self.write([("delete", b"bulk/", b"bulk0")])
                self.compact(self.model.revision)
                self.write([("delete", b"a/", b"a0")])
                self.write([("put", key(), value(), 0)])
                self.compact(self.model.revision)
        elif choice < 0.4:
            self.write([("delete", key(), b"")])
        else:
            self.write([("put", k, value(), 0) for k in sorted({key() for _ in range(rng.randrange(1, 12))})])
        if rng.random() < 0.35:
            self.compact(self.model.revision - rng.choice((0, 0, 0, 1, 5)))

    def read_step(self, rng):
        time.sleep(rng.uniform(0, 0.2))
        choice = rng.random()
        if choice < 0.3:
            self.client.check_backup(self.acknowledged)
        elif choice < 0.5:
            self.learner_client.check_list(0)
        else:
            self.client.check_list(self.acknowledged, in_txn=choice < 0.65)

    def flush_step(self, rng):
        time.sleep(rng.uniform(0, 0.15))
        rng.choice((self.client, self.client, self.learner_client)).call("maintenance/defragment")

    def load_until_crash(self, rng, victims):
        crashing = threading.Event()

        def repeat(step, seed, may_fail):
            own = random.Random(seed)
            while not crashing.is_set():
                try:
                    step(own)
                except Refused:
                    if not (crashing.is_set() or may_fail):
                        raise

        with concurrent.futures.ThreadPoolExecutor(3) as pool:
            tasks = [pool.submit(repeat, step, rng.random(), step != self.write_step)
                     for step in (self.write_step, self.read_step, self.flush_step)]
            time.sleep(rng.uniform(0.05, 0.5))
            crashing.set()
            for victim in victims:
                victim.kill()
            for task in tasks:
                task.result()

    def check_voter(self):
        revision = self.client.revision()
        assert revision in (self.acknowledged, self.model.revision), f"revision {revision}, acknowledged {self.acknowledged}"
        self.model.undo_after(revision)
        self.acknowledged = revision
        self.write([("put", b"start", b"", 0)])
        _, compacted = self.client.hash(0)
        assert compacted in self.compactions, f"compact revision {compacted}, expected one of {self.compactions}"
        self.compactions = [compacted]
        self.client.check_list(self.acknowledged)
        self.client.check_list(self.acknowledged, revision=max(compacted, 1))
        self.client.check_watch(compacted + 1 if compacted > 0 else 1)
        # Under load a backup may be refused, so only this one shows that backups work.
        self.client.check_backup(self.acknowledged)

    def check_learner(self):
        wait_until("the learner catches up",
                   lambda: not self.learner.alive() or self.learner_client.revision(1) == self.acknowledged, 60, pause=0.01)
        self.learner_client.check_list(self.acknowledged)
        self.learner_client.check_list(self.acknowledged, revision=max(self.compactions[0], 1))

    def let_learner_need_a_snapshot(self):
        """After a start, the leader's log begins at its last flush."""
        self.learner.finish()
        self.write([("put", b"missed", b"", 0)])
        self.client.defragment()
        for _ in range(12):
            self.write([("put", b"missed", b"", 0)])
        self.voter.finish()
        assert self.voter.serve(self.client), "the member does not start after a crash"
        self.learner.start()  # it is killed soon, perhaps while it receives the snapshot

    def round(self, rng):
        """Returns what was done."""
        for member in (self.voter, self.learner):
            member.set_faults(delay_seed=rng.randrange(1, 2**32) if rng.random() < 0.85 else 0)
        victims = rng.choice(([self.voter], [self.learner], [self.voter, self.learner]))
        done = [" and ".join(victim.name for victim in victims) + " killed"]
        print(done[0], file=self.tools.story)
        if self.learner in victims and rng.random() < 0.3:
            self.let_learner_need_a_snapshot()
        self.load_until_crash(rng, victims)
        for victim in victims:
            if "receiving database snapshot" in victim.log():
                done.append("during or after a snapshot")
            victim.finish()
            victim.set_faults()
            if rng.random() < 0.1:
                victim.start()
                time.sleep(rng.uniform(0, 0.08))
                victim.finish()
                done.append("killed again while starting")
        if self.voter in victims:
            assert self.voter.serve(self.client), "the member does not start after a crash"
        self.check_voter()
        if self.learner in victims:
            assert self.learner.serve(self.learner_client), "the learner does not start after a crash"
        self.check_learner()
        self.model.forget_below(self.compactions[0])
        return done
