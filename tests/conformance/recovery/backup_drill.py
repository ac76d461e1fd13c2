"""Three members under load write an archive whose target goes away, is emptied, loses or damages files, returns 503 and
cuts its lists: first a directory, then an object store. In each round `kvutl restore` gives the cluster's HashKV or fails with
the reason. If it fails, an alert of deploy/monitoring/kvd-alerts.yml fires, and the revision that it names can be restored. After
the fault the cluster repairs the archive. `short`: four rounds; `long`: all faults at 2,000 writes a second, for five minutes.
SEED=N in the environment gives other choices."""
import collections
import contextlib
import itertools
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from recovery.backup import AS_IT_IS, Archive, metric, wait_archived
from lib import releases, testing
from lib.cluster import Cluster, wait_until
from lib.load import Load
from lib.s3_server import S3Server

ALERTS = os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml")
LOSSES = ["emptied", "lost segment", "lost tail", "lost base", "damaged segment", "damaged base"]
CUTS = ["no token", "stuck", "silent", "body"]


class Directory:
    faults = ["away", "unmounted", *LOSSES]
    short_faults = ["unmounted", "emptied"]
    name = "directory"

    def __init__(self, place):
        self.root = os.path.join(place, "archive")
        self.url = "file://" + self.root
        os.mkdir(self.root)

    def paths(self):
        return sorted(os.path.join(folder, name) for folder, _, names in os.walk(self.root) for name in names)

    def remove(self, path):
        os.remove(path)

    def edit(self, path, change):
        with open(path, "r+b") as file:
            content = change(file.read())
            file.seek(0)
            file.write(content)
            file.truncate()

    def empty(self):
        gone = tempfile.mkdtemp(dir=os.path.dirname(self.root))
        os.rename(self.root, gone)
        os.mkdir(self.root)

    @contextlib.contextmanager
    def outage(self, fault):
        """`unmounted` leaves the empty mount point."""
        os.rename(self.root, self.root + ".away")
        if fault == "unmounted":
            os.mkdir(self.root)
        yield
        if fault == "unmounted":
            os.rename(self.root, tempfile.mkdtemp(dir=os.path.dirname(self.root)))
        os.rename(self.root + ".away", self.root)


class Bucket:
    faults = ["away", "503", "short lists", *CUTS, *LOSSES]
    short_faults = ["503", "short lists"]
    name = "object store"

    def __init__(self, store):
        self.store, self.url, self.paths, self.empty = store, store.url, store.keys, store.empty
        os.environ.update(store.environment, AWS_MAX_ATTEMPTS="3")  # the default would take most of a round

    def remove(self, path):
        with self.store.lock:
            del self.store.objects[path]

    def edit(self, path, change):
        with self.store.lock:
            self.store.objects[path] = change(self.store.objects[path])

    @contextlib.contextmanager
    def outage(self, fault):
        store = self.store
        store.away, store.slow_down = fault == "away", fault == "503"
        if fault in CUTS:
            store.cut_lists, store.page_size = fault, 3
        if fault == "short lists":
            store.amend = with_three_names
        yield
        store.away, store.slow_down, store.cut_lists, store.page_size, store.amend = False, False, None, 1000, None


def with_three_names(request, response):
    """A list that ends early, and of which the response shows nothing."""
    if not request.key and (names := list(re.finditer(rb"<Contents>.*?</Contents>", response.body)))[3:]:
        body = response.body[:names[3].start()] + response.body[names[-1].end():]
        response.body = re.sub(rb"<KeyCount>\d+", b"<KeyCount>3", body)
    return response


def numbers(path):
    """The indexes and the revision in the name of a base or a segment."""
    return [int(part, 16) for part in re.findall(r"-([0-9a-f]{16})(?=-)", os.path.basename(path))]


def files(target, prefix):
    return [path for path in target.paths() if os.path.basename(path).startswith(prefix)]


def segments_after(target, revision):
    """Those of the newest base that begin after the revision."""
    base = files(target, "base-")[-1]
    later = [path for path in files(target, "log-") if path > base and numbers(path)[2] > max(revision, numbers(base)[1])]
    return later[1:]


def newest_revision(target):
    return max((numbers(path)[-1] for path in files(target, ("base-", "log-"))), default=0)


def lose(target, fault, segments, rng):
    def damage(content):
        at = rng.randrange(len(content))
        return rng.choice([content[:at], content[:at] + bytes([content[at] ^ 1 << rng.randrange(8)]) + content[at + 1:]])

    if fault == "emptied":
        target.empty()
    elif fault == "lost segment":
        target.remove(rng.choice(segments[:-1]))
    elif fault == "lost tail":
        for path in segments[-2:]:
            target.remove(path)
    elif fault == "lost base":
        for path in files(target, "base-"):
            target.remove(path)
    else:
        target.edit(rng.choice(segments) if fault == "damaged segment" else files(target, "base-")[-1], damage)


@contextlib.contextmanager
def paced_load(args, cluster, rate, counts):
    stop = threading.Event()

    def write(load):
        begun = due = time.monotonic()
        while not stop.wait(max(0, due - time.monotonic())):
            counts["writes"] = load.count(rate // 10)
            due = max(due + 0.1, time.monotonic() - 5)
        counts["seconds"] = round(time.monotonic() - begun)

    with Load(testing.need_helper(args, "conformance_killload"), cluster) as load:
        thread = threading.Thread(target=write, args=(load,))
        thread.start()
        try:
            yield
            assert thread.is_alive(), "the load has ended"
        finally:
            stop.set()
            thread.join(60)


def scrape(cluster):
    """{series: value} of the members that run."""
    samples = {}
    for member in cluster.members:
        if not member.alive():
            continue
        with urllib.request.urlopen(member.client_url + "/metrics", timeout=20) as page:
            for name, value in re.findall(r"^(kvd_backup_\w+|etcd_server_is_leader) (\S+)$", page.read().decode(), re.M):
                samples[f'{name}{{job="kvd",instance="{member.name}"}}'] = f"{float(value):f}"
    return samples


def alert_is(firing, before, now, place):
    """Lets Prometheus evaluate the rules. A round is shorter than their `for`, so each scrape stands for five minutes."""
    test = {"rule_files": [ALERTS], "tests": [{
        "interval": "1m",
        "input_series": [{"series": series, "values": f"{before[series]}+0x4 {value}+0x4"} for series, value in now.items()],
        "promql_expr_test": [{
            "expr": 'group(ALERTS{alertname=~"KvdBackup.*", alertstate="firing"})', "eval_time": "9m",
            "exp_samples": [{"labels": "{}", "value": 1}] if firing else []}]}]}
    path = os.path.join(place, "alert-test.yml")
    with open(path, "w") as file:
        json.dump(test, file)
    return subprocess.run(["promtool", "test", "rules", path], capture_output=True, timeout=60, check=False).returncode == 0


class Drill:
    def __init__(self, args, cluster, target, rng, counts):
        self.cluster, self.target, self.rng, self.counts = cluster, target, rng, counts
        self.archive = Archive(args, target.url)
        self.directory = os.path.join(cluster.directory, "restored")
        self.compacted = self.floor = 0

    def revision(self):
        return json.loads(self.cluster.kvctl("get", "none", "-w", "json").stdout)["header"]["revision"]

    def restore(self, *words):
        """(restored revision, None) or (None, error)."""
        shutil.rmtree(self.directory, ignore_errors=True)
        code, _, errors = self.archive.run("kvutl", "restore", "--from", self.target.url, "--data-dir", self.directory, AS_IT_IS,
                                           *words)
        if code != 0:
            assert code == 1 and len(errors) == 1 and not os.path.exists(self.directory), (code, errors)
            return None, errors[0]
        got = json.loads(self.archive.run("kvutl", "hashkv", self.directory, "-w", "json")[1])
        # The cluster no longer has the hash of a revision before this round.
        if got["hashRevision"] > self.compacted and (not words or got["compactRevision"] == self.compacted):
            recorded = self.cluster.leader().hash_kv(got["hashRevision"])
            assert (got["hash"], got["compactRevision"]) == (recorded["hash"], recorded["compact_revision"]), (got, recorded)
            self.counts["equal hashes"] += 1
        return got["hashRevision"], None

    def restore_named(self, error, below=2**63):
        """The named revision can be restored, unless its restore is the first to read a file that an earlier round damaged."""
        named = re.search(r"--to-revision (\d+) --timeline \S+", error)
        if not named:
            return
        assert int(named[1]) < below, error
        revision, further = self.restore(*named[0].split())
        if further and re.search("cut off|checksum", further.split(";")[0]):
            self.restore_named(further, int(named[1]))
            return
        assert (revision, further) == (int(named[1]), None), (error, revision, further)
        self.counts["named revisions restored"] += 1

    def try_newest(self, before):
        """The error, if the restore fails."""
        self.floor = max(self.floor, newest_revision(self.target))
        revision, error = self.restore()
        if not error:
            assert revision >= self.floor, f"the restore gave revision {revision}, and the archive had {self.floor}"
            return None
        self.counts["failed restores"] += 1
        assert re.search(r"lacks the segment|no complete base|no archive|does not exist|cut off|checksum|s3://", error), error
        self.restore_named(error)
        wait_until(f"an alert for {error}", lambda: alert_is(True, before, scrape(self.cluster), self.cluster.directory), 120, 1)
        self.counts["alerts"] += 1
        return error

    def wait_healthy(self):
        self.floor = self.revision()
        for member in self.cluster.members:
            wait_until("a restorable archive", lambda m=member: metric(m, "kvd_backup_restorable") == 1, 120, 0.2)
        wait_archived(self.cluster.leader())

    def round(self, fault, kill):
        cluster, target = self.cluster, self.target
        cluster.kvctl("--command-timeout=60s", "del", "--prefix", "load")
        self.compacted = self.revision()
        cluster.kvctl("--command-timeout=60s", "compaction", str(self.compacted))
        begun = self.revision()
        self.wait_healthy()
        wait_until("segments", lambda: len(segments_after(target, begun)) >= 2, 60, 0.2)
        before = scrape(cluster)
        assert alert_is(False, before, before, cluster.directory), f"an alert fires without a fault: {before}"

        leader = cluster.leader()
        with contextlib.ExitStack() as outage:
            if fault in LOSSES:
                lose(target, fault, segments_after(target, begun), self.rng)
            else:
                outage.enter_context(target.outage(fault))
            if kill:
                leader.kill()
            errors = [self.try_newest(before)]
            assert errors[0] or fault not in ("away", "503"), "a restore has succeeded without its target"
            if fault == "unmounted":
                wait_until("segments in the mount point", lambda: len(files(target, "log-")) >= 2, 60)
        if fault == "unmounted":
            wait_until("a segment after the gap", lambda: newest_revision(target) > self.floor, 60)
            errors.append(self.try_newest(before))
        if kill:
            leader.start()
            leader.wait_healthy()

        verify = ("kvutl", "backup", "verify", "--from", target.url, "--scratch-dir", cluster.directory, "--max-age", "1m")
        self.wait_healthy()
        # A damaged base that a restore can do without is found some time later.
        wait_until("a verified archive", lambda: self.archive.run(*verify)[0] == 0, 120, 1)
        assert not self.try_newest(before)
        self.counts["rounds"] += 1
        reasons = [re.sub(r"\S*/|; the nearest.*", "", error)[:130] for error in errors if error]
        testing.step(f"{target.name}, {fault}{', leader killed' if kill else ''}: {reasons or 'restored'}")


def run(args, target, rng, seconds):
    """`seconds`: further rounds begin for so long, after one for each fault. None: the short form."""
    counts = collections.Counter()
    faults = rng.sample(target.faults, len(target.faults)) if seconds else target.short_faults
    with Cluster(args.implementation, 3, ["--backup-to", target.url, "--backup-sync-interval", "1s"]) as cluster:
        drill = Drill(args, cluster, target, rng, counts)
        with paced_load(args, cluster, 2000 if seconds else 100, counts):
            end = time.monotonic() + (seconds or 0)
            for number, fault in enumerate(itertools.cycle(faults)):
                if number >= len(faults) and time.monotonic() > end:
                    break
                drill.round(fault, kill=bool(seconds) and rng.random() < 0.25)
    testing.step(f"{target.name}: {counts['writes'] / counts['seconds']:.0f} writes a second; "
                 + ", ".join(f"{name}: {count}" for name, count in sorted(counts.items())))


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    testing.need_program("promtool")
    seed = testing.seed("SEED")
    testing.step(f"SEED={seed}")
    long = args.length == "long"
    with tempfile.TemporaryDirectory(prefix="kvd-archive-") as place:
        run(args, Directory(place), random.Random(seed), 100 if long else None)
    with S3Server() as store:
        run(args, Bucket(store), random.Random(seed), 170 if long else None)


if __name__ == "__main__":
    main()
