"""The same random programs on a real etcd and on the server under test: equal answers, errors, events and HashKV.

The real one is Debian's, or the release that DIFF_ETCD names: 3.5, 3.6 or 3.7."""
import concurrent.futures
import os
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment, die_with_parent
from lib.releases import released_etcd

MEMORY = "/dev/shm"  # nothing here is about disks
NEEDED_BYTES = 4 << 30  # a container has only 64 MB there


def main():
    args = testing.arguments(__doc__)
    program = testing.need_helper(args, "conformance_diff")
    release = os.environ.get("DIFF_ETCD")
    etcd = released_etcd(release) if release else testing.real_etcd()
    if os.access(MEMORY, os.W_OK) and shutil.disk_usage(MEMORY).free >= NEEDED_BYTES:
        tempfile.tempdir = MEMORY
    operations = int(os.environ.get("DIFF_OPERATIONS", "50000"))
    seed = testing.seed("DIFF_SEED")
    # A program mostly waits for its watches, so several pairs of clusters run at the same time.
    pairs = min(4, max(1, operations // 5_000))

    quick = ["--bcrypt-cost", "4"]  # programs have users if the etcd is 3.7

    def compare(size, count, first):
        with Cluster(etcd, 1, quick) as reference, Cluster(args.implementation, size, quick) as tested:
            endpoints = (reference.members[0].endpoint, tested.follower().endpoint if size > 1 else tested.endpoints)
            result = subprocess.run([program, *endpoints, str(count), str(first)], env=clean_environment(),
                                    preexec_fn=die_with_parent, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
            sys.stdout.write(result.stdout.decode(errors="replace"))
            sys.stdout.flush()
            if result.returncode == 0 and size > 1:
                tested.wait_equal()
            return result.returncode == 0

    for size, share in ((1, 1), (3, 10)):
        testing.step(f"DIFF_SEED={seed}, {operations // share} operations, {size} members, {pairs} at a time")
        count = operations // share // pairs
        with concurrent.futures.ThreadPoolExecutor(pairs) as pool:
            # Far apart: a run draws its programs from consecutive seeds.
            runs = [pool.submit(compare, size, count, (seed + i * 1_000_000) % 2**32) for i in range(pairs)]
            if not all([run.result() for run in runs]):
                sys.exit(1)


if __name__ == "__main__":
    main()
