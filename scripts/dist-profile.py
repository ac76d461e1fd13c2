#!/usr/bin/python3
"""Renews and checks cmake/kvd.proftext.xz, the profile with which `make dist` optimizes the programs.

  dist-profile.py renew    builds a kvd that counts, in build/dist-training, trains it, and replaces the profile
  dist-profile.py check    after scripts/dist.sh: exits with 1 if too much of the profile no longer matches the code
"""
import argparse
import lzma
import os
import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
PROFILE = ROOT / "cmake/kvd.proftext.xz"
TRAINING = ROOT / "build/dist-training"
HOTTEST = 1000
LEAST_PERCENT = 90


def run(*command: str | pathlib.Path) -> None:
    if subprocess.run(command, cwd=ROOT, check=False).returncode != 0:
        sys.exit(f"dist-profile: {command[0]} has failed, so the profile stays as it is")


def build_for_training() -> None:
    openssl = ROOT / "build/openssl" / subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    jobs = os.environ.get("JOBS") or str(len(os.sched_getaffinity(0)))
    run("scripts/install-deps.sh", "dist-training")
    run("scripts/fetch-openssl.sh", openssl)
    run("cmake", "--preset", "dist-training", f"-DKVD_OPENSSL={openssl}")
    run("cmake", "--build", TRAINING, "-j", jobs, "--target", "kvd")
    if not (ROOT / "build/release/build.ninja").exists():
        run("cmake", "--preset", "release")
    run("cmake", "--build", "build/release", "-j", jobs, "--target", "kvbench")


def train() -> None:
    counts, merged = TRAINING / "counts", TRAINING / "merged.proftext"
    shutil.rmtree(counts, ignore_errors=True)
    run("bench/cluster/training.py", TRAINING / "bin/kvd")
    # Clang would optimize a function for size if the profile said that it never runs. A sparse profile omits such functions, so
    # work that the training lacks, such as a restore, is compiled as without a profile.
    run("llvm-profdata-14", "merge", "--sparse", "--text", f"--output={merged}", counts)
    PROFILE.write_bytes(lzma.compress(merged.read_bytes(), preset=9))
    print(f"{PROFILE.relative_to(ROOT)} is renewed; commit it")


def hottest_functions() -> list[str]:
    """Their symbols, by their largest count."""
    largest: dict[str, int] = {}
    for record in lzma.decompress(PROFILE.read_bytes()).decode().strip().split("\n\n"):
        name, _hash, size, *numbers = (line for line in record.splitlines() if not line.startswith(("#", ":")))
        symbol = name.rpartition(":")[2]  # a local function's name begins with its file
        largest[symbol] = max(largest.get(symbol, 0), *map(int, numbers[:int(size)]))
    return sorted(largest, key=largest.__getitem__, reverse=True)[:HOTTEST]


def check() -> None:
    # Only Ninja knows which objects are left over from sources that no longer exist.
    inputs = subprocess.check_output(["ninja", "-C", ROOT / "build/dist", "-t", "inputs", "kvd"], text=True).splitlines()
    notes = (ROOT / "build/dist" / f"{name}.profiled" for name in inputs if name.endswith(".o"))
    matched = {symbol for path in notes if path.exists() for symbol in path.read_text().split()}
    hottest = hottest_functions()
    count = len(matched.intersection(hottest))
    print(f"the profile matches {count} of its {len(hottest)} hottest functions")
    if 100 * count < LEAST_PERCENT * len(hottest):
        sys.exit(f"dist-profile: a release needs {LEAST_PERCENT} %; `scripts/dist-profile.py renew` trains a new profile")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("action", choices=("renew", "check"))
    parser.add_argument("--no-build", action="store_true", help="renew with the programs that are built already")
    args = parser.parse_args()
    if args.action == "check":
        if not (ROOT / "build/dist/bin/kvd").exists():
            parser.error("run scripts/dist.sh first")
        check()
        return
    if not args.no_build:
        build_for_training()
    train()


if __name__ == "__main__":
    main()
