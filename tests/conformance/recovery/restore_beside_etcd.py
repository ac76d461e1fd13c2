"""The backup of an etcd cluster is restored as kvd on some of its machines, while the others keep etcd and their old data.

etcd does not tell its history, so kvd has to find it out. No member may serve a mixture of the two histories.
"""
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import releases, testing
from lib.cluster import Cluster, Implementation, clean_environment, wait_until


def restore(tool, backup, member, implementation):
    shutil.rmtree(member.data_dir)
    founders = ",".join(f"{m.name}={m.peer_url}" for m in member.cluster.founders)
    subprocess.run([tool, "snapshot", "restore", backup, "--data-dir", member.data_dir, "--name", member.name,
                    "--initial-cluster", founders, "--initial-advertise-peer-urls", member.peer_url,
                    "--bump-revision=1000", "--mark-compacted"],
                   check=True, capture_output=True, timeout=60, env=clean_environment())
    member.implementation = implementation


def keys(member):
    """By a linearizable read; None if the member does not serve."""
    result = member.cluster.etcdctl("--command-timeout=2s", "get", "", "--prefix", "--keys-only", endpoint=member, check=False)
    return result.stdout.split() if result.returncode == 0 else None


def main():
    args = testing.arguments(__doc__)
    kvutl, etcdutl = os.path.join(args.bin_dir, "kvutl"), releases.program("3.7", "etcdutl", build=False)
    kvd, etcd = args.implementation, Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))
    with Cluster(etcd, 3) as cluster:
        a, b, c = cluster.members
        backup = os.path.join(cluster.directory, "backup.db")
        cluster.etcdctl("put", "in-the-backup", "v", endpoint=a)
        cluster.etcdctl("snapshot", "save", backup, endpoint=a)
        cluster.etcdctl("put", "old", "v", endpoint=c)

        a.kill()
        restore(kvutl, backup, a, kvd)
        a.start()
        assert a.ended() == 1 and "member recover" in a.log_tail(1), a.log_tail()
        wait_until("the members of etcd go on", lambda: keys(b) == ["in-the-backup", "old"], 30)
        testing.step("a member that was restored alone exits, and names the command that recovers it")

        b.kill()
        c.kill()
        for member in (a, b):
            restore(kvutl, backup, member, kvd)
            member.start()
        b.wait_healthy()
        a.wait_healthy()
        for i in range(12):
            cluster.etcdctl("put", f"new-{i:02}", "v", endpoint=a)
        restored = keys(a)
        logged = len(a.log())
        c.start()
        wait_until("the old member is refused", lambda: "refusing a member of another history" in a.log()[logged:], 30)
        time.sleep(2)
        assert keys(c) is None, "the member with the old data serves"
        assert keys(a) == keys(b) == restored and "old" not in restored
        testing.step("a member of etcd that has missed the restore is refused")

        c.kill()
        restore(etcdutl, backup, c, etcd)
        c.start()
        wait_until("the restored member of etcd serves", lambda: keys(c) == restored, 60)
        cluster.wait_equal()
        c.stop()
        c.implementation = kvd
        c.start()
        c.wait_healthy()
        cluster.wait_equal()
        testing.step("it takes part after a restore with etcdutl, and after kvd has taken over its data directory")


if __name__ == "__main__":
    main()
