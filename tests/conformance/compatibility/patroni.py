"""PostgreSQL with Patroni on three members of kvd: three instances fail over when the primary is killed, keep their
primary when the leader of kvd is killed, and fail over again while that is gone."""
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.postgres import TTL, WAIT, database_on


def fail_over(database, value):
    """Kills the primary. The replicas have the last row before."""
    old = database.primary()
    wait_until("the replicas have everything", lambda: database.sql(
        "select bool_and(replay_lsn = pg_current_wal_lsn()) from pg_stat_replication") == "t", WAIT)
    old.kill()
    new = database.primary(not_these=[old.name])
    database.write(value)
    rows = database.sql("select string_agg(v::text, ',' order by v) from t")
    assert rows == ",".join(str(v) for v in range(value + 1)), rows
    testing.step(f"{new.name} has taken over from {old.name}")
    old.start()
    assert database.primary() is new
    testing.step(f"{old.name} is a replica")


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, 3) as cluster, database_on(cluster, args, 3) as database:
        fail_over(database, 1)

        primary = database.primary()
        cluster.leader().kill()
        testing.step(f"{cluster.leader().name} leads kvd now")
        time.sleep(TTL + 5)  # the primary has lost its lock by then, unless it could renew it
        assert database.primary() is primary
        fail_over(database, 2)


if __name__ == "__main__":
    main()
