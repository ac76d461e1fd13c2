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
            if "restarting this process" in member.log()[seen:]:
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
        kept = sorted(os.listdir(os.path.dirname(database(member))))
        assert "damaged" in kept and not [name for name in kept if name.startswith("damaged") and name != "damaged"], kept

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
        _, member, other = self.cluster.members
        before = repairs(member)
        member.stop(PATIENCE)
        flip(member, "MANIFEST", None, self.rng)
        files = table_files(member)
        member.extra_args = ["--self-repair=false"]
        member.start()
        assert member.ended(PATIENCE) == 1 and "member recover" in member.log_tail(1), member.log_tail()
        member.extra_args = []
        other.kill()
        seen = len(member.log())
        member.start()
        self.says(member, "self-repair waits", seen)
        member.stop()
        assert table_files(member) == files, "the database was changed without a majority"
        member.start()
        other.start()
        self.serves_again(member, before + 1)
        step("without a majority the database stays; with one it is replaced")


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
        serves_intact_key(member)
        member.stop(PATIENCE)
        member.extra_args = ["--scrub-interval=200ms", "--digest-check-interval=0"]
        member.start()
        reports_damage(member, 1)
        wait_until("the scrub ends its pass", lambda: metrics.scrape(member)["kvd_scrub_passes_total"].value() > 0, PATIENCE)
        serves_intact_key(member)
        cluster.kvctl("del", "large")
        cluster.kvctl("put", "after", "1")
        cluster.kvctl("compaction", "--physical", str(member.status()["header"]["revision"]))
        cluster.kvctl("defrag")
        reports_damage(member, 0)
        cluster.kvctl("snapshot", "save", os.path.join(cluster.directory, "backup.db"))
        assert '"level":"fatal"' not in member.log(), member.log_tail()
    step("a single member with a damaged value serves the other keys, and is intact again without that one")


def found_in_background(implementation, two_at_once):
    """No client reads the damaged value."""
    def keeps_serving(member):
        reports_damage(member, 1)
        wait_until("the advice", lambda: "to repair it, restart the member" in member.log(), PATIENCE)
        serves_intact_key(member)
        cluster.kvctl("put", "after", "1", endpoint=member)
        assert "restarting this process" not in member.log() and repairs(member) == 0, member.log_tail()

    def restart_repairs(member):
        member.stop(PATIENCE)
        member.start()
        wait_until("the repair", lambda: member.healthy() and repairs(member) == 1, PATIENCE)
        reports_damage(member, 0)

    with Cluster(implementation, 3) as cluster:
        part = put_large_value(cluster)
        *pair, third = cluster.members
        damage_value(third, part)
        pair[0].stop(PATIENCE)
        third.start()
        keeps_serving(third)
        pair[0].start()
        pair[0].wait_healthy(PATIENCE)
        restart_repairs(third)
        step("damage that only a background check has read ends no quorum, and a restart repairs it")
        for member in pair:
            damage_value(member, part)
        for member in pair:
            member.start()
        for member in pair:
            keeps_serving(member)
        step("two members that are damaged together keep serving")
        if not two_at_once:
            return
        for member in pair:
            member.stop(PATIENCE)
        for member in pair:
            member.start()
        for member in pair:
            # A member that returns first can give the other one the majority for its repair.
            member.wait_healthy(PATIENCE)
            assert repairs(member) == 1 or "starting with the damaged database" in member.log(), member.log_tail()
            reports_damage(member, 1 - repairs(member))
            serves_intact_key(member)
        cluster.kvctl("put", "after", "2")
        step(f"they also serve after a restart of both; repairs: {[repairs(member) for member in pair]}")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--megabytes", type=int, default=1)
    parser.add_argument("--within", type=float, help="fail if a repair takes more seconds")
    parser.add_argument("--slow-cases", action="store_true", help="also the case that waits for 15 s")
    args = parser.parse_args()
    step(f"self-repair: seed {args.seed}")
    implementation = Implementation("kvd", args.bin_dir)
    single_member(implementation)
    found_in_background(implementation, two_at_once=args.slow_cases)
    with Cluster(implementation, 3) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        drill = Drill(cluster, args)
        check_alerts(cluster.directory)
        drill.fill()
        identities = cluster.member_ids()
        clients = [pool.submit(drill.load, name) for name in "ab"]
        try:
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
        assert args.within is None or longest <= args.within, f"a repair took {longest:.1f} s"


if __name__ == "__main__":
    main()
