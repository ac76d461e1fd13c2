"""The commands in docs/undo.md do what the page says."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Scratch
from lib.cluster import Cluster, clean_environment, wait_until
from lib.stored_keys import Keys, field, json_object, protobuf_object


def main():
    args = testing.arguments(__doc__)
    programs = os.path.dirname(os.path.abspath(testing.need_helper(args, "kvctl")))
    with Scratch() as archive, Cluster(args.implementation, 1, [f"--backup-to=file://{archive}",
                                                                "--backup-sync-interval=1s"]) as cluster:
        wait_until("a base", lambda: cluster.kvctl("backup", "list", f"--from=file://{archive}", check=False).stdout, 60)
        keys = Keys(cluster.members[0])
        replicas = "web-7fc574699b"
        shop = {"/registry/namespaces/shop": protobuf_object("Namespace", "", "shop"),
                "/registry/serviceaccounts/shop/default": protobuf_object("ServiceAccount", "shop", "default"),
                "/registry/secrets/shop/db": protobuf_object("Secret", "shop", "db", field(2, {"password": "hunter2"})),
                "/registry/services/specs/shop/web": protobuf_object("Service", "shop", "web"),
                "/registry/deployments/shop/web": json_object("Deployment", "shop", "web", "apps/v1",
                                                              {"managedFields": [{"manager": "helm"}]}),
                f"/registry/replicasets/shop/{replicas}": protobuf_object("ReplicaSet", "shop", replicas, api="apps/v1",
                                                                          owner=("apps/v1", "Deployment", "web"))}
        keys.put_all(shop)
        for pod in (f"{replicas}-9qwlc", f"{replicas}-px6zn"):
            keys.put(f"/registry/pods/shop/{pod}", protobuf_object("Pod", "shop", pod, owner=("apps/v1", "ReplicaSet", replicas)))
        for event in ("web.1", "web.2", "web.3"):
            keys.put(f"/registry/events/shop/{event}", protobuf_object("Event", "shop", event))
        keys.put("/registry/namespaces/shop", protobuf_object("Namespace", "", "shop", deleting=True))
        keys.delete_prefix("/registry/")
        keys.compact()
        environment = {**clean_environment(), "PATH": programs + os.pathsep + os.environ["PATH"],
                       "KVCTL_ENDPOINTS": cluster.endpoints}
        # The point in time is after the archive has the earlier writes, and before the wrong one.
        wait = f"kvctl history app/color --from {archive}"
        wrong = "kvctl put app/color green"
        replace = [("/mnt/backup/kvd", archive), ("2026-12-17T04:00Z", "$time"),
                   (wrong, f"{wait}; time=$(date -u +%FT%T.%3NZ); kvctl put other key; {wait}; {wrong}")]
        guide.follow(guide.Page("undo.md"), environment, cluster.directory, replace, at_least=8)
        assert keys.values("/registry/") == shop
        assert keys.values("app/") == {"app/color": b"blue", "app/size": b"10"}


if __name__ == "__main__":
    main()
