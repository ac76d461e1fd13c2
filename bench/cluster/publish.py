#!/usr/bin/python3
"""Puts the results of `make bench` into the repository.

  publish.py [--from DIRECTORY] [SCENARIO...]    default: all scenarios in build/bench

Each of these scenarios replaces its section of bench/results/table.md. Sections of another version of kvd are removed.
"kubernetes", "control-plane" and "cloud-disk" also replace their tables in README.md.

The results must be of today's sources. A commit after a release still reports the release's version, so its results are
refused until the version is raised.
"""
import argparse
import os
import pathlib
import re
import statistics
import subprocess
import sys
import textwrap
from typing import Any

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import report
from scenarios import SCENARIOS
from session import Failed

# isort: split
from lib import kvd_releases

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
    "cloud-disk": ("On simulated cloud disks with ext4 and values of 4 kB", [
        ("2 ms for each write, one client: writes of the device per put", "ext4_latency_put_4k", "device_writes_per_put", 1, ""),
        ("2 ms for each write, one client: median latency", "ext4_latency_put_4k", "p50_us", 1000, " ms"),
        ("2 ms for each write, Kubernetes' updates: median latency", "ext4_latency_kubernetes", "p50_us", 1000, " ms"),
        ("25 MB/s, 500 of Kubernetes' updates a second: p99 latency", "ext4_cap_kubernetes", "p99_us", 1000, " ms")]),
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


def has_sources_of(root: pathlib.Path, commit: str) -> bool:
    """Whether the product's files in `root` are those of the commit. False if git does not know the commit."""
    compare = ["git", "diff", "--quiet", commit, "--", "src", "include", "proto"]
    return subprocess.run(compare, cwd=root, stderr=subprocess.DEVNULL, check=False).returncode == 0


def check_label(result: dict[str, Any], root: pathlib.Path, releases: dict[str, str]) -> None:
    name, version = result["scenario"], result["versions"]["kvd"].removeprefix("kvd ")
    if not has_sources_of(root, result["commit"]):
        raise Failed(f"{name} was measured on {result['commit']}, whose sources are not today's; commit, and measure it again")
    if version in releases and not has_sources_of(root, releases[version]):
        raise Failed(f"{name} would be labelled kvd {version}, but the sources are not those of the release {version}; "
                     "raise the version, and measure it again")


def publish(results: Results, root: pathlib.Path, releases: dict[str, str]) -> None:
    """Checks all results before it writes a file. `releases`: the commit of each released version."""
    for name, result in results.items():
        if name not in SCENARIOS:
            raise Failed(f"there is no scenario {name}")
        for system in {"kvd", "etcd"} & set(SCENARIOS[name].systems):
            if not any(set(one.get(system, {})) - {"machine"} for one in result["rounds"]):
                raise Failed(f"{name} has no figures of {system}; measure it again, or name the other scenarios")
        check_label(result, root, releases)
    readme = with_headlines((root / "README.md").read_text(), results)
    directory = root / "bench" / "results"
    versions = {result["versions"]["kvd"] for result in results.values()}
    kept = {name: text for name, text in sections_of((directory / "table.md").read_text()).items()
            if re.split("[,;]", report.measured_on(text))[0] in versions}
    report.write(directory, results, kept)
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
    publish(chosen, ROOT, kvd_releases.COMMITS)
    for name, result in chosen.items():
        print(f"published {name}: commit {result['commit']}, {report.extent(result)}")


if __name__ == "__main__":
    try:
        main()
    except Failed as error:
        sys.exit(f"publish.py: {error}")
