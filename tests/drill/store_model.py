"""What a store must contain after a sequence of transactions. A record is (key, create revision, mod revision, version,
value, lease); a deletion is a record with version 0."""
import bisect
import threading


def deletion(key, revision):
    return (key, 0, revision, 0, b"", 0)


class Model:
    """Thread-safe."""

    def __init__(self):
        self.revision = 1
        self.leases = set()
        self._events = []
        self._base = {}  # the keys before the first event
        self._live = {}
        self._lock = threading.Lock()

    def copy(self):
        other = Model()
        other.revision, other.leases = self.revision, set(self.leases)
        other._events, other._base, other._live = list(self._events), dict(self._base), dict(self._live)
        return other

    def apply(self, operations):
        """One transaction of ("put", key, value, lease) and ("delete", key, range end)."""
        with self._lock:
            revision = self.revision + 1
            for kind, key, *rest in operations:
                if kind == "put":
                    old = self._live.get(key)
                    changes = [(key, old[1] if old else revision, revision, old[3] + 1 if old else 1, *rest)]
                else:
                    doomed = [k for k in self._live if key <= k < rest[0]] if rest[0] else {key} & self._live.keys()
                    changes = [deletion(k, revision) for k in sorted(doomed)]
                replay(self._live, changes)
                self._events += changes
                if changes:
                    self.revision = revision

    def undo_after(self, revision):
        """For a transaction that a crash has kept from taking effect."""
        with self._lock:
            del self._events[self._first(revision + 1):]
            self._live = replay(dict(self._base), self._events)
            self.revision = revision

    def forget_below(self, revision):
        with self._lock:
            cut = self._first(revision)
            replay(self._base, self._events[:cut])
            del self._events[:cut]

    def records_at(self, revision):
        with self._lock:
            live = self._live if revision == self.revision else replay(dict(self._base), self._events[:self._first(revision + 1)])
            return sorted(live.values())

    def events(self, first, last):
        with self._lock:
            return self._events[self._first(first):self._first(last + 1)]

    def _first(self, revision):
        return bisect.bisect_left(self._events, revision, key=lambda record: record[2])


def replay(live, records):
    for record in records:
        if record[3]:
            live[record[0]] = record
        else:
            live.pop(record[0], None)
    return live
