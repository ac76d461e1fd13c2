"""What is measured. A scenario starts one cluster, brings it into a state, and takes some measures of it, each a dict
of figures under a name. It runs on kvd and on etcd alike, in alternating order.
"""
import concurrent.futures
import itertools
import json
import os
import signal
import statistics
import subprocess
import time
import urllib.request

import cloud_disk
import control_plane_work
import distance
import kubernetes_work
import lifecycle
import reads
from session import MIB, QUOTA, Failed, Session, show
from lib.cluster import clean_environment, tied

LARGE_QUOTA = str(64 << 30)


def window(seconds, warmup=1):
    return ["--seconds", seconds, "--warmup", warmup]


def control_plane(kvbench, implementation, scale):
    """Three members with TLS under kube-apiserver, kube-controller-manager and kube-scheduler 1.34, with 300 simulated
    nodes. Every 1.5 s, a Deployment of ten Pods of about 10 kB is created or rolled out."""
    figures = control_plane_work.measure(kvbench, implementation, kubernetes_work.SECONDS * scale)
    show(implementation.name, "control_plane", figures)
    return {"control_plane": figures}


def slow_disk(session, scale):
    """Three members with TLS, on which each sync takes 120 ms longer. 100 puts of 4 kB and 100 linearizable reads a
    second run at the same time."""
    keys = ["--keys", 200, "--value", 4096]
    session.run("fill", *keys)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        runs = {command: pool.submit(session.run, command, *keys, "--rate", 100, *window(10 * scale, scale))
                for command in ("put", "get")}
    for command, run in runs.items():
        report = run.result()
        if report["errors"] > 0:
            raise Failed(f"{session.system}: slow disk: {command}: {report['first_error']}")
        if command == "put" and 0 < report["p50_us"] < session.sync_delay_ms * 1000:
            raise Failed(f"{session.system}: a put took {report['p50_us']} µs, so it did not wait for a delayed sync")
        # Only latencies: the two loads share the members' CPU time, and strace adds to it.
        session.keep(f"slow_disk_{command}", {k: report[k] for k in ("seconds", "p50_us", "p99_us", "p999_us", "max_us")})


def hot(session, scale):
    """Puts and reads of 256-byte values on three members: 256 calls in flight, or one."""
    session.run("fill", "--keys", 10_000)
    at = ["--keys", 10_000]
    session.take("put_256_in_flight", "put", *at, *window(3 * scale))
    session.take("put_1_client", "put", *at, "--connections", 1, "--streams", 1, *window(2 * scale, 0.5))
    session.take("get_linearizable", "get", *at, *window(2 * scale))
    session.take("get_serializable", "get", *at, "--serializable", *window(2 * scale))
    session.take("get_1_client", "get", *at, "--serializable", "--connections", 1, "--streams", 1, *window(1, 0.2))


def users(session, scale):
    """What authentication costs: the same calls without it and as a user, in turns on one cluster."""
    endpoint = session.cluster.leader().endpoint  # to find it takes a permission later

    def call(path, body, token=""):
        request = urllib.request.Request(f"http://{endpoint}/v3/auth/{path}",
                                         json.dumps(body).encode(), {"Authorization": token})
        with urllib.request.urlopen(request, timeout=30) as answer:
            return json.load(answer)

    session.run("fill", "--keys", 10_000)
    for name, role in (("root", "root"), ("ann", "all")):
        call("user/add", {"name": name, "password": name})
        call("role/add", {"name": role})
        call("user/grant", {"user": name, "role": role})
    call("role/grant", {"name": "all", "perm": {"permType": "READWRITE", "key": "AA==", "range_end": "AA=="}})
    calls = {"put": ["put"], "get_linearizable": ["get"], "get_serializable": ["get", "--serializable"]}
    rates = {(name, on): [] for name in calls for on in (False, True)}
    for turn in range(2):
        for on in ((False, True) if turn % 2 == 0 else (True, False)):
            if on:
                call("enable", {})
                os.environ["KVBENCH_TOKEN"] = call("authenticate", {"name": "ann", "password": "ann"})["token"]
            for name, words in calls.items():
                words = [session.kvbench, *words, "--endpoints", endpoint, "--keys", "10000",
                         *map(str, window(1 * scale, 0.3))]
                report = json.loads(subprocess.run(words, capture_output=True, text=True, check=True, timeout=60).stdout)
                if report.get("errors", 0) > 0:
                    raise Failed(f"{session.system}: {name}: {report.get('first_error')}")
                rates[name, on].append(report["ops_per_second"])
            if on:
                del os.environ["KVBENCH_TOKEN"]
                call("disable", {}, call("authenticate", {"name": "root", "password": "root"})["token"])
    for name in calls:
        ratio = statistics.median(user / nobody for user, nobody in zip(rates[name, True], rates[name, False]))
        session.keep(f"{name}_as_user", {"ops_per_second": statistics.median(rates[name, True]), "ratio": ratio})


VALUES = {
    "put_64": ("put", "--keys", 10_000, "--value", 64),
    "put_4k": ("put", "--keys", 10_000, "--value", 4096),
    "put_64k": ("put", "--keys", 10_000, "--value", 65536),
    "put_sequential": ("put", "--keys", 1_000_000, "--sequential"),
    "txn_100_puts": ("txn", "--keys", 20_000, "--connections", 4, "--streams", 4),
}


def values(session: Session, scale: float, name: str) -> None:
    """Puts of other sizes and orders, and in transactions. Each measure has a new cluster."""
    session.take(name, *VALUES[name], *window(4 * scale))


def lists(session, scale, count, suffix):
    """100,000 keys of 256 bytes on one member, and 10,000. Each was written twice, in a scattered order. Another client
    makes 20 puts a second."""
    keys, client = ["--keys", count], reads.Client(session)
    old = client.scatter(b"/registry/bench/", count, 256)
    client.scatter(b"/registry/bench/", count, 256)
    session.settle()
    brief = window(2 * scale, 0.5)
    with reads.beside_writer(session):
        session.take("list_unary" + suffix, "list", *keys, *brief)
        session.take("list_paged" + suffix, "list", *keys, "--shape", "paged", *brief)
        if session.streams_lists():
            session.take("list_stream" + suffix, "list", *keys, "--shape", "stream", *brief)
        session.take("list_old_revision" + suffix, "list", *keys, "--revision", old, *brief)
        session.take("list_keys_only" + suffix, "list", *keys, "--shape", "keys", *brief)
    if suffix:
        return
    session.take("slow_readers", "slow-reader", *keys, "--connections", 16, "--seconds", 2)
    if session.streams_lists():
        session.take("slow_readers_stream", "slow-reader", *keys, "--connections", 16, "--seconds", 2, "--stream")


def watch(session, scale):
    """10,000 watchers on 100 streams of 10 connections; three members."""
    brief = window(3 * scale)
    # At a higher rate, the watchers' load makes puts share syncs. They would then cost less than is subtracted.
    unbatched = ["--keys", 100, "--rate", 200, *window(6 * scale)]
    puts = session.take("put_without_watchers", "put", *unbatched, "--connections", 4, "--streams", 64)
    watched = session.take("watch_delivery", "watch", *unbatched)
    delivery_seconds = watched["cpu_seconds"] - watched["puts"] * puts["cpu_us_per_op"] / 1e6
    if delivery_seconds > 0:  # otherwise the noise is larger than the cost
        watched["events_per_delivery_cpu_second"] = watched["operations"] / delivery_seconds
    session.take("watch_one_key", "watch", "--keys", 1, *brief)
    session.take("watch_100_keys", "watch", "--keys", 100, "--rate", 1000, *brief)
    session.take("watch_10k_keys", "watch", "--keys", 10_000, "--rate", 1000, *brief)


def leases(session, scale):
    """Grants and renewals of 100,000 leases, on 16 streams with 16 renewals in flight each; three members."""
    # A number, not a duration: the faster store would hold more leases, and its memory would not be comparable.
    session.take("lease_grant", "lease-grant", "--first", 10_000_000, "--count", 100_000)
    session.take("keepalive_100k", "keepalive", "--first", 10_000_000, "--leases", 100_000, *window(2 * scale))


def during(session, scale):
    """Puts that are due 1,000 times a second, at rest and beside something large; three members, 100,000 keys.
    "spin" is a busy loop in another process: the limit of the machine."""
    keys = ["--keys", 100_000, "--rate", 1000]
    session.run("fill", "--keys", 100_000)
    session.run("fill", "--keys", 100_000)
    for activity in ("spin", "compact", "list", "snapshot", "watchers"):
        session.take(f"put_beside_{activity}", "during", *keys, "--activity", activity, *window(4 * scale))


def restart(session, member, name, how):
    """Ends the member, starts it again, and measures how soon it answers a linearizable read."""
    if how == "kill":
        member.kill()
    else:
        member.stop(120)
    words = [session.kvbench, "ready", "--endpoints", member.endpoint, "--timeout", "300"]
    with subprocess.Popen(tied(words), stdout=subprocess.PIPE, text=True,
                          env=clean_environment()) as probe:
        member.start()
        report = json.loads(probe.communicate(timeout=310)[0])
    if not report["served"]:
        raise Failed(f"{session.system}: {name}: not ready")
    report["resident_mib"] = session.resident_mib()
    session.keep(name, report)


def filled(session, keys, name):
    """Every key once, 100 to a transaction; then what the memory is, at once and at rest. The bytes include
    the background work that the fill leaves."""
    written_before = session.written_mib()
    report = session.run("fill", "--keys", keys, "--batch", 100, "--connections", 4, "--streams", 8, timeout=900)
    if report["errors"]:
        raise Failed(f"{session.system}: fill: {report['first_error']}")
    time.sleep(2)
    report["resident_mib"] = session.resident_mib()
    session.settle()
    report["written_mib"] = session.written_mib() - written_before
    report["written_bytes_per_op"] = report["written_mib"] * MIB / report["operations"]
    report["disk_mib"] = session.disk_mib()
    session.keep(name, report)
    return report


def million(session, scale):
    """One member with 1,000,000 keys of 256 bytes."""
    start = session.revision()
    filled(session, 1_000_000, "fill_1m")
    session.take("count_1m", "list", "--shape", "count", "--keys", 1_000_000, *window(1, 0.2))
    session.take("catch_up_1m", "catch-up", "--from", start + 1, "--events", 1_000_000)
    restart(session, session.cluster.members[0], "restart_1m", "stop")
    restart(session, session.cluster.members[0], "restart_1m_killed", "kill")


def failover(session, scale):
    """The leader is killed under load."""
    leader = session.cluster.leader()
    words = session.words("gap", "--seconds", "6", all_members=True)
    with subprocess.Popen(tied(words), stdout=subprocess.PIPE, text=True) as load:
        time.sleep(1.5)
        leader.signal(signal.SIGKILL)
        report = json.loads(load.communicate(timeout=60)[0])
    leader.process.wait(10)
    session.keep("failover_gap", report)


def idle(session, scale):
    """What it costs to do nothing."""
    time.sleep(2)
    seconds = 5 * scale
    before = session.cpu_seconds()
    time.sleep(seconds)
    used = session.cpu_seconds() - before
    session.keep("idle", {"cpu_percent": used / seconds * 100, "resident_mib": session.resident_mib()})
    session.take("idle_1000_connections", "idle", "--connections", 1000, *window(5 * scale), all_members=True)


def large(session, scale):
    """30 GB of live data on one member: values of 10 KB, scaled as asked for. Such values stand on disk
    once; compactions take room besides. Beside large work puts are due at a fixed rate, so that a stall
    would show."""
    keys = int(3_000_000 * scale)
    report = session.run("fill", "--keys", keys, "--value", 10_240, "--connections", 4, "--streams", 16,
                         "--series", 10, timeout=3000)
    report["resident_mib"] = session.resident_mib()
    report["disk_mib"] = session.disk_mib()
    session.keep("large_fill", report)
    session.take("large_put", "put", "--keys", keys, "--value", 10_240, "--rate", 1000, "--streams", 4, *window(10))
    session.take("large_list_paged", "list", "--keys", keys, "--shape", "paged", *window(60 * scale, 0))
    session.take("large_count", "list", "--keys", keys, "--shape", "count", *window(1, 0))
    session.take("large_put_beside_compaction", "during", "--keys", keys, "--value", 10_240, "--rate", 500,
                 "--activity", "compact", *window(20))
    restart(session, session.cluster.members[0], "large_restart", "stop")


class Scenario:
    """`parts`: further arguments of `run`; each part gets a new cluster. `seconds`: the usual duration of a part, where
    --seconds can replace it. `fixed_rate_parts`: those whose duration --fixed-rate-seconds replaces. With `members` None,
    `run` starts its own cluster and returns the measures."""

    def __init__(self, run, members, systems=("kvd", "etcd"), quota=QUOTA, tls=False, parts=((),), seconds=None,
                 sync_delay_ms=0, fixed_rate_parts=()):
        self.run = run
        self.members = members
        self.systems = systems
        self.quota = quota
        self.tls = tls
        self.parts = list(parts)
        self.fixed_rate_parts = list(fixed_rate_parts)
        self.seconds = seconds
        self.sync_delay_ms = sync_delay_ms

    def scale(self, args):
        return args.seconds / self.seconds if args.seconds and self.seconds else args.scale

    def measure_part(self, kvbench, implementation, scale, part):
        """Runs on a new cluster, and returns the measures by their names."""
        if self.members is None:
            measures = self.run(kvbench, implementation, scale, *part)
        else:
            with Session(kvbench, implementation, self.members, self.quota, self.tls,
                         sync_delay_ms=self.sync_delay_ms) as session:
                self.run(session, scale, *part)
            measures = session.measures
        return {name: {k: float(f"{v:.5g}") if isinstance(v, float) else v for k, v in figures.items()}
                for name, figures in measures.items()}

    def measure(self, kvbench, implementation, scale):
        return {name: figures for part in self.parts
                for name, figures in self.measure_part(kvbench, implementation, scale, part).items()}


SCENARIOS = {
    "kubernetes": Scenario(kubernetes_work.kubernetes, 3, tls=True, seconds=kubernetes_work.SECONDS,
                           parts=itertools.product(kubernetes_work.SIZES, kubernetes_work.LOADS),
                           fixed_rate_parts=[(size, load) for size in kubernetes_work.SIZES
                                             for load, rate in kubernetes_work.LOADS.items() if rate]),
    "control-plane": Scenario(control_plane, None, seconds=kubernetes_work.SECONDS),
    "lifecycle": Scenario(lifecycle.lifecycle, 1, quota=LARGE_QUOTA),
    "lifecycle-growth": Scenario(lifecycle.growth, 1, systems=("kvd",), quota=LARGE_QUOTA, parts=[(1,), (10,)]),
    "replacement": Scenario(lifecycle.replacement, 3, systems=("kvd",), quota=LARGE_QUOTA),
    "hyperscale": Scenario(lifecycle.hyperscale, 1, systems=("kvd",), quota=LARGE_QUOTA),
    "slow-disk": Scenario(slow_disk, 3, tls=True, sync_delay_ms=120),
    "cloud-disk": Scenario(cloud_disk.cloud_disk, None, parts=cloud_disk.PARTS, seconds=cloud_disk.SECONDS),
    "growth": Scenario(kubernetes_work.growth, 3, systems=("kvd",), tls=True, seconds=kubernetes_work.SECONDS,
                       parts=[(1,), (10,)]),
    "flat": Scenario(kubernetes_work.flat, 3, systems=("kvd",), tls=True, seconds=kubernetes_work.FLAT_SECONDS),
    "hot": Scenario(hot, 3),
    "users": Scenario(users, 3),
    "values": Scenario(values, 3, parts=[(name,) for name in VALUES]),
    "list": Scenario(lists, 1, parts=[(10_000, "_10k"), (100_000, "")]),
    "reads": Scenario(reads.reads, 1, parts=[(size,) for size in reads.SIZES]),
    "busy-pages": Scenario(reads.busy_pages, 1, systems=("kvd",)),
    "watch": Scenario(watch, 3),
    "lease": Scenario(leases, 3),
    "during": Scenario(during, 3),
    "failover": Scenario(failover, 3),
    "distance": Scenario(distance.distance, None, parts=distance.NETWORKS),
    "idle": Scenario(idle, 3),
    "million": Scenario(million, 1),
    "large": Scenario(large, 1, systems=("kvd",), quota=LARGE_QUOTA),
}
