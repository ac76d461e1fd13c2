"""What `kvctl undo` and `kvctl history` do with single objects of Kubernetes, in each encoding."""
import concurrent.futures
import json
import os
import struct
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.cluster import Cluster, wait_until
from lib.stored_keys import Keys, field, json_object, protobuf_object

ROOT = "/registry/"
DATABASE = ("example.com/v1", "Database", "db")
DEFINITION = "apiextensions.k8s.io/customresourcedefinitions/databases.example.com"


def cbor(value):
    if isinstance(value, bytes):
        return b"\xd9\xd9\xf7" + cbor(json.loads(value))
    if isinstance(value, dict):
        return bytes([0xa0 + len(value)]) + b"".join(cbor(name) + cbor(item) for name, item in value.items())
    if isinstance(value, str):
        return bytes([0x58, len(value)]) + value.encode()
    return struct.pack(">Bd", 0xfb, value) if isinstance(value, float) else struct.pack(">BI", 0x1a, value)


def sealed(key, text="cipher"):
    return f"k8s:enc:aescbc:v1:{key}:{text}"


def definition(version):
    return json_object("CustomResourceDefinition", "", "databases.example.com", spec={"versions": [{"name": version}]})


class Scene:
    def __init__(self, cluster):
        self.cluster, self.keys, self.revision = cluster, Keys(cluster.members[0]), 0

    def change(self, then, now):
        """The store has had the first objects, and has the second ones."""
        self.keys.delete_prefix(ROOT)
        self.keys.put(ROOT + "ranges/servicenodeports", "of the API server")
        self.revision = self.keys.put_all({ROOT + key: value for key, value in then.items()})
        for key in then.keys() - now.keys():
            self.keys.delete(ROOT + key)
        self.keys.put_all({ROOT + key: value for key, value in now.items()})

    def undo(self, *flags, prefix="", code=0, says=""):
        """key -> action, in the order of the writes."""
        done = self.cluster.kvctl("undo", f"--prefix={ROOT}{prefix}", f"--to-revision={self.revision}", "--yes", "--settle=0s",
                                  "-w", "json", *flags, check=False, timeout=120)
        assert done.returncode == code and says in done.stdout + done.stderr, done
        return {entry["key"].removeprefix(ROOT): entry["action"] for entry in json.loads(done.stdout or "{}").get("keys", [])}

    def revisions(self, then, now, *flags):
        """key -> the revision in which the undo has first changed it"""
        self.change(then, now)
        self.revision, earlier = self.keys.revision() + 1, self.revision
        self.undo("--controllers-restarted", f"--to-revision={earlier}", *flags)
        return {change["key"].removeprefix(ROOT): change["revision"] for change in reversed(self.history(ROOT, "--prefix"))}

    def history(self, *flags):
        return json.loads(self.cluster.kvctl("history", "-w", "json", f"--rev={self.revision}", *flags).stdout)


def left_out(scene):
    def claim(volume, uid=None):
        return protobuf_object("PersistentVolumeClaim", "a", "b", field(2, field(3, volume)), uid=uid)

    secret, held = "secrets/a/b", "persistentvolumeclaims/a/b"
    volume = field(2, field(4, field(2, "a") + field(3, "b") + field(4, "uid")) + field(5, "Delete"))
    for key, then, now, action in (
            (secret, sealed("old"), {"secrets/a/c": sealed("new"), "configmaps/a/c": sealed("old")}, "undecodable"),
            (secret, sealed("old"), {}, "undecodable"),
            (secret, protobuf_object("Secret", "a", "b"), {"secrets/a/c": sealed("new")}, "undecodable"),
            (secret, protobuf_object("Secret", "a", "b")[:-2], {}, "undecodable"),
            ("cronjobs/a/b", protobuf_object("CronJob", "a", "b", api="batch/v1beta1"),
             {"cronjobs/a/c": protobuf_object("CronJob", "a", "c", api="batch/v1")}, "undecodable"),
            ("example.com/databases/a/b", json_object("Database", "a", "b"), {DEFINITION: definition("v2")}, "undecodable"),
            ("services/specs/a/b", sealed("key"), {"services/specs/a/c": sealed("key")}, "addressTaken"),
            (secret, protobuf_object("Secret", "a", "b", owner=DATABASE), {}, "ownerMissing"),
            ("persistentvolumes/v", protobuf_object("PersistentVolume", "", "v", volume), {}, "ownerMissing"),
            (held, claim("old"), {held: claim("new", "other")}, "replaced"),
            (held, claim(""), {held: claim("bound")}, "unmergeable"),
            ("jobs/a/b", sealed("key"), {"jobs/a/b": sealed("key", "complete")}, "unmergeable")):
        scene.change({key: then}, now)
        before = scene.keys.revision()
        assert scene.undo("--overwrite", code=1)[key] == action and scene.keys.revision() == before, (key, action)
        assert scene.undo("--overwrite", f"--force={action}")[key] in ("create", "overwrite")
    scene.change({secret: sealed("key"), held: claim("gone")}, {"configmaps/a/c": sealed("key")})
    assert scene.undo(says="its volume gone is deleted")[secret] == "create"
    testing.step("harmful objects are left out, unless they are forced")


def unreadable(scene):
    root = {"namespaces/kube-system": protobuf_object("Namespace", "", "kube-system")}
    claim, service = "persistentvolumeclaims/a/b", "services/specs/a/b"
    for form in (b"\0k8s\1", b"an encoding of the future "):
        scene.change({claim: form + b"old", service: form, "jobs/a/b": form},
                     root | {claim: form + b"live", "services/specs/a/c": form, "jobs/a/c": protobuf_object("Job", "a", "c")})
        assert scene.undo("--overwrite", code=1).items() >= {claim: "unmergeable", service: "addressTaken",
                                                             "jobs/a/b": "undecodable"}.items()
        scene.keys.delete(ROOT + claim)
        scene.keys.put(ROOT + claim, form + b"live")
        assert scene.undo("--overwrite", code=1)[claim] == "replaced"
        assert scene.keys.values(ROOT + claim) == {ROOT + claim: form + b"live"}
    testing.step("compressed objects and unknown encodings get the checks of encrypted ones")


def overwritten(scene):
    def versions(number):
        custom = json_object("Database", "a", "b", metadata={"generation": number}, spec={"replicas": number, "share": 0.5},
                             status={"observedGeneration": number})
        body = field(1, field(5, "uid") + field(7, number)) + field(2, field(1, number)) + field(3, field(1, number))
        return {"example.com/databases/a/json": custom, "example.com/databases/a/cbor": cbor(custom),
                "deployments/a/b": b"k8s\0" + field(1, field(1, "apps/v1") + field(2, "Deployment")) + field(2, body),
                "jobs/a/b": protobuf_object("Job", "a", "b", field(3, field(5, number)), "batch/v1"),
                "leases/a/b": protobuf_object("Lease", "a", "b", field(2, field(1, str(number))), "coordination.k8s.io/v1")}

    scene.change(versions(1), versions(2))
    plan = scene.undo("--overwrite")
    assert [plan[key] for key in versions(1)] == [*3 * ["overwrite"], "equal", "generated"], plan
    for key in list(versions(1))[:3]:
        then, edited, now = (change["object"] for change in scene.history(ROOT + key))
        assert (now["spec"], now["status"], now["metadata"]["generation"]) == (then["spec"], edited["status"], 3), now
    assert "overwrite" not in scene.undo("--overwrite").values()
    testing.step("--overwrite keeps the status, raises the generation once, and skips Leases")


def families(scene):
    owner = json_object("Database", "a", "db")
    for form in (owner, cbor(owner), sealed("key")):
        family = {DEFINITION: definition("v1"), "example.com/databases/a/db": form,
                  "statefulsets/a/db": protobuf_object("StatefulSet", "a", "db", api="apps/v1", owner=DATABASE),
                  "persistentvolumeclaims/a/db": protobuf_object("PersistentVolumeClaim", "a", "db",
                                                                 owner=("apps/v1", "StatefulSet", "db"))}
        scene.change(family, {"secrets/a/b": sealed("key")})
        plan = scene.undo("--dry-run", prefix=DEFINITION, says=f"undo --namespace a --to-revision {scene.revision}")
        assert plan == dict.fromkeys(family, "dependent") | {DEFINITION: "create"}, plan
        before = scene.keys.revision()
        scene.undo(code=1, says="could delete the claim")
        assert scene.keys.revision() == before
        assert [key for key in scene.undo("--controllers-restarted") if key in family] == list(family)
    testing.step("owners come first, a claim needs the restart, and a definition names its dependents")


def transactions(scene):
    revisions = scene.revisions

    def three(resource, value):
        return {f"{resource}/a/{n}": value(str(n)) for n in range(3)}

    def replica_set(name, replicas):
        return {f"replicasets/a/{name}": protobuf_object("ReplicaSet", "a", name, field(2, field(1, replicas)), "apps/v1",
                                                         ("apps/v1", "Deployment", "web"))}

    def check_repeated(resource):
        records = scene.keys.records(ROOT + resource).values()
        assert len({record["mod_revision"] for record in records}) == 3, records
        assert sorted(record["version"] for record in records) == ["1", "2", "2"], records

    live = {"secrets/b/live": sealed("key")}
    kinds = [three("configmaps", lambda name: protobuf_object("ConfigMap", "a", name)), three("secrets", lambda _: sealed("key")),
             three("example.com/things", lambda name: json_object("Thing", "a", name))]
    for objects in kinds:
        for then, now, flags in ((objects, {}, []), (objects, {}, ["--exact"]), ({}, objects, ["--exact"])):
            written = revisions(live | then, live | now, *flags)
            assert len({written[key] for key in objects}) == 3, written
    written = revisions(kinds[0] | {"plain/a/0": "text", "plain/a/1": "text"}, {})
    assert written["plain/a/0"] == written["plain/a/1"], written

    web = {"deployments/a/web": protobuf_object("Deployment", "a", "web", api="apps/v1")}
    written = revisions(web | replica_set("0", 0) | replica_set("1", 0) | replica_set("now", 2), {})
    assert written["deployments/a/web"] == written["replicasets/a/now"] and len(set(written.values())) == 3, written
    owner = ("apps/v1", "StatefulSet", "db")
    members = {"statefulsets/a/db": protobuf_object("StatefulSet", "a", "db", api="apps/v1")}
    pods = three("pods", lambda name: protobuf_object("Pod", "a", name, owner=owner))
    claims = three("persistentvolumeclaims", lambda name: protobuf_object("PersistentVolumeClaim", "a", name, owner=owner))
    written = revisions(members | pods | claims, {}, "--exact")
    assert len({written[key] for key in members | claims}) == 1 and len({written[key] for key in pods}) == 3, written
    check_repeated("persistentvolumeclaims/")
    assert scene.keys.values(ROOT + "persistentvolumeclaims/") == {ROOT + key: value for key, value in claims.items()}
    for family, resource in ((members | dict.fromkeys(claims, sealed("key")), "persistentvolumeclaims/"),
                             (kinds[1] | {"example.com/databases/a/db": sealed("key")}, "secrets/a/")):
        written = revisions(live | family, live)
        assert len({written[key] for key in family}) == 1, written
        check_repeated(resource)
    testing.step("objects of one resource get their own revisions, also after they have come with their owner")


def volumes(scene):
    held, disk = "persistentvolumeclaims/a/data", "persistentvolumes/v"
    owner = ("apps/v1", "StatefulSet", "db")

    def claim(**more):
        return {held: protobuf_object("PersistentVolumeClaim", "a", "data", **more)}

    def volume(policy="Delete", phase="Bound"):
        reference = field(4, field(2, "a") + field(3, "data") + field(4, "PersistentVolumeClaim-data"))
        rest = field(2, reference + field(5, policy)) + field(3, field(1, phase))
        return {disk: protobuf_object("PersistentVolume", "", "v", rest)}

    def database(**more):
        return {"statefulsets/a/db": protobuf_object("StatefulSet", "a", "db", api="apps/v1", **more)}

    def refused(says, *flags, prefix=""):
        before = scene.keys.revision()
        scene.undo("--exact", "--dry-run", *flags, prefix=prefix, says=says)
        scene.undo("--exact", "--controllers-restarted", *flags, prefix=prefix, code=1, says=says)
        assert scene.keys.revision() == before

    bound, retained = claim() | volume(), claim() | volume("Retain")
    owned, released = bound | claim(owner=owner) | database(), volume("Retain", "Released")
    encrypted, failed = dict.fromkeys(bound, sealed("key")), volume(phase="Failed")
    later = {"pods/a/later": protobuf_object("Pod", "a", "later")}
    hidden_owner = owned | dict.fromkeys(database(), sealed("key"))
    for then, now in ((bound, bound | later), (bound, released), (owned, {}), (retained, claim() | volume("Recycle")),
                      (database(), owned), (encrypted, encrypted | later), (failed, failed | later),
                      (hidden_owner, hidden_owner | later)):
        scene.change(then, now)
        refused("add --controllers-stopped")
        said = scene.cluster.kvctl("undo", f"--prefix={ROOT}", f"--to-revision={scene.revision}", "--exact", "--yes",
                                   "--settle=0s", "--controllers-stopped").stdout
        assert "compared: " in said and "--controllers" not in said.split("to take this back")[1], said
    for then, now in ((retained, released | later), (database(), retained), (bound, bound)):
        scene.change(then, now)
        scene.undo("--exact")

    space = {"namespaces/a": protobuf_object("Namespace", "", "a", deleting=True)}
    for then in (volume(), bound | claim(deleting=True), bound | claim(uid="other"), bound | space, bound | claim(owner=owner),
                 owned | database(deleting=True), owned | database(owner=DATABASE)):
        scene.change(then, released)
        refused("Choose an earlier state", "--controllers-stopped")
        scene.undo("--exact", "--controllers-stopped", "--force=ownerMissing")
    for then, now in ((encrypted, {disk: sealed("key", "retained")}), (encrypted | volume(), released),
                      (hidden_owner, released), (bound | dict.fromkeys(space, sealed("key")), released)):
        scene.change(then, now | {"secrets/a/b": sealed("key")})
        refused("cannot read whether", "--controllers-stopped")
        scene.undo("--exact", "--controllers-stopped", "--force=ownerMissing")
    scene.change(hidden_owner | {"persistentvolumes/w": volume()[disk].replace(b"data", b"gone")}, hidden_owner | released)
    refused("persistentvolumes/w. In that state, its claim has gone", "--controllers-stopped")
    planes = {f"{name}/{key}": value for name in "xy" for key, value in (bound | {
        "namespaces/kube-system": protobuf_object("Namespace", "", "kube-system")}).items()}
    scene.change(planes, planes | {f"{name}/{key}": value for name in "xy" for key, value in later.items()})
    refused(f"of every control plane in the prefix {ROOT} ")
    unsure = planes | {f"x/{key}": value for key, value in hidden_owner.items()}
    rescued = unsure | {f"{name}/{disk}": released[disk] for name in "xy"}
    scene.change(unsure, rescued)
    refused(f"x/{disk}. It has changed since", "--controllers-stopped")
    scene.change(unsure | {f"y/{held}": claim(deleting=True)[held]}, rescued)
    refused(f"y/{disk}. In that state, its claim has gone", "--controllers-stopped")
    for lost in (held, "statefulsets/a/db"):
        scene.change(owned | {lost: sealed("old")}, released | {"secrets/a/b": sealed("new")})
        refused(f"leaves out {ROOT}{lost}", "--controllers-stopped")
        scene.undo("--exact", "--controllers-stopped", "--force=undecodable,ownerMissing")
    for prefix in ("persistentvolumeclaims/", "statefulsets/"):
        other = {f"{prefix}a/other": json_object("Thing", "a", "other")}
        scene.change(other, other | owned)
        refused("the whole control plane", "--controllers-stopped", prefix=prefix)
    testing.step("a control plane whose disks could be erased goes back only as a whole, and with its controllers stopped")


def deleted_again(scene):
    key, value = ROOT + "configmaps/a/b", protobuf_object("ConfigMap", "a", "b")
    for collect in (lambda: scene.keys.delete(key), lambda: (scene.keys.delete(key), scene.keys.put(key, value)),
                    lambda: scene.keys.put(key, protobuf_object("ConfigMap", "a", "b", deleting=True))):
        scene.change({"configmaps/a/b": value}, {})
        with concurrent.futures.ThreadPoolExecutor() as pool:
            plan = pool.submit(scene.undo, "--settle=10s", code=1, says="Restart kube-controller-manager")
            wait_until("the object is back", lambda: scene.keys.values(key), 60)
            collect()
            assert plan.result()["configmaps/a/b"] == "deletedAgain"
    testing.step("an object that goes again is a failure")


def filters(scene, archive):
    scene.change({"secrets/a/b": sealed("key"), "example.com/policies/a/b": "", "services/specs/a/b": ""}, {})
    for flags, count in ((["--kind=Policy"], 2), (["--kind=delete"], 3), (["--kind=services,Secret,create"], 2),
                         ([archive, "--since=1h"], 6), ([archive, "--since=2100-01-01T00:00Z"], 0), ([archive, "--until=1h"], 0)):
        assert len(scene.history(ROOT, "--prefix", *flags)) == count, flags
    assert len(scene.history(ROOT, "--prefix", "--since=1h")) == 6, "the member names its archive"
    testing.step("history filters by kind and by time")


def main():
    args = testing.arguments(__doc__)
    with Scratch() as archive, Cluster(args.implementation, 1, [f"--backup-to=file://{archive}",
                                                                "--backup-sync-interval=1s"]) as cluster:
        for check in (left_out, unreadable, overwritten, families, transactions, volumes, deleted_again):
            check(Scene(cluster))
        filters(Scene(cluster), f"--from={archive}")


main()
