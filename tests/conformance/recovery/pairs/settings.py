"""The command lines of the machines of a cluster with one archive, for each way to run kvd."""
import contextlib
import dataclasses
import json
import os
import subprocess
import sys

from lib import registry
from lib.bootstrap import DOMAIN, new_token, start_dns
from lib.cluster import Cluster, clean_environment
from pairs.supervised_member import SupervisedMember

PASSWORD = "secret"  # of root, in the cases that turn authentication on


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
    refusal_without_data = "but the archive"  # of a member that would create the cluster a second time

    def __init__(self, args, directory, size=3, mounts_log=False):
        self.kvd, self.kvctl, self.kvutl = (os.path.abspath(f"{args.bin_dir}/{name}") for name in ("kvd", "kvctl", "kvutl"))
        (directory / "archive").mkdir()
        self.archive = f"file://{directory}/archive"
        self.environment = clean_environment()
        self.machines = [SupervisedMember(directory, f"m{i}", self.scheme, self.environment, mounts_log) for i in range(size)]
        self.resources = contextlib.ExitStack()
        for machine in self.machines:
            self.resources.callback(machine.unmount_log)
        self.flags = ["--backup-sync-interval=1s", "--bcrypt-cost=4", "--client-threads=3"]
        self.kvctl_flags = []
        self.pem_files = None  # of a client: CA, key, certificate

    def service(self, machine):
        """The commands for SupervisedMember.boot."""
        raise NotImplementedError

    def first_service(self, machine):
        """The commands of the day on which the cluster is founded."""
        return self.service(machine)

    def take_back(self, machine):
        return [self.kvutl, "take-back", *self._identity(machine)]

    def recover(self, machine, source):
        return [self.kvutl, "recover", *source.arguments(), *self._identity(machine)]

    def recover_elsewhere(self, machine, source):
        """On a machine that is not among `machines`."""
        return self.recover(machine, source)

    def _identity(self, machine):
        """The flags that the member and kvutl share."""
        raise NotImplementedError

    @staticmethod
    def directories(machine):
        return [f"--data-dir={machine.data_dir}", *([f"--wal-dir={machine.wal_dir}"] if machine.wal_dir else [])]

    def _founders(self):
        return ",".join(f"{one.name}={one.peer_url}" for one in self.machines)

    @staticmethod
    def _ports(machine):
        return [f"--listen-peer-urls={machine.peer_url}", f"--listen-client-urls={machine.client_url}",
                f"--advertise-client-urls={machine.client_url}"]


class ClusterFile(Setting):
    scheme = "https"

    def __init__(self, args, directory, **shape):
        super().__init__(args, directory, **shape)
        self._file = f"--cluster-file={directory}/cluster.yaml"
        for words in (["init", *(f"{one.name}={one.endpoint}" for one in self.machines), f"--backup-to={self.archive}"],
                      ["client", "app", self._file]):
            subprocess.run([self.kvutl, *words], cwd=directory, env=self.environment, stdout=subprocess.DEVNULL, check=True)
        self.kvctl_flags = [self._file]
        self.pem_files = [directory / name for name in ("kvd-app-ca.pem", "kvd-app.key", "kvd-app.pem")]

    def _identity(self, machine):
        return [self._file, f"--name={machine.name}", *self.directories(machine)]

    def service(self, machine):
        return [[self.kvd, *self._identity(machine), *self.flags]]

    def recover_elsewhere(self, machine, source):
        return [self.kvutl, "recover", *source.arguments(), self._file, f"--as={machine.name}={machine.endpoint}",
                *self.directories(machine)]


class Static(Setting):
    """Members with --initial-cluster. They do not join by themselves, and keep the settings with which they have joined last."""
    token = "blue"

    def _identity(self, machine):
        return [f"--name={machine.name}", *self.directories(machine), f"--initial-advertise-peer-urls={machine.peer_url}",
                f"--initial-cluster-token={self.token}"]

    def _way(self, _machine):
        """The flags with which a member finds the others."""
        return [f"--initial-cluster={self._founders()}"]

    def _member(self, machine, way):
        return [[self.kvd, *self._identity(machine), *self._ports(machine), f"--backup-to={self.archive}", *self.flags, *way]]

    def service(self, machine):
        joins = [f"--initial-cluster={machine.joins}", "--initial-cluster-state=existing"]
        return self._member(machine, joins if machine.joins else self._way(machine))

    def first_service(self, machine):
        return self._member(machine, self._way(machine))

    def recover(self, machine, source):
        return [*super().recover(machine, source), *([] if source.file else [f"--from={self.archive}"])]

    def recover_elsewhere(self, machine, source):
        return [*self.recover(machine, source), f"--initial-cluster={self._founders()}"]


class Dns(Static):
    def __init__(self, args, directory, **shape):
        super().__init__(args, directory, **shape)
        for machine in self.machines:
            machine.peer_url = machine.peer_url.replace("127.0.0.1", "localhost")
        records = [("etcd-server", "localhost", one.peer_url.rpartition(":")[2]) for one in self.machines]
        self._server = self.resources.enter_context(start_dns(directory, records))

    def _way(self, _machine):
        return [f"--discovery-srv={DOMAIN}", f"--discovery-dns-servers={self._server.address}"]


class Discovery(Static):
    refusal_without_data = "found duplicate id"

    def __init__(self, args, directory, **shape):
        super().__init__(args, directory, **shape)
        service = self.resources.enter_context(Cluster(args.implementation, 1, ["--enable-discovery-service"]))
        self.token = new_token(service.members[0].client_url, len(self.machines))

    def _way(self, _machine):
        return [f"--discovery={self.token}"]


class Kubeadm(Static):
    """The manifests after `kubeadm upgrade`, in which each member lists only itself."""
    token = "etcd-cluster"

    def _way(self, machine):
        return [f"--initial-cluster={machine.name}={machine.peer_url}"]

    def first_service(self, machine):
        return self._member(machine, super()._way(machine))


class KubeadmWithoutArchive(Kubeadm):
    def _member(self, machine, way):
        return [[word for word in super()._member(machine, way)[0] if not word.startswith("--backup-to")]]


class Chart(Setting):
    """The settings of _settings.tpl, and the init container of _pod.tpl."""

    def __init__(self, args, directory):
        super().__init__(args, directory)
        self.start_from = None  # the Source of the values startFromSnapshot or startFromArchive
        self.extra_args = []  # of those values

    def _identity(self, machine):
        return [f"--name={machine.name}", f"--data-dir={machine.data_dir}", f"--initial-advertise-peer-urls={machine.peer_url}",
                f"--initial-cluster={self._founders()}", "--initial-cluster-token=etcd-cluster-k8s"]

    def service(self, machine):
        member = [self.kvd, *self._identity(machine), "--initial-cluster-state=auto", *self._ports(machine),
                  f"--backup-to={self.archive}", f"--join-password={PASSWORD}", *self.flags]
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
                     "join": [one.peer_url for one in self.machines], "user": "root", "password": PASSWORD, **more}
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
