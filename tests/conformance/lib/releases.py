"""Releases of etcd and other programs that Debian does not have, built on demand."""
import os
import subprocess

from lib import testing
from lib.cluster import Implementation

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
RELEASES = {"3.5": "3.5.36", "3.6": "3.6.17", "3.7": "3.7.4"}


def build_or_skip(*command):
    built = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if built.returncode == testing.SKIPPED:
        testing.skip(built.stdout.splitlines()[-1])
    assert built.returncode == 0, built.stdout + built.stderr


def program(release, name, build=True):
    """The path of etcd, etcdctl or etcdutl; skips the test, and says why, where they cannot be built. `build`: whether to
    build what is not there, which takes minutes."""
    path = os.path.join(ROOT, "build", "etcd", RELEASES[release], name)
    if not build and not os.access(path, os.X_OK):
        testing.skip(f"etcd {RELEASES[release]} is not built: scripts/build-etcd.sh {RELEASES[release]}")
    build_or_skip("scripts/build-etcd.sh", RELEASES[release])
    return path


def go_program(name, version):
    """The path of a program that scripts/build-go-program.sh knows."""
    build_or_skip("scripts/build-go-program.sh", name, version)
    return os.path.join(ROOT, "build", name, version, name)


def released_etcd(release):
    return Implementation("etcd", binary=program(release, "etcd"))
