#!/usr/bin/env python3
"""One run of a real control plane on three members, in a network namespace of its own. It needs root and micromamba.

kube-apiserver, kube-controller-manager and kube-scheduler come from conda-forge. The job has a fixed schedule, so
every store gets the same work: in turns, a step creates a Deployment with its Service, or rolls out a new version of one.
"""
import argparse
import base64
import json
import os
import subprocess
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from session import Failed, Session, Unavailable
from simulated_nodes import Api, Nodes
from lib import conda, testing
from lib.bootstrap import Process, Scratch
from lib.cluster import Implementation, tied
from lib.control_plane import Kubernetes

HOST = "10.77.0.1"
NODES = 300
REPLICAS = 10
STEP_SECONDS = 1.5
CONTROLLERS = [name + "-controller" for name in (
    "deployment", "replicaset", "garbage-collector", "endpoints", "endpointslice", "serviceaccount")]
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"


def deployment(name: str) -> dict[str, Any]:
    """With their status and managed fields, its Pods have about 10 kB in the store."""
    containers = [{"name": role, "image": f"registry.example/{name}/{role}:1",
                   "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}},
                   "env": [{"name": f"{role.upper()}_SETTING_{i}", "value": os.urandom(12).hex()} for i in range(32)]}
                  for role in ("main", "proxy")]
    # A new node has a taint, and no controller runs that would remove it.
    pod = {"metadata": {"labels": {"app": name}}, "spec": {"containers": containers, "tolerations": [{"operator": "Exists"}]}}
    return {"metadata": {"name": name}, "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": name}},
                                                 "strategy": {"rollingUpdate": {"maxSurge": "100%"}}, "template": pod}}


def take_step(api: Api, step: int) -> None:
    if step % 2 == 0:
        name = f"app-{step // 2}"
        api.call("POST", DEPLOYMENTS, deployment(name))
        api.call("POST", "/api/v1/namespaces/default/services",
                 {"metadata": {"name": name}, "spec": {"selector": {"app": name}, "ports": [{"port": 80}]}})
    else:
        api.call("PATCH", f"{DEPLOYMENTS}/app-{step // 4}",
                 {"spec": {"template": {"metadata": {"annotations": {"version": str(step)}}}}})


def all_rolled_out(api: Api) -> bool:
    return all(item["status"].get("observedGeneration") == item["metadata"]["generation"] and
               all(item["status"].get(count) == REPLICAS for count in ("replicas", "updatedReplicas", "readyReplicas"))
               for item in api.call("GET", DEPLOYMENTS + "?resourceVersion=0")["items"])


def run_job(api: Api, nodes: Nodes, seconds: float) -> None:
    """Returns when the last rollout is complete."""
    begin = time.monotonic()
    for step in range(max(2, round(seconds / STEP_SECONDS))):
        take_step(api, step)
        nodes.run_until(begin + (step + 1) * STEP_SECONDS)
    give_up = time.monotonic() + 300
    while not all_rolled_out(api):
        if time.monotonic() > give_up:
            raise Failed("the rollouts are not complete five minutes after the last step")
        nodes.run_until(time.monotonic() + 0.5)


def pod_bytes(session: Session) -> int:
    found = json.loads(session.cluster.etcdctl("get", "/registry/pods/", "--prefix", "--limit=1", "-w", "json").stdout)
    return len(base64.b64decode(found["kvs"][0]["value"]))


def measure_job(session: Session, api: Api, nodes: Nodes, seconds: float) -> dict[str, float]:
    revision = session.revision()
    session.reset_peaks()
    cpu, written, begin = session.cpu_seconds(), session.written_mib(), time.monotonic()
    run_job(api, nodes, seconds)
    return {"seconds": time.monotonic() - begin, "cpu_seconds": session.cpu_seconds() - cpu,
            "written_mib": session.written_mib() - written, "member_peak_mib": session.member_peak_mib(),
            "operations": session.revision() - revision, "pod_bytes": pod_bytes(session)}


def run_here(session: Session, programs: str, directory: str, seconds: float, node_count: int) -> dict[str, float]:
    files = session.environment
    kubernetes = Kubernetes(directory, programs, HOST, session.cluster.endpoints, CONTROLLERS, [
        f"--etcd-cafile={files['KVBENCH_CACERT']}", f"--etcd-certfile={files['KVBENCH_CERT']}",
        f"--etcd-keyfile={files['KVBENCH_KEY']}", "--etcd-compaction-interval=1m"])
    try:
        with Process(directory, "scheduler", [f"{programs}/kube-scheduler", f"--kubeconfig={kubernetes.context}",
                                              "--leader-elect=false", "--secure-port=0"]):
            api = Api(HOST, f"{kubernetes.pki}/ca.pem")
            nodes = Nodes(api, node_count)
            api.wait_for("/api/v1/namespaces/default/serviceaccounts/default")  # the controllers run
            return measure_job(session, api, nodes, seconds)
    finally:
        kubernetes.stop()


def measure(kvbench: str, implementation: Implementation, seconds: float, node_count: int = NODES) -> dict[str, float]:
    """Runs this script, because a process cannot leave its network namespace again."""
    work_dir = os.path.join(os.path.dirname(os.path.abspath(kvbench)), "..", "tests")
    with tempfile.NamedTemporaryFile("r") as out:
        words = [sys.executable, os.path.abspath(__file__), str(implementation.binary), out.name, "--seconds", str(seconds),
                 "--nodes", str(node_count), "--work-dir", work_dir]
        code = subprocess.run(tied(words), check=False).returncode
        if code == testing.SKIPPED:
            raise Unavailable("a control plane needs root and micromamba")
        if code != 0:
            raise Failed(f"{implementation.name}: control_plane_work.py exited with {code}")
        figures: dict[str, float] = json.load(out)
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="a kvd or an etcd")
    parser.add_argument("out", help="the file for the figures, in JSON")
    parser.add_argument("--seconds", type=float, default=180)
    parser.add_argument("--nodes", type=int, default=NODES)
    parser.add_argument("--work-dir", default="build/release/tests", help="keeps Kubernetes' programs")
    args = parser.parse_args()
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(HOST)
    program = Implementation(os.path.basename(args.program), binary=os.path.abspath(args.program))
    with Scratch() as directory, Session("", program, 3, tls=True) as session:
        figures = run_here(session, programs, directory, args.seconds, args.nodes)
    with open(args.out, "w", encoding="utf-8") as file:
        json.dump(figures, file)


if __name__ == "__main__":
    main()
