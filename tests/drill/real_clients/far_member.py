"""The member that gets the faults. It has a network namespace of its own, with one link for its peers and one for clients.

Needs network and mount namespaces of the caller's own, and a /run of its own."""
import itertools
import subprocess

from lib import testing
from lib.cluster import Member
from syncs import Syncs
from wire import ip

_numbers = itertools.count(1)


class NearMember(Member):
    """A member in the caller's namespace, which the far member reaches through its link for peers."""

    def __init__(self, cluster, name, far):
        super().__init__(cluster, name)
        self.far = far

    @property
    def peer_url(self):
        return f"http://{self.far.address('peers', 1)}:{self.peer_port}"


class FarMember(Member):
    def __init__(self, cluster, name):
        super().__init__(cluster, name)
        self.number = next(_numbers)
        self.namespace = f"far{self.number}"
        self.syncs = Syncs()
        ip("netns", "add", self.namespace)
        ip("-n", self.namespace, "link", "set", "lo", "up")
        for link in ("peers", "clients"):
            device = f"{link}{self.number}"
            ip("link", "add", "name", device, "type", "veth", "peer", "name", device, "netns", self.namespace)
            for host, side in enumerate(self.sides(), 1):
                ip(*side, "address", "add", f"{self.address(link, host)}/24", "dev", device)
                ip(*side, "link", "set", "dev", device, "up")

    def sides(self):
        return (), ("-n", self.namespace)

    def address(self, link, host):
        """`host` 1 is the caller's end of the link, and 2 this member's."""
        return f"10.{78 if link == 'peers' else 79}.{self.number}.{host}"

    @property
    def endpoint(self):
        return f"{self.address('clients', 2)}:{self.client_port}"

    @property
    def client_url(self):
        return f"http://{self.endpoint}"

    @property
    def peer_url(self):
        return f"http://{self.address('peers', 2)}:{self.peer_port}"

    def command(self):
        return ["nsenter", f"--net=/run/netns/{self.namespace}", *super().command()]

    def start(self):
        self.syncs.launch(super().start)

    def limit_link(self, megabits, link="peers"):
        """In each direction."""
        for side in self.sides():
            subprocess.run(["tc", *side, "qdisc", "add", "dev", f"{link}{self.number}", "root", "tbf", "rate", f"{megabits}mbit",
                            "burst", "128k", "latency", "50ms"], check=True)

    def close(self):
        """After the process has ended."""
        self.syncs.close()
        ip("netns", "delete", self.namespace)


def enter_own_machine(*addresses):
    """Starts this script again where far members can be made."""
    testing.enter_own_network(*addresses)
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
