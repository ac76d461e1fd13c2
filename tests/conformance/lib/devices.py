"""A block device of its own with a new file system: its counters, a latency, a cap on bytes, and a power failure.

The data lie in memory, so the machine's disk adds no delays. The caller needs root, and a mount namespace of its own."""
import contextlib
import fcntl
import os
import pathlib
import shutil
import struct
import subprocess
import tempfile
from collections.abc import Iterator

from lib.cluster import tied, wait_until

BYTES = 3 << 30
# ext4 would otherwise write its tables during the measurement.
EXT4 = ["mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"]
MAKERS = {"ext4": EXT4, "no_journal": [*EXT4, "-O", "^has_journal"], "xfs": ["mkfs.xfs", "-q"],
          "btrfs": ["mkfs.btrfs", "-q"]}
THROTTLES = pathlib.Path("/sys/fs/cgroup/blkio")
UNIFIED = pathlib.Path("/sys/fs/cgroup")
SHUT_DOWN, WITHOUT_FLUSH = 0x8004587D, 2  # an ioctl of ext4 and XFS
SECTOR = 512


def run(*command: object) -> str:
    return subprocess.run([str(word) for word in command], stdout=subprocess.PIPE, text=True, check=True, timeout=120).stdout


def has_unified_caps() -> bool:
    enabled = UNIFIED / "cgroup.subtree_control"
    return enabled.exists() and "io" in enabled.read_text().split()


def missing(file_system: str, latency: bool = False, cap: bool = False) -> str | None:
    """What this machine lacks for such a device."""
    if os.geteuid() != 0 or not os.path.exists("/dev/loop-control"):
        return "root and loop devices"
    if cap and not THROTTLES.is_dir() and not has_unified_caps():
        return "the I/O controller of cgroups"
    programs = [MAKERS[file_system][0], *(["nbdkit", "nbdfuse"] if latency else [])]
    return next((program for program in programs if not shutil.which(program)), None)


class Device:
    def __init__(self, loop: str, path: pathlib.Path) -> None:
        self.loop, self.path = loop, path
        self.sys = pathlib.Path("/sys/block", os.path.basename(loop))

    def written(self) -> tuple[int, int]:
        """Requests and bytes so far."""
        fields = (self.sys / "stat").read_text().split()
        return int(fields[4]), int(fields[6]) * SECTOR

    def lose_power(self) -> None:
        """Drops all that has not reached the device. Every later call fails until `mount_again`."""
        descriptor = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(descriptor, SHUT_DOWN, struct.pack("I", WITHOUT_FLUSH))
        os.close(descriptor)

    def mount_again(self) -> None:
        run("umount", self.path)
        run("mount", self.loop, self.path)

    @contextlib.contextmanager
    def capped(self, pid: int, bytes_a_second: int) -> Iterator[None]:
        """Limits the writes of one process. The kernel's own, as for a journal, stay free."""
        number, unified = (self.sys / "dev").read_text().strip(), not THROTTLES.is_dir()
        root = UNIFIED if unified else THROTTLES
        group = pathlib.Path(tempfile.mkdtemp(prefix="kvd-", dir=root))
        try:
            if unified:
                (group / "io.max").write_text(f"{number} wbps={bytes_a_second}")
            else:
                (group / "blkio.throttle.write_bps_device").write_text(f"{number} {bytes_a_second}")
            (group / "cgroup.procs").write_text(str(pid))
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                (root / "cgroup.procs").write_text(str(pid))
            group.rmdir()


@contextlib.contextmanager
def image_in_memory(directory: pathlib.Path, latency_ms: int) -> Iterator[pathlib.Path]:
    directory.mkdir()
    image = directory / "nbd"
    with contextlib.ExitStack() as stack:
        if latency_ms:
            server = stack.enter_context(subprocess.Popen(tied(
                ["nbdfuse", directory, "--command", "nbdkit", "-s", "--exit-with-parent", "--filter=delay", "memory",
                 str(BYTES), f"delay-write={latency_ms}ms"])))
            stack.callback(server.kill)
            wait_until("nbdfuse has its file", image.exists, 30)
        else:
            run("mount", "-t", "tmpfs", "-o", f"size={BYTES}", "none", directory)
            run("truncate", "--size", BYTES, image)
        stack.callback(run, "umount", "--lazy", directory)
        yield image


@contextlib.contextmanager
def device(file_system: str, latency_ms: int = 0) -> Iterator[Device]:
    """With a latency, each write takes at least so long, and the device makes one at a time."""
    with contextlib.ExitStack() as stack:
        work = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="kvd-device-")))
        image = stack.enter_context(image_in_memory(work / "image", latency_ms))
        made = Device(run("losetup", "--find", "--show", image).strip(), work / "volume")
        stack.callback(run, "losetup", "--detach", made.loop)
        cache = made.sys / "queue/write_cache"
        stack.callback(cache.write_text, cache.read_text())
        cache.write_text("write through")  # otherwise each flush would count as a write
        run(*MAKERS[file_system], made.loop)
        made.path.mkdir()
        run("mount", made.loop, made.path)
        stack.callback(run, "umount", "--lazy", made.path)
        yield made
