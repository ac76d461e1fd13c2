"""Three members under load, with default flags. In each round the database of the next member is damaged. No client may
get a wrong response, and the member has to serve again by itself, under its own ID."""
import argparse
import concurrent.futures
import contextlib
import json
import os
import random
import re
import shutil
import subprocess
import sys
import threading
import time
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

import file_parts  # noqa: E402
from checked_client import CheckedClient, Refused, b64  # noqa: E402
from lib import metrics, releases, testing  # noqa: E402
from lib.canary import Canary  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from scene import step  # noqa: E402
from store_model import Model  # noqa: E402

PATIENCE = 300  # seconds; for everything that is not measured


def repairs(member):
    """The metric; None while the member does not respond."""
    try:
        with urllib.request.urlopen(member.client_url + "/metrics", timeout=2) as page:
            return int(re.search(rb"^kvd_self_repairs_total (\d+)", page.read(), re.M)[1])
    except OSError:
        return None


def database(member):
    folder = os.path.join(member.data_dir, "member", "rocksdb")
    with open(os.path.join(folder, "ACTIVE"), encoding="utf-8") as active:
        return os.path.join(folder, active.read())


def flip(member, kind, part, rng):
    """Flips a bit in each file of this kind, because a compaction may be about to remove any single one."""
    for path in file_parts.files_by_kind(database(member))[kind]:
        with contextlib.suppress(FileNotFoundError), open(path, "r+b") as file:
            offset = rng.randrange(*file_parts.parts_of(kind, path)[part]) if part else rng.randrange(100)
            os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1 << rng.randrange(8)]), offset)


def table_files(member):
    return {path: os.stat(path).st_ino for path in file_parts.files_by_kind(database(member))["sst"]}


def forget_start_of_log(member):
    """A whole log would rebuild the database without another member. An export drops its first entry."""
    member.stop(PATIENCE)
    exported = member.data_dir + ".exported"
    kvutl(member, "export", member.data_dir, "--to-etcd", exported).check_returncode()
    shutil.rmtree(member.data_dir)
    os.rename(exported, member.data_dir)
    member.start()
    member.wait_healthy(PATIENCE)
    if member.implementation.name == "kvd":
        wait_until("the list of peers", lambda: os.path.exists(os.path.join(member.data_dir, "member", "peers")), PATIENCE)


def kvutl(member, *args):
    program = os.path.join(os.path.dirname(member.cluster.implementation.binary), "kvutl")
    return subprocess.run([program, *args], capture_output=True, text=True, timeout=PATIENCE, check=False,
                          cwd=member.cluster.directory)


def check_alerts(directory):
    """One repair raises a warning for six hours. Three within a day are critical. A sample is five minutes."""
    def case(repaired_at, counts, minute, expected):
        series = {"kvd_self_repair_last_timestamp_seconds": repaired_at, "kvd_self_repairs_total": counts}
        return {"interval": "5m", "input_series": [{"series": name + '{job="kvd"}', "values": v} for name, v in series.items()],
                "promql_expr_test": [{
                    "expr": 'group by (alertname) (ALERTS{alertname=~"KvdMemberRepair.*"})', "eval_time": f"{minute}m",
                    "exp_samples": [{"labels": f'{{alertname="KvdMember{name}"}}', "value": 1} for name in expected]}]}

    if not shutil.which("promtool"):
        return testing.skip_part("there is no promtool")
    cases = [case("0+0x80", "0+0x80", 400, []), case("0+0x77 23400+0x2", "0+0x77 1+0x2", 400, ["RepairedItself"]),
             case("60+0x80", "7+0x80", 400, []), case("0 300 600 900+0x80", "0 1 2 3+0x80", 400, ["RepairsItselfOften"])]
    rules = os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml")
    path = os.path.join(directory, "alert-test.yml")
    with open(path, "w", encoding="utf-8") as file:
        json.dump({"rule_files": [rules], "evaluation_interval": "20m", "tests": cases}, file)
    subprocess.run(["promtool", "test", "rules", path], check=True, timeout=PATIENCE)
    return step("the alerts fire and end")


class Drill:
    def __init__(self, cluster, args):
        self.cluster, self.args = cluster, args
        self.rng = random.Random(args.seed)
        self.model = Model()
        self.done = threading.Event()

    def client(self, member):
        return CheckedClient(member, self.model)

    def fill(self):
        client = self.client(self.cluster.leader())
        values = [self.rng.randbytes(size) for size in (300, 3000, 30_000, 66_700) for _ in range(5)]  # 0.5 MB
        for batch in range(2 * self.args.megabytes):
            client.write([("put", b"data/%d/%d" % (batch, number), value, 0) for number, value in enumerate(values)])
        for member in self.cluster.members:
            self.client(member).defragment()  # writes the table files
        for member in self.cluster.members:
            forget_start_of_log(member)

    def load(self, name):
        """Writes new keys. Every member that responds must have the last of them, and the right data."""
        rng, records = random.Random(name), self.model.records_at(self.model.revision)
        acknowledged, checks, number = None, 0, 0
        while not self.done.wait(0.01):
            number += 1
            key = b64(f"load/{name}/{number}".encode())
            with contextlib.suppress(Refused, TimeoutError):
                self.client(rng.choice(self.cluster.members)).call("kv/put", key=key, value=key)
                acknowledged = key
            reader = self.client(rng.choice(self.cluster.members))
            with contextlib.suppress(Refused, TimeoutError):
                reader.check_get(rng.choice(records))
                if acknowledged:
                    found = reader.call("kv/range", key=acknowledged).get("kvs", [])
                    assert [kv["value"] for kv in found] == [acknowledged], f"{reader.member.name} lacks an acknowledged write"
                    checks += 1
        return checks

    def tables_while_running(self, member):
        """A compaction may rewrite a damaged file from cached blocks, so the damage is repeated until it is found."""
        seen = len(member.log())

        def found():
            if "the database is damaged" in member.log()[seen:]:
                return True
            with contextlib.suppress(Refused, TimeoutError, FileNotFoundError):
                flip(member, "sst", None, self.rng)
                self.client(member).call("maintenance/hash")
                self.client(member).call("maintenance/defragment")
            return False

        wait_until("the member finds the damage", found, PATIENCE, pause=0.2)

    def tables_at_rest(self, member):
        member.kill()
        flip(member, "sst", "index", self.rng)
        member.start()

    def manifest(self, member):
        member.stop(PATIENCE)
        flip(member, "MANIFEST", None, self.rng)
        member.start()

    def serves_again(self, member, count):
        wait_until(f"{member.name} is repaired and serves", lambda: member.healthy() and repairs(member) == count, PATIENCE)
        wait_until("the old database is set aside", lambda: "damaged" in os.listdir(os.path.dirname(database(member))), PATIENCE)

    def round(self, number):
        """Returns the seconds from the discovery of the damage, or the start of the process, until the member serves."""
        member = self.cluster.members[number % 3]
        damages = (self.tables_while_running, self.tables_at_rest, self.manifest)
        damage = damages[(number + number // 3) % len(damages)]
        before = wait_until("the metrics", lambda: (count := repairs(member)) is not None and [count], PATIENCE)[0]
        damage(member)
        began = time.monotonic()
        self.serves_again(member, before + 1)
        took = time.monotonic() - began
        step(f"round {number}: {member.name}, {damage.__name__.replace('_', ' ')}: serves after {took:.1f} s")
        return took

    def says(self, member, text, seen):
        wait_until(f"{member.name} logs '{text}'", lambda: text in member.log()[seen:], PATIENCE)

    def without_majority(self):
        """Also: the flag turns the repair off, and a signal ends the wait."""
        third, member, other = self.cluster.members
        before = repairs(member)
        member.stop(PATIENCE)
        flip(member, "MANIFEST", None, self.rng)
        files = table_files(member)
        member.extra_args = ["--self-repair=false"]
        member.start()
        assert member.ended(PATIENCE) == 1 and "member recover" in member.log_tail(1), member.log_tail()
        member.extra_args = []
        other.kill()
        third.kill()
        seen = len(member.log())
        member.start()
        self.says(member, "self-repair waits", seen)
        said = self.cluster.kvctl("status", endpoint=member, check=False).stdout
        assert f"{member.name} has a damaged database" in said and repairs(member) == before, said
        backup = self.cluster.kvctl("snapshot", "save", os.path.join(self.cluster.directory, "empty.db"),
                                    endpoint=member, check=False)
        assert backup.returncode != 0, backup
        member.stop()
        assert table_files(member) == files, "the database was changed without a majority"
        member.start()
        other.start()
        self.serves_again(member, before + 1)
        third.start()
        third.wait_healthy(PATIENCE)
        step("alone, the member keeps its database and shows its status; one other member is enough for a repair")


def put_large_value(cluster):
    """Returns a part of the value. Random bytes are stored as they are."""
    value = random.Random(1).randbytes(400_000)
    client = CheckedClient(cluster.leader(), Model())
    client.call("kv/put", key=b64(b"large"), value=b64(value))
    cluster.kvctl("put", "intact", "right")
    cluster.wait_equal(PATIENCE)
    return value[200_000:200_032]


def damage_value(member, part):
    """Stops the member first."""
    member.stop(PATIENCE)
    (path,) = file_parts.files_by_kind(database(member))["blob"]
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), bytes(byte ^ 255 for byte in part[:4]), file.read().index(part))


def reports_damage(member, expected):
    member.wait_healthy(PATIENCE)
    wait_until(f"the gauge of {member.name} is {expected}",
               lambda: member.healthy() and metrics.scrape(member)["kvd_database_damaged"].value() == expected, PATIENCE)


def serves_intact_key(member):
    assert member.cluster.kvctl("get", "intact", "--print-value-only", endpoint=member).stdout == "right\n"


def single_member(implementation):
    """No repair can follow, so neither the digest nor the scrub may stop the member."""
    with Cluster(implementation, 1) as cluster:
        (member,) = cluster.members
        damage_value(member, put_large_value(cluster))
        member.extra_args = ["--scrub-interval=0"]
        member.start()
        reports_damage(member, 1)
        for call in (("get", "large"), ("get", "", "--prefix"), ("get", "", "--prefix", "--sort-by=VALUE"),
                     ("endpoint", "hashkv"),
                     ("snapshot", "save", os.path.join(cluster.directory, "backup.db"))):
            failed = cluster.kvctl("--command-timeout=1s", *call, check=False)
            assert failed.returncode != 0 and "damaged" in failed.stderr, failed
        with contextlib.suppress(Refused):
            watch = {"create_request": {"key": b64(b"a"), "range_end": b64(b"z"), "start_revision": 1}}
            for response in CheckedClient(member, Model()).messages("watch", watch):
                assert "events" not in response, "a watch has skipped the damaged record"
        serves_intact_key(member)
        member.stop(PATIENCE)
        member.extra_args = ["--scrub-interval=200ms", "--digest-check-interval=0"]
        member.start()
        reports_damage(member, 1)
        wait_until("the scrub ends its pass", lambda: metrics.scrape(member)["kvd_scrub_passes_total"].value() > 0, PATIENCE)
        serves_intact_key(member)
        assert "damaged" in cluster.kvctl("del", "large", "--prev-kv", check=False).stderr  # it takes effect
        cluster.kvctl("put", "after", "1")
        cluster.kvctl("compaction", "--physical", str(member.status()["header"]["revision"]))
        cluster.kvctl("defrag")
        reports_damage(member, 0)
        cluster.kvctl("snapshot", "save", os.path.join(cluster.directory, "backup.db"))
        assert '"level":"fatal"' not in member.log(), member.log_tail()
    step("a single member with a damaged value serves the other keys, and is intact again without that one")


def found_in_background(implementation):
    """No client reads the damaged value."""
    def is_repaired(member):
        wait_until("the repair", lambda: member.healthy() and repairs(member) == 1, PATIENCE)
        reports_damage(member, 0)

    with Cluster(implementation, 3) as cluster:
        part = put_large_value(cluster)
        *pair, third = cluster.members
        third.stop(PATIENCE)
        for member in pair:
            damage_value(member, part)
        for member in pair:
            member.start()
        for member in pair:
            reports_damage(member, 1)
            wait_until("the reason", lambda m=member: "self-repair waits" in m.log(), PATIENCE)
            member.wait_healthy(PATIENCE)
            serves_intact_key(member)
        cluster.kvctl("put", "after", "1", endpoint=pair[0])
        step("two members that are damaged together keep serving")
        third.start()
        for member in pair:
            is_repaired(member)
        cluster.wait_equal(PATIENCE)
        step("both repair themselves once an intact member runs")


def beside_etcd(implementation):
    """Also: the takeover of a member on which a client has revoked the lease with the ID of the history."""
    with Cluster(implementation, 3) as cluster:
        member, _, etcd = cluster.members
        part = put_large_value(cluster)
        etcd.implementation = Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))
        forget_start_of_log(etcd)
        identity = cluster.member_ids()[etcd.name]
        cluster.etcdctl("move-leader", identity, endpoint=cluster.leader())
        damage_value(member, part)
        member.start()
        wait_until("the repair", lambda: member.healthy() and repairs(member) == 1, PATIENCE)
        client = CheckedClient(etcd, Model())
        client.call("maintenance/alarm", action="ACTIVATE", alarm="NOSPACE", memberID=int(identity, 16))  # no new lease
        for lease in client.call("lease/leases")["leases"]:
            client.call("lease/revoke", ID=lease["ID"])
        etcd.stop(PATIENCE)
        wait_until("no alarm", lambda: cluster.kvctl("alarm", "disarm", check=False).returncode == 0, PATIENCE)
        etcd.implementation = implementation
        etcd.start()
        etcd.wait_healthy(PATIENCE)
        cluster.wait_equal(PATIENCE)
    step("a member is repaired while etcd leads")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--seed", type=int, default=testing.seed())
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--megabytes", type=int, default=1)
    args = parser.parse_args()
    step(f"self-repair: seed {args.seed}")
    implementation = Implementation("kvd", args.bin_dir)
    single_member(implementation)
    found_in_background(implementation)
    beside_etcd(implementation)
    with Cluster(implementation, 3) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        drill = Drill(cluster, args)
        check_alerts(cluster.directory)
        drill.fill()
        identities = cluster.member_ids()
        clients = [pool.submit(drill.load, name) for name in "ab"]
        try:
            with Canary(cluster.members, fresh=[b"load/"]):
                times = [drill.round(number) for number in range(args.rounds)]
                drill.without_majority()
        finally:
            drill.done.set()
        checks = [client.result() for client in clients]
        assert all(checks), "a client has checked nothing"
        cluster.wait_equal(PATIENCE)
        assert cluster.member_ids() == identities
        wait_until("no alarm", lambda: cluster.kvctl("alarm", "list").stdout == "", PATIENCE)
        longest = max(times, default=0)
        step(f"{args.rounds} repairs, the longest in {longest:.1f} s; {sum(checks)} checked reads")


if __name__ == "__main__":
    main()
