"""The machines of one case, with its writes, its backups and its checks."""
import contextlib
import itertools
import json
import pathlib
import tempfile
import time

from lib.cluster import wait_until
from pairs.client import Client
from pairs.ledger import Ledger
from pairs.supervised_member import spawn

PATIENCE = 150


class Installation:
    def __init__(self, setting, directory):
        self.setting = setting
        self.machines = setting.machines
        self.ledger = Ledger()
        self.story = []
        self.backups = []  # (file, revision); the archive has these revisions too
        self.has_written = {}  # machine -> the last revision that it has acknowledged
        self._directory = directory
        self.client = Client(setting.pem_files)
        self._keys = (f"key{number}" for number in itertools.count())

    def note(self, text):
        self.story.append(f"{time.strftime('%T', time.gmtime())} {text}")

    def running(self):
        return [machine for machine in self.machines if machine.is_on]

    def others(self, *machines):
        return [machine for machine in self.machines if machine not in machines]

    def boot(self, *machines):
        for machine in machines:
            self.note(f"{machine} boots {'with' if machine.has_data else 'without'} data")
            machine.boot(self.setting.service(machine))

    def power_off(self, *machines):
        self.note(f"off: {list(machines)}")
        for machine in machines:
            machine.power_off()

    def wait(self, what, condition, pause=0.3):
        """The service managers work only during a wait."""
        def poll():
            for machine in self.machines:
                machine.supervise()
            return condition()

        return wait_until(what, poll, PATIENCE, pause)

    @contextlib.contextmanager
    def started(self, command):
        """Yields the process, and a function that returns its output so far."""
        with tempfile.NamedTemporaryFile("a") as output, spawn(command, output, self.setting.environment) as process:
            read = pathlib.Path(output.name).read_text
            try:
                yield process, read
            finally:
                process.kill()
                self.note(f"$ {' '.join(command)}\n{read().rstrip()}")

    def run(self, command):
        """Returns whether the command has succeeded, and its output."""
        with self.started(command) as (process, read):
            self.wait(f"the end of {command}", lambda: process.poll() is not None, 0.05)
            said = read()
        assert process.returncode >= 0, f"{command} has died of signal {-process.returncode}"
        return process.returncode == 0, said

    def kvctl_command(self, *words):
        login = [f"--user=root:{self.client.password}"] if self.client.password else []
        return [self.setting.kvctl, *self.setting.kvctl_flags, *login, *words]

    def kvctl(self, machine, *words):
        return self.run(self.kvctl_command(f"--endpoints={machine.client_url}", *words))

    def found(self, password):
        for machine in self.machines:
            machine.boot(self.setting.first_service(machine))
        self.await_copies()
        if password:
            self.client.password = password
            self.wait("authentication", lambda: self.kvctl(self.machines[0], "auth", "enable", "--create-root")[0], 1)

    def serves(self, machine):
        return self.client.read_all(machine) is not None

    def try_write(self, machine):
        key = next(self._keys)
        response = self.client.put(machine, key)
        if response:
            self.note(f"{machine} acknowledges {key}: revision {response.header.revision}, term {response.header.raft_term}")
            self.ledger.acknowledge(key, response.header)
            self.has_written[machine] = response.header.revision
        return bool(response)

    def write(self, *machines):
        for machine in machines:
            self.wait(f"{machine} takes a write", lambda at=machine: self.try_write(at))

    def await_copies(self):
        """Waits until all machines vote."""
        self.write(*self.machines)
        goal = ("All copies of the data are back" if self.ledger.has_recovered
                else f"It survives the failure of {len(self.machines) // 2} more voter")
        self.wait(f"the status says: {goal}", lambda: goal in self.kvctl(self.machines[0], "status")[1], 1)
        listed = self.wait("the members", lambda: self.client.members(self.machines[0])).members
        assert sorted(url for member in listed for url in member.peerURLs) == sorted(m.peer_url for m in self.machines), listed

    def check(self):
        """The running machines are one cluster with all writes, and the archive can restore its newest state."""
        self.write(*self.running())
        for machine in self.running():
            self.ledger.check(machine, self.wait(f"a read at {machine}", lambda at=machine: self.client.read_all(at)))
        self.wait(f"revision {self.ledger.revision} is in the archive", self._is_archived, 1)
        verified, said = self.run([self.setting.kvutl, "backup", "verify", f"--from={self.setting.archive}"])
        assert verified, f"the archive does not verify: {said}"
        assert int(said.partition("can be restored")[0].rpartition("revision ")[2].split()[0]) >= self.ledger.revision, said

    def _is_archived(self):
        listed, said = self.run([self.setting.kvctl, "backup", "list", f"--from={self.setting.archive}", "-w", "json"])
        spans = [span for line in said.splitlines() if listed and line.startswith("[") for span in json.loads(line)]
        return any(span["lastRevision"] >= self.ledger.revision for span in spans)

    def save_backup(self):
        file = f"{self._directory}/backup{len(self.backups)}.db"
        self.wait("a backup", lambda: self.kvctl(self.running()[0], "snapshot", "save", "--require-quorum", file)[0], 1)
        self.backups.append((file, self.ledger.revision))

    def report(self):
        logs = [f"--- log of {machine}\n{machine.log_excerpt()}" for machine in self.machines]
        return "\n".join([*self.story, f"the last error of a call: {self.client.last_error}", *logs])
