"""The programs of `make dist` for 64-bit ARM, in an emulator: a member in a cluster with members of this machine, a backup
with its kvctl, and a restore with its kvutl. Data directories work on both architectures."""
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import key_share, testing
from lib.bootstrap import Scratch
from lib.cluster import Cluster, Implementation, clean_environment
from lib.releases import ROOT

EMULATOR = f"{ROOT}/build/cross/arm64/usr/bin/qemu-aarch64-static"


def main():
    args = testing.arguments(__doc__)
    if os.geteuid() != 0:
        testing.skip("needs root")
    if not os.environ.get("KVD_DIST_READY"):
        subprocess.run(["make", "-C", ROOT, "dist"], check=True)
    with Scratch() as arm:
        for name in ("kvd", "kvctl", "kvutl"):
            with open(f"{arm}/{name}", "w", encoding="utf-8") as file:
                file.write(f'#!/bin/sh\nexec "{EMULATOR}" "{ROOT}/build/dist-arm64/bin/{name}" "$@"\n')
            os.chmod(f"{arm}/{name}", 0o755)
        key_share.check_program(f"{arm}/kvd")
        cluster = Cluster(Implementation("kvd", arm), 3)
        emulated, *native = cluster.members
        for member in native:
            member.implementation = args.implementation
        with cluster:
            for i in range(20):
                cluster.etcdctl("put", f"ü{i}", "é" * (1000 * i + 1), endpoint=emulated)
            cluster.wait_equal()
            cluster.kvctl("snapshot", "save", f"{arm}/backup.db", endpoint=emulated)
            subprocess.run([f"{arm}/kvutl", "snapshot", "restore", f"{arm}/backup.db", f"--data-dir={arm}/restored"],
                           env=clean_environment(), check=True)
            subprocess.run([f"{args.bin_dir}/kvutl", "check", f"{arm}/restored"], check=True)
            emulated.stop()
            emulated.implementation = args.implementation
            emulated.start()
            emulated.wait_healthy()
            cluster.wait_equal()
    testing.step("the programs for ARM have the same data and files")


main()
