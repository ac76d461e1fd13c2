"""The comparison of digests and the scrub.

short  no false alarm for some seconds; a member with a changed value goes out of service, and returns once its data agree or
       the operator has repaired it; two members that differ both serve and report it; the scrub finds damage in the log and the
       database; the alerts for all these
long   no false alarm under load with compactions, leases, users, restarts and snapshots, for --seconds (300)
etcd   the same with a fourth member of etcd 3.7, which leads in every second round"""
import argparse
import collections
import glob
import itertools
import json
import os
import pathlib
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import metrics, releases, testing
from lib.cluster import Cluster, wait_until
from lib.load import Load

ALERTS = os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml")
LOG_FLAGS = ("--snapshot-count", "1000", "--snapshot-catchup-entries", "200")
OFTEN = ["--digest-check-interval", "250ms", "--scrub-interval", "500ms", "--scrub-rate", "64MiB"]
LARGE = "x" * 20_000


def metric(member, name):
    return metrics.scrape(member)[name].value()


def expect_alerts(member, *names):
    """Prometheus evaluates the rules as if the member's present metrics stayed for three hours."""
    page = metrics.scrape(member)
    series = {name: f"{family.value()}+0x180" for name, family in page.items() if name.startswith(("kvd_digest", "kvd_scrub"))}
    if page["kvd_scrub_last_complete_timestamp_seconds"].value() > 0:
        series["kvd_scrub_last_complete_timestamp_seconds"] = "0+60x180"  # the clock of such a test starts at 0
    expect_alerts_of(series, member.cluster.directory, *names)


def expect_alerts_of(series, place, *names):
    test = {"rule_files": [ALERTS], "evaluation_interval": "10m", "tests": [{
        "interval": "1m",
        "input_series": [{"series": name + '{job="kvd",instance="a"}', "values": values} for name, values in series.items()],
        "promql_expr_test": [{
            "expr": 'group by (alertname) (ALERTS{alertstate="firing",alertname!="KvdNoMembers"})', "eval_time": "180m",
            "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in names]}]}]}
    path = os.path.join(place, "alert-test.json")
    with open(path, "w") as file:
        json.dump(test, file)
    result = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == 0, result.stdout + result.stderr


class Soak:
    """Rounds of everything that takes members to the same state by different paths."""

    def __init__(self, cluster, load, with_snapshots):
        self.cluster, self.load, self.with_snapshots = cluster, load, with_snapshots
        self.kvds = [member for member in cluster.members if member.implementation.name == "kvd"]
        self.counts = collections.Counter()

    def run(self, seconds):
        end = time.monotonic() + seconds
        self.load.run()
        for number in itertools.count():
            self.round(number)
            if time.monotonic() >= end:
                break
        self.load.stop()
        self.cluster.wait_equal()
        self.all_compare()
        for member in self.kvds:
            wait_until(f"{member.name} completes a scrub", lambda m=member: metric(m, "kvd_scrub_passes_total") > 0, 600)
            self.count(member)
            for text in ("digest of a member differs", "full comparison", "is fenced", "the scrub has found", "scrub cannot"):
                assert text not in member.log(), f"{member.name}: {text}"
        assert self.cluster.etcdctl("alarm", "list").stdout == ""
        assert self.counts["snapshots"] > 0 or not self.with_snapshots, self.counts
        testing.step(f"no false alarm: {dict(self.counts)}")

    def round(self, number):
        cluster = self.cluster
        if len(self.kvds) < len(cluster.members):
            self.lead(cluster.members[-1] if number % 2 == 0 else self.kvds[number % 3])
        lease = cluster.etcdctl("lease", "grant", str(2 + number % 5 * 30)).stdout.split()[1]
        cluster.etcdctl("put", f"leased{number % 7}", "v", "--lease", lease, check=False)  # the lease may have expired
        cluster.etcdctl("put", f"large{number % 5}", LARGE + str(number))
        cluster.etcdctl("role", "add", f"role{number}")
        cluster.etcdctl("role", "grant-permission", f"role{number}", "read", "a", "b")
        cluster.etcdctl("user", "add", f"user{number}:secret")
        cluster.etcdctl("user", "grant-role", f"user{number}", f"role{number}")
        if number % 3 == 2:
            cluster.etcdctl("role", "delete", f"role{number - 1}")
        member = self.kvds[number % 3]
        self.count(member)
        if number % 4 < 2:
            member.kill()
        else:
            member.stop()
        seen = len(member.log())
        revision = cluster.leader().status()["header"]["revision"]
        if self.with_snapshots and number % 5 < 2:
            self.load.count(3000)
            self.load.run()
        # Keeps the size of the database within its quota.
        cluster.etcdctl("--command-timeout=60s", "del", "--prefix", "load", endpoint=cluster.leader(), timeout=70)
        cluster.etcdctl("compaction", str(revision), endpoint=cluster.leader())
        member.start()
        member.wait_healthy(180)
        self.all_compare()
        self.counts.update(rounds=1, snapshots="applied snapshot" in member.log()[seen:])

    def lead(self, member):
        leader = self.cluster.leader()
        if leader is not member:
            self.cluster.etcdctl("move-leader", f"{member.status()['header']['member_id']:x}", endpoint=leader, check=False)

    def all_compare(self):
        """Each member agrees with both other members of kvd, in a comparison that ends from now on."""
        since = time.time()
        for member in self.kvds:
            wait_until(f"{member.name} compares its digest",
                       lambda m=member: metric(m, "kvd_digest_last_complete_timestamp_seconds") > since
                       and metric(m, "kvd_digest_compared_peers") == 2, 120, pause=0.2)

    def count(self, member):
        page = metrics.scrape(member)
        for name in ("digest_differences", "digest_full_comparisons", "scrub_damaged_log_segments", "scrub_errors"):
            assert page[f"kvd_{name}_total"].value() == 0, f"{member.name}: {name}"
        self.counts.update(comparisons=int(page["kvd_digest_comparisons_total"].value()),
                           scrubs=int(page["kvd_scrub_passes_total"].value()))


def change(program, member, old, new):
    assert int(subprocess.run([program, member.data_dir, old, new], check=True, capture_output=True).stdout) > 0


def minority_stops(cluster, program):
    cluster.etcdctl("put", "k", "the-right-value")
    cluster.wait_equal()
    member = cluster.follower()
    other = next(m for m in cluster.members if m is not member)
    identity = member.status()["header"]["member_id"]
    member.stop()
    change(program, member, "the-right-value", "the-wrong-value")
    for left_by_0_3 in (False, False, True):
        if left_by_0_3:
            folder = pathlib.Path(member.data_dir, "member")
            (folder / "repair").write_text(f"cause differs\ndatabase {(folder / 'rocksdb/ACTIVE').read_text()}\nfallbacks 0\n")
        seen = len(member.log())
        member.start()
        wait_until("the verdict", lambda at=seen: "differ from those of the majority" in member.log()[at:], 60)
        wait_until("it leaves", lambda: metric(member, "kvd_server_out_of_service") == 1, 60)
        wait_until("its fence", lambda: not member.healthy() and f"memberID:{identity} alarm:CORRUPT " in cluster.kvctl(
            "endpoint", "status", "-w", "json", endpoint=member, check=False).stdout, 60)
        cluster.etcdctl("endpoint", "health", endpoint=other)
        cluster.etcdctl("put", "after", "1", endpoint=other)
        refused = cluster.kvctl("--command-timeout=2s", "get", "k", "--consistency=s", endpoint=member, check=False)
        assert "out of service" in refused.stderr, refused
        member.stop()
    assert "ready to serve client requests" in member.log() and "ready to serve client requests" not in member.log()[seen:]
    testing.step("a member with a changed value leaves, keeps its database, and does not serve after a restart")
    change(program, member, "the-wrong-value", "the-right-value")
    member.start()
    member.wait_healthy()
    wait_until("the fence ends", lambda: "revoking its fence" in member.log(), 30)
    testing.step("with the right value it serves again, and its fence ends")


def nobody_is_singled_out(cluster, program):
    """The third member takes no part, like one of etcd."""
    changed, right, silent = cluster.members
    silent.stop()
    silent.extra_args += ["--digest-check-interval", "0"]
    silent.start()
    silent.wait_healthy()
    changed.stop()
    change(program, changed, "the-right-value", "the-wrong-value")
    changed.start()
    changed.wait_healthy()
    for member in (changed, right):
        wait_until(f"{member.name} reports the dispute", lambda m=member: metric(m, "kvd_digest_disputed") == 1, 60)
        wait_until("a line in the log", lambda m=member: "no majority agrees" in m.log(), 10)
        cluster.etcdctl("put", "after", "2", endpoint=member)
    expect_alerts(right, "KvdMembersDiffer")
    status = cluster.kvctl("status", check=False)
    assert status.returncode == 1 and "no majority agrees" in status.stdout, status
    diff = cluster.kvctl("member", "diff", check=False)
    assert diff.returncode == 1 and diff.stdout.startswith(f'"k"\n  {changed.name}: value 1 '), diff
    (key,) = json.loads(cluster.kvctl("member", "diff", "-w", "json", check=False).stdout)["keys"]
    assert key["key"] == "k" and {version["valueNumber"] for version in key["versions"]} == {1, 2}, key
    backup = os.path.join(cluster.directory, "disputed.db")
    refused = cluster.kvctl("snapshot", "save", "--require-quorum", backup, endpoint=right, check=False)
    assert refused.returncode != 0 and "different data" in refused.stderr, refused
    assert "different data" in cluster.kvctl("snapshot", "save", backup, endpoint=right).stderr
    cluster.kvctl("member", "repair", changed.name, "--from", right.name)
    assert f"{changed.name} was copied from {right.name}" in cluster.kvctl("member", "diff", check=False).stdout
    assert cluster.kvctl("get", "k", "--print-value-only", endpoint=changed).stdout == "the-right-value\n"
    wait_until("the dispute ends", lambda: metric(right, "kvd_digest_disputed") == 0, 60)
    testing.step("two members that differ both serve and report it, and one command repairs the one that it names")


def flip_bit(path, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 1]))


def scrub_finds_damage(cluster):
    member = cluster.members[1]
    segment = member.wal()[-1]
    with open(segment, "rb") as file:
        flip_bit(segment, file.read().rindex(b"after"))
    wait_until("the damaged segment is removed", lambda: "removed the damaged segment" in member.log(), 120)
    assert not os.path.exists(segment) and metric(member, "kvd_scrub_damaged_log_segments_total") == 1
    assert metric(member, "kvd_scrub_log_damaged") == 0
    member.kill()
    member.start()
    member.wait_healthy()
    cluster.wait_equal()
    testing.step("a damaged segment of the log is removed, and the member restarts")
    seen = len(member.log())
    for table in glob.glob(os.path.join(member.data_dir, "member", "rocksdb", "*", "*.sst")):
        flip_bit(table, 20)
    wait_until("the scrub finds the table", lambda: metric(member, "kvd_self_repairs_total") == 1, 60)
    assert "checksum mismatch" in member.log()[seen:], member.log_tail()
    passes = metric(member, "kvd_scrub_passes_total")
    wait_until("the scrub continues", lambda: metric(member, "kvd_scrub_passes_total") > passes, 60)
    testing.step("a member finds a damaged table and repairs itself")


def other_alerts(place):
    expect_alerts_of({"kvd_server_members_of_other_history": "1+0x180"}, place, "KvdMemberOfOtherHistory")
    expect_alerts_of({"kvd_cluster_rival_side": "1+0x180"}, place, "KvdSplitBrain")
    expect_alerts_of({"kvd_scrub_log_damaged": "1+0x180"}, place, "KvdLogDamaged")
    expect_alerts_of({"kvd_database_damaged": "1+0x180"}, place, "KvdDatabaseDamaged")
    expect_alerts_of({"kvd_server_out_of_service": "1+0x180"}, place, "KvdMemberOutOfService")
    expect_alerts_of({"kvd_scrub_damaged_log_segments_total": "0+0x170 1+0x10", "kvd_digest_missed_peers": "1+0x180",
                      "kvd_scrub_interval_seconds": "600+0x180", "kvd_scrub_last_complete_timestamp_seconds": "0+0x180"},
                     place, "KvdLogDamaged", "KvdMembersNotCompared", "KvdScrubOverdue")


def main():
    parser = argparse.ArgumentParser(add_help=False)
    parser.add_argument("--seconds", type=int, default=300)
    own, sys.argv[1:] = parser.parse_known_args()
    args = testing.arguments(__doc__, form=("short", "long", "etcd"))
    testing.need_program("promtool")
    killload = testing.need_helper(args, "conformance_killload")
    program = testing.need_helper(args, "conformance_change_record")
    short = args.form == "short"
    cluster = Cluster(args.implementation, 4 if args.form == "etcd" else 3, LOG_FLAGS)
    for number, member in enumerate(cluster.members[:3]):
        # Members with different election timeouts store different TTLs for a short lease.
        member.extra_args = [*(OFTEN if short else ["--scrub-interval", "20s"]), "--election-timeout", str(1000 + 500 * number),
                             "--feature-gates", "LeaseCheckpoint=true", "--catch-up-time=0"]
    if args.form == "etcd":
        cluster.members[3].implementation = releases.released_etcd("3.7")
    with cluster:
        with Load(killload, cluster, clients=4 if short else 16) as load:
            Soak(cluster, load, with_snapshots=not short).run(1 if short else own.seconds)
        expect_alerts(cluster.members[0])
        if short:
            minority_stops(cluster, program)
            nobody_is_singled_out(cluster, program)
            scrub_finds_damage(cluster)
            other_alerts(cluster.directory)


if __name__ == "__main__":
    main()
