#!/usr/bin/python3
"""Writes docs/benchmarks.md and the table of speed in README.md, from the results in bench/results. It measures nothing.

The text of the page is scripts/reference/benchmarks.md. A line `{{NAME}}` there stands for the rows of a scenario of table.md
that ROWS chooses, or for a whole section of others.md.
"""
import pathlib
import re
import textwrap
from typing import NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[1]
README_TABLE = re.compile(r"(?<=<!-- bench/page.py writes this table -->\n).*?(?=\n<!-- end -->)", re.DOTALL)
MISSING = "–"


class Row(NamedTuple):
    label: str
    measure: str
    column: str  # of table.md
    unit: str = ""
    divisor: int = 1
    in_readme: str = ""  # its label there


def latency(label: str, measure: str, column: str, in_readme: str = "") -> Row:
    return Row(label, measure, f"{column}, µs", " ms", 1000, in_readme)


PEAK = "peak MiB of a member"
STEPS = {"new_member": "a new member copies the data", "backup": "a backup", "restore": "a restore",
         "cold_restart": "a restart", "first_list": "the first list after the restart"}
ROWS = {
    "kubernetes": [
        Row("1 kB at full load: writes a second", "1k_saturated", "ops/s"),
        Row("4 kB at full load: writes a second", "4k_saturated", "ops/s",
            in_readme="Kubernetes' updates of 4 kB at full load: writes a second"),
        Row("10 kB at full load: writes a second", "10k_saturated", "ops/s"),
        Row("4 kB at full load: CPU time per write", "4k_saturated", "CPU/op, µs", " µs"),
        # On two slow cores, etcd does not sustain this rate with larger objects.
        Row("1 kB at 1,000 writes a second: CPU time per write", "1k_1000", "CPU/op, µs", " µs"),
        latency("1 kB at 1,000 writes a second: median latency", "1k_1000", "p50"),
        latency("1 kB at 1,000 writes a second: p99 latency", "1k_1000", "p99", "1,000 updates of 1 kB a second: p99 latency"),
        Row("1 kB at 1,000 writes a second: peak memory of a member", "1k_1000", PEAK, " MiB"),
        Row("1 kB at 1,000 writes a second: bytes written per byte of a value", "1k_1000", "bytes written per byte of payload")],
    "control-plane": [
        Row("CPU time of all three members", "control_plane", "CPU, s", " s",
            in_readme="a real control plane with 300 simulated nodes: CPU time of three members"),
        Row("peak memory of a member", "control_plane", PEAK, " MiB",
            in_readme="the same control plane: peak memory of a member"),
        Row("bytes written", "control_plane", "MiB written", " MiB")],
    "cloud-disk": [
        latency("2 ms for each write, one client, 4 kB: median latency", "ext4_latency_put_4k", "p50"),
        latency("2 ms for each write, Kubernetes' updates: median latency", "ext4_latency_kubernetes", "p50",
                "Kubernetes' updates on a disk that takes 2 ms for each write: median latency"),
        latency("25 MB/s, 500 of Kubernetes' updates a second: p99 latency", "ext4_cap_kubernetes", "p99"),
        latency("25 MB/s, one member, 500 incompressible puts a second: p99 latency", "ext4_cap_put_4k", "p99"),
        *(Row(f"{title}: {what} for a put of {size} kB", f"{name}_wear_put_{size}k", column, unit)
          for name, title in (("ext4", "ext4"), ("xfs", "XFS"), ("no_journal", "ext4 without a journal"), ("btrfs", "btrfs"))
          for size in (1, 4)
          for what, column, unit in (("writes", "device writes per put", ""), ("bytes", "device KiB per put", " KiB")))],
    "idle": [
        Row("CPU use", "idle", "CPU, %", " %"),
        Row("memory", "idle", "resident MiB", " MiB"),
        Row("memory with 1,000 open connections", "idle_1000_connections", "resident MiB", " MiB")],
    "million": [
        Row("peak memory while the keys are written", "fill_1m", "peak MiB", " MiB"),
        Row("disk space", "fill_1m", "MiB on disk", " MiB"),
        latency("a count of all keys: median latency", "count_1m", "p50"),
        Row("a watch that catches up: events a second", "catch_up_1m", "ops/s"),
        Row("a restart", "restart_1m", "ready after, ms", " ms"),
        Row("memory after the restart", "restart_1m", "resident MiB", " MiB")],
    "lifecycle-growth": [
        Row(f"{size} GB: {title}", f"{name}_{size}gb", "time, s", " s") for size in (1, 10) for name, title in STEPS.items()],
    "hyperscale": [
        Row("250 writers: updates a second", "updates_of_250_writers", "ops/s"),
        latency("250 writers: p99 latency", "updates_of_250_writers", "p99"),
        Row("250 writers: peak memory", "updates_of_250_writers", PEAK, " MiB"),
        Row("250 writers: disk space", "updates_of_250_writers", "largest data directory, MiB", " MiB"),
        latency("50 writers: p99 latency", "updates", "p99"),
        *(Row(STEPS[name], name, "time, s", " s") for name in ("new_member", "cold_restart", "first_list"))],
    "large": [
        Row("disk space", "large_fill", "MiB on disk", " MiB"),
        latency("1,000 puts a second: p99 latency", "large_put", "p99"),
        latency("500 puts a second during a compaction: p99 latency", "large_put_beside_compaction", "p99"),
        Row("peak memory during the compaction", "large_put_beside_compaction", "peak MiB", " MiB"),
        Row("a restart", "large_restart", "ready after, ms", " ms")],
    "distance": [
        latency(f"{size} members, 40 ms apart: median {title} at {place}", f"{size}_at_40ms_{role}_{call}", "p50")
        for size, role, place in ((3, "leader", "the leader"), (3, "follower", "a follower"), (5, "follower", "a follower"))
        for call, title in (("get", "get"), ("put", "put"), ("renew", "keep-alive"))],
}


def sections_of(text: str) -> dict[str, str]:
    return {part.split()[1]: part.rstrip() + "\n" for part in re.split(r"^(?=## )", text, flags=re.MULTILINE)[1:]}


def line(*cells: str) -> str:
    return f"| {' | '.join(cells)} |"


class Scenario:
    """A section of table.md, as cluster/report.py writes it."""

    def __init__(self, section: str) -> None:
        [(versions, self.extent, self.machine, self.command)] = re.findall(
            r"^\*\*(.*?); (.*)\.\*\* Commit .*?; (.*), sync .*; `(.*)`$", section, re.MULTILINE)
        self.versions = {version.split()[0]: version for version in versions.split(", ")}
        self.build = "`make dist`" if "--dist" in self.command.split() else "`make programs`"
        self.warnings = re.findall(r"^\*\*Runs that failed.*", section, re.MULTILINE)
        self._too_slow = re.findall(r"\w+ in \w+", "".join(re.findall(r"\*\*Did not sustain the rate:\*\* (.*?)\.", section)))
        table = next(part for part in section.split("\n\n") if part.startswith("| measure |"))
        header, _, *rows = ([cell.strip() for cell in text.split("|")[1:-1]] for text in table.splitlines())
        self._cells = {(row[0], row[1], column): cell for row in rows for column, cell in zip(header, row, strict=True)}

    def figure(self, row: Row, system: str) -> str:
        """The median, in the row's unit."""
        median = re.search(r"\d[\d,.]*(e-\d+)?", self._cells.get((row.measure, system, row.column), ""))
        if not median:
            return MISSING
        value = float(median[0].replace(",", "")) / row.divisor
        warning = " (did not sustain the rate)" if f"{system} in {row.measure}" in self._too_slow else ""
        return (f"{value:,.0f}" if value >= 999.5 else f"{value:.3g}") + row.unit + warning

    def table(self, rows: list[Row]) -> str:
        return "\n".join([line("", *self.versions.values()), "|---|" + "---:|" * len(self.versions),
                          *(line(row.label, *(self.figure(row, system) for system in self.versions)) for row in rows)])


def readme_table(scenarios: dict[str, Scenario]) -> str:
    chosen = [(scenario, row) for name, scenario in scenarios.items() for row in ROWS[name] if row.in_readme]
    if not chosen:
        return "This version has not been measured yet."
    machines = "; ".join(dict.fromkeys(scenario.machine for scenario, _ in chosen))
    versions = chosen[0][0].versions
    builds = " and partly as ".join(dict.fromkeys(f"{scenario.build} builds it" for scenario, _ in chosen))
    return "\n".join([line(machines, *versions.values()), "|---|---:|---:|",
                      *(line(row.in_readme, *(scenario.figure(row, system) for system in versions)) for scenario, row in chosen),
                      "", f"kvd was measured as {builds}."])


def recorded_scenarios(root: pathlib.Path) -> dict[str, Scenario]:
    sections = sections_of((root / "bench/results/table.md").read_text(encoding="utf-8"))
    return {name: Scenario(sections[name]) for name in ROWS if name in sections}


def pages(root: pathlib.Path) -> dict[pathlib.Path, str]:
    """The files that this script writes, and the text that they should have."""
    scenarios = recorded_scenarios(root)
    others = sections_of((root / "bench/results/others.md").read_text(encoding="utf-8"))

    def figures(placeholder: re.Match[str]) -> str:
        name = placeholder[1]
        if name not in ROWS:
            return others[name].partition("\n")[2].strip()
        if name not in scenarios:  # the first result of a new version removes the README's other scenarios
            return "This scenario has not been measured on this version yet."
        one = scenarios[name]
        origin = textwrap.fill(f"Measured on {one.machine}, with the programs of {one.build}; {one.extent}.", 128)
        record = f"[All figures of this run](../bench/results/table.md#{name}) come from `{one.command}`."
        return "\n\n".join([one.table(ROWS[name]), *one.warnings, f"{origin}\n{record}"])

    template = (root / "scripts/reference/benchmarks.md").read_text(encoding="utf-8")
    readme, count = README_TABLE.subn(lambda _: readme_table(scenarios), (root / "README.md").read_text(encoding="utf-8"))
    if count != 1:
        raise SystemExit("README.md needs the two comments around its table of speed")
    return {root / "docs/benchmarks.md": re.sub(r"^\{\{(.+)\}\}$", figures, template, flags=re.MULTILINE),
            root / "README.md": readme}


def write(root: pathlib.Path) -> None:
    for path, text in pages(root).items():
        path.write_text(text, encoding="utf-8")


if __name__ == "__main__":
    write(ROOT)
