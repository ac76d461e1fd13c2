"""The work of one client, and the record of what it has seen."""
import base64
import dataclasses
import functools
import itertools
import threading
import time

from programs import TAG_BYTES
from stage import PASSWORD, PREFIX, USER

# 300 kB is more than gRPC's Go library keeps of a request in order to send it again.
SIZES = [size for large in (300_000, 1_000_000, 300_000, 300_000) for size in (large, 10_000, *(100, 1000) * 3)]
# How a client reaches the cluster: it knows each member, a balancer, or only the member that gets the fault.
ALL, BALANCED, ONE = "with all endpoints", "behind one address", "with one endpoint"
_sessions = itertools.count(1)


@dataclasses.dataclass
class Key:
    name: str
    revision: int = 0  # of the last acknowledged update
    tag: str = "none"
    size: int = 0
    doubtful_tag: str | None = None  # of an update that has failed, and may have taken effect


@dataclasses.dataclass
class Call:
    began: float
    ended: float | None = None
    revision: int = 0
    error: str | None = None


class Worker:
    """Each tick begins an update, whatever the earlier ones do. So a call that waits and one that fails at once count alike.

    An update takes a key that no other uses. After a failure, that key is never used again. Thread-safe."""

    def __init__(self, program, client, members, timeout, largest_value, revision):
        """`client`: its kind, and how it reaches the cluster."""
        self.program, self.timeout = program, timeout
        self.lease = None  # the ID, from when on the client has to renew it
        self.sizes = [min(size, largest_value) for size in SIZES]
        self.kind, self.reach = client
        self.session = next(_sessions)
        self.prefix = f"{PREFIX}{self.session}/"
        self.keys, self.free_keys, self.calls = [], [], []
        self.events = {}  # revision: when the watch has reported it
        self.watched = revision
        self.streams = {}
        self.last_errors = {}
        self.violations = []
        self.lock = threading.Lock()
        program.send(self.session, "open", self.kind, ",".join(member.client_url for member in members), USER, PASSWORD, timeout)

    def close(self):
        self.program.send(self.session, "close")

    def tick(self, most_running):
        """Begins an update, unless so many run. Opens the watch and the renewals again, if the library has given them up."""
        requests = []
        with self.lock:
            for operation, *words in (("watch", self.prefix, self.watched + 1), ("keep", self.lease)):
                if not self.streams.get(operation) and None not in words:
                    self.streams[operation] = True
                    requests.append(((operation, *words), functools.partial(self.on_stream, operation)))
            if sum(not call.ended for call in self.calls) < most_running:
                requests.append(self.begin_update())
        for words, receiver in requests:
            self.program.send(self.session, *words, receiver=receiver)

    def begin_update(self):
        if not self.free_keys:
            self.keys.append(Key(f"{self.prefix}{len(self.keys)}"))
            self.free_keys.append(self.keys[-1])
        key, call = self.free_keys.pop(), Call(time.monotonic())
        self.calls.append(call)
        # The offset spreads the large values of the clients over time.
        size = self.sizes[(len(self.calls) + 13 * self.session) % len(SIZES)]
        key.doubtful_tag = f"{len(self.calls):0{TAG_BYTES}}"
        return ("update", key.name, key.revision, size, key.doubtful_tag), functools.partial(self.on_update, call, key, size)

    def on_update(self, call, key, size, outcome, text):
        with self.lock:
            call.ended = time.monotonic()
            if outcome == "error":
                call.error = self.last_errors["update"] = text or "an error without a text"
                return
            # A library that repeats a call can find its own write, and report a failed comparison.
            revision, tag = text.split()
            if tag != key.doubtful_tag or int(revision) <= key.revision:
                call.error = "a write is lost"
                self.violations.append(f"an update of {key} has found revision {revision} and tag {tag}")
                return
            call.revision = int(revision)
            key.revision, key.tag, key.size, key.doubtful_tag = call.revision, tag, size, None
            self.free_keys.append(key)

    def on_stream(self, operation, outcome, text):
        with self.lock:
            if outcome != "event":
                self.streams[operation] = False
                self.last_errors[operation] = text
                return
            if int(text) <= self.watched:
                self.violations.append(f"the watch has reported revision {text} after {self.watched}")
            self.watched = int(text)
            self.events.setdefault(self.watched, time.monotonic())

    def is_served_since(self, moment):
        """Whether three updates in a row, one for each member, began after `moment` and have reached the watch."""
        with self.lock:
            marks = "".join("+" if call.revision in self.events else "-" for call in self.calls if call.began >= moment)
            return "+++" in marks

    def __str__(self):
        return f"{self.kind} {self.reach}"

    def is_idle(self):
        with self.lock:
            return all(call.ended and call.revision <= self.watched for call in self.calls)

    def failures(self, since, until):
        """The errors of the calls that began in this time, and the number of these calls."""
        def error(call):
            if call.error or not call.ended:
                return call.error or "no response"
            return "the event is late" if self.events.get(call.revision, float("inf")) > call.ended + self.timeout else None

        with self.lock:
            calls = [call for call in self.calls if since <= call.began < until]
            return [(call.began, text) for call in calls if (text := error(call))], len(calls)

    def check_watch(self):
        with self.lock:
            missed = [call.revision for call in self.calls if call.revision and call.revision not in self.events]
            if missed:
                self.violations.append(f"the watch lacks {len(missed)} acknowledged updates, from revision {missed[0]} on")

    def check_stored(self, where, records):
        """`records`: this client's keys, as the JSON gateway of a member lists them."""
        stored = {base64.b64decode(kv["key"]).decode(): (int(kv["mod_revision"]), base64.b64decode(kv["value"]))
                  for kv in records}
        with self.lock:
            for key in self.keys:
                revision, value = stored.get(key.name, (0, b""))
                tag = value[:TAG_BYTES].decode() or "none"
                is_acknowledged = (revision, tag, len(value)) == (key.revision, key.tag, key.size)
                if not is_acknowledged and not (revision > key.revision and tag == key.doubtful_tag):
                    self.violations.append(f"{where} has revision {revision} and tag {tag} for {key}")
