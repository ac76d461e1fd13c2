"""A member on btrfs starts again, after a stop and after a kill. On this file system RocksDB syncs a renamed file by its path."""
import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "conformance"))

from lib import devices, testing
from lib.canary import Canary
from lib.cluster import Cluster


def main() -> None:
    args = testing.arguments(__doc__)
    testing.enter_own_network()  # for mounts that end with the test
    if lacks := devices.missing("btrfs"):
        testing.skip(f"btrfs needs {lacks}")
    with devices.device("btrfs") as disk:
        cluster = Cluster(args.implementation)
        (member,) = cluster.members
        member.data_dir = str(disk.path / "data")
        with cluster, Canary([member]):
            for end in (member.stop, member.kill):
                cluster.kvctl("put", "last", end.__name__)
                end()
                member.start()
                member.wait_healthy()
                assert cluster.kvctl("get", "last", "--print-value-only").stdout.strip() == end.__name__
            # RocksDB 7.8 only warns of the error that ends the start from 8.8 on.
            assert "able to persist options" not in member.log().lower(), "RocksDB cannot write its options"


if __name__ == "__main__":
    main()
