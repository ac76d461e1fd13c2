"""`kvctl undo --exact` beside a real volume controller, which erases the directory of a hostPath volume whose claim has gone. The
operator follows kvctl's advice word for word, and no disk may be erased."""
import os
import shlex
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, testing
from lib.bootstrap import Scratch
from lib.cluster import Cluster, clean_environment, wait_until
from lib.control_plane import Kubernetes
from lib.stored_keys import Keys
from recovery.undo_kubernetes import HOST, core

CONTROLLERS = [name + "-controller" for name in (
    "namespace", "garbage-collector", "serviceaccount", "persistentvolume-binder", "persistentvolumeclaim-protection",
    "persistentvolume-protection")]
STORAGE = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
VOLUMES, DEFAULT = "/api/v1/persistentvolumes", "/api/v1/namespaces/default"


class Scene:
    def __init__(self, kvctl, cluster, kubernetes, disks):
        self.kvctl, self.endpoints, self.keys, self.disks = kvctl, cluster.endpoints, Keys(cluster.members[0]), disks
        self.ask, self.manager, self.controls = kubernetes.ask, kubernetes.parts[-1], 0

    def add_volume(self, name):
        os.mkdir(f"{self.disks}/{name}")
        self.ask("POST", VOLUMES, core("PersistentVolume", name, spec={
            **STORAGE, "capacity": {"storage": "1Gi"}, "persistentVolumeReclaimPolicy": "Delete",
            "hostPath": {"path": f"{self.disks}/{name}"}}))
        self.await_phase(name, "Available")

    def add_claim(self, name, volume, space=DEFAULT, **metadata):
        spec = {**STORAGE, "volumeName": volume, "resources": {"requests": {"storage": "1Gi"}}}
        self.ask("POST", f"{space}/persistentvolumeclaims",
                 {**core("PersistentVolumeClaim", name, spec=spec), "metadata": {"name": name, **metadata}})
        if self.manager.process.poll() is None:
            wait_until("the claim is bound", lambda: self.phase(f"{space}/persistentvolumeclaims/{name}") == "Bound", 120)

    def add_bound(self, name, **metadata):
        """Returns the revision after that."""
        self.add_volume(name)
        self.add_claim(name, name, **metadata)
        return self.keys.revision()

    def add_pod(self, claim):
        self.ask("POST", f"{DEFAULT}/pods", core("Pod", claim, spec={
            "nodeName": "node", "containers": [{"name": "main", "image": "app:1"}],
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]}))

    def change_volume(self, name, **spec):
        self.ask("PATCH", f"{VOLUMES}/{name}", {"spec": spec})

    def phase(self, path):
        found = self.ask("GET", path)
        return found["kind"] != "Status" and found["status"].get("phase")

    def await_phase(self, volume, phase):
        wait_until(f"{volume} is {phase}", lambda: self.phase(f"{VOLUMES}/{volume}") == phase, 120)

    def run(self, words, meanwhile):
        with subprocess.Popen([self.kvctl, *words, "--settle=1s"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, env=clean_environment()) as undo:
            said = ""
            while not said.endswith("[yes/no] ") and (letter := undo.stdout.read(1)):
                said += letter
            if said.endswith("[yes/no] "):
                meanwhile()
                undo.stdin.write("yes\n")
            undo.stdin.close()
            return said + undo.stdout.read()

    def follow(self, words, meanwhile=lambda: None):
        said = self.run(words, meanwhile)
        if "add --controllers-stopped" in said:
            self.manager.stop()
            said = self.run([*words, "--controllers-stopped"], meanwhile)
            self.manager.start()
        elif "add --controllers-restarted" in said:
            self.manager.stop()
            self.manager.start()
            said = self.run([*words, "--controllers-restarted"], meanwhile)
        print(said[-600:], flush=True)
        return said

    def undo(self, revision, prefix="/registry/", **more):
        return self.follow(["undo", f"--endpoints={self.endpoints}", f"--prefix={prefix}", f"--to-revision={revision}",
                            "--exact"], **more)

    def has_disk(self, name):
        """After the controller has shown on another volume that it erases disks."""
        self.controls += 1
        control = f"control-{self.controls}"
        self.add_bound(control)
        self.ask("DELETE", f"{DEFAULT}/persistentvolumeclaims/{control}")
        self.await_phase(control, False)
        assert not os.path.exists(f"{self.disks}/{control}")
        time.sleep(3)
        return os.path.exists(f"{self.disks}/{name}")


def rebound(scene, name):
    """The volume has another claim now. The undo is taken back too."""
    revision = scene.add_bound(name)
    scene.change_volume(name, persistentVolumeReclaimPolicy="Retain")
    scene.ask("DELETE", f"{DEFAULT}/persistentvolumeclaims/{name}")
    scene.await_phase(name, "Released")
    scene.change_volume(name, claimRef=None)
    scene.add_claim("second", name)
    scene.change_volume(name, persistentVolumeReclaimPolicy="Delete")
    said = scene.undo(revision)
    assert scene.has_disk(name) and scene.phase(f"{DEFAULT}/persistentvolumeclaims/{name}") == "Bound"
    scene.follow(shlex.split(said.split("to take this back: kvctl ")[1].splitlines()[0]))
    assert scene.phase(f"{DEFAULT}/persistentvolumeclaims/second") == "Bound"


def held(scene, name):
    """The claim is deleted by mistake. Only a later pod still holds it, and the undo deletes that pod."""
    revision = scene.add_bound(name)
    scene.add_pod(name)
    for number in range(200):
        scene.ask("POST", f"{DEFAULT}/configmaps", core("ConfigMap", f"later-{number}"))
    scene.ask("DELETE", f"{DEFAULT}/persistentvolumeclaims/{name}")
    assert "to take this back" in scene.undo(revision)


def late(scene, name):
    """While the question is open, the volume gets a claim in a namespace that the undo deletes."""
    scene.add_volume(name)
    revision = scene.keys.revision()
    scene.ask("POST", "/api/v1/namespaces", core("Namespace", "later"))
    assert "to take this back" in scene.undo(revision, meanwhile=lambda: scene.add_claim(name, name, "/api/v1/namespaces/later"))


def owned(scene, name):
    """The prefix has only the owner of the claim."""
    revision = scene.keys.revision()
    owner = scene.ask("POST", f"{DEFAULT}/configmaps", core("ConfigMap", name))["metadata"]
    scene.add_bound(name, ownerReferences=[{"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": owner["uid"]}])
    scene.undo(revision, "/registry/configmaps/")


def rescued(scene, name):
    """The policy Retain has saved the disk of a deleted claim. At first, the operator chooses a state that is too late."""
    before = scene.add_bound(name)
    scene.add_pod(name)
    scene.ask("DELETE", f"{DEFAULT}/persistentvolumeclaims/{name}")
    too_late = scene.keys.revision()
    scene.change_volume(name, persistentVolumeReclaimPolicy="Retain")
    scene.ask("DELETE", f"{DEFAULT}/pods/{name}?gracePeriodSeconds=0")
    scene.await_phase(name, "Released")
    if "Choose an earlier state" in scene.undo(too_late):
        assert "to take this back" in scene.undo(before)
    scene.ask("DELETE", f"{DEFAULT}/pods/{name}?gracePeriodSeconds=0")


def main():
    args = testing.arguments(__doc__)
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(HOST)
    # The controller erases only directories below /tmp.
    with Scratch() as scratch, tempfile.TemporaryDirectory(dir="/tmp") as disks, Cluster(args.implementation, 1) as cluster:
        kubernetes = Kubernetes(scratch, programs, HOST, cluster.members[0].client_url, CONTROLLERS)
        os.environ["SSL_CERT_FILE"] = f"{kubernetes.pki}/ca.pem"
        try:
            scene, erased = Scene(testing.need_helper(args, "kvctl"), cluster, kubernetes, disks), []
            wait_until("a service account", lambda: scene.keys.values("/registry/serviceaccounts/default/"), 120)
            for story in (rebound, held, late, owned, rescued):
                story(scene, story.__name__)
                if not scene.has_disk(story.__name__):
                    erased.append(story.__name__)
                testing.step(f"{story.__name__}: the disk {'is erased' if story.__name__ in erased else 'stays'}")
            assert not erased, erased
        finally:
            kubernetes.stop()


main()
