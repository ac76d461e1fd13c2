"""The commands in docs/http-api.md do what the page says."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.cluster import Cluster, clean_environment


def main():
    args = testing.arguments(__doc__)
    testing.need_program("curl")
    with Cluster(args.implementation, 1) as cluster:
        guide.check("http-api.md", clean_environment(), cluster.directory,
                    replace=[("http://127.0.0.1:2379", cluster.members[0].client_url)])


if __name__ == "__main__":
    main()
