"""A member comes back into its cluster: docs/recovery.md.

survivor: a survivor of a failover joins again, although its --wal-dir is a mount point.
aside: `kvutl recover` finds newer writes wherever kvd has set them aside.
unedited: after `member recover`, the member founds no cluster with its old settings.
static: the other members of a static cluster follow the commands that they print.
repeat: `member recover` finishes when it is repeated, but adds no member that was removed on purpose.
obstacles: on a terminal, a refused change names the member in its way.
again: `kvutl recover` needs no more flags when it is repeated.
directory: `member recover` moves neither the data of another member nor a volume.
cancelled: `kvctl failover` says that the quorum has returned.
replace: `member replace` finishes when it is repeated, or refuses. limit: no voter is removed beyond --max-learners.
library: members reuse addresses, and learn who is in their way.
"""
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import members, registry, testing
from lib.cluster import Cluster, free_port, wait_until
from lib.recoveries import PATIENCE, await_archive, exits_with, kvutl, recover, save, start, with_archive

LIBRARY = """
import sys
import kvd
A, B, C, D, E = ALL = sys.argv[1:]
def options(url, patience=90):
    return {"peer_url": url, "join": ALL, "start_timeout": patience, "timeout": 90}
with kvd.Store("a", peer_url=A, timeout=90) as a:
    with kvd.Store("b", **options(B)) as b, kvd.Store("c", **options(C)) as c:
        a["k"] = "v"
        b["k"], c["k"]
    with kvd.Store("c", **options(D)) as c:
        try:
            kvd.Store("e", **options(E, 15))
        except kvd.Error as error:
            assert f"at http://{B} is not connected" in str(error), error
        else:
            sys.exit("a member has joined beside a dead voter")
        with kvd.Store("b", **options(C)) as b:
            assert b["k"] == b"v"
kvd.failover("c", **options(A))
with kvd.Store("c", **options(A)) as c:
    assert c["k"] == b"v"
kvd.Store("single", name="a", peer_url=A).close()
try:
    kvd.Store("single", name="a", cluster={"a": A, "b": B, "c": C})
except kvd.FailedPreconditionError as error:
    assert "has a store of one member" in str(error), error
else:
    sys.exit("a store of one has taken the list of an empty cluster")
"""


def survivor(args):
    testing.enter_own_network()
    cluster = Cluster(args.implementation, 5)
    first, second, *lost = cluster.members
    logs = {member: member.data_dir + "-log" for member in (first, second)}
    try:
        for member, log in logs.items():
            os.mkdir(log)
            subprocess.run(["mount", "--bind", log, log], check=True)
            member.extra_args = [f"--wal-dir={log}"]
        with cluster:
            cluster.kvctl("put", "key", "value")
            cluster.settle()
            for member in lost:
                member.kill()
            wait_until("a plan", lambda: cluster.kvctl("failover", "--dry-run", check=False).returncode == 0, PATIENCE, pause=0.5)
            with members.Walk([testing.need_helper(args, "kvctl"), f"--endpoints={first.endpoint}", "failover", "--yes"]) as walk:
                for _ in logs:
                    last = wait_until("an exit", lambda: next((one for one in logs if not one.alive()), None), PATIENCE)
                    last.start()
                walk.finish()
            assert "value" in cluster.kvctl("get", "key", endpoint=last).stdout
            assert any(name.endswith(".wal") for name in os.listdir(f"{logs[last]}/log.removed"))
    finally:
        for log in logs.values():
            subprocess.run(["umount", "--lazy", log], check=False)
        cluster.close()


def aside(args):
    cluster, archive, source = with_archive(args, 1)
    member = cluster.members[0]
    data, log = member.data_dir, member.data_dir + "-log"
    member.extra_args = [f"--wal-dir={log}"]
    with cluster:
        await_archive(args, member, source)
        os.rename(archive, archive + ".away")
        cluster.kvctl("put", "late", "write")
        member.kill()
        os.rename(archive + ".away", archive)
        os.mkdir(data + ".broken")
        old_member, old_log = f"{data}/member", f"{log}.moved"
        os.rename(log, old_log)
        os.makedirs(f"{log}/log.broken")
        for new_member, new_log in ((f"{data}/member.broken.~1~", f"{log}/log.broken.1"),
                                    (f"{data}.broken/member", f"{log}.broken"),
                                    (f"{data}/member.removed", f"{log}/log.removed")):
            os.rename(old_member, new_member)
            os.rename(old_log, new_log)
            old_member, old_log = new_member, new_log
            assert "writes up to revision 2" in recover(args, member, source, f"--wal-dir={log}", fails=True), new_member


def unedited(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        first.stop()
        command = ["member", "recover", first.name, f"--peer-urls={first.peer_url}", f"--data-dir={first.data_dir}"]
        for moves in (True, False):
            said = cluster.kvctl(*command, "--wait=1ms", check=False).stdout
            assert ("is moved to" in said) == moves and "ETCD_INITIAL_CLUSTER" in said, said
        assert os.path.samefile(f"{first.data_dir}/member.broken", f"{first.data_dir}.broken/member")
        for member in others:
            member.kill()
        first.extra_args = [f"--initial-cluster={first.name}={first.peer_url}"]
        first.start()
        exits_with(first, "no empty cluster is founded")
        start(*others)
        cluster.kvctl("snapshot", "save", f"{cluster.directory}/backup.db", endpoint=others[0])
        restored = kvutl(args, "snapshot", "restore", f"{cluster.directory}/backup.db", f"--data-dir={first.data_dir}")
        assert restored.returncode == 0, f"the link is in the way of a restore: {restored}"
        shutil.rmtree(f"{first.data_dir}/member")
        first.extra_args = []
        members.recover(cluster, first, [testing.need_helper(args, "kvctl"), f"--endpoints={others[0].endpoint}", *command])
        assert os.listdir(first.data_dir) == ["member"] and os.path.exists(f"{first.data_dir}.broken/member/version")


def static(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        backup = save(cluster)
        for member in cluster.members:
            member.stop()
        recover(args, first, backup)
        start(first)
        for member in others:
            member.start()
            exits_with(member, "has no revision that the other side lacks (changes of users and leases make none)")
            command = re.findall(r"`kvctl ([^`]*)`", member.log_tail(1))[-1]
            members.recover(cluster, member, [testing.need_helper(args, "kvctl"), *command.split()])
            assert "data" in cluster.kvctl("get", "precious", endpoint=member).stdout


def await_own_name(member):
    """A member writes that file a little after its start."""
    peers = pathlib.Path(member.data_dir, "member/peers")
    wait_until("its data name it", lambda: peers.exists() and f'"{member.name}"' in peers.read_text(), PATIENCE)


def repeat(args):
    with Cluster(args.implementation, 3) as cluster:
        first, second, third = cluster.members

        def attempt(*words):
            return cluster.kvctl("member", "recover", *words, "--wait=0s", endpoint=first, check=False, timeout=PATIENCE)

        def finish(member, *words):
            members.recover(cluster, member, [testing.need_helper(args, "kvctl"), f"--endpoints={first.endpoint}", "member",
                                              "recover", *words])
            assert f"{member.name}, {member.peer_url}, {member.client_url}, false" in cluster.kvctl("member", "list").stdout

        second.kill()
        shutil.rmtree(second.data_dir)
        assert "did not catch up" in attempt(second.name).stderr
        refused = attempt(second.name)
        assert refused.returncode == 128 and refused.stdout == "", refused
        finish(second, second.name, refused.stderr.split()[-1])
        testing.step("without data, the repetition names the flag that chooses the learner")

        await_own_name(second)
        words = [cluster.member_ids(first)[second.name], f"--data-dir={second.data_dir}"]
        second.kill()
        learner = json.loads(attempt(*words, "-w", "json").stdout)["id"]
        cluster.kvctl("member", "remove", learner, endpoint=first)  # as if the first run had not got that far
        finish(second, *words)
        testing.step("the repetition finds the member in the data that are set aside")

        members.remove(cluster, third)
        refused = attempt(third.name, f"--data-dir={third.data_dir}")
        assert "there is no member" in refused.stderr and os.path.exists(f"{third.data_dir}/member/version"), refused
        assert len(cluster.kvctl("member", "list").stdout.splitlines()) == 2


def obstacles(args):
    with Cluster(args.implementation, 3) as cluster:
        first, second, third = cluster.members
        new, other = cluster.spare("new"), cluster.spare("other")

        def refuses(error, obstacle, *words):
            done = cluster.kvctl("member", *words, endpoint=first, check=False, timeout=PATIENCE)
            assert done.returncode == 1 and done.stderr == f"Error: etcdserver: {error}\n", done
            command = shlex.join([testing.need_helper(args, "kvctl"), f"--endpoints={first.endpoint}", "member", *words])
            shown = subprocess.run(["script", "-qec", command, "/dev/null"], stdin=subprocess.DEVNULL, capture_output=True,
                                   text=True, timeout=PATIENCE, check=False, env={**os.environ, "TERM": "xterm"}).stdout
            assert obstacle.peer_url in shown and first.peer_url not in shown and error in shown, shown

        members.until_settled(cluster, "member", "add", new.name, f"--peer-urls={new.peer_url}", "--learner")
        cluster.settle()
        refuses("too many learner members in cluster", new, "add", other.name, f"--peer-urls={other.peer_url}", "--learner")
        refuses("Peer URLs already exists", second, "update", third.name, f"--peer-urls={second.peer_url}")
        known = len(first.log())
        third.stop()
        wait_until("the loss is known", lambda: "peer became inactive" in first.log()[known:], PATIENCE)
        refuses("unhealthy cluster", third, "remove", second.name)


def directory(args):
    testing.enter_own_network()
    with Cluster(args.implementation, 5) as cluster:
        *_, meant, other = cluster.members
        cluster.settle()
        for member in (meant, other):
            member.stop()
        command = ["member", "recover", meant.name, "--wait=0s"]
        refused = cluster.kvctl(*command, f"--data-dir={other.data_dir}", endpoint=cluster.members[0], check=False)
        assert f"has the data of {other.name}" in refused.stderr and refused.stdout == "", refused
        start(other)

        volume = f"{meant.data_dir}/volume"
        os.mkdir(volume)
        subprocess.run(["mount", "--bind", volume, volume], check=True)
        said = cluster.kvctl(*command, f"--data-dir={meant.data_dir}", endpoint=other, check=False, timeout=PATIENCE).stdout
        subprocess.run(["umount", volume], check=True)
        assert f"is moved to {meant.data_dir}/member.broken" in said, said


def again(args):
    with Cluster(args.implementation, 1, ["--initial-cluster-token=blue"]) as cluster:
        member = cluster.members[0]
        backup = save(cluster)
        member.kill()
        # As after a kill in the member's first second.
        pathlib.Path(member.data_dir, "member/peers").unlink(missing_ok=True)
        command = ["recover", backup, f"--data-dir={member.data_dir}"]
        for _ in range(2):
            done = kvutl(args, *command)
            assert done.returncode == 0 and f"{member.name} is now the only voter" in done.stdout, done
            assert done.stderr.count("added member") == 1, done
        shutil.rmtree(member.data_dir)
        assert "it has no data of a member" in kvutl(args, *command).stderr
        command += [f"--name={member.name}", f"--initial-advertise-peer-urls={member.peer_url}"]
        assert "gets a new ID" in kvutl(args, *command).stderr
        done = kvutl(args, *command, "--initial-cluster-token=blue")
        assert done.returncode == 0 and "gets a new ID" not in done.stderr, done


def cancelled(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        for member in others:
            member.kill()
        wait_until("a plan", lambda: cluster.kvctl("failover", "--dry-run", check=False).returncode == 0, PATIENCE, pause=0.5)
        with members.Walk([testing.need_helper(args, "kvctl"), f"--endpoints={first.endpoint}", "failover", "--yes"]) as walk:
            wait_until("its exit", lambda: not first.alive(), PATIENCE)
            start(*others)
            first.start()
            exits_with(first, "the failover was cancelled")
            start(first)
            said = walk.process.communicate(timeout=PATIENCE)[0]
            assert walk.process.returncode == 1 and "was cancelled" in said, said


def replace(args):
    with Cluster(args.implementation, 3) as cluster:
        dead = cluster.follower()
        new = cluster.spare(dead.name)
        new.data_dir += "-new"
        cluster.settle()
        dead.kill()
        command = ["member", "replace", dead.name, f"--peer-urls={new.peer_url}", "-w", "json"]
        for _ in range(2):
            new.joins = json.loads(cluster.kvctl(*command, "--wait=0s", check=False).stdout)["initialCluster"]
        assert 'no old member "typo", so this run removes none' in cluster.kvctl(
            "member", "replace", "typo", f"--peer-urls={new.peer_url}", "--wait=0s", check=False).stderr
        cluster.members[cluster.members.index(dead)] = new
        new.start()
        wait_until("its start", lambda: new.name in cluster.member_ids(cluster.leader()), PATIENCE)
        cluster.kvctl(*command, endpoint=cluster.leader(), timeout=PATIENCE)
        assert f"{new.client_url}, false" in cluster.kvctl("member", "list").stdout
        before = cluster.member_ids()
        again = cluster.kvctl(*command, check=False)
        assert again.returncode == 128 and "the replacement is complete" in again.stderr, again
        assert "member recover" not in again.stderr and "Warning" not in again.stderr, again
        done = cluster.kvctl("member", "replace", "former", f"--name={new.name}", f"--peer-urls={new.peer_url}", check=False)
        assert done.returncode == 1 and "there is no member" in done.stderr and done.stdout == "", done
        typo = cluster.kvctl("member", "replace", "typo", f"--peer-urls={dead.peer_url}", check=False)
        assert "there is no member" in typo.stderr
        old, voter = (member for member in cluster.members if member is not new)
        done = cluster.kvctl("member", "replace", old.name, f"--name={voter.name}", f"--peer-urls={voter.peer_url}", check=False)
        assert done.returncode != 0 and cluster.member_ids() == before, done
        testing.step("a finished run is repeated without a change, and a voter is no new member")

        fourth = cluster.spare("fourth")
        members.add(cluster, fourth, "--learner")
        words = [f"--name={fourth.name}", f"--peer-urls={fourth.peer_url}"]
        typo = cluster.kvctl("member", "replace", "typo", *words, check=False)
        assert "Nothing has changed" in typo.stderr and f"{fourth.client_url}, true" in cluster.kvctl("member", "list").stdout
        wait_until("its vote", lambda: cluster.kvctl("member", "promote", fourth.name, check=False).returncode == 0, PATIENCE)
        before = cluster.member_ids()
        done = cluster.kvctl("member", "replace", old.name, *words, check=False)
        assert "use `member remove` for the old one" in done.stderr and cluster.member_ids() == before, done
        fifth = cluster.spare("fifth")
        members.until_settled(cluster, "member", "add", fifth.name, "--learner", f"--peer-urls={fifth.peer_url}")
        typo = cluster.kvctl("member", "replace", "typo", f"--peer-urls={fifth.peer_url}", "--wait=0s", check=False)
        assert "Nothing has changed" in typo.stderr, typo
        testing.step("a mistyped name promotes nobody, and a voter is no new member, also among four voters")


def limit(args):
    for allowed in 1, 2:
        cluster = Cluster(args.implementation, 3, [f"--max-learners={allowed}"])
        for member in cluster.members:  # its address for gRPC then has no /metrics
            member.extra_args = [f"--listen-client-http-urls=http://127.0.0.1:{free_port()}"]
            member.start()
        try:
            wait_until("a write", lambda at=cluster: at.kvctl("put", "k", "v", check=False).returncode == 0, PATIENCE)
            members.until_settled(cluster, "member", "add", "spare", "--learner", f"--peer-urls={cluster.spare('s').peer_url}")
            lost = cluster.follower()
            lost.kill()
            done = cluster.kvctl("member", "recover", lost.name, "--wait=0s", check=False)
            assert ("--max-learners" in done.stderr, "added as a learner" in done.stdout) == (allowed == 1, allowed == 2), done
            assert lost.peer_url in cluster.kvctl("member", "list").stdout
        finally:
            cluster.close()


def library(args):
    cluster = Cluster(args.implementation, 0)
    try:
        subprocess.run([sys.executable, "-c", LIBRARY, *(f"127.0.0.1:{free_port()}" for _ in range(5))], cwd=cluster.directory,
                       env=registry.environment_of_tree(args), check=True, timeout=350)
    finally:
        cluster.close()


def main():
    scenes = {scene.__name__: scene for scene in (survivor, aside, unedited, static, repeat, obstacles, directory, again,
                                                   cancelled, replace, limit, library)}
    args = testing.arguments(__doc__, scene=list(scenes))
    scenes[args.scene](args)


main()
