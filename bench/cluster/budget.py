"""The lines of the budget: what each compares, and whether it holds.

A measure is the dict of figures of one round of one system; `get` below reads figure NAME of measure MEASURE.
"""
import statistics


def ratio(measure, figure):
    """kvd's figure over etcd's in the same round."""
    def pair(kvd, etcd):
        other = etcd.get(measure)
        if measure not in kvd or other is None or not other.get(figure):
            return None
        return kvd[measure][figure] / other[figure]
    return pair


def own(measure, figure):
    """kvd's figure alone."""
    return lambda kvd, etcd: kvd[measure][figure] if measure in kvd else None


class Line:
    """One comparison. `value(kvd, etcd)` of each round; the median must be on the right side of `goal`."""

    def __init__(self, work, what, scenario, value, goal, at_least, unit="×", shown=None):
        self.work = work
        self.what = what
        self.scenario = scenario
        self.value = value
        self.goal = goal
        self.at_least = at_least
        self.unit = unit
        self.shown = shown  # (measure, figure): printed for both systems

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
    return Line(work, what, scenario, ratio(measure, figure), goal, goal > 1, shown=(measure, figure))


def at_most(work, what, scenario, measure, figure, goal, unit):
    return Line(work, what, scenario, own(measure, figure), goal, False, unit, (measure, figure))


def bound_of_single_put(kvd, etcd):
    """A put of one client over one sync and two round trips. The round trip is that of a serializable read, and the
    sync is that of the machine's disk in the same round."""
    if "put_1_client" not in kvd or "machine" not in kvd:
        return None
    bound = kvd["machine"]["sync_p50_us"] + 2 * kvd["get_1_client"]["p50_us"]
    return kvd["put_1_client"]["p50_us"] / bound


def highest_memory(kvd, etcd):
    """The highest peak of any measure of a scenario, kvd's over etcd's."""
    peaks = [max((figures.get("peak_mib", 0) for figures in system.values()), default=0) for system in (kvd, etcd)]
    return peaks[0] / peaks[1] if all(peaks) else None


PUT = "put, 3 members, 256 B, 256 in flight"
SINGLE = "put, 1 client, fsync on"
LINEARIZABLE = "linearizable read"
SERIALIZABLE = "serializable read"
LIST = "list 100 k keys"
WATCH = "watch, 10 k watchers"
BESIDE = "p99 of puts beside"
MEMORY = "memory, 1 M keys × 256 B"
RESTART = "restart"
FAILOVER = "leader killed → first acknowledged write"

LINES = [
    compared(PUT, "throughput with TLS", "tls", "put_256_in_flight", "ops_per_second", 15),
    compared(LINEARIZABLE, "throughput with TLS", "tls", "get_linearizable", "ops_per_second", 20),
    compared(SERIALIZABLE, "throughput with TLS", "tls", "get_serializable", "ops_per_second", 20),
    compared(PUT, "throughput", "hot", "put_256_in_flight", "ops_per_second", 8),
    at_most(PUT, "CPU of the cluster per put", "hot", "put_256_in_flight", "cpu_us_per_op", 15, " µs"),
    compared(PUT, "peak memory", "hot", "put_256_in_flight", "peak_mib", 1),
    compared(SINGLE, "median latency", "hot", "put_1_client", "p50_us", 0.4),
    Line(SINGLE, "against 1 sync + 2 round trips", "hot", bound_of_single_put, 1.1, False),
    at_most(SINGLE, "CPU of the cluster per put", "hot", "put_1_client", "cpu_us_per_op", 3 * 40, " µs"),
    compared(LINEARIZABLE, "throughput", "hot", "get_linearizable", "ops_per_second", 10),
    at_most(LINEARIZABLE, "CPU of the cluster per read", "hot", "get_linearizable", "cpu_us_per_op", 3.5, " µs"),
    compared(SERIALIZABLE, "throughput", "hot", "get_serializable", "ops_per_second", 10),
    at_most(SERIALIZABLE, "CPU of the cluster per read", "hot", "get_serializable", "cpu_us_per_op", 2.5, " µs"),
    compared(LIST, "unary, bytes/s", "list", "list_unary", "mib_per_second", 6),
    compared(LIST, "pages of 500, bytes/s", "list", "list_paged", "mib_per_second", 6),
    compared(LIST, "streamed, bytes/s", "list", "list_stream", "mib_per_second", 6),
    at_most(LIST, "16 unread unary lists, memory", "list", "slow_readers", "more_mib", 64, " MiB"),
    at_most(LIST, "16 unread streamed lists, memory", "list", "slow_readers_stream", "more_mib", 64, " MiB"),
    compared(WATCH, "1 k events/s to 100 watchers each: events per CPU second", "watch", "watch_100_keys",
             "events_per_cpu_second", 10),
    compared(WATCH, "all on one key: events per CPU second", "watch", "watch_one_key", "events_per_cpu_second", 10),
    compared(WATCH, "1 k events/s to 100 watchers each: p99 of delivery", "watch", "watch_100_keys", "p99_us", 0.2),
    compared(WATCH, "1 k events/s to 1 watcher each: p99 of delivery", "watch", "watch_10k_keys", "p99_us", 0.2),
    at_most(BESIDE, "compaction, against rest", "during", "put_beside_compact", "p99_ratio", 1.5, "×"),
    at_most(BESIDE, "lists of 100 k keys, against rest", "during", "put_beside_list", "p99_ratio", 1.5, "×"),
    at_most(BESIDE, "snapshots, against rest", "during", "put_beside_snapshot", "p99_ratio", 1.5, "×"),
    at_most(BESIDE, "10 k watchers that do not read, against rest", "during", "put_beside_watchers", "p99_ratio", 1.5, "×"),
    compared(MEMORY, "resident after the load", "million", "fill_1m", "resident_mib", 0.25),
    compared(MEMORY, "resident after a restart", "million", "restart_1m", "resident_mib", 0.25),
    *(Line("highest memory", f"scenario {scenario}", scenario, highest_memory, 1, False)
      for scenario in ("apiserver", "apiserver-single", "tls", "curve", "hot", "values", "list", "watch", "lease", "during",
                       "idle", "million", "ten-million")),
    compared(RESTART, "1 M keys", "million", "restart_1m", "ready_ms", 0.25),
    compared(RESTART, "1 M keys, after SIGKILL", "million", "restart_1m_killed", "ready_ms", 0.25),
    compared(RESTART, "10 M keys", "ten-million", "restart_10m", "ready_ms", 0.25),
    compared(FAILOVER, "time", "failover", "failover_gap", "gap_ms", 0.3),
]
