"""The syncs of one member hang: the leader's, then a follower's. The member has to get out of the way of clients that
know all endpoints, say why, and return. A slow disk is only reported."""
import argparse
import json
import os
import sys
import urllib.request

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "conformance")]

from checked_client import b64  # noqa: E402
from faulty_member import FaultyMember  # noqa: E402
from lib import metrics  # noqa: E402
from lib.cluster import Cluster, Implementation, wait_until  # noqa: E402
from scene import step  # noqa: E402

PATIENCE = 60


def hang(cluster, sick):
    others = [member for member in cluster.members if member is not sick]
    request = json.dumps({"create_request": {"key": b64(b"k")}}).encode()
    with urllib.request.urlopen(sick.client_url + "/v3/watch", request, timeout=PATIENCE) as watch:
        assert json.loads(watch.readline())["result"]["created"]
        sick.set_faults(sync_millis=600_000)
        cluster.kvctl("put", "k", "v", endpoint=others[0])
        assert b"out of service" in watch.readline()
    assert metrics.scrape(sick)["kvd_server_out_of_service"].value() == 1 and not sick.healthy()
    own = sick.status()["header"]["member_id"]
    wait_until("another leader", lambda: others[0].status().get("leader", own) != own, PATIENCE)
    for _ in range(5):
        cluster.etcdctl("put", "k", "v")
        cluster.kvctl("put", "k", "v")
    for member in (sick, others[0]):
        status = cluster.kvctl("status", endpoint=member, check=False)
        assert status.returncode == 1 and f"{sick.name} is out of service" in status.stdout, status
        assert "for a sync of its log" in status.stdout, status
    sick.set_faults()
    sick.wait_healthy(PATIENCE)
    cluster.wait_equal()
    step(f"{sick.name} ends its watch, sends clients away, says why, and returns")


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--bin-dir", default="build/release/bin")
    bin_dir = os.path.abspath(parser.parse_args().bin_dir)
    cluster = Cluster(Implementation("kvd", bin_dir), 3)
    cluster.found([FaultyMember(cluster, f"m{number}", os.path.join(bin_dir, "libdrill_faults.so")) for number in range(3)])
    with cluster:
        hang(cluster, cluster.leader())
        hang(cluster, cluster.follower())
        slow = cluster.follower()
        slow.set_faults(sync_millis=150)
        for _ in range(6):
            cluster.kvctl("put", "k", "v", endpoint=slow)
        assert f"{slow.name} has a slow disk" in cluster.kvctl("status", check=False).stdout
        step("a slow disk is reported")


if __name__ == "__main__":
    main()
