"""The leases of `put(ttl=)`. Keys that expire at about the same time share one, so leases do not grow with the calls."""
from __future__ import annotations

import bisect
import contextlib
import math
import os
import threading
import time
from collections.abc import Iterator

from ._errors import FailedPreconditionError

# A lease deletes its keys in one revision, and with authentication each put checks all keys of its lease.
_MOST_PUTS = 1000


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)  # a lease also runs while this machine is suspended


class TtlLease:
    """It has its ID before its grant, so that concurrent puts share it without waiting for each other."""

    def __init__(self, end: float) -> None:
        self.id = int.from_bytes(os.urandom(8), "big") >> 1 or 1
        self.end = end
        self.is_granted = False
        self.puts_left = _MOST_PUTS

    @contextlib.contextmanager
    def granting(self) -> Iterator[int]:
        """Gives the TTL for the grant."""
        try:
            yield max(math.ceil(self.end - _now()), 1)
        except FailedPreconditionError as error:
            if "lease already exists" not in str(error):
                raise
        self.is_granted = True


class TtlLeases:
    """Of one client. Any thread may use it."""

    def __init__(self) -> None:
        self._lock = threading.RLock()
        self._by_end: list[tuple[float, int, TtlLease]] = []

    def take(self, ttl: int) -> TtlLease:
        """A lease for one put. It outlasts `ttl` seconds by at most 1 % of them, or by a second, and never by over a minute."""
        with self._lock:
            now = _now()
            latest = now + ttl + min(max(ttl // 100, 1), 60)
            leases = self._by_end
            del leases[:bisect.bisect(leases, (now,))]
            at = bisect.bisect(leases, (now + ttl,))
            while at < len(leases) and leases[at][2].puts_left <= 0:
                del leases[at]
            if at == len(leases) or leases[at][0] > latest:
                new = TtlLease(latest)
                leases.insert(at, (latest, new.id, new))
            lease = leases[at][2]
            lease.puts_left -= 1
            return lease

    def clear(self) -> None:
        with self._lock:
            self._by_end.clear()
