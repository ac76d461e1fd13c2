"""The canary's check that a lease which nobody renews ends in time, however often the leader changes.

Only the time between two responses to `TimeToLive` that follow one another closely counts, because the cluster has then had a
leader. The lease has no key, so its end makes no revision."""
import threading
import time
from collections.abc import Iterable

from lib.cluster import Member

TTL = 10
LONGEST_GAP = 0.75  # seconds between two responses, if the cluster has served meanwhile
LONGEST_PAUSE = 7  # after slow renewals, the leader waits as long again, up to its request timeout
CRASH = TTL / 5  # what the lease may gain when all members have been down
SLACK = 4


def election_timeout(member: Member) -> float:
    words = " ".join(map(str, member.command())).replace("=", " ").split()
    return max([int(value) / 1000 for flag, value in zip(words, words[1:], strict=False) if flag == "--election-timeout"] + [1])


class AbandonedLease:
    """One lease after another. Thread-safe."""

    def __init__(self, members: Iterable[Member]) -> None:
        self.members = list(members)
        self.lock = threading.Lock()
        self.lease = None
        self.asked_at = float("-inf")  # for a new lease
        self.answered_at = self.served = self.allowed = 0
        self.lost = set()  # the members to which a connection has ended
        self.checks = 0
        self.failures = []

    def wants_grant(self) -> bool:
        with self.lock:
            if self.lease or time.monotonic() - self.asked_at < TTL:
                return False
            self.asked_at = time.monotonic()
            return True

    def granted(self, lease: int, ttl: int) -> None:
        with self.lock:
            self.lease, self.answered_at, self.served = lease, time.monotonic(), 0
            self.allowed = ttl + max(map(election_timeout, self.members)) + SLACK
            self.lost.clear()

    def disconnected(self, member: Member) -> None:
        with self.lock:
            self.lost.add(member.name)

    def told(self, lease: int, sent: float, left: int, takes_writes: bool) -> None:
        """`left` is -1 for a lease that has ended. A cluster that takes no writes cannot end it."""
        with self.lock:
            if lease != self.lease:
                return
            now = time.monotonic()
            gap, self.answered_at = now - self.answered_at, now
            if left < 0:
                self.lease = None
                return
            if len(self.lost) == len(self.members):
                self.allowed += CRASH
                self.lost.clear()
            if gap > LONGEST_GAP:
                self.allowed += min(gap, LONGEST_PAUSE)
            elif left > 0 or takes_writes:
                self.served += gap
            self.checks += 1
            if self.served - (now - sent) + left > self.allowed:
                self.failures.append(f"an abandoned lease of {TTL} s has {left} s left after {self.served:.1f} s with a leader, "
                                     f"at {time.strftime('%T')}")
                self.lease = None
