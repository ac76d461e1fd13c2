"""--initial-cluster-state=auto founds no second cluster, and gives no member without data an old ID.

    tests/conformance/cluster/auto_state.py short|long"""
import json
import os
import random
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import BootCluster, BootMember, ends_with, wait_log
from lib.cluster import clean_environment, wait_until

PATIENCE = 120


class AutoMember(BootMember):
    def wipe(self):
        if self.alive():
            self.kill()
        shutil.rmtree(self.data_dir)

    def has_log(self):
        return os.path.exists(os.path.join(self.data_dir, "member", "wal"))


class AutoCluster(BootCluster):
    """`size` members, of which --initial-cluster lists the first `listed`."""

    def __init__(self, args, listed, size):
        # Without the strict check, a member can join or leave before the others have been connected for 5 seconds.
        super().__init__(args.implementation, 0, args=["--strict-reconfig-check=false"])
        self.members = [AutoMember(self, f"m{i}") for i in range(size)]
        self.kvctl_program = testing.need_helper(args, "kvctl")
        self.list_first(listed)

    def list_first(self, count):
        listed = ",".join(f"{m.name}={m.peer_url}" for m in self.members[:count])
        self.way = ["--initial-cluster", listed, "--initial-cluster-state", "auto"]

    def run(self, members, *words):
        command = [self.kvctl_program, "--endpoints", ",".join(m.endpoint for m in members), *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, env=clean_environment(), check=False)

    def wait_voters(self, members):
        """name -> ID, once exactly these members serve and vote."""
        def voters():
            listed = self.run(members[:1], "member", "list", "--write-out=json")
            found = json.loads(listed.stdout)["members"] if listed.returncode == 0 else []
            ids = {m.get("name"): m["ID"] for m in found if m.get("clientURLs") and not m.get("isLearner")}
            return len(found) == len(members) and set(ids) == {m.name for m in members} and ids

        for member in members:
            member.wait_healthy(PATIENCE)
        ids = wait_until(f"{[m.name for m in members]} vote", voters, PATIENCE, 0.3)
        # A member refuses clients until it has applied its own promotion. The health check is a linearizable read.
        for member in members:
            member.wait_healthy(PATIENCE)
        return ids

    def start_voters(self, members, beside=()):
        for member in members:
            member.start()
        return self.wait_voters([*beside, *members])

    def write(self, member):
        wait_until("a put", lambda: self.run([member], "put", "acknowledged", "yes").returncode == 0, PATIENCE)

    def assert_written(self, members):
        for member in members:
            got = self.run([member], "get", "acknowledged", "--print-value-only")
            assert got.stdout == "yes\n", (member.name, got)

    def leave(self, member):
        wait_until(f"{member.name} leaves", lambda: self.run([member], "member", "leave").returncode == 0, PATIENCE)
        assert member.ended(PATIENCE) == 0, member.log_tail()


def sole_founder(args):
    with AutoCluster(args, 1, 2) as cluster:
        founder, second = cluster.members
        cluster.start_voters([founder])
        cluster.write(founder)
        second.start()
        ends_with(second, "--initial-cluster lists 1 of what would be 2 members", PATIENCE)
        testing.step("a cluster with one founder admits no second member")

        founder.kill()
        cluster.list_first(2)
        cluster.start_voters([founder])
        cluster.start_voters([second], beside=[founder])
        refused = cluster.run([founder, second], "member", "leave")
        assert refused.returncode == 1 and "several members" in refused.stderr, refused
        cluster.wait_voters([founder, second])
        testing.step("it grows once --initial-cluster lists the second; `member leave` refuses two endpoints")

        # The cluster is now like one that kvd 0.2.0 has grown from one founder.
        cluster.list_first(1)
        second.kill()
        second.start()
        wait_log(second, "lists no majority of the members", PATIENCE)
        cluster.leave(founder)
        second.pause()
        founder.start()
        wait_log(founder, "this member has left a cluster", PATIENCE)
        second.resume()
        cluster.wait_voters([second, founder])
        cluster.assert_written([founder])
        testing.step("a founder that has left joins again through its last peers")


def all_founders_wiped(args):
    with AutoCluster(args, 3, 5) as cluster:
        founders, later = cluster.members[:3], cluster.members[3:]
        cluster.start_voters(cluster.members)
        cluster.write(later[0])
        for member in founders:
            member.kill()
        for member in founders:
            member.wipe()
            member.start()
        for member in founders:
            wait_log(member, "reaches no majority of the members", PATIENCE)
            assert not member.has_log()
        testing.step("three wiped founders of five members wait")

        for member in later:
            member.kill()
        later[1].wipe()
        cluster.args.append("--force-new-cluster")
        later[0].start()
        cluster.args.pop()
        cluster.wait_voters([later[0], *founders])
        cluster.assert_written(founders)
        testing.step("they join after --force-new-cluster on a member that has the data")


def founders_left_and_wiped(args):
    with AutoCluster(args, 2, 3) as cluster:
        *founders, later = cluster.members
        cluster.start_voters(cluster.members)
        cluster.write(later)
        for member in founders:
            cluster.leave(member)
            member.wipe()
        cluster.start_voters(founders, beside=[later])
        cluster.assert_written(founders)
        testing.step("founders that have left and lost their volumes join the remaining member")


def peer_with_an_old_view(args):
    with AutoCluster(args, 3, 3) as cluster:
        first, wiped, behind = cluster.members
        cluster.args.append("--initial-election-tick-advance=false")
        cluster.start()
        wait_log(behind, "starting kvd server", PATIENCE)
        behind.kill()
        cluster.write(first)
        wiped.wait_healthy(PATIENCE)
        old_id = wiped.status()["header"]["member_id"]
        first.kill()
        wiped.wipe()
        behind.start()
        wiped.start()
        wait_log(wiped, "reaches no majority of the members", PATIENCE)
        first.start()
        assert cluster.wait_voters(cluster.members)[wiped.name] != old_id
        cluster.assert_written(cluster.members)
        testing.step("a wiped member waits for a new ID, although its only peer has never seen it run")


def crashes_while_founding(args):
    for seed, message in enumerate(["listening for other members", "is not ready|starting local member", "starting local member",
                                    "starting kvd server"] * 2):
        rng = random.Random(seed)
        with AutoCluster(args, 2, 2) as cluster:
            cluster.start()
            victims = rng.sample(cluster.members, 1 + seed // 4)
            wait_log(victims[0], message, PATIENCE)
            time.sleep(rng.random() / 50)
            for member in victims:
                member.kill()
            cluster.start_voters(victims, beside=[m for m in cluster.members if m not in victims])
    testing.step("two founders, of which one or both crash during the founding, still found the cluster")


FORMS = {"short": [sole_founder],
         "long": [all_founders_wiped, founders_left_and_wiped, peer_with_an_old_view, crashes_while_founding]}


def main():
    args = testing.arguments(__doc__, form=list(FORMS))
    for case in FORMS[args.form]:
        case(args)


if __name__ == "__main__":
    main()
