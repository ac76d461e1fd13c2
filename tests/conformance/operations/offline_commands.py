"""`snapshot restore` and `backup` of etcdctl 3.5, which kvctl has under that name. Flags may stand in any place."""
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment

RESTORES = (
    "snapshot restore backup.db --data-dir snapshot",
    "--data-dir snapshot snapshot restore backup.db",
    "snapshot --data-dir=snapshot restore --skip-hash-check backup.db",
    "--skip-hash-check --name default -w json snapshot restore --data-dir snapshot -- backup.db",
    "--endpoints 127.0.0.1:1 snapshot restore backup.db --data-dir snapshot",
    "snapshot restore backup.db --data-dir snapshot --cacert ca.crt --cert=server.crt --key server.key --debug",
)


def main():
    args = testing.arguments(__doc__)
    testing.need_helper(args, "kvutl")
    with Cluster(args.implementation) as cluster:
        work, member = pathlib.Path(cluster.directory), cluster.members[0]
        (work / "etcdctl").symlink_to(os.path.abspath(testing.need_helper(args, "kvctl")))

        def etcdctl(words, code=0):
            done = subprocess.run(["./etcdctl", *words.split()], cwd=work, env=clean_environment(), capture_output=True,
                                  text=True, timeout=60, check=False)
            assert (done.returncode == 0) == (code == 0), done
            return done

        cluster.kvctl("put", "backup", "a key")
        cluster.kvctl("snapshot", "save", work / "backup.db")
        for words in RESTORES:
            etcdctl(words)
            shutil.rmtree(work / "snapshot" / "member")
        assert "unknown flag: --data-dri" in etcdctl("--data-dri=snapshot snapshot restore backup.db", code=1).stderr
        testing.step("restores")

        for words in (f"backup --data-dir {member.data_dir} --backup-dir list",
                      f"--endpoints {member.endpoint} --backup-dir list backup --data-dir={member.data_dir}"):
            etcdctl(words)
            shutil.rmtree(work / "list" / "member")
        assert "too many arguments" in etcdctl(f"backup --data-dir {member.data_dir} --backup-dir my list", code=1).stderr
        assert not (work / "my").exists()
        testing.step("copies")

        assert etcdctl(f"--endpoints {member.endpoint} --print-value-only get backup").stdout == "a key\n"
        etcdctl(f"--endpoints {member.endpoint} put snapshot restore")
        (work / "archive").mkdir()
        etcdctl(f"backup --from file://{work}/archive list -w json")
        testing.step("other commands with the same words")


if __name__ == "__main__":
    main()
