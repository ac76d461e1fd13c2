"""Clients lock and campaign while a member is cut off or paused. No two with live leases may hold a lock at once, and a free
lock must reach a waiter. Needs root.

The seed chooses the faults, the members, the kinds of clients and their timeouts. It does not determine how threads run."""
import argparse
import asyncio
import contextlib
import multiprocessing
import os
import pathlib
import random
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path[1:1] = [str(HERE.parent), str(HERE.parents[1] / "conformance"), str(HERE.parents[2] / "python")]

import contenders
from lib import go_writers, testing
from lib.canary import Canary
from lib.cluster import Cluster, Implementation, die_with_parent
from network import FIRST_HOST, RemoteMember, around
from referee import PASSWORD, USER, Referee, eventually, log_in
from stories import STORIES
from wire import CUT, Wire

# How many seconds each fault goes on after the clients have acted. A request of a member times out after 7.
FAULTS = {"partition": 0, "pause": 0, "long-partition": 8}
BUILT = "DRILL_GO_RECIPE"


@contextlib.contextmanager
def fault_of(victim, fault, wire):
    if fault == "pause":
        victim.pause()
        yield
        victim.resume()
    else:
        wire.set(around(victim.host, wire.hosts, CUT))
        yield
        wire.set({})


async def one_round(cluster, wire, referee, rng, fault):
    """Returns the promises that were broken."""
    leader = (await referee.ask("maintenance/status")).get("leader")
    ids = {member: (await referee.ask("maintenance/status", member))["header"]["member_id"] for member in cluster.members}
    by_role = sorted(cluster.members, key=lambda member: ids[member] != leader)
    victim, *others = rng.sample(by_role, len(by_role))
    referee.member = others[0]
    stories = [kind(referee, f"{fault}-{kind.__name__}-{i}", random.Random(rng.random()), victim, others)
               for i, kind in enumerate(STORIES)]
    broken = []

    async def play(story, step):
        try:
            await getattr(story, step)()
        except AssertionError as error:
            print("BROKEN:", error, flush=True)
            broken.append(error)
            stories.remove(story)

    async def play_all(step):
        await asyncio.gather(*(play(story, step) for story in stories))

    async def await_writes(members):
        for member in members:
            await referee.await_write(member)

    await play_all("before")
    with fault_of(victim, fault, wire):
        await asyncio.sleep(rng.uniform(0, 3))
        await await_writes(others)
        await play_all("during")
        await asyncio.sleep(FAULTS[fault])
    await await_writes([victim])
    await play_all("after")
    await play_all("finish")
    return broken


async def rounds(cluster, wire, seed, faults):
    referee = Referee(cluster.members[0], await eventually("a login", lambda: log_in(cluster.members[0])))
    async with contenders.connected(cluster.members):
        for fault in faults:
            broken = await one_round(cluster, wire, referee, random.Random(f"{seed} {fault}"), fault)
            assert not broken, f"{len(broken)} promises were broken with --seed {seed} --faults {fault}"
    assert len(referee.confirmed) == len(contenders.KINDS), referee.confirmed
    testing.step(f"seed {seed}: checks of a holder: {dict(sorted(referee.confirmed.items()))}")


def one_seed(args, wire, seed):
    """Runs in a process of its own, because it is not safe to fork members once gRPC has started."""
    die_with_parent()
    cluster = Cluster(Implementation("kvd", args.bin_dir), args=["--bcrypt-cost=4"])
    cluster.found([RemoteMember(cluster, f"m{i}", host, wire) for i, host in enumerate(wire.hosts)])
    secret = pathlib.Path(cluster.directory, "secret")
    secret.write_text("x" * 64)
    for member in cluster.members:
        member.has_short_tokens = member is cluster.members[-1]
        ttl = "3s" if member.has_short_tokens else "1h"
        member.extra_args = [f"--auth-token=jwt,sign-method=HS512,priv-key={secret},ttl={ttl}"]
    with cluster:
        for command in (f"user add {USER}:{PASSWORD}", f"user grant-role {USER} root", "auth enable"):
            cluster.kvctl(*command.split())
        with Canary(cluster.members, login=(USER, PASSWORD)):
            asyncio.run(rounds(cluster, wire, seed, args.faults))


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=testing.seed(), help="the first seed")
    parser.add_argument("--seeds", type=int, default=1, help="how many seeds run")
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=list(FAULTS), help="each is one round of a seed")
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--work-dir", default="build/release/tests/conformance", help="where the Go client is built")
    args = parser.parse_args()
    testing.need_helper(args, "kvd")
    if not os.path.exists("/dev/net/tun"):
        testing.skip("there is no /dev/net/tun")
    # The build may download, so it comes before the script starts again in its own network.
    if BUILT not in os.environ:
        os.environ[BUILT] = go_writers.build(args, HERE / "recipe.go")
    contenders.Go.program = os.environ[BUILT]
    testing.enter_own_network()
    for name in ("http_proxy", "https_proxy", "HTTP_PROXY", "HTTPS_PROXY"):
        os.environ.pop(name, None)
    with Wire(range(FIRST_HOST, FIRST_HOST + 3), args.seed) as wire:
        for seed in range(args.seed, args.seed + args.seeds):
            process = multiprocessing.get_context("fork").Process(target=one_seed, args=(args, wire, seed))
            process.start()
            process.join()
            if process.exitcode != 0:
                sys.exit(f"seed {seed} has failed")


if __name__ == "__main__":
    main()
