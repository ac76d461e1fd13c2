"""A real kube-apiserver and kube-controller-manager, in the test's own network namespace."""
import json
import os
import subprocess

from lib.bootstrap import Process, fetch
from lib.cluster import clean_environment, wait_until
from lib.releases import ROOT

TOKEN = "a-token-for-the-administrator"


class Kubernetes:
    """An API server at `host`, which is not a loopback address, on the store at a URL; and these controllers."""

    def __init__(self, directory, programs, host, store, controllers, api_flags=()):
        self.directory = directory
        self.programs = programs
        self.host = host
        self.pki = os.path.join(directory, "pki")
        script = os.path.join(ROOT, "deploy", "certificates", "make-certificates.sh")
        subprocess.run([script, self.pki, "member", "api", self.host], check=True, capture_output=True)
        self.context = self.write_settings()
        key, certificate = f"{self.pki}/api.key", f"{self.pki}/api.pem"
        self.parts = [
            Process(directory, "apiserver", [
                f"{programs}/kube-apiserver", f"--etcd-servers={store}", f"--tls-cert-file={certificate}",
                f"--tls-private-key-file={key}", f"--token-auth-file={directory}/tokens", "--authorization-mode=RBAC",
                f"--service-account-key-file={certificate}", f"--service-account-signing-key-file={key}",
                "--service-account-issuer=https://kubernetes.default.svc", "--service-cluster-ip-range=10.96.0.0/16",
                f"--advertise-address={self.host}", f"--cert-dir={directory}/apiserver", *api_flags])]
        wait_until("the API server is ready", self.is_ready, 240, 1)
        if not controllers:
            return
        self.parts.append(Process(directory, "controllers", [
            f"{programs}/kube-controller-manager", f"--kubeconfig={self.context}",
            f"--controllers={','.join(controllers)}", "--leader-elect=false",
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
