#!/usr/bin/python3
"""Puts the results of `make bench` into the repository.

  publish.py [--from DIRECTORY] [SCENARIO...]    default: all scenarios in build/bench

Each of these scenarios replaces its section of bench/results/table.md. The other sections stay, with the version on
which they were measured. "kubernetes" and "control-plane" also replace their tables
in README.md.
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
import report
from scenarios import SCENARIOS
from session import Failed

ROOT = pathlib.Path(__file__).resolve().parents[2]
Results = dict[str, dict[str, Any]]


def sections_of(text: str) -> dict[str, str]:
    return {part.split()[1]: part.rstrip() + "\n" for part in re.split(r"^(?=## )", text, flags=re.MULTILINE)[1:]}


# For each scenario: the beginning of its paragraph in the README, and the rows of the table below it. A row has its label,
# measure, figure, the divisor for its unit, and the unit.
HEADLINES = {
    "kubernetes": ("With Kubernetes' updates, watches and compactions", [
        ("4 kB at full load: writes a second", "4k_saturated", "ops_per_second", 1, ""),
        ("4 kB at full load: CPU time per write", "4k_saturated", "cpu_us_per_op", 1, " µs"),
        # On two slow cores, etcd does not sustain this rate with larger objects.
        ("1 kB at 1,000 writes a second: CPU time per write", "1k_1000", "cpu_us_per_op", 1, " µs"),
        ("1 kB at 1,000 writes a second: p99 latency", "1k_1000", "p99_us", 1000, " ms"),
        ("1 kB at 1,000 writes a second: peak memory of a member", "1k_1000", "member_peak_mib", 1, " MiB")]),
    "control-plane": ("Under a real control plane of Kubernetes 1.34 with 300 simulated nodes", [
        ("CPU time", "control_plane", "cpu_seconds", 1, " s"),
        ("peak memory of a member", "control_plane", "member_peak_mib", 1, " MiB")]),
}


def headline(result: dict[str, Any]) -> str:
    """The paragraph of a scenario, and its table."""
    opening, rows = HEADLINES[result["scenario"]]
    failed = f"; failed runs: {len(result['failed'])}" if result["failed"] else ""
    machine = f"{result['machine']['cpu']}, {result['machine']['cores']} cores"
    lines = [textwrap.fill(f"{opening} ({machine}; {report.extent(result)}{failed}):", 128), "",
             f"| | {result['versions']['kvd']} | {result['versions']['etcd']} |", "|---|---:|---:|"]
    for label, measure, figure, divisor, unit in rows:
        found = [report.figures(result["rounds"], system, measure, figure) for system in ("kvd", "etcd")]
        if not all(found):
            raise Failed(f"the README needs {figure} of {measure} for kvd and etcd")
        if not report.overloaded(result["rounds"], measure):
            kvd, etcd = (report.number(statistics.median(values) / divisor) + unit for values in found)
            lines.append(f"| {label} | {kvd} | {etcd} |")
    return "\n".join(lines)


def with_headlines(readme: str, results: Results) -> str:
    """Each scenario has its own table, so that the README agrees with the results whichever of them is published."""
    for name, (opening, _) in HEADLINES.items():
        if name in results:
            old = re.findall(rf"^{re.escape(opening)} .*?\n\n\|.*?(?=\n\n)", readme, flags=re.MULTILINE | re.DOTALL)
            if len(old) != 1:
                raise Failed(f'README.md needs one paragraph that begins with "{opening}", and a table after it')
            readme = readme.replace(old[0], headline(results[name]))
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
