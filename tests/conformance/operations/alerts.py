"""The public alerts for etcd, on kvd: each one's cause is brought about, the alert fires, and it ends when the cause is
gone. A real Prometheus scrapes the members and evaluates the conditions. Their time windows are shorter here: four seconds
stand for a minute, and a quarter of a minute for an hour.

Of the thirteen, etcdDatabaseHighFragmentationRatio is only evaluated: kvd gives the space of deleted data back by itself, so
it has no cause that stays."""
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import http2, testing
from lib.cluster import Cluster, free_port, wait_until
from lib.prometheus import Prometheus

QUOTA, VALUE_BYTES = 400_000_000, 4000
JOB = 'job=~".*etcd.*"'
FAILED = "Unknown|FailedPrecondition|ResourceExhausted|Internal|Unavailable|DataLoss|DeadlineExceeded"
CALLS = f"grpc_server_handled_total{{{JOB}"

# The conditions, as etcd publishes them for everybody's Prometheus.
CONDITIONS = {
    "etcdMembersDown":
        f"max without (endpoint) (sum without (instance) (up{{{JOB}}} == bool 0) or count without (To) "
        f"(sum without (instance) (rate(etcd_network_peer_sent_failures_total{{{JOB}}}[120s])) > 0.01)) > 0",
    "etcdInsufficientMembers":
        f"sum(up{{{JOB}}} == bool 1) without (instance) < ((count(up{{{JOB}}}) without (instance) + 1) / 2)",
    "etcdNoLeader": f"etcd_server_has_leader{{{JOB}}} == 0",
    "etcdHighNumberOfLeaderChanges":
        f"increase((max without (instance) (etcd_server_leader_changes_seen_total{{{JOB}}}) or "
        f"0*absent(etcd_server_leader_changes_seen_total{{{JOB}}}))[15m:1m]) >= 4",
    "etcdHighNumberOfFailedGRPCRequests":
        f'100 * sum(rate({CALLS}, grpc_code=~"{FAILED}"}}[5m])) without (grpc_type, grpc_code) / '
        f"sum(rate({CALLS}}}[5m])) without (grpc_type, grpc_code) > 5",
    "etcdGRPCRequestsSlow":
        f'histogram_quantile(0.99, sum(rate(grpc_server_handling_seconds_bucket{{{JOB}, grpc_method!="Defragment", '
        'grpc_type="unary"}[5m])) without(grpc_type)) > 0.15',
    "etcdMemberCommunicationSlow":
        f"histogram_quantile(0.99, rate(etcd_network_peer_round_trip_time_seconds_bucket{{{JOB}}}[5m])) > 0.15",
    "etcdHighNumberOfFailedProposals": f"rate(etcd_server_proposals_failed_total{{{JOB}}}[15m]) > 5",
    "etcdHighFsyncDurations":
        f"histogram_quantile(0.99, rate(etcd_disk_wal_fsync_duration_seconds_bucket{{{JOB}}}[5m])) > 1",
    "etcdHighCommitDurations":
        f"histogram_quantile(0.99, rate(etcd_disk_backend_commit_duration_seconds_bucket{{{JOB}}}[5m])) > 0.25",
    "etcdDatabaseQuotaLowSpace":
        f"(last_over_time(etcd_mvcc_db_total_size_in_bytes{{{JOB}}}[5m]) / "
        f"last_over_time(etcd_server_quota_backend_bytes{{{JOB}}}[5m]))*100 > 95",
    "etcdExcessiveDatabaseGrowth":
        f"predict_linear(etcd_mvcc_db_total_size_in_bytes{{{JOB}}}[4h], 4*60*60) > "
        f"etcd_server_quota_backend_bytes{{{JOB}}}",
    "etcdDatabaseHighFragmentationRatio":
        f"(last_over_time(etcd_mvcc_db_total_size_in_use_in_bytes{{{JOB}}}[5m]) / "
        f"last_over_time(etcd_mvcc_db_total_size_in_bytes{{{JOB}}}[5m])) < 0.5 and "
        f"etcd_mvcc_db_total_size_in_use_in_bytes{{{JOB}}} > 104857600",
}
SECONDS = {"s": 4 / 60, "m": 4, "h": 15}  # that stand for each unit


def shortened(condition):
    shorter = re.sub(r"(?<=[\[:])(\d+)([smh])", lambda m: f"{int(int(m[1]) * SECONDS[m[2]])}s", condition)
    return shorter.replace("4*60*60", str(4 * SECONDS["h"]))


class Proxy:
    """Passes connections on to a port, and holds what it passes back for `delay` seconds."""

    def __init__(self, target):
        self.target, self.delay = target, 0
        self.listener = socket.create_server(("127.0.0.1", free_port()))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            client, _ = self.listener.accept()
            try:
                server = socket.create_connection(("127.0.0.1", self.target))
            except OSError:
                client.close()
                continue
            threading.Thread(target=self.copy, args=(client, server, False), daemon=True).start()
            threading.Thread(target=self.copy, args=(server, client, True), daemon=True).start()

    def copy(self, source, target, slow):
        try:
            while data := source.recv(1 << 16):
                if slow:
                    time.sleep(self.delay)
                target.sendall(data)
        except OSError:
            pass
        for end in (source, target):
            try:
                end.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass


class Drill:
    def __init__(self, implementation):
        self.cluster = Cluster(implementation, 3, args=["--metrics", "extensive", "--quota-backend-bytes", str(QUOTA),
                                                        "--memory-limit", "256MiB"])
        last = self.cluster.members[2]
        self.proxy = Proxy(last.peer_port)
        last.extra_args = ["--listen-peer-urls", last.peer_url]
        last.peer_port = self.proxy.port

    def run(self):
        rules = [(name, shortened(condition)) for name, condition in CONDITIONS.items()]
        with self.cluster, Prometheus(self.cluster, rules) as self.prometheus:
            self.quiet()
            for cause in (self.leader_changes, self.slow_network, self.failed_requests, self.slow_requests,
                          self.slow_disk, self.full_database, self.lost_majority):
                cause()
            self.quiet()

    def quiet(self):
        wait_until("no alert fires", lambda: self.prometheus.firing() == set(), 180, pause=1)

    def fires(self, *names, timeout=90):
        missing = set(names)

        def seen():
            missing.difference_update(self.prometheus.firing() or ())
            return not missing

        try:
            wait_until("the alerts fire", seen, timeout, pause=0.3)
        except AssertionError as error:
            raise AssertionError(f"{error}: {missing}") from None
        testing.step(f"fired: {', '.join(names)}")

    def puts(self, member, count, size, first=0, wait=True):
        """Many at once, on one connection."""
        with http2.Connection(member.client_port) as client:
            calls = []
            for number in range(first, first + count):
                calls.append(client.send("/etcdserverpb.KV/Put",
                                         http2.message((1, b"fill%07d" % number), (2, os.urandom(size)))))
                if len(calls) >= 100 and wait:
                    while calls:
                        client.finish(calls.pop(0))
            for call in calls:
                client.finish(call)

    def leader_changes(self):
        for _ in range(6):
            leader = self.cluster.leader()
            target = next(member for member in self.cluster.members if member is not leader)
            self.cluster.etcdctl("move-leader", f"{target.status()['header']['member_id']:x}", endpoint=leader)
            time.sleep(SECONDS["m"])
        self.fires("etcdHighNumberOfLeaderChanges")

    def slow_network(self):
        self.proxy.delay = 0.3
        self.fires("etcdMemberCommunicationSlow")
        self.proxy.delay = 0

    def failed_requests(self):
        def call():
            with http2.Connection(self.cluster.members[0].client_port) as client:
                for _ in range(20):  # authentication is not enabled
                    client.finish(client.send("/etcdserverpb.Auth/Authenticate", http2.message((1, b"a"), (2, b"b"))))
            return "etcdHighNumberOfFailedGRPCRequests" in self.prometheus.firing()

        wait_until("failed requests are seen", call, 60, pause=0.5)
        self.fires("etcdHighNumberOfFailedGRPCRequests")

    def slow_requests(self):
        """The followers answer late again and again."""
        leader = self.cluster.leader()
        others = [member for member in self.cluster.members if member is not leader]

        def call():
            for member in others:
                member.pause()
            threading.Timer(0.5, lambda: [member.signal(signal.SIGCONT) for member in others]).start()
            self.cluster.etcdctl("put", "slow", "1", endpoint=leader)
            return "etcdGRPCRequestsSlow" in self.prometheus.firing()

        wait_until("slow requests are seen", call, 60, pause=0.5)
        for member in others:
            member.resume()
        self.fires("etcdGRPCRequestsSlow")

    def slow_disk(self):
        """Each sync of a follower takes longer than a second. A slow log would spare the database, so they take turns."""
        testing.need_program("strace")
        self.delay_syncs("", "etcdHighFsyncDurations")
        self.delay_syncs("rocksdb", "etcdHighCommitDurations")

    def delay_syncs(self, thread_prefix, alert):
        threads = [name.parent.name for name in pathlib.Path(f"/proc/{self.cluster.follower().process.pid}/task").glob("*/comm")
                   if name.read_text().startswith(thread_prefix)]
        with subprocess.Popen(["strace", "--quiet=all", "--output", "/dev/null",
                               "--attach", ",".join(threads), "--trace", "fsync,fdatasync",
                               "--inject", "fsync,fdatasync:delay_exit=1200000"]) as slowed:
            stop = threading.Event()

            def write():
                while not stop.wait(0.7):  # slowly: the quota is for another alert
                    # Few writes, so that more than one in a hundred meets a stall of the database.
                    self.puts(self.cluster.leader(), 5, 1_000_000)

            writer = threading.Thread(target=write)
            writer.start()
            try:
                self.fires(alert, timeout=120)
            finally:
                stop.set()
                slowed.terminate()
                writer.join()
        self.shrink()

    def full_database(self):
        number = 0
        while "etcdDatabaseQuotaLowSpace" not in self.prometheus.firing():
            self.puts(self.cluster.leader(), 2000, VALUE_BYTES, first=number)
            number += 2000
        self.fires("etcdDatabaseQuotaLowSpace", "etcdExcessiveDatabaseGrowth")
        for first in range(0, number, 10_000):  # one request for all would exceed the time limit of a busy member
            self.cluster.etcdctl("--command-timeout=60s", "del", f"fill{first:07}", f"fill{first + 10_000:07}", timeout=70)
        self.shrink()
        wait_until("the alarm NOSPACE has ended", lambda: not self.cluster.etcdctl("alarm", "list").stdout, 60, pause=1)

    def compact(self):
        revision = self.cluster.leader().status()["header"]["revision"]
        self.cluster.etcdctl("--command-timeout=60s", "compaction", "--physical", str(revision), check=False, timeout=70)

    def shrink(self):
        self.compact()
        self.cluster.etcdctl("--command-timeout=60s", "defrag", timeout=120)

    def lost_majority(self):
        alone, *others = self.cluster.members
        for member in others:
            member.kill()
        self.puts(alone, 1000, 10, wait=False)
        self.fires("etcdMembersDown", "etcdInsufficientMembers", "etcdNoLeader", "etcdHighNumberOfFailedProposals")
        for member in others:
            member.start()


if __name__ == "__main__":
    Drill(testing.arguments(__doc__).implementation).run()
