"""Each client library mixes puts, cancelled calls, large lists, a watch and renewals on one connection to a follower.

Each put has a fresh key, which must get version 1. The client's lease must live, and kvd must fail no kind of call that etcd
serves. The rounds are first near, and then distant: the members are 0.2 s apart, the client has a slow link and a password.

`short` has shorter rounds with longer timeouts, and neither jetcd nor etcd. No call may fail there."""
import collections
import concurrent.futures
import contextlib
import dataclasses
import itertools
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from typing import Self

HERE = os.path.dirname(os.path.abspath(__file__))
DRILLS = os.path.dirname(HERE)
sys.path[1:1] = [DRILLS, os.path.join(DRILLS, "health"), os.path.join(os.path.dirname(DRILLS), "conformance")]

import programs
from far_member import enter_own_machine
from lib import canary, delay_line, releases, testing
from lib.cluster import Implementation, tied, wait_until
from lib.http2 import Connection, decoded, message
from routed_stage import RoutedStage
from stage import PASSWORD, PATIENCE, PREFIX, ROOT_PASSWORD, USER

CLIENTS = {"go": "etcd's Go client", "pick_first": "grpcio", "jetcd": "jetcd"}
ROUND_TRIP_MS, LINK_MEGABITS = 200, 20
OBJECTS, OBJECT_BYTES = 20, 100_000
TICK = 0.2  # seconds between two single puts
_sessions = itertools.count(1)


@dataclasses.dataclass(frozen=True)
class Mix:
    seconds: int  # for so long new lists and bursts begin
    lists: int  # at a time
    list_pause: float  # seconds between the end of a list and the next one
    burst: tuple[int, int]  # puts, and cancelled calls after each
    least_bursts: int  # in each of two loops, however slow the machine is
    timeout: int  # seconds
    ttl: int  # seconds


MIXES = {
    "long": {"near": Mix(10, 2, 1, (100, 20), 20, 15, 6), "distant": Mix(5, 40, 5, (10, 5), 3, 15, 6)},
    "short": {"near": Mix(2, 1, 1, (50, 20), 1, 60, 20), "distant": Mix(1, 3, 5, (5, 5), 1, 60, 20)},
}


class Round:
    """One session of one client."""

    def __init__(self, stage: RoutedStage, program: programs.Program, mix: Mix) -> None:
        self.stage, self.program, self.mix = stage, program, mix
        self.session = next(_sessions)
        self.prefix = f"{PREFIX}{self.session}/"
        self.numbers = itertools.count()
        self.lock = threading.Lock()  # for the tallies
        self.served, self.errors = collections.Counter(), collections.defaultdict(list)  # by kind of call
        self.keys = []  # acknowledged
        self.events = []
        self.ports = set()
        self.twice = 0
        self.lease = None
        self.pulse = canary.Pulse(mix.ttl)
        self.ended = threading.Event()

    def call(self, kind: str, *words: object, expected: str = "") -> bool:
        """Whether the call was served."""
        def receive(*response: str) -> None:
            responses.append(response)
            done.set()

        responses, done = [], threading.Event()
        self.program.send(self.session, *words, receiver=receive)
        outcome, text = responses[0] if done.wait(10 * self.mix.timeout + PATIENCE) else ("error", "no response")
        with self.lock:
            if (outcome, text) == ("ok", expected):
                self.served[kind] += 1
                return True
            self.errors[kind].append(text)
            return False

    def burst(self, kind: str, puts: int, cancels: int) -> None:
        prefix = f"{self.prefix}{kind}/{next(self.numbers)}/"
        if self.call(kind, "burst", prefix, puts, cancels):
            self.keys.extend(f"{prefix}{number}".encode() for number in range(puts))

    def on_stream(self, kind: str, outcome: str, text: str) -> None:
        with self.lock:
            if outcome == "event":
                self.events.append(int(text))
            elif not self.ended.is_set():
                self.errors[kind].append(text)

    def client_ports(self) -> set[str]:
        member = self.stage.victim
        with open(f"/proc/{member.process.pid}/net/tcp") as table:
            rows = [line.split() for line in table]
        return {row[2] for row in rows if row[1].endswith(f":{member.client_port:04X}") and row[3] == "01"}

    def work(self) -> None:
        def repeat(action: Callable[[], None], pause: float, least: int = 1) -> None:
            for count in itertools.count(1):
                action()
                if count >= least and time.monotonic() + pause > end:
                    return
                time.sleep(pause)

        def begin(target: Callable[..., None], *arguments: object) -> threading.Thread:
            thread = threading.Thread(target=target, args=arguments, daemon=True)
            thread.start()
            return thread

        def list_all() -> None:
            self.call("list", "list", PREFIX + "object/", expected=str(OBJECTS))

        end, puts = time.monotonic() + self.mix.seconds, []
        loops = [begin(repeat, list_all, self.mix.list_pause) for _ in range(self.mix.lists)]
        loops += [begin(repeat, lambda: self.burst("burst", *self.mix.burst), 0, self.mix.least_bursts) for _ in range(2)]
        while any(loop.is_alive() for loop in loops):
            puts.append(begin(self.burst, "put", 1, 0))
            self.program.send(self.session, "ping", receiver=lambda *_: self.pulse.beat())
            self.ports |= self.client_ports()
            time.sleep(TICK)
        for put in puts:
            put.join()

    def play(self, kind: str, admin: Connection) -> Self:
        """`admin`: a connection to another member."""
        stage, before = self.stage, self.client_ports()
        login = (USER, PASSWORD) if stage.has_users else ("-", "-")
        self.program.send(self.session, "open", kind, stage.victim.client_url, *login, self.mix.timeout)
        # A program that has just started is slow.
        wait_until("the client is served", lambda: self.call("start", "burst", f"{PREFIX}start/", 1, 1), PATIENCE)
        self.errors.clear()
        began = time.monotonic()
        self.pulse = canary.Pulse(self.mix.ttl)
        grant = decoded(admin.call(canary.LEASE + "LeaseGrant", message((1, self.mix.ttl))))
        for words in (("keep", grant[2][0]), ("watch", self.prefix + "put/", decoded(grant[1][0])[3][0] + 1)):
            self.program.send(self.session, *words, receiver=lambda *line, kind=words[0]: self.on_stream(kind, *line))
        self.burst("start", 1, 0)  # jetcd drops events that come as soon as its watch is open
        self.work()
        is_punctual = self.pulse.is_steady_since(began)
        lives = decoded(admin.call(canary.LEASE + "LeaseKeepAlive", message((1, grant[2][0]))))[3][0] > 0
        self.lease = "lives" if lives else "has ended" if is_punctual else "was renewed late"
        self.check_keys(admin)
        self.ports -= before
        self.ended.set()
        self.program.send(self.session, "close")
        return self

    def check_keys(self, admin: Connection) -> None:
        found = canary.versions(admin, self.prefix.encode())
        assert found and set(self.keys) <= found.keys(), "no put was served, or an acknowledged one is lost"
        self.twice = len(canary.applied_twice(found))
        writes = sum(version for key, version in found.items() if b"/put/" in key)
        with contextlib.suppress(AssertionError):
            wait_until("the watch has each event", lambda: len(self.events) >= writes, self.mix.timeout)
        if len(self.events) != writes or self.events != sorted(set(self.events)):
            self.errors["watch"].append(f"{len(self.events)} events for {writes} writes, or in a wrong order")

    def row(self) -> str:
        failed = ", ".join(f"{len(texts)} x {kind}" for kind, texts in self.errors.items()) or "none"
        cancelled = self.served["burst"] * self.mix.burst[0] * self.mix.burst[1]
        cells = len(self.keys), self.twice, cancelled, self.served["list"], self.lease, len(self.ports), failed
        return " | ".join(map(str, cells))

    def misses(self, on_etcd: Self | None) -> Iterator[str]:
        if self.twice:
            yield f"{self.twice} puts were applied twice"
        if self.lease == "has ended":
            yield "the lease has ended, although the client has renewed it in time"
        if len(self.ports) != 1:
            yield f"the client has needed {len(self.ports)} connections"
        for kind, texts in self.errors.items():
            if not (on_etcd and kind in on_etcd.errors) and not (kind == "keep" and self.lease == "was renewed late"):
                yield f"{len(texts)} x {kind} has failed: {texts[0]}"


def prepare(stage: RoutedStage) -> None:
    stage.victim, *stage.others = stage.cluster.members
    stage.make_leader(stage.others[0])
    with Connection.to(stage.others[0]) as admin:
        for number in range(OBJECTS):
            admin.call(canary.KV + "Put", message((1, f"{PREFIX}object/{number}".encode()), (2, os.urandom(OBJECT_BYTES))))


def add_distance(stages: list[RoutedStage], stack: contextlib.ExitStack) -> None:
    for stage in stages:
        stage.enable_passwords()
        stage.make_leader(stage.others[0])  # a busy machine may have caused an election
        stage.victim.limit_link(LINK_MEGABITS, "clients")
    line = stack.enter_context(subprocess.Popen(tied([sys.executable, delay_line.__file__, str(ROUND_TRIP_MS), "0"]),
                                                stdin=subprocess.PIPE, stdout=subprocess.PIPE))
    assert line.stdout.readline(), "the delay line does not start"


def play(stage: RoutedStage, kind: str, program: programs.Program, mix: Mix) -> Round:
    with Connection.to(stage.others[0], ("root", ROOT_PASSWORD) if stage.has_users else None) as admin:
        return Round(stage, program, mix).play(kind, admin)


def main() -> None:
    args = testing.arguments(__doc__, length=list(MIXES))
    testing.need_program("tc")
    if not os.path.exists("/dev/net/tun"):
        testing.skip("there is no /dev/net/tun")
    servers = [Implementation("kvd", os.path.abspath(args.bin_dir))]
    if args.length == "long":
        servers.append(Implementation("etcd", binary=releases.program("3.7", "etcd", build=False)))
    commands = programs.build(args, [kind for kind in CLIENTS if kind != "jetcd" or args.length == "long"])
    enter_own_machine()
    misses = []
    with programs.running(args, commands) as running, contextlib.ExitStack() as stack:
        stages = [stack.enter_context(RoutedStage(server, ["--election-timeout=3000"])) for server in servers]
        for stage in stages:
            prepare(stage)
        print("| place | client | server | puts | applied twice | cancelled calls | lists | the lease | connections | failed |\n"
              + 10 * "|---" + "|")
        for place, mix in MIXES[args.length].items():
            if place == "distant":
                add_distance(stages, stack)
            for kind, program in running.items():
                # Distant rounds wait for their links, and can share the processors.
                with concurrent.futures.ThreadPoolExecutor(len(stages) if place == "distant" else 1) as pool:
                    played = [pool.submit(play, stage, kind, program, mix) for stage in stages]
                played = [future.result() for future in played]
                for server, one in zip(servers, played, strict=True):
                    print(f"| {place} | {CLIENTS[kind]} | {server.name} | {one.row()} |", flush=True)
                on_kvd, on_etcd = [*played, None][:2]
                misses += [f"{place}, {CLIENTS[kind]}: {text}" for text in on_kvd.misses(on_etcd)]
                if on_kvd.lease == "was renewed late":
                    testing.step(f"gave up: the check of the lease of {CLIENTS[kind]}, whose renewals were late")
    if misses:
        sys.exit("\n".join(misses))


if __name__ == "__main__":
    main()
