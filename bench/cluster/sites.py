"""Members at different sites: each has a network namespace, and packets between them are delayed. Needs root."""
import contextlib
import ctypes
import os
import shutil
import subprocess
import sys
from collections.abc import Iterator

from session import Failed, Unavailable
from lib import delay_line
from lib.cluster import Cluster, Member

CLONE_NEWNET = 0x40000000
OWN_NETWORK = "/proc/thread-self/ns/net"


def ip(*commands: str) -> None:
    subprocess.run(["ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, check=True, timeout=60)


@contextlib.contextmanager
def in_new_network() -> Iterator[None]:
    """For this thread, and for the threads and processes that it starts."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open(OWN_NETWORK, "rb") as before:
        if not shutil.which("ip") or not os.path.exists("/dev/net/tun") or libc.unshare(CLONE_NEWNET) != 0:
            raise Unavailable("members at a distance need root, iproute2 and /dev/net/tun")
        try:
            ip("link set lo up")
            yield
        finally:
            if libc.setns(before.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "cannot return to the first network namespace")


class Site(Member):
    def __init__(self, cluster: Cluster, number: int, network: str) -> None:
        super().__init__(cluster, f"m{number}")
        self.host, self.network = f"10.77.{number}.2", network

    @property
    def endpoint(self) -> str:
        return f"{self.host}:2379"

    @property
    def client_url(self) -> str:
        return f"http://{self.endpoint}"

    @property
    def peer_url(self) -> str:
        return f"http://{self.host}:2380"

    def command(self) -> list[str]:
        return ["nsenter", f"--net={self.network}", *super().command()]

    @contextlib.contextmanager
    def cut_off(self) -> Iterator[None]:
        """Its packets to and from other members vanish. Clients still reach it."""
        rules = [f"iif {delay_line.DEVICE} {side} {self.host} blackhole" for side in ("from", "to")]
        ip(*(f"rule add {rule}" for rule in rules))
        yield
        ip(*(f"rule del {rule}" for rule in rules))


@contextlib.contextmanager
def apart(cluster: Cluster, round_trip_ms: int, loss: float) -> Iterator[None]:
    """Replaces the members before their start. The caller runs at the router, and reaches each member without a delay."""
    with in_new_network(), contextlib.ExitStack() as stack:
        def keep_network() -> str:
            descriptor = os.open(OWN_NETWORK, os.O_RDONLY)
            stack.callback(os.close, descriptor)
            return f"/proc/{os.getpid()}/fd/{descriptor}"

        router, sites = keep_network(), []
        for number in range(len(cluster.members)):
            gateway = f"10.77.{number}.1"
            with in_new_network():
                site = Site(cluster, number, keep_network())
                ip(f"link add eth0 up type veth peer name {site.name} netns {router}", f"address add {site.host}/24 dev eth0",
                   f"route add default via {gateway}")
            ip(f"address add {gateway}/24 dev {site.name}", f"link set {site.name} up")
            sites.append(site)
        line = stack.enter_context(subprocess.Popen([sys.executable, delay_line.__file__, str(round_trip_ms), str(loss)],
                                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        if not line.stdout or not line.stdout.readline():
            raise Failed("the delay line has not started")
        cluster.found(sites)
        yield
