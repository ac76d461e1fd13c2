"""The metrics of kvd and of a real etcd 3.7 after the same work: equal names, types, labels and buckets, except for a list
with reasons; equal counters of requests, puts, deletes, watches and leases; every histogram has moved."""
import contextlib
import os
import re
import shutil
import subprocess
import sys
import threading
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, metrics, releases, testing
from lib.cluster import Cluster, clean_environment, wait_until

# Few entries in memory, so that a member that joins gets a snapshot.
ARGS = ["--metrics", "extensive", "--snapshot-count", "20", "--snapshot-catchup-entries", "5",
        "--watch-progress-notify-interval", "1s"]

# Metrics that only one of both may have, by the beginning of their names.
NOT_COMPARED = {
    "etcd_debugging_store_": "of the v2 API, which kvd does not have; they are always 0",
    "etcd_grpc_proxy_": "of etcd's proxy; in a member they are always 0",
    "go_": "of Go's runtime; those that dashboards show are there",
    "etcd_network_disconnected_peers_total": "only after a failure",
    "etcd_network_peer_received_failures_total": "only after a failure",
    "etcd_network_peer_sent_failures_total": "only after a failure",
}
GO_METRICS = ("go_goroutines", "go_threads", "go_memstats_alloc_bytes", "go_memstats_heap_inuse_bytes", "go_memstats_sys_bytes")
# In the alerts and the dashboard: labels, and metrics that are there only when something is wrong.
LABELS = {"grpc_code", "grpc_method", "grpc_service", "grpc_type"}
ONLY_IN_TROUBLE = {"etcd_network_peer_sent_failures_total", "etcd_debugging_server_alarms", "kvd_problems"}
# Only with --backup-to. backup_drill.py evaluates their alerts.
OF_THE_ARCHIVE = {"kvd_backup_restorable", "kvd_backup_breaks_total", "kvd_backup_newest_restorable_age_seconds",
                  "kvd_backup_free_bytes", "kvd_backup_written_bytes_total"}
WITH_TLS = {"kvd_tls_certificate_expiry_timestamp_seconds"}
# Only with limits. tenants_kubernetes.py evaluates their alerts.
WITH_LIMITS = {"kvd_limit_fill_ratio", "kvd_limit_max_writes_per_second", "kvd_limit_puts_total", "kvd_limit_refusals_total",
               "kvd_limit_watches_behind", "kvd_limit_put_bytes_total", "kvd_limit_max_bytes_per_second",
               "kvd_limit_waiting_writes"}
SECRET = "s3cret-marker"

# Counters, with labels, that must grow equally during the work.
EQUAL = [
    ("etcd_mvcc_put_total", {}),
    ("etcd_mvcc_delete_total", {}),
    ("etcd_debugging_lease_granted_total", {}),
    ("etcd_debugging_lease_revoked_total", {}),
    ("etcd_debugging_lease_renewed_total", {}),
    ("etcd_debugging_server_lease_expired_total", {}),
    ("etcd_debugging_mvcc_events_total", {}),
    ("etcd_debugging_mvcc_total_put_size_in_bytes", {}),
    ("etcd_server_client_requests_total", {"type": "unary", "client_api_version": "3.7"}),
    ("etcd_server_client_requests_total", {"type": "stream", "client_api_version": "3.7"}),
    # Without streams that the client ends: etcd counts them under one of several codes, whichever it notices first.
    *[("grpc_server_handled_total", {"grpc_method": method, "grpc_code": code}) for method, code in (
        ("Put", "OK"), ("Range", "OK"), ("Range", "OutOfRange"), ("DeleteRange", "OK"), ("Txn", "OK"), ("Compact", "OK"),
        ("LeaseGrant", "OK"), ("LeaseRevoke", "OK"), ("LeaseRevoke", "NotFound"),
        ("UserAdd", "OK"), ("Snapshot", "OK"), ("Defragment", "OK"), ("HashKV", "OK"))],
    *[("grpc_server_started_total", {"grpc_method": method}) for method in ("Put", "Range", "Watch", "LeaseKeepAlive")],
    # Of streams, etcd also counts the attempt to receive after the last message.
    ("grpc_server_msg_received_total", {"grpc_method": "Put"}),
    *[("grpc_server_msg_sent_total", {"grpc_method": method}) for method in ("Put", "Watch", "LeaseKeepAlive")],
    *[("etcd_server_request_duration_seconds", {"type": kind}) for kind in ("Put", "DeleteRange", "Txn", "LeaseGrant")],
]


@contextlib.contextmanager
def watch(cluster, *args):
    """The lines that the watch prints."""
    watcher = subprocess.Popen([cluster.etcdctl_program, "--endpoints", cluster.members[0].endpoint, "watch", *args],
                            stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, env=clean_environment(), text=True)
    try:
        yield watcher.stdout
    finally:
        watcher.terminate()
        watcher.wait(10)


def use(cluster):
    """Some of everything that clients can do."""
    etcdctl = cluster.etcdctl
    # From the first revision on: on a busy machine the put can come before the watch.
    with watch(cluster, "k", "--prefix", "--rev", "1") as events:
        etcdctl("put", "k0", "ready")
        while events.readline().strip() != "ready":
            pass
        for number in range(30):
            etcdctl("put", f"k{number}", "x" * 100)
        etcdctl("get", "k1")
        etcdctl("get", "k", "--prefix")
        etcdctl("get", "k1", "--rev", "100000", check=False)
        etcdctl("del", "k1")
        etcdctl("del", "k2", "k4")
        etcdctl("txn", stdin='value("k7") = "x"\n\nput k7 y\n\nput k7 z\nput k8 z\n\n')
        etcdctl("txn", stdin='value("k7") = "z"\n\nget k7\n\nget k8\n\n')
    lease = etcdctl("lease", "grant", "100").stdout.split()[1]
    etcdctl("put", "leased", "1", "--lease", lease)
    etcdctl("lease", "keep-alive", "--once", lease)
    etcdctl("lease", "revoke", lease)
    etcdctl("lease", "revoke", lease, check=False)
    etcdctl("lease", "grant", "1")  # expires
    etcdctl("user", "add", "someone:password")
    etcdctl("compaction", "--physical", "20")
    etcdctl("endpoint", "hashkv")
    etcdctl("snapshot", "save", os.path.join(cluster.directory, "backup"))
    etcdctl("defrag")
    for path in ("health", "livez", "readyz", "metrics"):
        with urllib.request.urlopen(f"{cluster.members[0].client_url}/{path}", timeout=10) as response:
            response.read()


def more(cluster):
    """What changes numbers that are to be equal, and a second member, which gets a snapshot."""
    first, second = cluster.members[0], cluster.spare("m1")
    with http2.Connection(first.client_port) as client:
        client.call("/etcdserverpb.Maintenance/Hash")
        # So many that the log is cut.
        for _ in range(25):
            for stream in [client.send("/etcdserverpb.KV/Put", http2.message((1, b"many"))) for _ in range(100)]:
                client.finish(stream)
    cluster.etcdctl("member", "add", "m1", "--peer-urls", second.peer_url)
    second.joins = f"m0={first.peer_url},m1={second.peer_url}"
    second.start()
    cluster.members.append(second)
    second.wait_healthy()


def work(implementation, etcdctl, result):
    with Cluster(implementation, 1, args=ARGS) as cluster:
        cluster.etcdctl_program = etcdctl
        first = cluster.members[0]
        before = metrics.scrape(first)
        use(cluster)
        wait_until("the lease has expired",
                   lambda: metrics.scrape(first)["etcd_debugging_server_lease_expired_total"].value() == 1, 15)
        after = metrics.scrape(first)
        with watch(cluster, "nothing", "--progress-notify"):
            more(cluster)
            # The members probe each other every few seconds, and the idle watch is told of progress every second.
            round_trips = "etcd_network_peer_round_trip_time_seconds"
            progress = "etcd_debugging_server_watch_send_loop_progress_duration_seconds"

            def moved():
                pages = [metrics.scrape(member) for member in cluster.members]
                counts = {name: [page[name].count() if name in page else 0 for page in pages]
                          for name in (round_trips, progress)}
                return all(counts[round_trips]) and any(counts[progress])

            wait_until("round trips and progress", moved, 30, pause=0.5)
            result[implementation.name] = before, after, [metrics.scrape(member) for member in cluster.members]


def merged(pages):
    """All members' metrics as those of one."""
    families = {}
    for page in pages:
        for name, family in page.items():
            known = families.setdefault(name, metrics.Family(name, family.kind))
            for key, value in family.samples.items():
                known.samples[key] = known.samples.get(key, 0) + value
    return families


def listed(name, exceptions):
    return any(name.startswith(prefix) for prefix in exceptions)


def compare_form(etcd, kvd):
    wrong = []
    for name, theirs in etcd.items():
        if listed(name, NOT_COMPARED):
            continue
        ours = kvd.get(name)
        if ours is None:
            wrong.append(f"{name}: missing")
            continue
        for what, a, b in (("type", theirs.kind, ours.kind), ("labels", theirs.label_names(), ours.label_names()),
                           ("buckets", theirs.bounds(), ours.bounds())):
            if a != b:
                wrong.append(f"{name}: {what}: etcd has {a}, kvd {b}")
    wrong += [f"{name}: not in etcd" for name in kvd
              if name not in etcd and not name.startswith("kvd_") and not listed(name, NOT_COMPARED)]
    wrong += [f"{name}: has not moved" for name, family in kvd.items() if family.kind == "histogram" and not family.count()]
    return wrong


def growth(before, after, name, labels):
    families = [page.get(name) for page in (before, after)]
    if families[1] is not None and families[1].kind == "histogram":
        counts = [sum(value for (sample, found), value in (family.samples.items() if family else ())
                      if sample.endswith("_count") and set(labels.items()) <= set(found)) for family in families]
        return counts[1] - counts[0]
    values = [family.value(**labels) if family else 0 for family in families]
    return values[1] - values[0]


def named_metrics(page):
    """The alerts and the dashboard name no metric that does not exist."""
    directory = os.path.join(releases.ROOT, "deploy", "monitoring")
    for file in os.listdir(directory):
        with open(os.path.join(directory, file)) as content:
            text = content.read()
        names = {re.sub("_(bucket|sum|count)$", "", name)
                 for name in re.findall(r"\b(?:etcd|grpc|kvd|process|os|go)_[a-z0-9_]+", text)}
        unknown = names - set(page) - LABELS - ONLY_IN_TROUBLE - OF_THE_ARCHIVE - WITH_TLS - WITH_LIMITS
        assert names and not unknown, f"{file}: {unknown}"
    if shutil.which("promtool"):
        subprocess.run(["promtool", "check", "rules", os.path.join(directory, "kvd-alerts.yml")], check=True,
                       stdout=subprocess.DEVNULL)
    else:
        testing.skip_part("there is no promtool")


def slow_requests(implementation):
    """With these limits every request is slow. The log names the keys and no value, and a storm makes few lines."""
    limits = ["--warning-unary-request-duration", "1ns", "--experimental-warning-apply-duration", "1ns"]
    with Cluster(implementation, 1, args=limits) as cluster:
        member = cluster.members[0]
        cluster.etcdctl("user", "add", f"someone:{SECRET}")

        def reported():
            # Of several requests in one second not all have a line.
            cluster.etcdctl("put", "slow-key", SECRET)
            log = [line for line in member.log().splitlines() if "slow-key" in line]
            return all(any(text in line for line in log) for text in ("apply request took too long", "request stats"))

        wait_until("the slow put is in the log", reported, 15, pause=0.4)
        begun = time.monotonic()
        with http2.Connection(member.client_port) as client:
            request = http2.message((1, b"storm"), (2, SECRET.encode()))
            for _ in range(20):
                for stream in [client.send("/etcdserverpb.KV/Put", request) for _ in range(100)]:
                    client.finish(stream)
        took = time.monotonic() - begun
        cluster.etcdctl("put", "a", "b")
        log = member.log()
        lines = log.count('"request stats"') + log.count('"apply request took too long"')
        assert lines < 10 * (took + 5), f"{lines} lines in {took} s"
        assert SECRET not in log
        testing.step(f"slow requests: {lines} lines for 2000 of them in {took:.1f} s, and no value")


def main():
    args = testing.arguments(__doc__)
    etcd, etcdctl = releases.released_etcd("3.7"), releases.program("3.7", "etcdctl")
    result = {}
    threads = [threading.Thread(target=work, args=(server, etcdctl, result)) for server in (etcd, args.implementation)]
    for thread in threads:
        thread.start()
    slow_requests(args.implementation)
    for thread in threads:
        thread.join()
    assert len(result) == 2, "a cluster has failed: see above"
    testing.step("both have done the work")
    wrong = compare_form(merged(result["etcd"][2]), merged(result["kvd"][2]))
    for name, labels in EQUAL:
        counted = {server: growth(result[server][0], result[server][1], name, labels) for server in result}
        if counted["etcd"] != counted["kvd"] or not counted["kvd"]:
            wrong.append(f"{name}{labels or ''}: {counted}")
    wrong += [f"{name}: missing" for name in GO_METRICS if name not in merged(result["kvd"][2])]
    assert not wrong, "\n".join(wrong)
    named_metrics(merged(result["kvd"][2]))
    names = [name for name in merged(result["etcd"][2]) if not listed(name, NOT_COMPARED)]
    testing.step(f"{len(names)} metrics have etcd's form, {len(EQUAL)} counters are equal")


if __name__ == "__main__":
    main()
