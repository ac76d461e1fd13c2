"""The events of a real API server end on time while the store's leader stalls every 30 s.

The API server puts each event under a lease that it never renews."""
import argparse
import os
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from lib import conda, testing  # noqa: E402
from lib.bootstrap import Scratch  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from lib.control_plane import Kubernetes  # noqa: E402

API_HOST = "10.99.0.1"
EVENTS = "/api/v1/namespaces/default/events"
TTL = 120
LEASE_TTL = TTL * 1.05  # the API server adds that, so that later events can share the lease
STALL_EVERY, STALL = 30, 0.7


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--work-dir", default="build/release/tests/conformance", help="where Kubernetes is installed")
    parser.add_argument("--kubernetes", help="a directory with its programs, if it is installed elsewhere")
    args = parser.parse_args()
    testing.need_program("etcdctl")
    programs = args.kubernetes or conda.kubernetes(args.work_dir)
    testing.enter_own_network(API_HOST)
    with Cluster(Implementation("kvd", args.bin_dir), 3) as cluster, Scratch() as scratch:
        servers = ",".join(member.client_url for member in cluster.members)
        api = Kubernetes(scratch, programs, API_HOST, servers, controllers=(), api_flags=[f"--event-ttl={TTL}s"])
        os.environ["SSL_CERT_FILE"] = f"{api.pki}/ca.pem"
        try:
            event = {"metadata": {"name": "probe"}, "involvedObject": {"namespace": "default", "name": "pod", "kind": "Pod"}}
            wait_until("the event is created", lambda: api.ask("POST", EVENTS, event)["kind"] == "Event", 60, 1)
            began, stalls, term = time.monotonic(), 0, cluster.leader().status()["raftTerm"]
            while api.ask("GET", EVENTS + "/probe")["kind"] == "Event":
                lived = time.monotonic() - began
                assert lived < LEASE_TTL + stalls * STALL + 5, f"the event is still there after {lived:.0f} s"
                if lived > (stalls + 1) * STALL_EVERY:
                    stalls, leader = stalls + 1, cluster.leader()
                    leader.pause()
                    time.sleep(STALL)
                    leader.resume()
                time.sleep(0.5)
            lived, elections = time.monotonic() - began, cluster.leader().status()["raftTerm"] - term
        finally:
            api.stop()
        assert lived >= TTL, f"the event has ended after {lived:.0f} s"
        assert elections > 0, "no stall has changed the leader"
        testing.step(f"an event with a lease of {LEASE_TTL:.0f} s has ended after {lived:.0f} s and {elections} elections")


if __name__ == "__main__":
    main()
