"""One round: a new cluster, all clients, and one fault."""
import contextlib
import dataclasses
import math
import threading
import time

from faults import Killed
from lib.balancer import Balancer
from lib.canary import Canary
from lib.cluster import wait_until
from stage import PATIENCE, ROOT_PASSWORD, Stage, everything
from worker import ALL, BALANCED, ONE, Worker

# The other clients have the large values. More of them would change what the slow disks and links have to bear.
LARGEST_BALANCED_VALUE = 10_000


@dataclasses.dataclass(frozen=True)
class Timing:
    """In seconds."""

    election: int  # the members' election timeout
    grace: int  # from the fault's beginning, until the calls of clients with all endpoints count
    balanced_grace: int  # the same behind one address: the balancer has to notice, and the client to connect again
    watched: int  # from the fault's beginning, until it is cured
    period: float  # between two updates of a client
    timeout: int  # of a call
    lease: int


# The defaults of the members. They give up a write after 7 s.
USUAL = Timing(election=1, grace=5, balanced_grace=8, watched=13, period=0.5, timeout=7, lease=10)
# For a machine that runs many tests at once: no delay of a few seconds changes the result.
PATIENT = Timing(election=3, grace=15, balanced_grace=18, watched=21, period=1, timeout=21, lease=30)


@dataclasses.dataclass
class Tally:
    calls: int
    errors: list  # of the failed calls: seconds since the fault began, and text


@dataclasses.dataclass
class Result:
    tallies: dict  # by (kind of client, how it reaches the cluster)
    violations: list  # what no yardstick excuses
    restarts: int


def becomes_healthy(member):
    try:
        return wait_until("its health", lambda: member.alive() and member.healthy(), PATIENCE / 2, 0.2)
    except AssertionError:
        return False


class Round(contextlib.ExitStack):
    def __init__(self, stage, programs, timing, fault):
        super().__init__()
        self.stage, self.programs, self.timing, self.fault = stage, programs, timing, fault
        self.workers = []
        self.turn, self.turns = 0, 3 * len(programs)  # at least one for each worker
        self.violations = []
        # A program that has just started is slow, and would not catch up with the full rate.
        self.most_running = 1
        self.ended = threading.Event()

    def every(self, seconds, action):
        """Calls `action` on a thread of its own, until the round ends."""
        def repeat():
            due = time.monotonic() + seconds
            while not self.ended.wait(due - time.monotonic()):
                action()
                # It makes up for a short delay, so that the rate does not depend on the machine's load.
                due = max(due + seconds, time.monotonic() - 1)

        thread = threading.Thread(target=repeat, daemon=True)
        thread.start()
        self.callback(thread.join)
        self.callback(self.ended.set)

    def tick(self):
        """The clients take turns, so that the members have no pause in which a slow one could catch up."""
        self.turn = (self.turn + 1) % self.turns
        if self.turn < len(self.workers):
            self.workers[self.turn].tick(self.most_running)

    def compact(self):
        """No watch falls behind a compaction, so each must be complete."""
        member = next(member for member in self.stage.others if member not in self.stage.down)
        if self.workers:
            self.stage.attempt(member, "kv/compaction", revision=min(worker.watched for worker in self.workers))

    def add_workers(self, reach, members):
        largest = LARGEST_BALANCED_VALUE if reach == BALANCED else self.fault.largest_value
        revision = self.stage.revision(self.stage.others[0])
        for kind, program in self.programs.items():
            if kind != "json" or len(members) == 1:  # an HTTP library has one URL
                worker = Worker(program, (kind, reach), members, self.timing.timeout, largest, revision)
                self.workers = [*self.workers, worker]  # other threads iterate over the old list

    def unserved(self):
        """Waits until each client is served, and describes those that are not."""
        def missing():
            return [worker for worker in self.workers if not worker.is_served_since(since)]

        since = time.monotonic()
        with contextlib.suppress(AssertionError):
            wait_until("each client is served", lambda: not missing(), PATIENCE)
        return [f"{worker} is not served; its last errors: {worker.last_errors}" for worker in missing()]

    def start_clients(self, leader):
        """Returns the time from which they work at the full rate."""
        balancer = self.enter_context(Balancer(self.stage.cluster.members))
        self.callback(lambda: [worker.close() for worker in self.workers])
        self.every(self.timing.period / self.turns, self.tick)
        self.every(self.fault.compaction_seconds, self.compact)
        # The victim comes first, so that a client that uses one endpoint at a time begins there.
        self.add_workers(ALL, self.stage.cluster.members)
        self.add_workers(BALANCED, [balancer])
        is_absent = self.stage.victim in self.stage.down
        if not is_absent:
            self.add_workers(ONE, [self.stage.victim])
        unserved = self.unserved()
        assert not unserved, f"before the fault: {unserved}"
        if not is_absent:
            self.stage.make_leader(leader)  # a busy machine may have caused an election
        # Only now, because a lease would not outlast the start of a slow program.
        leases = [self.stage.ask(self.stage.others[0], "lease/grant", TTL=self.timing.lease)["ID"] for _ in range(self.turns)]
        self.most_running, since = math.inf, time.monotonic()
        if is_absent:
            # These clients meet only the end of the absence, because their pauses between two attempts grow at random.
            self.add_workers(ONE, [self.stage.victim])
        for worker, lease in zip(self.workers, leases, strict=False):
            worker.lease = lease
            worker.tick(self.most_running)
        time.sleep(0.1 if is_absent else 2 * self.timing.period)  # the first calls fail; the renewals begin
        return since

    def check(self):
        """Returns the workers whose lease has expired."""
        self.most_running = 0
        with contextlib.suppress(AssertionError):
            wait_until("the calls end", lambda: all(worker.is_idle() for worker in self.workers), 3 * self.timing.timeout)
        serving = list(filter(becomes_healthy, self.stage.running()))
        self.violations += [f"{member.name} is not healthy" for member in self.stage.running() if member not in serving]
        assert serving, "no member is healthy"
        for worker in self.workers:
            worker.check_watch()
            for member in serving:
                worker.check_stored(member.name, self.stage.ask(member, "kv/range", **everything(worker.prefix)).get("kvs", []))
            self.violations += [f"{worker}: {text}" for text in worker.violations[:3]]
        return [worker for worker in self.workers
                if int(self.stage.ask(serving[-1], "lease/timetolive", ID=worker.lease).get("TTL", 0)) < 0]

    def counted_from(self, worker):
        """For a client that has other members than the victim."""
        grace = self.timing.grace if worker.reach == ALL else self.timing.balanced_grace
        return self.fault.began + grace * self.fault.has_grace

    def await_other_members(self):
        """A client that stays with the victim and waits must run into its timeout before the cure can save it."""
        with contextlib.suppress(AssertionError):
            wait_until("the clients have left", lambda: all(
                worker.reach == ONE or worker.is_served_since(self.counted_from(worker)) for worker in self.workers),
                self.timing.timeout)

    def play(self, at_leader):
        stage, fault = self.stage, self.fault
        leader = stage.victim if at_leader else stage.others[0]
        stage.make_leader(leader)
        stage.enable_passwords()
        fault.prepare()
        started = self.start_clients(leader)
        self.enter_context(Canary(stage.cluster.members, login=("root", ROOT_PASSWORD), ttl=self.timing.lease))
        fault.strike()
        time.sleep(max(0, fault.began + self.timing.watched - time.monotonic()))
        self.await_other_members()
        # The return of a killed member is a fault of its own.
        until = time.monotonic() if isinstance(fault, Killed) else math.inf
        fault.cure()
        self.violations += self.unserved()
        without_lease = self.check()
        tallies = {}
        for worker in self.workers:
            if worker.reach != ONE:
                errors, count = worker.failures(self.counted_from(worker), until)
            else:
                errors, count = worker.failures(started, math.inf)
            assert count, f"{worker} has made no call"
            if worker in without_lease:
                errors.append((time.monotonic(), "the lease has expired"))
            tallies[worker.kind, worker.reach] = Tally(count, [(when - fault.began, text) for when, text in errors])
        return Result(tallies, self.violations, stage.restarts)


def play(implementation, programs, timing, kind_of_fault, at_leader):
    flags = (f"--election-timeout={1000 * timing.election}", *kind_of_fault.flags)
    with Stage(implementation, flags, kind_of_fault.disk_megabytes) as stage:
        with Round(stage, programs, timing, kind_of_fault(stage)) as one:
            return one.play(at_leader)
