"""Under a real API server and its controllers, namespaces with custom resource -> StatefulSet -> claim are deleted. They
come back by the steps that kvctl prints. Half a minute later every object is there, and every volume is bound.

plain: ten namespaces. encrypted: ten more, with several choices of encrypted resources.
"""
import base64
import json
import os
import pathlib
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, testing
from lib.bootstrap import Scratch
from lib.cluster import Cluster, wait_until
from lib.control_plane import Kubernetes
from recovery.undo_kubernetes import HOST, WIDGETS, Scene, core, workload

CONTROLLERS = [name + "-controller" for name in (
    "namespace", "garbage-collector", "statefulset", "serviceaccount", "persistentvolume-binder",
    "persistentvolumeclaim-protection", "persistentvolume-protection")]
STORAGE = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
CLAIM = {"metadata": {"name": "data"}, "spec": {**STORAGE, "resources": {"requests": {"storage": "1Gi"}}}}


def fill(scene, space):
    volumes = [core("PersistentVolume", f"{space}-{i}", spec={
        **STORAGE, "capacity": {"storage": "1Gi"}, "csi": {"driver": "csi.example.com", "volumeHandle": f"{space}-{i}"},
        "claimRef": {"namespace": space, "name": f"data-db-{i}"}}) for i in range(2)]
    owner = {"apiVersion": "example.com/v1", "kind": "Widget"}
    scene.apply(space, core("Namespace", space), *volumes, {**owner, "metadata": {"name": "db"}})
    uid = scene.get(f"/apis/example.com/v1/namespaces/{space}/widgets/db")["metadata"]["uid"]
    metadata = {"name": "db", "ownerReferences": [{**owner, "name": "db", "uid": uid, "controller": True}]}
    members = workload("StatefulSet", "db", replicas=2, podManagementPolicy="Parallel", volumeClaimTemplates=[CLAIM],
                       persistentVolumeClaimRetentionPolicy={"whenDeleted": "Delete"})
    scene.apply(space, {**members, "metadata": metadata}, {**core("Secret", "db"), "metadata": metadata})


def objects(scene):
    """UID -> what must be as before."""
    found = json.loads(scene.kubectl("get", "widgets,statefulsets,secrets,pvc,pv", "-A", "-o", "json"))["items"]
    return {item["metadata"]["uid"]: (item["kind"], item.get("status", {}).get("phase"),
                                      "ownerReferences" in item["metadata"], item["metadata"].get("deletionTimestamp"))
            for item in found}


def run(scene, count):
    spaces = ["shop", *(f"shop-{i}" for i in range(1, count))]
    scene.apply("default", WIDGETS, core("Secret", "bystander"))
    scene.kubectl("wait", "--for=condition=Established", "crd/widgets.example.com", "--timeout=50s")
    for space in spaces:
        fill(scene, space)
    bound = ("PersistentVolumeClaim", "Bound", True, None)
    wait_until("all claims are bound and owned", lambda: list(objects(scene).values()).count(bound) == 2 * count, 240, 1)
    before = objects(scene)
    scene.kubectl("delete", "namespace", *spaces, "--wait=false")
    wait_until("the namespaces have gone", lambda: "shop" not in scene.kubectl("get", "namespaces"), 240, 1)
    for space in spaces:
        refused = scene.cluster.kvctl("undo", "--namespace", space, "--before-delete", "--yes", check=False)
        assert refused.returncode == 1 and "Restart kube-controller-manager, and add --controllers-restarted" in refused.stderr
        if space == "shop":
            print(refused.stdout + refused.stderr)
    manager = scene.kubernetes.parts[-1]
    manager.stop()
    manager.start()
    for space in spaces:
        scene.cluster.kvctl("undo", "--namespace", space, "--before-delete", "--yes", "--controllers-restarted", timeout=120)
    time.sleep(30)
    after = objects(scene)
    assert after == before, set(after.items()) ^ set(before.items())
    testing.step(f"after {count} undos, all {len(after)} objects are as before")


def encryption(directory, resources):
    file = pathlib.Path(directory, "encryption.json")
    providers = [{"secretbox": {"keys": [{"name": "first", "secret": base64.b64encode(os.urandom(32)).decode()}]}}]
    file.write_text(json.dumps({"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration",
                                "resources": [{"resources": resources, "providers": providers}]}))
    return [f"--encryption-provider-config={file}"] if resources else []


def main():
    some = ["secrets", "widgets.example.com"]
    choices = {"plain": [[]], "encrypted": [some, [*some, "*.apps", "persistentvolumeclaims", "pods"]]}
    args = testing.arguments(__doc__, storage=list(choices))
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(HOST)
    for resources in choices[args.storage]:
        with Scratch() as scratch, Cluster(args.implementation, 1) as cluster:
            kubernetes = Kubernetes(scratch, programs, HOST, cluster.members[0].client_url, CONTROLLERS,
                                    encryption(scratch, resources))
            os.environ["SSL_CERT_FILE"] = f"{kubernetes.pki}/ca.pem"
            try:
                run(Scene(cluster, kubernetes), 10 // len(choices[args.storage]))
            finally:
                kubernetes.stop()


main()
