"""The command lines of three machines with one archive, for each way to run kvd."""
import dataclasses
import json
import os
import subprocess
import sys

from lib import registry
from lib.cluster import clean_environment
from pairs.machine import Machine


@dataclasses.dataclass(frozen=True)
class Source:
    """What a restore reads. Without a file, it reads the archive."""
    file: str | None = None
    to_revision: int | None = None

    def arguments(self):
        if self.file:
            return [self.file]
        return [f"--to-revision={self.to_revision}"] if self.to_revision else []


class Setting:
    scheme = "http"

    def __init__(self, args, directory):
        self.kvd, self.kvctl, self.kvutl = (os.path.abspath(f"{args.bin_dir}/{name}") for name in ("kvd", "kvctl", "kvutl"))
        (directory / "archive").mkdir()
        self.archive = f"file://{directory}/archive"
        self.environment = clean_environment()
        self.machines = [Machine(directory, f"m{i}", self.scheme, self.environment) for i in range(3)]
        self.flags = ["--backup-sync-interval=1s", "--bcrypt-cost=4"]
        self.kvctl_flags = []
        self.pem_files = None  # of a client: CA, key, certificate

    def service(self, machine):
        """The commands for Machine.boot."""
        raise NotImplementedError

    def first_service(self, machine):
        """The commands of the day on which the cluster is founded."""
        return self.service(machine)

    def take_back(self, machine):
        return [self.kvutl, "take-back", *self._identity(machine)]

    def recover(self, machine, source):
        return [self.kvutl, "recover", *source.arguments(), *self._identity(machine)]

    def _identity(self, machine):
        """The flags that the member and kvutl share."""
        raise NotImplementedError


class ClusterFile(Setting):
    scheme = "https"

    def __init__(self, args, directory):
        super().__init__(args, directory)
        self._file = f"--cluster-file={directory}/cluster.yaml"
        for words in (["init", *(f"{one.name}={one.endpoint}" for one in self.machines), f"--backup-to={self.archive}"],
                      ["client", "app", self._file]):
            subprocess.run([self.kvutl, *words], cwd=directory, env=self.environment, stdout=subprocess.DEVNULL, check=True)
        self.kvctl_flags = [self._file]
        self.pem_files = [directory / name for name in ("kvd-app-ca.pem", "kvd-app.key", "kvd-app.pem")]

    def _identity(self, machine):
        return [self._file, f"--name={machine.name}", f"--data-dir={machine.data_dir}"]

    def service(self, machine):
        return [[self.kvd, *self._identity(machine), *self.flags]]


class Kubeadm(Setting):
    """The manifests after `kubeadm upgrade`, in which each member lists only itself."""

    def _identity(self, machine):
        return [f"--name={machine.name}", f"--data-dir={machine.data_dir}", f"--initial-advertise-peer-urls={machine.peer_url}",
                f"--initial-cluster={machine.name}={machine.peer_url}"]

    def service(self, machine):
        return [[self.kvd, *self._identity(machine), f"--listen-peer-urls={machine.peer_url}",
                 f"--listen-client-urls={machine.client_url}", f"--advertise-client-urls={machine.client_url}", *self.flags]]

    def first_service(self, machine):
        founders = ",".join(f"{one.name}={one.peer_url}" for one in self.machines)
        return [[*self.service(machine)[0], f"--initial-cluster={founders}"]]


class Chart(Setting):
    """The settings of _settings.tpl, and the init container of _pod.tpl."""

    def __init__(self, args, directory):
        super().__init__(args, directory)
        self.start_from = None  # the Source of the values startFromSnapshot or startFromArchive
        self.extra_args = []  # of those values

    def _identity(self, machine):
        founders = ",".join(f"{one.name}={one.peer_url}" for one in self.machines)
        return [f"--name={machine.name}", f"--data-dir={machine.data_dir}", f"--initial-advertise-peer-urls={machine.peer_url}",
                f"--initial-cluster={founders}", "--initial-cluster-token=etcd-cluster-k8s"]

    def service(self, machine):
        member = [self.kvd, *self._identity(machine), "--initial-cluster-state=auto", f"--listen-peer-urls={machine.peer_url}",
                  f"--listen-client-urls={machine.client_url}", f"--advertise-client-urls={machine.client_url}",
                  f"--backup-to={self.archive}", *self.flags]
        if not self.start_from:
            return [member]
        restore = ["snapshot", "restore"] if self.start_from.file else ["restore", f"--from={self.archive}"]
        return [[self.kvutl, *restore, *self.start_from.arguments(), "--seed-cluster", f"--backup-to={self.archive}",
                 *self._identity(machine), *self.extra_args], member]


class Library(Setting):
    def __init__(self, args, directory):
        super().__init__(args, directory)
        tree = registry.environment_of_tree(args)
        self.environment.update({name: tree[name] for name in ("PYTHONPATH", "KVD_LIBRARY", "PYTHONDONTWRITEBYTECODE")})

    def _application(self, action, machine, **more):
        arguments = {"directory": str(machine.data_dir), "flags": [f"--backup-to={self.archive}", *self.flags],
                     "name": machine.name, "peer_url": machine.peer_url, "client_url": machine.client_url,
                     "join": [one.peer_url for one in self.machines], **more}
        return [sys.executable, os.path.join(os.path.dirname(__file__), "application.py"), action, json.dumps(arguments)]

    def service(self, machine):
        return [self._application("serve", machine)]

    def first_service(self, machine):
        return [self._application("serve", machine, join="new")] if machine is self.machines[0] else self.service(machine)

    def recover(self, machine, source):
        return self._application("recover", machine, source=source.file or self.archive, to_revision=source.to_revision)

    def fail_over(self, machine):
        return self._application("failover", machine)

    def take_back(self, machine):
        return self._application("take_back", machine)
