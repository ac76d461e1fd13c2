#!/usr/bin/env python3
"""Puts the results of `make bench` into the repository.

  publish.py [--from DIRECTORY] [SCENARIO...]    default: all scenarios in build/bench

Each of these scenarios replaces its section of bench/results/table.md. The other sections stay, with the version on
which they were measured. The plots are drawn again. "kubernetes" and "control-plane" also replace their paragraphs
of README.md.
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


def headline(work: dict[str, Any]) -> str:
    text = (f"of 4 kB objects, watches and compactions, kvd makes "
            f"{factor(work, '4k_saturated', 'ops_per_second')} times as many writes a second as {work['versions']['etcd']}, "
            f"with {factor(work, '4k_saturated', 'cpu_us_per_op')} times the CPU per write")
    if not report.overloaded(work["rounds"], "4k_1000"):
        text += (f". At 1,000 writes a second for both, it has {factor(work, '4k_1000', 'cpu_us_per_op')} times the CPU, "
                 f"{factor(work, '4k_1000', 'p99_us')} times the p99 latency and "
                 f"{factor(work, '4k_1000', 'member_peak_mib')} times the memory")
    return text


def plane_headline(plane: dict[str, Any]) -> str:
    return f"kvd needs {factor(plane, 'control_plane', 'cpu_seconds')} times the CPU of {plane['versions']['etcd']}"


def with_headlines(readme: str, results: Results) -> str:
    """Each scenario has its own paragraph, so that the README agrees with the table whichever of them is published."""
    for name, opening, rest in (("kubernetes", "With Kubernetes' updates", headline),
                                ("control-plane", "Under a real control plane", plane_headline)):
        if result := results.get(name):
            old = re.findall(rf"^{opening} .*?(?=\n\n)", readme, flags=re.MULTILINE | re.DOTALL)
            if len(old) != 1:
                raise Failed(f'README.md needs one paragraph that begins with "{opening}"')
            failed = f"; failed runs: {len(result['failed'])}" if result["failed"] else ""
            conditions = f"{result['versions']['kvd']} on {result['machine']['cores']} cores; {report.extent(result)}{failed}"
            readme = readme.replace(old[0], textwrap.fill(f"{opening} {rest(result)} ({conditions}).", 128))
    return readme


def publish(results: Results, root: pathlib.Path) -> None:
    """Checks all results before it writes a file."""
    for name, result in results.items():
        if name not in SCENARIOS:
            raise Failed(f"there is no scenario {name}")
        for system in {"kvd", "etcd"} & set(SCENARIOS[name].systems):
            if not any(set(one.get(system, {})) - {"machine"} for one in result["rounds"]):
                raise Failed(f"{name} has no figures of {system}; measure it again, or name the other scenarios")
    readme = with_headlines((root / "README.md").read_text(), results)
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
