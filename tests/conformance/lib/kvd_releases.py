"""The releases of kvd. Every test of an upgrade takes them from here.

A new release gets a line, and a fixture that its own programs write: `migration/released_data.py record`.
"""
import os
import re
import subprocess

from lib import testing
from lib.cluster import Implementation
from lib.releases import ROOT

COMMITS = {
    "0.1.0": "e46489d",
    "0.2.0": "4afb066",
    "0.3.0": "dea0d5e5",
    "0.4.0": "cda26372",
    "0.5.0": "cb6b034d",
    "0.6.0": "c0513cc4",
    "0.7.0": "63662ac4",
    "0.8.0": "d58c4c81",
}


def version_of(directory):
    with open(os.path.join(directory, "CMakeLists.txt"), encoding="utf-8") as file:
        return re.search(r"^project\(kvd VERSION ([0-9.]+)", file.read(), re.MULTILINE)[1]


def previous():
    """The last release before this version. The list gets this version while its steps may still have to run."""
    return [version for version in COMMITS if version != version_of(ROOT)][-1]


def source(version):
    """A directory with the files of the release, on a machine that has its packages."""
    commit = COMMITS[version]
    directory = os.path.join(ROOT, "build", "older", commit)
    files = subprocess.run(["git", "archive", commit], cwd=ROOT, capture_output=True, check=False)
    if files.returncode != 0:
        testing.skip(f"the commit {commit} is not in this checkout")
    os.makedirs(directory, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", directory], input=files.stdout, check=True)
    subprocess.run(["scripts/install-deps.sh"], cwd=directory, check=True)
    return directory


def programs(version, *names):
    """The directory with these programs of the release. Builds them the first time, which takes as long as `make run`."""
    binaries = os.path.join(ROOT, "build", "older", COMMITS[version], "build", "release", "bin")
    if not all(os.access(os.path.join(binaries, name), os.X_OK) for name in names):
        directory = source(version)
        subprocess.run(["cmake", "--preset", "release"], cwd=directory, check=True)
        subprocess.run(["cmake", "--build", "build/release", "--target", *names], cwd=directory, check=True)
    return binaries


def server(version):
    return Implementation("kvd", binary=os.path.join(programs(version, "kvd"), "kvd"))
