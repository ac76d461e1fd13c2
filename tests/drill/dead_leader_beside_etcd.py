"""Counts the calls that a dead leader fails, on kvd and on etcd 3.7, and prints a table.

The faults and the clients are those of dead_leader.py. A real kube-apiserver uses one of the other members, as under kubeadm.
Its clients create ConfigMaps without retries. On kvd no call may fail, and no write may be lost or doubled."""
import argparse
import collections
import http.client
import json
import os
import ssl
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from dead_leader import CLIENTS_PER_MEMBER, FAULTS, PATIENCE, Writer, new_cluster, write_through  # noqa: E402
from lib import conda, releases, testing  # noqa: E402
from lib.bootstrap import Scratch  # noqa: E402
from lib.canary import Canary  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from lib.control_plane import TOKEN, Kubernetes  # noqa: E402
from network import FIRST_HOST, RemoteMember  # noqa: E402
from wire import Wire  # noqa: E402

API_HOST = "10.99.0.1"
CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
PAUSE = 0.2  # between two calls of a client, in seconds


class ApiWriter(Writer):
    """Creates the ConfigMaps KEY-1, KEY-2, ... A doubled write would fail its call, because the object exists."""

    def __init__(self, member: RemoteMember, key: str, api: Kubernetes) -> None:
        super().__init__(member, key, PAUSE)
        self.api = api

    def connect(self) -> http.client.HTTPConnection:
        context = ssl.create_default_context(cafile=f"{self.api.pki}/ca.pem")
        return http.client.HTTPSConnection(API_HOST, 6443, timeout=2 * PATIENCE, context=context)

    def send(self, connection: http.client.HTTPConnection, number: int) -> None:
        body = {"metadata": {"name": f"{self.key}-{number}", "labels": {"writer": self.key}}}
        connection.request("POST", CONFIG_MAPS, json.dumps(body),
                           {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"})

    def check(self) -> None:
        with_label = f"{CONFIG_MAPS}?labelSelector=writer={self.key}"
        connection = self.connect()
        connection.request("GET", with_label, headers={"Authorization": f"Bearer {TOKEN}"})
        assert len(json.load(connection.getresponse())["items"]) == self.calls, self.key
        connection.close()


def leader_other_than(cluster: Cluster, member: RemoteMember) -> RemoteMember:
    other = next(one for one in cluster.members if one is not member)

    def moved() -> RemoteMember | None:
        if (leader := cluster.leader()) is not member:
            return leader
        if status := other.status():
            cluster.etcdctl("move-leader", f"{int(status['header']['member_id']):x}", endpoint=member, check=False)
        return None

    return wait_until("another member leads", moved, PATIENCE)


def measure(cluster: Cluster, programs: str, rounds: int) -> dict[str, list[Writer]]:
    """Returns the clients of each fault."""
    local = cluster.members[0]
    clients = collections.defaultdict(list)
    with Scratch() as scratch:
        api = Kubernetes(scratch, programs, API_HOST, local.client_url, controllers=())
        try:
            for number, fault in enumerate(FAULTS * rounds):
                leader = leader_other_than(cluster, local)
                writers = [Writer(member, f"{number}/{member.name}/{i}", PAUSE)
                           for member in cluster.members if member is not leader for i in range(CLIENTS_PER_MEMBER)]
                writers += [ApiWriter(local, f"round-{number}-{i}", api) for i in range(CLIENTS_PER_MEMBER)]
                write_through(cluster, leader, fault, writers)
                clients[fault] += writers
                for writer in writers if cluster.implementation.name == "kvd" else ():
                    assert not writer.errors, f"{fault}: {writer.key}: {writer.errors[0]}"
                    writer.check()
        finally:
            api.stop()
    return clients


def cell(writers: list[Writer], kind: type) -> str:
    own = [writer for writer in writers if type(writer) is kind]
    return f"{sum(bool(writer.errors) for writer in own)} of {len(own)}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--work-dir", default="build/release/tests/conformance", help="where Kubernetes is installed")
    parser.add_argument("--rounds", type=int, default=20, help="of each fault, with each number of members")
    parser.add_argument("--members", type=int, nargs="+", choices=(3, 5), default=(3, 5))
    args = parser.parse_args()
    testing.need_program("etcdctl")
    if not os.path.exists("/dev/net/tun"):
        testing.skip("there is no /dev/net/tun")
    programs = conda.kubernetes(args.work_dir)
    stores = [Implementation("kvd", args.bin_dir), Implementation("etcd", binary=releases.program("3.7", "etcd"))]
    testing.enter_own_network(API_HOST)
    print("| members | the leader is | kvd | etcd | kube-apiserver on kvd | on etcd |\n|---|---|---|---|---|---|")
    with Wire(range(FIRST_HOST, FIRST_HOST + 5), seed=1) as wire:
        for size in args.members:
            results = []
            for store in stores:
                with new_cluster(store, size, wire) as cluster, Canary(cluster.members):
                    results.append(measure(cluster, programs, args.rounds))
            for fault in FAULTS:
                cells = [cell(clients[fault], kind) for kind in (Writer, ApiWriter) for clients in results]
                print(f"| {size} | {fault} | {' | '.join(cells)} |", flush=True)


if __name__ == "__main__":
    main()
