"""Restores and an export on a volume that cannot rename a directory with an open file, such as an SMB share."""
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment


def main():
    args = testing.arguments(__doc__)
    share = clean_environment() | {"LD_PRELOAD": os.path.abspath(testing.need_helper(args, "libsmb_rename.so"))}

    def kvutl(*words):
        return subprocess.run([testing.need_helper(args, "kvutl"), *words], capture_output=True, text=True, timeout=120,
                              env=share, check=False)

    with Cluster(args.implementation, 1, ["--heartbeat-interval=10", "--election-timeout=100"]) as cluster:
        member, = cluster.members
        place = pathlib.Path(cluster.directory)
        backup = f"{place}/backup.db"
        cluster.kvctl("put", "key", "saved")
        cluster.kvctl("snapshot", "save", backup)
        member.stop()
        done = kvutl("export", member.data_dir, f"--to-etcd={place}/etcd")
        assert done.returncode == 0 and os.listdir(place / "etcd") == ["member"], done
        testing.step("an export works")

        for name, flags in (("inside", []), ("apart", [f"--wal-dir={place}/log"])):
            member.data_dir, member.extra_args = f"{place}/{name}", flags
            restore = ["snapshot", "restore", backup, f"--data-dir={member.data_dir}", f"--name={member.name}", *flags,
                       f"--initial-cluster={member.name}={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}"]
            for more in ([], ["--in-place"]):
                done = kvutl(*restore, *more)
                assert done.returncode == 0 and not list(place.rglob("*unfinished*")), done
                member.start()
                member.wait_healthy()
                assert cluster.kvctl("get", "key", "--print-value-only").stdout == "saved\n"
                cluster.kvctl("put", "key", "later")
                assert "stop it first" in kvutl(*restore, "--in-place").stderr
                member.stop()
            testing.step(f"a restore works, also in place, with the log {name}")


if __name__ == "__main__":
    main()
