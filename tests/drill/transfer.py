"""A new member gets the files of a database while a bit flips in transit, and sender and receiver are killed. Afterwards it
and the archive are absent for more writes than the memory and --max-wals hold."""
import argparse
import contextlib
import os
import random
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from checked_client import CheckedClient, b64  # noqa: E402
from faulty_member import add_learner  # noqa: E402
from lib import metrics  # noqa: E402
from lib.canary import Canary  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from lib.slow_link import LinkedMember  # noqa: E402
from scene import step  # noqa: E402
from store_model import Model  # noqa: E402

PATIENCE = 120
MB = 1_000_000


def write(client, megabytes):
    for number in range(megabytes):
        client.call("kv/put", key=b64(b"%d" % number), value=b64(random.randbytes(MB)))


@contextlib.contextmanager
def archive_away(member):
    def is_current():
        since = time.monotonic()
        age = "kvd_backup_newest_restorable_age_seconds"
        wait_until("the archive", lambda: metrics.scrape(member)[age].value() < time.monotonic() - since, PATIENCE, pause=0.2)

    archive = os.path.join(member.cluster.directory, "archive")
    os.mkdir(archive)
    member.stop(PATIENCE)
    member.extra_args = [f"--backup-to=file://{archive}", "--backup-sync-interval=1s"]
    member.start()
    member.wait_healthy(PATIENCE)
    is_current()
    os.rename(archive, archive + ".away")
    os.symlink(os.devnull, archive)
    yield
    os.remove(archive)
    os.rename(archive + ".away", archive)
    is_current()
    assert member.log().count("beginning a new timeline") == 1, member.log_tail()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--kills", type=int, default=2, help="of each member")
    args = parser.parse_args()
    megabytes = 40 + 12 * args.kills
    kvd = Implementation("kvd", args.bin_dir)
    # A sanitizer's own memory counts too. With both limits, the log in memory holds less than the data.
    flags = ["--max-wals=1", "--memory-limit=1536MiB" if kvd.has_sanitizer else "--memory-limit=256MiB"]
    with Cluster(kvd, 1, flags) as cluster, LinkedMember(cluster, "new", 10 * MB) as new, \
            Canary(cluster.members, puts=False):  # the drill counts the revisions
        (sender,) = cluster.members
        client = CheckedClient(sender, Model())
        write(client, megabytes)
        learner = add_learner(sender, new, Model())
        cluster.members.append(new)
        new.flip_at = MB
        new.start()
        wait_until("the wrong checksum", lambda: "damaged on its way" in new.log(), PATIENCE)
        wait_until("the progress", lambda: "is sending a snapshot to" in str(client.call("kvd/problems")), PATIENCE)
        before = new.received
        for victim in (new, sender) * args.kills:
            wait_until("the transfer continues", lambda goal=new.received + MB: new.received > goal, PATIENCE, pause=0.005)
            victim.kill()
            victim.start()
            sender.wait_healthy(PATIENCE)
        resumed, new.bytes_per_second = new.received, 1000 * MB
        wait_until("the member has the data", lambda: learner.revision(1) == megabytes + 1, PATIENCE)
        assert new.received - resumed < (megabytes - 1) * MB, "the transfer has started over"
        wait_until("no checkpoint", lambda: not os.listdir(sender.data_dir + "/member/rocksdb/outgoing"), PATIENCE)
        assert "File Deletions" not in sender.log(), "a checkpoint is no cause for a warning"
        step(f"{megabytes} MB arrive with {(new.received - before) // MB} MB after {2 * args.kills} kills")

        new.kill()
        before = new.received
        with archive_away(sender):
            write(client, 140)
        new.start()
        wait_until("the member catches up", lambda: learner.revision(1) == megabytes + 141, PATIENCE)
        assert new.received == before, "it has got another snapshot"
        wait_until("the promotion",
                   lambda: cluster.kvctl("member", "promote", "new", endpoint=sender, check=False).returncode == 0, PATIENCE)
        cluster.wait_equal(PATIENCE)
        step("it catches up from the log on disk, and has the right hash")


if __name__ == "__main__":
    main()
