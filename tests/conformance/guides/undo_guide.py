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
        shop = {"/registry/namespaces/shop": protobuf_object("Namespace", "", "shop"),
                "/registry/deployments/shop/web": json_object("Deployment", "shop", "web", "apps/v1",
                                                              {"managedFields": [{"manager": "helm"}]}),
                "/registry/secrets/shop/db": protobuf_object("Secret", "shop", "db", field(2, {"password": "hunter2"}))}
        keys.put_all(shop)
        keys.put("/registry/namespaces/shop", protobuf_object("Namespace", "", "shop", deleting=True))
        keys.delete_prefix("/registry/")
        keys.compact()
        environment = {**clean_environment(), "PATH": programs + os.pathsep + os.environ["PATH"],
                       "KVCTL_ENDPOINTS": cluster.endpoints}
        guide.check("undo.md", environment, cluster.directory, [("/mnt/backup/kvd", archive)], at_least=9)
        assert keys.values("/registry/") == shop
        assert keys.values("app/") == {"app/color": b"blue", "app/size": b"10"}


if __name__ == "__main__":
    main()
