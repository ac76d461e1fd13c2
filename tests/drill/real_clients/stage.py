"""Three members for one round, with their supervisor and their administrator."""
import contextlib
import http.client
import threading

from far_member import FarMember, NearMember
from full_disk import SmallDisks
from lib import calls
from lib.cluster import Cluster, wait_until

PATIENCE = 60  # seconds; for all that is not measured
QUOTA_BYTES = 256_000_000
USER, PASSWORD, ROOT_PASSWORD = "application", "its-password", "a-password"
PREFIX = "drill/"


def everything(prefix):
    """The fields of a request for the keys with a prefix that ends in a slash."""
    return {"key": calls.b64(prefix), "range_end": calls.b64(prefix[:-1] + "0")}


class Stage(contextlib.ExitStack):
    """`victim` gets the fault. The data are in memory, so that other work on the machine's disk adds no fault."""

    def __init__(self, implementation, flags=(), disk_megabytes=1000):
        super().__init__()
        self.is_kvd = implementation.name == "kvd"
        self.cluster = Cluster(implementation, 0, [f"--quota-backend-bytes={QUOTA_BYTES}", "--bcrypt-cost=4", *flags])
        self.disk_megabytes = disk_megabytes
        self.tokens = {}
        self.has_users = False
        self.restarts = 0
        self.down = set()
        self.lock = threading.Lock()
        self.ended = threading.Event()

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.callback(self.cluster.close)  # again, because it cannot remove the mount points at first
            self.victim = stack.enter_context(contextlib.closing(FarMember(self.cluster, "victim")))
            self.others = [NearMember(self.cluster, name, self.victim) for name in ("second", "third")]
            self.cluster.found([self.victim, *self.others])
            self.disk = stack.enter_context(SmallDisks(self.cluster, self.disk_megabytes))[0]
            stack.enter_context(self.cluster)
            supervisor = threading.Thread(target=self.supervise, daemon=True)
            supervisor.start()
            stack.callback(supervisor.join)
            stack.callback(self.ended.set)
            self.push(stack.pop_all())
        return self

    def supervise(self):
        """Restarts a member that has exited, after systemd's default pause."""
        while not self.ended.wait(0.1):
            with self.lock:
                for member in self.running():
                    if not member.alive():
                        self.restarts += 1
                        member.start()

    def running(self):
        return [member for member in self.cluster.members if member not in self.down]

    def take_down(self, member):
        with self.lock:
            self.down.add(member)
            member.kill()

    def bring_up(self, member):
        with self.lock:
            member.start()
            self.down.remove(member)

    def token(self, member):
        if self.has_users and not self.tokens.get(member):
            self.tokens[member] = calls.log_in(member, "root", ROOT_PASSWORD)
        return self.tokens.get(member)

    def attempt(self, member, path, **body):
        """A call of the administrator. Returns the response, or None."""
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
            status, response = calls.call(member, path, body, self.token(member))
            if status == 200:
                return response or {"header": {}}
            if status == 401:
                self.tokens.pop(member, None)
        return None

    def ask(self, member, path, **body):
        """For calls that can be repeated."""
        return wait_until(f"{member.name} responds to {path}", lambda: self.attempt(member, path, **body), PATIENCE, 0.2)

    def enable_passwords(self):
        member = self.others[0]
        for user, password in (("root", ROOT_PASSWORD), (USER, PASSWORD)):
            self.ask(member, "auth/role/add", name=user)
            self.ask(member, "auth/user/add", name=user, password=password)
            self.ask(member, "auth/user/grant", user=user, role=user)
        self.ask(member, "auth/role/grant", name=USER, perm={"permType": "READWRITE", **everything(PREFIX)})
        self.ask(member, "auth/enable")
        self.has_users = True

    def identity(self, member):
        return self.ask(member, "maintenance/status")["header"]["member_id"]

    def leads(self, member):
        return self.ask(member, "maintenance/status").get("leader") == self.identity(member)

    def make_leader(self, successor):
        def is_done():
            if self.leads(successor):
                return True
            for member in filter(self.leads, self.running()):
                self.attempt(member, "maintenance/transfer-leadership", targetID=self.identity(successor))
            return False

        wait_until(f"{successor.name} leads", is_done, PATIENCE)

    def revision(self, member):
        return int(self.ask(member, "kv/range", key=calls.b64(PREFIX))["header"]["revision"])
