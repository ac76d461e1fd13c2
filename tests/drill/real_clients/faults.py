"""What happens to the victim in a round."""
import base64
import contextlib
import http.client
import math
import os
import random
import resource
import time

import self_repair
from lib import calls, metrics
from lib.cluster import wait_until
from stage import PATIENCE, ROOT_PASSWORD

SLOW_SYNC_SECONDS = 0.4
STALL_SECONDS = 3.8
LINK_MEGABITS = 50
FEW_ENTRIES = ("--snapshot-count=100", "--snapshot-catchup-entries=50")


class Fault:
    """The round calls `prepare` before the clients start, `strike` while they work, and `cure` when it has watched them."""

    title = ""
    passes = True  # whether it ends or is borne without an operator on etcd too, which is then a yardstick
    has_grace = True  # whether clients with all endpoints get some seconds to leave the member
    flags = ()
    disk_megabytes = 1000
    largest_value = math.inf
    compaction_seconds = 2

    def __init__(self, stage):
        self.stage, self.victim = stage, stage.victim
        self.began = None

    def begin(self):
        self.began = time.monotonic()

    def prepare(self):
        pass

    def strike(self):
        """Calls `begin`."""
        raise NotImplementedError

    def cure(self):
        pass

    def expect_in_status(self, member, *texts):
        """What the operator reads, who asks this member."""
        def says():
            status = self.stage.cluster.kvctl("status", f"--user=root:{ROOT_PASSWORD}", endpoint=member, check=False)
            said.append(status)
            return status.returncode == 1 and all(text in status.stdout for text in texts)

        said = []
        try:
            wait_until(f"`kvctl status` at {member.name} says {texts}", says, PATIENCE / 2, 1)
        except AssertionError as error:
            raise AssertionError(f"{error}: {said[-1]}") from None


class Killed(Fault):
    title = "the member is killed"
    passes = False

    def strike(self):
        self.begin()
        self.stage.take_down(self.victim)

    def cure(self):
        self.stage.bring_up(self.victim)


class SlowDisk(Fault):
    title = "each sync takes 0.4 s"
    # With more work, etcd never catches up on this disk, and is no yardstick.
    largest_value, compaction_seconds = 100_000, 12

    def strike(self):
        self.begin()
        self.victim.syncs.seconds = SLOW_SYNC_SECONDS

    def cure(self):
        assert self.victim.syncs.longest >= SLOW_SYNC_SECONDS, "no sync was slow"
        if self.stage.is_kvd:
            self.expect_in_status(self.stage.others[0], "victim has a slow disk")
        self.victim.syncs.seconds = 0


class Stall(Fault):
    title = "the disk hangs for 3.8 s"
    seconds = STALL_SECONDS

    def strike(self):
        self.begin()
        stall(self.victim, self.seconds)


class LongStall(Stall):
    """Long enough for kvd to leave service, and shorter than the timeout of a call."""

    title = "the disk hangs for 6 s"
    seconds = 6


def stall(member, seconds=STALL_SECONDS):
    before, member.syncs.seconds, member.syncs.longest = member.syncs.seconds, math.inf, 0
    time.sleep(seconds)
    member.syncs.seconds = before
    assert member.syncs.longest > seconds / 2, "no sync has waited"


class SlowStall(Stall):
    title = "a slow disk hangs for 3.8 s, and stays slow"
    largest_value, compaction_seconds = SlowDisk.largest_value, SlowDisk.compaction_seconds

    def strike(self):
        self.victim.syncs.seconds = SLOW_SYNC_SECONDS
        time.sleep(2)
        super().strike()


class Hang(Fault):
    title = "the disk hangs for good"
    passes = False

    def strike(self):
        self.begin()
        self.victim.syncs.seconds = math.inf

    def cure(self):
        assert metrics.scrape(self.victim)["kvd_server_out_of_service"].value() == 1, "the member is in service"
        assert not self.victim.healthy(), "the member calls itself healthy"
        assert any(map(self.stage.leads, self.stage.others)), "no other member leads"
        for member in (self.victim, self.stage.others[0]):
            self.expect_in_status(member, "victim is out of service", "for a sync of its log")
        self.victim.syncs.seconds = 0


class FillingDisk(Fault):
    title = "another program fills the last 150 MB in 10 s"
    passes = False
    disk_megabytes = 400

    def strike(self):
        self.begin()
        for megabytes in range(150, -1, -3):
            self.stage.disk.fill(megabytes * 1_000_000)
            time.sleep(0.2)

    def cure(self):
        self.stage.disk.give_room()


class IoError(Fault):
    title = "one sync of the database fails with EIO"

    def strike(self):
        def has_failed():
            if self.victim.syncs.fails:
                # kvd writes its database only every few megabytes, and for this call.
                self.stage.attempt(self.victim, "maintenance/defragment")
            return not self.victim.syncs.fails

        self.victim.syncs.fails = lambda path: path.endswith((".sst", "/snap/db"))
        time.sleep(0.5)
        self.begin()
        wait_until("a sync fails", has_failed, PATIENCE, 0.5)


class NoDescriptors(Fault):
    title = "no free descriptors for 4 s, and a `defrag`"

    def strike(self):
        process, token = self.victim.process, self.stage.token(self.victim)
        with contextlib.closing(http.client.HTTPConnection(self.victim.endpoint, timeout=PATIENCE)) as connection:
            connection.request("GET", "/version")
            connection.getresponse().read()
            soft, hard = resource.prlimit(process.pid, resource.RLIMIT_NOFILE)
            self.begin()
            resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (0, hard))
            # This call needs a new file.
            connection.request("POST", "/v3/maintenance/defragment", "{}", {"Authorization": token})
            time.sleep(4)
            if process.poll() is None:
                resource.prlimit(process.pid, resource.RLIMIT_NOFILE, (soft, hard))


class Damage(Fault):
    title = "a bit flips in each table file"
    passes = False

    def strike(self):
        def is_found():
            if "the database is damaged" in self.victim.log():
                return True
            self.begin()
            with contextlib.suppress(FileNotFoundError, KeyError):  # at first there is no table file
                self_repair.flip(self.victim, "sst", None, rng)
            self.stage.attempt(self.victim, "maintenance/defragment")  # reads the table files, and writes new ones
            return False

        rng = random.Random(1)
        wait_until("the member finds the damage", is_found, PATIENCE, 0.5)
        wait_until("the member repairs itself", lambda: self_repair.repairs(self.victim), PATIENCE, 0.5)


class SlowLink(Fault):
    title = "the link to the other members has 50 Mbit/s"

    def strike(self):
        self.begin()
        self.victim.limit_link(LINK_MEGABITS)


class Return(Fault):
    """A few large writes stand for many small ones, so the limits on entries are lower, and the victim compacts slowly."""

    title = "the member returns after 120 MB of overwrites"
    has_grace = False  # its absence has begun long before
    flags = (*FEW_ENTRIES, "--quota-backend-bytes=48000000")

    def prepare(self):
        self.stage.take_down(self.victim)
        self.victim.extra_args = ["--compaction-batch-limit=10", "--compaction-sleep-interval=300ms"]
        member = self.stage.others[0]
        requests = [[{"request_put": {"key": calls.b64(f"overwritten/{batch}/{number}"),
                                      "value": base64.b64encode(os.urandom(4000)).decode()}} for number in range(100)]
                    for batch in range(10)]
        for _ in range(15):
            for puts in 2 * requests:
                revision = self.stage.ask(member, "kv/txn", success=puts)["header"]["revision"]
            self.stage.attempt(member, "kv/compaction", revision=revision, physical=True)

    def strike(self):
        self.begin()
        self.stage.bring_up(self.victim)


class NeededReturn(Return):
    title = "the same over 50 Mbit/s, and another member is killed"
    has_grace = True
    flags = FEW_ENTRIES  # no small quota: compactions wait for the watches, and those for the slow link

    def strike(self):
        follower = next(member for member in self.stage.others if not self.stage.leads(member))
        self.victim.limit_link(LINK_MEGABITS)
        super().strike()
        time.sleep(1)
        self.begin()
        self.stage.take_down(follower)


FAULTS = {"killed": Killed, "slow-disk": SlowDisk, "stall": Stall, "long-stall": LongStall, "slow-stall": SlowStall,
          "hang": Hang, "filling-disk": FillingDisk, "io-error": IoError, "no-descriptors": NoDescriptors, "damage": Damage,
          "slow-link": SlowLink, "return": Return, "needed-return": NeededReturn}
