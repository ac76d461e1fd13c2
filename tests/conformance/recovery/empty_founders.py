"""Members without data found no cluster over an archive that has this cluster, with each --initial-cluster-state."""
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until


def start(members):
    for member in members:
        member.start()
    for member in members:
        member.wait_healthy()


def check(args, cluster):
    archive, members = f"{cluster.directory}/archive", cluster.members
    os.mkdir(archive)
    cluster.args = [f"--backup-to=file://{archive}", "--backup-sync-interval=1s", f"--initial-cluster-state={args.state}"]

    def kvutl(*words):
        return subprocess.run([testing.need_helper(args, "kvutl"), *words, f"--from=file://{archive}"], capture_output=True,
                              text=True, timeout=120, check=False)

    def put(key, revision):
        cluster.kvctl("put", key, "data")
        wait_until("the archive", lambda: f"revision {revision} " in kvutl("backup", "verify").stdout, 60, pause=0.5)

    def lose_all():
        for member in members:
            member.kill()
            shutil.rmtree(member.data_dir)

    late = members[2:] if args.state == "new" else []
    start([member for member in members if member not in late])
    put("first", 2)
    start(late)
    put("precious", 3)
    lose_all()
    for member in members:
        member.start()
    wait_until("a refusal", lambda: any(member.process.poll() == 1 for member in members), 60)
    for member in members:
        wait_until("the advice", lambda one=member: "kvutl recover" in one.log(), 60)
        member.process.kill()
        member.ended()
    testing.step("a late founder starts, and empty members name the restore")

    for member in members:
        kvutl("restore", "--in-place", f"--name={member.name}", f"--data-dir={member.data_dir}",
              f"--initial-advertise-peer-urls={member.peer_url}",
              "--initial-cluster=" + ",".join(f"{one.name}={one.peer_url}" for one in members)).check_returncode()
    start(members)
    assert "data" in cluster.kvctl("get", "precious").stdout
    lose_all()
    cluster.args.append("--skip-start-checks=archive")
    start(members)
    assert cluster.kvctl("get", "precious").stdout == ""
    testing.step("the restore brings the data back, and the flag begins anew")


def main():
    args = testing.arguments(__doc__, state=["new", "auto"])
    cluster = Cluster(args.implementation, 3)
    try:
        check(args, cluster)
    finally:
        cluster.close()


main()
