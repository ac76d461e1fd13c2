"""`kvctl undo --exact` makes a prefix equal to an earlier state, and changes nothing else."""
import collections
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.cluster import Cluster, clean_environment, wait_until
from lib.stored_keys import field, json_object, protobuf_object
from recovery.undo import Scene


def exactly(prefix, revision):
    return f"--prefix={prefix}", f"--to-revision={revision}", "--exact"


def spoil(keys):
    keys.delete("/a/deleted")
    return keys.put_all({"/a/changed": "new", "/a/later": "new"})


def sources(scene, archive):
    keys, backup = scene.keys, f"{scene.cluster.directory}/backup.db"
    keys.put_all({"/a": "0", "/a0": "0", "/ab/key": "0"})
    revision = keys.put_all({"/a/deleted": "old", "/a/changed": "old", "/a/same": "old"})
    wanted = keys.values("/a/")
    scene.run("snapshot", "save", backup)
    keys.put_all({"/a": "1", "/a0": "1", "/ab/later": "1"})
    outside = {key: record for key, record in keys.records("/").items() if key not in wanted}
    spoil(keys)
    spoiled = keys.values("/a/")
    assert list(scene.plan(*exactly("/a/", revision)).items()) == [
        ("/a/later", "delete"), ("/a/changed", "overwrite"), ("/a/deleted", "create"), ("/a/same", "equal")]
    assert scene.answer_after(lambda: None, "no\n", *exactly("/a/", revision))[0] == 1 and keys.values("/a/") == spoiled
    said = scene.run("undo", *exactly("/a/", revision), "--yes", says="has 3 keys, as at revision").stdout
    assert keys.values("/a/") == wanted and keys.records("/a/")["/a/same"]["version"] == "1"
    scene.run(*said.split("to take this back: kvctl ")[1].splitlines()[0].split(), "--yes")
    assert keys.values("/a/") == spoiled
    keys.compact()
    scene.refuses("compacted", *exactly("/a/", revision))
    for source in (["--prefix=/a/", "--exact", f"--from={backup}"], [*exactly("/a/", revision), f"--from=file://{archive}"]):
        spoil(keys)
        done = scene.run("undo", *source, "--yes", "-w", "json")
        assert json.loads(done.stdout)["counts"]["delete"] == 1 and "delete: 1\n  /a/later" in done.stderr, done
        assert keys.values("/a/") == wanted
    before = keys.revision()
    scene.run("undo", "--prefix=/a/", "--exact", f"--from={backup}", says="created 0, overwritten 0, deleted 0")
    assert keys.revision() == before
    assert {key: record for key, record in keys.records("/").items() if key not in wanted} == outside
    testing.step("each source gives the same state, the neighbours stay, and the undo can be undone")
    return backup


def refusals(scene):
    revision = scene.keys.revision()
    scene.keys.put("/new/key", "1")
    for prefix, says, code in (("/new/", "there is nothing", 1), ("a/", "there is nothing", 1),
                               ("/a", "ends with a slash", 128), ("/ab", "ends with a slash", 128),
                               ("", "longer prefix", 128), ("/", "longer prefix", 128)):
        scene.refuses(says, *exactly(prefix, revision), code=code)
    scene.refuses("needs --prefix", "/a/same", f"--to-revision={revision}", "--exact", code=128)
    scene.refuses("needs --prefix", "--namespace=shop", f"--to-revision={revision}", "--exact", code=128)
    scene.refuses("--to-revision or --to-time", "--prefix=/a/", "--before-delete", "--exact", code=128)
    testing.step("a mistyped prefix changes nothing")


def leases(scene):
    keys = scene.keys
    kept, gone, new = (keys.call("lease/grant", TTL=600)["ID"] for _ in range(3))
    keys.put("/l/kept", "1", kept)
    for name in ("expired", "renewed", "copied", "changed"):
        revision = keys.put(f"/l/{name}", "1", gone)
    keys.call("lease/revoke", ID=gone)
    for name, value, lease in (("kept", "1", 0), ("renewed", "1", new), ("copied", "1", 0),
                               ("changed", "2", new), ("lock", "", new)):
        keys.put(f"/l/{name}", value, lease)
    scene.run("undo", *exactly("/l/", revision), "--yes")
    assert {key: record["lease"] for key, record in keys.records("/l/").items()} == {"/l/kept": kept, "/l/renewed": new}
    scene.run("undo", *exactly("/l/", revision), "--yes", "--without-lease")
    assert list(keys.values("/l/").values()) == [b"1"] * 5
    testing.step("a key gets its lease again, and does not outlive a lease that has gone")


def writers(scene):
    keys = scene.keys
    revision = keys.put_all({"/w/busy": "old", "/w/quiet": "old"})
    keys.put_all({"/w/busy": "new", "/w/later": "new"})

    def meanwhile():
        keys.put_all({"/w/busy": "newer", "/w/later": "newer", "/w/quiet": "newer", "/w/unplanned": "newer"})

    code, said = scene.answer_after(meanwhile, "yes\n", *exactly("/w/", revision))
    assert code == 1 and "2, such as /w/quiet, /w/unplanned" in said and "compared" not in said, said
    assert keys.values("/w/") == {"/w/busy": b"old", "/w/quiet": b"newer", "/w/unplanned": b"newer"}
    scene.run("undo", *exactly("/w/", revision), "--yes")
    assert keys.values("/w/") == {"/w/busy": b"old", "/w/quiet": b"old"}
    testing.step("only the keys of the plan are changed, and the writes of others are reported")


def interruption(scene, program):
    keys = scene.keys
    for first in range(0, 1000, 100):
        revision = keys.put_all({f"/i/{n}": "old" for n in range(first, first + 100)})
    wanted = keys.values("/i/")
    keys.delete_prefix("/i/")
    keys.put_all({f"/i/later-{n}": "x" * 5000 for n in range(100)})
    # The prefix is full, and its rate makes the undo last.
    scene.run("limit", "set", "/i/", "--max-bytes=256KiB", "--writes-per-second=130")
    with subprocess.Popen([program, f"--endpoints={scene.cluster.endpoints}", "undo", *exactly("/i/", revision), "--yes"],
                          stdout=subprocess.DEVNULL, env=clean_environment()) as undo:
        wait_until("the first keys are back", lambda: keys.values("/i/0"), 60)
        undo.kill()
    assert 0 < len(keys.values("/i/")) < len(wanted)
    scene.run("limit", "set", "/i/", "--writes-per-second=0")
    scene.run("undo", *exactly("/i/", revision), "--yes")
    assert keys.values("/i/") == wanted
    testing.step("the undo of a full prefix is killed, and its repetition finishes it")


def transactions(scene, most_keys):
    keys = scene.keys

    def put_every_other_large(parity):
        for first in range(0, 1000, 50):
            revision = keys.put_all({f"/t/{n:03}": "x" * (1000 if n % 2 == parity else 1) for n in range(first, first + 50)})
        return revision

    revision = put_every_other_large(0)
    wanted = keys.values("/t/")
    put_every_other_large(1)
    scene.run("limit", "set", "/t/", "--max-bytes=700000")
    scene.run("undo", *exactly("/t/", revision), "--yes")
    assert keys.values("/t/") == wanted
    sizes = collections.Counter(record["mod_revision"] for record in keys.records("/t/").values())
    assert max(sizes.values()) == most_keys, sizes
    testing.step("transactions fit --max-txn-ops, and a prefix that is nearly full")


def short_timeout(scene):
    keys = scene.keys
    for first in (0, 100):
        revision = keys.put_all({f"/r/{n}": "old" for n in range(first, first + 100)})
    keys.delete_prefix("/r/")
    scene.run("limit", "set", "/r/", "--writes-per-second=25")
    scene.run("undo", *exactly("/r/", revision), "--yes", "--command-timeout=2s", says="has 200 keys")
    assert "would come after its deadline" in scene.cluster.kvctl("status", check=False).stdout
    testing.step("the undo repeats a write that a rate has refused")


def control_plane(scene):
    keys = scene.keys

    def lease(space, holder):
        value = json_object("Lease", space, "leader", "coordination.k8s.io/v1", spec={"holderIdentity": holder})
        return {f"/k/leases/{space}/leader": value}

    def space(name):
        return {f"/k/namespaces/{name}": protobuf_object("Namespace", "", name)}

    def deployment(replicas):
        return json_object("Deployment", "shop", "api", "apps/v1", spec={"replicas": replicas}, status={"replicas": replicas})

    def service(name):
        return {f"/k/services/specs/shop/{name}": json_object("Service", "shop", name, "v1", spec={"clusterIP": "10.96.0.9"})}

    revision = keys.put_all({
        **space("kube-system"), **space("shop"), **lease("kube-system", "earlier"), **service("web"),
        "/k/pods/shop/web-1": protobuf_object("Pod", "shop", "web-1", owner=("apps/v1", "ReplicaSet", "web")),
        "/k/pods/shop/ending": protobuf_object("Pod", "shop", "ending", deleting=True),
        "/k/replicasets/shop/web": protobuf_object("ReplicaSet", "shop", "web", api="apps/v1"),
        "/k/secrets/shop/db": protobuf_object("Secret", "shop", "db", field(2, {"password": "old"})),
        "/k/example.com/leases/shop/car": json_object("Lease", "shop", "car"), "/k/deployments/shop/api": deployment(1)})
    wanted = keys.values("/k/")
    for prefix in ("/k/pods/", "/k/replicasets/", "/k/services/"):
        keys.delete_prefix(prefix)
    keys.put("/k/persistentvolumeclaims/shop/data", protobuf_object("PersistentVolumeClaim", "shop", "data"))
    keys.put_all({
        **lease("kube-system", "now"), **space("later"), **lease("later", "now"), **service("same-address"),
        "/k/persistentvolumes/disk": protobuf_object("PersistentVolume", "", "disk", field(2, field(5, "Retain"))),
        "/k/secrets/shop/db": protobuf_object("Secret", "shop", "db", field(2, {"password": "new"}), uid="another"),
        "/k/example.com/leases/shop/car": json_object("Lease", "shop", "car", spec={}), "/k/deployments/shop/api": deployment(9)})
    keys.put("/k/masterleases/10.0.0.1", "running", keys.call("lease/grant", TTL=600)["ID"])
    order = list(scene.plan(*exactly("/k/", revision)))
    assert order[:2] == ["/k/persistentvolumes/disk", "/k/persistentvolumeclaims/shop/data"], order
    assert order.index("/k/replicasets/shop/web") < order.index("/k/pods/shop/web-1"), order

    erasable = {"/k/persistentvolumes/new": protobuf_object("PersistentVolume", "", "new", field(2, field(5, "Delete")))}
    code, said = scene.answer_after(lambda: keys.put_all(erasable), "yes\n", *exactly("/k/", revision), "--settle=0s")
    assert code == 1 and "add --controllers-stopped" in said and keys.values("/k/persistentvolumeclaims/"), said
    keys.delete(*erasable)

    reaction = {"/k/pods/shop/web-2": protobuf_object("Pod", "shop", "web-2")}
    orphan = {"/k/serviceaccounts/later/default": protobuf_object("ServiceAccount", "later", "default")}
    code, said = scene.answer_after(lambda: keys.put_all({**reaction, **orphan, **lease("kube-system", "renewed")}), "yes\n",
                                    *exactly("/k/", revision), "--settle=0s")
    assert code == 0 and "since the plan was made: 1, such as /k/pods/shop/web-2" in said, said
    assert keys.values("/k/") == {**wanted, **reaction, **lease("kube-system", "renewed"), "/k/masterleases/10.0.0.1": b"running"}
    scene.run("undo", *exactly("/k/", revision), "--yes", "--settle=0s", "--include-generated")
    assert keys.values("/k/") == wanted
    testing.step("Kubernetes objects get their earlier bytes, and the Leases of running programs stay")


def other_cluster(args, backup):
    with Cluster(args.implementation, 1, ["--bcrypt-cost=4", "--max-txn-ops=50"]) as cluster:
        scene, words = Scene(cluster), ["--prefix=/a/", "--exact", f"--from={backup}"]
        transactions(scene, 31)
        scene.keys.put("/a/own", "1")
        scene.refuses("of another cluster", *words)
        for line in ("user add root:word", "user add ann:word", "role add r", "role grant-permission r read /a/ --prefix",
                     "role grant-permission r readwrite /a/own", "user grant-role ann r", "auth enable"):
            scene.run(*line.split())
        scene.login = ["--user=ann:word"]
        scene.run("undo", *words, "--other-cluster", "--yes", code=1, says="nothing was written")
        scene.run("get", "/a/", "--prefix", says="/a/own")
        scene.login = ["--user=root:word"]
        said = scene.run("undo", *words, "--other-cluster", "--yes", says="created 3, overwritten 0, deleted 1").stdout
        way_back = said.split("to take this back: kvctl ")[1].splitlines()[0]
        assert "word" not in way_back, way_back
        subprocess.run([testing.need_helper(args, "kvctl"), *way_back.split(), "--yes"], input="word\n", text=True,
                       stdout=subprocess.DEVNULL, env=clean_environment(), timeout=60, check=True)
        scene.run("get", "/a/", "--prefix", says="/a/own")
    testing.step("another cluster's backup needs its flag, and the user needs the whole prefix")


def main():
    args = testing.arguments(__doc__)
    with Scratch() as archive, Cluster(args.implementation, 1, [f"--backup-to=file://{archive}",
                                                                "--backup-sync-interval=1s"]) as cluster:
        wait_until("a base", lambda: cluster.kvctl("backup", "list", f"--from=file://{archive}", check=False).stdout, 60)
        scene = Scene(cluster)
        backup = sources(scene, archive)
        refusals(scene)
        leases(scene)
        writers(scene)
        interruption(scene, testing.need_helper(args, "kvctl"))
        transactions(scene, 127)
        short_timeout(scene)
        control_plane(scene)
        other_cluster(args, backup)


if __name__ == "__main__":
    main()
