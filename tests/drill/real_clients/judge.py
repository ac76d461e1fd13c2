"""Compares what the clients of kvd have seen with what docs/guarantees.md publishes."""
import collections

from worker import ONE

# Where the fault fails calls on etcd too, two runs differ by chance: a call is under way or not, an election takes one to
# two election timeouts, and a client connects again earlier or later. So kvd may fail the calls of this many seconds more.
# Where etcd fails no call of any client with one endpoint, kvd must fail none.
CHANCE_SECONDS = 2

# The limits that docs/guarantees.md states: with one endpoint, these clients fail more calls than on etcd. They may fail
# those of LIMIT_SECONDS more.
NOT_WAITING = ("pick_first", "round_robin", "json")  # their calls fail at once while there is no connection
LIMITS = dict.fromkeys(("long-stall", "slow-stall", "io-error", "return", "needed-return"), NOT_WAITING)
LIMIT_SECONDS = 5


def describe(tally):
    times = [when for when, _ in tally.errors]
    texts = collections.Counter(text[:110] for _, text in tally.errors).most_common(2)
    return (f"fails {len(times)} of {tally.calls} calls, from {min(times):.1f} s to {max(times):.1f} s ("
            + "; ".join(f"{count} times {text}" for text, count in texts) + ")")


def misses(fault, result, etcd, timing):
    """What is wrong with a round of kvd. `etcd`: the same fault on etcd, or None if the fault does not pass."""
    found = list(result.violations)
    costs_on_etcd = etcd and any(tally.errors for (_, reach), tally in etcd.tallies.items() if reach == ONE)
    for client, tally in result.tallies.items():
        kind, reach = client
        if reach != ONE:
            if tally.errors:
                found.append(f"{kind} {reach} {describe(tally)}; none may fail")
        elif etcd:
            allowed = len(etcd.tallies[client].errors)
            seconds = LIMIT_SECONDS if kind in LIMITS.get(fault, ()) else CHANCE_SECONDS if costs_on_etcd else 0
            if len(tally.errors) > allowed + seconds / timing.period:
                found.append(f"{kind} with one endpoint {describe(tally)}; on etcd, {allowed}")
    return found
