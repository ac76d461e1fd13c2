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
from lib import releases, testing  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from scene import step  # noqa: E402
from store_model import Model  # noqa: E402

PATIENCE = 300  # seconds; for everything that is not measured
RIGHT, WRONG = b"the-right-value", b"the-wrong-value"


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
            if "storage engine failed" in member.log()[seen:]:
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

    def other_data(self, member):
        """No checksum shows this damage, and no client of the load reads the key."""
        value = RIGHT + b"%d" % self.rng.getrandbits(60)
        wait_until("a write", lambda: self.cluster.kvctl("put", "changed", value.decode(), endpoint=member,
                                                         check=False).returncode == 0, PATIENCE)
        member.stop(PATIENCE)
        subprocess.run([os.path.join(self.args.bin_dir, "conformance_change_record"), member.data_dir, value,
                        value.replace(RIGHT, WRONG)], check=True, capture_output=True, timeout=PATIENCE)
        seen = len(member.log())
        member.start()
        wait_until("the member finds the difference", lambda: "restarting this process" in member.log()[seen:], PATIENCE)

    def serves_again(self, member, count):
        wait_until(f"{member.name} is repaired and serves", lambda: member.healthy() and repairs(member) == count, PATIENCE)
        kept = sorted(os.listdir(os.path.dirname(database(member))))
        assert "damaged" in kept and not [name for name in kept if name.startswith("damaged") and name != "damaged"], kept

    def round(self, number):
        """Returns the seconds from the discovery of the damage, or the start of the process, until the member serves."""
        member = self.cluster.members[number % 3]
        damages = (self.tables_while_running, self.tables_at_rest, self.manifest, self.other_data)
        damage = damages[number % len(damages)]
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

    def two_at_once(self):
        """Neither can be repaired. Their databases still open, so they return with them."""
        pair = self.cluster.members[:2]
        seen = [len(member.log()) for member in pair]
        self.cluster.members[2].pause()
        for member in pair:
            member.kill()
            with open(os.path.join(member.data_dir, "member", "repair"), "a", encoding="utf-8") as record:
                record.write(f"cause damaged\ndatabase {os.path.basename(database(member))}\n")
        for member in pair:
            member.start()
        for member, length in zip(pair, seen, strict=True):
            self.says(member, "starting with the damaged database", length)
        self.cluster.members[2].resume()
        for member in self.cluster.members:
            member.wait_healthy(PATIENCE)
        step("two members that have both found damage do not wait for each other without end")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--seed", type=int, default=random.randrange(2**32))
    parser.add_argument("--rounds", type=int, default=4)
    parser.add_argument("--megabytes", type=int, default=1)
    parser.add_argument("--within", type=float, help="fail if a repair takes more seconds")
    parser.add_argument("--slow-cases", action="store_true", help="also the case that waits for 15 s")
    args = parser.parse_args()
    step(f"self-repair: seed {args.seed}")
    with Cluster(Implementation("kvd", args.bin_dir), 3) as cluster, concurrent.futures.ThreadPoolExecutor() as pool:
        drill = Drill(cluster, args)
        check_alerts(cluster.directory)
        drill.fill()
        identities = cluster.member_ids()
        clients = [pool.submit(drill.load, name) for name in "ab"]
        try:
            times = [drill.round(number) for number in range(args.rounds)]
            drill.without_majority()
            if args.slow_cases:
                drill.two_at_once()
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
