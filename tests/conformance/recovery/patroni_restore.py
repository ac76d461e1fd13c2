"""PostgreSQL takes writes again after a restore of kvd, without a restart of Patroni.

Patroni refuses each response that has the cluster ID that it knows, and a lower Raft term than it has seen.

recover: `kvutl recover FILE` on one machine, which the others join.
in_place: `kvutl snapshot restore --in-place` on each machine.
"""
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment, wait_until
from lib.postgres import WAIT, database_on

# More than a restored cluster has by chance while the test waits.
ELECTIONS = 10


def header(cluster):
    return json.loads(cluster.kvctl("--command-timeout=50s", "get", "key", "-w", "json").stdout)["header"]


def raise_term(cluster, database):
    """Returns when Patroni has seen the new term."""
    goal = header(cluster)["raft_term"] + ELECTIONS
    ids = cluster.member_ids()

    def elect():
        cluster.kvctl("move-leader", ids[cluster.follower().name], check=False)
        return header(cluster)["raft_term"] >= goal

    wait_until(f"term {goal}", elect, WAIT)
    # Patroni publishes the position of the primary's log. Its second write follows the response to the first.
    for row in (1, 2):
        revision = header(cluster)["revision"]
        database.write(row)
        wait_until("a write of Patroni", lambda seen=revision: header(cluster)["revision"] > seen, WAIT, pause=0.5)


def restore(args, cluster, backup):
    def kvutl(member, *words):
        founders = ",".join(f"{one.name}={one.peer_url}" for one in cluster.founders)
        subprocess.run([testing.need_helper(args, "kvutl"), *words, f"--name={member.name}", f"--data-dir={member.data_dir}",
                        f"--initial-advertise-peer-urls={member.peer_url}", f"--initial-cluster={founders}"],
                       env=clean_environment(), timeout=WAIT, check=True)

    for member in cluster.members:
        if args.way == "in_place":
            kvutl(member, "snapshot", "restore", backup, "--in-place")
        elif member is cluster.members[0]:
            kvutl(member, "recover", backup)
        else:
            os.rename(f"{member.data_dir}/member", f"{member.data_dir}/member.broken")
    for member in cluster.members:
        member.start()
    for member in cluster.members:
        member.wait_healthy(WAIT)


def main():
    args = testing.arguments(__doc__, way=["recover", "in_place"])
    with Cluster(args.implementation, 3, ["--initial-cluster-state=auto"]) as cluster, database_on(cluster, args, 1) as database:
        backup = f"{cluster.directory}/backup.db"
        cluster.kvctl("snapshot", "save", backup)
        raise_term(cluster, database)
        before = header(cluster)
        for member in cluster.members:
            member.stop(WAIT)
        # From here on, a write shows that Patroni has accepted the restored cluster.
        wait_until("Patroni demotes PostgreSQL", lambda: os.path.exists(f"{database.instances[0].data}/standby.signal"), WAIT)
        assert database.sql("select 1") is None
        testing.step("PostgreSQL takes no writes while kvd is down")

        restore(args, cluster, backup)
        after = header(cluster)
        assert after["cluster_id"] == before["cluster_id"], "with another cluster ID, Patroni does not compare the terms"
        testing.step(f"kvd serves again; its term was {before['raft_term']}, and is {after['raft_term']}")
        database.write(3)
        assert database.sql("select count(*) from t") == "4"
        testing.step("PostgreSQL takes writes again")


main()
