"""Three checks that run beside a flood, a drill or a load test.

    with Canary(cluster.members):
        ...

- Unconditional puts to fresh keys all have version 1, and none that was acknowledged is lost.
- A lease that is renewed in time never ends.
- A lease that is abandoned ends in time (abandoned_lease.py). This is not checked beside members of another program or release.

The canary has one connection to each member, without TLS. It renews one lease at all of them, so whoever leads gets the
renewals. Any call may fail, and any member may be down for any time. But the data must stay, and a member must serve at the
end. The canary leaves its keys under `canary/`, and revokes its leases. No package is needed.
"""
import contextlib
import itertools
import secrets
import threading
import time
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Self

from lib import testing
from lib.abandoned_lease import TTL, AbandonedLease
from lib.cluster import Member, wait_until
from lib.http2 import Connection, GoAway, decoded, login_call, message

KV, LEASE = "/etcdserverpb.KV/", "/etcdserverpb.Lease/"
PATIENCE = 120  # seconds, for the first lease and for the last checks
PERIOD = 0.25  # seconds between two puts at a member
MOST_CALLS = 100  # that wait for one member
PAGE = 5000
Login = tuple[str, str]  # a user and its password
Fields = dict[int, list[Any]]  # of a decoded message


def versions(connection: Connection, prefix: bytes) -> dict[bytes, int]:
    """The version of each key with this prefix."""
    found, first, end = {}, prefix, prefix[:-1] + bytes([prefix[-1] + 1])
    while True:
        page = decoded(connection.call(KV + "Range", message((1, first), (2, end), (3, PAGE), (8, 1))))
        for record in map(decoded, page.get(2, [])):
            found[record[1][0]] = record[4][0]
            first = record[1][0] + b"\0"
        if not page[3][0]:
            return found


def applied_twice(found: dict[bytes, int]) -> list[bytes]:
    return [key for key, version in found.items() if version != 1]


def wait_patiently(what: str, condition: Callable[[], object]) -> None:
    wait_until(what, condition, PATIENCE)


class Pulse:
    """Whether a client has had the CPU time to renew a lease of `ttl` seconds. The client calls `beat` several times a second."""

    def __init__(self, ttl: int) -> None:
        self.longest_gap = ttl / 4
        self.last, self.late_until = time.monotonic(), 0

    def beat(self) -> None:
        now = time.monotonic()
        if now - self.last > self.longest_gap:
            self.late_until = now
        self.last = now

    def is_steady_since(self, moment: float) -> bool:
        return time.monotonic() - self.last <= self.longest_gap and self.late_until < moment


class Caller(threading.Thread):
    """The calls at one member. None of them waits for another."""

    def __init__(self, canary: "Canary", member: Member) -> None:
        super().__init__(daemon=True)
        self.canary, self.member = canary, member
        self.pulse = Pulse(canary.ttl)
        self.connection = None
        self.calls = {}  # by stream: the function that takes the response
        self.puts = {}  # by stream: the key
        self.unprocessed = []  # keys
        self.needs_token = True

    def run(self) -> None:
        while not self.canary.stopped.is_set():
            with contextlib.suppress(OSError), Connection.to(self.member, timeout=1) as self.connection:
                self.converse()
            self.unprocessed += [key for stream, key in self.puts.items() if self.connection.is_unprocessed(stream)]
            self.calls, self.puts, self.needs_token = {}, {}, True
            self.canary.abandoned.disconnected(self.member)
            self.pulse.beat()
            self.canary.stopped.wait(PERIOD)

    def converse(self) -> None:
        for turn in itertools.count():
            if self.canary.stopped.is_set():
                return
            if len(self.calls) < MOST_CALLS:
                self.begin_calls(turn)
            try:
                self.read(PERIOD)
            except GoAway:
                # An orderly stop sends a second GOAWAY, which names the last stream.
                with contextlib.suppress(GoAway):
                    self.read(PERIOD)
                return

    def begin_calls(self, turn: int) -> None:
        canary = self.canary
        if canary.login and self.needs_token and turn % 4 == 0:
            self.needs_token = False
            self.begin(*login_call(*canary.login), lambda response: setattr(self.connection, "token", response[2][0].decode()))
        may_call = self.connection.token or not canary.login
        if may_call and canary.abandons and canary.has_one_program and not canary.is_ending:
            self.look_at_abandoned_lease()
        if may_call and canary.has_puts and not self.puts and not canary.is_ending:
            # As gRPC does, it sends a put again only if the member has called it unprocessed.
            key = self.unprocessed.pop() if self.unprocessed else b"%s%d" % (canary.prefix, next(canary.numbers))
            self.puts[self.begin(KV + "Put", message((1, key)), lambda _: canary.put_done(key))] = key
        lease, sent = canary.lease, time.monotonic()
        if lease and (turn % 2 == 0 or canary.is_ending):
            self.begin(LEASE + "LeaseKeepAlive", message((1, lease)), lambda found: canary.renewed(lease, sent, found[3][0]))

    def look_at_abandoned_lease(self) -> None:
        canary, abandoned = self.canary, self.canary.abandoned
        if abandoned.wants_grant():
            self.begin(LEASE + "LeaseGrant", message((1, TTL)), lambda found: abandoned.granted(found[2][0], found[3][0]))
        lease, sent = abandoned.lease, time.monotonic()
        if lease and len(self.calls) < MOST_CALLS / 2:
            self.begin(LEASE + "LeaseTimeToLive", message((1, lease)),
                       lambda found: abandoned.told(lease, sent, found[3][0], takes_writes=canary.put_at > sent - 1))

    def begin(self, method: str, request: bytes, on_response: Callable[[Fields], object]) -> int:
        stream = self.connection.send(method, request)
        self.calls[stream] = on_response
        return stream

    def read(self, seconds: float) -> None:
        connection, end = self.connection, time.monotonic() + seconds
        while (left := end - time.monotonic()) > 0:
            connection.socket.settimeout(left)
            with contextlib.suppress(TimeoutError):
                connection.read_frame()
            self.pulse.beat()
            for stream in self.calls.keys() & connection.ended.keys():
                answer, on_response, key = connection.finish(stream)[0], self.calls.pop(stream), self.puts.pop(stream, None)
                if answer:
                    on_response(decoded(answer[5:]))
                elif key and connection.is_unprocessed(stream):
                    self.unprocessed.append(key)
                else:
                    self.needs_token = True
        connection.socket.settimeout(1)


class Canary:
    """`puts`: False for a test that counts revisions. `fresh`: prefixes under which the test itself puts each key once.
    `login`: a user and its password. `ttl`: of the lease, in seconds. `abandons`: False for a test in which the log must stay
    quiet, because an abandoned lease writes entries.

    On a cluster of etcd it makes the same calls, for a fair comparison, and checks nothing."""

    def __init__(self, members: Iterable[Member], puts: bool = True, fresh: Sequence[bytes] = (), login: Login | None = None,
                 ttl: int = 10, abandons: bool = True) -> None:
        self.members, self.has_puts, self.fresh, self.login, self.ttl = list(members), puts, fresh, login, ttl
        self.prefix = b"canary/%s/" % secrets.token_hex(4).encode()
        self.numbers = itertools.count()
        self.acknowledged = []
        self.put_at = 0
        self.abandons = abandons
        self.abandoned = AbandonedLease(self.members)
        self.lock = threading.Lock()  # for the state of the lease
        self.lease = None
        self.renewed_at = 0  # when the grant or the latest renewal that has succeeded was sent
        self.renewals = self.late_leases = 0
        self.failures = []
        self.is_ending = False
        self.stopped = threading.Event()
        self.callers = [Caller(self, member) for member in self.members]

    def __enter__(self) -> Self:
        wait_until("the canary has a lease", self.grant, PATIENCE, PERIOD)
        self.start()
        return self

    def __exit__(self, exception_type: type[BaseException] | None, *_: object) -> None:
        if exception_type:
            self.stop()
        else:
            self.finish()

    def start(self) -> None:
        for caller in self.callers:
            caller.pulse.beat()
            caller.start()

    def stop(self) -> None:
        """Without a check."""
        self.stopped.set()

    @property
    def has_one_program(self) -> bool:
        return len({member.implementation.binary for member in self.members[0].cluster.members}) == 1

    def put_done(self, key: bytes) -> None:
        self.acknowledged.append(key)
        self.put_at = time.monotonic()

    def at_any_member(self, action: Callable[[Connection], object]) -> object:
        """The result of `action(connection)`, or None if it fails at each member."""
        for member in self.members:
            if member.alive() and not member.paused:
                with contextlib.suppress(OSError, AssertionError), Connection.to(member, self.login, timeout=10) as connection:
                    return action(connection)
        return None

    def grant(self) -> bool:
        """Whether there is a lease now."""
        def ask(connection: Connection) -> int:
            sent = time.monotonic()
            lease = decoded(connection.call(LEASE + "LeaseGrant", message((1, self.ttl))))[2][0]
            for caller in self.callers:
                if time.monotonic() - sent > caller.pulse.longest_gap:  # no renewal is possible before the response
                    caller.pulse.late_until = time.monotonic()
            with self.lock:
                self.lease, self.renewed_at = lease, sent
            return lease

        return bool(self.lease or self.at_any_member(ask))

    def renewed(self, lease: int, sent: float, ttl: int) -> None:
        with self.lock:
            if lease != self.lease:
                return
            if ttl > 0:
                self.renewals += 1
                self.renewed_at = max(self.renewed_at, sent)
                return
            self.lease = None
            silence = time.monotonic() - self.renewed_at
            if silence < self.ttl or all(caller.pulse.is_steady_since(self.renewed_at) for caller in self.callers):
                self.failures.append(f"a lease of {self.ttl} s that was renewed in time has ended, {silence:.1f} s after the "
                                     f"last renewal that succeeded, at {time.strftime('%T')}")
            else:
                self.late_leases += 1

    def finish(self, wait: Callable[[str, Callable[[], object]], object] = wait_patiently) -> None:
        """Makes the checks. `wait(what, condition)` is for a test that has to restart members meanwhile."""
        if all(member.implementation.name != "kvd" for member in self.members):
            self.stop()
            return
        try:
            wait("a put of the canary succeeds", lambda: self.acknowledged or not self.has_puts)
            self.is_ending, since = True, time.monotonic()
            wait("a renewal of the canary succeeds", lambda: self.failures or (self.grant() and self.renewed_at > since
                                                                               and self.renewals))
        finally:
            self.stop()
        for caller in self.callers:
            caller.join(PATIENCE)
        assert not self.failures, self.failures[0]
        assert not self.abandoned.failures, self.abandoned.failures[0]
        lists = []

        def read(connection: Connection) -> bool:
            lists[:] = [versions(connection, prefix) for prefix in (self.prefix, *self.fresh)]
            for lease in (self.lease, self.abandoned.lease):
                connection.finish(connection.send(LEASE + "LeaseRevoke", message((1, lease or 0))))
            return True

        wait("a member lists the canary's keys", lambda: self.at_any_member(read))
        own, *others = lists
        twice = [key for found in lists for key in applied_twice(found)]
        assert not twice, f"{len(twice)} puts were applied twice, such as {twice[0]}"
        lost = [key for key in self.acknowledged if key not in own]
        assert not lost, f"{len(lost)} acknowledged puts are lost, such as {lost[0]}"
        assert all(others), f"no key has one of the prefixes {self.fresh}"
        if self.late_leases:
            testing.step("gave up: the check of the canary's lease, whose renewals were late")
        testing.step(f"canary: {sum(map(len, lists))} fresh keys have version 1; {self.renewals} renewals; "
                     f"{self.abandoned.checks} looks at an abandoned lease")
