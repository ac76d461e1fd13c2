"""`kvctl history` and `kvctl undo` with each of their options and sources, and Kubernetes objects in them, in `get -w yaml`,
`top` and `usage`."""
import datetime
import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import threading
import time
from unittest import mock

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.calls import log_in
from lib.cluster import Cluster, clean_environment, wait_until
from lib.s3_server import S3Server, error
from lib.stored_keys import Keys, encoded, field, json_object, protobuf_object

ROOT = "/tenants/a/"  # --etcd-prefix


class Scene:
    def __init__(self, cluster, archive=None):
        self.cluster = cluster
        self.keys = Keys(cluster.members[0])
        self.archive = archive
        self.login = []

    def run(self, *words, code=0, says=""):
        done = self.cluster.kvctl(*self.login, *map(str, words), check=False, timeout=120)
        assert done.returncode == code and says in done.stdout + done.stderr, (words, done)
        return done

    def json(self, *words, **expected):
        return json.loads(self.run(*words, "-w", "json", **expected).stdout)

    def plan(self, *words, **expected):
        """key -> action, in the order of the writes."""
        return {entry["key"]: entry["action"] for entry in self.json("undo", "--dry-run", *words, **expected)["keys"]}

    def refuses(self, says, *words, code=1):
        before = self.keys.revision()
        self.run("undo", "--yes", *words, code=code, says=says)
        assert self.keys.revision() == before, words

    def answer_after(self, meanwhile, answer, *words):
        """Calls `meanwhile` between the plan and the answer. Returns the exit code and the rest of the output."""
        kvctl = os.path.join(os.path.dirname(self.cluster.implementation.binary), "kvctl")
        with subprocess.Popen([kvctl, "--endpoints", self.cluster.endpoints, "undo", *map(str, words)], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env=clean_environment()) as process:
            seen = ""
            while not seen.endswith("[yes/no] "):
                more = process.stdout.read(1)
                assert more, seen
                seen += more
            meanwhile()
            rest = process.communicate(answer, timeout=120)[0]
            return process.returncode, rest


def wrong_flags(scene):
    for says, *words in [("choose the keys", "--before-delete"),
                         ("choose the keys", "--prefix=a", "--namespace=b", "--before-delete"),
                         ("follows the flag: --prefix a/", "a/", "--prefix", "--before-delete"),
                         ("follows the flag: --prefix a/", "a/", "--prefix", "--from", "backup.db"),
                         ("is empty", "", "--before-delete"),
                         ("choose the state", "--prefix=a"),
                         ("exclude each other", "a", "--before-delete", "--to-revision=2"),
                         ("is no time", "a", "--to-time=yesterday"),
                         ("with a zone", "a", "--to-time=2020-01-01T00:00:00"),
                         ("needs --from", "a", "--before-delete", "--other-cluster")]:
        scene.refuses(says, *words, code=128)
    scene.refuses("before the archive begins", "a", "--to-time=2020-01-01T00:00Z")  # the member names its archive
    scene.refuses("in the future", "a", "--to-revision=99999")
    scene.refuses("has no deletion", "--prefix=none/", "--before-delete")
    scene.refuses("nothing.db", "a", "--from=nothing.db")
    scene.run("history", code=128)
    scene.run("put", "a", "b", "-w", "yaml", code=4)
    assert not scene.keys.values("a")
    testing.step("wrong flags are refused")


def live_history(scene):
    keys = scene.keys
    revisions = [keys.put("h/a", "one\ntwo\nthree"), keys.put("h/b", b"\xff\x1b"), keys.put("h/a", "one\n2\nthree"),
                 keys.delete("h/a")]
    keys.put("other", "later")
    changes = scene.json("history", "--prefix", "h/")
    assert [(c["revision"], c["kind"], c["key"]) for c in changes] == list(
        zip(revisions, ["create", "create", "update", "delete"], ["h/a", "h/b", "h/a", "h/a"], strict=True)), changes
    assert changes[1]["value"] == {"base64": encoded(b"\xff\x1b")}
    assert scene.json("history", "h/a", "--diff", "--rev", revisions[2])[0]["diff"] == ["  one", "- two", "+ 2", "  three"]
    assert "\x1b" not in scene.run("history", "h/b", "--diff").stdout
    assert scene.json("history", "h/none", says="has no change") == []
    assert scene.json("history", "h/a", "--rev=999", says="from revision 999 on") == []
    testing.step("history lists the changes and their differences")


def exact_numbers(scene):
    numbers = ["12345678901234567890123", "12345678901234567890124", "0.10000000000000000001"]
    for number in [*numbers, " " + numbers[-1], " " + numbers[-1]]:
        scene.keys.put("number", f'{{"apiVersion":"v1","kind":"X","metadata":{{"name":"a"}},"n":[{{"m":{number}}},[],1]}}')
    changes = json.loads(scene.run("history", "number", "-w", "json").stdout, parse_int=str, parse_float=str)
    assert [change["object"]["n"] for change in changes[:3]] == [[{"m": number}, [], "1"] for number in numbers], changes
    _, digit, _, blank, same = [change["diff"] for change in scene.json("history", "number", "--diff")]
    assert any(line.startswith("+") and line.endswith(numbers[1]) for line in digit), digit
    assert len(blank) == 1 and blank[0].startswith("! the bytes differ") and not same, (blank, same)
    testing.step("history rounds no number, and hides no difference")


def series_of_deletions(scene):
    keys = scene.keys
    keys.put_all({f"s/{name}": name for name in ("old", "a", "b", "c")})
    old = keys.delete("s/old")
    keys.delete_prefix("s/")
    assert list(scene.plan("--prefix=s/", "--before-delete", says=f"--to-revision {old - 1} ")) == ["s/a", "s/b", "s/c"]

    keys.put_all({f"t/{name}": name for name in ("old", "a", "b", "c")})
    keys.delete("t/old")
    keys.put("t/a", "newer")
    for name in "abc":
        keys.delete(f"t/{name}")
        keys.put("other", name)
    scene.run("undo", "--prefix=t/", "--before-delete", "--yes", says="created 3")
    assert keys.values("t/") == {"t/a": b"newer", "t/b": b"b", "t/c": b"c"}
    scene.run("undo", "--prefix=t/", "--before-delete", "--yes", says="created 0")

    keys.put_all({"q/job": "1", "q/last": "1"})
    keys.call("kv/txn", success=[{"request_delete_range": {"key": encoded("q/job")}},
                                 {"request_put": {"key": encoded("q/last"), "value": encoded("2")}}])
    keys.delete("q/last")
    scene.run("undo", "--prefix=q/", "--before-delete", "--yes")
    assert keys.values("q/") == {"q/last": b"2"}
    testing.step("--before-delete takes the whole last deletion, and no earlier one")


def changed_keys(scene):
    keys = scene.keys
    then = keys.put_all({f"c/{name}": "then" for name in ("equal", "changed", "raced", "gone", "returned")})
    keys.put_all({"c/changed": "now", "c/raced": "now", "c/new": "now"})
    keys.delete("c/gone")
    keys.delete("c/returned")
    words = ["--prefix=c/", f"--to-revision={then}"]
    assert scene.plan(*words) == {"c/changed": "differs", "c/equal": "equal", "c/gone": "create", "c/raced": "differs",
                                  "c/returned": "create"}
    before = keys.revision()
    assert scene.answer_after(lambda: None, "no\n", *words)[0] == 1 and keys.revision() == before
    scene.run("undo", *words, code=1, says="--yes")
    code, text = scene.answer_after(lambda: keys.put_all({"c/raced": "later", "c/returned": "later"}), "yes\n", *words,
                                    "--overwrite")
    assert code == 1 and "created 1, overwritten 1" in text and "  c/raced\n  c/returned\n" in text, text
    assert keys.values("c/") == {"c/equal": b"then", "c/changed": b"then", "c/gone": b"then", "c/new": b"now",
                                 "c/raced": b"later", "c/returned": b"later"}
    assert keys.records("c/")["c/equal"]["mod_revision"] == str(then)
    testing.step("--overwrite resets changed keys, but none that changed after the plan")


def kept_keys(scene):
    keys = scene.keys
    words = ["--prefix=k/", f"--to-revision={keys.put_all({f'k/{name}': 'then' for name in ('busy', 'gone', 'kept')})}"]

    def undo(meanwhile, *more):
        keys.put_all({"k/busy": "then", "k/kept": "then"})
        keys.delete("k/gone")
        code, text = scene.answer_after(meanwhile, "yes\n", *words, *more)
        assert "created 1, overwritten 0" in text, text
        return code, text

    code, text = undo(lambda: keys.put_all({"k/busy": "now", "k/kept": "then"}))
    assert code == 0 and "stay so: 1, such as k/busy" in text, text
    code, text = undo(lambda: keys.put_all({"k/busy": "now", "k/kept": "then"}), "--overwrite")
    assert code == 1 and "was made: 1\n  k/busy\n" in text, text
    code, text = undo(lambda: keys.delete("k/kept"))
    assert code == 1 and "was made: 1\n  k/kept\n" in text and "k/kept" not in keys.values("k/"), text
    testing.step("a key that the plan keeps is reported if it changes before the answer")


def leases(scene):
    keys = scene.keys
    for lease, name in enumerate(("lives", "gone", "goes"), 1):
        keys.call("lease/grant", ID=lease, TTL=600)
        keys.put(f"l/{name}", "v", lease)
    words = ["--prefix=l/", f"--to-revision={keys.delete_prefix('l/') - 1}"]
    keys.call("lease/revoke", ID=2)
    code, text = scene.answer_after(lambda: keys.call("lease/revoke", ID=3), "yes\n", *words)
    assert code == 0 and "lease has gone 2" in text, text
    assert {key: kv.get("lease") for key, kv in keys.records("l/").items()} == {"l/lives": "1"}
    scene.run("undo", *words, "--without-lease", "--yes", says="without its lease")
    assert [kv.get("lease") for kv in keys.records("l/").values()] == [None, None, "1"]
    testing.step("keys return to their leases, or are left out")


def end_lease(keys, lease, *names):
    """Returns the revision that deletes these keys. An expiry is the same request, made by the leader."""
    keys.call("lease/grant", ID=lease, TTL=600)
    for name in names:
        keys.put(name, "v", lease)
    return keys.write("lease/revoke", ID=lease)


def lease_ends(scene):
    """Returns the revision before the deletion of e/."""
    keys = scene.keys
    before = keys.put_all({"e/a": "1", "e/b": "1"})
    deleted = keys.delete_prefix("e/")
    ended = [end_lease(keys, lease, "e/session") for lease in (11, 12)][-1]
    refusal = (f"--to-revision {ended - 1}: before the deletion of 1 key in revision {ended}, with a lease that has gone\n"
               f"  --to-revision {deleted - 1}: before the deletion of 2 keys in revision {deleted}")
    for more in ([], ["--without-lease"]):
        scene.refuses(refusal, "--prefix=e/", "--before-delete", *more)
    assert scene.plan("e/session", "--before-delete") == {"e/session": "leaseGone"}

    # In the middle of a series, which it would cut in two.
    keys.call("lease/grant", ID=13, TTL=600)
    keys.put_all({"m/a": "1", "m/b": "1"})
    for name in ("m/x", "m/y"):
        keys.put(name, "v", 13)
    deleted = keys.delete("m/a")
    keys.call("lease/revoke", ID=13)
    keys.delete("m/b")
    scene.refuses(f"--to-revision {deleted - 1}: before the deletion of 2 keys", "--prefix=m/", "--before-delete")

    # Just before and just after a deletion, it changes nothing.
    keys.put_all({"n/a": "1", "n/x": "1"})
    for lease in (14, 15):
        keys.call("lease/grant", ID=lease, TTL=600)
        keys.put(f"n/{lease}", "v", lease)
    keys.call("lease/revoke", ID=14)
    keys.delete("n/a")
    keys.call("lease/revoke", ID=15)
    assert scene.plan("--prefix=n/", "--before-delete") == {"n/14": "leaseGone", "n/15": "leaseGone", "n/a": "create",
                                                            "n/x": "equal"}

    # A key whose lease still exists was deleted by a request.
    keys.call("lease/grant", ID=16, TTL=600)
    keys.put("n/16", "v", 16)
    keys.delete("n/16")
    assert scene.plan("--prefix=n/", "--before-delete") == {"n/16": "create", "n/x": "equal"}

    keys.put_all({"v/a": "1"})
    deleted = keys.delete("v/a")
    for lease, name in ((17, "v/session"), (18, "w/session")):
        keys.call("lease/grant", ID=lease, TTL=600)
        keys.put(name, "v", lease)
    path = os.path.join(scene.cluster.directory, "leases.db")
    scene.run("snapshot", "save", path)
    for lease in (17, 18):
        keys.call("lease/revoke", ID=lease)
    scene.refuses(f"--to-revision {deleted - 1}: ", "--prefix=v/", "--before-delete", f"--from={path}")
    assert scene.plan("--prefix=w/", "--before-delete", f"--from={path}") == {"w/session": "leaseGone"}
    testing.step("--before-delete does not take the end of a lease for the deletion")
    return before


def lease_ends_after_compaction(scene, before):
    end_lease(scene.keys, 19, "e/session")
    words = ["--prefix=e/", "--before-delete"]
    scene.refuses("--from names an archive", *words)
    assert scene.plan(*words, "--without-lease") == {"e/session": "create"}
    scene.refuses(f"--to-revision {before}: ", *words, f"--from={scene.archive}")
    testing.step("nor if the deletion is compacted")


def service(namespace, name, address, node_port, selector=None):
    spec = field(1, field(3, 80) + field(5, node_port)) + field(2, selector or {}) + field(3, address)
    return protobuf_object("Service", namespace, name, field(2, spec))


def secret(password):
    applied = json.dumps({"kind": "Secret", "data": {"password": encoded(password)}})
    return protobuf_object("Secret", "pods", "db", field(2, {"password": password}) + field(3, "Opaque"), annotations={
        "kubectl.kubernetes.io/last-applied-configuration": applied, "url": f"db://u:{password}@host", "team": "blue"})


def delete_namespace(keys):
    """Its name is that of a resource. Returns its objects, each with its action."""
    deployment, replicas = ("apps/v1", "Deployment", "web"), ("apps/v1", "ReplicaSet", "web-1")
    objects = {
        "namespaces/pods": (protobuf_object("Namespace", "", "pods"), "create"),
        "serviceaccounts/pods/default": (protobuf_object("ServiceAccount", "pods", "default"), "create"),
        "secrets/pods/db": (secret("hunter2"), "create"),
        "secrets/pods/sealed": (b"k8s:enc:aescbc:v1:key1:\x00\xffcipher", "create"),
        "deployments/pods/web": (protobuf_object("Deployment", "pods", "web", field(2, field(1, 3) + field(9, 600)),
                                                 "apps/v1"), "create"),
        "replicasets/pods/web-1": (protobuf_object("ReplicaSet", "pods", "web-1", api="apps/v1", owner=deployment), "create"),
        "pods/pods/web-1-x": (protobuf_object("Pod", "pods", "web-1-x", owner=replicas), "generated"),
        "pods/pods/bare": (protobuf_object("Pod", "pods", "bare"), "create"),
        "configmaps/pods/of-pod": (protobuf_object("ConfigMap", "pods", "of-pod", owner=("v1", "Pod", "web-1-x")), "ownerGone"),
        "configmaps/pods/of-widget": (protobuf_object("ConfigMap", "pods", "of-widget", owner=("x/v1", "Widget", "w")), "create"),
        "configmaps/pods/leaving": (protobuf_object("ConfigMap", "pods", "leaving", deleting=True), "wasBeingDeleted"),
        "example.com/widgets/pods/w": (json_object("Widget", "pods", "w", spec={"size": 1}), "create"),
        "events/pods/e": (protobuf_object("Event", "pods", "e"), "generated"),
        "services/specs/pods/web": (service("pods", "web", "10.96.0.1", 0, {"app": "web"}), "create"),
        "services/endpoints/pods/web": (protobuf_object("Endpoints", "pods", "web"), "generated"),
        "services/specs/pods/manual": (service("pods", "manual", "None", 0), "create"),
        "services/endpoints/pods/manual": (protobuf_object("Endpoints", "pods", "manual"), "create"),
        "services/specs/pods/address": (service("pods", "address", "10.96.0.2", 0), "addressTaken"),
        "services/specs/pods/port": (service("pods", "port", "10.96.0.3", 30080), "addressTaken")}
    objects = {ROOT + key: entry for key, entry in objects.items()}
    others = [ROOT + key for key in ("pods/default/pods", "example.com/pods/cluster-wide", "example.com/gadgets/pods",
                                     "clusterroles/pods", "secrets/pods-2/db", "secrets/pods/old")]
    keys.put_all({key: "other" for key in others} |
                 {ROOT + "namespaces/kube-system": "", ROOT + "secrets/pods/db": secret("hunter1")})
    keys.delete(others[-1])
    keys.put_all({key: value for key, (value, _) in objects.items()})
    keys.put(ROOT + "namespaces/pods", protobuf_object("Namespace", "", "pods", deleting=True))
    keys.put(ROOT + "example.com/widgets/pods/w", json_object("Widget", "pods", "w", metadata={"deletionTimestamp": "now"}))
    keys.put(ROOT + "pods/pods/late", protobuf_object("Pod", "pods", "late"))
    for key in [*list(objects)[1:], ROOT + "pods/pods/late", *others[:-1]]:
        keys.delete(key)
    keys.put_all({ROOT + "services/specs/default/a": service("default", "a", "10.96.0.2", 30080),
                  ROOT + "services/specs/default/b": service("default", "b", "None", 0)})
    return objects


def terminating_namespace(scene):
    words = ["--namespace=pods", "--before-delete"]
    scene.refuses("is still being deleted", *words)
    assert scene.plan(*words, "--overwrite")[ROOT + "namespaces/pods"] == "overwrite"
    scene.refuses("already being deleted in that state", words[0], f"--to-revision={scene.keys.revision()}")
    scene.keys.delete(ROOT + "namespaces/pods")
    scene.refuses("has no deletion", *words, "--etcd-prefix=/registry")
    testing.step("a namespace that is being deleted is not filled")


def namespace_from_archive(scene, objects):
    words = ["--namespace=pods", "--before-delete", f"--from={scene.archive}"]
    scene.refuses("--from", *words[:2])
    plan = scene.plan(*words, says="earlier deletion of 2 keys")
    assert plan == {key: action for key, (_, action) in objects.items()}, plan
    order = [key[len(ROOT):] for key in plan]
    assert order[:2] == ["namespaces/pods", "serviceaccounts/pods/default"] and order[-1] == "secrets/pods/sealed", order
    for owner, dependent in [("deployments/pods/web", "replicasets/pods/web-1"),
                             ("example.com/widgets/pods/w", "configmaps/pods/of-widget")]:
        assert order.index(dependent) == order.index(owner) + 1, order
    assert scene.plan(*words, "--include-generated")[ROOT + "pods/pods/web-1-x"] == "create"
    before = scene.keys.values(ROOT)
    scene.run("undo", *words, "--yes", "--settle=0s", code=1, says="has the node port 30080")
    assert scene.keys.values(ROOT) == before | {key: value for key, (value, action) in objects.items() if action == "create"}
    testing.step("a namespace comes back from the archive, owners first, without what controllers make")


def readable_objects(scene):
    text = scene.run("get", ROOT + "deployments/pods/web", "-w", "yaml").stdout
    assert text.endswith("""  object:
    apiVersion: apps/v1
    kind: Deployment
    metadata:
      name: web
      namespace: pods
      uid: Deployment-web
      creationTimestamp: "2026-12-17T04:00:00Z"
      labels:
        app: web
    spec:
      replicas: 3
      progressDeadlineSeconds: 600
"""), text
    scene.keys.put_all({"j/json": json_object("Secret", "a", "b", "v1", data={"password": encoded("hunter3")}),
                        "j/damaged": secret("hunter4")[:-3], "j/deep": '{"apiVersion":' + "[" * 5000 + "]" * 5000 + "}",
                        "j/text": "yes",
                        "j/list": json_object("SecretList", "", "", "v1", items=[{"data": {"password": encoded("hunter6")}}])})
    for words, shown in [(["get", ROOT + "secrets/pods/", "--prefix", "-w", "yaml"], "hunter2"),
                         (["get", "j/", "--prefix", "-w", "yaml"], "password: hunter3"),
                         (["history", ROOT + "secrets/pods/db", "-w", "json"], "hunter2")]:
        hidden = scene.run(*words).stdout
        assert "<hidden, 7 bytes>" in hidden and "hunter" not in hidden and encoded("hunter") not in hidden, hidden
        assert "!!binary" not in hidden
        scene.run(*words, "--show-secrets", says=shown)
    scene.run("get", "j/text", "-w", "yaml", says='  value: "yes"\n')
    scene.run("get", ROOT + "secrets/pods/db", "-w", "yaml", says="team: blue")
    scene.run("get", ROOT + "secrets/pods/sealed", "-w", "yaml",
              says="  encrypted:\n    provider: aescbc:v1\n    keyName: key1\n")
    scene.keys.put(ROOT + "secrets/pods/db", secret("hunter5"))
    diff = scene.run("history", ROOT + "secrets/pods/db", "--diff").stdout
    assert '  data:\n    -   password: "<hidden, 7 bytes>"\n    +   password: "<hidden' in diff, diff
    assert "hunter" not in diff and encoded("hunter") not in diff, diff
    testing.step("objects are readable, and Secrets are hidden")


def replaced_objects(scene):
    scene.keys.put(ROOT + "namespaces/pods", protobuf_object("Namespace", "", "pods", uid="new"))
    scene.keys.put(ROOT + "deployments/pods/web", protobuf_object("Deployment", "pods", "web", uid="new"))
    scene.keys.delete(ROOT + "replicasets/pods/web-1")
    plan = scene.plan("--namespace=pods", "--before-delete", f"--from={scene.archive}", says="created again")
    assert plan[ROOT + "replicasets/pods/web-1"] == "ownerGone", plan
    scene.plan(ROOT + "replicasets/pods/web-1", "--before-delete", says="its owner Deployment web was deleted")


def sums(scene):
    long_name = "n" * 63
    for _ in range(20):
        scene.keys.put(f"{ROOT}example.com/widgets/{long_name}/w", "x" * 20_000)
    top = scene.json("top")
    assert top["namespaces"][0]["name"] == long_name and top["resources"][0]["name"] == "example.com/widgets", top
    scene.run("top", says=f"\nnamespaces\n{long_name} ")
    # More namespaces than one response has.
    for batch in range(9):
        scene.keys.put_all({f"{ROOT}limitranges/n{batch * 120 + i}/x": "" for i in range(120)})
    scene.keys.put_all({f"{ROOT}limitranges/n/x": "x" * 1000, f"{ROOT}limitranges/pods/x": ""})
    usage = scene.json("usage", "--most=1000")
    namespaces = {entry["name"]: entry for entry in usage["namespaces"]}
    assert namespaces[long_name]["oldVersions"] == 19 and namespaces["n"]["keys"] == 1
    assert namespaces["pods"]["keys"] == sum("/pods/" in key[len(ROOT):] for key in scene.keys.values(ROOT)), namespaces["pods"]
    assert {entry["name"]: entry["keys"] for entry in usage["resources"]}["limitranges"] == 1082
    scene.run("usage", ROOT + "example.com/widgets/", says=f"\n{ROOT}example.com/widgets/{long_name}/ ")
    testing.step("top and usage sum by namespace and resource")


def backup_file(scene):
    keys = scene.keys
    first = keys.put_all({"f/a": "1", "f/b": "1", "f/old": "1"})
    keys.delete("f/old")
    keys.put("f/a", "2")
    path = os.path.join(scene.cluster.directory, "backup.db")
    scene.run("snapshot", "save", path)
    words = ["--prefix=f/", f"--from={path}"]
    keys.put("other", "after the backup")
    assert scene.plan(*words, "--before-delete", says="deleted again later")["f/old"] == "create"
    keys.delete_prefix("f/")
    for _ in range(2):
        scene.run("undo", *words, "--before-delete", "--yes", says="after the backup was made")
        assert keys.values("f/") == {"f/a": b"2", "f/b": b"1"}
    assert scene.plan(*words, f"--to-revision={first}") == {"f/a": "differs", "f/b": "equal", "f/old": "create"}
    scene.refuses("has only the revisions", *words, f"--to-revision={keys.revision()}")
    assert [c["kind"] for c in scene.json("history", "f/old", words[1])] == ["create", "delete"]
    with open(path, "rb") as whole, open(path + ".cut", "wb") as cut:
        cut.write(whole.read()[:-32])
    scene.refuses("has no checksum", words[0], f"--from={path}.cut")
    assert len(scene.plan(words[0], f"--from={path}.cut", "--skip-hash-check")) == 2
    testing.step("a backup file gives its last state, and earlier ones")
    return path


def changes_after_the_backup(scene):
    keys = scene.keys
    key, path = "/x/configmaps/s/c", os.path.join(scene.cluster.directory, "later.db")
    keys.put(key, json_object("ConfigMap", "s", "c", data="old"))
    keys.delete(key)
    keys.put(key, good := json_object("ConfigMap", "s", "c", data="good"))
    before_series = keys.put_all({f"m/{name}": "v" for name in "abc"})
    keys.delete("m/a")
    scene.run("snapshot", "save", path)
    keys.delete("m/b")
    words = ["--before-delete", f"--from={path}"]
    scene.plan("--prefix=m/", *words, says=f"may have begun before the backup was made; --to-revision {before_series}:")
    scene.run("history", "m/b", words[1], says="later changes are not shown")

    keys.put(key, json_object("ConfigMap", "s", "c", metadata={"deletionTimestamp": "2026-01-01T00:00:00Z"}))
    scene.plan(key, *words, says="still being deleted")
    scene.run("undo", "--yes", "--settle=0s", "--overwrite", key, *words)
    scene.refuses("is not clear", "--overwrite", key, *words)
    assert keys.values(key) == {key: good}
    keys.delete(key)
    testing.step("a deletion that spans the backup, or that an undo has stopped, is not taken for an older one")


def without_quorum(args, backup):
    with Cluster(args.implementation, 2) as cluster:
        cluster.members[1].kill()
        Scene(cluster).run("history", "f/old", f"--from={backup}", "--command-timeout=1s", says="does not respond")
    testing.step("history reads a backup while the cluster has no quorum")


def full_output(scene, bin_dir):
    with open("/dev/full", "w") as full:
        done = subprocess.run([f"{bin_dir}/kvctl", "--endpoints", scene.cluster.endpoints, "history", "h/a"], stdout=full,
                              stderr=subprocess.PIPE, text=True, env=clean_environment(), timeout=120)
    assert done.returncode == 1 and "could not be written" in done.stderr, done


def users(scene):
    for words in ("user add root:pw", "user add alice:pw", "role add app", "user grant-role alice app",
                  "role grant-permission app read u/ --prefix", "role grant-permission app readwrite u/0 u/2", "auth enable"):
        scene.run(*words.split())
    keys = scene.keys
    keys.token = log_in(keys.member, "root", "pw")
    for batch in range(3):
        filled = keys.put_all({f"u/{batch}{i:02}": "v" for i in range(100)})
    keys.delete_prefix("u/")
    keys.call("lease/grant", ID=77, TTL=600)
    keys.put("not-hers", "v", 77)
    keys.put("u/0z", "v", 77)
    keys.delete("u/0z")
    scene.login = ["--user=alice:pw"]
    scene.refuses("of their leases", "u/0z", "--before-delete")
    scene.refuses("allowed to write", "--prefix=u/", f"--to-revision={filled}")
    scene.refuses("allowed to read", "--prefix=c/", "--before-delete")
    scene.run("undo", "--prefix=u/1", "--before-delete", "--yes", says="created 100")
    scene.login = ["--user=root:pw"]
    changes = scene.json("history", "u/100", f"--from={scene.archive}")
    assert [change["user"] for change in changes] == ["root", "root", "alice"], changes
    scene.run("auth", "disable")
    scene.login, keys.token = [], None
    testing.step("permissions are checked before the first write, and the archive names the users")


def points_in_time(scene, revision):
    source = f"--from={scene.archive}"
    scene.refuses("has been compacted", "p/a", f"--to-revision={revision}")
    changes = scene.json("history", "p/a", source)
    assert [change.get("value") for change in changes] == ["first", "second", None], changes
    written = datetime.datetime.fromisoformat(changes[0]["time"].replace("Z", "+00:00"))
    assert 0 < time.time() - written.timestamp() < 300
    scene.run("undo", "p/a", source, f"--to-time={changes[0]['time']}", "--yes", says="created 1")
    assert scene.keys.values("p/") == {"p/a": b"first"}
    scene.run("undo", "p/a", source, f"--to-revision={revision}", "--overwrite", "--yes")
    assert scene.keys.values("p/") == {"p/a": b"second"}
    scene.refuses("before the archive begins", "p/a", source, "--to-time=2020-01-01T00:00Z")
    testing.step("an archive reaches behind the compaction, by time and by revision")


def archive_with_gap(scene, revision):
    copy = shutil.copytree(scene.archive[len("file://"):], os.path.join(scene.cluster.directory, "copy"),
                           ignore=shutil.ignore_patterns("newest*", ".*"))
    os.remove(next(path for path in sorted(glob.glob(copy + "/*/log-*"))
                   if int(os.path.basename(path).split("-")[3], 16) >= revision))
    scene.refuses("lacks the revisions", "p/a", "--before-delete", f"--from={copy}")
    scene.refuses("lacks the segment", "p/a", f"--to-revision={revision}", f"--from={copy}")
    scene.run("history", "p/a", f"--from={copy}", code=1, says="not complete")
    alone = scene.run("history", "p/a", f"--from={copy}", "--other-cluster", code=1, says=f"the revisions {revision} to ")
    assert '"first"' in alone.stdout, alone
    testing.step("a gap in the archive is an error")
    return copy


def other_cluster(scene, archive, backup):
    """Its members take only small transactions."""
    scene.refuses("of another cluster", "--prefix=f/", f"--from={backup}")
    scene.run("undo", "--prefix=f/", f"--from={backup}", "--other-cluster", "--yes", says="created 2")
    words = ["--prefix=big/", "--before-delete", f"--from={archive}"]
    scene.refuses("of another cluster", *words)
    scratch = os.path.join(scene.cluster.directory, "scratch")
    os.mkdir(scratch)
    result = scene.json("undo", *words, "--other-cluster", "--yes", f"--scratch-dir={scratch}", code=1)
    assert (result["counts"]["create"], result["counts"]["tooLarge"]) == (100, 1) and not os.listdir(scratch), result
    assert [key["note"] for key in result["keys"] if "note" in key] == ["fits with --max-request-bytes=101038"], result
    assert scene.keys.values("big/") == {f"big/{i}": b"x" * 200 * i for i in range(100)}
    testing.step("data of another cluster need --other-cluster; transactions fit the members' limits")


def empty_prefix(scene):
    scene.keys.put_all({"/first": "1", "second": "2", "~third": "3"})
    before = scene.run("get", "", "--prefix").stdout
    scene.run("del", "", "--prefix")
    assert scene.run("get", "", "--prefix").stdout == ""
    scene.run("undo", "--prefix", "", "--before-delete", "--yes", says="all keys")
    assert scene.run("get", "", "--prefix").stdout == before
    testing.step("the empty prefix brings all keys back")


def several_bases(args):
    """In an encrypted archive. The cluster is then restored, which begins another history."""
    with Scratch() as directory:
        archive, key_file = os.path.join(directory, "archive"), os.path.join(directory, "key")
        os.mkdir(archive)
        with open(key_file, "w", encoding="utf-8") as file:
            file.write("ab" * 32)
        source = [f"--from=file://{archive}", f"--backup-encryption-key-file={key_file}"]
        flags = [f"--backup-to=file://{archive}", source[1], "--backup-sync-interval=1s"]
        with Cluster(args.implementation, 1, flags) as cluster:
            scene, member = Scene(cluster), cluster.members[0]
            keys = scene.keys

            def await_base():
                revision = keys.revision()
                return wait_until("a base", lambda: glob.glob(f"{archive}/*/base-*-{revision:016x}-*Z"), 120)[0]

            base = await_base()
            keys.put_all({"b/1": "1", "b/2": "2"})
            keys.delete("b/1")
            keys.compact()
            os.rename(base, f"{directory}/base")  # the leader writes a new one when it misses it
            await_base()
            os.rename(f"{directory}/base", base)
            keys.delete("b/2")
            keys.compact()
            words = ["--prefix=b/", "--before-delete", *source]
            assert scene.plan(*words, says="reading the archive from revision 1 ") == {"b/1": "create", "b/2": "create"}
            changes = scene.json("history", "b/", "--prefix", *source)
            assert [change["kind"] for change in changes] == 2 * ["create"] + 2 * ["delete"]
            scene.refuses("encrypted", *words[:-1])
            testing.step("a deletion is found across bases")

            keys.put("old", "before")
            [written] = scene.json("history", "old", *source)
            first = os.listdir(archive)[0]
            member.stop()
            shutil.rmtree(member.data_dir)
            subprocess.run([testing.need_helper(args, "kvutl"), "restore", *source, "--data-dir", member.data_dir,
                            "--name", member.name, "--initial-advertise-peer-urls", member.peer_url,
                            "--initial-cluster", f"{member.name}={member.peer_url}"],
                           check=True, capture_output=True, timeout=120)
            member.start()
            member.wait_healthy()
            await_base()
            scene.refuses("has no deletion", *words)
            scene.run("history", "old", *source, says="--other-cluster and --timeline")
            scene.refuses("from before a restore", *words, f"--timeline={first}")
            scene.run("undo", *words, f"--timeline={first}", "--other-cluster", "--yes", says="created 2")
            for point in (f"--to-time={written['time']}", f"--to-revision={written['revision']}"):
                keys.put("old", "after")
                scene.refuses("add --other-cluster", "old", point, *source)
                scene.run("undo", "old", point, *source, "--other-cluster", "--overwrite", "--yes")
                assert keys.values("old") == {"old": b"before"}
            scene.refuses(f"--timeline {first}", "b/1", "--to-time=2020-01-01T00:00Z", *source)
            testing.step("the history before a restore is read only on request")


def interrupted_download(scene, kvctl, store):
    hangs, released = threading.Event(), threading.Event()

    def hang(request):
        if request.method == "GET" and "Credential=kvctl/" in request.headers["Authorization"] and "base-" in request.key:
            hangs.set()
            released.wait(120)

    store.intercept = hang
    with Scratch() as scratch, subprocess.Popen(
            [kvctl, "--endpoints", scene.cluster.endpoints, "history", "o/a", f"--from={store.url}", f"--scratch-dir={scratch}"],
            stderr=subprocess.PIPE, text=True, env=clean_environment()) as process:
        try:
            assert hangs.wait(60) and os.listdir(scratch)
            process.send_signal(signal.SIGTERM)  # a test in the background may inherit an ignored SIGINT
            said = process.communicate(timeout=15)[1]
        finally:
            released.set()
        assert "interrupted" in said and not os.listdir(scratch), said
    store.intercept = None
    testing.step("a signal ends a download that hangs")


def object_store(args):
    with S3Server() as store, mock.patch.dict(os.environ, store.environment | {"AWS_MAX_ATTEMPTS": "2"}), \
            Cluster(args.implementation, 1, [f"--backup-to={store.url}", "--backup-sync-interval=1s"]) as cluster:
        scene, source = Scene(cluster), f"--from={store.url}"
        keys = scene.keys
        wait_until("a base", lambda: cluster.kvctl("backup", "list", source, check=False).stdout, 60)
        first = keys.put_all({"o/a": "1", "o/b": "1"})
        written = scene.json("history", "o/a", source)[0]  # waits until that put is in a file of its own
        second = keys.put("o/a", "2")
        keys.delete_prefix("o/")
        keys.compact()
        store.page_size = 2
        changes = scene.json("history", "o/a", "--diff", source)
        assert [change["diff"] for change in changes] == [["+ 1"], ["- 1", "+ 2"], ["- 2"]], changes
        words = ["--prefix=o/", "--before-delete", source]

        with mock.patch.dict(os.environ, AWS_SECRET_ACCESS_KEY="wrong"):
            scene.refuses("SignatureDoesNotMatch", *words)
            scene.run("history", "o/a", source, code=1, says="SignatureDoesNotMatch")
        scene.refuses("NoSuchBucket", *words[:2], source.replace("//bucket/", "//other/"))

        # Only kvctl meets the faults. The member reads its files too, and would mark the segment as unreadable.
        store.credentials["kvctl"] = store.credentials["id"]
        os.environ["AWS_ACCESS_KEY_ID"] = "kvctl"

        def is_read_of_deletion(request):
            name = os.path.basename(request.key)
            return (request.method == "GET" and "Credential=kvctl/" in request.headers["Authorization"]
                    and name.startswith("log-") and int(name.split("-")[3], 16) > second)

        def damage(request, response):
            if is_read_of_deletion(request):
                response.body = response.body[:-1] + bytes([response.body[-1] ^ 1])
            return response

        for says, amend in [("AccessDenied", lambda request, response: error(403, "AccessDenied")
                             if is_read_of_deletion(request) else response), ("wrong checksum", damage)]:
            store.amend = amend
            scene.refuses(says, *words)
            scene.run("history", "o/a", source, code=1, says=says)
        store.amend = None
        interrupted_download(scene, testing.need_helper(args, "kvctl"), store)

        scene.run("undo", *words, "--yes", says="created 2")
        assert keys.values("o/") == {"o/a": b"2", "o/b": b"1"}
        scene.run("undo", "o/a", f"--to-revision={first}", source, "--overwrite", "--yes", says="overwritten 1")
        assert keys.values("o/") == {"o/a": b"1", "o/b": b"1"}
        assert scene.json("undo", "o/a", f"--to-time={written.get('time') or written['before']}", source,
                          "--dry-run")["revision"] == first
    testing.step("an archive in an object store serves history and undo; its failures change nothing")


def main():
    args = testing.arguments(__doc__)
    with Scratch() as directory:
        archive = f"file://{directory}"
        flags = [f"--backup-to={archive}", "--backup-sync-interval=1s", "--bcrypt-cost=4"]
        with Cluster(args.implementation, 1, flags) as cluster:
            scene = Scene(cluster, archive)
            keys = scene.keys
            wrong_flags(scene)
            wait_until("a base", lambda: cluster.kvctl("backup", "list", "--from", archive, check=False).stdout, 60)
            keys.put("p/a", "first")
            scene.run("history", "p/a", f"--from={archive}")  # waits until that put has its own time
            second = keys.put("p/a", "second")
            keys.delete("p/a")
            keys.put_all({f"big/{i}": "x" * 200 * i for i in range(100)} | {"big/50a": "x" * 100_000})
            keys.delete_prefix("big/")
            for check in (live_history, exact_numbers, series_of_deletions, changed_keys, kept_keys, leases):
                check(scene)
            before_lease_ends = lease_ends(scene)
            backup = backup_file(scene)
            changes_after_the_backup(scene)
            without_quorum(args, backup)
            full_output(scene, args.bin_dir)
            objects = delete_namespace(keys)
            terminating_namespace(scene)
            keys.compact()
            lease_ends_after_compaction(scene, before_lease_ends)
            namespace_from_archive(scene, objects)
            readable_objects(scene)
            replaced_objects(scene)
            users(scene)
            points_in_time(scene, second)
            with_gap = archive_with_gap(scene, second)
            with Cluster(args.implementation, 1, ["--max-txn-ops=10", "--max-request-bytes=50000"]) as other:
                other_cluster(Scene(other), archive, backup)
                Scene(other).refuses("lacks the segment", "p/a", "--before-delete", f"--from={with_gap}", "--other-cluster")
                empty_prefix(Scene(other))
            sums(scene)
            cluster.members[0].stop()
            offline = cluster.kvctl("history", "h/a", "--from", archive, "--dial-timeout=100ms", endpoint=cluster.members[0])
            assert offline.stdout.count(" h/a") == 3 and "no member responds" in offline.stderr, offline
            testing.step("history reads an archive without a member")
    several_bases(args)
    object_store(args)


if __name__ == "__main__":
    main()
