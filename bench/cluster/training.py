#!/usr/bin/python3
"""The work from which the released programs get their profile: about a minute on three members with TLS.

scripts/dist-profile.py runs it. To see whether the profile helps other work too, measure something that is missing here, such as
transactions of many puts.
"""
import argparse
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from session import Failed, Session

# isort: split
from lib.cluster import Implementation

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
# Commands of kvbench. A member at a low rate takes other branches than a saturated one, so both are here.
WORK = (
    "apiserver --keys 2000 --seconds 3",  # it needs an empty store
    "kubernetes --keys 2000 --value 1024 --rate 100 --compact-every 3 --seconds 4",
    "kubernetes --keys 2000 --value 1024 --rate 1000 --compact-every 4 --seconds 12",
    "kubernetes --keys 2000 --value 4096 --compact-every 2 --seconds 5",
    "kubernetes --keys 1000 --value 10240 --compact-every 2 --seconds 3",
    "fill --keys 10000",
    "put --keys 10000 --seconds 2",
    "put --keys 10000 --connections 1 --streams 1 --seconds 2",
    "get --keys 10000 --seconds 1",
    "get --keys 10000 --connections 1 --streams 1 --seconds 2",
    "get --keys 10000 --serializable --seconds 1",
    *(f"list --keys 10000 --shape {shape} --seconds 0.5" for shape in ("unary", "paged", "stream", "keys", "count")),
    "watch --watchers 1000 --keys 100 --rate 500 --seconds 3",
    "lease-grant --first 10000000 --count 10000",
    "keepalive --first 10000000 --leases 10000 --seconds 1",
)


def train(program: str, kvbench: str) -> None:
    with Session(kvbench, Implementation("kvd", binary=program), 3, tls=True) as session:
        for line in WORK:
            command, *options = line.split()
            warmup = ["--warmup", "0"] if "--seconds" in options else []
            session.take(command, command, *options, *warmup, all_members=True)
        # A member that is killed writes no profile.
        for member in session.cluster.members:
            member.stop(timeout=60)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", metavar="PROGRAM")
    parser.add_argument("--kvbench", default=os.path.join(ROOT, "build", "release", "bin", "kvbench"))
    args = parser.parse_args()
    train(os.path.abspath(args.program), args.kvbench)


if __name__ == "__main__":
    try:
        main()
    except (Failed, AssertionError, subprocess.TimeoutExpired) as error:
        sys.exit(f"training.py: {error}")
