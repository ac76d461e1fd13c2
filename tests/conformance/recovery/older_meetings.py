"""Meetings in which one side runs kvd 0.8, or has a record that it wrote."""
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import kvd_releases, members, testing
from lib.cluster import Cluster
from lib.recoveries import await_report, exits_with, listing, recover, save, start

OLDER = "0.8.0"


def power_off(cluster):
    for member in cluster.members:
        if member.alive():
            member.kill()


def recover_with(directory, member, backup, founders):
    subprocess.run([os.path.join(directory, "kvutl"), "recover", backup, f"--data-dir={member.data_dir}", f"--name={member.name}",
                    f"--initial-advertise-peer-urls={member.peer_url}", listing(*founders)], check=True, capture_output=True)


def older_record(args, older):
    with Cluster(older, 3) as cluster:
        first, *old = cluster.members
        backup = save(cluster)
        for _ in range(3):
            cluster.kvctl("put", "dropped", "write")
        cluster.settle()
        power_off(cluster)
        recover_with(os.path.dirname(older.binary), first, backup, cluster.members)
        start(first)
        first.kill()
        for member in cluster.members:
            member.implementation = args.implementation
        start(*old)
        start(first)
        for member in old:
            exits_with(member, "has up to 3 revisions that")


def older_members(args, older):
    for is_forced in False, True:
        with Cluster(older, 3) as cluster:
            first, *old = cluster.members
            backup = save(cluster)
            power_off(cluster)
            first.implementation = args.implementation
            if is_forced:
                first.extra_args = ["--force-new-cluster"]
            else:
                recover(args, first, backup)
            start(first)
            for member in old:
                member.start()
            for member in old:
                exits_with(member, "has failed over")


def older_data_at_new_addresses(args, older):
    with Cluster(older, 3) as cluster:
        cluster.kvctl("put", "key", "value")
        cluster.wait_equal()
        power_off(cluster)
        moved = cluster.spare("moved", args.implementation)
        shutil.copytree(cluster.members[0].data_dir, moved.data_dir)
        cluster.members.append(moved)
        moved.extra_args = ["--force-new-cluster", listing(moved)]
        start(moved)
        assert cluster.kvctl("get", "key", "--print-value-only").stdout == "value\n"


def rehearsals(args, older):
    for ours, theirs in (older, args.implementation), (args.implementation, older):
        with Cluster(ours, 3) as cluster:
            production = list(cluster.members)
            backup = save(cluster)
            power_off(cluster)
            spare = cluster.spare("spare", theirs)
            recover_with(os.path.dirname(older.binary) if theirs is older else args.bin_dir, spare, backup, production)
            cluster.members.append(spare)
            start(spare)
            start(*production)
            await_report(*cluster.members)
            cluster.kvctl("put", "later", "write", endpoint=production[0])


def take_backs(args, older):
    for winning, losing in (older, args.implementation), (args.implementation, older):
        with Cluster(winning, 3) as cluster:
            first, second, _ = cluster.members
            backup = save(cluster)
            power_off(cluster)
            first.implementation = losing
            recover_with(os.path.dirname(losing.binary), first, backup, cluster.members)
            start(first)
            second.start()
            exits_with(second, "has failed over")
            power_off(cluster)
            subprocess.run([os.path.join(os.path.dirname(winning.binary), "kvutl"), "take-back", f"--data-dir={second.data_dir}"],
                           check=True, capture_output=True)
            start(second)
            first.start()
            exits_with(first, "has failed over")


def mixed_successors(args, older):
    with Cluster(args.implementation, 3, ["--strict-reconfig-check=false"]) as cluster:
        first, second, third = cluster.members
        backup = save(cluster)
        power_off(cluster)
        recover(args, first, backup)
        start(first)
        cluster.members[1:] = []
        for member in second, third:
            shutil.rmtree(member.data_dir)
            member.implementation = older
            members.add(cluster, member)
        cluster.settle()
        power_off(cluster)
        start(*cluster.members)
        third.kill()
        members.until_settled(cluster, "member", "remove", cluster.member_ids(first)[third.name])
        cluster.members.remove(third)
        cluster.kvctl("put", "later", "write")
        cluster.wait_equal()


def main():
    args = testing.arguments(__doc__)
    kvd_releases.programs(OLDER, "kvd", "kvctl", "kvutl")
    for test in older_record, older_members, older_data_at_new_addresses, rehearsals, take_backs, mixed_successors:
        testing.step(test.__name__)
        test(args, kvd_releases.server(OLDER))


main()
