"""The Debian packages on a fresh Debian that systemd has booted.

fresh: installed, started and removed.
upgrade: upgraded under load from the version before, which the test builds from the history of the repository, and removed.

Needs root, mmdebstrap and systemd-nspawn, and a Debian mirror. The booted system has a network of its own.
"""
import os
import re
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import kvd_releases, testing
from lib.booted import Booted, debian_archive
from lib.bootstrap import Scratch
from lib.cluster import wait_until
from lib.deployment import lintian
from lib.kvd_releases import version_of
from lib.releases import ROOT


def build_packages(source):
    os.environ.setdefault("DPKG_DEB_COMPRESSOR_LEVEL", "1")  # is much faster
    if source != ROOT or not os.environ.get("KVD_DIST_READY"):
        subprocess.run([f"{source}/scripts/dist.sh"], check=True)
    subprocess.run([f"{source}/scripts/package-deb.sh"], check=True, stdout=subprocess.DEVNULL)
    architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    version = version_of(source)
    return [f"{source}/build/dist/{name}.deb" for name in (f"kvd_{version}_{architecture}", f"kvd-etcd-compat_{version}_all")]


class Writer(threading.Thread):
    """Puts one key after another through the command etcdctl. `written`: the values that were acknowledged."""

    def __init__(self, system):
        super().__init__()
        self.system = system
        self.written = []
        self.ends = False

    def run(self):
        number = 0
        while not self.ends:
            result = self.system.run("etcdctl", "--command-timeout=2s", "put", f"key{number}", str(number), check=False)
            if result.returncode == 0:
                self.written.append(number)
            number += 1
            time.sleep(0.02)


def running_version(system):
    """Of the process, whose file an upgrade may have replaced."""
    pid = system.run("systemctl", "show", "--property=MainPID", "--value", "kvd").stdout.strip()
    found = re.search(r"kvd Version: ([0-9.]+)", system.run(f"/proc/{pid}/exe", "--version", check=False).stdout)
    return found and found[1]


def install(system, packages):
    said = system.run("dpkg", "-i", *packages).stdout
    assert "systemctl enable --now kvd" in said, said
    assert system.run("systemctl", "is-active", "kvd", check=False).stdout.strip() == "inactive"
    system.run("systemctl", "enable", "--now", "kvd")
    assert system.run("systemctl", "is-active", "kvd").stdout.strip() == "active"
    assert "is healthy" in system.run("kvctl", "endpoint", "health").stdout
    owner = system.run("stat", "-c", "%U %a", "/var/lib/kvd").stdout.strip()
    assert owner == "kvd 700", owner
    exposure = system.run("systemd-analyze", "security", "--no-pager", "kvd", check=False).stdout.strip()
    print(exposure.splitlines()[-1] if exposure else "systemd-analyze says nothing")
    testing.step(f"installed {running_version(system)}; systemd starts it as the user kvd")


def upgrade_under_load(system, packages):
    writer = Writer(system)
    writer.start()
    try:
        wait_until("the old version has taken writes", lambda: len(writer.written) > 20, 60, 0.2)
        system.run("dpkg", "-i", *packages)
        wait_until("the new version runs", lambda: running_version(system) == version_of(ROOT), 60, 0.2)
        before = len(writer.written)
        wait_until("the new version has taken writes", lambda: len(writer.written) > before + 20, 60, 0.2)
    finally:
        writer.ends = True
        writer.join()
    found = system.run("etcdctl", "get", "key", "--prefix", "--print-value-only").stdout.split()
    lost = set(map(str, writer.written)) - set(found)
    assert not lost, sorted(lost)[:10]
    testing.step(f"upgraded to {version_of(ROOT)} under load; all {len(writer.written)} acknowledged writes are there")


def remove(system):
    said = system.run("dpkg", "--purge", "kvd-etcd-compat", "kvd").stdout
    assert "the data stay in /var/lib/kvd" in said, said
    assert system.run("systemctl", "is-active", "kvd", check=False).stdout.strip() != "active"
    left = system.run("find", "/usr", "/etc", "-name", "*kvd*", check=False).stdout.split()
    assert not left, left
    system.run("test", "-d", "/var/lib/kvd/member")
    testing.step("removed, without its data")


def main():
    args = testing.arguments(__doc__, case=("fresh", "upgrade"))
    if os.geteuid() != 0:
        testing.skip("needs root")
    for program in ("mmdebstrap", "systemd-nspawn", "unshare"):
        testing.need_program(program)
    work = os.path.abspath(args.work_dir)
    archive = debian_archive(work)
    if not os.environ.get("KVD_OWN_NETWORK"):
        first = build_packages(kvd_releases.source(kvd_releases.previous())) if args.case == "upgrade" else []
        later = build_packages(ROOT)
        lintian(*later)
        os.environ["KVD_OWN_NETWORK"] = ":".join(first + later)
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    packages = os.environ.pop("KVD_OWN_NETWORK").split(":")
    first, later = packages[:-2], packages[-2:]
    with Scratch() as directory:
        root = f"{directory}/root"
        os.mkdir(root)
        subprocess.run(["tar", "-C", root, "-xf", archive], check=True)
        os.makedirs(f"{root}/packages")
        for package in packages:
            subprocess.run(["cp", package, f"{root}/packages"], check=True)

        def names(files):
            return [f"/packages/{os.path.basename(file)}" for file in files]

        system = Booted(directory, root)
        try:
            install(system, names(first or later))
            if first:
                upgrade_under_load(system, names(later))
            remove(system)
        except BaseException:
            print(system.run("journalctl", "--unit=kvd", "--no-pager", "--lines=60", check=False).stdout)
            raise
        finally:
            system.stop()


main()
