"""deploy/kubernetes/statefulset.yaml with a real API server and its StatefulSet controller: members form the cluster, join,
vote, lose their data, leave, are switched off and come back. lib/kubelet.py runs the pods."""
import json
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [HERE, os.path.join(os.path.dirname(HERE), "drill")]

from lib import conda, testing  # noqa: E402
from lib.bootstrap import Process, Scratch, fetch  # noqa: E402
from lib.cluster import clean_environment, wait_until  # noqa: E402
from lib.kubelet import Kubelet  # noqa: E402
from wire import HERE as THIS_HOST, NET, Wire, address  # noqa: E402

ROOT = os.path.dirname(os.path.dirname(HERE))
MANIFEST = os.path.join(ROOT, "deploy", "kubernetes", "statefulset.yaml")
TOKEN = "a-token-for-the-administrator"
FIRST_HOST = 10
PODS = 6


class Kubernetes:
    """An API server on a store of its own, with the controllers that a StatefulSet needs."""

    def __init__(self, directory, programs, kvd):
        self.directory = directory
        self.programs = programs
        self.host = address(THIS_HOST)
        self.pki = os.path.join(directory, "pki")
        script = os.path.join(ROOT, "deploy", "certificates", "make-certificates.sh")
        subprocess.run([script, self.pki, "member", "api", self.host], check=True, capture_output=True)
        self.context = self.write_settings()
        key, certificate = f"{self.pki}/api.key", f"{self.pki}/api.pem"
        self.parts = [
            Process(directory, "store", [kvd, f"--data-dir={directory}/store", "--unsafe-no-fsync"]),
            Process(directory, "apiserver", [
                f"{programs}/kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--tls-cert-file={certificate}",
                f"--tls-private-key-file={key}", f"--token-auth-file={directory}/tokens", "--authorization-mode=RBAC",
                f"--service-account-key-file={certificate}", f"--service-account-signing-key-file={key}",
                "--service-account-issuer=https://kubernetes.default.svc", "--service-cluster-ip-range=10.96.0.0/16",
                f"--advertise-address={self.host}", f"--cert-dir={directory}/apiserver"])]
        wait_until("the API server is ready", self.is_ready, 120, 0.5)
        self.parts.append(Process(directory, "controllers", [
            f"{programs}/kube-controller-manager", f"--kubeconfig={self.context}",
            "--controllers=statefulset-controller,serviceaccount-controller", "--leader-elect=false",
            f"--cert-dir={directory}/controllers"]))

    def write_settings(self):
        with open(f"{self.directory}/tokens", "w", encoding="utf-8") as file:
            file.write(f"{TOKEN},admin,1,system:masters\n")
        context = f"{self.directory}/kubeconfig"
        with open(context, "w", encoding="utf-8") as file:
            json.dump({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                       "clusters": [{"name": "test", "cluster": {"server": f"https://{self.host}:6443",
                                                                 "certificate-authority": f"{self.pki}/ca.pem"}}],
                       "users": [{"name": "admin", "user": {"token": TOKEN}}],
                       "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}]}, file)
        return context

    def is_ready(self):
        return self.kubectl("get", "--raw", "/readyz", check=False) == "ok"

    def kubectl(self, *words, check=True):
        done = subprocess.run([f"{self.programs}/kubectl", f"--kubeconfig={self.context}", *words], capture_output=True,
                              text=True, timeout=60, env=clean_environment(), check=False)
        assert not check or done.returncode == 0, (words, done.stderr)
        return done.stdout

    def ask(self, method, path, body=None):
        kind = "application/strategic-merge-patch+json" if method == "PATCH" else "application/json"
        status, _, text = fetch(f"https://{self.host}:6443{path}", method, json.dumps(body).encode() if body else None,
                                headers={"Authorization": f"Bearer {TOKEN}", "Content-Type": kind})
        # A pod can be gone in the meantime.
        assert status in (200, 201, 404, 409), (method, path, status, text)
        return json.loads(text)

    def stop(self):
        for part in reversed(self.parts):
            part.stop()


class Scene:
    def __init__(self, cluster, node, kvctl):
        self.cluster = cluster
        self.node = node
        self.kvctl = kvctl
        self.keys = 0

    def call(self, *words):
        endpoints = ",".join(f"{pod.address}:2379" for pod in self.node.pods.values())
        done = subprocess.run([self.kvctl, f"--endpoints={endpoints}", *words], capture_output=True, text=True, timeout=30,
                              env=clean_environment(), check=False)
        return done.stdout if done.returncode == 0 else None

    def voters(self):
        """The names of the members, if all of them have started and vote."""
        listed = self.call("member", "list", "--write-out=json")
        members = json.loads(listed)["members"] if listed else []
        if any(member.get("isLearner") or not member.get("name") for member in members):
            return []
        return sorted(member["name"] for member in members)

    def await_members(self, count, seconds=90):
        names = [f"kvd-{i}" for i in range(count)]
        self.node.run_until(f"the members {names} vote", lambda: self.voters() == names, seconds)
        self.node.run_until("the StatefulSet is ready", lambda: self.cluster.kubectl(
            "get", "statefulset", "kvd", "--output=jsonpath={.status.readyReplicas}") == str(count), 30)
        self.check_keys()

    def write(self):
        for _ in range(20):
            assert self.call("put", f"key{self.keys:04}", "value") == "OK\n"
            self.keys += 1

    def check_keys(self):
        found = self.call("get", "key", "--prefix", "--keys-only", "--write-out=json")
        assert found and json.loads(found).get("count", 0) == self.keys, (found or "no answer")[-300:]

    def scale(self, replicas):
        self.cluster.kubectl("scale", "statefulset", "kvd", f"--replicas={replicas}")


def run(scene):
    node = scene.node
    scene.await_members(3)
    scene.write()
    testing.step("three pods have formed a cluster")

    scene.scale(5)
    scene.await_members(5)
    scene.write()
    testing.step("two more have joined, and vote")

    lost = node.pods["kvd-1"]
    lost.kill()
    subprocess.run(["rm", "-rf", lost.volume], check=True)
    node.run_until("kvd-1 is missed", lambda: scene.voters() != [f"kvd-{i}" for i in range(5)], 60)
    scene.await_members(5)
    scene.write()
    testing.step("a member that has lost its data has joined again")

    scene.scale(3)
    scene.await_members(3)
    scene.write()
    node.run_until("the pods have ended", lambda: len(node.hooks) == 2, 60)
    assert all("has left the cluster" in said for _, said in node.hooks), node.hooks
    testing.step("two have left")

    node.hooks.clear()
    scene.scale(0)
    node.run_until("all pods have ended", lambda: len(node.hooks) == 3, 90)
    assert all("the member stays" in said for _, said in node.hooks), node.hooks
    scene.scale(3)
    scene.await_members(3)
    testing.step("switched off and on again, the cluster has its data")

    scene.scale(4)
    scene.await_members(4)
    scene.write()
    scene.check_keys()
    testing.step("a member that had left has joined again, on its old volume")


def main():
    args = testing.arguments(__doc__)
    if os.geteuid() != 0 or not os.access("/dev/net/tun", os.W_OK):
        testing.skip("needs root and /dev/net/tun")
    for program in ("unshare", "nsenter", "ip", "openssl"):
        testing.need_program(program)
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network()
    kvd, kvctl = os.path.abspath(args.implementation.binary), os.path.abspath(testing.need_helper(args, "kvctl"))
    with Scratch() as scratch, Wire(range(FIRST_HOST, FIRST_HOST + PODS), seed=1) as wire:
        cluster = Kubernetes(scratch, programs, kvd)
        os.environ["SSL_CERT_FILE"] = f"{cluster.pki}/ca.pem"
        node = Kubelet(scratch, wire, NET, FIRST_HOST, cluster.ask, cluster.host, {"etcd": kvd, "etcdctl": kvctl})
        try:
            wait_until("there is a namespace", lambda: "metadata" in cluster.ask("GET", "/api/v1/namespaces/default"), 30)
            cluster.kubectl("apply", "-f", MANIFEST)
            token = cluster.kubectl("create", "token", "kvd")
            node.write_account("default", token, f"{cluster.pki}/ca.pem")
            run(Scene(cluster, node, kvctl))
        finally:
            node.stop()
            cluster.stop()


main()
