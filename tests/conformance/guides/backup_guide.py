"""The commands in docs/recovery.md restore three members on each machine, and those in docs/backup.md save a backup."""
import contextlib
import os
import shlex
import signal
import stat
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.cluster import Cluster, clean_environment


def script(path, *lines):
    with open(path, "w") as file:
        file.write("\n".join(["#!/bin/bash", "set -e", *lines]) + "\n")
    os.chmod(path, stat.S_IRWXU)


def main():
    args = testing.arguments(__doc__)
    kvutl = os.path.abspath(testing.need_helper(args, "kvutl"))
    with Cluster(args.implementation, 3) as cluster:
        first, *others = cluster.members
        cluster.etcdctl("put", "precious", "data", endpoint=first)  # a snapshot has only what its member has applied
        cluster.etcdctl("snapshot", "save", os.path.join(cluster.directory, "backup.db"), endpoint=first)
        cluster.etcdctl("put", "precious", "lost")
        # In place of the services on three machines. The page shows the commands for the first of them.
        founders = ",".join(f"{m.name}={m.peer_url}" for m in cluster.members)
        pids = os.path.join(cluster.directory, "pids")
        # The processes stay as zombies, since their parent does not wait for them.
        ended = "until grep -qs '^State:.Z' /proc/{0}/status; do sleep 0.1; done"
        script(os.path.join(cluster.directory, "stop"),
               *(f"kill {m.process.pid}; {ended.format(m.process.pid)}" for m in cluster.members))
        script(os.path.join(cluster.directory, "start"),
               *(f"{kvutl} snapshot restore backup.db --in-place --data-dir {m.data_dir} --name {m.name} "
                 f"--initial-advertise-peer-urls {m.peer_url} --initial-cluster {founders}" for m in others),
               f"cd {os.getcwd()}",  # where the path of kvd begins
               *(f"{shlex.join(m.command())} >> {m.log_path} 2>&1 & echo $! >> {pids}" for m in cluster.members),
               f"until {os.path.dirname(kvutl)}/kvctl --endpoints {cluster.endpoints} endpoint health; do sleep 0.2; done")
        replace = [("systemctl stop kvd", "./stop"), ("systemctl start kvd", "./start"), ("/var/lib/kvd", first.data_dir)]
        for number, member in enumerate(cluster.members, 1):
            replace += [(f"http://10.0.0.{number}:2380", member.peer_url), (f"http://10.0.0.{number}:2379", member.client_url),
                        (f"m{number}=", f"{member.name}=")]
        replace += [("--name m1", f"--name {first.name}")]
        environment = {**clean_environment(), "PATH": os.path.dirname(kvutl) + os.pathsep + os.environ["PATH"]}
        try:
            restore = guide.Page("recovery.md").section("A restore on each machine")
            guide.follow(restore, environment, cluster.directory, replace, at_least=2)
            replace = [("https://10.0.0.1:2379", "…"), ("6, 2, 57 kB", "… kB")]
            guide.follow(guide.Page("backup.md").section("Make backups"), {**environment, "KVCTL_ENDPOINTS": cluster.endpoints},
                         cluster.directory, replace, at_least=2)
            assert cluster.etcdctl("get", "precious").stdout.split() == ["precious", "data"]
            cluster.wait_equal()
        finally:
            if os.path.exists(pids):
                with open(pids) as file:
                    for pid in file.read().split():
                        with contextlib.suppress(ProcessLookupError):
                            os.kill(int(pid), signal.SIGKILL)


if __name__ == "__main__":
    main()
