"""A renewal and `TimeToLive` reach whoever leads, and time in which no leader could take a renewal does not end a lease.

distant     thousands of calls at a follower, 0.2 s from a leader of etcd and from one of kvd
replaced    a leader that is cut off and replaced gives no outdated response
transfers   no stream of renewals ends when the leadership moves
pauses      the only member stands still, once for longer than a TTL, and then again and again
abandoned   leases that nobody renews end in time through stalls, transfers and restarts, also those of an only member
mixed       a leader of etcd renews a lease whose time the members of kvd have counted"""
import concurrent.futures
import contextlib
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator

sys.path.insert(1, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "conformance"))
from dead_leader import new_cluster
from lib import releases, testing
from lib.calls import log_in
from lib.canary import KV, LEASE, Canary, Fields, Login
from lib.cluster import Cluster, Implementation, Member, wait_until
from lib.http2 import Connection, decoded, framed, message
from network import FIRST_HOST, all_links, around
from wire import CUT, Rule, Wire

PATIENCE = 60
ROOT = ("root", "secret")
LEASES, QUESTIONS = 2000, 800
MOST_CONNECTIONS = 100  # to the leader's peer port, with those of Raft
RENEW, ASK = LEASE + "LeaseKeepAlive", LEASE + "LeaseTimeToLive"


def enable_password(cluster: Cluster) -> None:
    cluster.kvctl("--user=" + ":".join(ROOT), "auth", "enable", "--create-root")
    wait_until("each member takes a login", lambda: all(log_in(member, *ROOT) for member in cluster.members), PATIENCE)


def make_leader(cluster: Cluster, successor: Member, login: Login | None = None) -> None:
    def status(connection: Connection) -> tuple[int, int]:
        response = decoded(connection.call("/etcdserverpb.Maintenance/Status"))
        return decoded(response[1][0])[2][0], response[4][0]

    def leads() -> bool:
        with contextlib.suppress(AssertionError):  # a call that meets an election
            with Connection.to(successor, login) as connection:
                target, leader = status(connection)
            if target == leader:
                return True
            for member in cluster.members:
                with Connection.to(member, login) as connection:
                    if status(connection)[0] == leader:
                        connection.call("/etcdserverpb.Maintenance/MoveLeader", message((1, target)))
        return False

    wait_until(f"{successor.name} leads", leads, PATIENCE)


def all_at_once(connection: Connection, method: str, requests: list[bytes]) -> list[Fields]:
    streams = [connection.send(method, request) for request in requests]
    return [decoded(connection.receive(stream)) for stream in streams]


def ttl_of(lease: int) -> int:
    """Each lease has its own, so that a response for another one shows. Every tenth lease does not exist."""
    return 1000 + lease if lease % 10 else 0


@contextlib.contextmanager
def few_connections(leader: Member, what: str) -> Iterator[None]:
    def count() -> int:
        most = 0
        while not done.wait(0.05):
            with open(f"/proc/{leader.process.pid}/net/tcp") as table:
                rows = [line.split() for line in table]
            most = max(most, sum(row[1].endswith(f":{leader.peer_port:04X}") and row[3] == "01" for row in rows))
        return most

    done, began = threading.Event(), time.monotonic()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        counted = pool.submit(count)
        try:
            yield
        finally:
            done.set()
    testing.step(f"{leader.implementation.name} leads: {what} in {time.monotonic() - began:.1f} s, "
                 f"with {counted.result()} connections")
    assert 0 < counted.result() <= MOST_CONNECTIONS


def calls_at_follower(leader: Member, connection: Connection) -> None:
    leases = range(1, LEASES + 1)
    requests, expected = [message((1, lease)) for lease in leases], [(lease, ttl_of(lease)) for lease in leases]
    with few_connections(leader, f"{LEASES} streams renew a lease each"):
        assert [(response[2][0], response[3][0]) for response in all_at_once(connection, RENEW, requests)] == expected
    with few_connections(leader, f"one stream renews {LEASES} leases"):
        stream, deadline = connection.begin(RENEW), time.monotonic() + PATIENCE
        connection.send_data(stream, b"".join(map(framed, requests)))
        for pair in expected:
            response = decoded(connection.receive(stream))
            assert (response[2][0], response[3][0]) == pair, (response, pair)
            assert time.monotonic() < deadline, f"the renewals have only reached lease {pair[0]}"
    with few_connections(leader, f"{QUESTIONS} calls of TimeToLive"):
        asked = [(lease, lease % 3 == 0) for lease in leases[:QUESTIONS]]
        responses = all_at_once(connection, ASK, [message((1, lease), (2, keys)) for lease, keys in asked])
        for (lease, keys), response in zip(asked, responses, strict=True):
            ttl, left = ttl_of(lease), response[3][0]
            assert (response[2][0], response[4][0]) == (lease, ttl), (lease, response)
            assert ttl - 3 * PATIENCE < left <= ttl if ttl else left == -1, (lease, response)
            assert response.get(5, []) == [b"key/%d" % lease] * bool(keys and ttl), (lease, response)


@contextlib.contextmanager
def own_wire() -> Iterator[Wire]:
    testing.enter_own_network()
    if not os.path.exists("/dev/net/tun"):
        testing.skip("there is no /dev/net/tun")
    with Wire(range(FIRST_HOST, FIRST_HOST + 3), seed=1) as wire:
        yield wire


def distant(kvd: Implementation) -> None:
    with own_wire() as wire:
        cluster = new_cluster(kvd, 3, wire)
        cluster.args = ["--election-timeout=2000", "--bcrypt-cost=4"]
        follower, *leaders = cluster.members
        leaders[1].implementation = Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))
        with cluster:
            enable_password(cluster)
            with Connection.to(follower, ROOT) as connection:
                granted = list(filter(ttl_of, range(1, LEASES + 1)))
                for first in range(0, len(granted), 200):
                    some = granted[first:first + 200]
                    all_at_once(connection, LEASE + "LeaseGrant", [message((1, ttl_of(lease)), (2, lease)) for lease in some])
                    all_at_once(connection, KV + "Put", [message((1, b"key/%d" % lease), (3, lease))
                                                         for lease in some if lease <= QUESTIONS])
            for leader in leaders:
                make_leader(cluster, leader, ROOT)
                with Connection.to(follower, ROOT) as connection, Canary([follower], login=ROOT, ttl=20):
                    wire.set(all_links(wire.hosts, Rule(delay=(0.1, 0.1))))
                    calls_at_follower(leader, connection)
                    wire.set({})


def replaced(kvd: Implementation) -> None:
    revoked, granted = message((1, 1)), message((1, 2))
    with own_wire() as wire:
        cluster = new_cluster(kvd, 3, wire)
        old, other, _ = cluster.members
        old.extra_args = ["--election-timeout=20000"]  # so long does it believe that it leads
        with cluster, Connection.to(old) as at_old, Connection.to(other) as at_other, Canary(cluster.members):
            make_leader(cluster, old)
            at_old.call(LEASE + "LeaseGrant", message((1, 600), (2, 1)))
            assert decoded(at_old.call(ASK, revoked))[3][0] > 0
            wire.set(around(old.host, wire.hosts, CUT))
            put = KV + "Put", message((1, b"key"))
            wait_until("the others take writes", lambda: at_other.finish(at_other.send(*put))[0], PATIENCE)
            at_other.call(LEASE + "LeaseRevoke", revoked)
            at_other.call(LEASE + "LeaseGrant", message((1, 600), (2, 2)))
            calls = [(at_old.send(method, request), lives) for method, request, lives in (
                (ASK, revoked, False), (ASK, revoked + message((2, 1)), False), (ASK, granted, True),
                (RENEW, revoked, False), (RENEW, granted, True))]
            time.sleep(1)  # in which it must not respond from its own state
            wire.set({})
            answered = 0
            for stream, lives in calls:
                if answer := at_old.finish(stream)[0]:
                    answered += 1
                    assert (decoded(answer[5:])[3][0] > 0) == lives, f"an outdated response: {dict(decoded(answer[5:]))}"
            cluster.settle()
            assert [decoded(at_old.call(ASK, request))[3][0] > 0 for request in (revoked, granted)] == [False, True]
            testing.step(f"the replaced leader has answered {answered} of {len(calls)} calls, and none from its own state")


def transfers(kvd: Implementation) -> None:
    def renew(member: Member) -> int:
        with Connection.to(member, ROOT) as connection:
            grants = all_at_once(connection, LEASE + "LeaseGrant", 8 * [message((1, 600))])
            streams, count = {connection.begin(RENEW): grant[2][0] for grant in grants}, 0
            ready.wait(PATIENCE)
            while not done.wait(0.001):
                for stream, lease in streams.items():
                    connection.send_data(stream, framed(message((1, lease))), flags=0)
                for stream in streams:
                    assert decoded(connection.receive(stream))[3][0] == 600
                    count += 1
            return count

    ready, done = threading.Barrier(4), threading.Event()
    with Cluster(kvd, 3, ["--bcrypt-cost=4"]) as cluster, concurrent.futures.ThreadPoolExecutor(3) as pool:
        enable_password(cluster)
        with Canary(cluster.members, login=ROOT):
            clients = [pool.submit(renew, member) for member in cluster.members]
            try:
                ready.wait(PATIENCE)
                for member in 10 * cluster.members:
                    make_leader(cluster, member, ROOT)
            finally:
                done.set()
            counts = [client.result() for client in clients]
        assert all(counts)
        testing.step(f"24 streams have made {sum(counts)} renewals through 30 transfers")


def pauses(kvd: Implementation) -> None:
    def abandon() -> None:
        lease = decoded(connection.call(LEASE + "LeaseGrant", message((1, ttl))))[2][0]
        connection.finish(connection.send(KV + "Put", message((1, b"abandoned"), (3, lease))))

    def has_ended() -> bool:
        return 2 not in decoded(connection.call(KV + "Range", message((1, b"abandoned"))))

    def pause(seconds: float) -> None:
        member.pause()
        time.sleep(seconds)
        member.resume()

    ttl = 4
    with Cluster(kvd) as cluster, contextlib.ExitStack() as stack:
        (member,) = cluster.members
        connection = stack.enter_context(Connection.to(member))
        for _ in range(3):
            stack.enter_context(Canary([member], ttl=ttl))
        abandon()
        pause(ttl + 1)
        wait_until("the abandoned lease ends", has_ended, PATIENCE)
        testing.step(f"an abandoned lease of {ttl} s has ended after a pause of {ttl + 1} s")
        abandon()
        for count in range(1, 31):
            pause(1.5)
            time.sleep(1)
            if has_ended():
                testing.step(f"another one has ended after {count} pauses of 1.5 s, which were 1 s apart")
                return
        raise AssertionError("repeated pauses keep an abandoned lease")


def time_left(member: Member, lease: int) -> int:
    with Connection.to(member, ROOT) as connection:
        return decoded(connection.call(ASK, message((1, lease))))[3][0]


def await_login(member: Member) -> None:
    def logs_in() -> object:
        with contextlib.suppress(OSError):
            return log_in(member, *ROOT)
        return None

    wait_until(f"{member.name} takes a login", logs_in, PATIENCE)


def abandoned(kvd: Implementation) -> None:
    def stall() -> None:
        make_leader(cluster, first, ROOT)
        first.pause()
        time.sleep(0.7)
        first.resume()

    def restart(stop: Callable[[Member], object]) -> None:
        for member in cluster.members:
            stop(member)
            member.start()
            await_login(member)

    def transfer() -> None:
        for member in 3 * cluster.members:
            make_leader(cluster, member, ROOT)

    ttl, calm = 600, 2
    faults = {"stalls": stall, "transfers": transfer, "restarts": lambda: restart(Member.stop),
              "kills": lambda: restart(Member.kill)}
    for size, names in ((3, list(faults)), (1, 3 * ["restarts"])):
        with Cluster(kvd, size, ["--bcrypt-cost=4"]) as cluster:
            first = cluster.members[0]
            enable_password(cluster)
            with Canary(cluster.members, login=ROOT):
                began = time.monotonic()
                with Connection.to(first, ROOT) as connection:
                    connection.call(LEASE + "LeaseGrant", message((1, ttl), (2, 1)))
                for name in names:
                    time.sleep(calm)
                    faults[name]()
                    await_login(first)
                left = time_left(first, 1)
                # A new leader adds an election timeout, once.
                assert ttl - (time.monotonic() - began) - 1 <= left <= ttl - calm * len(names) + 1, left
                testing.step(f"{left} of {ttl} s are left after {time.monotonic() - began:.0f} s of {', '.join(names)}")


def mixed(kvd: Implementation) -> None:
    ttl = 600
    cluster = Cluster(kvd, 3, ["--bcrypt-cost=4"])
    first, second, etcd = cluster.members
    etcd.implementation = Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))
    with cluster:
        enable_password(cluster)
        make_leader(cluster, first, ROOT)
        with Connection.to(first, ROOT) as connection:
            connection.call(LEASE + "LeaseGrant", message((1, ttl), (2, 1)))
        time.sleep(5)
        make_leader(cluster, second, ROOT)
        assert time_left(etcd, 1) <= ttl - 4, "between members of kvd, the lease keeps its time"
        make_leader(cluster, etcd, ROOT)
        renewed = time.monotonic()
        with Connection.to(first, ROOT) as connection:
            assert decoded(connection.receive(connection.send(RENEW, message((1, 1)))))[3][0] == ttl
        for leader in (first, second):
            make_leader(cluster, leader, ROOT)
            assert time_left(leader, 1) >= ttl - (time.monotonic() - renewed) - 1
        testing.step("the renewal under etcd holds under the next two leaders")


def main() -> None:
    cases = {case.__name__: case for case in (distant, replaced, transfers, pauses, abandoned, mixed)}
    args = testing.arguments(__doc__, case=list(cases))
    cases[args.case](args.implementation)


if __name__ == "__main__":
    main()
