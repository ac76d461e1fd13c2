"""The Debian package respects the operator's decisions and files, on machines that systemd has booted. lintian accepts it."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.datacenter import datacenter
from lib.deployment import lintian
from lib.releases import ROOT

MODES = "stat -c '%U:%G %a' /etc/kvd /etc/kvd/kvd.env"
PROCESS = "systemctl show --value -p MainPID kvd"
# Unlike `make dist`, Datacenter.pack takes programs that need libraries, compresses nothing, and has an empty SBOM.
ONLY_IN_TESTS = ("missing-dependency-on-libc,uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball,"
                 "zero-byte-file-in-doc-directory")


def install(host, package):
    host.run(f"dpkg -i {package}")
    host.run("systemctl is-enabled kvd", code=1, says="disabled")
    assert host.run(PROCESS) == "0\n"
    host.run(MODES, says="root:kvd 750\nroot:kvd 640")
    host.run(f"kvutl init m1={host.address}; cp cluster.yaml /etc/kvd; openssl rand -hex 32 > /etc/kvd/archive.key\n"
             "sha256sum /etc/kvd/{cluster.yaml,archive.key} > sums; systemctl enable --now kvd; kvctl put precious data")


def upgrade(host, package):
    before, modes = host.run(PROCESS), host.run(f"chmod 755 /etc/kvd; chown root:adm /etc/kvd/kvd.env; {MODES}")
    host.write("/usr/sbin/policy-rc.d", "#!/bin/sh\nexit 101\n", 0o755)
    host.run(f"dpkg -i {package}; rm /usr/sbin/policy-rc.d")
    assert (host.run(PROCESS), host.run(MODES)) == (before, modes)
    host.run(f"dpkg -i {package}; systemctl is-enabled kvd")
    assert host.run(PROCESS) not in (before, "0\n")
    host.reboot()
    host.until("kvctl get precious", says="data")
    host.run(f"systemctl stop kvd; mv /etc/kvd/kvd.env .; dpkg -i {package}; mv kvd.env /etc/kvd")
    assert host.run(PROCESS) == "0\n"
    host.run(f"systemctl disable kvd; dpkg -i {package}")
    host.run("systemctl is-enabled kvd", code=1, says="disabled")
    host.run("systemctl enable --now kvd")
    testing.step("an upgrade restarts only a running member, obeys policy-rc.d, and keeps the modes")


def purge(host, package):
    host.run("apt purge -y kvd", says="the data stay in /var/lib/kvd")
    host.run("pgrep -x kvd", code=1)
    assert host.run("find /usr /etc -name '*kvd*'").split() == ["/etc/kvd"]
    host.run(f"sha256sum -c sums; dpkg -i {package}; systemctl enable --now kvd; kvctl get precious", says="data")
    testing.step("a purge keeps the data, the cluster file and the archive's key")


def upgrade_without_quorum(host, package):
    host.run(f"systemctl stop kvd; rm -r /var/lib/kvd cluster.yaml; kvutl init m1={host.address} m2=10.0.0.8 m3=10.0.0.9\n"
             "cp cluster.yaml /etc/kvd; systemctl start --no-block kvd")
    host.until("pgrep -x kvd")
    host.run(f"dpkg -i {package}; pgrep -x kvd", says="not ready yet")
    testing.step("an upgrade ends although the member finds no quorum")


def main():
    args = testing.arguments(__doc__)
    with datacenter(args) as center:
        package = center.pack(ROOT, os.path.abspath(args.bin_dir))
        host, = center.add(1)
        for step in (install, upgrade, purge, upgrade_without_quorum):
            step(host, package)
        lintian(f"--suppress-tags={ONLY_IN_TESTS}", *center.packages.glob(f"*_{package.split('_')[1]}_*"))


main()
