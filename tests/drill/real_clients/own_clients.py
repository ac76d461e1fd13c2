"""libkvd, kvctl and the TCP gateway leave a sick member, also behind one address. An operator still reaches that member."""
import contextlib
import importlib
import os
import pathlib
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[1:1] = [os.path.dirname(HERE), os.path.join(os.path.dirname(os.path.dirname(HERE)), "conformance")]

import grpc
from full_disk import MB, SmallDisks
from lib import registry, testing
from lib.balancer import Balancer
from lib.bootstrap import Process, Scratch, accepts
from lib.canary import Canary
from lib.certificates import Authority, TlsCluster
from lib.cluster import Cluster, free_port, wait_until

PATIENCE = 60
PASSWORD = "a-password"
AS_ROOT = (f"--user=root:{PASSWORD}", "--dial-timeout=20s", f"--command-timeout={PATIENCE}s")
# No election on a busy machine, because it could fail a write.
FLAGS = ("--bcrypt-cost=4", "--election-timeout=5000")


class Clients(contextlib.ExitStack):
    """Of a cluster with TLS and a password, whose follower `sick` gets the fault."""

    def __init__(self, args, cluster):
        super().__init__()
        self.args, self.cluster = args, cluster
        tree = registry.environment_of_tree(args)
        os.environ["KVD_LIBRARY"] = tree["KVD_LIBRARY"]
        sys.path.insert(0, tree["PYTHONPATH"])
        self.kvd = importlib.import_module("kvd")
        self.leader = cluster.leader()
        self.sick, self.well = (member for member in cluster.members if member is not self.leader)
        self.ids = {name: int(number, 16) for name, number in cluster.member_ids().items()}
        for words in (f"user add root:{PASSWORD}", "role add root", "user grant-role root root", "auth enable"):
            cluster.kvctl(*words.split())

    def library(self, *urls):
        return self.enter_context(self.kvd.connect(*urls, user="root", password=PASSWORD, timeout=PATIENCE,
                                                   ca_pem=pathlib.Path(self.cluster.authority.ca).read_text("ascii")))

    def start_kvctl(self, url, *words):
        return self.enter_context(Process(self.cluster.directory, words[0], [
            testing.need_helper(self.args, "kvctl"), "--endpoints", url, *self.cluster.tool_flags, *AS_ROOT, *words]))

    def balancer(self, members, **address):
        return self.enter_context(Balancer(members, "check-ssl verify none", **address))

    def error_of(self, call):
        try:
            call()
        except self.kvd.Error as error:
            return str(error)
        return ""


def fill_disk(member, disks):
    disks[member.cluster.members.index(member)].fill(50 * MB)
    wait_until("the member leaves service", lambda: "this member is out of service" in member.log(), PATIENCE)


def hung_member_behind_a_name(clients):
    """Such a member sends no GOAWAY. The client must not wait for the keepalive to end the connection."""
    port = free_port()
    followers = {"127.0.0.2": clients.sick, "127.0.0.3": clients.well}
    for host, member in followers.items():
        clients.balancer([member], host=host, port=port)
    hosts = pathlib.Path(clients.cluster.directory, "hosts")
    hosts.write_text("".join(f"{host} members.test\n" for host in followers), encoding="utf-8")
    subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
    client = clients.library(f"https://members.test:{port}")
    used = client.status().member_id
    hung = next(member for member in followers.values() if clients.ids[member.name] == used)
    hung.pause()
    assert any(not clients.error_of(lambda: client.get("key", timeout=1)) for _ in range(9))
    hung.resume()
    hung.wait_healthy()
    testing.step("libkvd leaves a hung member for the next address of a name")


def behind_a_balancer(clients, disks):
    url = clients.balancer([clients.sick, clients.well]).client_url
    client = wait_until("a client at that member", lambda: [
        one for one in [clients.library(url)] if one.status().member_id == clients.ids[clients.sick.name]], PATIENCE, 0.5)[0]
    lease = clients.cluster.kvctl(*AS_ROOT, "lease", "grant", "20").stdout.split()[1]
    renewals = clients.start_kvctl(url, "lease", "keep-alive", lease)
    watch = clients.start_kvctl(url, "watch", "key", "--rev=1")
    with client.lock("lock", ttl=PATIENCE):
        waiter = clients.start_kvctl(url, "lock", "lock", "echo", "has the lock")
        client.put("key", "before")
        wait_until("kvctl is served", lambda: "before" in watch.log() and "keepalived" in renewals.log(), PATIENCE)
        fill_disk(clients.sick, disks)
        assert client["key"] == b"before"
        client.put("key", "after")
        renewed = renewals.log().count("keepalived")
    wait_until("the event", lambda: "after" in watch.log(), PATIENCE)
    wait_until("the next holder", lambda: "has the lock" in waiter.log(), PATIENCE)
    wait_until("a renewal", lambda: renewals.log().count("keepalived") > renewed, PATIENCE)
    testing.step("calls, a watch, a lease and a lock go on behind a balancer")


def at_the_sick_member(clients):
    def kvctl(*words):
        result = clients.cluster.kvctl(*AS_ROOT, *words, endpoint=sick, check=False)
        return result.stdout + result.stderr

    sick, dead = clients.sick, f"https://127.0.0.1:{free_port()}"
    assert clients.library(sick.client_url, clients.well.client_url).status().member_id == clients.ids[clients.well.name]
    for urls in ([sick.client_url], [sick.client_url, dead], [dead, sick.client_url]):
        client = clients.library(*urls)
        assert client.status().member_id == clients.ids[sick.name]
    assert "out of service" in (said := clients.error_of(lambda: client.get("key", timeout=2))), said
    assert "out of service" in (said := kvctl("get", "key", "--command-timeout=3s")), said
    assert "out of service" in (said := kvctl("endpoint", "status", "-w", "json")), said
    assert f"{sick.name} is out of service" in (said := kvctl("status")), said
    assert "Keys that differ" in (said := kvctl("member", "diff")) and "not compared" not in said, said
    testing.step("a client without another member sees the cause, and inspects the member")


def served_by_gateway(args, sick, well):
    """For each of eight new clients, whether it is served."""
    port = free_port()
    with Process(sick.cluster.directory, "gateway", [args.implementation.binary, "gateway", "start",
                                                     f"--listen-addr=127.0.0.1:{port}",
                                                     f"--endpoints={sick.client_url},{well.client_url}"]):
        wait_until("the gateway listens", lambda: accepts(port), PATIENCE)
        return [is_served(sick.cluster, port) for _ in range(8)]


def is_served(cluster, port):
    """Whether the first connection of a plain gRPC client reaches a member."""
    target, options = f"127.0.0.1:{port}", [("grpc.use_local_subchannel_pool", 1), ("grpc.enable_http_proxy", 0)]
    if isinstance(cluster, TlsCluster):
        trusted = grpc.ssl_channel_credentials(pathlib.Path(cluster.authority.ca).read_bytes())
        channel = grpc.secure_channel(target, trusted, options)
    else:
        channel = grpc.insecure_channel(target, options)
    with channel, contextlib.suppress(grpc.RpcError):
        channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=PATIENCE)
        return True
    return False


def with_tls(args, directory):
    authority = Authority(directory)
    authority.issue("client")
    certificate, key = authority.issue("member", hosts="IP:127.0.0.1,DNS:members.test")
    cluster = TlsCluster(3 * [args.implementation],
                         [*FLAGS, "--cert-file", certificate, "--key-file", key, "--peer-auto-tls"], authority)
    with contextlib.closing(cluster), SmallDisks(cluster, 400) as disks, cluster, Clients(args, cluster) as clients:
        hung_member_behind_a_name(clients)
        behind_a_balancer(clients, disks)
        at_the_sick_member(clients)
        # The gateway cannot repeat a TLS handshake. By turns, the sick member would get four of the connections.
        served = served_by_gateway(args, clients.sick, clients.well)
        assert served.count(False) <= 2, served
        testing.step("with TLS, the gateway passes the member over")


def without_tls(args):
    cluster = Cluster(args.implementation, 3)
    with contextlib.closing(cluster), SmallDisks(cluster, 400) as disks, cluster, Canary(cluster.members):
        sick, well, _ = cluster.members
        fill_disk(sick, disks)
        served = served_by_gateway(args, sick, well)
        assert all(served), served
        testing.step("without TLS, the gateway refuses no connection")


def main():
    args = testing.arguments(__doc__)
    testing.need_program("haproxy")
    testing.enter_own_network()
    with Scratch() as directory:
        with_tls(args, directory)
    without_tls(args)


if __name__ == "__main__":
    main()
