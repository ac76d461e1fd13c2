"""The lines of the budget: what each compares, and whether it holds.

A measure is the dict of figures of one round of one system. A ratio is kvd over etcd, unless its
line says "against".
"""
import statistics
from collections.abc import Callable


def ratio(measure, figure):
    """kvd's figure over etcd's in the same round."""
    def pair(kvd, etcd):
        other = etcd.get(measure)
        if figure not in kvd.get(measure, {}) or other is None or not other.get(figure):
            return None
        return kvd[measure][figure] / other[figure]
    return pair


def own(measure, figure):
    """kvd's figure alone."""
    return lambda kvd, etcd: kvd.get(measure, {}).get(figure)


class Line:
    """One comparison. `value(kvd, etcd)` of each round; the median must be on the right side of `goal`."""

    def __init__(self, work, what, scenario, value, goal, at_least, unit="×", measure=None):
        self.work = work
        self.what = what
        self.scenario = scenario
        self.value = value
        self.goal = goal
        self.at_least = at_least
        self.unit = unit
        self.measure = measure

    def values(self, rounds):
        found = (self.value(r.get("kvd", {}), r.get("etcd", {})) for r in rounds)
        return [v for v in found if v is not None]

    def holds(self, rounds):
        values = self.values(rounds)
        if not values:
            return None
        median = statistics.median(values)
        return median >= self.goal if self.at_least else median <= self.goal


def compared(work, what, scenario, measure, figure, goal):
    """kvd's figure over etcd's. A goal above 1 is a minimum, any other a maximum."""
    return Line(work, what, scenario, ratio(measure, figure), goal, goal > 1, measure=measure)


def at_most(work, what, scenario, measure, figure, goal, unit):
    return Line(work, what, scenario, own(measure, figure), goal, False, unit, measure)


def grown(figure: str, small: str, large: str, per: float = 1) -> Callable[[dict, dict], float | None]:
    """kvd's figure in the measure `large` over that in `small`, divided by `per`."""
    def value(kvd: dict, etcd: dict) -> float | None:
        few, many = (kvd.get(measure, {}).get(figure) for measure in (small, large))
        return many / few / per if few and many else None
    return value


def kubernetes_lines(size):
    """`size`: 1k, 4k or 10k."""
    for load, measure in (("saturated", f"{size}_saturated"), ("1,000 a second", f"{size}_1000")):
        work = f"{size[:-1]} kB, {load}"
        if load == "saturated":
            yield at_most(work, "bytes written per byte of payload", "kubernetes", measure, "written_per_payload", 1.5, "")
        else:
            yield compared(work, "CPU per write", "kubernetes", measure, "cpu_us_per_op", 0.5)
            yield compared(work, "p99", "kubernetes", measure, "p99_us", 0.3)
            yield compared(work, "p99.9", "kubernetes", measure, "p999_us", 0.5)
            yield compared(work, "peak memory of a member", "kubernetes", measure, "member_peak_mib", 0.75)
            yield compared(work, "largest data directory", "kubernetes", measure, "directory_peak_mib", 1)


PUT = "put, 3 members, 256 B, 256 in flight"
SINGLE = "put, 1 client, fsync on"
LINEARIZABLE = "linearizable read"
SERIALIZABLE = "serializable read"
LIST = "list 100 k keys"
WATCH = "watch, 10 k watchers"
BESIDE = "p99 of puts beside"
MEMORY = "memory, 1 M keys × 256 B"
FAILOVER = "leader killed → first acknowledged write"
DISTANT = "3 members, 40 ms apart, median"
DISTANT_MS = {"follower_get": 48, "leader_get": 48, "follower_renew": 92, "leader_renew": 48}
READS = {"pages": 0.05, "queue": 0.05, "compacted_queue": 0.5, "overwritten": 0.5, "deletion": 0.5, "replay": 0.5, "top": 0.5}

LINES = [
    *(line for size in ("1k", "4k", "10k") for line in kubernetes_lines(size)),
    compared("control plane", "CPU", "control-plane", "control_plane", "cpu_seconds", 0.3),
    compared("control plane", "peak memory of a member", "control-plane", "control_plane", "member_peak_mib", 0.75),
    compared("lease renewals", "throughput", "lease", "keepalive_100k", "ops_per_second", 3),
    Line("ten times the objects", "CPU per write, against 5,000 objects", "growth",
         grown("cpu_us_per_op", "objects_x1", "objects_x10"), 1.5, False, measure="objects_x10"),
    at_most("last third against first", "memory of a member", "flat", "flat", "memory_drift", 1.1, "×"),
    at_most("last third against first", "data directory", "flat", "flat", "directory_drift", 1.1, "×"),
    at_most("last third against first", "p99", "flat", "flat", "p99_drift", 1.25, "×"),
    compared(PUT, "throughput", "hot", "put_256_in_flight", "ops_per_second", 8),
    at_most(PUT, "CPU of the cluster per put", "hot", "put_256_in_flight", "cpu_us_per_op", 15, " µs"),
    compared(SINGLE, "median latency", "hot", "put_1_client", "p50_us", 0.4),
    compared(LINEARIZABLE, "throughput", "hot", "get_linearizable", "ops_per_second", 10),
    compared(SERIALIZABLE, "throughput", "hot", "get_serializable", "ops_per_second", 10),
    compared(LIST, "unary, bytes/s", "list", "list_unary", "mib_per_second", 6),
    compared(LIST, "pages of 500, bytes/s", "list", "list_paged", "mib_per_second", 6),
    compared(LIST, "streamed, bytes/s", "list", "list_stream", "mib_per_second", 6),
    at_most(LIST, "16 unread unary lists, memory", "list", "slow_readers", "more_mib", 64, " MiB"),
    at_most(LIST, "16 unread streamed lists, memory", "list", "slow_readers_stream", "more_mib", 64, " MiB"),
    compared(WATCH, "200 events/s to 100 watchers each: events per CPU second, without the puts", "watch",
             "watch_delivery", "events_per_delivery_cpu_second", 10),
    compared(WATCH, "all on one key: events per CPU second", "watch", "watch_one_key", "events_per_cpu_second", 10),
    compared(WATCH, "1 k events/s to 100 watchers each: p99 of delivery", "watch", "watch_100_keys", "p99_us", 0.2),
    compared(WATCH, "1 k events/s to 1 watcher each: p99 of delivery", "watch", "watch_10k_keys", "p99_us", 0.2),
    compared(BESIDE, "compaction", "during", "put_beside_compact", "p99_us", 0.25),
    compared(BESIDE, "lists of 100 k keys", "during", "put_beside_list", "p99_us", 0.25),
    compared(BESIDE, "snapshots", "during", "put_beside_snapshot", "p99_us", 0.25),
    compared(BESIDE, "10 k watchers that do not read", "during", "put_beside_watchers", "p99_us", 0.25),
    compared(MEMORY, "resident after the load", "million", "fill_1m", "resident_mib", 0.25),
    compared(MEMORY, "resident after a restart", "million", "restart_1m", "resident_mib", 0.25),
    *(compared("2 GB", f"{measure.replace('_', ' ')}: {what}", "lifecycle", measure, figure, goal)
      for what, figure, goals in (
          ("time", "took_seconds", {"new_member": 0.5, "backup": 0.7, "restore": 1, "cold_restart": 0.5, "first_list": 0.5,
                                    "first_list_in_large_pages": 0.5}),
          ("bytes", "moved_mib", {"new_member": 0.5, "backup": 1}))
      for measure, goal in goals.items()),
    *(Line("10 GB against 1 GB", f"{step.replace('_', ' ')}: time per GB", "lifecycle-growth",
           grown("took_seconds", f"{step}_1gb", f"{step}_10gb", per=10), 1.3, False, measure=f"{step}_10gb")
      for step in ("new_member", "backup", "restore", "cold_restart", "first_list")),
    *(line for row, goal in READS.items() for line in (
        compared(row.replace("_", " "), "CPU", "reads", f"{row}_large", "cpu_seconds", goal),
        Line(row.replace("_", " "), "CPU, against a tenth of the keys", "reads",
             grown("cpu_seconds", f"{row}_small", f"{row}_large"), 12, False, measure=f"{row}_large"))),
    Line("pages of a million keys", "time beside writes, against an idle store", "busy-pages",
         grown("took_seconds", "idle_pages", "busy_pages"), 2, False, measure="busy_pages"),
    at_most("10,000 updates a second", "p99", "hyperscale", "updates", "p99_us", 100_000, " µs"),
    at_most("10,000 updates a second", "longest pause", "hyperscale", "updates", "max_us", 500_000, " µs"),
    *(at_most(DISTANT, call.replace("_", " "), "distance", f"3_at_40ms_{call}", "p50_us", goal * 1000, " µs")
      for call, goal in {"follower_get_alone": 48, **DISTANT_MS,
                         **{f"{call}_beside_puts": goal for call, goal in DISTANT_MS.items()}}.items()),
    *(compared(DISTANT, f"{place} put", "distance", f"3_at_40ms_{place}_put", "p50_us", 1) for place in ("leader", "follower")),
    *(at_most(f"{file_system}, {work}", what, "cloud-disk", f"{file_system}_{measure}", figure, goal, unit)
      for file_system in ("ext4", "xfs") for work, what, measure, figure, goal, unit in (
          ("2 ms, 4 kB", "mean", "latency_put_4k", "mean_in_writes", 1.3, " writes"),
          ("2 ms, 256 B", "p99", "latency_put_256", "p99_in_writes", 1.5, " writes"),
          ("2 ms, 4 kB", "device writes per sync", "latency_put_4k", "device_writes_per_sync", 1.1, ""),
          ("25 MB/s, 500 puts a second", "longest put", "cap_put_4k", "max_us", 300_000, " µs"))),
    *(Line(f"{file_system}, 25 MB/s, 500 puts a second", "p99", "cloud-disk", ratio(f"{file_system}_cap_put_4k", "p99_us"), 3,
           at_least=False, measure=f"{file_system}_cap_put_4k") for file_system in ("ext4", "xfs")),
    compared(FAILOVER, "time", "failover", "failover_gap", "gap_ms", 0.3),
]
