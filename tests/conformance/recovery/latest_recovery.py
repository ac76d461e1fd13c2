"""Single rules of docs/recovery-rules.md, "Split brain".

forced: a forced start stops the old members, and a forgotten flag stops none.
retried: a forced start that a quorum has refused does not succeed when that quorum is down.
crashed: a forced start stops an old member that has crashed just after the forced member's first start.
kept: a flag that an only member keeps asks none of its former addresses. After a restore, it makes no member deny its writes.
wiped: a member that has lost its data, and boots first with a forgotten flag, is reported, and keeps nobody from starting.
barred: a side without a leader does not start beside a recovery that does not know it.
removed: `member remove` disarms an abandoned successor, also in a cluster that was recovered before.
retired: a rehearsal on a machine that a recovery has dropped stops nobody, also when it is repeated or forced.
inherited: nor does one whose source only knows of the cluster's epoch: an archive at an earlier point, or the backup of a copy.
inherited_after_move: the same in a cluster that was recovered on a new machine.
lured: a member without data does not join a rehearsal by itself.
settled: after a recovery at other addresses, a later one admits the new machines, and still no old one.
sandbox: a rehearsal that advertises the address of a member stops nobody, also while that member is down.
clone: the clone of a member starts only after that member has stopped.
moved: `member update` on either side does not let a rehearsal stop production. A new token ends the report.
beside: founders report a listed member that has a store of its own, and go on.
"""
import os
import select
import shutil
import socket
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import members, testing
from lib.cluster import Cluster, wait_until
from lib.recoveries import (BARRED, PATIENCE, await_archive, await_report, check_foresees, exits_with, history_of, kvutl, listing,
                            recover, save, start, with_archive)

FORCE = "--force-new-cluster"
MEETING = 3  # seconds; members of two sides that reach each other have judged by then
QUICK = ["--strict-reconfig-check=false"]


def kill(*killed):
    for member in killed:
        member.kill()


def forced(args):
    with Cluster(args.implementation, 3, QUICK) as cluster:
        first, *old = cluster.members
        cluster.kvctl("put", "key", "value")
        cluster.wait_equal()
        cluster.kvctl("lease", "grant", "600")  # a commit index reaches the disk with the next entry
        revision = cluster.wait_equal()
        kill(*cluster.members)
        first.extra_args = [FORCE]
        start(first)
        history = history_of(first.data_dir)
        first.stop()
        start(first)
        assert history_of(first.data_dir) == history and first.status()["header"]["revision"] == revision
        testing.step("a flag that is left on a member that is alone makes no second recovery")

        cluster.members[1:] = []
        heirs = [cluster.spare(name) for name in ("d", "e")]
        for heir in heirs:
            members.add(cluster, heir)
        cluster.members += old
        kill(first, *heirs)
        first.start()
        exits_with(first, "left from the previous start")
        start(*heirs)
        start(*old)
        await_report(*old, *heirs)
        testing.step("with other members it is refused. Those are at new addresses, so they only report the old ones")

        first.extra_args = []
        start(first)
        for member in old:
            exits_with(member, "has no revision that the other side lacks")
        kill(first, *heirs)
        first.extra_args = [FORCE]
        start(first)
    testing.step("after an ordinary start, the old ones stop, and the flag works again")


def retried(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        cluster.settle()  # only a member whose log shows that `first` has run shuts down for it
        first.stop()
        first.extra_args = [FORCE]
        first.start()
        exits_with(first, "would split the cluster")
        kill(*others)
        check_foresees(first, "left from the previous start")
        first.start()
        exits_with(first, "left from the previous start")

        os.remove(first.log_tail(1).partition("delete the file ")[2].partition(";")[0])
        start(first)
        others[0].start()
        exits_with(others[0], FORCE)


def crashed(args):
    cluster = Cluster(args.implementation, 3)
    old, absent, last = cluster.members
    cluster.members.remove(last)
    with cluster:
        absent.kill()
        cluster.members.append(last)
        start(last)
        # The log of `old` ends with the proof that `last` has run. Its commit index reaches the disk half a second later.
        kill(old, last)
        last.extra_args = [FORCE]
        start(last)
        old.start()
        exits_with(old, FORCE)


def kept(args):
    with Cluster(args.implementation, 3) as cluster:
        first, second, _ = cluster.members
        backup = save(cluster)
        cluster.kvctl("put", "later", "write")
        cluster.settle()
        kill(*cluster.members)
        shutil.rmtree(first.data_dir)
        kvutl(args, "snapshot", "restore", backup, f"--data-dir={first.data_dir}", f"--name={first.name}", listing(first),
              f"--initial-advertise-peer-urls={first.peer_url}", "--bump-revision=100", "--mark-compacted").check_returncode()
        first.extra_args = [FORCE, listing(first)]
        start(first)
        second.start()
        exits_with(second, "cannot tell how many revisions")

    with Cluster(args.implementation, 1, [FORCE]) as cluster:
        member, = cluster.members
        cluster.kvctl("put", "key", "value")
        history = history_of(member.data_dir)
        member.stop()
        with socket.create_server(("127.0.0.1", member.peer_port)) as former:
            member.peer_port = cluster.spare("next").peer_port
            member.extra_args = [listing(member)]
            start(member)
            assert not select.select([former], [], [], 0)[0], "the member has called its former address"
        assert history_of(member.data_dir) == history and member.peer_url in cluster.kvctl("member", "list").stdout
        assert cluster.kvctl("get", "key", "--print-value-only").stdout == "value\n"


def barred(args):
    with Cluster(args.implementation, 3) as cluster:
        first, second, third = everyone = list(cluster.members)
        backup = save(cluster)
        kill(*everyone)
        for member in everyone:
            kvutl(args, "snapshot", "restore", backup, "--in-place", f"--name={member.name}", f"--data-dir={member.data_dir}",
                  f"--initial-advertise-peer-urls={member.peer_url}", listing(*everyone)).check_returncode()
        start(*everyone)
        cluster.kvctl("put", "only", "here")
        cluster.settle()
        kill(*everyone)
        shutil.rmtree(first.data_dir)
        recover(args, first, backup, listing(*everyone))
        start(first)
        for member in second, third:
            member.start()
        for member in second, third:
            exits_with(member, BARRED)
            assert f"{first.endpoint} member recover {member.name}" in member.log_tail(1), member.log_tail(1)

        first.kill()
        start(second, third)
        assert cluster.kvctl("get", "only", "--print-value-only", endpoint=second).stdout == "here\n"
        testing.step("the refusal ends with its cause")

        start(first)
        await_report(*everyone)
        second.kill()
        second.extra_args = ["--skip-start-checks=cluster"]
        start(second)
    testing.step("two sides that run already both go on, and report it")


def wiped(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        cluster.kvctl("put", "precious", "data")
        cluster.settle()
        kill(*cluster.members)
        shutil.rmtree(first.data_dir)
        first.extra_args = [FORCE, listing(first)]
        start(first)
        start(*others)
        await_report(*cluster.members)
        assert cluster.kvctl("get", "precious", "--print-value-only", endpoint=others[0]).stdout == "data\n"


def removed(args):
    with Cluster(args.implementation, 3, QUICK) as cluster:
        first, *others = everyone = list(cluster.members)
        backup = save(cluster)
        kill(*everyone)
        recover(args, first, backup)
        start(first)
        cluster.members[1:] = []
        for member in others:
            shutil.rmtree(member.data_dir)
            members.add(cluster, member)
        ids = cluster.member_ids()
        cluster.settle()
        kill(*everyone)
        recover(args, first, backup)
        start(first)
        first.kill()
        start(*others)
        cluster.kvctl("member", "remove", ids[first.name])
        cluster.settle()
        start(first)
        await_report(*everyone)
        cluster.kvctl("put", "later", "write", endpoint=others[0])


def retired(args):
    with Cluster(args.implementation, 3) as cluster:
        production, former, _ = cluster.members
        backup = save(cluster)
        kill(*cluster.members)
        recover(args, production, backup, listing(*cluster.members))
        start(production)
        backup = save(cluster)
        shutil.rmtree(former.data_dir)
        for is_forced in False, False, True:
            production.kill()
            if is_forced:
                former.extra_args = [FORCE]
            else:
                recover(args, former, backup, listing(*cluster.members))
            start(former)
            start(production)
            await_report(production, former)
            former.kill()


def inherited(args, has_moved=False):
    cluster, _, archive = with_archive(args, 3)
    with cluster:
        production, former, staging = cluster.members

        def recover_production(*source):
            recover(args, production, *source, settings)
            start(production)
            cluster.kvctl("put", "later", "write")
            return await_archive(args, production, archive)

        def rehearse(*source):
            shutil.rmtree(former.data_dir)
            own_backup = f"{cluster.directory}/rehearsal.db"
            for words in source, source, [own_backup]:
                recover(args, former, *words, settings)
                start(former)
                cluster.kvctl("snapshot", "save", own_backup, endpoint=former)
                start(production)
                await_report(production, former)
                kill(former, production)

        cluster.kvctl("put", "precious", "data")
        await_archive(args, production, archive)
        kill(*cluster.members)
        if has_moved:
            production = cluster.spare("new")
            cluster.members.insert(0, production)
        settings = listing(*cluster.members)
        production.extra_args = [settings]
        former.extra_args = staging.extra_args = ["--backup-to=", "--initial-cluster-state=existing"]
        earlier = recover_production(archive)
        production.kill()
        recover_production(archive)
        production.kill()
        rehearse(archive, f"--to-revision={earlier}")
        testing.step("the archive lists an epoch that began after the restored point")

        shutil.rmtree(staging.data_dir)
        shutil.copytree(production.data_dir, staging.data_dir)
        staging.extra_args = [*staging.extra_args, settings, FORCE, "--skip-start-checks=leader"]
        start(staging)
        backup = f"{cluster.directory}/staging.db"
        cluster.kvctl("snapshot", "save", backup, endpoint=staging)
        staging.kill()
        rehearse(backup)
        testing.step("a forced copy has the record of its original")


def inherited_after_move(args):
    inherited(args, has_moved=True)


def lured(args):
    with Cluster(args.implementation, 3, ["--initial-cluster-state=auto"]) as cluster:
        emptied, *others = production = list(cluster.members)
        backup = save(cluster)
        cluster.kvctl("put", "side", "production")
        cluster.settle()
        kill(*production)
        trial = cluster.spare("trial")
        recover(args, trial, backup, listing(*production))
        cluster.members.append(trial)
        start(trial)
        shutil.rmtree(emptied.data_dir)
        emptied.start()
        wait_until("the refusal", lambda: "it was recovered at an address" in emptied.log(), PATIENCE)
        start(*others)
        emptied.wait_healthy(PATIENCE)
        await_report(trial, *others)
        assert cluster.kvctl("get", "side", "--print-value-only", endpoint=others[0]).stdout == "production\n"
        assert list(cluster.member_ids(trial)) == [trial.name]

        kill(*production)
        shutil.rmtree(emptied.data_dir)
        emptied.extra_args = [listing(*production, trial)]
        emptied.start()
        wait_until("its join", lambda: emptied.name in cluster.member_ids(trial), PATIENCE)
    testing.step("it joins once its settings name that side")


def settled(args):
    with Cluster(args.implementation, 3, ["--initial-cluster-state=auto"]) as cluster:
        old = list(cluster.members)
        backup = save(cluster)
        kill(*old)
        *listed, late = new = cluster.members[:0] = [cluster.spare(f"new{number}") for number in range(3)]
        settings = listing(*old, *listed)
        for member in cluster.members:
            member.extra_args = [settings]

        def joins(member):
            start(member)
            wait_until(f"{member.name} serves as a voter", lambda: cluster.kvctl(
                "get", "precious", "--print-value-only", endpoint=member, check=False).stdout == "data\n", PATIENCE)

        recover(args, new[0], backup, settings)
        for member in new:
            joins(member)
        shutil.rmtree(old[0].data_dir)

        def refusals():
            return old[0].log().count("it was recovered at an address")

        def admits_only_new_machines():
            start(late)
            before = refusals()
            old[0].start()
            wait_until("the refusal", lambda: refusals() > before, PATIENCE)
            old[0].kill()
            for member in listed:
                shutil.rmtree(member.data_dir)
                joins(member)

        def restore_on_empty_disk():
            newest = f"{cluster.directory}/newest.db"
            cluster.kvctl("snapshot", "save", newest, endpoint=late)
            kill(*(member for member in new if member.alive()))
            shutil.rmtree(late.data_dir)
            recover(args, late, newest, settings)

        restore_on_empty_disk()
        admits_only_new_machines()
        testing.step("after a restore on a machine that no settings name")
        restore_on_empty_disk()
        start(late)
        restore_on_empty_disk()
        admits_only_new_machines()
        testing.step("after two restores, between which they have not joined")
        kill(*new)
        recover(args, late, backup, settings)
        admits_only_new_machines()
        testing.step("after a restore of the backup from before the move")
        kill(*new)
        late.extra_args.append(FORCE)
        admits_only_new_machines()
    testing.step("after a forced start")


def sandbox(args):
    with Cluster(args.implementation, 3) as cluster:
        production = list(cluster.members)
        backup = save(cluster)
        kill(*production)
        trial = cluster.spare("trial")
        address = f"--initial-advertise-peer-urls={production[0].peer_url}"
        kvutl(args, "recover", backup, f"--data-dir={trial.data_dir}", "--name=m0", address).check_returncode()
        trial.extra_args = ["--name=m0", address]
        cluster.members.append(trial)
        start(trial)
        trial.pause()
        start(*production)
        trial.resume()
        await_report(trial, *production[1:])
        production[0].kill()
        time.sleep(MEETING)
        start(production[0])
        await_report(*production[1:])
        cluster.kvctl("put", "later", "write", endpoint=production[1])


def clone(args):
    with Cluster(args.implementation, 3) as cluster:
        original, twin = cluster.members[0], cluster.spare("twin")
        original.stop()
        shutil.copytree(original.data_dir, twin.data_dir)
        start(original)
        before = cluster.kvctl("member", "list").stdout
        cluster.members.append(twin)
        twin.start()
        exits_with(twin, f"which runs at {original.peer_url}")
        assert cluster.kvctl("member", "list").stdout == before
        original.stop()
        shutil.rmtree(twin.data_dir)
        shutil.copytree(original.data_dir, twin.data_dir)
        start(twin)
    testing.step("a clone is refused, and a member that has moved starts")


def moved(args):
    with Cluster(args.implementation, 3) as cluster:
        first, second, third = production = list(cluster.members)
        ids = cluster.member_ids()
        cluster.settle()
        kill(*production)
        trial = cluster.spare("trial")
        shutil.copytree(first.data_dir, trial.data_dir)
        trial.extra_args = [FORCE, f"--initial-advertise-peer-urls={first.peer_url}", listing(first), f"--name={first.name}"]
        cluster.members.append(trial)
        start(trial)
        cluster.kvctl("member", "update", ids[first.name], f"--peer-urls={trial.peer_url}", endpoint=trial)
        start(second, third)
        await_report(trial, second, third)
        testing.step("the silence of the address with which a rehearsal has begun proves nothing")

        start(first)
        cluster.kvctl("member", "update", ids[third.name], f"--peer-urls={trial.peer_url}", endpoint=first)
        time.sleep(MEETING)
        assert all(member.alive() for member in production)
        cluster.kvctl("member", "update", ids[third.name], f"--peer-urls={third.peer_url}", endpoint=first)
        testing.step("nor does an address that a member has got, and at which it has not run")

        backup = f"{cluster.directory}/trial.db"
        cluster.kvctl("snapshot", "save", backup, endpoint=trial)
        trial.kill()
        trial.extra_args = [listing(trial), "--initial-cluster-token=staging"]
        kvutl(args, "snapshot", "restore", backup, "--in-place", f"--data-dir={trial.data_dir}", f"--name={trial.name}",
              f"--initial-advertise-peer-urls={trial.peer_url}", *trial.extra_args).check_returncode()
        start(trial)
        wait_until("the end of the report", lambda: cluster.kvctl("status", endpoint=first, check=False).returncode == 0,
                   PATIENCE, pause=0.5)
    testing.step("with a new token, it is a cluster of its own")


def beside(args):
    with Cluster(args.implementation, 1) as cluster:
        store, = cluster.members
        cluster.kvctl("put", "precious", "data")
        store.stop()
        founders = [cluster.spare("b"), cluster.spare("c")]
        cluster.members += founders
        for member in cluster.members:
            member.extra_args = [listing(*cluster.members)]
        start(*founders)
        cluster.kvctl("put", "stray", "write")
        cluster.kvctl("put", "stray", "again")

        empty = cluster.spare(store.name)
        empty.peer_port, empty.data_dir = store.peer_port, store.data_dir + "-empty"
        empty.extra_args = [listing(empty)]
        cluster.members.append(empty)
        empty.start()
        exits_with(empty, "with all members in --initial-cluster")
        testing.step("a listed member without data creates no cluster of its own")

        start(store)
        await_report(store, *founders)
        kill(*founders)
        start(*founders)
        assert cluster.kvctl("get", "stray", "--print-value-only", endpoint=founders[0]).stdout == "again\n"
        assert cluster.kvctl("get", "precious", "--print-value-only", endpoint=store).stdout == "data\n"


def main():
    scenes = {scene.__name__: scene for scene in (forced, retried, crashed, kept, wiped, barred, removed, retired, inherited,
                                                  inherited_after_move, lured, settled, sandbox, clone, moved, beside)}
    args = testing.arguments(__doc__, scene=list(scenes))
    scenes[args.scene](args)


main()
