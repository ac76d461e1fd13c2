"""How fast a large database moves: to a new member, into a backup and back, and from the disk after a restart."""
import contextlib
import json
import math
import os
import pathlib
import shutil
import subprocess
import time
import urllib.request
from collections.abc import Iterator

import kubernetes_work
from session import MIB, Failed, Session

# isort: split
from lib import members, metrics, releases
from lib.cluster import Member, wait_until
from lib.slow_link import LinkedMember

PODS_PER_GB = 122_000  # each with an event
PAGES = {"first_list": 500, "first_list_in_large_pages": 10_000}  # keys
PAGE = PAGES["first_list"]
PATIENCE = 1800  # seconds
REVISION = "etcd_debugging_mvcc_current_revision"


@contextlib.contextmanager
def timed(session: Session, name: str) -> Iterator[dict[str, float]]:
    figures: dict[str, float] = {}
    os.sync()
    began = time.monotonic()
    yield figures
    session.keep(name, {"took_seconds": time.monotonic() - began, **figures})


def evict(session: Session) -> None:
    """Takes all files out of the page cache. Otherwise a small database would be read from memory, and a large one from disk."""
    os.sync()
    for path in filter(pathlib.Path.is_file, pathlib.Path(session.cluster.directory).rglob("*")):
        with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def fill(session: Session, gigabytes: float, events: int = 1) -> int:
    pods = PAGE * max(1, round(gigabytes * PODS_PER_GB / PAGE))
    report = session.run("fill", "--keys", pods, "--events", events, "--connections", 4, "--streams", 32, timeout=PATIENCE)
    if report["errors"]:
        raise Failed(f"{session.system}: fill: {report['first_error']}")
    session.settle()
    return pods


def add_learner(session: Session, new: Member) -> None:
    add = ("member", "add", new.name, f"--peer-urls={new.peer_url}", "--learner")
    new.joins = members.initial_cluster(wait_until("the addition", lambda: session.cluster.etcdctl(*add, check=False).stdout, 60))
    session.cluster.members.append(new)


def revision_of(member: Member) -> int:
    with contextlib.suppress(OSError, KeyError):
        with urllib.request.urlopen(member.client_url + "/metrics", timeout=10) as response:
            # Parsing all metrics at each poll would take a quarter of a core from the members.
            lines = [line for line in response.read().decode().splitlines(keepends=True) if REVISION in line]
        return int(metrics.parse("".join(lines))[REVISION].value())
    return 0


def total(member: Member, metric: str) -> float:
    return float(sum(metrics.scrape(member)[metric].samples.values()))


def join(session: Session, member: Member) -> None:
    new, revision = session.cluster.spare("new"), session.revision()
    # After a snapshot, etcd serves its client port only once it has applied another entry.
    early = session.cluster.spare("metrics")
    new.extra_args = [f"--listen-metrics-urls={early.client_url}"]
    add_learner(session, new)
    evict(session)
    with timed(session, "new_member") as figures:
        new.start()
        wait_until("the new member has the data", lambda: revision_of(early) == revision, PATIENCE)
        figures["moved_mib"] = total(member, "etcd_network_peer_sent_bytes_total") / MIB
    new.kill()
    session.cluster.members.remove(new)
    shutil.rmtree(new.data_dir)


def back_up_and_restore(session: Session, member: Member) -> None:
    backup, target = (os.path.join(session.cluster.directory, name) for name in ("backup.db", "restored"))
    offline = os.path.join(os.path.dirname(member.implementation.binary), "kvutl" if session.system == "kvd" else "etcdutl")
    save = [releases.program("3.7", "etcdctl"), "--endpoints", member.endpoint, "snapshot", "save", backup]
    evict(session)
    with timed(session, "backup") as figures:
        subprocess.run(save, check=True, capture_output=True, timeout=PATIENCE, env=session.environment)
        figures["moved_mib"] = os.path.getsize(backup) / MIB
    member.stop(PATIENCE)  # its compactions would compete with the restore
    evict(session)
    with timed(session, "restore"):
        subprocess.run([offline, "snapshot", "restore", backup, "--data-dir", target], check=True,
                       capture_output=True, timeout=PATIENCE)
    os.remove(backup)
    shutil.rmtree(target)


def lifecycle(session: Session, scale: float) -> None:
    """One member with 2 GB: Pods of 3 to 12 kB in scattered order, and as many events. Each step but the list
    begins with its files out of the page cache. plain_copy is `cp` and `sync` of the database."""
    (member,) = session.cluster.members
    pods = fill(session, 2 * scale)
    join(session, member)
    back_up_and_restore(session, member)
    database = os.path.join(member.data_dir, "member", "rocksdb" if session.system == "kvd" else "snap")
    with timed(session, "plain_copy") as figures:
        subprocess.run(["cp", "-r", "--reflink=never", database, member.data_dir + ".copy"], check=True, timeout=PATIENCE)
        os.sync()
        figures["disk_mib"] = session.disk_mib()
    start_cold(session, member, pods)


def growth(session: Session, scale: float, gigabytes: int) -> None:
    """The steps of `lifecycle` with 1 GB and with 10 GB."""
    lifecycle(session, scale * gigabytes / 2)
    session.measures = {f"{name}_{gigabytes}gb": figures for name, figures in session.measures.items()}


def start_cold(session: Session, member: Member, pods: int) -> None:
    """etcd counts the remaining keys for each page, so small pages alone would flatter kvd."""
    for name, page in PAGES.items():
        if member.alive():
            member.stop(PATIENCE)
        evict(session)
        with timed(session, "cold_restart"):
            member.start()
            member.wait_healthy(PATIENCE)
        with timed(session, name):
            report = session.run("list", "--shape", "paged", "--keys", pods, "--page", page, "--calls", math.ceil(pods / page),
                                 timeout=PATIENCE)
            if report["errors"] or report["lists"] != 1:
                raise Failed(f"{session.system}: the list is incomplete: {report}")


def hyperscale(session: Session, scale: float) -> None:
    """One member with the objects that EKS publishes for 100,000 nodes: 900,000 Pods and nine million small objects, 13 GB.
    Then 100,000 of them get 10,000 updates of 1 kB a second, with a watch and compactions: from 50 writers, and from 250. Each
    writer waits for its response, so 50 keep that rate only while an update takes less than 5 ms."""
    (member,) = session.cluster.members
    pods = fill(session, 7.38 * scale, events=10)
    for name, writers in (("updates", 50), ("updates_of_250_writers", 250)):
        work = kubernetes_work.Work(1024, 10_000, 40 * scale, 1, pods // 9, 15, writers=writers)
        session.keep(name, kubernetes_work.updates(session, work))
    join(session, member)
    start_cold(session, member, pods)


def replacement(session: Session, scale: float) -> None:
    """Three members with 3 GB of such objects, and 10 MB/s of puts. One is replaced over a link of 40 MB/s."""
    cluster = session.cluster
    pods = fill(session, 3 * scale)
    leader = cluster.leader()
    seconds = 20 + 80 * scale
    old = cluster.follower()
    staying = ",".join(str(member.process.pid) for member in cluster.members if member is not old)
    words = session.words("put", "--keys", pods, "--value", 10_000, "--rate", 1000, "--seconds", seconds, "--warmup", 0,
                          "--pids", staying)
    with subprocess.Popen(words, stdout=subprocess.PIPE, text=True) as load, LinkedMember(cluster, "new", 40e6) as new:
        members.until_settled(cluster, "member", "remove", old.name)
        old.kill()
        cluster.members.remove(old)
        add_learner(session, new)
        with timed(session, "replacement") as figures:
            new.start()
            wait_until("the new member catches up", lambda: revision_of(leader) - revision_of(new) < 100, PATIENCE, pause=0.5)
            figures["snapshots"] = total(leader, "etcd_network_snapshot_send_success")
        if load.poll() is not None:
            raise Failed(f"{session.system}: the new member has not caught up under load")
        report = json.loads(load.communicate(timeout=PATIENCE)[0])
    if report["errors"]:
        raise Failed(f"{session.system}: {report['errors']} puts have failed: {report['first_error']}")
    session.keep("put_beside_replacement", report)
