"""No revision comes twice, and no restore takes the data of the wrong cluster. `archive`: a member is restored while the others
run, and then all are restored to an earlier point. `file`: a backup file is restored three times, with the flags that kvutl
names. `trial`: a trial restore runs with the flags of the real member. `wal_dir`: the log has a directory of its own. `empty`: a
member starts without its data, and after an interrupted restore."""
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from recovery.backup import wait_archived
from recovery.mishaps import inside, refuses
from lib import testing
from lib.cluster import Cluster, Member, clean_environment, wait_until
from lib.releases import program


def tool(args, name, *words):
    return subprocess.run([os.path.join(args.bin_dir, name), *words], capture_output=True, text=True, timeout=120,
                          env=clean_environment(), check=False)


def flags_of(member):
    founders = ",".join(f"{m.name}={m.peer_url}" for m in member.cluster.founders)
    return ["--data-dir", member.data_dir, "--name", member.name, "--initial-cluster", founders,
            "--initial-advertise-peer-urls", member.peer_url]


def restore(args, member, *words):
    return tool(args, "kvutl", *words, *flags_of(member))


def restored_revision(done):
    assert done.returncode == 0, done.stderr
    return int(re.search(r'"revision": ?(\d+)', done.stderr.splitlines()[-1]).group(1))


def put(cluster, key, member):
    return json.loads(cluster.kvctl("put", key, "1", "-w", "json", endpoint=member).stdout)["header"]["revision"]


def keys(cluster, member):
    return cluster.kvctl("get", "", "--prefix", "--keys-only", endpoint=member).stdout.split()


def run(members):
    for member in members:
        member.start()
    for member in members:
        member.wait_healthy()


def lose(members):
    for member in members:
        member.kill()
    for member in members:
        shutil.rmtree(member.data_dir)


def archive(args, url):
    with Cluster(args.implementation, 3, ["--backup-to", url, "--backup-sync-interval", "1s"]) as cluster:
        *early, late = cluster.members
        wait_archived(cluster.leader())  # no revision before the first base can be restored
        good = put(cluster, "good", late)
        put(cluster, "bad", late)
        wait_archived(cluster.leader())
        lose(cluster.members)

        newest = ["restore", "--from", url]
        first = {restored_revision(restore(args, member, *newest)) for member in early}
        run(early)
        seen = put(cluster, "first", early[0])
        wait_archived(cluster.leader())
        first.add(restored_revision(restore(args, late, *newest)))
        assert len(first) == 1, first
        run([late])
        assert keys(cluster, late) == ["bad", "first", "good"]
        wait_archived(cluster.leader())
        testing.step("a member that is restored while the others run gets their revision, and joins them")

        lose(cluster.members)
        earlier = [*newest, "--to-revision", str(good)]
        repeating = restore(args, late, *earlier, "--bump-revision=1000000000", "--mark-compacted")
        assert restored_revision(repeating) == good + 1_000_000_000 and "revisions repeat with" in repeating.stderr, repeating
        shutil.rmtree(late.data_dir)
        second = {restored_revision(restore(args, member, *earlier)) for member in cluster.members}
        assert len(second) == 1 and min(second) > seen, (second, seen)
        testing.step("a second restore to an earlier point begins beyond the revisions of the first one")


def file(args, _):
    with Cluster(args.implementation, 1) as cluster:
        member, = cluster.members
        put(cluster, "saved", member)
        backup = os.path.join(cluster.directory, "backup.db")
        cluster.kvctl("snapshot", "save", backup)
        command = ["snapshot", "restore", backup]
        lose([member])
        assert restore(args, member, *command).returncode == 0
        run([member])
        seen = put(cluster, "first", member)
        member.kill()
        os.rename(member.data_dir, member.data_dir + ".old")

        for code in (1, 0):
            told = restore(args, member, *command)
            assert told.returncode == code and os.path.exists(member.data_dir) == (code == 0), told
            flags = re.search(r"--bump-revision=\d+ --mark-compacted", told.stderr).group().split()
            shutil.rmtree(member.data_dir, ignore_errors=True)
            assert restored_revision(restore(args, member, *command, *flags)) > seen
            run([member])
            seen = put(cluster, "again", member)
            assert keys(cluster, member) == ["again", "saved"]
            lose([member])
            shutil.rmtree(member.data_dir + ".old", ignore_errors=True)
        testing.step("with and without the old directory, the flags that kvutl names lead beyond all earlier revisions")


def trial(args, url):
    with Cluster(args.implementation, 1, ["--backup-to", url, "--backup-sync-interval", "1s"]) as cluster:
        real, = cluster.members
        put(cluster, "early", real)
        wait_archived(real)
        twin = Member(cluster, real.name)
        twin.data_dir, twin.log_path = real.data_dir + "-trial", real.log_path + "-trial"
        twin.extra_args = ["--listen-peer-urls", twin.peer_url]
        twin.peer_port = real.peer_port  # the advertised URL gives the cluster ID
        cluster.members = [real, twin]
        assert restore(args, twin, "restore", "--from", url).returncode == 0
        run([twin])
        put(cluster, "trial", twin)
        for member in cluster.members:
            wait_until("a warning", lambda member=member: "with the same cluster ID" in member.log(), 30)
        twin.stop()
        last = put(cluster, "late", real)
        wait_archived(real)

        listing = tool(args, "kvctl", "backup", "list", "--from", url, "-w", "json")
        own, other = json.loads(listing.stdout)
        assert "needs --timeline" in listing.stderr and own["history"] != other["history"], listing
        assert cluster.kvctl("status", endpoint=real).stdout.split()[-1] == own["history"]
        for command in (["restore", "--data-dir", real.data_dir + "-copy"], ["backup", "verify"]):
            asks = tool(args, "kvutl", *command, "--from", url)
            assert asks.returncode == 1 and all(f"--timeline {part['timeline']}" in asks.stderr for part in (own, other)), asks
        chosen = tool(args, "kvutl", "backup", "verify", "--from", url, "--timeline", own["timeline"], "-w", "json")
        assert {"revision": last, "history": own["history"]}.items() <= json.loads(chosen.stdout).items(), chosen
        testing.step("both writers warn, and a restore asks which timeline to take")


def wal_dir(args, _):
    cluster = Cluster(args.implementation, 1)
    member, = cluster.members
    log, backup = member.data_dir + "-wal", os.path.join(cluster.directory, "backup.db")
    member.extra_args = ["--wal-dir", log]
    command = ["snapshot", "restore", backup]
    with cluster:
        put(cluster, "saved", member)
        cluster.kvctl("snapshot", "save", backup)
        put(cluster, "bad", member)
        lose([member])
        assert restore(args, member, *command, "--wal-dir", log + "-other").returncode == 0
        refuses(member, "does not have the log of that restore")
        for utility in (program("3.7", "etcdutl"), testing.need_helper(args, "kvutl")):
            shutil.rmtree(member.data_dir)
            subprocess.run([utility, *command, *flags_of(member)], capture_output=True, env=clean_environment(), check=True)
            refuses(member, "does not have the log of that restore", inside(member, "wal"))
        shutil.rmtree(log)
        refuses(member, "has no log, but", inside(member, "wal"))
        testing.step("the log from before a restore is not replayed")

        shutil.copytree(inside(member, "wal"), log)
        run([member])
        put(cluster, "first", member)
        member.kill()
        run([member])
        assert keys(cluster, member) == ["first", "saved"]
        testing.step("the member runs on a copy of the restored log, also after a crash")

        member.kill()
        for directory in (member.data_dir, log):
            os.rename(directory, directory + ".old")
        shutil.rmtree(os.path.join(member.data_dir + ".old", "member", "wal"))
        again = restore(args, member, *command, "--wal-dir", log)
        assert again.returncode == 1 and "revisions up to" in again.stderr, again
        testing.step("a second restore does not repeat the revisions that only the log has")

        for directory in (member.data_dir, log):
            shutil.rmtree(directory + ".old")
        seed = [*command, "--wal-dir", log, "--seed-cluster"]
        assert restore(args, member, *seed).returncode == 0
        os.rename(log, log + ".unfinished")
        open(inside(member, "unfinished-lock"), "x").close()
        refuses(member, "was interrupted")
        assert restore(args, member, *seed).returncode == 0
        run([member])
        assert keys(cluster, member) == ["saved"]
        testing.step("a restore that was killed before it named its log is repeated")


def empty(args, url):
    with Cluster(args.implementation, 1, ["--backup-to", url, "--backup-sync-interval", "1s"]) as cluster:
        member, = cluster.members
        last = [put(cluster, key, member) for key in "abc"][-1]
        wait_archived(member)
        assert "earlier history" not in tool(args, "kvutl", "backup", "verify", "--from", url).stderr
        lose([member])
        os.makedirs(os.path.join(member.data_dir, "member.unfinished"))
        refuses(member, "was interrupted")
        os.makedirs(os.path.join(member.data_dir, "wal.unfinished"))
        assert restore(args, member, "restore", "--from", url, "--wal-dir", member.data_dir + "/wal").returncode == 0
        testing.step("no empty cluster begins in the place of an interrupted restore")

        shutil.rmtree(member.data_dir)
        refuses(member, "no empty cluster is founded")
        member.extra_args = ["--skip-start-checks=archive"]
        run([member])
        put(cluster, "new", member)
        wait_archived(member)
        lose([member])
        verified = tool(args, "kvutl", "backup", "verify", "--from", url, "--allow-no-hashes")
        for told in (verified, restore(args, member, "restore", "--from", url)):
            assert told.returncode == 0 and "an earlier history has higher revisions" in told.stderr, told
        shutil.rmtree(member.data_dir)
        named = restore(args, member, "restore", "--from", url, *re.search(r"--timeline \S+", told.stderr).group().split())
        assert restored_revision(named) == last + 1_000_000_000 and "earlier history" not in named.stderr, named
        testing.step("verify and restore name the history from before the member began empty")


def main():
    cases = {case.__name__: case for case in (archive, file, trial, wal_dir, empty)}
    args = testing.arguments(__doc__, case=tuple(cases))
    with tempfile.TemporaryDirectory(prefix="kvd-archive-") as place:
        cases[args.case](args, "file://" + place)


if __name__ == "__main__":
    main()
