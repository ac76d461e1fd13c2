"""Under a real API server and its controllers, a namespace is deleted and the history is compacted. One `kvctl undo` brings the
namespace back from the archive. The objects that kvctl decodes agree with those of the API server."""
import base64
import json
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, testing
from lib.bootstrap import Scratch
from lib.cluster import Cluster, wait_until
from lib.control_plane import Kubernetes
from lib.stored_keys import Keys

HOST = "10.77.0.1"
ROOT = "/kubernetes.io/"
CONTROLLERS = [name + "-controller" for name in (
    "namespace", "garbage-collector", "deployment", "replicaset", "statefulset", "daemonset", "endpoints", "endpointslice",
    "serviceaccount", "root-ca-certificate-publisher")]
REPLICAS = {"web": 12, "api": 5, "idle": 0}
# All of these keep their UIDs.
KINDS = "deployments,replicasets,statefulsets,daemonsets,services,secrets,configmaps,serviceaccounts,widgets"
WIDGETS = {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
           "metadata": {"name": "widgets.example.com"},
           "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
                    "versions": [{"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {
                        "type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}}


def workload(kind, name, **spec):
    container = {"name": "main", "image": "app:1", "command": ["app"], "args": ["-v"], "env": [{"name": "A", "value": "b"}]}
    return {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": {
        **spec, "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}},
                     "spec": {"initContainers": [{**container, "name": "init"}], "containers": [container]}}}}


def core(kind, name, **rest):
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **rest}


def content():
    return [*(workload("Deployment", name, replicas=count) for name, count in REPLICAS.items()),
            workload("StatefulSet", "db", replicas=1), workload("DaemonSet", "agent"),
            core("Service", "web", spec={"selector": {"app": "web"}, "type": "NodePort", "ports": [{"name": "a", "port": 80}]}),
            core("Service", "api", spec={"selector": {"app": "api"}, "ports": [{"port": 80}]}),
            core("Secret", "db", stringData={"password": "hunter2"}), core("ConfigMap", "old"),
            core("ConfigMap", "settings", data={"file": "a\nb\n"}),
            {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w", "finalizers": ["example.com/hold"]},
             "spec": {"size": 3}}]


def check_agrees(decoded, served, path):
    """Both have the same fields and values, apart from empty ones, and those that are not stored."""
    if isinstance(decoded, dict):
        for name in (decoded.keys() | served.keys()) - {"resourceVersion"}:
            if decoded.get(name) or served.get(name):
                check_agrees(decoded.get(name), served.get(name, {}), f"{path}.{name}")
    elif isinstance(decoded, list):
        for one, other in zip(decoded, served, strict=True):
            check_agrees(one, other, path)
    else:
        assert decoded == served, (path, decoded, served)


class Scene:
    def __init__(self, cluster, kubernetes):
        self.cluster = cluster
        self.kubernetes = kubernetes
        self.kubectl = kubernetes.kubectl
        self.keys = Keys(cluster.members[0])

    def apply(self, namespace, *objects):
        path = os.path.join(self.cluster.directory, "objects.json")
        with open(path, "w", encoding="utf-8") as file:
            json.dump({"apiVersion": "v1", "kind": "List", "items": objects}, file)
        self.kubectl("apply", "--validate=false", "-n", namespace, "-f", path)

    def objects(self, namespace, kinds=KINDS):
        found = json.loads(self.kubectl("get", kinds, "-n", namespace, "-o", "json"))["items"]
        return {(item["kind"], item["metadata"]["name"]): item for item in found}

    def get(self, path):
        return self.kubernetes.ask("GET", path)

    def await_pods(self, namespace):
        def is_complete():
            apps = [pod["metadata"]["labels"]["app"] for pod in self.get(f"/api/v1/namespaces/{namespace}/pods")["items"]]
            deployments = self.get(f"/apis/apps/v1/namespaces/{namespace}/deployments")["items"]
            slices = self.get(f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices")["items"]
            return ({name: apps.count(name) for name in [*REPLICAS, "db"]} == {**REPLICAS, "db": 1} and len(slices) == 2 and
                    {d["metadata"]["name"]: d["status"].get("replicas", 0) for d in deployments} == REPLICAS)

        wait_until(f"each Deployment of {namespace} has its replicas", is_complete, 240, 1)

    def revisions_of_others(self):
        return {key: kv["mod_revision"] for key, kv in self.keys.records(ROOT, keys_only=True).items()
                if {"shop-2", "default", "kube-public"} & set(key.split("/")[3:5]) and "/shop/" not in key
                and "/events/" not in key}

    def check_decoding(self):
        changes = json.loads(self.cluster.kvctl("history", "--namespace=shop", "-w", "json", "--show-secrets").stdout)
        last = {change["key"]: change.get("object") for change in changes}
        decoded = {(found["kind"], found["metadata"]["name"]): found for found in last.values() if found}
        served = self.objects("shop", KINDS + ",pods") | self.objects("shop", "namespaces")
        for name in served.keys() - {("Namespace", other) for _, other in served if other != "shop"}:
            if name[0] == "Secret":
                served[name]["data"] = {key: base64.b64decode(text).decode() for key, text in served[name]["data"].items()}
            check_agrees(decoded[name], served[name], name)
        text = self.cluster.kvctl("get", ROOT + "secrets/shop/db", "-w", "yaml").stdout
        assert "last-applied-configuration" in text and "hunter2" not in text and "aHVudGVyMg" not in text, text
        testing.step("kvctl decodes the objects as the API server does")

    def delete_namespace(self):
        self.kubectl("delete", "namespace", "shop", "--wait=false")
        widget = "/apis/example.com/v1/namespaces/shop/widgets/w"
        wait_until("the widget is being deleted", lambda: "deletionTimestamp" in self.get(widget)["metadata"], 240, 1)
        self.kubectl("patch", "widget", "w", "-n", "shop", "--type=merge", "-p", '{"metadata":{"finalizers":null}}')
        wait_until("the namespace has gone", lambda: self.get("/api/v1/namespaces/shop").get("code") == 404, 240, 1)
        self.keys.compact()
        testing.step("the namespace is deleted, and the history is compacted")


def run(scene, archive):
    scene.apply("default", WIDGETS, core("Namespace", "shop"), core("Namespace", "shop-2"))
    scene.kubectl("wait", "--for=condition=Established", "crd/widgets.example.com", "--timeout=50s")
    for namespace in ("shop", "shop-2"):
        scene.apply(namespace, *content())
    widget = scene.get("/apis/example.com/v1/namespaces/shop/widgets/w")["metadata"]
    scene.apply("shop", {**core("Secret", "of-widget", stringData={"a": "b"}), "metadata": {
        "name": "of-widget", "ownerReferences": [{"apiVersion": "example.com/v1", "kind": "Widget", "name": "w",
                                                  "uid": widget["uid"], "controller": True}]}})
    scene.kubectl("delete", "configmap", "old", "-n", "shop")
    for namespace in ("shop", "shop-2"):
        scene.await_pods(namespace)
    time.sleep(3)  # for the controllers' last updates
    scene.check_decoding()
    before = scene.objects("shop")
    uid = scene.get("/api/v1/namespaces/shop")["metadata"]["uid"]
    others = scene.revisions_of_others()
    assert len(others) > 30, others
    scene.delete_namespace()

    done = scene.cluster.kvctl("undo", "--namespace", "shop", "--before-delete", "--from", archive, "--yes", timeout=300)
    print(done.stderr + done.stdout)
    scene.await_pods("shop")
    time.sleep(10)  # in which a controller could delete or double something
    scene.await_pods("shop")
    after = scene.objects("shop")
    assert after.keys() == before.keys(), after.keys() ^ before.keys()
    for name, then in before.items():
        assert after[name]["metadata"]["uid"] == then["metadata"]["uid"], name
        assert all(after[name].get(part) == then.get(part) for part in ("spec", "data")), name
        assert "deletionTimestamp" not in after[name]["metadata"], name
    namespace = scene.get("/api/v1/namespaces/shop")
    assert (namespace["metadata"]["uid"], namespace["status"]["phase"]) == (uid, "Active")
    pods = json.loads(scene.cluster.kvctl("history", "--prefix", ROOT + "pods/shop/", "-w", "json").stdout)
    assert sum(change["kind"] == "create" for change in pods) == sum(REPLICAS.values()) + 1
    address = after["Service", "api"]["spec"]["clusterIP"]
    assert scene.get(f"/apis/networking.k8s.io/v1/ipaddresses/{address}")["spec"]["parentRef"]["namespace"] == "shop"
    assert scene.revisions_of_others() == others
    testing.step(f"{len(after)} objects are back with their UIDs, no pod was made twice, and no other namespace has changed")
    usage = json.loads(scene.cluster.kvctl("usage", "-w", "json").stdout)
    assert {"shop", "shop-2"} <= {entry["name"] for entry in usage["namespaces"]}, usage


def managers(scene):
    """The API server gives the entry of `kubectl scale` no time, and removes it at 0 replicas."""
    scene.kubectl("create", "deployment", "scaled", "--image=none", "--field-manager=creator")
    for replicas in (2, 3, 0):
        scene.kubectl("scale", "deployment", "scaled", f"--replicas={replicas}")
    changes = json.loads(scene.cluster.kvctl("history", ROOT + "deployments/default/scaled", "-w", "json").stdout)
    first = {}
    for change in changes:
        first.setdefault(change["object"]["spec"]["replicas"], change.get("managers"))
    assert first[1] == ["creator"] and first[2] == ["kubectl"] and "kubectl" in first[3] and first[0] is None, first
    testing.step("history names who has scaled a Deployment, if Kubernetes records it")


def main():
    args = testing.arguments(__doc__)
    testing.need_program("openssl")
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(HOST)
    with Scratch() as scratch:
        os.mkdir(f"{scratch}/archive")
        archive = f"file://{scratch}/archive"
        with Cluster(args.implementation, 1, [f"--backup-to={archive}"]) as cluster:
            kubernetes = Kubernetes(scratch, programs, HOST, cluster.members[0].client_url, CONTROLLERS,
                                    [f"--etcd-prefix={ROOT[:-1]}"])
            os.environ["SSL_CERT_FILE"] = f"{kubernetes.pki}/ca.pem"
            try:
                scene = Scene(cluster, kubernetes)
                run(scene, archive)
                managers(scene)
            finally:
                kubernetes.stop()


if __name__ == "__main__":
    main()
