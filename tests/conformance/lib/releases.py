"""Releases of etcd and other programs that Debian does not have, built on demand."""
import os
import subprocess

from lib.cluster import Implementation

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
RELEASES = {"3.5": "3.5.36", "3.6": "3.6.17", "3.7": "3.7.4"}
# Early patch releases that clusters still run. They can be named wherever a key of RELEASES can.
OLD_RELEASES = ("3.5.6", "3.5.16", "3.5.21", "3.6.0")


def go():
    """The path of a Go that can build etcd. Installs one if the machine has none."""
    return subprocess.check_output(["scripts/find-go.sh"], cwd=ROOT, text=True).strip()


def program(release, name, build=True):
    """The path of etcd, etcdctl or etcdutl. `build`: whether to build what is not there, which takes minutes. Short tests
    rely on `make etcd` instead."""
    version = release if release in OLD_RELEASES else RELEASES[release]
    path = os.path.join(ROOT, "build", "etcd", version, name)
    assert build or os.access(path, os.X_OK), f"etcd {version} is not built; run `make etcd`"
    subprocess.run(["scripts/build-etcd.sh", version], cwd=ROOT, check=True)
    return path


def go_program(name, version):
    """The path of a program that scripts/build-go-program.sh knows."""
    subprocess.run(["scripts/build-go-program.sh", name, version], cwd=ROOT, check=True)
    return os.path.join(ROOT, "build", name, version, name)


def released_etcd(release):
    return Implementation("etcd", binary=program(release, "etcd"))
