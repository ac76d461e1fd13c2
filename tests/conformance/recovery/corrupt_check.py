"""--corrupt-check-time and CompactHashCheck: no alarm under load with compactions; a member whose database was changed
is named and leaves, the others go on, and `kvctl member repair` brings it back."""
import os
import re
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.load import Load

INTERVAL = 1
FLAGS = ("--self-repair=false", "--corrupt-check-time", f"{INTERVAL}s", "--feature-gates", "CompactHashCheck=true",
         "--compact-hash-check-time", f"{INTERVAL}s", "--digest-check-interval", "0")
QUIET_SECONDS = int(os.environ.get("CORRUPT_CHECK_SECONDS", "8"))
# The interval, a second comparison that confirms the first one, and the time that a follower needs to catch up.
FOUND_WITHIN = INTERVAL + 12


def no_false_alarm(cluster, load):
    load.run()
    end = time.monotonic() + QUIET_SECONDS
    while time.monotonic() < end:
        time.sleep(0.4)
        revision = cluster.leader().status()["header"]["revision"]
        cluster.etcdctl("compaction", str(revision - 1), check=False)
    load.stop()
    assert cluster.etcdctl("alarm", "list").stdout == ""
    log = cluster.leader().log()
    assert "comparing them again" not in log, "members seemed to differ"
    assert re.search(r'finished peer corruption check.*"number-of-peers-checked":2', log), "no full comparison"
    assert "successfully checked hash on whole cluster" in log, "no comparison of compactions"


def is_fenced(member, seen):
    """`seen`: the length of the log before the member was started."""
    wait_until("the verdict", lambda: "differ from those of the majority" in member.log()[seen:], FOUND_WITHIN + 30)
    assert member.alive() and not member.healthy(), member.log_tail()


def main():
    args = testing.arguments(__doc__)
    killload = testing.need_helper(args, "conformance_killload")
    change = testing.need_helper(args, "conformance_change_record")
    with Cluster(args.implementation, 3, FLAGS) as cluster, Load(killload, cluster, clients=8) as load:
        cluster.etcdctl("put", "k", "the-right-value")
        no_false_alarm(cluster, load)
        testing.step(f"{QUIET_SECONDS} s of writes and compactions: no alarm")

        member = cluster.follower()
        identity = member.status()["header"]["member_id"]
        member.stop()
        subprocess.run([change, member.data_dir, "the-right-value", "the-wrong-value"], check=True, capture_output=True)
        seen = len(member.log())
        member.start()
        member.wait_healthy()
        load.run()
        started = time.monotonic()
        is_fenced(member, seen)
        assert time.monotonic() - started < FOUND_WITHIN, "found too late"
        others = [m for m in cluster.members if m is not member]
        for other in others:
            assert cluster.etcdctl("alarm", "list", endpoint=other).stdout == ""
            wait_until("a new leader", lambda m=other: m.status().get("leader") not in (None, identity), 30)
            cluster.etcdctl("put", "after", "1", endpoint=other)
            other.wait_healthy(5)
        testing.step(f"{time.monotonic() - started:.1f} s after a changed value was served: {member.name} has left")
        member.stop()
        seen = len(member.log())
        member.start()
        is_fenced(member, seen)
        testing.step("it does not serve after a restart either")

        advice = cluster.kvctl("status", endpoint=member, check=False).stdout
        cluster.kvctl(*re.search(r"`kvctl (member repair [^`]*)`", advice)[1].split())
        load.stop()
        cluster.wait_equal()
        assert cluster.etcdctl("alarm", "list").stdout == ""
        load.verify(member)
        assert cluster.etcdctl("get", "k", "--print-value-only", endpoint=member).stdout.strip() == "the-right-value"
        time.sleep(2 * INTERVAL + 1)
        member.wait_healthy(1)
        testing.step("kvctl member repair: it serves the data of the others")


if __name__ == "__main__":
    main()
