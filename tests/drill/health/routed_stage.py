"""Three members, each of which can get the faults of real_clients: it has its own network namespace, syncs and volume."""
import contextlib
import pathlib
import threading

from far_member import FarMember
from full_disk import SmallDisks
from stage import Stage
from wire import ip


class RoutedStage(Stage):
    """The caller's namespace routes between the members."""

    def __enter__(self):
        pathlib.Path("/proc/sys/net/ipv4/ip_forward").write_text("1")
        with contextlib.ExitStack() as stack:
            stack.callback(self.cluster.close)  # again, because it cannot remove the mount points at first
            members = [stack.enter_context(contextlib.closing(FarMember(self.cluster, name)))
                       for name in ("victim", "second", "third")]
            for member in members:
                ip("-n", member.namespace, "route", "add", "10.78.0.0/16", "via", member.address("peers", 1))
            self.cluster.found(members)
            self.disks = dict(zip(members, stack.enter_context(SmallDisks(self.cluster, self.disk_megabytes)), strict=True))
            stack.enter_context(self.cluster)
            supervisor = threading.Thread(target=self.supervise, daemon=True)
            supervisor.start()
            stack.callback(supervisor.join)
            stack.callback(self.ended.set)
            self.push(stack.pop_all())
        return self


class Aimed:
    """The stage as a fault sees it that strikes `victim`."""

    def __init__(self, stage, victim):
        self.stage, self.victim, self.disk = stage, victim, stage.disks[victim]
        self.others = [member for member in stage.cluster.members if member is not victim]

    def token(self, _member):
        return ""  # the stage has no users

    def __getattr__(self, name):
        return getattr(self.stage, name)
