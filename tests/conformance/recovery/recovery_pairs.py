"""Two recoveries in a row: of servers, with the settings of the Helm chart, or in the library.

The events are a failover, the restore of a file or of the archive, and the loss of the successor's disk or of all disks. A
seed chooses the machines, the sources, a slip in each recipe (pairs/operators.py), and whether there is a password. For
servers it also chooses the cluster: three or five members; a cluster file, a static list, DNS, a discovery URL or the
manifests of kubeadm; with or without a --wal-dir that is a mount point.
After each event:

- the machines that run are one cluster with the old ID, and in the end all vote;
- each acknowledged write is there, unless the command has named its loss;
- no revision or term has fallen, and the archive verifies.

Last, a majority boots from its disks of the first day, and the other members must stop it.

short: two or three pairs. long: all 25 ordered pairs.
PAIRS_SEED sets the seed, and PAIRS_JOBS how many cases run at once.
PAIRS runs other cases, as in PAIRS="failover:asleep,file:none disk:none,disks:too_few". A case of servers can begin with its
cluster, as in "dns/5/mounted=file:none,failover:late".
"""
import concurrent.futures
import itertools
import os
import pathlib
import random
import sys
import traceback

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.cluster import die_with_parent
from pairs.installation import Installation
from pairs.operators import EVENTS, ChartOperator, KubeadmOperator, LibraryOperator, Operator, StaticOperator
from pairs.settings import PASSWORD, Chart, ClusterFile, Discovery, Dns, Kubeadm, Library, Static

SERVERS = {"cluster_file": (ClusterFile, Operator), "static": (Static, StaticOperator), "dns": (Dns, StaticOperator),
           "discovery": (Discovery, StaticOperator), "kubeadm": (Kubeadm, KubeadmOperator)}
SETTINGS = {"servers": SERVERS["cluster_file"], "chart": (Chart, ChartOperator), "library": (Library, LibraryOperator)}
SHORT = {
    "servers": ["cluster_file/3/mounted=failover:asleep,file:none", "cluster_file/3/plain=archive:too_many,archive:early",
                "file:asleep,disk:none"],
    "chart": ["archive:none,disks:too_few", "failover:late,file:none"],
    "library": ["file:too_many,failover:late", "failover:asleep,disk:none"],
}
SIDE_BY_SIDE = int(os.environ.get("PAIRS_JOBS", "7"))
SEED = testing.seed("PAIRS_SEED")


def all_pairs(setting):
    """Each event takes its slips in turn, so that each slip occurs with any seed."""
    rng = random.Random(f"{SEED} {setting}")
    slips = {event: SETTINGS[setting][1].slips(event) for event in EVENTS}
    turns = {event: itertools.cycle(rng.sample(own, len(own))) for event, own in slips.items()}
    return [",".join(f"{event}:{next(turns[event])}" for event in pair) for pair in itertools.product(EVENTS, repeat=2)]


def with_clusters(cases):
    """The cases take the clusters in turn, so that the 25 pairs have each cluster with any seed."""
    clusters = ["/".join(parts) for parts in itertools.product(SERVERS, ("3", "5"), ("plain", "mounted"))]
    turns = itertools.cycle(random.Random(SEED).sample(clusters, len(clusters)))
    return [case if "=" in case else f"{next(turns)}={case}" for case in cases]


def play(site, operator, case):
    site.found(password=operator.rng.choice([None, None, PASSWORD]))
    operator.copy_disks()
    site.check()
    for step in case.split(","):
        event, slip = step.split(":")
        assert event in EVENTS and slip in operator.slips(event), f"there is no step {step}"
        site.save_backup()
        site.write(*site.running())
        operator.handle(event, slip)
        site.check()
    if site.running() != site.machines:
        operator.bring_back(old_boots=operator.majority)
    if site.ledger.has_recovered:
        operator.boot_copies()
        site.check()


def run_case(args, case):
    """Returns the report of a failure, or None."""
    cluster, _, steps = case.rpartition("=")
    (make_setting, make_operator), shape = SETTINGS[args.setting], {}
    if cluster:
        kind, size, log = cluster.split("/")
        (make_setting, make_operator), shape = SERVERS[kind], {"size": int(size), "mounts_log": log == "mounted"}
    with Scratch() as scratch:
        directory = pathlib.Path(scratch)
        site = Installation(make_setting(args, directory, **shape), directory)
        try:
            play(site, make_operator(site, random.Random(f"{SEED} {args.setting} {case}")), steps)
        except Exception:
            return f"{site.report()}\n{traceback.format_exc()}"
        finally:
            site.setting.resources.close()
    return None


def main():
    args = testing.arguments(__doc__, setting=list(SETTINGS), length=["short", "long"])
    cases = os.environ.get("PAIRS", "").split() or (SHORT[args.setting] if args.length == "short" else all_pairs(args.setting))
    if args.setting == "servers":
        testing.need_program("dnsmasq")
        testing.enter_own_network()
        cases = with_clusters(cases)
    failed = []
    with concurrent.futures.ProcessPoolExecutor(min(SIDE_BY_SIDE, len(cases)), initializer=die_with_parent) as pool:
        runs = {pool.submit(run_case, args, case): case for case in cases}
        for run in concurrent.futures.as_completed(runs):
            if report := run.result():
                failed.append(runs[run])
                print(f"=== {runs[run]}\n{report}")
            testing.step(f"{runs[run]} {'FAILED' if report else 'holds'}")
    assert not failed, f'to repeat the failed cases: PAIRS_SEED={SEED} PAIRS="{" ".join(failed)}"'


if __name__ == "__main__":
    main()
