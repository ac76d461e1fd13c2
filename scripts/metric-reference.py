#!/usr/bin/env python3
"""Prints docs/metrics.md, from the names and help texts in the source.

  metric-reference.py > docs/metrics.md

The script reads the source, because a running member shows many metrics only in some states.
The text before and after the tables is in scripts/reference/metrics.md.
"""
import pathlib
import re
import sys
from collections.abc import Iterator
from typing import NamedTuple

SOURCE = pathlib.Path(__file__).resolve().parents[1] / "src"
HANDWRITTEN = pathlib.Path(__file__).resolve().parent / "reference/metrics.md"
NAME = r"(?:kvd|etcd|grpc_server|process|promhttp|os|go)_[a-z0-9_]+"
# A call with a literal name and a literal help text, such as sink.Gauge("kvd_disk_free_bytes", "Free bytes ...", ...).
CALL = re.compile(rf'(\w+)\(\s*"({NAME})",\s*((?:"[^"]*"\s*)+)[,)]')
TYPE_OF_FUNCTION = {
    "Counter": "counter", "AddCounter": "counter", "AddCounters": "counter", "count": "counter",
    "Gauge": "gauge", "gauge": "gauge", "AddGauge": "gauge", "AddGauges": "gauge",
    "Histogram": "histogram", "AddHistograms": "histogram", "Seconds": "histogram", "NoTime": "histogram",
}


class Metric(NamedTuple):
    type: str
    help: str


# The metrics whose name reaches the call through a variable. Each pattern matches whole names.
INDIRECT = {
    "etcd_network_snapshot_.*_inflights_total": Metric("gauge", "Snapshots that are being transferred."),
    "etcd_network_snapshot_.*_failures": Metric("counter", "Snapshots whose transfer failed."),
    "etcd_network_snapshot_.*_success": Metric("counter", "Snapshots that were transferred."),
    "etcd_network_snapshot_.*_seconds": Metric("histogram", "How long the transfer of a snapshot takes."),
    "etcd_server_learner_promote_failures": Metric(
        "counter", "The total number of failed learner promotions (likely learner not ready) while this member is leader."),
    "go_memstats_.*": Metric("gauge", "Resident memory size in bytes."),
}

# A metric belongs to the first section whose pattern matches the beginning of its name.
SECTIONS = [
    ("kvd_backup_", "The archive", "These metrics exist with `--backup-to`. See [Archives](archive.md#checks)."),
    ("kvd_(digest|scrub|self_repair|database_damaged)", "Checks and repairs of the data",
     "See [Checks of the data](monitoring.md#checks-of-the-data) and [Self-repair](troubleshooting.md#self-repair)."),
    ("kvd_leader_", "The preferred leader", "See [Prefer a leader](members.md#prefer-a-leader)."),
    ("kvd_(memory|disk|database)_", "Memory and disk space", "See [Sizing](sizing.md#memory)."),
    ("kvd_limit_", "Limits",
     "Each [limit](tenants.md#limits) has these metrics, with the label `prefix` or `user`. On the client URLs, a user gets\n"
     "only the limits that it may see. The URLs of `--listen-metrics-urls` show all limits, so keep tenants away from them."),
    ("kvd_trace_", "Traces", "These metrics exist with `--enable-distributed-tracing`. See [Traces](monitoring.md#traces)."),
    ("kvd_", "Members and requests", "[Requests are slow](troubleshooting.md#requests-are-slow) explains the stages of a write."),
    ("etcd_|grpc_", "Metrics of etcd",
     "These metrics have the names of etcd 3.7. A few of them [have another meaning](#what-differs-from-etcd)."),
    ("", "The process", "The `go_` metrics exist for etcd's dashboards. They report kvd's threads and memory."),
]


def read_metrics() -> dict[str, Metric]:
    """Exits if a file of metrics has a name that no rule covers, so that the page cannot lack it silently."""
    metrics, names = {}, set()
    texts = [path.read_text(encoding="utf-8") for path in sorted(SOURCE.rglob("*.cc"))]
    for text in texts:
        calls = [call for call in CALL.findall(text) if call[0] in TYPE_OF_FUNCTION]
        for function, name, literals in calls:
            metrics[name] = Metric(TYPE_OF_FUNCTION[function], "".join(re.findall(r'"([^"]*)"', literals)))
        if calls:
            names.update(re.findall(rf'"({NAME})"', text))
    for name in sorted(names - metrics.keys()):
        found = [metric for pattern, metric in INDIRECT.items() if re.fullmatch(pattern, name)]
        if not found:
            sys.exit(f"metric-reference.py: cannot find the type and the help text of {name}; add it to INDIRECT")
        metrics[name] = found[0]
    return metrics


def page(metrics: dict[str, Metric]) -> Iterator[str]:
    before, after = HANDWRITTEN.read_text(encoding="utf-8").split("<!-- metrics -->")
    yield "# Metrics\n"
    yield "<!-- Written by scripts/metric-reference.py from the help texts in src and scripts/reference/metrics.md. -->\n"
    yield before.strip()
    left = dict(sorted(metrics.items()))
    for pattern, title, introduction in SECTIONS:
        yield f"\n## {title}\n\n{introduction}\n\n| metric | type | meaning |\n|---|---|---|"
        for name in [name for name in left if re.match(pattern, name)]:
            metric = left.pop(name)
            yield f"| `{name}` | {metric.type} | {metric.help} |"
    yield "\n" + after.strip()


if __name__ == "__main__":
    if len(sys.argv) != 1:
        sys.exit(__doc__)
    print("\n".join(page(read_metrics())))
