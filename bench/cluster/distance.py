"""The scenario `distance`: what calls and faults cost when round trips between the members decide."""
import concurrent.futures
import contextlib
import time
from typing import Any

import sites
from session import Failed, Session
from lib.cluster import Implementation, Member

# Members, the round trip in milliseconds, and the lost packets in percent.
NETWORKS = [(members, *network) for members in (3, 5) for network in ((2, 0), (40, 0), (40, 1))]
KEYS = ("--keys", 100, "--value", 1000)
CALLS = {"get": KEYS, "put": KEYS, "renew": ("--lease", 1)}
RATE = 200


class Run:
    """The measures of one cluster. Their names begin with `prefix`."""

    def __init__(self, session: Session, prefix: str, scale: float) -> None:
        self.session, self.prefix, self.scale = session, prefix, scale

    def at(self, member: Member, command: str, *options: object) -> dict[str, Any]:
        report = self.session.run(command, *options, "--endpoints", member.endpoint, all_members=True)
        if command != "gap" and (report.get("errors") or report.get("served") == 0):
            raise Failed(f"{self.session.system}: {self.prefix}: {command}: {report.get('first_error', 'no response')}")
        return report

    def keep(self, name: str, report: dict[str, Any], *figures: str) -> None:
        self.session.keep(f"{self.prefix}_{name}", {figure: report[figure] for figure in figures})

    def calls(self, member: Member, call: str, rate: int, seconds: float) -> dict[str, Any]:
        return self.at(member, call, *CALLS[call], "--rate", rate, "--connections", 2, "--streams", 64,
                       "--seconds", seconds, "--warmup", 0.3)

    def latencies(self) -> None:
        places = {"leader": self.session.cluster.leader(), "follower": self.session.cluster.follower()}
        seconds = 2 * self.scale
        self.at(places["leader"], "fill", *KEYS)
        self.at(places["leader"], "lease-grant", "--count", 1)
        self.keep("follower_get_alone", self.calls(places["follower"], "get", 10, seconds), "p50_us")
        for place, member in places.items():
            for call in CALLS:
                self.keep(f"{place}_{call}", self.calls(member, call, RATE, seconds), "p50_us", "p99_us")
            for call in ("get", "renew"):
                with concurrent.futures.ThreadPoolExecutor() as pool:
                    puts = pool.submit(self.calls, places["leader"], "put", RATE, seconds)
                    report = self.calls(member, call, RATE, seconds)
                puts.result()
                self.keep(f"{place}_{call}_beside_puts", report, "p50_us", "p99_us")

    def returning_member(self) -> None:
        follower = self.session.cluster.follower()
        follower.kill()
        self.at(self.session.cluster.leader(), "fill", "--keys", 1000, "--value", 1000)
        follower.start()
        self.keep("member_returns", self.at(follower, "ready", "--timeout", 60), "ready_ms")

    def leader_cut_off(self) -> None:
        leader, follower = self.session.cluster.leader(), self.session.cluster.follower()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            puts = pool.submit(self.at, follower, "gap", "--seconds", 7)
            time.sleep(0.5)
            with leader.cut_off():
                self.keep("leader_cut_off", puts.result(), "gap_ms")
        self.keep("link_returns", self.at(leader, "ready", "--timeout", 60), "ready_ms")


def distance(kvbench: str, implementation: Implementation, scale: float, members: int, round_trip_ms: int,
             loss_percent: int) -> dict[str, dict[str, Any]]:
    """Three or five members with a round trip of 2 or 40 ms between them, also with 1 % of the packets lost. A client beside
    its member makes 200 calls a second, also beside 200 puts a second at the leader. A member returns after it has missed
    1 MB. The leader is cut off for 6.5 s."""
    session = Session(kvbench, implementation, members)
    prefix = f"{members}_at_{round_trip_ms}ms" + ("_lossy" if loss_percent else "")
    with contextlib.closing(session.cluster), sites.apart(session.cluster, round_trip_ms, loss_percent / 100), session:
        run = Run(session, prefix, scale)
        run.latencies()
        if 0 < session.measures[f"{prefix}_leader_put"]["p50_us"] < round_trip_ms * 1000:
            raise Failed(f"{session.system}: a put took less than a round trip, so the packets were not delayed")
        run.returning_member()
        run.leader_cut_off()
    return session.measures
