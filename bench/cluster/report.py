"""From the results of scenarios to a Markdown table, and to a summary with the goals.

  report.py DIRECTORY    reads DIRECTORY/*.json, writes table.md there
"""
import glob
import json
import math
import os
import re
import statistics
import sys
import textwrap

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import budget  # noqa: E402
import limits  # noqa: E402
from scenarios import SCENARIOS  # noqa: E402

PREAMBLE = """\
# kvd beside etcd

Each figure is the median [least–greatest] of the rounds. **behind** marks a figure of kvd that is worse than etcd's.
Memory and bytes are compared only at equal rates. CPU and memory are sums over the members, unless the column names a
member. Compare figures only within a scenario. Each section names the commit on which it was measured, and its command.
[The manual](../../docs/benchmarks.md) has the method, and [Benchmarks](../README.md) the commands for further scenarios.
"""
# The columns. More is better for a name that ends in "_second", less for the others.
HEADERS = {
    "ops_per_second": "ops/s", "mib_per_second": "MiB/s", "p50_us": "p50, µs", "p99_us": "p99, µs", "p999_us": "p99.9, µs",
    "max_us": "max, µs", "rest_p99_us": "p99 at rest, µs", "cpu_us_per_op": "CPU/op, µs", "operations": "writes",
    "cpu_seconds": "CPU, s", "cpu_percent": "CPU, %", "events_per_delivery_cpu_second": "events per CPU second without puts",
    "peak_mib": "peak MiB", "member_peak_mib": "peak MiB of a member", "resident_mib": "resident MiB", "more_mib": "added MiB",
    "written_bytes_per_op": "bytes written/op", "written_per_payload": "bytes written per byte of payload",
    "written_mib": "MiB written", "directory_peak_mib": "largest data directory, MiB", "disk_mib": "MiB on disk",
    "ready_ms": "ready after, ms", "gap_ms": "gap, ms", "ratio": "against no authentication",
    "took_seconds": "time, s", "moved_mib": "MiB sent", "snapshots": "snapshots",
    "mean_in_writes": "mean, in bare writes", "p99_in_writes": "p99, in bare writes",
    "device_writes_per_sync": "device writes per sync", "device_writes_per_put": "device writes per put",
    "device_kib_per_put": "device KiB per put",
    "memory_drift": "drift of memory", "directory_drift": "drift of the data directory", "p99_drift": "drift of p99",
}
NOT_COMPARED = ("operations", "ratio")
NEED_EQUAL_RATES = ("peak_mib", "member_peak_mib", "written_bytes_per_op", "written_per_payload", "directory_peak_mib")
REPLACED_BY = {"peak_mib": "member_peak_mib", "written_bytes_per_op": "written_per_payload"}
ONLY_IN = {"max_us": ("kubernetes", "slow-disk", "cloud-disk", "growth", "flat", "reads", "hyperscale"),
           "resident_mib": ("idle", "million", "large"),
           "cpu_seconds": ("control-plane", "reads", "busy-pages"),
           **dict.fromkeys(("operations", "written_mib"), ("control-plane",))}


def load(directory):
    results = {}
    for path in sorted(glob.glob(os.path.join(directory, "*.json"))):
        with open(path) as file:
            result = json.load(file)
        if result["rounds"]:
            results[result["scenario"]] = result
    return results


def number(value):
    if value is None:
        return "–"
    if abs(value) >= 999.5:
        return f"{value:,.0f}"
    return f"{value:.3g}"


def spread(values):
    """Median, and the least and greatest in brackets."""
    if not values:
        return "–"
    middle = number(statistics.median(values))
    return middle if len(values) == 1 else f"{middle} [{number(min(values))}–{number(max(values))}]"


def figures(rounds, system, measure, figure):
    found = [r[system][measure][figure] for r in rounds
             if figure in r.get(system, {}).get(measure, {})]
    # kvbench reports 0 for a latency without samples, and for the memory of no process.
    return [value for value in found if value or not figure.endswith(("_us", "peak_mib"))]


def verdict(line, rounds):
    holds = line.holds(rounds)
    if holds is None:
        return "not measured"
    if slow := overloaded(rounds, line.measure):
        return "DOES NOT HOLD" if "kvd" in slow else "not comparable"
    return "holds" if holds else "DOES NOT HOLD"


def goal(line):
    return f"{'≥' if line.at_least else '≤'} {line.goal:g}{line.unit}"


def goal_rows(result):
    for line in budget.LINES:
        if line.scenario == result["scenario"]:
            values = line.values(result["rounds"])
            yield [f"{line.work}: {line.what}", spread(values) + (line.unit if values else ""), goal(line),
                   verdict(line, result["rounds"])]


def is_behind(rounds, measure, figure):
    """Whether kvd's median is worse than etcd's."""
    kvd, etcd = (figures(rounds, system, measure, figure) for system in ("kvd", "etcd"))
    if not kvd or not etcd or figure in NOT_COMPARED:
        return False
    rates = [statistics.median(figures(rounds, system, measure, "ops_per_second") or [0]) for system in ("kvd", "etcd")]
    if figure in NEED_EQUAL_RATES and not math.isclose(*rates, rel_tol=0.05):
        return False
    kvd, etcd = statistics.median(kvd), statistics.median(etcd)
    # A fixed rate is the same for both, except for the calls at the ends of the window.
    return kvd < etcd * 0.99 if figure.endswith("_second") else kvd > etcd and number(kvd) != number(etcd)


def measure_names(result):
    return list(dict.fromkeys(name for r in result["rounds"] for measures in r.values() for name in measures
                              if name != "machine"))


def columns(result):
    """The figures that the scenario's table shows."""
    present = {figure for r in result["rounds"] for measures in r.values() for found in measures.values() for figure in found}
    return [figure for figure in HEADERS if figure in present and REPLACED_BY.get(figure) not in present
            and result["scenario"] in ONLY_IN.get(figure, [result["scenario"]])]


def measure_rows(result):
    rounds, shown = result["rounds"], columns(result)

    def cell(system, name, figure):
        text = spread(figures(rounds, system, name, figure))
        return f"**{text} behind**" if system == "kvd" and is_behind(rounds, name, figure) else text

    for name in measure_names(result):
        for system in ("etcd", "kvd"):
            if any(name in r.get(system, {}) for r in rounds):
                yield [name, system, *(cell(system, name, figure) for figure in shown)]


def markdown(header, rows):
    lines = ["| " + " | ".join(header) + " |", "|" + "---|" * len(header)]
    lines += ["| " + " | ".join(row) + " |" for row in rows]
    return "\n".join(lines) + "\n"


def extent(result):
    """The rounds and the duration of kvd's measures, in words."""
    count = len(result["rounds"])
    found = [figures(result["rounds"], "kvd", name, "seconds") for name in measure_names(result)]
    seconds = sorted({max(1, round(statistics.median(values))) for values in found if values})
    text = f"{count} round{'s' if count > 1 else ''}"
    if seconds:
        text += f", {seconds[0]}{f' to {seconds[-1]}' if len(seconds) > 1 else ''} s for each measure"
    return text


def overloaded(rounds, measure):
    """The systems that did not sustain the measure's fixed rate in some round."""
    return sorted({system for r in rounds for system, measures in r.items()
                   if (found := measures.get(measure, {})).get("rate") and found["ops_per_second"] < 0.99 * found["rate"]})


def overloads(result):
    return [f"{system} in {measure}" for measure in measure_names(result) for system in overloaded(result["rounds"], measure)]


def conditions(result):
    machine = result["machine"]
    text = (f"**{', '.join(result['versions'].values())}; {extent(result)}.** Commit {result['commit']}, {result['time']}; "
            f"{machine['cpu']}, {machine['cores']} cores, sync {spread(machine['sync_p50_us'])} µs; `{result['command']}`\n")
    if result.get("failed"):
        text += f"\n**Runs that failed:** {'; '.join(result['failed'])}.\n"
    if slow := overloads(result):
        text += (f"\n**Did not sustain the rate:** {'; '.join(slow)}. Those latencies are a backlog that grows with the "
                 "duration, and the CPU time is that of a saturated store.\n")
    return text


def section(result):
    """All about one scenario. It depends on no other, so publish.py can replace it alone."""
    parts = [f"## {result['scenario']}\n", textwrap.fill(" ".join(result["what"].split()), 120) + "\n", conditions(result)]
    parts.append(markdown(["measure", "", *(HEADERS[figure] for figure in columns(result))], measure_rows(result)))
    if result["scenario"] == "hot":
        parts.append(markdown(["limit of the machine, without a store", "µs"], (
            [what, spread(figures(result["rounds"], "kvd", "machine", name))] for name, what in limits.FIGURES.items())))
    return "\n".join(part for part in parts if part.strip())


def measured_on(text: str) -> str:
    """The versions and the extent that a section names. The version of kvd comes first."""
    return re.findall(r"^\*\*(.*?)\.\*\* Commit", text, re.MULTILINE)[0]


def table(sections):
    """`sections`: the text of each scenario that has one, by its name."""
    names = [name for name in SCENARIOS if name in sections]
    overview = [[f"[{name}](#{name})", measured_on(sections[name])] for name in names]
    return "\n".join([PREAMBLE, markdown(["scenario", "measured on"], overview), *(sections[name] for name in names)])


def write(directory, results=None, kept=None):
    """Writes the table of `results`, by default those in the directory. `kept`: sections of other scenarios."""
    results = load(directory) if results is None else results
    text = table((kept or {}) | {name: section(result) for name, result in results.items()})
    with open(os.path.join(directory, "table.md"), "w") as file:
        file.write(text)
    return results


def summary(results):
    """The goals, and what is behind etcd, as plain lines, for a terminal."""
    for name, result in results.items():
        yield f"{name}: {extent(result)}"
        for slow in overloads(result):
            yield f"  below the rate   {slow}"
        for what, reached, wanted, said in goal_rows(result):
            yield f"  {said:15}  {reached:28} goal {wanted:10} {what}"
        for measure in measure_names(result):
            if behind := [HEADERS[figure] for figure in columns(result) if is_behind(result["rounds"], measure, figure)]:
                yield f"  behind etcd      {measure}: {'; '.join(behind)}"


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    if not load(sys.argv[1]):
        sys.exit(f"report.py: {sys.argv[1]} has no results; `make bench` writes them to build/bench")
    print("\n".join(summary(write(sys.argv[1]))))
