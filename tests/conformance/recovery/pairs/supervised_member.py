"""A member under a service manager, with its disks and two ports on loopback.

The tests of recoveries use it in the place of a machine (lib/machine.py), which takes much longer to boot.
"""
import itertools
import os
import shutil
import subprocess
import time

from lib.cluster import adjacent_ports, tied

RESTART_PAUSE = 2


def spawn(command, output, environment):
    return subprocess.Popen(tied(command), stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=environment)


class SupervisedMember:
    def __init__(self, directory, name, scheme, environment, mounts_log=False):
        self.name = name
        self.data_dir = directory / name
        self.wal_dir = directory / f"{name}-wal" if mounts_log else None
        self._disks = [self.data_dir, directory / f"{name}-log-disk"] if mounts_log else [self.data_dir]
        self.joins = None  # the --initial-cluster that `kvctl member recover` has shown last
        self.log_path = directory / f"{name}.log"
        client_port, peer_port = adjacent_ports()
        self.endpoint = f"127.0.0.1:{client_port}"
        self.client_url = f"{scheme}://{self.endpoint}"
        self.peer_url = f"{scheme}://127.0.0.1:{peer_port}"
        self.failures = 0  # since the boot
        self._environment = environment
        self._commands = []
        self._process = None
        self._next_start = 0
        self._log_offset = 0
        self.log_path.touch()
        self._mount_log()

    def __repr__(self):
        return self.name

    @property
    def is_on(self):
        return bool(self._commands)

    @property
    def has_data(self):
        return (self.data_dir / "member").exists()

    def boot(self, commands):
        """Repeats each command until it succeeds, as an init container does. The last one restarts whenever it exits."""
        assert not self.is_on, f"{self} is on"
        self._commands = list(commands)
        self._log_offset = self.log_path.stat().st_size
        self.failures = self._next_start = 0
        self.supervise()

    def supervise(self):
        if self._process and (code := self._process.poll()) is not None:
            assert code >= 0, f"a process of {self} has died of signal {-code}"
            self._process = None
            self.failures += code != 0
            if code == 0 and len(self._commands) > 1:
                del self._commands[0]
            else:
                self._next_start = time.monotonic() + RESTART_PAUSE
        if self.is_on and not self._process and time.monotonic() >= self._next_start:
            with self.log_path.open("a") as log:
                print("$", *self._commands[0], file=log, flush=True)
                self._process = spawn(self._commands[0], log, self._environment)

    def power_off(self):
        if self._process:
            self._process.kill()
            self._process.wait(60)
        self._commands, self._process = [], None

    def log(self):
        """The lines since the boot."""
        return self.log_path.read_bytes()[self._log_offset:].decode(errors="replace")

    def log_excerpt(self):
        """The last lines of the first two processes since the boot, and of the latest one."""
        runs = self.log().split("\n$ ")
        return "\n...\n".join("\n".join(run.splitlines()[-12:]) for run in runs[:2] + runs[2:][-1:])

    def _mount_log(self):
        if self.wal_dir:
            for directory in (self._disks[1], self.wal_dir):
                directory.mkdir(mode=0o700, exist_ok=True)
            subprocess.run(["mount", "--bind", self._disks[1], self.wal_dir], check=True)

    def unmount_log(self):
        self.power_off()
        if self.wal_dir:
            subprocess.run(["umount", "--lazy", self.wal_dir], check=True)

    def set_data_aside(self):
        """As "A disk is lost" in docs/recovery.md says."""
        self.power_off()
        if self.has_data:
            subprocess.run(["mv", "-T", "--backup=numbered", "member", "member.broken"], cwd=self.data_dir, check=True)
        if self.wal_dir and (files := [path for path in self.wal_dir.iterdir() if path.is_file()]):
            aside = next(path for number in itertools.count(1) if not (path := self.wal_dir / f"log.broken.{number}").exists())
            aside.mkdir()
            for file in files:
                file.rename(aside / file.name)

    def copy_disk(self):
        self.power_off()
        for disk in self._disks:
            subprocess.run(["cp", "-a", "--sparse=always", disk, f"{disk}.copy"], check=True)

    def swap_disk_and_copy(self):
        self.unmount_log()
        for disk, (old, new) in itertools.product(self._disks, (("", ".swap"), (".copy", ""), (".swap", ".copy"))):
            os.rename(f"{disk}{old}", f"{disk}{new}")
        self._mount_log()

    def lose_disk(self):
        self.unmount_log()
        for disk in [*self._disks, *self.data_dir.parent.glob(f"{self.name}.broken*")]:
            if disk.exists():
                shutil.rmtree(disk)
        self._mount_log()
