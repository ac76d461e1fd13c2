"""Machines with a real kubelet, containerd, runc and a CNI bridge. lib/node_boot.sh isolates them from the host.

They need root and cgroups v1. They enforce no NetworkPolicy."""
import contextlib
import glob
import os
import pathlib
import subprocess
import tempfile

from lib import testing
from lib.cluster import wait_until
from lib.machine import PATIENCE, Machine, ip

RUNTIME = ("containerd", "runc", "containernetworking-plugins", "busybox-static")
ENVIRONMENT = {"PATH": "/opt/kube:/opt/kvd:/opt/runtime/usr/bin:/opt/runtime/usr/sbin:/usr/sbin:/usr/bin", "HOME": "/root",
               "KUBECONFIG": "/etc/kubernetes/admin.conf"}
# The scheduler would otherwise give a whole node the CPU time of one process.
CPU_SHARES = 4096


def need_host():
    if os.geteuid() != 0 or not os.path.exists("/sys/fs/cgroup/cpu/cpu.shares"):
        testing.skip("needs root and cgroups v1")
    for program in ("nft", "nsenter", "strip"):
        testing.need_program(program)


def unpack_runtime(work_dir):
    """Returns the folder with Debian's packages. They are not installed, because containerd would replace Docker's."""
    target = os.path.join(os.path.abspath(work_dir), "container-runtime")
    if not os.path.exists(target):
        with tempfile.TemporaryDirectory(dir=work_dir) as scratch:
            subprocess.run(["apt-get", "download", "-qq", *RUNTIME], cwd=scratch, check=True)
            for package in glob.glob(f"{scratch}/*.deb"):
                subprocess.run(["dpkg", "--extract", package, f"{scratch}/root"], check=True)
            os.rename(f"{scratch}/root", target)
    return target


def make_cgroups(name):
    """One in each hierarchy, below that of the test."""
    groups = []
    for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, own = line.split(":", 2)
        if not controllers:
            continue
        group = pathlib.Path(f"/sys/fs/cgroup/{controllers.removeprefix('name=')}{own}", name)
        group.mkdir()
        groups.append(group)
        if controllers == "cpuset":
            for file in ("cpuset.cpus", "cpuset.mems"):
                (group / file).write_text((group.parent / file).read_text())
        if "cpu" in controllers.split(","):
            (group / "cpu.shares").write_text(str(CPU_SHARES))
    return groups


def remove_cgroup(group):
    """Returns False while it has a process."""
    with contextlib.suppress(OSError):
        for folder, _, _ in os.walk(group, topdown=False):
            os.rmdir(folder)
    return not group.exists()


class Node(Machine):
    """mN at 10.0.0.N, with pods in 10.244.N.0/24. `shared` is its /mnt/shared. `mounts`: read-only folders, by their target."""

    def __init__(self, directory, number, shared, mounts):
        self.number, self.name, self.address = number, f"m{number}", f"10.0.0.{number}"
        self.directory = tempfile.mkdtemp(dir=directory, prefix=self.name)
        self.environment = dict(ENVIRONMENT)
        self.root = pathlib.Path(self.directory, "root")
        self.root.mkdir()
        self.boot = [pathlib.Path(__file__).with_name("node_boot.sh"), "mount", str(number), self.root, shared,
                     *(f"{source}:{target}" for target, source in mounts.items())]
        self.holder, self.prefix, self.cgroups = None, [], []

    def power_on(self):
        self.cgroups = make_cgroups(f"kvd-{os.getpid()}-{self.name}")
        enter = "".join(f"echo $$ > '{group}/cgroup.procs'\n" for group in self.cgroups)
        self.holder = subprocess.Popen(
            ["sh", "-ec", f'{enter}exec unshare --mount --net --pid --ipc --uts --cgroup --kill-child "$@"', "-", *self.boot],
            env=ENVIRONMENT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        assert self.holder.stdout.readline() == b"mounted\n", "the node does not start"
        self.prefix = ["nsenter", f"--target={self.holder.pid}", "--mount", "--net", "--ipc", "--uts", "--cgroup",
                       f"--pid=/proc/{self.holder.pid}/ns/pid_for_children"]
        ip(f"link add {self.name} type veth peer name eth0 address 02:00:00:00:00:0{self.number} netns {self.holder.pid}",
           f"link set {self.name} master switch up", f"route replace 10.244.{self.number}.0/24 via {self.address}")
        self.holder.stdin.write(b"\n")
        self.until("ctr version")

    def stop(self):
        """As a power failure: no peer sees a connection close. The files stay."""
        if self.prefix:
            ip(f"link delete {self.name}")
        if self.holder:
            super().stop()
        wait_until(f"the processes of {self.name} have ended", lambda: all(map(remove_cgroup, self.cgroups)), PATIENCE)
        self.holder, self.prefix, self.cgroups = None, [], []

    def journal(self):
        """The ends of the logs of the kubelet and the containers, and the output of failed hooks, which only the kubelet has."""
        kubelet = list(self.root.glob("var/log/kubelet.log"))
        commands = (["tail", "-n", "8", "/dev/null", *kubelet, *sorted(self.root.glob("var/log/pods/*/*/*.log"))],
                    ["grep", "-i", "-A2", " hook ", "/dev/null", *kubelet])
        return "".join(subprocess.run(command, capture_output=True, text=True, errors="replace", check=False).stdout
                       for command in commands)
