"""`kvctl history`, `undo`, `top` and `usage` in a cluster with several control planes of Kubernetes: the choice among them,
the field managers, and the sums of `history --summary`."""
import json
import os
import subprocess
import sys
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import Cluster, Implementation, wait_until
from lib.stored_keys import Keys, field, json_object

SIGN = "namespaces/kube-system"
UNDO = ("undo", "--namespace=shop", "--before-delete", "--settle=0s", "--yes")
Entry = tuple[str, int, str]  # manager, second or 0, subresource


def run(cluster: Cluster, *words: str, code: int = 0, says: str = "") -> subprocess.CompletedProcess[str]:
    done = cluster.kvctl(*words, check=False, timeout=120)
    assert done.returncode == code and says in done.stdout + done.stderr, (words, done)
    return done


def result(cluster: Cluster, *words: str) -> Any:
    return json.loads(run(cluster, *words, "-w", "json").stdout)


def lose_shop(cluster: Cluster, root: str) -> None:
    """Makes a control plane whose namespace shop has been deleted."""
    for key, kind in ((SIGN, "Namespace"), ("namespaces/shop", "Namespace"), ("secrets/shop/db", "Secret")):
        run(cluster, "put", root + key, json_object(kind, "", key.rsplit("/", 1)[1], "v1").decode())
    run(cluster, "put", root + "namespaces/shop",
        json_object("Namespace", "", "shop", "v1", {"deletionTimestamp": "2027-01-01T00:00:00Z"}).decode())
    run(cluster, "del", root + "secrets/shop/db")
    run(cluster, "del", root + "namespaces/shop")


def secrets(cluster: Cluster) -> list[str]:
    return [key for key in run(cluster, "get", "/", "--prefix", "--keys-only").stdout.split() if "/secrets/" in key]


def choice(cluster: Cluster) -> None:
    keys = Keys(cluster.members[0])
    lose_shop(cluster, "/registry/")
    keys.put_all({f"/app{number}/key": "" for number in range(40)})
    keys.put("/registry/configmaps/" + SIGN, json_object("ConfigMap", "namespaces", "kube-system", "v1"))
    assert not run(cluster, *UNDO, "--dry-run", says="shop in /registry/").stderr
    assert "shop" in [entry["name"] for entry in result(cluster, "usage")["namespaces"]]
    for other in ("/tenant-b/", "/tenants/b/", "/registry/b/", "/"):
        keys.put(other + SIGN, "")
        for words in (UNDO, ("history", "--namespace=shop")):
            named = run(cluster, *words, code=1).stderr.split("--etcd-prefix: ")[1].strip().split(", ")
            assert named == sorted(["/registry/", other]), named
        keys.delete(other + SIGN)
    assert not secrets(cluster)
    run(cluster, *UNDO, code=1, says="/registry/, /tenant-b/, /tenants/b/")
    run(cluster, "compaction", "--physical", str(keys.put("/app0/key", "")))
    lose_shop(cluster, "/registry/")
    keys.put_all({f"/app0/{number}/key": "" for number in range(100)})
    keys.put_all({f"/app0/{number}/key": "" for number in range(100, 200)})
    run(cluster, *UNDO, code=1, says="too many keys below /app0/")
    assert not secrets(cluster)
    run(cluster, *UNDO, "--dry-run", "--etcd-prefix=/registry", says="shop in /registry/")
    keys.delete_prefix("/app")
    testing.step("one control plane is found, and a second one stops the command")

    roots = ["/registry/", "/tenant-b/"]
    lose_shop(cluster, roots[1])
    run(cluster, "snapshot", "save", backup := f"{cluster.directory}/backup.db")
    for source in ([], [f"--from={backup}", "--other-cluster"]):
        deleted = result(cluster, "history", "/", "--prefix", "--kind=Secret,delete", *source)
        assert [change["key"] for change in deleted] == [root + "secrets/shop/db" for root in roots], deleted
    assert len(result(cluster, "history", "/", "--prefix", "--kind=Secret,delete", "--etcd-prefix=/tenant-b")) == 1
    run(cluster, "history", "--namespace=shop", f"--from={backup}", "--other-cluster", code=1, says="in /tenant-b/")
    assert result(cluster, "usage")["namespaces"] == [] == result(cluster, "top")["namespaces"]
    assert result(cluster, "usage", "--etcd-prefix=/tenant-b")["namespaces"][0]["name"] == "shop"
    run(cluster, *UNDO, "--etcd-prefix=/tenant-b")
    assert secrets(cluster) == ["/tenant-b/secrets/shop/db"]
    lose_shop(cluster, "/a/deep/root/")
    assert len(result(cluster, "history", "/a/deep/root/secrets/", "--prefix", "--kind=Secret")) == 2
    testing.step("each key is read by its own root")


def removed_tenant(implementation: Implementation, directory: str) -> None:
    os.mkdir(f"{directory}/second")
    archive, backup = f"file://{directory}/second", f"{directory}/both.db"
    with Cluster(implementation, 1, [f"--backup-to={archive}", "--backup-sync-interval=1s"]) as cluster:
        def plan() -> subprocess.CompletedProcess[str]:
            return cluster.kvctl(*UNDO, "--dry-run", f"--from={archive}", check=False)

        keys = Keys(cluster.members[0])
        lose_shop(cluster, "/tenant-a/")
        wait_until("the archive has a base", lambda: plan().returncode == 0, 60)
        lose_shop(cluster, "/tenant-b/")
        run(cluster, "snapshot", "save", backup)
        keys.delete_prefix("/tenant-b/")
        run(cluster, "compaction", "--physical", str(keys.put("/other", "")))
        wait_until("the archive has both", lambda: plan().returncode != 0, 30)
        for source in (backup, archive):
            run(cluster, *UNDO, f"--from={source}", code=1, says="in /tenant-b/")
        assert not secrets(cluster)
        run(cluster, *UNDO, f"--from={backup}", "--etcd-prefix=/tenant-a")
        assert secrets(cluster) == ["/tenant-a/secrets/shop/db"]
    testing.step("a control plane that only the backup or the archive has stops the command")


def users_of_tenants(implementation: Implementation, directory: str) -> None:
    authority = Authority(directory)
    authority.issue("member")
    authority.issue("client", "root")
    with TlsCluster([implementation], [*both_sides(authority), "--bcrypt-cost=4"], authority) as cluster:
        for root in ("/registry/", "/tenant-b/"):
            lose_shop(cluster, root)
        for words in ("user add root:pw", "user add b:pw", "user add both:pw", "role add a", "role add b",
                      "role grant-permission a readwrite /registry/ --prefix",
                      "role grant-permission b readwrite /tenant-b/ --prefix",
                      "user grant-role b b", "user grant-role both a", "user grant-role both b", "auth enable"):
            run(cluster, *words.split())
        run(cluster, "--user=both:pw", *UNDO, code=1, says="/registry/, /tenant-b/")
        assert not run(cluster, "--user=b:pw", *UNDO, "--dry-run", says="shop in /tenant-b/").stderr
        authority.issue("client", "b")
        assert "/registry" not in run(cluster, *UNDO, says="shop in /tenant-b/").stdout
        assert len(result(cluster, "history", "/tenant-b/", "--prefix", "--kind=Secret")) == 3
        authority.issue("client", "root")
        assert secrets(cluster) == ["/tenant-b/secrets/shop/db"]
    testing.step("the user of a tenant gets its own control plane, by password and by certificate")


def in_protobuf(entries: list[Entry], generation: int, deleting: bool) -> bytes:
    metadata = field(1, "web") + field(7, generation) + (field(9, field(1, 1)) if deleting else b"")
    for manager, second, subresource in entries:
        time = field(4, field(1, 1798761600 + second)) if second else b""
        metadata += field(17, field(1, manager) + field(2, "Update") + time + field(7, field(1, "{}")) + field(8, subresource))
    return b"k8s\0" + field(1, field(1, "apps/v1") + field(2, "Deployment")) + field(2, field(1, metadata))


def in_json(entries: list[Entry], generation: int, deleting: bool) -> bytes:
    managed = [{"manager": manager, "operation": "Update", "subresource": subresource} |
               ({"time": f"2027-01-01T00:00:{second:02}Z"} if second else {}) for manager, second, subresource in entries]
    return json_object("Deployment", "shop", "web", metadata={"generation": generation, "managedFields": managed} |
                       ({"deletionTimestamp": "2027-01-01T00:01:00Z"} if deleting else {}))


def managers(cluster: Cluster) -> None:
    keys = Keys(cluster.members[0])
    helm, status, scale, label = ("helm", 1, ""), ("controller", 5, "status"), ("kubectl", 0, "scale"), ("la\x1bbel", 5, "")
    story = [([helm], 1, False, ["helm"]),
             ([helm, status], 1, False, ["controller"]),
             ([helm, status, label], 1, False, ["la\x1bbel"]),
             ([helm, status, label], 1, False, ["controller", "la\x1bbel"]),
             ([helm, status], 1, False, None),
             ([helm, status, scale], 2, False, ["kubectl"]),
             ([helm, status, scale], 3, False, ["kubectl"]),
             ([helm, status, scale], 4, True, None),
             ([helm, ("controller", 9, "status"), scale], 4, True, ["controller"])]
    for encode in (in_protobuf, in_json):
        key = f"/registry/deployments/shop/{encode.__name__}"
        revisions = [keys.put(key, encode(*version[:3])) for version in story]
        keys.put(key, "k8s:enc:aescbc:v1:key:managedFields")
        keys.delete(key)
        named = [change.get("managers") for change in result(cluster, "history", key)]
        assert named == [version[3] for version in story] + [None, None], named
        lines = run(cluster, "history", key, f"--rev={revisions[2]}").stdout.splitlines()
        assert lines[1].endswith(r"Deployment, by la\x1bbel") and lines[2].endswith(r"by controller or la\x1bbel"), lines
    testing.step("history names the field managers")


def summary(cluster: Cluster, archive: str) -> None:
    def sums(found: Any, name: str) -> list[tuple[str, int]]:
        return [(entry["name"], entry["writes"]) for entry in found[name]]

    keys = Keys(cluster.members[0])
    keys.put("/registry/configmaps/shop/old", "x" * 100_000)
    keys.compact()
    first, size = keys.revision() + 1, 0
    for key, manager, count in (("/tenant-b/deployments/shop/web", "runaway", 20), ("/registry/deployments/shop/web", "helm", 3)):
        for second in range(1, count + 1):
            keys.put(key, value := in_protobuf([(manager, second, "")], second, False))
            size += len(key) + len(value)
    last = keys.delete("compacted")
    live = result(cluster, "history", "--summary")
    assert (live["firstRevision"], live["lastRevision"], live["writes"], live["bytes"]) == (first, last, 24, size + 9), live
    assert sums(live, "managers") == [("runaway", 20), ("helm", 3), ("", 1)] and live["users"] == [], live
    assert sums(live, "roots")[:2] == [("/tenant-b/", 20), ("/registry/", 3)], live
    assert sums(result(cluster, "history", "--summary", "--most=1"), "prefixes") == [("/tenant-b/deployments/shop/", 20)]
    assert result(cluster, "history", "--summary", "/registry/", "--prefix")["writes"] == 3
    run(cluster, "history", "--summary", says="\nfield managers\nrunaway ")
    run(cluster, "history", "--summary", "--since=1h", says="\nfield managers\n")  # from the member's archive
    run(cluster, "history", "--summary", "--diff", code=128, says="no effect")
    run(cluster, "history", "key", "--most=1", code=128, says="no effect")

    run(cluster, "--user=root:pw", "auth", "enable", "--create-root")
    run(cluster, "--user=root:pw", "put", "large", "x" * 120_000)
    words = ("--user=root:pw", "history", "--summary", f"--from={archive}")
    hour = result(cluster, *words, "--since=1h", f"--rev={first}")
    assert hour["writes"] == 25 and sums(hour, "users") == [("root", 1), ("", 24)], hour
    assert result(cluster, *words, "--since=2999-01-01T00:00Z")["writes"] == 0
    testing.step("history --summary sums the cluster's history and the archive")


def main() -> None:
    args = testing.arguments(__doc__)
    with Scratch() as directory:
        os.mkdir(f"{directory}/archive")
        archive = f"file://{directory}/archive"
        flags = [f"--backup-to={archive}", "--backup-sync-interval=1s", "--bcrypt-cost=4"]
        with Cluster(args.implementation, 1, flags) as cluster:
            wait_until("a base", lambda: cluster.kvctl("backup", "list", "--from", archive, check=False).stdout, 60)
            choice(cluster)
            managers(cluster)
            summary(cluster, archive)
        removed_tenant(args.implementation, directory)
        users_of_tenants(args.implementation, directory)


main()
