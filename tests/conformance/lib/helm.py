"""Releases of deploy/helm/kvd on the nodes of lib/workloads.py."""
import json
import os
import re

from lib.releases import ROOT
from lib.workloads import Members, eventually

CHART = os.path.join(ROOT, "deploy", "helm", "kvd")


def recipe(heading, block=0):
    """A block of commands below this heading of docs/helm.md."""
    with open(os.path.join(ROOT, "docs", "helm.md"), encoding="utf-8") as page:
        section = re.search(rf"^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)", page.read(), re.MULTILINE | re.DOTALL)[1]
    return re.findall(r"^```sh\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)[block]


def restore_recipe(time, first="helm template"):
    """The recipe's variables, and its commands from `first` on."""
    commands = recipe("Restore").replace("TIME=\n", f"TIME={time}\n")
    return commands[:commands.index("kubectl")] + commands[commands.index(first):]


class Release(Members):
    """`helm`: the folder of that program. `name`: that of the StatefulSet."""

    def __init__(self, cluster, helm, namespace, release="kvd", name="kvd"):
        super().__init__(cluster, namespace, name)
        self.release = release
        os.symlink(os.path.join(ROOT, "deploy"), f"{self.directory}/deploy")
        self.environment["PATH"] = f"{helm}:{self.environment['PATH']}"

    def restricted(self):
        """The API server then refuses pods that are not locked down."""
        self.kubectl("label", "namespace", self.namespace, "pod-security.kubernetes.io/enforce=restricted")
        return self

    def helm(self, *words):
        return self.succeed("helm", *words)

    def values_file(self, values):
        with open(f"{self.directory}/given.json", "w", encoding="utf-8") as file:
            json.dump(values, file)
        return file.name

    def install(self, **values):
        self.helm("install", self.release, CHART, "--values", self.values_file(values))

    def upgrade(self, **values):
        self.helm("upgrade", self.release, CHART, "--reset-then-reuse-values", "--values", self.values_file(values))

    def uninstall(self):
        self.helm("uninstall", self.release)
        self.await_no_pods()

    def refuses(self, text, *words):
        done = self.run("helm", *words)
        assert done.returncode != 0 and text in done.stdout, (words, done.stdout)

    def refuses_upgrade(self, text, **values):
        self.refuses(text, "upgrade", self.release, CHART, "--reset-then-reuse-values", "--values", self.values_file(values))

    def secrets(self):
        items = self.get("secrets")["items"]
        return {item["metadata"]["name"]: item["data"] for item in items if not item["type"].startswith("helm.sh")}

    def make_claim(self, name):
        """Returns the directory of its volume."""
        self.cluster.ask("POST", f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims", {
            "metadata": {"name": name},
            "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}})
        return self.volume(name)

    def verifies(self):
        """Whether a job of the CronJob accepts the archive."""
        name = f"verify-{os.urandom(4).hex()}"
        self.kubectl("create", "job", name, "--from=cronjob/kvd-verify")
        path = f"/apis/batch/v1/namespaces/{self.namespace}/jobs/{name}"
        conditions = eventually("the job ends", lambda: self.cluster.ask("GET", path)["status"].get("conditions"))
        failed = "Fail" in conditions[0]["type"]
        if failed:
            self.step(self.run("kubectl", "logs", f"job/{name}").stdout)
        self.kubectl("delete", "job", name)
        return not failed

    def restore(self, time="", first="kubectl"):
        """The recipe for a restore, from the command `first` on."""
        self.succeed("bash", "-e", "-c", restore_recipe(time, first))

    def follow_page(self, heading, block=0, code=0):
        """Runs a recipe. A comment behind a command is a part of the output."""
        commands = recipe(heading, block)
        said = self.succeed("bash", "-e", "-c", commands, code=code)
        for output in re.findall(r"\S +# (.+)$", commands, re.MULTILINE):
            assert output in said, (output, said)
