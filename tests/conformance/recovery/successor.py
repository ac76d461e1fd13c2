"""The rules of `kvutl recover`, one at a time.

quorum: it refuses beside a quorum, and a copy of the cluster stops nobody.
newer: it names the writes that it drops, also if only the log or damaged data have them.
waiting: members without data wait beside it, and a cluster with other founders is not founded over the archive.
learner: a learner that still knows a lost leader is no quorum.
twin: a trial that has the settings of the real member does not silently replace its data.
again: --seed-cluster does not restore one state twice, unless it is told to.
3.7: a member of this release of etcd passes on whom the cluster has superseded.
"""
import glob
import json
import os
import re
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import releases, testing
from lib.cluster import Cluster, wait_until
from lib.recoveries import PATIENCE, await_archive, check_foresees, exits_with, kvutl, recover, save, start, with_archive


def quorum(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        backup = save(cluster)
        assert "stop it first" in recover(args, first, backup, fails=True)
        first.stop()
        assert "has a quorum" in recover(args, first, backup, fails=True)
        assert os.listdir(first.data_dir) == ["member"]

        copy = cluster.spare("copy")
        cluster.members.append(copy)
        recover(args, copy, backup)
        start(copy)
        assert "data" in cluster.kvctl("get", "precious", endpoint=copy).stdout
        testing.step("a quorum refuses the recovery of a member, but not that of a copy")

        for member in others:
            member.stop()
        recover(args, first, backup)
        start(*others)
        first.start()
        exits_with(first, "was cancelled")
        cluster.kvctl("put", "later", "data", endpoint=others[0])
        for member in others:
            member.stop()
        for first.extra_args in (["--force-new-cluster"], []):
            check_foresees(first, "was cancelled")
            first.start()
            exits_with(first, "was cancelled")
        testing.step("a quorum at the first start cancels the recovery for good")

        recover(args, first, backup)
        start(first)
        for member in others:
            member.start()
            exits_with(member, "has failed over")
        assert copy.healthy()
        testing.step("a repeated recovery stops the old members")

        shutil.rmtree(others[0].data_dir)
        others[0].start()
        exits_with(others[0], "no empty cluster is founded")
        first.stop()
        os.rename(f"{others[1].data_dir}/member", f"{others[1].data_dir}/member.broken")
        others[1].start()
        exits_with(others[1], "no empty cluster is founded")
    testing.step("the other founders begin no second cluster")


def newer(args):
    cluster, archive, source = with_archive(args, 1)
    with cluster:
        member = cluster.members[0]
        cluster.kvctl("put", "precious", "data")
        for command, finding in (("put late write", "writes up to revision 3"), ("role add late", "users or roles")):
            kept = await_archive(args, member, source)
            term = member.status()["raftTerm"]
            os.rename(archive, archive + ".away")
            cluster.kvctl(*command.split())
            member.kill()
            os.rename(archive + ".away", archive)
            refusal = recover(args, member, source, fails=True)
            assert finding in refusal and f"--to-revision {kept}" in refusal, refusal
            os.rename(f"{member.data_dir}/member", f"{member.data_dir}/member.broken")
            assert finding in recover(args, member, source, fails=True)
            os.rename(f"{member.data_dir}/member.broken", f"{member.data_dir}/member")
            for _ in range(2):
                said = recover(args, member, source, f"--to-revision={kept}")
                assert f"writes after revision {kept} are dropped" in said and finding in said, said
                assert said.count("added member") == 1 and "opened the store" not in said, said
            start(member)
            assert term < member.status()["raftTerm"] < 2**31
        testing.step("newer local data stop a recovery without a point in time")

        for pattern in ("rocksdb/*/*.sst", "rocksdb/*/MANIFEST*", "wal/*.wal"):
            cluster.kvctl("put", "precious", pattern)
            await_archive(args, member, source)
            member.kill()
            for path in glob.glob(f"{member.data_dir}/member/{pattern}"):
                with open(path, "r+b") as file:
                    file.write(b"damage" * 10)
            assert "cannot be read to their end" in recover(args, member, source)
            start(member)
            assert pattern in cluster.kvctl("get", "precious").stdout
    testing.step("damaged local data do not")


def waiting(args):
    cluster, _, source = with_archive(args, 3)
    with cluster:
        first, second, third = cluster.members
        cluster.kvctl("put", "precious", "data", endpoint=first)
        await_archive(args, first, source)
        for member in cluster.members:
            member.kill()
            shutil.rmtree(member.data_dir)
        third.extra_args = [f"--initial-cluster={third.name}={third.peer_url}"]
        third.start()
        exits_with(third, "no empty cluster is founded")
        third.extra_args = []
        for member in (first, second):
            member.start()
            wait_until("its advice", lambda one=member: "kvutl recover" in one.log(), PATIENCE)
        recover(args, first, source)
        assert first.ended(PATIENCE) == 1
        start(first, third)
        wait_until("the copies", lambda: all("data" in cluster.kvctl("get", "precious", endpoint=member, check=False).stdout
                                             for member in cluster.members), PATIENCE)
        learners = [("member", "add", name, "--learner", f"--peer-urls={cluster.spare(name).peer_url}") for name in "ab"]
        wait_until("a learner", lambda: cluster.kvctl(*learners[0], check=False).returncode == 0, PATIENCE, pause=0.5)
        wait_until("the limit", lambda: "too many learner" in cluster.kvctl(*learners[1], check=False).stderr, PATIENCE,
                   pause=0.5)
        cluster.kvctl("put", "last", "write", endpoint=first)
        await_archive(args, first, source)
        replay = kvutl(args, "restore", source, f"--data-dir={cluster.directory}/replayed").stderr
        assert [words[-1].split("=")[1] in replay for words in learners] == [True, False], replay
    testing.step("a waiting member notices its recovery, and the others join it")


def learner(args):
    with Cluster(args.implementation, 1) as cluster:
        voter, survivor, new = cluster.members[0], cluster.spare("learner"), cluster.spare("new")
        cluster.kvctl("member", "add", survivor.name, f"--peer-urls={survivor.peer_url}", "--learner")
        backup = save(cluster)
        survivor.joins = f"{voter.name}={voter.peer_url},{survivor.name}={survivor.peer_url}"
        cluster.members += [survivor, new]
        survivor.start()
        wait_until("its start", lambda: survivor.name in cluster.member_ids(voter), PATIENCE)
        voter.pause()
        recover(args, new, backup, f"--initial-cluster={survivor.joins}", f"--give-up={voter.name}")
        new.start()
        new.wait_healthy(PATIENCE)
        cluster.kvctl("put", "later", "write", endpoint=new)
        assert survivor.alive(), "a recovery at another address has stopped a member"


def twin(args):
    cluster, _, source = with_archive(args, 1)
    with cluster:
        real, trial = cluster.members[0], cluster.spare("trial")
        same_url = f"--initial-advertise-peer-urls={real.peer_url}"
        recover(args, trial, save(cluster), same_url)
        trial.extra_args = [same_url]
        cluster.members.append(trial)
        start(trial)
        wait_until("both timelines", lambda: "another cluster with the same cluster ID" in real.log(), PATIENCE)
        cluster.kvctl("put", "real", "write", endpoint=real)
        real.stop()
        await_archive(args, trial, source)
        trial.stop()
        timeline = re.search(r"--timeline (\S+)", recover(args, real, source, fails=True))[1]
        recover(args, real, source, f"--timeline={timeline}")
        start(real)
        assert "write" in cluster.kvctl("get", "real").stdout


def again(args):
    cluster, archive, source = with_archive(args, 1)
    with cluster:
        member = cluster.members[0]
        backup = save(cluster)
        await_archive(args, member, source)  # or its first base could be newer than the backup

        def seed(*words):
            return kvutl(args, *words, "--seed-cluster", f"--name={member.name}", f"--data-dir={member.data_dir}",
                         f"--initial-advertise-peer-urls={member.peer_url}", f"--initial-cluster={member.name}={member.peer_url}")

        def write_and_lose_volume():
            cluster.kvctl("put", "later", "write")
            await_archive(args, member, source)
            member.kill()
            shutil.rmtree(member.data_dir)

        commands = [("restore", source, "--to-revision=2"), ("snapshot", "restore", backup, f"--backup-to=file://{archive}")]
        write_and_lose_volume()
        consent = []
        for command in commands:
            seed(*command, *consent).check_returncode()
            start(member)
            write_and_lose_volume()
            for stale in commands:
                refused = seed(*stale, *consent)
                assert refused.returncode == 1 and "was restored before" in refused.stderr, refused
            consent = re.findall(r"--again=\w+", refused.stderr)
        seed("restore", source).check_returncode()
        start(member)
        (later,) = json.loads(cluster.kvctl("get", "later", "-w", "json").stdout)["kvs"]
        assert "write" in cluster.kvctl("get", "later").stdout
        write_and_lose_volume()
        # The last restore had this state too, but as the newest one.
        seed("restore", source, f"--to-revision={later['mod_revision']}").check_returncode()


def replace(cluster, old, new):
    """`old` is the only member."""
    def succeeds(*words):
        wait_until(" ".join(words), lambda: cluster.kvctl(*words, endpoint=old, check=False).returncode == 0, PATIENCE, pause=0.5)

    succeeds("member", "add", new.name, f"--peer-urls={new.peer_url}", "--learner")
    new.joins = f"{old.name}={old.peer_url},{new.name}={new.peer_url}"
    cluster.members.append(new)
    new.start()
    wait_until("its start", lambda: new.name in cluster.member_ids(old), PATIENCE)
    ids = cluster.member_ids(old)
    succeeds("member", "promote", ids[new.name])
    succeeds("move-leader", ids[new.name])
    wait_until("the removal", lambda: cluster.kvctl("member", "remove", ids[old.name], endpoint=new, check=False).returncode == 0,
               PATIENCE, pause=0.5)
    old.ended(PATIENCE)


def relay(args):
    other = releases.released_etcd(args.scene)
    cluster = Cluster(args.implementation, 3)
    first, *old = cluster.members
    with cluster:
        backup = save(cluster)
        for member in cluster.members:
            member.kill()
        recover(args, first, backup)
        start(first)
        between, last = cluster.spare("between", other), cluster.spare("last")
        last.peer_port = first.peer_port  # where the old members call
        replace(cluster, first, between)
        replace(cluster, between, last)
        for member in old:
            member.start()
        for member in old:
            exits_with(member, f"has failed over to the member at {last.peer_url}")
        assert "data" in cluster.kvctl("get", "precious", endpoint=last).stdout
    testing.step("a member that has never met the successor stops the old majority")


def main():
    scenes = {"quorum": quorum, "newer": newer, "waiting": waiting, "learner": learner, "twin": twin, "again": again,
              "3.7": relay}
    args = testing.arguments(__doc__, scene=list(scenes))
    scenes[args.scene](args)


main()
