"""--leader-priority under writers of etcd's Go client. `short` has a delay of 1 s. `long` has the default times: the preferred
member is killed 20 times in a minute, and whenever it leads; and members of etcd 3.5 and 3.7 run beside it."""
import os
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import go_writers, metrics, releases, testing
from lib.calls import call
from lib.cluster import Cluster, clean_environment, wait_until

PREFERRED = "--leader-priority=10"
MOVING = "moving the leadership to a stable member with a higher priority"
# A machine that stalls makes the preferred member unstable, and the waits grow.
PATIENCE = 180


def metric(member, name):
    return metrics.scrape(member)[name].value()


def leads(member):
    try:
        return metric(member, "etcd_server_is_leader") == 1
    except OSError:
        return False


def await_leader(member, timeout=PATIENCE):
    wait_until(f"{member.name} leads", lambda: leads(member), timeout, pause=0.2)


def transfers(cluster):
    return sum(member.log().count(MOVING) for member in cluster.members)


def move(cluster, target, run=None):
    """Returns the output of move-leader. Repeats it if the leadership moves meanwhile."""
    run, identity = run or cluster.kvctl, cluster.member_ids()[target.name]

    def attempt():
        done = run("move-leader", identity, endpoint=cluster.leader(), check=False)
        return done.returncode == 0 and done.stdout

    return wait_until(f"the leadership moves to {target.name}", attempt, PATIENCE)


def bad_flags(kvd):
    for flag, text in (("--leader-priority=-1", "leader-priority"), ("--leader-priority=4294967296", "leader-priority"),
                       ("--leader-priority-delay=0s", "between 1s and 1h"), ("--move-leader-hold=-1s", "must be 0 or")):
        done = subprocess.run([kvd, "--check-config", flag], capture_output=True, text=True, timeout=60,
                              env=clean_environment(), check=False)
        assert done.returncode != 0 and text in done.stdout + done.stderr, (flag, done)
    testing.step("wrong values of the flags are refused")


def moves_and_holds(args, program):
    # With this election timeout, a machine that stalls causes no election, which could fail writes.
    cluster = Cluster(args.implementation, 3, ["--leader-priority-delay=1s", "--election-timeout=5000"])
    preferred, brief, lasting = cluster.members
    preferred.extra_args = [PREFERRED, "--move-leader-hold=3s"]
    brief.extra_args = lasting.extra_args = ["--move-leader-hold=1h"]

    def held_briefly():
        """The time before a move whose hold was confirmed. Only the preferred member is asked: the others hold for long."""
        await_leader(preferred)
        start = time.monotonic()
        output = cluster.kvctl("move-leader", brief.name, endpoint=preferred, check=False).stdout
        return output.endswith("\nLeader priorities will not move it for 3s\n") and start

    def held_for_long():
        """The first move may come from the preferred member. The next one, to the leader itself, has its time."""
        done = cluster.etcdctl("move-leader", cluster.member_ids()[lasting.name], check=False)
        assert done.returncode != 0 or done.stdout.count("\n") == 1, done
        return metric(lasting, "kvd_leader_hold_seconds") > 3000

    def status_has_both():
        status = cluster.kvctl("status", check=False).stdout
        return "\nLeader priorities: m0=10\n" in status and "do not move the leadership for another 5" in status

    with cluster, go_writers.GoWriters(program, cluster.members, 4) as writers:
        moved = wait_until("move-leader prints its hold", held_briefly, PATIENCE)
        await_leader(preferred)
        assert time.monotonic() - moved >= 3 and MOVING in brief.log()
        assert metric(brief, "kvd_leader_priority_transfers_total") >= 1
        wait_until("the wait has grown", lambda: metric(brief, "kvd_leader_priority_wait_seconds") >= 2, PATIENCE)
        assert metric(preferred, "kvd_leader_priority") == 10
        testing.step("the leadership returns to the preferred member after the time that move-leader has printed")

        wait_until("the leader holds for long", held_for_long, PATIENCE, pause=0.2)
        before = transfers(cluster)
        assert preferred.stop(60) == -signal.SIGTERM
        preferred.start()
        preferred.wait_healthy()
        wait_until("the preferred member is fit", lambda: metric(preferred, "kvd_leader_priority_fit"), PATIENCE)
        time.sleep(3)  # longer than the wait; a stall only makes the check weaker
        assert transfers(cluster) == before
        wait_until("kvctl status shows the priority and the hold", status_has_both, PATIENCE)
        testing.step("etcdctl's move-leader holds too, across a restart of the preferred member")

        assert lasting.stop(60) == -signal.SIGTERM
        await_leader(preferred)
        writers.await_writes(50)
        testing.step(f"the hold ends when the leader stops; none of {writers.finish()} writes has failed")


def unstable_minute(cluster, preferred, await_kill):
    before, start, kills = transfers(cluster), time.monotonic(), 0
    while await_kill(start, kills):
        preferred.kill()
        preferred.start()
        kills += 1
        stable = time.monotonic()
    voluntary = transfers(cluster) - before
    assert voluntary <= 3, voluntary
    await_leader(preferred)
    took = time.monotonic() - stable
    assert took <= 30, took
    testing.step(f"{kills} kills in a minute: {voluntary} voluntary changes; it leads {took:.1f} s after its last start")


def every_three_seconds(start, kills):
    time.sleep(max(0, start + 3 * kills - time.monotonic()))
    return kills < 20


def unstable(args):
    for whenever_it_leads in (False, True):
        cluster = Cluster(args.implementation, 3)
        preferred = cluster.members[0]
        preferred.extra_args = [PREFERRED]

        def once_it_leads(start, _kills, member=preferred):
            wait_until("the minute ends", lambda: leads(member) or time.monotonic() > start + 60, 120, pause=0.2)
            return time.monotonic() < start + 60

        with cluster:
            await_leader(preferred)
            unstable_minute(cluster, preferred, once_it_leads if whenever_it_leads else every_three_seconds)
            cluster.kvctl("put", "key", "value")
            cluster.wait_equal()


def grant(member):
    """A write without a revision, which the writers' watch would miss."""
    status, response = call(member, "lease/grant", {"TTL": 600})
    assert status == 200, response
    return True


def beside(args, program, name, other):
    cluster = Cluster(args.implementation, 3)
    preferred, plain, foreign = cluster.members
    foreign.implementation = other
    plain.extra_args = ["--leader-priority-delay=1s", "--move-leader-hold=6s"]
    preferred.extra_args = [*plain.extra_args, PREFERRED]
    with cluster:
        reason = "the leader is etcd"
        assert "priorities" not in move(cluster, foreign)
        wait_until("kvctl says why", lambda: reason in cluster.kvctl("status", check=False).stdout, PATIENCE)
        term = foreign.status()["raftTerm"]
        time.sleep(4)
        assert foreign.status()["raftTerm"] == term
        start = time.monotonic()
        move(cluster, plain, cluster.etcdctl)
        # During any election, etcd refuses the writers' calls that ask for a leader. So it gets other writes.
        with go_writers.GoWriters(program, [preferred, plain], 4) as writers:
            wait_until("the preferred member leads", lambda: grant(foreign) and leads(preferred), PATIENCE, pause=0)
            assert time.monotonic() - start >= 5, "the move has not held"
            writers.await_writes(50)
            writes = writers.finish()
        cluster.wait_equal()
    testing.step(f"{name} keeps the leadership, its move-leader holds, and a transfer beside it fails none of {writes} writes")


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    testing.need_helper(args, "kvctl")
    program = go_writers.build(args)
    if args.length == "short":
        bad_flags(args.implementation.binary)
        moves_and_holds(args, program)
        return
    for release in ("3.5", "3.7"):
        beside(args, program, f"etcd {release}", releases.released_etcd(release))
    unstable(args)


if __name__ == "__main__":
    main()
