"""The part of a Kubernetes node that a StatefulSet needs: runs the containers of its pods as processes, each pod in a
network namespace of its own, with names, volumes, probes and hooks."""
import os
import shutil
import signal
import subprocess
import threading
import time

from lib.bootstrap import fetch
from lib.cluster import clean_environment, die_with_parent

ACCOUNT = "/run/secrets/kubernetes.io/serviceaccount"


class Pod:
    def __init__(self, node, manifest):
        self.node = node
        self.name = manifest["metadata"]["name"]
        self.uid = manifest["metadata"]["uid"]
        self.number = int(self.name.rsplit("-", 1)[1])
        self.host = node.first_host + self.number
        self.address = f"{node.network}{self.host}"
        self.container = manifest["spec"]["containers"][0]
        self.grace = manifest["spec"]["terminationGracePeriodSeconds"]
        claims = [volume["persistentVolumeClaim"]["claimName"] for volume in manifest["spec"]["volumes"]
                  if "persistentVolumeClaim" in volume]
        self.volume = os.path.join(node.directory, claims[0])
        self.log_path = os.path.join(node.directory, self.name + ".log")
        self.restarts = -1
        self.ready = None
        self.start()

    def environment(self):
        return {**clean_environment(), "POD_NAME": self.name, "HOSTNAME": self.name,
                "KUBERNETES_SERVICE_HOST": self.node.api_host, "KUBERNETES_SERVICE_PORT": "6443"}

    def run(self, words):
        """The command of a process in this pod."""
        program = self.node.programs[words[0]]
        expanded = [word.replace("$(POD_NAME)", self.name).replace("=/data", f"={self.volume}") for word in words[1:]]
        return [*self.node.wire.prefix(self.host), program, *expanded]

    def start(self):
        self.restarts += 1
        os.makedirs(self.volume, exist_ok=True)
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.run(self.container["command"]), env=self.environment(), stdout=log,
                                            stderr=log, stdin=subprocess.DEVNULL, preexec_fn=die_with_parent)

    def probe(self):
        probe = self.container["readinessProbe"]["httpGet"]
        try:
            return fetch(f"http://{self.address}:{probe['port']}{probe['path']}", timeout=2)[0] == 200
        except OSError:
            return False

    def kill(self):
        self.process.kill()
        self.process.wait(10)

    def stop(self):
        """As a node ends a pod: the hook, then SIGTERM. Returns what the hook has said."""
        hook = self.container["lifecycle"]["preStop"]["exec"]["command"]
        said = subprocess.run(self.run(hook), env=self.environment(), capture_output=True, text=True, timeout=self.grace,
                              check=False)
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        self.process.wait(self.grace)
        return (said.stdout + said.stderr).strip()


class Kubelet:
    """`api`: a function (method, path, body) that asks the API server. Call step() again and again."""

    def __init__(self, directory, wire, network, first_host, api, api_host, programs):
        self.directory = directory
        self.wire = wire
        self.network = network
        self.first_host = first_host
        self.api = api
        self.api_host = api_host
        self.programs = programs
        self.pods = {}
        self.hooks = []  # (pod, what its hook has said)
        self.hosts_file = os.path.join(directory, "hosts")
        self.write_hosts()
        subprocess.run(["mount", "--bind", self.hosts_file, "/etc/hosts"], check=True)

    def write_account(self, namespace, token, authority):
        os.makedirs(ACCOUNT)
        for name, text in (("namespace", namespace), ("token", token)):
            with open(os.path.join(ACCOUNT, name), "w", encoding="utf-8") as file:
                file.write(text)
        shutil.copy(authority, os.path.join(ACCOUNT, "ca.crt"))

    def write_hosts(self):
        """In place: the file is mounted."""
        lines = ["127.0.0.1 localhost\n"] + [f"{pod.address} {pod.name}.kvd\n" for pod in self.pods.values()]
        with open(self.hosts_file, "w", encoding="utf-8") as file:
            file.writelines(lines)

    def step(self):
        for manifest in self.api("GET", "/api/v1/namespaces/default/pods")["items"]:
            name = manifest["metadata"]["name"]
            path = f"/api/v1/namespaces/default/pods/{name}"
            if not manifest["spec"].get("nodeName"):
                self.api("POST", path + "/binding", {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": name},
                                                     "target": {"apiVersion": "v1", "kind": "Node", "name": "node"}})
            elif "deletionTimestamp" in manifest["metadata"]:
                self.end(path, self.pods.pop(name, None))
            elif name not in self.pods:
                self.pods[name] = Pod(self, manifest)
        self.write_hosts()
        for pod in self.pods.values():
            if pod.process.poll() is not None:
                pod.start()
            ready = pod.probe()
            if ready != pod.ready:
                pod.ready = ready
                state = "True" if ready else "False"
                self.api("PATCH", f"/api/v1/namespaces/default/pods/{pod.name}/status", {"status": {
                    "phase": "Running", "podIP": pod.address, "podIPs": [{"ip": pod.address}],
                    "conditions": [{"type": "Ready", "status": state}, {"type": "ContainersReady", "status": state}]}})

    def end(self, path, pod):
        """Several pods end at the same time. A pod is gone from the API server when its process has ended."""
        if pod is None:
            return

        def finish():
            self.hooks.append((pod.name, pod.stop()))
            self.api("DELETE", path, {"gracePeriodSeconds": 0})

        threading.Thread(target=finish, daemon=True).start()

    def run_until(self, what, done, seconds):
        end = time.monotonic() + seconds
        while True:
            self.step()
            if done():
                return
            assert time.monotonic() < end, f"not within {seconds} s: {what}"
            time.sleep(0.2)

    def stop(self):
        for pod in self.pods.values():
            pod.kill()
