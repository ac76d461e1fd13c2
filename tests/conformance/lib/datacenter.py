"""Debian machines with systemd, sshd and the package of kvd, under systemd-nspawn. Call testing.enter_own_network() first.

Machine N is hostN at 10.0.0.N, on a network without a way out. Its disk is a layer over one root. All machines share
/mnt/backup, and have the packages in /packages.
"""
import contextlib
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

from lib import testing
from lib.booted import debian_archive
from lib.bootstrap import Scratch
from lib.cluster import die_with_parent, wait_until
from lib.machine import PATIENCE, Machine, ip

PROGRAMS = ("kvd", "kvctl", "kvutl")
REBOOTS = 133  # the exit code of systemd-nspawn


def system_archive(work):
    """Needs a Debian mirror the first time, and so the network of the host."""
    return debian_archive(work, "debian-ssh", ["systemd-container", "openssh-server", "openssh-client", "curl", "openssl",
                                               "iproute2", "nftables", "procps"])


def own_cgroups():
    """The directories of this process in the hierarchies that systemd uses."""
    unified = subprocess.check_output(["findmnt", "-nfo", "TARGET", "-t", "cgroup2"], text=True).strip()
    tops = {"": unified, "name=systemd": "/sys/fs/cgroup/systemd"}
    entries = [line.split(":", 2) for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()]
    return [pathlib.Path(tops[controller] + path) for _, controller, path in entries if controller in tops]


class Host(Machine):
    """A machine that is off until `boot`."""

    def __init__(self, center, number):
        self.center, self.name, self.address = center, f"host{number}", f"10.0.0.{number}"
        self.directory = center.directory / self.name
        self.root = self.directory / "root"
        self.environment = {"PATH": "/usr/sbin:/usr/bin", "HOME": "/root", "SYSTEMD_PAGER": ""}
        self.process = self.init = self.prefix = None
        # In one cgroup, all machines would share one kvd.service.
        self.cgroups = [group / f"kvd-{os.getpid()}-{self.name}" for group in own_cgroups()]
        for part in ("root", "upper", "work"):
            (self.directory / part).mkdir(parents=True)
        subprocess.run(["mount", "-t", "overlay", "disk", self.root, "-o", f"lowerdir={center.root},"
                        f"upperdir={self.directory}/upper,workdir={self.directory}/work"], check=True)
        (self.root / "etc/hostname").write_text(self.name + "\n")
        (self.root / "etc/machine-id").write_text(f"{number:032x}\n")
        ip(f"netns add {self.name}", f"link add {self.name} master switch type veth peer eth0 netns {self.name}")
        subprocess.run(["ip", "-n", self.name, "-batch", "-"], text=True, check=True,
                       input=f"link set lo up\naddress add {self.address}/24 dev eth0\nlink set eth0 up")

    def _enter_cgroups(self):
        die_with_parent()
        for group in self.cgroups:
            group.mkdir(exist_ok=True)
            (group / "cgroup.procs").write_text("0")

    def power_on(self):
        # The program of the root, so that the host needs no systemd.
        root = self.center.root
        libraries = ":".join(str(path) for pattern in ("*-linux-gnu/systemd", "*-linux-gnu")
                             for path in (root / "usr/lib").glob(pattern))
        ip(f"link set {self.name} up")
        with open(self.directory / "console", "a") as console:
            self.process = subprocess.Popen(
                [root / "usr/bin/systemd-nspawn", "--boot", "--quiet", "--register=no", "--keep-unit", "--console=passive",
                 "--resolv-conf=off", "--link-journal=no", f"--machine={self.name}", f"--directory={self.root}",
                 f"--network-namespace-path=/run/netns/{self.name}", f"--bind={self.center.volume}:/mnt/backup",
                 f"--bind-ro={self.center.packages}:/packages"], env={"LD_LIBRARY_PATH": libraries},
                stdin=subprocess.DEVNULL, stdout=console, stderr=console, preexec_fn=self._enter_cgroups)

    def await_boot(self):
        def init():
            assert self.process.poll() is None, (self.directory / "console").read_text()
            return subprocess.run(["pgrep", "-x", "-P", str(self.process.pid), "systemd"], capture_output=True, text=True,
                                  check=False).stdout.strip()

        self.init = int(wait_until(f"{self.name} runs systemd", init, PATIENCE, 0.2))
        self.prefix = ["nsenter", "--all", f"--target={self.init}"]
        self.until("systemctl is-active ssh")

    def _await_end(self):
        code = self.process.wait(PATIENCE)
        self.process = self.init = None
        for group in self.cgroups:
            for directory, _, _ in os.walk(group, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(directory)
        return code

    def reboot(self):
        self.run("systemctl reboot", code=None)
        assert self._await_end() == REBOOTS
        boot([self])

    def power_off(self):
        """No process ends in order, and no packet leaves. The files stay, also unsynced ones."""
        if self.process is None:
            return
        ip(f"link set {self.name} down")
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.init or self.process.pid, signal.SIGKILL if self.init else signal.SIGTERM)
        self._await_end()

    def scrap(self):
        self.power_off()
        ip(f"link delete {self.name}", f"netns delete {self.name}")
        subprocess.run(["umount", self.root], check=True)
        shutil.rmtree(self.directory)
        self.center.hosts.remove(self)

    def path(self, path):
        return self.root / path.lstrip("/")

    def journal(self):
        return self.run("journalctl --unit kvd --output cat --no-pager", code=None)


def boot(hosts):
    for host in hosts:
        host.power_on()
    for host in hosts:
        host.await_boot()


class Datacenter:
    def __init__(self, directory, archive):
        self.directory = pathlib.Path(directory)
        self.root, self.volume, self.packages = (self.directory / name for name in ("root", "volume", "packages"))
        self.hosts, self.named, self.made = [], [], 0
        for made in (self.root, self.volume, self.packages):
            made.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "run", "/run"], check=True)
        ip("link add switch up address 02:00:00:00:00:fe type bridge")
        subprocess.run(["tar", "-C", self.root, "-xf", archive], check=True)
        keys = self.root / "root/.ssh"
        keys.mkdir(mode=0o700, exist_ok=True)
        subprocess.run(["chroot", self.root, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "/root/.ssh/id_ed25519"],
                       check=True)
        shutil.copy(keys / "id_ed25519.pub", keys / "authorized_keys")
        (keys / "known_hosts").write_text("* " + (self.root / "etc/ssh/ssh_host_ed25519_key.pub").read_text())
        (keys / "config").write_text("KexAlgorithms curve25519-sha256\n")  # the default takes ten times the CPU
        (self.root / "etc/resolv.conf").write_text("")
        (self.root / "etc/dpkg/dpkg.cfg.d/fast").write_text("force-unsafe-io\n")
        for timer in (self.root / "etc/systemd/system/timers.target.wants").iterdir():
            timer.unlink()

    def pack(self, source, binaries):
        """Builds the package of these sources around these programs, before the first machine. Returns its path on a machine."""
        copy = self.directory / "source"
        copy.mkdir()
        subprocess.run(f"cp -r scripts deploy docs *.md LICENSE CMakeLists.txt {copy}", shell=True, cwd=source, check=True)
        release = re.search(r"project\(kvd VERSION ([0-9.]+)", (copy / "CMakeLists.txt").read_text())[1]
        architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
        dist = copy / f"build/dist/kvd-{release}-linux-{architecture}"
        (dist / "licenses").mkdir(parents=True)
        for empty in ("sbom.json", "licenses/none"):
            (dist / empty).touch()
        for program in PROGRAMS:
            subprocess.run(["strip", "-o", dist / program, f"{binaries}/{program}"], check=True)
            # Unlike those of `make dist`, these programs need libraries.
            for library in re.findall(r"=> (/\S+)", subprocess.check_output(["ldd", dist / program], text=True)):
                if not (self.root / library[1:]).exists():
                    shutil.copy(library, self.root / library[1:])
        subprocess.run([copy / "scripts/man-pages.py", dist, dist / "man"], check=True)
        version = f"{release}+{len(list(self.packages.iterdir()))}"
        subprocess.run([copy / "scripts/package-deb.sh", version], check=True, stdout=subprocess.DEVNULL,
                       env={**os.environ, "DPKG_DEB_COMPRESSOR_TYPE": "none"})
        package = f"kvd_{version}_{architecture}.deb"
        for built in dist.parent.glob("*.deb"):
            shutil.move(built, self.packages)
        shutil.rmtree(copy)
        return f"/packages/{package}"

    def add(self, count):
        """Machines with addresses that no machine has had."""
        new = [Host(self, self.made + number) for number in range(1, count + 1)]
        self.made += count
        self.hosts += new
        self.name([*self.named, *new])
        boot(new)
        return new

    def name(self, hosts):
        """Only these machines have a name from now on. Debian gives the own name the address 127.0.1.1."""
        self.named = hosts
        for host in self.hosts:
            others = "".join(f"{other.address} {other.name}\n" for other in hosts if other is not host)
            host.path("/etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {host.name}\n{others}")

    def close(self):
        for host in list(self.hosts):
            host.scrap()


@contextlib.contextmanager
def datacenter(args):
    """A Datacenter in a network of its own. Starts the test again for that, and prints the journals after a failure."""
    if os.geteuid() != 0:
        testing.skip("needs root")
    for program in ("mmdebstrap", "dh_builddeb"):
        testing.need_program(program)
    archive = system_archive(os.path.abspath(args.work_dir))
    testing.enter_own_network()
    with Scratch() as directory:
        center = Datacenter(directory, archive)
        try:
            yield center
        except BaseException:
            for host in center.hosts:
                if host.init:
                    journal = host.run("journalctl --unit kvd --unit etcd --output cat --lines 25", code=None)
                    print(f"--- journal of {host.name}\n{journal}", file=sys.stderr)
            raise
        finally:
            center.close()
