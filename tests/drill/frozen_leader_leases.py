"""A real control plane keeps its leases while the store's leader is frozen, and after its return.

A controller manager and a scheduler each hold a Lease object, and exit if they cannot renew it within a few seconds. The API
server announces its address under a lease of the store. It uses a follower, as under kubeadm."""
import argparse
import contextlib
import json
import os
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from lib import conda, metrics, testing  # noqa: E402
from lib.bootstrap import Process, Scratch  # noqa: E402
from lib.calls import b64, call  # noqa: E402
from lib.cluster import Cluster, Implementation, Member, wait_until  # noqa: E402
from lib.control_plane import Kubernetes  # noqa: E402

API_HOST = "10.99.0.1"
HOLDERS = {"kube-controller-manager": ["--controllers=namespace"], "kube-scheduler": []}
# Longer than the 15 s of both kinds of leases.
FROZEN_SECONDS = 20
RETURNED_SECONDS = 5


def lease_objects(api: Kubernetes) -> list[dict[str, object]]:
    found = json.loads(api.kubectl("get", "leases", "--namespace=kube-system", "--output=json"))["items"]
    specs = {lease["metadata"]["name"]: lease["spec"] for lease in found}
    return [specs.get(name, {}) for name in HOLDERS]


def holders(api: Kubernetes, member: Member) -> list[object]:
    """What changes if a lease is lost and taken again."""
    address = call(member, "kv/range", {"key": b64(f"/registry/masterleases/{API_HOST}")})[1]["kvs"][0]
    return [address["create_revision"], *((spec["holderIdentity"], spec["acquireTime"]) for spec in lease_objects(api))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    parser.add_argument("--work-dir", default="build/release/tests/conformance", help="where Kubernetes is installed")
    parser.add_argument("--kubernetes", help="a directory with its programs, if it is installed elsewhere")
    args = parser.parse_args()
    testing.need_program("etcdctl")
    programs = args.kubernetes or conda.kubernetes(args.work_dir)
    testing.enter_own_network(API_HOST)
    with Cluster(Implementation("kvd", args.bin_dir), 3) as cluster, Scratch() as scratch, contextlib.ExitStack() as stack:
        local = cluster.follower()
        api = Kubernetes(scratch, programs, API_HOST, local.client_url, controllers=())
        stack.callback(api.stop)
        parts = [stack.enter_context(Process(scratch, name, [f"{programs}/{name}", f"--kubeconfig={api.context}",
                                                             "--secure-port=0", *flags])) for name, flags in HOLDERS.items()]
        wait_until("each lease has a holder", lambda: all(spec.get("holderIdentity") for spec in lease_objects(api)), 120, 1)
        leader = cluster.leader()
        assert leader is not local, "the leader has changed without a fault"
        before = holders(api, local)
        leader.pause()
        time.sleep(FROZEN_SECONDS)
        renewed = lease_objects(api)
        leader.resume()
        time.sleep(RETURNED_SECONDS)
        for part in parts:
            assert part.process.poll() is None, part.log()[-2000:]
        assert holders(api, local) == before, (before, holders(api, local))
        wait_until("each lease is renewed", lambda: all(
            now["renewTime"] != then["renewTime"] for now, then in zip(lease_objects(api), renewed, strict=True)), 30)
        asked = sum(metrics.scrape(member)["kvd_server_leader_suspicions_total"].value() for member in cluster.members)
        testing.step(f"all leases were kept; followers asked {asked:.0f} times for an early election")


if __name__ == "__main__":
    main()
