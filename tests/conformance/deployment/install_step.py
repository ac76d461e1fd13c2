"""The install step of the test targets on a Debian that systemd has booted. It enables and starts no service,
and leaves the user's own services alone. Needs root, mmdebstrap, systemd-nspawn and a Debian mirror."""
import ctypes
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.booted import Booted, debian_archive
from lib.bootstrap import Scratch
from lib.releases import ROOT

CLONE_NEWNET = 0x40000000
OWN_UNIT = "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"


def prepare(root, work):
    """Downloads the packages, because the booted system has no network."""
    root.mkdir()
    subprocess.run(["tar", "-C", root, "-xf", debian_archive(work)], check=True)
    shutil.copytree(f"{ROOT}/scripts", root / "scripts")
    shutil.copy("/etc/hosts", root / "etc")
    subprocess.run(["chroot", root, "sh", "-ec", "apt-get update -qq; apt-get install -qq --download-only "
                    "--no-install-recommends $(/scripts/install-deps.sh names test-all)"], check=True, timeout=900)
    (root / "etc/dpkg/dpkg.cfg.d/fast").write_text("force-unsafe-io\n")
    (root / "etc/apt/apt.conf.d/offline").write_text('Acquire::Retries "0";\n')
    (root / "etc/systemd/system/haproxy.service").write_text(OWN_UNIT)


def services(system):
    enabled = system.run("systemctl", "list-unit-files", "--state=enabled", "--no-legend").stdout
    return {"enabled": [line.split()[0] for line in enabled.splitlines()],
            "init scripts": system.run("find", "/etc", "-path", "/etc/rc[2-5].d/S*").stdout,
            "ports": subprocess.check_output(["ss", "-Hltun"], text=True),
            "own": system.run("systemctl", "show", "--property=MainPID,ActiveState", "haproxy").stdout}


def main():
    args = testing.arguments(__doc__)
    if os.geteuid() != 0:
        testing.skip("needs root")
    for program in ("mmdebstrap", "systemd-nspawn"):
        testing.need_program(program)
    with Scratch() as directory:
        root = pathlib.Path(directory, "root")
        prepare(root, os.path.abspath(args.work_dir))
        assert ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
        system = Booted(directory, root)
        try:
            system.run("systemctl", "enable", "--now", "haproxy")
            before = services(system)
            # The last one runs the packages' scripts again, as an upgrade does.
            for command in ("/scripts/install-deps.sh test", "/scripts/install-deps.sh test-all",
                            "dpkg-reconfigure etcd-server etcd-discovery prometheus monit"):
                system.run(*command.split(), timeout=1200)
                assert services(system) == before, (command, before, services(system))
                testing.step(f"`{command}` changes no service")
            system.run("which", "etcd", "etcdctl", "discovery.etcd.io", "prometheus", "haproxy", "monit")
            system.run("systemctl", "enable", "--now", "etcd")
            assert ":2379" in services(system)["ports"], "the check does not see a server"
        finally:
            system.stop()


main()
