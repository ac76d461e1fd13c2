"""The volume of a running member fails, and is unmounted. The member exits for its supervisor only when its own data are back."""
import contextlib
import fcntl
import os
import pathlib
import shutil
import struct
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "conformance"))

from lib import registry, testing
from lib.canary import Canary
from lib.cluster import Cluster, Member, wait_until

PATIENCE = 60
EXT4_SHUTDOWN, FLUSH_JOURNAL = 0x8004587D, 1
DISPLACED, OLDER = "is not in its place", "lacks entries that this member has written"


class Volume:
    def __init__(self, directory):
        self.image, self.path = directory / "image", directory / "volume"
        self.path.mkdir()
        with open(self.image, "wb") as image:
            image.truncate(1 << 30)
        subprocess.run(["mkfs.ext4", "-q", self.image], check=True)

    def attach(self):
        """`mount -o loop` would take the failed device again."""
        device = subprocess.check_output(["losetup", "--find", "--show", self.image], text=True).strip()
        try:
            subprocess.run(["mount", device, self.path], check=True)
        finally:
            subprocess.run(["losetup", "--detach", device], check=True)  # takes effect after the last use

    def fail(self):
        descriptor = os.open(self.path, os.O_RDONLY)
        fcntl.ioctl(descriptor, EXT4_SHUTDOWN, struct.pack("I", FLUSH_JOURNAL))
        os.close(descriptor)

    def detach(self):
        subprocess.run(["umount", "--lazy", self.path], check=True)


class Program(Member):
    def command(self):
        tree = registry.environment_of_tree(self.cluster.test_args)
        return ["env", *(f"{name}={tree[name]}" for name in ("PYTHONPATH", "KVD_LIBRARY")), sys.executable, "-Bc",
                "import kvd, sys, time; store = kvd.Store(sys.argv[1], client_url=sys.argv[2]); time.sleep(600)",
                self.data_dir, self.client_url]


@contextlib.contextmanager
def member_on_volume(args, has_only_log=False, kind=Member):
    with tempfile.TemporaryDirectory(prefix="kvd-volume-") as work:
        volume = Volume(pathlib.Path(work))
        volume.attach()
        cluster = Cluster(args.implementation)
        cluster.test_args = args
        member = kind(cluster, "m0")
        cluster.found([member])
        if has_only_log:
            member.extra_args = [f"--wal-dir={volume.path}/wal"]
        else:
            member.data_dir = f"{volume.path}/data"
        try:
            with cluster:
                cluster.kvctl("put", "k", "v")
                yield cluster, member, volume
        finally:
            if volume.path.is_mount():
                volume.detach()


def lose(member, volume):
    """While the member is paused, no call fails before the path is empty."""
    member.pause()
    volume.fail()
    volume.detach()
    member.resume()
    wait_until("the member notices", lambda: DISPLACED in member.log(), PATIENCE)


def stays(cluster, member, volume):
    """The member looks at its path several times while a put waits in vain."""
    def files():
        paths = (*volume.path.iterdir(), *volume.path.glob("*/**/*"))  # also behind a link
        return {path: (path.stat().st_mtime_ns, path.stat().st_size) for path in paths}

    before = files()
    assert cluster.kvctl("--command-timeout=2s", "put", "k", "lost", check=False).returncode != 0
    with contextlib.suppress(subprocess.TimeoutExpired):
        member.ended(timeout=5)
    assert member.alive() and files() == before


def comes_back(cluster, member, volume):
    volume.attach()
    assert member.ended(PATIENCE) != 0 and "is mounted again" in member.log()
    member.start()
    member.wait_healthy()
    assert cluster.kvctl("get", "k", "--print-value-only").stdout == "v\n"


def own_volume_returns(args):
    for has_only_log in False, True:
        # A write could fail on the volume before the member looks at its path, and would end it.
        with member_on_volume(args, has_only_log) as (cluster, member, volume), \
                Canary([member], puts=False, abandons=False) as canary:
            wait_until("the first renewal, which is a write", lambda canary=canary: canary.renewals, PATIENCE)
            lose(member, volume)
            stays(cluster, member, volume)
            comes_back(cluster, member, volume)


def library_opens_it_again(args):
    if args.implementation.has_sanitizer:
        return
    with member_on_volume(args, kind=Program) as (cluster, member, volume):
        lose(member, volume)
        volume.attach()
        wait_until("a write", lambda: cluster.kvctl("put", "later", "v", check=False).returncode == 0, PATIENCE)
        assert cluster.kvctl("get", "k", "--print-value-only").stdout == "v\n"


def other_data_come_first(args):
    with member_on_volume(args) as (cluster, member, volume), Cluster(args.implementation) as stranger:
        older = volume.image.with_name("older")
        member.pause()
        shutil.copytree(member.data_dir, older)
        member.resume()
        cluster.kvctl("put", "later", "write")
        for i in range(10):
            stranger.kvctl("put", "longer", f"log {i}")
        stranger.members[0].stop()
        lose(member, volume)
        for source in stranger.members[0].data_dir, older:
            os.symlink(source, member.data_dir)
            if source == older:
                wait_until("the member refuses the older copy", lambda: not member.alive() or OLDER in member.log(), PATIENCE)
            stays(cluster, member, volume)
            os.unlink(member.data_dir)
        comes_back(cluster, member, volume)


def copy_beside_intact_volume(args):
    """The member has the original, which it can still save."""
    with member_on_volume(args) as (cluster, member, volume):
        copy = volume.image.with_name("copy")
        member.pause()
        shutil.copytree(member.data_dir, copy)
        volume.detach()
        copy.rename(member.data_dir)
        member.resume()
        wait_until("the member notices", lambda: DISPLACED in member.log(), PATIENCE)
        stays(cluster, member, volume)


def main():
    args = testing.arguments(__doc__)
    testing.enter_own_network()  # for mounts that end with the test
    for program in ("mkfs.ext4", "losetup"):
        testing.need_program(program)
    if not os.access("/dev/loop-control", os.W_OK):
        testing.skip("there are no loop devices")
    for test in own_volume_returns, library_opens_it_again, other_data_come_first, copy_beside_intact_volume:
        testing.step(test.__name__)
        test(args)


if __name__ == "__main__":
    main()
