"""A real kube-apiserver fails no request beside a member that is out of service, and none during a stall of its only member."""
import concurrent.futures
import contextlib
import json
import math
import os
import secrets
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[1:1] = [os.path.dirname(HERE), os.path.join(os.path.dirname(os.path.dirname(HERE)), "conformance")]

import faults
from far_member import enter_own_machine
from lib import conda, metrics, testing
from lib.bootstrap import Scratch, fetch
from lib.canary import Canary
from lib.cluster import wait_until
from lib.control_plane import TOKEN, Kubernetes
from stage import PATIENCE, Stage

HOST = "10.77.0.1"


@contextlib.contextmanager
def api_server(programs, members):
    with Scratch() as scratch:
        kubernetes = Kubernetes(scratch, programs, HOST, ",".join(member.client_url for member in members), ["ttl-controller"])
        os.environ["SSL_CERT_FILE"] = f"{kubernetes.pki}/ca.pem"
        try:
            wait_until("the first object is stored", lambda: not create(100), PATIENCE, 0.5)
            yield
        finally:
            kubernetes.stop()


def create(size):
    """Creates a ConfigMap. Returns the error, or None."""
    body = {"metadata": {"generateName": "drill-"}, "data": {"value": secrets.token_hex(size // 2)}}
    status, _, text = fetch(f"https://{HOST}:6443/api/v1/namespaces/default/configmaps", "POST", json.dumps(body).encode(),
                            PATIENCE, {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"})
    return None if status == 201 else f"{status} {text[:300]}"


def creates(what, count, size, period, meanwhile=lambda: None):
    """Each request begins on time, whatever the earlier ones do. Returns whether all have succeeded."""
    with concurrent.futures.ThreadPoolExecutor(count + 1) as pool:
        fault, requests = pool.submit(meanwhile), []
        for _ in range(count):
            requests.append(pool.submit(create, size))
            time.sleep(period)
        fault.result()
        errors = [error for request in requests if (error := request.result())]
    testing.step(f"{what}: {len(errors)} of {count} requests have failed" + (f", as in {errors[0]}" if errors else ""))
    return not errors


def out_of_service(stage, place):
    stage.victim.syncs.seconds = math.inf
    # A member notices a stall only while there are writes.
    wait_until("the member is out of service", lambda: stage.attempt(stage.others[0], "kv/put", key="aw==") and
               metrics.scrape(stage.victim)["kvd_server_out_of_service"].value(), PATIENCE, 0.2)
    succeeded = creates(f"all endpoints, the {place} is out of service, 300 kB", 30, 300_000, 0.2)
    stage.victim.syncs.seconds = 0
    return succeeded


def stalled(stage, place):
    def stall():
        time.sleep(1)
        faults.stall(stage.victim)

    return creates(f"one endpoint, the {place} stalls", 100, 100, 0.08, stall)


def main():
    args = testing.arguments(__doc__)
    testing.need_program("openssl")
    programs = conda.kubernetes(args.work_dir)
    enter_own_machine(HOST)
    outcomes = []
    with Stage(args.implementation) as stage, Canary(stage.cluster.members):
        for members, scene in ((stage.cluster.members, out_of_service), ([stage.victim], stalled)):
            with api_server(programs, members):
                for place, leader in (("follower", stage.others[0]), ("leader", stage.victim)):
                    stage.make_leader(leader)
                    outcomes.append(scene(stage, place))
                    stage.victim.wait_healthy()
    assert all(outcomes), "the API server has failed requests"


if __name__ == "__main__":
    main()
