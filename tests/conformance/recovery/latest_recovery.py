"""Single rules of docs/recovery-rules.md, "When two sides meet".

forced: a forced start stops the old members, and a forgotten flag stops none.
retried: a forced start that a quorum has refused does not succeed when that quorum is down.
wiped: a member that has lost its data, and boots first with a forgotten flag, gives way.
removed: `member remove` disarms an abandoned successor, also in a cluster that was recovered before.
retired: a rehearsal on a machine that a recovery has dropped stops nobody, also when it is repeated or forced.
lured: a member without data does not join a rehearsal by itself.
settled: after a recovery at other addresses, a later one admits the new machines, and still no old one.
sandbox: a rehearsal that advertises the address of a member stops nobody, also while that member is down.
clone: the clone of a member starts only after that member has stopped.
moved: a failover on a member that has served at another address stops the old members. One on a clone does not.
beside: founders give way to a listed member that has a store of its own.
"""
import os
import shutil
import sys
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import members, testing
from lib.cluster import Cluster, wait_until
from lib.recoveries import PATIENCE, exits_with, history_of, kvutl, listing, recover, save, start

FORCE = "--force-new-cluster"
MEETING = 3  # seconds; members of two sides that reach each other have judged by then
QUICK = ["--strict-reconfig-check=false"]


def kill(*killed):
    for member in killed:
        member.kill()


def await_report(*reporting):
    def reports(member):
        assert member.alive(), member.log_tail()
        with urllib.request.urlopen(member.client_url + "/metrics", timeout=30) as page:
            return b"\nkvd_cluster_rival_side 1" in page.read()

    for member in reporting:
        wait_until(f"{member.name} reports the other side", lambda at=member: reports(at), PATIENCE, pause=0.5)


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
        for member in old:
            member.start()
        for member in old:
            exits_with(member, "has no revision that the other side lacks")
        testing.step("with other members it is refused, and those stop the old ones without it")

        first.extra_args = []
        start(first)
        kill(first, *heirs)
        first.extra_args = [FORCE]
        start(first)
    testing.step("after an ordinary start, the flag works again")


def retried(args):
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        first.stop()
        first.extra_args = [FORCE]
        first.start()
        exits_with(first, "would split the cluster")
        kill(*others)
        first.start()
        exits_with(first, "left from the previous start")

        first.extra_args = []
        first.start()
        wait_until("its start", lambda: not os.path.exists(f"{first.data_dir}/member/forced"), PATIENCE)
        first.kill()
        first.extra_args = [FORCE]
        start(first)
        others[0].start()
        exits_with(others[0], FORCE)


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
        exits_with(first, "has given way to the cluster")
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
    for has_served in True, False:
        with Cluster(args.implementation, 3) as cluster:
            original, *old = cluster.members
            twin = cluster.members[0] = cluster.spare("twin")
            twin.client_port = original.client_port  # kvctl calls the registered URL
            original.stop()
            shutil.copytree(original.data_dir, twin.data_dir)
            if has_served:
                start(twin)
            kill(*old)
            if not has_served:
                twin.start()
            wait_until("a plan", lambda: cluster.kvctl("failover", "--dry-run", check=False).returncode == 0, PATIENCE, pause=0.5)
            cluster.kvctl("failover", "--yes", "--wait=1s", check=False)
            twin.ended(PATIENCE)
            start(twin)
            for member in old:
                member.start()
            if has_served:
                for member in old:
                    exits_with(member, "has failed over")
            else:
                await_report(twin, *old)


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
        wait_until("the founders lose their quorum", lambda: not all(member.alive() for member in founders), PATIENCE)
        for member in founders:
            assert member.alive() or "has given way to the cluster" in member.log_tail(1), member.log_tail()
        assert cluster.kvctl("get", "precious", "--print-value-only", endpoint=store).stdout == "data\n"


def main():
    scenes = {scene.__name__: scene for scene in (forced, retried, wiped, removed, retired, lured, settled, sandbox, clone,
                                                  moved, beside)}
    args = testing.arguments(__doc__, scene=list(scenes))
    scenes[args.scene](args)


main()
