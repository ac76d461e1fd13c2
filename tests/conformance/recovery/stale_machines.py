"""A machine with stale data, or with none, makes no second cluster and stops no healthy one.

master: a founder that lists only itself is called as a voter. founders: their list has a member of another cluster.
bystander: a cluster calls an unrelated store by mistake.
copy: a restore of one member stops no original, even if its forced start is refused and repeated.
former: a restore on a former machine, and on an unknown history.
unknown: a member that gives no state stops a recovery. staging: a restore does not take another cluster's data unasked.
"""
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import members, testing
from lib.cluster import Cluster, MemberWithFile, wait_until
from lib.recoveries import (BARRED, PATIENCE, await_archive, await_report, check_foresees, exits_with, history_of, kvutl,
                            listing, recover, save, start, with_archive)

MEETING = 4  # seconds; members of two clusters that reach each other have met by then


def wipe(*wiped):
    for member in wiped:
        if member.alive():
            member.kill()
        shutil.rmtree(member.data_dir)


def master(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        cluster.kvctl("put", "object", "x")
        wipe(first)
        first.extra_args = [listing(first)]
        first.start()
        exits_with(first, "member recover " + first.name)
        testing.step("a master without data is refused while the others call it")

        for member in others:
            member.kill()
        shutil.rmtree(first.data_dir, ignore_errors=True)
        start(first)
        for number in range(3):
            cluster.kvctl("put", f"stray/{number}", "x", endpoint=first)
        start(*others)
        await_report(first, *others)
        first.kill()
        cluster.kvctl("put", "later", "x")
        testing.step("one that has booted first keeps nobody from starting, and both sides report it")

        members.until_settled(cluster, "member", "remove", cluster.member_ids()[first.name])
        cluster.settle()
        wipe(first)
        start(first)
        cluster.kvctl("put", "unrelated", "x", endpoint=first)
        assert cluster.kvctl("get", "unrelated", endpoint=others[0]).stdout == ""
    testing.step("an unrelated cluster is founded at the address that they have given up")


def bystander(args):
    with Cluster(args.implementation, 3) as cluster, Cluster(args.implementation, 1) as unrelated:
        store, = unrelated.members
        wipe(store)
        store.name = "unrelated"
        store.extra_args = [listing(store)]
        start(store)
        for number in range(5):
            cluster.kvctl("put", f"object/{number}", "x")
        members.until_settled(cluster, "member", "add", "typo", f"--peer-urls={store.peer_url}")
        time.sleep(MEETING)
        unrelated.kvctl("put", "mine", "x")
        testing.step("a wrong address in `member add` does not stop the store that has it")

        ids = [line.split(",")[0] for line in cluster.kvctl("member", "list").stdout.splitlines() if store.peer_url in line]
        members.until_settled(cluster, "member", "remove", *ids)
        members.until_settled(cluster, "member", "update", cluster.member_ids()[cluster.members[2].name],
                              f"--peer-urls={store.peer_url}")
        time.sleep(MEETING)
        unrelated.kvctl("put", "mine", "y")
        testing.step("nor does one in `member update`")

        store.kill()
        refused = kvutl(args, "take-back", f"--data-dir={store.data_dir}")
        assert refused.returncode != 0 and "has not given way" in refused.stderr, refused
        assert "no data of a member. Check --data-dir" in kvutl(args, "take-back", f"--data-dir={store.data_dir}-typo").stderr
        assert "this command needs --data-dir" in kvutl(args, "take-back").stderr
    testing.step("a member that has not given way takes nothing back")


def founders(args):
    with Cluster(args.implementation, 1) as cluster:
        empty = [cluster.spare("b"), cluster.spare("c")]
        cluster.members += empty
        for member in empty:
            member.extra_args = [listing(*cluster.members)]
            member.start()
        for member in empty:
            exits_with(member, "no empty cluster is founded; to join it: `kvctl")
            member.extra_args.append("--skip-start-checks=bootstrapped")
        start(*empty)


def copy(args):
    cluster = Cluster(args.implementation)
    cluster.found([MemberWithFile(cluster, f"m{i}") for i in range(3)])
    first, *others = originals = list(cluster.members)
    elsewhere = MemberWithFile(cluster, "copy")
    cluster.members.append(elsewhere)
    file, backup = f"{cluster.directory}/cluster.yaml", f"{cluster.directory}/backup.db"
    kvutl(args, "init", *(f"{one.name}={one.endpoint}" for one in originals), f"--output={file}").check_returncode()
    cluster.args = [f"--cluster-file={file}"]

    def run(member, *words):
        def attempt():
            assert member.alive(), member.log_tail()
            done = subprocess.run([testing.need_helper(args, "kvctl"), *cluster.args, f"--endpoints=https://{member.endpoint}",
                                   *words], capture_output=True, text=True, timeout=60, check=False)
            return done.returncode == 0 and done
        return wait_until(" ".join(words), attempt, PATIENCE, pause=0.3).stdout

    def restore(member, *flags):
        kvutl(args, "snapshot", "restore", backup, *cluster.args, f"--data-dir={member.data_dir}", f"--name={member.name}",
              f"--members={member.name}={member.endpoint}", *flags).check_returncode()
        member.start()
        assert run(member, "get", "key", "--print-value-only") == "old\n"

    try:
        for member in originals:
            member.start()
        run(others[0], "put", "key", "old")
        run(others[0], "snapshot", "save", backup)
        run(others[0], "put", "key", "new")
        restore(elsewhere)
        for member in originals:
            member.stop()
        restore(first, "--in-place")
        for member in others:
            member.start()
        for member in others:
            exits_with(member, BARRED)
        first.stop()
        for member in others:
            member.start()
        assert all(run(member, "get", "key", "--print-value-only") == "new\n" for member in others)
        assert run(elsewhere, "get", "key", "--print-value-only") == "old\n"
        testing.step("a copy elsewhere runs beside the original, and one at a member's address bars its start while it runs")

        first.extra_args = ["--force-new-cluster"]
        first.start()
        exits_with(first, "would split the cluster")
        for member in others:
            member.kill()
        check_foresees(first, "left from the previous start")
        first.start()
        exits_with(first, "left from the previous start")
        testing.step("a forced start of that copy, which a quorum has refused, does not succeed when the quorum is down")

        histories = set()
        for flags in ["--skip-start-checks=leader"], []:
            first.extra_args = ["--force-new-cluster", *flags]
            first.start()
            run(first, "put", "key", "forced")
            first.stop()
            histories.add(history_of(first.data_dir))
        assert len(histories) == 1, histories
    finally:
        cluster.close()
    testing.step("once a forced start has succeeded, the member can keep the flag")


def former(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = old = list(cluster.members)
        backup = save(cluster)
        for member in old:
            member.stop()
        for member in old:
            kvutl(args, "snapshot", "restore", backup, "--in-place", f"--name={member.name}", f"--data-dir={member.data_dir}",
                  f"--initial-advertise-peer-urls={member.peer_url}", listing(*old)).check_returncode()
        start(*old)
        for member in others:
            member.stop()
        wipe(first)
        recover(args, first, backup, listing(*old))
        start(first)
        for member in others:
            member.start()
            exits_with(member, BARRED)
        testing.step("a history of its machines that a recovery has not known does not start beside it")

        new = cluster.spare("new")
        cluster.members.append(new)
        backup = save(cluster)
        first.stop()
        recover(args, new, backup, listing(*old))
        start(new)
        assert "has a quorum" in recover(args, first, save(cluster), fails=True)
    testing.step("a recovery on a former machine asks the members of its source")


def unknown(args):
    with Cluster(args.implementation, 3) as cluster:
        first, odd, silent = cluster.members
        backup = save(cluster)
        cluster.settle()
        first.stop()
        silent.pause()
        odd.kill()
        odd.extra_args = ["--peer-auto-tls", f"--listen-peer-urls={odd.peer_url.replace('http', 'https')}"]
        odd.start()
        wait_until("its port", lambda: odd.log().count("serving peer traffic") > 1, PATIENCE)
        assert f"--give-up={odd.peer_url}" in recover(args, first, backup, f"--give-up={silent.name}", fails=True)
        assert f"--give-up={silent.peer_url}" in recover(args, first, backup, f"--give-up={odd.peer_url}", fails=True)
        assert os.listdir(first.data_dir) == ["member"]
        recover(args, first, backup, f"--give-up={silent.name},{odd.peer_url}")
        start(first)
        silent.resume()
        exits_with(silent, "has failed over")


def staging(args):
    cluster, _, source = with_archive(args, 1)
    with cluster:
        production, other = cluster.members[0], cluster.spare("staging")
        cluster.kvctl("put", "precious", "data")
        await_archive(args, production, source)
        production.stop()
        recover(args, other, source, listing(production))
        other.extra_args = [listing(other)]
        cluster.members.append(other)
        start(other)
        cluster.kvctl("put", "precious", "test", endpoint=other)
        await_archive(args, other, source)
        # The two do not run at the same time, because they would meet on loopback.
        other.kill()
        start(production)
        cluster.kvctl("put", "last", "write", endpoint=production)
        wait_until("two writers", lambda: kvutl(args, "backup", "verify", source).returncode != 0, PATIENCE, pause=0.5)
        wipe(production)
        start(other)
        cluster.kvctl("put", "more", "tests", endpoint=other)
        await_archive(args, other, source)
        other.kill()
        refusal = recover(args, production, source, fails=True)
        assert "took no part in that recovery" in refusal, refusal
        recover(args, production, source, "--timeline=" + refusal.rpartition("--timeline ")[2].split()[0])
        start(production)
        assert cluster.kvctl("get", "precious", "--print-value-only", endpoint=production).stdout == "data\n"


def main():
    scenes = {scene.__name__: scene for scene in (master, bystander, founders, copy, former, unknown, staging)}
    args = testing.arguments(__doc__, scene=list(scenes))
    scenes[args.scene](args)


main()
