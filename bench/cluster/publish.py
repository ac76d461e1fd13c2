#!/usr/bin/python3
"""Puts the results of `make bench` into the repository.

  publish.py [--from DIRECTORY] [SCENARIO...]    default: all scenarios in build/bench

Each of these scenarios replaces its section of bench/results/table.md. The README has one version of kvd, so its
scenarios of another version are removed. The other sections stay, and name the version that was measured.
Then bench/page.py writes docs/benchmarks.md and the table in README.md again.

The results must be of today's sources. A commit after a release still reports the release's version, so its results are
refused until the version is raised.
"""
import argparse
import os
import pathlib
import re
import sys
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
sys.path.insert(1, os.path.dirname(sys.path[0]))
import label
import page
import report
from scenarios import SCENARIOS
from session import Failed

# isort: split
from lib import kvd_releases

ROOT = pathlib.Path(__file__).resolve().parents[2]
Results = dict[str, dict[str, Any]]


def publish(results: Results, root: pathlib.Path, releases: dict[str, str]) -> None:
    """Checks all results before it writes a file. `releases`: the commit of each released version."""
    for name, result in results.items():
        if name not in SCENARIOS:
            raise Failed(f"there is no scenario {name}")
        for system in {"kvd", "etcd"} & set(SCENARIOS[name].systems):
            if not any(set(one.get(system, {})) - {"machine"} for one in result["rounds"]):
                raise Failed(f"{name} has no figures of {system}; measure it again, or name the other scenarios")
        if reason := label.refusal(name, result["versions"]["kvd"].removeprefix("kvd "), result["commit"], root, releases):
            raise Failed(reason)
    directory = root / "bench" / "results"
    versions = {result["versions"]["kvd"] for result in results.values()}
    kept = {name: text for name, text in page.sections_of((directory / "table.md").read_text()).items()
            if re.split("[,;]", report.measured_on(text))[0] in versions
            or not any(row.in_readme for row in page.ROWS.get(name, []))}
    report.write(directory, results, kept)
    page.write(root)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--from", dest="source", default=str(ROOT / "build" / "bench"))
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO")
    args = parser.parse_args()
    results = report.load(args.source)
    missing = [name for name in args.scenarios if name not in results]
    if missing or not results:
        raise Failed(f"{args.source} has no results of {', '.join(missing) or 'any scenario'}; `make bench` writes them")
    chosen = {name: results[name] for name in args.scenarios or results}
    publish(chosen, ROOT, kvd_releases.COMMITS)
    for name, result in chosen.items():
        print(f"published {name}: commit {result['commit']}, {report.extent(result)}")


if __name__ == "__main__":
    try:
        main()
    except Failed as error:
        sys.exit(f"publish.py: {error}")
