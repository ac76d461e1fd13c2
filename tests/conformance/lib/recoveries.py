"""What the tests of `kvutl recover` share."""
import os
import subprocess
import urllib.request

from lib import testing
from lib.cluster import Cluster, clean_environment, wait_until

PATIENCE = 90
BARRED = "so this start could cause a split brain"


def kvutl(args, *words):
    return subprocess.run([testing.need_helper(args, "kvutl"), *words], capture_output=True, text=True, timeout=180, check=False)


def recover(args, member, *words, fails=False):
    done = kvutl(args, "recover", f"--data-dir={member.data_dir}", f"--name={member.name}",
                 f"--initial-advertise-peer-urls={member.peer_url}", *words)
    assert done.returncode == int(fails), done
    return done.stderr


def listing(*listed):
    return "--initial-cluster=" + ",".join(f"{member.name}={member.peer_url}" for member in listed)


def history_of(data_dir):
    with open(f"{data_dir}/member/version") as file:
        return next(int(line.split()[1], 16) for line in file if line.startswith("history "))


def start(*members):
    for member in members:
        member.start()
    for member in members:
        member.wait_healthy()


def exits_with(member, text):
    assert member.ended(PATIENCE) == 1 and text in member.log_tail(1), member.log_tail()


def check_foresees(member, text):
    done = subprocess.run([*member.command(), "--check-config"], env=clean_environment(), capture_output=True, text=True,
                          timeout=PATIENCE, check=False)
    assert done.returncode == 1 and text in done.stderr, done.stderr


def await_report(*reporting):
    def reports(member):
        assert member.alive(), member.log_tail()
        with urllib.request.urlopen(member.client_url + "/metrics", timeout=30) as page:
            return b"\nkvd_cluster_rival_side 1" in page.read()

    for member in reporting:
        member.wait_healthy(PATIENCE)
        wait_until(f"{member.name} reports the other side", lambda at=member: reports(at), PATIENCE, pause=0.5)


def save(cluster):
    path = f"{cluster.directory}/backup.db"
    cluster.kvctl("put", "precious", "data")
    cluster.kvctl("snapshot", "save", path)
    return path


def with_archive(args, size):
    cluster = Cluster(args.implementation, size)
    archive = f"{cluster.directory}/archive"
    os.mkdir(archive)
    cluster.args = [f"--backup-to=file://{archive}", "--backup-sync-interval=1s", "--initial-cluster-state=auto"]
    return cluster, archive, f"--from=file://{archive}"


def await_archive(args, member, source):
    revision = member.status()["header"]["revision"]
    wait_until("the archive", lambda: f"revision {revision} " in kvutl(args, "backup", "verify", source).stdout, PATIENCE,
               pause=0.5)
    return revision
