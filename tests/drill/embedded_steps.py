"""An embedded store on three machines lives through random steps: processes open, close and are killed, machines join, leave and
lose their directory, volumes fill up and are freed. A counter must stay exact, no lock may have two holders, and every process
must work again once a majority and disk space are back."""
import argparse
import contextlib
import json
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "conformance"), str(HERE.parents[1] / "python")]

from lib import testing  # noqa: E402
from lib.cluster import die_with_parent, wait_until  # noqa: E402

import kvd  # noqa: E402

PATIENCE = 120
PEER_URLS = [f"127.0.0.1:{2380 + number}" for number in range(3)]


class Worker:
    def __init__(self, machine, options, *words):
        number = len(list(machine.work.glob("*.log")))
        self.journal, self.log = machine.work / f"{number}.journal", machine.work / f"{number}.log"
        self.journal.touch()
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                [sys.executable, HERE / "embedded_worker.py", machine.directory, json.dumps(options), self.journal, *words],
                stdin=subprocess.PIPE, stderr=log, preexec_fn=die_with_parent,
                env={**os.environ, "PYTHONPATH": str(HERE.parents[1] / "python")})

    def holds(self):
        return self.journal.read_text().count("locked/")

    def await_work(self):
        before = self.holds()
        wait_until(f"the process of {self.log} works", lambda: self.process.poll() is not None or self.holds() > before, PATIENCE)
        assert self.process.poll() is None, self.log.read_text()

    def close(self):
        self.process.stdin.close()
        assert self.process.wait(PATIENCE) == 0, self.log.read_text()

    def kill(self):
        self.process.kill()
        self.process.communicate()


class StoreVolume:
    """What one machine has of the store: a small volume, and the processes that share the member on it."""

    def __init__(self, work, number):
        self.work, self.peer_url, self.volume = work, PEER_URLS[number], work / f"volume-{number}"
        self.directory, self.filler = self.volume / "data", self.volume / "filler"
        self.workers = []
        self.is_member = False
        self.volume.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "-o", "size=96m", "none", self.volume], check=True)

    def options(self, **more):
        return {"peer_url": self.peer_url, "client_url": self.client_url(), "join": PEER_URLS, "shared": True, **more}

    def client_url(self):
        return self.peer_url.replace(":238", ":237")

    def open(self, **options):
        self.workers.append(Worker(self, self.options(**options)))

    def end_workers(self, end):
        while self.workers:
            end(self.workers.pop())


class Steps:
    """Each step returns False if it is not possible now."""

    def __init__(self, machines, rng):
        self.machines, self.rng = machines, rng

    def members(self):
        return [machine for machine in self.machines if machine.is_member]

    def heal(self):
        for machine in self.machines:
            machine.filler.unlink(missing_ok=True)
        for machine in self.members():
            if not machine.workers:
                machine.open()
        for machine in self.members():
            for worker in machine.workers:
                worker.await_work()

    def open(self, machine):
        # A new process may refuse a full volume. One that runs has to outlast it.
        if not machine.is_member or len(machine.workers) == 3 or machine.filler.exists():
            return False
        machine.open()
        return True

    def close(self, machine, end=Worker.close):
        if not machine.workers:
            return False
        end(machine.workers.pop(self.rng.randrange(len(machine.workers))))
        return True

    def kill(self, machine):
        return self.close(machine, Worker.kill)

    def join(self, machine):
        if machine.is_member:
            return False
        self.heal()
        machine.is_member = True
        self.heal()
        return True

    def leave(self, machine):
        if not machine.is_member or len(self.members()) == 1:
            return False
        self.heal()
        machine.end_workers(Worker.close)
        Worker(machine, machine.options(shared=False), "leave").close()
        shutil.rmtree(machine.directory)
        machine.is_member = False
        return True

    def lose_directory(self, machine):
        if len(self.members()) < 3:
            return False
        self.heal()
        self.await_voters()
        machine.end_workers(Worker.kill)
        shutil.rmtree(machine.directory)
        self.heal()
        return True

    def await_voters(self):
        with kvd.connect(self.members()[0].client_url(), timeout=PATIENCE) as client:
            wait_until("all members vote", lambda: not any(member.is_learner for member in client.members()), PATIENCE)

    def fill(self, machine):
        if not machine.is_member or machine.filler.exists():
            return False
        for worker in machine.workers:
            wait_until("the open", lambda worker=worker: worker.holds() or "count_" in worker.log.read_text(), PATIENCE)
        with machine.filler.open("wb", buffering=0) as filler, contextlib.suppress(OSError):
            for _ in range(200):
                filler.write(bytes(1 << 20))
        return True

    def free(self, machine):
        if not machine.filler.exists():
            return False
        machine.filler.unlink()
        return True


def check(work, machine):
    acknowledged = dict(line.split() for journal in work.glob("*.journal") for line in journal.read_text().splitlines())
    with kvd.connect(machine.client_url(), timeout=PATIENCE) as client:
        stored = {item.key.decode(): item.value.decode() for item in client.scan()}
    assert acknowledged.items() <= stored.items(), "an acknowledged write is lost"
    for prefix, key, fault in (("counted/", "counter", "the counter is not exact"),
                               ("locked/", "guarded", "a lock had two holders")):
        values = sorted(int(value) for marker, value in stored.items() if marker.startswith(prefix))
        assert values == list(range(1, int(stored[key]) + 1)), fault
    return len(acknowledged)


def live(seed, count, work, machines):
    rng = random.Random(seed)
    steps = Steps(machines, rng)
    machines[0].is_member = True
    machines[0].open(join="new")
    steps.heal()
    kinds = [steps.open] * 3 + [steps.join, steps.close, steps.kill, steps.lose_directory] * 2
    kinds += [steps.leave, steps.fill, steps.free]
    for _ in range(count):
        draws = ((rng.choice(kinds), rng.choice(machines)) for _ in range(1000))
        kind, machine = next((kind, machine) for kind, machine in draws if kind(machine))
        testing.step(f"seed {seed}: {kind.__name__} at {machine.peer_url}")
        time.sleep(rng.uniform(0, 1))
    steps.heal()
    print(f"seed {seed}: {check(work, steps.members()[0])} acknowledged writes are there", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--first", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=1)
    parser.add_argument("--steps", type=int, default=30)
    args = parser.parse_args()
    testing.enter_own_network()
    for seed in range(args.first, args.first + args.seeds):
        work = pathlib.Path(tempfile.mkdtemp(prefix="kvd-embedded-"))
        machines = [StoreVolume(work, number) for number in range(3)]
        try:
            live(seed, args.steps, work, machines)
        finally:
            for machine in machines:
                machine.end_workers(Worker.kill)
                subprocess.run(["umount", "-l", machine.volume], check=True)
        shutil.rmtree(work)  # after a failure, the logs stay


if __name__ == "__main__":
    main()
