#!/usr/bin/python3
"""Every subcommand of kvbench, for a moment, against one kvd (--impl etcd: an etcd): it ends well, all of its answers
were right, and something was done. Speed is not looked at. `long`: three members, also under a real control plane.
"""
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "tests", "conformance"))
from lib import testing  # noqa: E402
from lib.cluster import Cluster  # noqa: E402
import smoke_scenarios  # noqa: E402
from session import Session  # noqa: E402

KEYS = 2000
BRIEF = ["--seconds", "0.5", "--warmup", "0.1"]
SMALL = ["--keys", str(KEYS), "--value", "100"]

# Subcommand, options, the figure that must be above zero.
RUNS = [
    ("ready", ["--timeout", "20"], "served"),
    ("fill", [*SMALL, "--series", "0.1"], "revision"),
    ("put", [*SMALL, *BRIEF], "operations"),
    ("put", [*SMALL, *BRIEF, "--sequential", "--rate", "200"], "operations"),
    ("put", ["--keys", str(KEYS), "--value", "65536", *BRIEF, "--connections", "2", "--streams", "2"], "operations"),
    ("fill", [*SMALL, "--batch", "64"], "operations"),
    ("get", [*SMALL, *BRIEF], "operations"),
    ("get", [*SMALL, *BRIEF, "--serializable"], "operations"),
    ("txn", [*SMALL, *BRIEF, "--operations", "100"], "operations"),
    ("list", ["--keys", str(KEYS), *BRIEF], "lists"),
    ("list", ["--keys", str(KEYS), *BRIEF, "--shape", "paged", "--page", "300", "--streams", "2"], "lists"),
    ("list", ["--keys", str(KEYS), *BRIEF, "--shape", "stream"], "lists"),
    ("list", ["--keys", str(KEYS), *BRIEF, "--shape", "keys"], "lists"),
    ("list", ["--keys", str(KEYS), *BRIEF, "--shape", "count"], "lists"),
    ("slow-reader", ["--keys", str(KEYS), "--seconds", "0.5"], "peak_mib"),
    ("lease-grant", ["--count", "500"], "operations"),
    ("keepalive", ["--leases", "500", *BRIEF], "operations"),
    ("watch", ["--watchers", "300", "--keys", "1", *BRIEF], "operations"),
    ("watch", ["--watchers", "300", "--keys", "7", "--rate", "100", *BRIEF], "operations"),
    ("during", [*SMALL, *BRIEF, "--rate", "200", "--activity", "list"], "operations"),
    ("during", [*SMALL, *BRIEF, "--rate", "200", "--activity", "snapshot"], "operations"),
    ("during", [*SMALL, *BRIEF, "--rate", "200", "--activity", "compact", "--every", "0.2"], "operations"),
    ("during", [*SMALL, *BRIEF, "--rate", "200", "--activity", "watchers"], "operations"),
    ("gap", ["--seconds", "0.5"], "operations"),
    ("idle", ["--connections", "50", *BRIEF], "connections"),
]
ONLY_KVD = {("list", "stream")}
FAULTS = ("errors", "rest_errors", "missing", "conflicts")


def run(kvbench, cluster, command, options):
    pids = ",".join(str(member.process.pid) for member in cluster.members)
    words = [kvbench, command, "--endpoints", cluster.endpoints, "--pids", pids, *options]
    result = subprocess.run(words, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, f"{' '.join(words)} ended with {result.returncode}: {result.stderr}"
    return json.loads(result.stdout)


def check(words, report, figure):
    assert report[figure] > 0, f"{words}: {figure} of {report}"
    for count in FAULTS:
        assert report.get(count, 0) <= 0, f"{words}: {count} in {report}"
    if "p50_us" in report:
        assert 0 < report["p50_us"] <= report["p99_us"] <= report["p999_us"] <= report["max_us"], report


def refuses(kvbench, cluster):
    """What is wrong is said, not measured."""
    for words in (["no-such-thing"], ["put", "--endpoints", cluster.endpoints, "--no-such-option", "1"],
                  ["put", "--endpoints", "127.0.0.1:1"], ["put"],
                  ["put", "--endpoints", cluster.endpoints, "--keys", "many"],
                  ["kubernetes", "--endpoints", cluster.endpoints, "--keys", "10", "--writers", "11"],
                  ["kubernetes", "--endpoints", cluster.endpoints, "--value", "10"], ["pods"]):
        result = subprocess.run([kvbench, *words], capture_output=True, text=True, timeout=60)
        assert result.returncode != 0 and result.stderr, words
    with subprocess.Popen(["sleep", "0.3"]) as brief:
        result = subprocess.run([kvbench, "put", "--endpoints", cluster.endpoints, *SMALL, "--seconds", "1", "--warmup", "0",
                                 "--pids", f"{cluster.members[0].process.pid},{brief.pid}"], capture_output=True, text=True, timeout=60)
    assert result.returncode == 1 and "does not run" in result.stderr and not result.stdout, result
    wrong = run(kvbench, cluster, "list", ["--keys", str(KEYS + 1), *BRIEF])
    assert wrong["errors"] > 0 and wrong["operations"] == 0, wrong


def main():
    args = testing.arguments(__doc__, **({"length": ("long",)} if "long" in sys.argv[1:2] else {}))
    kvbench = testing.need_helper(args, "kvbench")
    if "length" in args:
        return smoke_scenarios.long(kvbench, args.implementation)
    with Cluster(args.implementation, 1, ["--log-level", "error"]) as cluster:
        for command, options, figure in RUNS:
            if args.implementation.name != "kvd" and (command, options[-1]) in ONLY_KVD:
                continue
            if command == "keepalive" or command == "lease-grant":
                options = [*options, "--first", "1000"]
            report = run(kvbench, cluster, command, options)
            if "--seconds" in options and not any(report.get(count) for count in (figure, *FAULTS)):
                # One slow sync can outlast the half second.
                report = run(kvbench, cluster, command, [*options, "--seconds", "2"])
            check(f"{command} {' '.join(options)}", report, figure)
            testing.step(f"{command} {' '.join(options)}")
        revision = cluster.members[0].status()["header"]["revision"]
        run(kvbench, cluster, "fill", SMALL)
        caught_up = run(kvbench, cluster, "catch-up", ["--from", str(revision + 1), "--events", str(KEYS)])
        assert caught_up["operations"] == KEYS, caught_up
        refuses(kvbench, cluster)
    with Session(kvbench, args.implementation, 1, tls=True) as session:
        # Requests and answers that are longer than a TLS record and than the socket's buffer.
        check("fill with TLS", session.run("fill", "--keys", 100, "--value", 100_000), "revision")
        check("list with TLS", session.run("list", "--keys", 100, "--seconds", 2, "--warmup", 0), "lists")
    smoke_scenarios.short(kvbench, args.implementation)


if __name__ == "__main__":
    main()
