"""Members that run with faults.cc, and what their logs must never say."""
import mmap
import os
import signal
import struct

from checked_client import CheckedClient
from lib.cluster import Member, wait_until

# Each of these lines means that a second line of defence was needed.
FORBIDDEN_IN_LOG = ("other records than the key index expects", "that an interrupted compaction had left",
                    "the history lacks revisions", "records of the history are missing", "latest records disagree",
                    "invariant violated")


class FaultyMember(Member):
    def __init__(self, cluster, name, library):
        super().__init__(cluster, name)
        self.library = library
        self.control_path = os.path.join(cluster.directory, name + ".faults")
        with open(self.control_path, "w+b") as file:
            file.truncate(mmap.PAGESIZE)
            self.control = mmap.mmap(file.fileno(), mmap.PAGESIZE)

    def command(self):
        return ["env", f"LD_PRELOAD={self.library}", f"DRILL_FAULTS={self.control_path}", *super().command()]

    def set_faults(self, unreadable=(0, 0, 0), delay_seed=0, over_quota=False, writeback_errno=0):
        """`unreadable`: inode, first byte, end. Takes effect at once, and replaces all earlier faults."""
        self.control[:48] = struct.pack("6Q", *unreadable, delay_seed, over_quota, writeback_errno)

    def serve(self, client):
        """Starts the member. True once it serves, False if it exits."""
        self.start()
        wait_until(f"{self.name} serves or exits", lambda: not self.alive() or client.revision(1), 60, pause=0.01)
        return self.alive()

    def finish(self):
        """Kills the member if it runs, checks its log and empties it. A member that has exited must have said why."""
        code = self.process.poll()
        if code is None:
            self.process.kill()
            self.process.wait(10)
        log = self.log()
        for text in FORBIDDEN_IN_LOG:
            assert text not in log, f"the log of {self.name} says: {text}"
        if code not in (None, 0, -signal.SIGKILL):
            assert code > 0 or code == -signal.SIGABRT, f"{self.name} crashed with signal {-code}"
            assert '"level":"fatal"' in log, f"{self.name} exited with {code} and gave no reason"
        os.replace(self.log_path, self.log_path + ".before")
        with open(self.log_path, "w", encoding="utf-8"):
            pass


def add_learner(voter, learner, model):
    """Adds `learner` to the cluster of `voter`, and returns a client of it."""
    CheckedClient(voter, model).call("cluster/member/add", peerURLs=[learner.peer_url], isLearner=True)
    learner.joins = f"{voter.name}={voter.peer_url},{learner.name}={learner.peer_url}"
    return CheckedClient(learner, model, serializable=True)
