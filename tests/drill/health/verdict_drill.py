"""Compares each verdict on health with what clients get, for each fault on a follower, on the leader and on all members."""
import argparse
import concurrent.futures
import contextlib
import os
import sys
import time
import traceback

HERE = os.path.dirname(os.path.abspath(__file__))
DRILLS = os.path.dirname(HERE)
sys.path[1:1] = [os.path.join(DRILLS, "real_clients"), DRILLS, os.path.join(os.path.dirname(DRILLS), "conformance")]

from far_member import enter_own_machine
from lasting_faults import BEARABLE, FAULTS, HARMLESS, NOT_ON_ALL, NOT_ON_LEADER
from lib import testing
from lib.canary import Canary
from lib.cluster import Implementation, wait_until
from lib.prometheus import Prometheus
from routed_stage import Aimed, RoutedStage
from stage import PATIENCE
from witness import Witness, shipped_rules

# The victim is a follower whose clients only read, another follower, the leader, or every member.
PLACES = ("reader", "follower", "leader", "all")
SETTLING_SECONDS = 8  # more than the timeout of a request
STEADY_OBSERVATIONS = 3


def contradictions(seen, readers, fault, place):
    serving = [member for member, failed in seen.failed.items() if not failed]
    for member, failed in seen.failed.items():
        if not failed and member not in readers and not seen.ready[member]:
            yield f"{member.name} serves, and is not ready"
        if failed and serving and seen.ready[member]:
            yield f"{member.name} fails calls that others serve, and is ready"
    states = set(seen.states.values())
    all_serve = len(serving) == len(seen.failed)
    if len(states) > 1:
        yield "the judges disagree"
    if "healthy" in states and not all_serve:
        yield "calls fail in a healthy cluster"
    if ("down" in states) == any(member not in readers for member in serving):
        yield "the cluster is called down while it serves, or not while it is"
    if fault in HARMLESS and states != {"healthy"}:
        yield "a healthy cluster is not quiet"
    if fault in BEARABLE and place == "all" and not all_serve:
        yield "members that suffer alike have not all stayed"


def await_steady_state(witness, fault, place):
    """The last of several observations in a row without a contradiction."""
    deadline, agreed = time.monotonic() + 2 * PATIENCE, 0
    while agreed < STEADY_OBSERVATIONS:
        time.sleep(1)
        seen = witness.observe()
        wrong = list(contradictions(seen, witness.readers, fault, place))
        assert not wrong or time.monotonic() < deadline, f"{wrong}: {seen}"
        agreed = 0 if wrong else agreed + 1
    return seen


def stop_spare_voter(stage, witness, seen):
    """The leader is the one that the cluster needs most, unless it has the fault."""
    assert seen.status["spareVoters"] == 1, seen
    leader = next(member["name"] for member in seen.status["members"] if member["leader"])
    stage.take_down(max(stage.running()[1:], key=lambda member: member.name == leader))
    wait_until("a write without the spare voter", lambda: any(map(witness.write, stage.running())), PATIENCE / 2, 0.5)


def play(server, fault, place):
    kind = FAULTS[fault]
    with RoutedStage(server, kind.flags) as stage, Prometheus(stage.cluster, shipped_rules()) as prometheus, \
            contextlib.ExitStack() as canary:
        members = stage.cluster.members
        stage.make_leader(members[0 if place == "leader" else 1])
        witness = Witness(stage, prometheus, readers=members[:1] if place == "reader" else [])
        if place != "all":  # otherwise no member may be left to ask at the end
            canary.enter_context(Canary([member for member in members if member not in witness.readers]))
        strikes = [kind(Aimed(stage, victim)) for victim in (members if place == "all" else members[:1])]
        for strike in strikes:
            strike.prepare()
        with concurrent.futures.ThreadPoolExecutor(len(strikes)) as pool:
            under_way = [pool.submit(strike.strike) for strike in strikes]
            while concurrent.futures.wait(under_way, timeout=0.2).not_done:
                witness.write(members[1])  # some faults wait for a sync
        for strike in under_way:
            strike.result()
        witness.write(members[1])
        time.sleep(SETTLING_SECONDS)
        seen = await_steady_state(witness, fault, place)
        canary.close()
        if seen.status["spareVoters"]:
            stop_spare_voter(stage, witness, seen)
        return seen


def arguments():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--faults", type=lambda text: text.split(","), default=list(FAULTS), help=", ".join(FAULTS))
    parser.add_argument("--at", type=lambda text: text.split(","), default=PLACES, help=", ".join(PLACES))
    parser.add_argument("--jobs", type=int, default=4, help="rounds at a time")
    parser.add_argument("--bin-dir", default="build/release/bin")
    args = parser.parse_args()
    if unknown := set(args.faults) - set(FAULTS) | set(args.at) - set(PLACES):
        parser.error(f"unknown: {', '.join(unknown)}")
    return args


def main():
    args = arguments()
    testing.need_helper(args, "kvd")
    for program in ("prometheus", "promtool", "tc"):
        testing.need_program(program)
    enter_own_machine()
    server = Implementation("kvd", os.path.abspath(args.bin_dir))
    plan = [(fault, place) for fault in args.faults for place in args.at
            if fault not in {"all": NOT_ON_ALL, "leader": NOT_ON_LEADER}.get(place, ())]
    failed = []
    with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        for name, played in [(" at ".join(pair), pool.submit(play, server, *pair)) for pair in plan]:
            try:
                testing.step(f"{name}: {played.result()}")
            except Exception:
                testing.step(f"{name}: FAILED\n{traceback.format_exc()}")
                failed.append(name)
    if failed or not plan:
        sys.exit(f"these rounds have failed: {', '.join(failed)}" if plan else "there is no such round")


if __name__ == "__main__":
    main()
