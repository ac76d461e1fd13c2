#!/usr/bin/python3
"""Runs a benchmark that prints Markdown, and records its output in a section of bench/results/others.md.

  record.py python bench/embedded/python_bench.py 3
  record.py --table 'with one endpoint' failed-calls tests/drill/real_clients/run.py

The section keeps its description of the method. Then page.py writes the manual's page again. If the benchmark fails, no file
changes. The programs must be built from the commit that is checked out.
"""
import argparse
import os
import pathlib
import re
import shlex
import subprocess
import sys

import label
import page

sys.path.insert(0, str(page.ROOT / "tests/conformance"))
from lib import kvd_releases


class Failed(Exception):
    pass


def processor() -> str:
    names = re.findall(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    return f"{names[0] if names else os.uname().machine}, {len(os.sched_getaffinity(0))} cores"


def record(root: pathlib.Path, name: str, command: list[str], table: str, releases: dict[str, str]) -> None:
    """`table`: the first cell of the only table to keep, or empty. `releases`: the commit of each released version."""
    results = root / "bench/results/others.md"
    if name not in page.sections_of(results.read_text(encoding="utf-8")):
        raise Failed(f"{results} has no section {name}; add one that describes the method")
    version = re.findall(r"^project\(kvd VERSION (\S+)", (root / "CMakeLists.txt").read_text(), re.MULTILINE)[0]
    commit = subprocess.check_output(["git", "rev-parse", "--short=10", "HEAD"], cwd=root, text=True).strip()
    if reason := label.refusal(name, version, commit, root, releases):
        raise Failed(reason)

    done = subprocess.run(command, cwd=root, stdout=subprocess.PIPE, encoding="utf-8", check=False)
    print(done.stdout, end="")
    parts = [part for part in done.stdout.strip().split("\n\n") if not table or part.startswith(f"| {table} |")]
    if done.returncode != 0 or not any(part.startswith("|") for part in parts):
        raise Failed(f"{name} is not recorded, because the benchmark has failed or has not printed its table")

    text = results.read_text(encoding="utf-8")
    old = page.sections_of(text)[name]
    typed = shlex.join(command).replace(f"{root}/", "")
    origin = f"Measured with kvd {version} (commit {commit}) on {processor()}, by `{typed}`:"
    new = "\n\n".join([old.partition("\n\nMeasured with ")[0].rstrip(), origin, *parts]) + "\n"
    results.write_text(text.replace(old, new), encoding="utf-8")
    page.write(root)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--table", default="", metavar="TEXT", help="record only the table whose first cell has this text")
    parser.add_argument("section")
    parser.add_argument("command", nargs=argparse.REMAINDER)
    args = parser.parse_args()
    if not args.command:
        parser.error("name the benchmark after the section")
    record(page.ROOT, args.section, args.command, args.table, kvd_releases.COMMITS)


if __name__ == "__main__":
    try:
        main()
    except Failed as error:
        sys.exit(f"record.py: {error}")
