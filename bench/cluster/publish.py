#!/usr/bin/env python3
"""Puts the results of `make bench` into the repository.

  publish.py [--from DIRECTORY] [SCENARIO...]    default: all scenarios in build/bench

Each of these scenarios replaces its section of bench/results/table.md. The other sections stay, with the version on
which they were measured. The plots are drawn again. The scenario "kubernetes" also replaces the section "Speed" of README.md.
"""
import argparse
import os
import pathlib
import re
import statistics
import sys
import textwrap
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import budget
import report
from scenarios import SCENARIOS
from session import Failed

ROOT = pathlib.Path(__file__).resolve().parents[2]
Results = dict[str, dict[str, Any]]


def sections_of(text: str) -> dict[str, str]:
    return {part.split()[1]: part.rstrip() + "\n" for part in re.split(r"^(?=## )", text, flags=re.MULTILINE)[1:]}


def factor(result: dict[str, Any], measure: str, figure: str) -> str:
    """kvd's figure over etcd's."""
    ratios = budget.compared("", "", result["scenario"], measure, figure, 1).values(result["rounds"])
    if not ratios:
        raise Failed(f"the README needs {figure} of {measure} for kvd and etcd")
    return f"{statistics.median(ratios):.2g}"


def headline(results: Results) -> str:
    work = results["kubernetes"]
    text = (f"With Kubernetes' updates of 4 kB objects, watches and compactions, kvd makes "
            f"{factor(work, '4k_saturated', 'ops_per_second')} times as many writes a second as {work['versions']['etcd']}, "
            f"with {factor(work, '4k_saturated', 'cpu_us_per_op')} times the CPU per write and "
            f"{factor(work, '4k_saturated', 'member_peak_mib')} times the memory. ")
    if not report.overloaded(work["rounds"], "4k_1000"):
        text += f"At 1,000 writes a second, its p99 latency is {factor(work, '4k_1000', 'p99_us')} times etcd's. "
    plane = results.get("control-plane")
    if plane and plane["commit"] == work["commit"] and not plane["failed"]:
        text += f"Under a real control plane it needs {factor(plane, 'control_plane', 'cpu_seconds')} times etcd's CPU. "
    text += (f"`make bench` measured this on {work['versions']['kvd']}, with three members, TLS and the load on one machine "
             f"with {work['machine']['cores']} cores (the updates: {report.extent(work)}).")
    return (f"## Speed\n\n{textwrap.fill(text, 128)}\n"
            "[The results](bench/results/table.md) mark each figure in which etcd is better.\n\n")


def publish(results: Results, root: pathlib.Path) -> None:
    """Checks all results before it writes a file."""
    for name, result in results.items():
        if name not in SCENARIOS:
            raise Failed(f"there is no scenario {name}")
        for system in {"kvd", "etcd"} & set(SCENARIOS[name].systems):
            if not any(set(one.get(system, {})) - {"machine"} for one in result["rounds"]):
                raise Failed(f"{name} has no figures of {system}; measure it again, or name the other scenarios")
    readme = (root / "README.md").read_text()
    if "kubernetes" in results:
        speed = headline(results)
        readme, found = re.subn(r"^## Speed\n.*?(?=^## )", lambda _: speed, readme, flags=re.MULTILINE | re.DOTALL)
        if found != 1:
            raise Failed('README.md needs one section "Speed"')
    directory = root / "bench" / "results"
    report.write(directory, results, sections_of((directory / "table.md").read_text()))
    (root / "README.md").write_text(readme)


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
    publish(chosen, ROOT)
    for name, result in chosen.items():
        print(f"published {name}: commit {result['commit']}, {report.extent(result)}")


if __name__ == "__main__":
    try:
        main()
    except Failed as error:
        sys.exit(f"publish.py: {error}")
