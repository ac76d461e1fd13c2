"""A fresh Debian that systemd boots under systemd-nspawn. It shares the network of the test."""
import os
import subprocess

from lib.bootstrap import Process
from lib.cluster import wait_until


def debian_archive(work, name="debian", packages=()):
    """The path of a tar file with the system. Needs a Debian mirror the first time."""
    archive = os.path.join(work, f"{name}.tar")
    if not os.path.exists(archive):
        os.makedirs(work, exist_ok=True)
        unfinished = os.path.join(work, f"unfinished-{os.getpid()}.tar")  # by this ending, mmdebstrap writes an archive
        included = ",".join(["systemd", "systemd-sysv", "dbus", "adduser", *packages])
        subprocess.run(["mmdebstrap", "--quiet", "--variant=minbase", f"--include={included}", "bookworm", unfinished],
                       check=True, timeout=900)
        os.rename(unfinished, archive)
    return archive


class Booted:
    """A root folder in which systemd runs."""

    def __init__(self, directory, root):
        # PID 1 of the host may be another program than systemd, which --register=no and --keep-unit allow.
        self.process = Process(directory, "console", ["systemd-nspawn", "--register=no", "--keep-unit", "--boot", "--quiet",
                                                      f"--directory={root}", "--console=pipe"])
        self.leader = wait_until("systemd-nspawn has started systemd", self._leader, 20, 0.2)
        wait_until("the system has booted", lambda: self.run("systemctl", "is-system-running", check=False).stdout.strip()
                   in ("running", "degraded"), 60, 0.5)

    def _leader(self):
        pid = self.process.process.pid
        # Its first child only prepares the container.
        return subprocess.run(["pgrep", "-x", "-P", str(pid), "systemd"], capture_output=True, text=True,
                              check=False).stdout.strip()

    def run(self, *command, check=True, timeout=120):
        result = subprocess.run(["nsenter", "-t", self.leader, "-a", *command], capture_output=True, text=True, check=False,
                                timeout=timeout, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "TERM": "dumb",
                                                      "DEBIAN_FRONTEND": "noninteractive"})
        assert not check or result.returncode == 0, (command, result.stdout, result.stderr, self.process.log()[-2000:])
        return result

    def stop(self):
        self.run("systemctl", "poweroff", check=False)
        try:
            self.process.process.wait(30)
        except subprocess.TimeoutExpired:
            self.process.stop()
