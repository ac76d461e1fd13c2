"""The faults of the other drills, in a form that lasts. `FAULTS` adds those of real_clients."""
import base64
import os
import subprocess

import faults
from faults import Fault
from lib import calls
from routed_stage import Aimed
from wire import ip


class Nothing(Fault):
    def strike(self):
        pass


class Paused(Fault):
    def strike(self):
        self.victim.pause()


class CutOff(Fault):
    def strike(self):
        ip("rule", "add", "to", self.victim.address("peers", 2), "blackhole")


class ClosedPeerPort(Fault):
    """Raft goes on over the connections that the victim opens."""

    def strike(self):
        ip("rule", "add", "to", self.victim.address("peers", 2), "ipproto", "tcp", "dport", str(self.victim.peer_port),
           "blackhole")


class OnlyOpenPeerPort(Fault):
    """The others reach only the victim, which therefore leads."""

    def strike(self):
        for member in self.stage.others:
            ClosedPeerPort(Aimed(self.stage.stage, member)).strike()


class SlowerDisk(Fault):
    """A sync takes longer than an election."""

    def strike(self):
        self.victim.syncs.seconds = 1.5


class ThinLink(Fault):
    """The victim needs minutes for what the others write."""

    def strike(self):
        subprocess.run(["tc", "qdisc", "add", "dev", f"peers{self.victim.number}", "root", "tbf", "rate", "1mbit", "burst",
                        "16kb", "latency", "50ms"], check=True)
        for _ in range(200):
            self.stage.ask(self.stage.others[0], "kv/put", key=calls.b64("bulk"),
                           value=base64.b64encode(os.urandom(150_000)).decode())


class NearlyFullDisk(Fault):
    megabytes = 200

    def strike(self):
        self.stage.disk.fill(self.megabytes * 1_000_000)


class ReserveOfDisk(NearlyFullDisk):
    megabytes = 80


class MovedDirectory(Fault):
    def strike(self):
        os.rename(os.path.join(self.victim.data_dir, "member"), os.path.join(self.victim.data_dir, "moved"))


FAULTS = {"nothing": Nothing, "paused": Paused, "cut-off": CutOff, "closed-peer-port": ClosedPeerPort,
          "only-open-peer-port": OnlyOpenPeerPort, "slower-disk": SlowerDisk, "thin-link": ThinLink,
          "nearly-full-disk": NearlyFullDisk, "reserve-of-disk": ReserveOfDisk, "moved-directory": MovedDirectory,
          **faults.FAULTS}
# These need other members that work.
NOT_ON_ALL = {"nothing", "only-open-peer-port", "thin-link", "damage", "return", "needed-return"}
# A member that is down or far behind does not lead.
NOT_ON_LEADER = {"nothing", "thin-link", "return", "needed-return"}
# All members must go on serving if all have one of these.
BEARABLE = {"slow-disk", "slower-disk", "slow-stall", "slow-link", "nearly-full-disk"}
# They leave no trace, so the cluster must be called healthy.
HARMLESS = {"nothing", "slow-link", "io-error", "no-descriptors", "damage", "return"}
