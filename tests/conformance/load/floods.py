"""Everything that fills a server's memory, at once, while a normal client puts, reads and renews a lease.

The members run with --memory-limit. Their resident memory stays below it, the normal client gets no refusal, and its
requests stay fast. `short`: one member, 20 seconds. `long`: three members, 5 minutes, or FLOOD_SECONDS.
With --impl etcd, which has no such limit, the same load runs for comparison; a member is killed at 4 GiB.
"""
import contextlib
import multiprocessing
import os
import re
import sys
import threading
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, die_with_parent, wait_until
from lib.floods import KV, LARGE_KEYS, Floods, large_key
from lib.http2 import Connection, message

MIB = 1 << 20
LEASE = 4711
MOST_FOR_ETCD = 4096 * MIB


def percentile(values, percent):
    values = sorted(values)
    return values[min(len(values) - 1, len(values) * percent // 100)] if values else float("nan")


def normal_client(port, pipe):
    """Sends (what, seconds, error) of each request until it is killed."""
    die_with_parent()
    requests = (("put", KV + "Put", message((1, b"normal"), (2, b"x" * 100))),
                ("read", KV + "Range", message((1, b"normal"))),
                ("renewal", "/etcdserverpb.Lease/LeaseKeepAlive", message((1, LEASE))))
    connection = None
    while True:
        for what, method, request in requests:
            start = time.monotonic()
            error = None
            try:
                if connection is None:
                    connection = Connection(port)
                answer, trailers = connection.finish(connection.send(method, request))
                if len(answer) < 5:
                    error = repr(trailers)
            except OSError as failure:
                connection, error = None, repr(failure)
            pipe.send((what, time.monotonic() - start, error))
            time.sleep(0.005)


class NormalClients:
    """One for each member."""

    def __init__(self, members):
        self.results = []
        self.processes = []
        self.pipes = []
        for member in members:
            here, there = multiprocessing.Pipe(duplex=False)
            self.processes.append(multiprocessing.Process(target=normal_client, args=(member.client_port, there),
                                                          daemon=True))
            self.pipes.append(here)

    def __enter__(self):
        for process in self.processes:
            process.start()
        return self

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()

    def take(self):
        """What has been done since the last call."""
        results = []
        for pipe in self.pipes:
            while pipe.poll():
                results.append(pipe.recv())
        return results


class Memory(threading.Thread):
    """The highest resident memory of each member."""

    def __init__(self, members, kill_at=None):
        super().__init__(daemon=True)
        self.members = members
        self.kill_at = kill_at
        self.highest = {member.name: 0 for member in members}

    def run(self):
        while True:
            for member in self.members:
                try:
                    now = member.memory_bytes()
                except (OSError, IndexError):
                    continue  # it has ended
                self.highest[member.name] = max(now, self.highest[member.name])
                if self.kill_at and now > self.kill_at and member.alive():
                    member.process.kill()
            time.sleep(0.05)


def report(title, results):
    for what in ("put", "read", "renewal"):
        times = [seconds for name, seconds, error in results if name == what and error is None]
        errors = [error for name, _, error in results if name == what and error is not None]
        testing.step(f"{title}: {len(times)} x {what}, p50 {percentile(times, 50) * 1000:.1f} ms, "
                     f"p99 {percentile(times, 99) * 1000:.1f} ms, longest {max(times, default=0) * 1000:.0f} ms, "
                     f"{len(errors)} errors {set(errors) or ''}")


def p99(results, what):
    return percentile([seconds for name, seconds, error in results if name == what and error is None], 99)


def metrics(member, name):
    with urllib.request.urlopen(member.client_url + "/metrics", timeout=10) as page:
        text = page.read().decode()
    return {labels: float(value) for labels, value in re.findall(rf"^{name}(\S*) (\S+)$", text, re.MULTILINE)}


def longest_delays(member):
    """How late timers of each thread ran at most, in seconds: the upper bound of the histogram's last interval that
    has one."""
    last = {}
    for labels, count in metrics(member, "kvd_thread_delay_seconds_bucket").items():
        thread, bound = re.search(r'thread="(\w+)"', labels)[1], float(re.search(r'le="([^"]+)"', labels)[1])
        last[thread] = max(last.get(thread, (0, 0)), (count, -bound))
    return {thread: -bound for thread, (_, bound) in last.items()}


def uses_huge_pages(member):
    """Where the machine has them switched on for every program, they let a member exceed its limit."""
    with open(f"/proc/{member.process.pid}/status") as status:
        return "THP_enabled:\t1\n" in status.read()


def fill(cluster):
    with Connection(cluster.leader().client_port) as client:
        client.call("/etcdserverpb.Lease/LeaseGrant", message((1, 60), (2, LEASE)))
        for i in range(LARGE_KEYS):
            client.call(KV + "Put", message((1, large_key(i)), (2, os.urandom(900_000))))
        for i in range(20_000):
            client.send(KV + "Put", message((1, b"small/%05d" % i), (2, bytes(500))))
            if i % 100 == 99:
                client.finish(client.next_stream - 2)


def run(args, size, limit, seconds, slower):
    is_kvd = args.impl == "kvd"
    alone = os.getloadavg()[0] < os.cpu_count()
    if not alone:
        testing.step("other programs use the processors: times are not compared")
    cluster = Cluster(args.implementation, size, [f"--memory-limit={limit // MIB}MiB"] if is_kvd else
                      ["--quota-backend-bytes", str(8 << 30)])
    with cluster:
        assert not is_kvd or not any(uses_huge_pages(member) for member in cluster.members)
        fill(cluster)
        memory = Memory(cluster.members, None if is_kvd else MOST_FOR_ETCD)
        memory.start()
        with NormalClients(cluster.members) as clients, contextlib.ExitStack() as canaries:
            for member in cluster.members:  # one each, so that a follower has to pass renewals on
                canaries.enter_context(Canary([member], fresh=[b"small/"]))
            time.sleep(min(10, seconds / 4))
            rest = clients.take()
            report("at rest", rest)
            with Floods([m.client_port for m in cluster.members], [m.peer_port for m in cluster.members]):
                end = time.monotonic() + seconds
                flooded = []
                while time.monotonic() < end:
                    time.sleep(1)
                    flooded += clients.take()
            report(f"during {seconds} s of all floods", flooded)
        for member in cluster.members:
            testing.step(f"{member.name}: at most {memory.highest[member.name] // MIB} MiB resident, "
                         f"{'runs' if member.alive() else 'ended'}")
        if not is_kvd:
            return
        for member in cluster.members:
            assert member.alive(), member.log_tail()
            assert memory.highest[member.name] < limit, f"{member.name} exceeds its limit"
            wait_until(f"{member.name} holds nothing for clients that have gone",
                       lambda member=member: metrics(member, "kvd_memory_requests_bytes") == {"": 0}, 60)
            testing.step(f"{member.name}: refused {metrics(member, 'kvd_memory_refusals_total')}")
            testing.step(f"{member.name}: longest delays of threads: {longest_delays(member)}")
        errors = [result for result in flooded if result[2] is not None]
        assert not errors, errors[:3]
        for what in ("put", "read", "renewal") if alone else ():
            assert p99(flooded, what) < slower * max(p99(rest, what), 0.005), what
        for member in cluster.members:
            member.stop()
        for member in cluster.members:
            member.start()
        for member in cluster.members:
            member.wait_healthy()
        testing.step(f"all started again and agree at revision {cluster.wait_equal()}")


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    seconds = int(os.environ.get("FLOOD_SECONDS", 20 if args.length == "short" else 300))
    if args.length == "short":
        run(args, size=1, limit=512 * MIB, seconds=seconds, slower=100)
    else:
        run(args, size=3, limit=1024 * MIB, seconds=seconds, slower=10)


if __name__ == "__main__":
    main()
