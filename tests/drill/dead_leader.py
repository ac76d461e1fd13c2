"""The leader is killed, frozen or cut off, with three and five members. Clients at the other members write without
retries. No call may fail, and no write may be lost or doubled."""
import argparse
import contextlib
import http.client
import json
import os
import sys
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from lib import testing  # noqa: E402
from lib.calls import b64, call  # noqa: E402
from lib.canary import Canary  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from network import FIRST_HOST, RemoteMember, around  # noqa: E402
from wire import CUT, Wire  # noqa: E402

PATIENCE = 60
CLIENTS_PER_MEMBER = 3
FAULTS = ("killed", "frozen", "cut off")


class Writer(threading.Thread):
    """Puts 1, 2, 3, ... into a key of its own."""

    def __init__(self, member: RemoteMember, key: str, pause: float = 0.01) -> None:
        super().__init__(daemon=True)
        self.member, self.key, self.pause = member, key, pause
        self.calls = 0
        self.errors: list[str] = []
        self.ends = threading.Event()

    def connect(self) -> http.client.HTTPConnection:
        return http.client.HTTPConnection(self.member.endpoint, timeout=PATIENCE)

    def send(self, connection: http.client.HTTPConnection, number: int) -> None:
        connection.request("POST", "/v3/kv/put", json.dumps({"key": b64(self.key), "value": b64(str(number))}))

    def run(self) -> None:
        with contextlib.closing(self.connect()) as connection:
            while not self.ends.wait(self.pause):
                try:
                    self.send(connection, self.calls + 1)
                    response = connection.getresponse()
                    body = response.read()
                    if response.status >= 300:
                        self.errors.append(body.decode())
                except (OSError, http.client.HTTPException) as error:
                    self.errors.append(repr(error))
                    connection.close()
                self.calls += 1

    def check(self) -> None:
        kv = call(self.member, "kv/range", {"key": b64(self.key)})[1]["kvs"][0]
        assert (int(kv["version"]), kv["value"]) == (self.calls, b64(str(self.calls))), (self.key, self.calls, kv)


def await_writes(writers: list[Writer]) -> None:
    goals = [(writer, writer.calls + 5) for writer in writers]
    wait_until("each client writes", lambda: all(writer.calls >= goal for writer, goal in goals), PATIENCE)


def begin(fault: str, leader: RemoteMember, hosts: list[int]) -> None:
    if fault == "cut off":
        leader.wire.set(around(leader.host, hosts, CUT))
        return
    # Also before a kill, so that each client has a write on its way.
    leader.pause()
    if fault == "frozen":
        return
    time.sleep(0.1)
    leader.kill()


def end(leader: RemoteMember) -> None:
    leader.wire.set({})
    if leader.paused:
        leader.resume()
    if not leader.alive():
        leader.start()
    leader.wait_healthy()


def write_through(cluster: Cluster, leader: RemoteMember, fault: str, writers: list[Writer]) -> None:
    for writer in writers:
        writer.start()
    try:
        await_writes(writers)
        begin(fault, leader, [member.host for member in cluster.members])
        await_writes(writers)
        # The former leader now gets the proposals that were on their way.
        end(leader)
        await_writes(writers)
    finally:
        for writer in writers:
            writer.ends.set()
        for writer in writers:
            writer.join(PATIENCE)


def one_round(cluster: Cluster, fault: str, name: str) -> list[Writer]:
    leader = cluster.leader()
    others = [member for member in cluster.members if member is not leader]
    writers = [Writer(member, f"{name}/{member.name}/{number}") for member in others for number in range(CLIENTS_PER_MEMBER)]
    write_through(cluster, leader, fault, writers)
    errors = [error for writer in writers for error in writer.errors]
    assert not errors, f"{name}: {len(errors)} calls of {len(writers)} clients have failed: {errors[0]}"
    return writers


def verify(cluster: Cluster, writers: list[Writer], what: str) -> None:
    cluster.wait_equal()
    for writer in writers:
        writer.check()
    testing.step(f"{what}: none of {sum(writer.calls for writer in writers)} writes has failed or is doubled")


def new_cluster(kvd: Implementation, size: int, wire: Wire) -> Cluster:
    cluster = Cluster(kvd, size)
    cluster.found([RemoteMember(cluster, f"m{i}", FIRST_HOST + i, wire) for i in range(size)])
    return cluster


def main() -> None:
    testing.enter_own_network()
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--rounds", type=int, default=1, help="of each fault, with each number of members")
    args = parser.parse_args()
    testing.need_program("etcdctl")
    if not os.path.exists("/dev/net/tun"):
        testing.skip("there is no /dev/net/tun")
    kvd = Implementation("kvd", args.bin_dir)
    with Wire(range(FIRST_HOST, FIRST_HOST + 5), seed=1) as wire:
        for size in 3, 5:
            with new_cluster(kvd, size, wire) as cluster:
                with Canary(cluster.members):
                    writers = [writer for fault in FAULTS for number in range(args.rounds)
                               for writer in one_round(cluster, fault, f"{fault} {number}")]
                verify(cluster, writers, f"{size} members, each fault {args.rounds} times")


if __name__ == "__main__":
    main()
