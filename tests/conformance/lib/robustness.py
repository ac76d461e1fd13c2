"""etcd's robustness suite on kvd, for `make proof`.

The suite makes the traffic and judges the history: linearizability, reads of old revisions, the guarantees of watches, equal
hashes. The cluster and the faults are in compatibility/robustness, because the suite's own need hooks in etcd's source, or
cut a link in one direction only. A round has namespaces of its own. It needs root, iproute2, mkfs.ext4 and loop devices.
"""
import collections
import glob
import os
import re
import shutil
import subprocess

from lib import delay_line, testing
from lib.cluster import clean_environment
from lib.releases import RELEASES, ROOT, program
from lib.suites import ISOLATED, go, write

PASSED, FAILED, UNDECIDED = "passed", "FAILED", "undecided"
# Each round of a scenario has the next of five kinds of traffic.
DECIDED_ROUNDS, MOST_ROUNDS = 2, 4
# The shell is process 1 of the round. A process that waits for a frozen volume cannot be killed, so the shell thaws them.
SCRIPT = """trap 'for disk in /run/disk-*/; do mountpoint -q "$disk" && fsfreeze -u "$disk" 2> /dev/null; done' EXIT
            trap exit INT TERM
            mount -t tmpfs tmpfs /run && ip link set lo up && echo 1 > /proc/sys/net/ipv4/ip_forward && "$@" """
# The first pattern that matches a scenario's name gives its row.
GROUPS = {
    "^control-": None,
    "^single-": "one member: kills, power failures, kills during a compaction or defragmentation",
    "^five-": "five voters: two killed or cut off, power failures, a snapshot while one is down, a replacement",
    "^mixed-": "members of kvd and etcd: kills, pauses, snapshots in both directions, catch-up from the log",
    "^distant-": "40 ms between three or five members, also with etcd: partitions and pauses",
    "^snapshot-": "a partition until a snapshot is needed, also with a killed sender or receiver, and to a read replica",
    "^log-": "catch-up from the log on disk",
    "^hang-": "a disk that hangs",
    "^(repair|replace)-": "the repair or replacement of a member",
    "": "three members: kills, restarts, pauses, partitions, power failures",
}

Round = collections.namedtuple("Round", "scenario result responses events")


def build(work):
    directory = os.path.join(os.path.abspath(work), "suites", "robustness")
    shutil.rmtree(directory, ignore_errors=True)
    shutil.copytree(os.path.join(ROOT, "tests", "conformance", "compatibility", "robustness"), directory)
    write(os.path.join(directory, "go.mod"),
          f"module kvd/robustness\n\ngo 1.26\n\nrequire go.etcd.io/etcd/tests/v3 v{RELEASES['3.7']}\n")
    testing.step("building etcd's robustness checker")
    go(directory, "test", "-c", "-o", "round.test")
    go(directory, "vet")
    return os.path.join(directory, "round.test")


def run_round(binary, kvd, scenario, number, folder):
    """Keeps the logs in FOLDER/SCENARIO.NUMBER.RESULT. A round that has such a folder does not run again."""
    logs = os.path.join(os.path.abspath(folder), f"{scenario}.{number}")
    if not glob.glob(f"{logs}.*"):
        shutil.rmtree(logs, ignore_errors=True)
        os.makedirs(logs)
        environment = {**clean_environment(), "PATH": f"{os.environ['PATH']}:/usr/sbin", "SERVER": os.path.abspath(kvd),
                       "REAL_ETCD": program("3.7", "etcd"), "SCENARIO": scenario, "PASS": str(number), "LOGS": logs,
                       "DELAY_LINE": delay_line.__file__}
        with open(f"{logs}/round", "w+", encoding="utf-8", errors="replace") as output:
            command = [*ISOLATED, "--kill-child=TERM", "sh", "-c", SCRIPT, "sh", binary, "-test.v", "-test.timeout=6m"]
            ended = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output, check=False)
            if ended.returncode < 0:
                raise KeyboardInterrupt
            output.seek(0)
            end = re.search(r"^--- (PASS|SKIP): TestRound ", output.read(), re.MULTILINE)
        os.rename(logs, f"{logs}.{FAILED if not end else PASSED if end[1] == 'PASS' else UNDECIDED}")
    [logs] = glob.glob(f"{logs}.*")
    with open(f"{logs}/round", encoding="utf-8", errors="replace") as output:
        counts = re.search(r"^counts: .* responses=(\d+) .* events=(\d+) ", output.read(), re.MULTILINE)
    testing.step(os.path.basename(logs))
    return Round(scenario, logs.rpartition(".")[2], *map(int, counts.groups() if counts else (0, 0)))


def run(work, kvd, folder, pattern):
    """A round is undecided if the checker runs out of time, or if its fault has not come about. Another one follows then."""
    binary = build(work)
    listed = subprocess.check_output([binary], env={**os.environ, "SCENARIO": ""}, text=True).split()
    rounds = []
    scenarios = [name for name in listed if name.islower() and re.fullmatch(pattern, name)]  # Go ends the list with "PASS"
    for scenario in scenarios:
        own = []
        while len(own) < MOST_ROUNDS and sum(one.result != UNDECIDED for one in own) < DECIDED_ROUNDS:
            own.append(run_round(binary, kvd, scenario, len(own), os.path.join(folder, f"robustness-{RELEASES['3.7']}")))
        rounds += own
    assert rounds, f"no scenario matches {pattern}: {listed}"
    return rounds


def unproven(rounds):
    """The scenarios with a failed round, or without a passed one."""
    results = collections.defaultdict(set)
    for one in rounds:
        results[one.scenario].add(one.result)
    return [scenario for scenario, found in results.items() if FAILED in found or PASSED not in found]


def section(rounds):
    """For docs/compatibility.md."""
    groups = collections.defaultdict(list)
    for one in rounds:
        groups[next(title for pattern, title in GROUPS.items() if re.match(pattern, one.scenario))].append(one)
    controls = groups.pop(None)
    yield f"""
## etcd's robustness checker

The checker of etcd {RELEASES['3.7']} records what its clients see during a fault. It checks that this history is
linearizable, that watches deliver each event in order, and that the members' hashes are equal. The traffic and the checks are
etcd's. The cluster, the faults and a traffic with large values are [kvd's own](../tests/conformance/compatibility/robustness).
A request may take 2 s instead of 200 ms, and no minimal rate is demanded. A round is undecided if the checker needs more than
90 s, or if the fault has not come about.

| faults | rounds passed | failed | undecided | responses checked | events checked |
|---|---|---|---|---|---|
"""
    for title, own in groups.items():
        results = collections.Counter(one.result for one in own)
        passed = [one for one in own if one.result == PASSED]
        yield (f"| {title} | {results[PASSED]} | {results[FAILED]} | {results[UNDECIDED]} "
               f"| {sum(one.responses for one in passed):,} | {sum(one.events for one in passed):,} |\n")
    yield f"""
Further rounds show that the checker can fail: a member runs without syncs and loses power, or an event is taken out of the
recorded history. The checker rejected {sum(one.result == PASSED for one in controls)} of these {len(controls)} histories.
"""
    if failed := unproven(rounds):
        yield f"\n**These scenarios failed, or had no decided round:** {', '.join(failed)}.\n"
