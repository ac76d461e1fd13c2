"""What a cluster promises does not depend on who leads, nor on other programs. `archive`: members without the target or its key,
and a rollout of the key. `target`: a target that fails for the leader, or for all. `full`: one without space. `etcd`,
`older`: a leader of etcd, or of the last release. `retention`: members with different retentions, and restarts.
`volume`: no inodes or bytes, and systemd's cleaner."""
import contextlib
import fcntl
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import kvd_releases, releases, testing
from lib.cluster import Cluster, Implementation, wait_until

PATIENCE = 40
QUICK = ["--election-timeout=500", "--heartbeat-interval=50", "--leader-priority-delay=1s", "--move-leader-hold=0s"]


def problems(cluster):
    """The exit code of `kvctl status`, and the texts by code."""
    done = cluster.kvctl("status", "-w", "json", check=False)
    found = {}
    for problem in json.loads(done.stdout)["problems"]:
        found[problem["code"]] = found.get(problem["code"], "") + json.dumps(problem)
    return done.returncode, found


def await_status(cluster, exit_code, code=None):
    def shown():
        actual, found = problems(cluster)
        return actual == exit_code and (found.get(code) if code else not found)

    return wait_until(f"the exit code {exit_code} with {code}", shown, PATIENCE, 0.2)


def restart(member, *flags):
    member.stop()
    member.extra_args = list(flags)
    member.start()
    member.wait_healthy()


def move_leader(cluster, member):
    wait_until("a transfer", lambda: cluster.kvctl("move-leader", member.name, check=False).returncode == 0, PATIENCE)


def await_leader(cluster, member):
    wait_until(f"{member.name} leads", lambda: cluster.leader() is member, PATIENCE)


def leader_stays(cluster, seconds):
    term = cluster.leader().status()["raftTerm"]
    time.sleep(seconds)
    assert cluster.leader().status()["raftTerm"] == term


def put(cluster, value):
    return json.loads(cluster.kvctl("put", "key", value, "-w", "json").stdout)["header"]["revision"]


def await_archived(cluster, url, value, *flags):
    revision = put(cluster, value)

    def archived():
        listed = cluster.kvctl("backup", "list", "--from", url, "-w", "json", *flags, check=False)
        return listed.returncode == 0 and any(part["lastRevision"] >= revision for part in json.loads(listed.stdout))

    wait_until(f"{value} is in the archive", archived, PATIENCE, 0.2)


def archive(args, place):
    (place / "archive").mkdir()
    url = f"file://{place}/archive"
    to = [f"--backup-to={url}", "--backup-sync-interval=1s"]
    key, other_key = (f"--backup-encryption-key-file={place / name}" for name in "ab")
    for name in "ab":
        (place / name).write_text(name * 64)
    cluster = Cluster(args.implementation, 3, QUICK)
    first, second, third = cluster.members
    first.extra_args, third.extra_args = to, ["--leader-priority=5"]
    with cluster:
        await_leader(cluster, first)
        move_leader(cluster, second)
        await_archived(cluster, url, "plain")
        leader_stays(cluster, 3)
        assert "none (m1, m2)" in await_status(cluster, 0, "settingsDiffer")
        testing.step("the only member with a target leads, against a priority and move-leader")

        restart(second, *to)
        restart(third, *to, key)
        move_leader(cluster, third)
        await_archived(cluster, url, "still plain")
        restart(first, *to, key)
        restart(second, *to, key)
        await_archived(cluster, url, "secret 1", key)
        await_status(cluster, 0)
        testing.step("the archive is encrypted once all members have the key")

        restart(second, *to)
        restart(third, *to, other_key)
        for member in (second, third):
            move_leader(cluster, member)
            await_archived(cluster, url, f"secret under {member.name}", key)
            assert cluster.leader() is first
        assert "m2" in await_status(cluster, 0, "archiveUnwritable")
        restart(first, *to)
        put(cluster, "secret 2")
        assert "new target" in await_status(cluster, 1, "archiveStopped")
        restart(third, *to, key)
        await_archived(cluster, url, "secret 3", key)
        assert not any(b"secret" in path.read_bytes() for path in place.glob("archive/*/[bl]*"))
        assert len(list(place.glob("archive/*"))) == 2, "one plain timeline, and one with the key"
        testing.step("members without the key write nothing, and the status fails if none has it")

        for member in cluster.members:
            restart(member)
        await_status(cluster, 0)
        testing.step("a rollout removes the archive")

        learner = cluster.spare("m3")
        add = ["member", "add", learner.name, "--read-replica", f"--peer-urls={learner.peer_url}"]
        wait_until("a learner", lambda: cluster.kvctl(*add, check=False).returncode == 0, PATIENCE)
        cluster.members.append(learner)
        learner.joins = ",".join(f"{member.name}={member.peer_url}" for member in cluster.members)
        learner.extra_args = [*to, "--read-replica"]
        learner.start()
        assert "no voter" in await_status(cluster, 1, "archiveStopped")
        testing.step("the status fails if only a read replica has a target")


def target(args, place):
    """Each member reaches the target through a link of its own, as through a mount."""
    (place / "archive").mkdir()
    url = f"file://{place}/archive"
    cluster = Cluster(args.implementation, 3, [*QUICK, "--backup-sync-interval=1s"])
    for member in cluster.members:
        (place / member.name).symlink_to("archive")
        member.extra_args = [f"--backup-to=file://{place / member.name}"]
    preferred = cluster.members[0]
    preferred.extra_args.append("--leader-priority=5")
    with cluster:
        await_leader(cluster, preferred)
        await_archived(cluster, url, "first")
        (place / "archive").rename(place / "away")
        assert "does not exist" in await_status(cluster, 1, "archiveStopped")
        leader_stays(cluster, 2)
        assert cluster.leader() is preferred
        (place / "away").rename(place / "archive")
        await_archived(cluster, url, "second")
        testing.step("a target that fails for all members fails the status, and moves no leadership")
        await_leader(cluster, preferred)
        (place / preferred.name).unlink()
        await_archived(cluster, url, "third")
        leader_stays(cluster, 3)
        assert cluster.leader() is not preferred
        testing.step("a preferred leader that has lost its target hands over")


def full(args, place):
    """The target has space for small files beside its reserve of 256 MiB, but not for the next segment."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=300m", "none", place], check=True)
    url = f"file://{place}"
    with contextlib.ExitStack() as stack:
        stack.callback(subprocess.run, ["umount", "-l", place], check=True)
        flags = [*QUICK, f"--backup-to={url}", "--backup-sync-interval=1s"]
        cluster = stack.enter_context(Cluster(args.implementation, 3, flags))
        await_archived(cluster, url, "first")
        term = cluster.leader().status()["raftTerm"]
        room = os.statvfs(place)
        taken = room.f_bavail * room.f_frsize - (256 << 20) - 60_000
        subprocess.run(["fallocate", "-l", str(taken), place / "other"], check=True)
        put(cluster, "x" * 100_000)
        stopped = await_status(cluster, 1, "archiveStopped")
        assert "no disk space" in await_status(cluster, 1, "archiveUnwritable") and "no disk space" in stopped, stopped
        (place / "other").unlink()
        await_archived(cluster, url, "second")
        await_status(cluster, 0)
        assert cluster.leader().status()["raftTerm"] == term
        testing.step("a full target moves no leadership, and the status has its error")


def etcd(args, place):
    url = f"file://{place}"
    cluster = Cluster(args.implementation, 3, QUICK[:2])
    own, *others = cluster.members
    own.extra_args = [f"--backup-to={url}", "--backup-sync-interval=1s"]
    for member in others:
        member.implementation = Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))
    with cluster:
        for member in others:
            move_leader(cluster, member)
            await_archived(cluster, url, member.name)
            assert cluster.leader() is own
        testing.step("a member with a target takes the leadership from etcd")


def older(args, place):
    url = f"file://{place}"
    to = [f"--backup-to={url}", "--backup-sync-interval=1s"]
    cluster = Cluster(args.implementation, 3, QUICK)
    own, writer, preferred = cluster.members
    writer.implementation = preferred.implementation = kvd_releases.server(kvd_releases.previous())
    own.extra_args, writer.extra_args = to, to
    with cluster:
        move_leader(cluster, writer)
        await_archived(cluster, url, "first")
        leader_stays(cluster, 12)
        assert cluster.leader() is writer
        testing.step("an older leader that writes the archive stays")
        restart(preferred, "--leader-priority=5")
        for leader in writer, own:
            move_leader(cluster, leader)
            leader_stays(cluster, 10)
            assert cluster.leader() is leader
        await_archived(cluster, url, "second")
        testing.step("an older member without a target does not get the leadership by its priority, whichever release leads")
        restart(preferred, "--leader-priority=5", *to)
        await_leader(cluster, preferred)
        await_archived(cluster, url, "third")
        testing.step("with the target it does, and goes on with the archive")


def retention(args, _):
    def has(revision):
        done = cluster.kvctl("get", "key", f"--rev={revision}", check=False)
        assert done.returncode == 0 or "compacted" in done.stderr, done.stderr
        return done.returncode == 0

    cluster = Cluster(args.implementation, 3, QUICK)
    first, second, third = cluster.members
    first.extra_args, second.extra_args = ["--auto-compaction-retention=1s"], ["--auto-compaction-retention=1h"]
    with cluster:
        move_leader(cluster, first)
        oldest = put(cluster, "old")
        put(cluster, "new")
        assert "1h (m1), 1s (m0), none (m2)" in await_status(cluster, 0, "settingsDiffer")
        time.sleep(3)
        assert has(oldest)
        move_leader(cluster, third)
        restart(second)
        wait_until("a compaction", lambda: not has(oldest), PATIENCE)
        assert cluster.leader() is third
        testing.step("the longest retention that is set counts, whoever leads")

    with Cluster(args.implementation, 1, [*QUICK, "--auto-compaction-retention=4s"]) as cluster:
        oldest, written = put(cluster, "old"), time.monotonic()
        put(cluster, "new")
        while has(oldest):
            assert time.monotonic() < written + PATIENCE, "restarts stop the compaction"
            time.sleep(0.5)
            cluster.members[0].kill()
            cluster.members[0].start()
            cluster.members[0].wait_healthy()
        assert time.monotonic() > written + 4
        testing.step("the retention counts through crashes")


def volume(args, place):
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=600m,nr_inodes=500", "none", place], check=True)
    cluster = Cluster(args.implementation, 1)
    member = cluster.members[0]
    member.data_dir = str(place / "data")

    def refuses_writes(cause):
        assert cause in await_status(cluster, 2, "diskFull")
        assert "space exceeded" in cluster.kvctl("put", "a", "b", check=False).stderr
        health = cluster.kvctl("endpoint", "health", check=False)
        assert health.returncode == 1 and cause in health.stderr, health
        cluster.kvctl("del", "key")
        time.sleep(2)
        assert cluster.kvctl("get", "key").stdout == ""
        subprocess.run(["curl", "-sfo", os.devnull, member.client_url + "/livez"], check=True)
        for path in place.glob("other*"):
            path.unlink()
        await_status(cluster, 0)
        cluster.kvctl("endpoint", "health")
        put(cluster, "again")

    with contextlib.ExitStack() as stack:
        stack.callback(subprocess.run, ["umount", "-l", place], check=True)
        stack.enter_context(cluster)
        for directory in (member.data_dir, member.data_dir + "/member"):
            descriptor = os.open(directory, os.O_RDONLY)
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
                raise AssertionError(f"systemd-tmpfiles would clean {directory}")
            os.close(descriptor)
        for number in range(os.statvfs(place).f_favail - 100):
            (place / f"other{number}").touch()
        assert "inodes" in await_status(cluster, 1, "diskNearlyFull")
        put(cluster, "still")
        for number in range(os.statvfs(place).f_favail):
            (place / f"other-last{number}").touch()
        refuses_writes("inodes")
        room = os.statvfs(place)
        subprocess.run(["fallocate", "-l", str(room.f_bavail * room.f_frsize - 100_000_000), place / "other"], check=True)
        refuses_writes("MiB")
        testing.step("a volume without inodes or bytes is full, and `endpoint health` says so")


def main():
    scenes = {scene.__name__: scene for scene in (archive, target, full, etcd, older, retention, volume)}
    args = testing.arguments(__doc__, scene=scenes)
    if args.scene in ("full", "volume"):
        testing.enter_own_network()
    with tempfile.TemporaryDirectory() as place:
        scenes[args.scene](args, pathlib.Path(place))


if __name__ == "__main__":
    main()
