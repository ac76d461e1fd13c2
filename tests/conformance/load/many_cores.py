"""With 16 faked cores, logins and long lists spread over threads of a low priority. With 64, an embedded store stays small.

The test prints the CPU time of each thread. It compares threads with one another, so a busy machine does not fail it."""
import collections
import concurrent.futures
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import registry, testing
from lib.bootstrap import Scratch
from lib.canary import Canary
from lib.cluster import Cluster

try:
    import grpc
    from etcd3 import etcdrpc as rpc
except ImportError:
    testing.skip("there is no python3-etcd3")

CLIENTS = 16
EMBEDDED = """
import kvd, os, sys
with kvd.Store(sys.argv[1], shared=True, timeout=60) as store:
    store["key"] = "value"
    names = [open(f"/proc/self/task/{thread}/comm").read() for thread in os.listdir("/proc/self/task")]
    assert len(names) < 24 and sum(name.startswith("client") for name in names) <= 2, names
"""


def cpu_times(member, name):
    """In nanoseconds, by the ID of each thread with this name."""
    threads = [path for path in pathlib.Path(f"/proc/{member.process.pid}/task").iterdir()
               if (path / "comm").read_text().strip() == name]
    assert all(os.getpriority(os.PRIO_PROCESS, int(path.name)) > os.getpriority(os.PRIO_PROCESS, member.process.pid)
               or os.nice(0) == 19 for path in threads)
    return collections.Counter({path.name: int((path / "schedstat").read_text().split()[0]) for path in threads})


def spreads(member, name, call, count):
    before = cpu_times(member, name)
    with concurrent.futures.ThreadPoolExecutor(CLIENTS) as clients:
        list(clients.map(call, range(count)))
    used = sorted((cpu_times(member, name) - before).values(), reverse=True)
    testing.step(f"ms of CPU time on the threads `{name}`: {', '.join(str(time // 1_000_000) for time in used)}")
    assert len(before) == 8 and used[0] < sum(used) / 2, used


def server(args):
    with Cluster(args.implementation, 1) as cluster:
        member = cluster.members[0]
        with grpc.insecure_channel(member.endpoint, [("grpc.max_receive_message_length", -1)]) as channel:
            for batch in range(40):
                puts = [rpc.RequestOp(request_put=rpc.PutRequest(key=b"%d/%d" % (batch, i), value=os.urandom(4000)))
                        for i in range(100)]
                rpc.KVStub(channel).Txn(rpc.TxnRequest(success=puts), 60)
            # Without a parser, so that the clients keep up.
            read = channel.unary_unary("/etcdserverpb.KV/Range", rpc.RangeRequest.SerializeToString)
            everything = rpc.RangeRequest(key=b"\0", range_end=b"\0")
            expected = read(everything, 60)

            def list_all(_):
                assert read(everything, 120) == expected

            with Canary([member], puts=False):  # each list must have the same revision
                spreads(member, "lists", list_all, 2 * CLIENTS)
            cluster.kvctl("--user=root:secret", "auth", "enable", "--create-root")

            def log_in(number):
                password = "secret" if number % 8 == 0 else f"wrong {number}"
                try:
                    token = rpc.AuthStub(channel).Authenticate(rpc.AuthenticateRequest(name="root", password=password), 120).token
                except grpc.RpcError as error:
                    assert "authentication failed" in error.details(), error
                    token = ""
                assert bool(token) == (password == "secret")

            with Canary([member], login=("root", "secret"), fresh=[b"0/"]):
                spreads(member, "passwords", log_in, 2 * CLIENTS)


def has_cpu_quota():
    files = [pathlib.Path("/sys/fs/cgroup", name) for name in ("cpu.max", "cpu/cpu.cfs_quota_us")]
    return any(file.exists() and file.read_text().split()[0] not in ("max", "-1") for file in files)


def main():
    args = testing.arguments(__doc__)
    if has_cpu_quota():
        testing.skip("the cgroup has a CPU quota")
    fake = {"LD_PRELOAD": os.path.abspath(f"{args.bin_dir}/libfake_cores.so")}
    with Scratch() as scratch:
        subprocess.run([sys.executable, "-c", EMBEDDED, f"{scratch}/store"], check=True, timeout=120,
                       env={**registry.environment_of_tree(args), **fake, "FAKE_CORES": "64"})
    os.environ.update(fake, FAKE_CORES="16")
    Cluster.client_threads = 0
    server(args)


main()
