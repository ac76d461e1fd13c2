"""The part of the smoke test for the scenarios of Kubernetes, and for the way from results to the repository's table.
Speed is not looked at."""
import argparse
import copy
import json
import pathlib
import subprocess
import sys
import tempfile
import zlib
from collections.abc import Callable
from typing import Any

import budget
import control_plane_work
import kubernetes_work
import publish
import report
import run
from scenarios import SCENARIOS, Scenario
from session import Failed, Session, Unavailable
from lib import testing
from lib.cluster import Implementation, tied, wait_until

# isort: split
import page  # publish.py has put its folder on the path

Measures = dict[str, dict[str, Any]]


def check_values(kvbench: str) -> None:
    with tempfile.NamedTemporaryFile() as file:
        def value(size: int, version: int) -> bytes:
            subprocess.run([kvbench, "pods", "--out", file.name, "--keys", "1", "--value", str(size), "--version", str(version)],
                           check=True, stdout=subprocess.DEVNULL)
            return pathlib.Path(file.name).read_bytes()

        for size in kubernetes_work.SIZES.values():
            old, new = value(size, 1), value(size, 2)
            alone = len(zlib.compress(old))
            assert abs(len(old) - size) <= 12 and 3 <= size / alone <= 5, (size, len(old), alone)
            assert old != new and len(zlib.compress(old + new)) - alone < alone / 3


def check_watches(kvbench: str, implementation: Implementation) -> None:
    """Each watch gets each update. Values that another client has written are noticed."""
    with Session(kvbench, implementation, 1) as session:
        options = ["--keys", 60, "--value", 300, "--seconds", 0.3, "--warmup", 0]
        for _ in range(2):  # the second run meets the objects of the first
            before = session.revision()
            found = session.run("kubernetes", *options, "--endpoints", ",".join([session.cluster.endpoints] * 3),
                                "--compact-every", 1000)
            assert found["events"] == 3 * (session.revision() - before - 60) > 0, found
            assert found["errors"] == found["missing"] == found["wrong_events"] == 0, found
        before = session.revision()
        with subprocess.Popen(tied(session.words("put", "--keys", 60, "--rate", 500, "--seconds", 100)),
                              stdout=subprocess.DEVNULL) as other:
            try:
                wait_until("the other client writes", lambda: session.revision() > before, 60)
                wait_until("wrong events", lambda: session.run("kubernetes", *options, "--compact-every", 1000)["wrong_events"],
                           60)
            finally:
                other.kill()


def briefly(kvbench: str, implementation: Implementation, name: str, scale: float,
            complete: Callable[[Measures], bool]) -> Measures:
    """One member, so that a stall of the machine causes no election. A stall can leave a run empty: the next one is longer."""
    scenario = copy.copy(SCENARIOS[name])
    scenario.members = 1
    scenario.sync_delay_ms //= 6
    for factor in (1, 4, 16):
        try:
            measures: Measures = scenario.measure(kvbench, implementation, scale * factor)
        except kubernetes_work.NoWrites:
            continue
        if complete(measures):
            return measures
    raise AssertionError(f"{name} gave no complete figures")


def result_of(name: str, measures: Measures, version: str) -> dict[str, Any]:
    """As run.py writes it, with the same figures for both systems."""
    return {"scenario": name, "what": SCENARIOS[name].run.__doc__, "command": "run.py", "time": "today", "commit": "abc",
            "machine": {"cpu": "a CPU", "cores": 2, "sync_p50_us": [1]}, "versions": {"kvd": version, "etcd": "etcd 3"},
            "rounds": [{"kvd": measures, "etcd": copy.deepcopy(measures)}], "failed": []}


def check_drift() -> None:
    def series(slope: float) -> list[dict[str, float]]:
        values = [1000 if minute < 5 else 100 + slope * minute for minute in range(60)]
        return [dict.fromkeys(("member_resident_mib", "directory_mib", "p99_us"), value) for value in values]

    for slope, holds in ((0, True), (1, False)):
        rounds = [{"kvd": {"flat": kubernetes_work.drift(series(slope))}}]
        assert [line.holds(rounds) for line in budget.LINES if line.scenario == "flat"] == [holds] * 3


def check_durations() -> None:
    def seconds(name: str, of_all: float, of_fixed_rates: float) -> list[int]:
        args = argparse.Namespace(scale=1, seconds=of_all, fixed_rate_seconds=of_fixed_rates)
        return [round(scale * kubernetes_work.SECONDS) for scale in run.scales_of_parts(name, args).values()]

    assert seconds("kubernetes", 0, 45) == [180, 45] * 3
    assert seconds("kubernetes", 90, 0) == [90] * 6
    assert seconds("growth", 90, 45) == [90] * 2


def check_overload(measured: dict[str, Any]) -> None:
    """The backlog of a store that is too slow for the rate is not published as a latency, and proves no goal."""
    result = copy.deepcopy(measured)

    def verdicts() -> list[str]:
        return [row[-1] for row in report.goal_rows(result) if row[0].startswith("1 kB, 1,000")]

    for figure in ("cpu_us_per_op", "p99_us", "p999_us", "member_peak_mib", "directory_peak_mib"):
        result["rounds"][0]["etcd"]["1k_1000"][figure] *= 10
    result["rounds"][0]["kvd"]["1k_1000"]["ops_per_second"] = 1000
    for reached, is_slow in ((998, False), (842, True)):
        result["rounds"][0]["etcd"]["1k_1000"]["ops_per_second"] = reached
        text = report.section(result)
        assert ("etcd in 1k_1000" in text) == is_slow and "kvd in 1k_" not in text, text
        p99 = page.latency("", "1k_1000", "p99")
        assert ("did not sustain" in page.Scenario(text).figure(p99, "etcd")) == is_slow
        assert verdicts() == (["not comparable"] * 5 if is_slow else ["holds"] * 5)
    result["rounds"][0]["kvd"]["1k_1000"]["ops_per_second"] = 900
    assert verdicts() == ["DOES NOT HOLD"] * 5


def commit_source(root: pathlib.Path, text: str) -> str:
    """Returns the commit."""
    (root / "src/store.cc").write_text(text)
    git = ["git", "-C", str(root), "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "commit.gpgsign=false"]
    for command in (["init", "-q"], ["add", "src"], ["commit", "-q", "--no-verify", "-m", text]):
        subprocess.run([*git, *command], check=True)
    return subprocess.check_output([*git, "rev-parse", "HEAD"], text=True).strip()


def copy_pages(root: pathlib.Path) -> list[pathlib.Path]:
    """Returns the copies of the table and of the README."""
    names = ("bench/results/table.md", "README.md", "bench/results/others.md", "scripts/reference/benchmarks.md")
    for folder in ("bench/results", "scripts/reference", "docs", "src"):
        (root / folder).mkdir(parents=True)
    for name in names:
        (root / name).write_text((publish.ROOT / name).read_text())
    return [root / name for name in names[:2]]


def check_labels() -> None:
    """The README has one version, and each version has only figures of the sources that this version stands for."""
    with tempfile.TemporaryDirectory() as directory:
        root = pathlib.Path(directory)
        table, _ = copy_pages(root)
        table.write_text("")
        releases = {"8": commit_source(root, "released")}

        def attempt(name: str, version: str, commit: str) -> list[str] | str:
            """The sections of the page, or the reason of a refusal."""
            before = table.read_text()
            try:
                publish.publish({name: result_of(name, {name: {"cpu_percent": 1}}, version) | {"commit": commit}}, root, releases)
            except Failed as error:
                assert table.read_text() == before
                return str(error)
            assert "not measured" not in table.read_text()
            return list(page.sections_of(table.read_text()))

        assert attempt("idle", "kvd 8", releases["8"]) == ["idle"]
        assert attempt("control-plane", "kvd 8", releases["8"]) == ["control-plane", "idle"]
        later = commit_source(root, "later")
        assert "not those of the release 8" in attempt("list", "kvd 8", later)
        for commit in (releases["8"], later + "+changes", "unknown"):
            assert "not today's" in attempt("list", "kvd 9", commit)
        assert attempt("list", "kvd 9", later) == ["list", "idle"]
        assert "**kvd 8," in page.sections_of(table.read_text())["idle"]
        (root / "src/store.cc").write_text("not committed")
        assert "not today's" in attempt("list", "kvd 9", later)


def check_publishing(results: publish.Results) -> None:
    """On a copy of the repository's files."""
    with tempfile.TemporaryDirectory() as directory:
        root = pathlib.Path(directory)
        table, readme = copy_pages(root)
        table.write_text("")
        measured = {"commit": commit_source(root, "measured")}
        results = {name: result | measured for name, result in results.items()}

        for figures in results["kubernetes"]["rounds"][0].values():
            figures["4k_saturated"] |= {"ops_per_second": 100, "cpu_us_per_op": 100}
            figures["4k_1000"] |= {"ops_per_second": 1000, "cpu_us_per_op": 100}
        results["kubernetes"]["rounds"][0]["etcd"]["4k_1000"]["cpu_us_per_op"] = 500
        results["kubernetes"]["rounds"][0]["etcd"]["4k_saturated"] |= {
            "ops_per_second": 200, "cpu_us_per_op": 500, "member_peak_mib": 1}
        publish.publish(results, root, {})
        text = table.read_text()
        after = page.sections_of(text)
        assert after == {name: report.section(result) for name, result in results.items()}
        assert all("not measured" not in after[name] and "kvd 9" in after[name] for name in results), text
        assert after["kubernetes"].count("behind") == 1 and "| **100 behind** |" in after["kubernetes"], text
        goals = [" ".join(line.split()) for line in report.summary(results)]
        assert "holds 0.2× goal ≤ 0.5× 4 kB, 1,000 a second: CPU per write" in goals, goals
        assert "DOES NOT HOLD 1× goal ≤ 0.5× 1 kB, 1,000 a second: CPU per write" in goals, goals
        assert "| goal |" not in text
        assert "| kvd 9 | etcd 3 |\n" in readme.read_text()
        for written in (readme, root / "docs/benchmarks.md"):
            assert " 4 kB at full load: writes a second | 100 | 200 |\n" in written.read_text()

        plane = result_of("control-plane", {"control_plane": {"cpu_seconds": 7, "member_peak_mib": 1}}, "kvd 9")
        plane["rounds"][0]["etcd"]["control_plane"]["cpu_seconds"] = 100
        paragraphs = readme.read_text().split("\n\n")
        publish.publish({"control-plane": plane | measured}, root, {})
        changed = [new for old, new in zip(paragraphs, readme.read_text().split("\n\n"), strict=True) if old != new]
        assert len(changed) == 1 and "CPU time of three members | 7 s | 100 s |" in changed[0], changed

        text = table.read_text()
        del results["kubernetes"]["rounds"][0]["etcd"]
        try:
            publish.publish(results, root, {})
        except Failed:
            assert table.read_text() == text
        else:
            raise AssertionError("results without etcd were published")


def check_resuming(kvbench: str, implementation: Implementation) -> None:
    """Interrupts the first round and the second one. Each part is measured once."""
    calls: list[str] = []

    def work(session: Session, scale: float, part: str) -> None:
        calls.append(part)
        if len(calls) in (2, 5):
            raise KeyboardInterrupt
        session.keep(part, {"call": len(calls)})

    def attempt(directory: str, scale: float, fixed_rate_seconds: float = 0) -> BaseException | None:
        try:
            assert run.run_scenario("two", 2, [implementation], argparse.Namespace(
                out=directory, bin_dir=pathlib.Path(kvbench).parent, command="", commit="abc", seconds=0, scale=scale,
                fixed_rate_seconds=fixed_rate_seconds, resume=True))
        except (KeyboardInterrupt, Failed) as error:
            return error
        return None

    SCENARIOS["two"] = Scenario(work, 1, parts=[("a",), ("b",)], seconds=1, fixed_rate_parts=[("b",)])
    with tempfile.TemporaryDirectory() as directory:
        assert isinstance(attempt(directory, 1), KeyboardInterrupt) and report.load(directory) == {}
        assert isinstance(attempt(directory, 1), KeyboardInterrupt) and len(report.load(directory)["two"]["rounds"]) == 1
        assert "another duration" in str(attempt(directory, 2))
        assert "another duration at a fixed rate" in str(attempt(directory, 1, 2))
        older = report.load(directory)["two"]
        del older["setup"]["duration at a fixed rate"]
        pathlib.Path(directory, "two.json").write_text(json.dumps(older))
        assert attempt(directory, 1) is None and attempt(directory, 1) is None
        rounds = report.load(directory)["two"]["rounds"]
        assert [report.figures(rounds, implementation.name, part, "call") for part in "ab"] == [[1, 4], [3, 6]], rounds
        pathlib.Path(directory, "two.json").write_text("[")
        assert "not a result" in str(attempt(directory, 1))
    assert "".join(calls) == "abbabb", calls
    del SCENARIOS["two"]


def check_reads(kvbench: str, implementation: Implementation) -> None:
    """Each row checks its responses."""
    with Session(kvbench, implementation, 1) as session:
        vars(session)["settle"] = lambda: None
        SCENARIOS["reads"].run(session, 0.06, "small")
    assert session.measures.keys() == {f"{row}_small" for row in budget.READS}, session.measures


def short(kvbench: str, implementation: Implementation) -> None:
    check_values(kvbench)
    check_drift()
    check_durations()
    check_labels()
    check_watches(kvbench, implementation)
    check_resuming(kvbench, implementation)
    testing.step("values, watches, the verdict on drift, and an interrupted run")
    vars(kubernetes_work).update(OBJECTS=60, COMPACT_SECONDS=0.1)
    runs: dict[str, tuple[float, Callable[[Measures], bool]]] = {
        "kubernetes": (0.3 / kubernetes_work.SECONDS, lambda found: all(
            one["compactions"] and one["cpu_us_per_op"] and one["p99_us"] for one in found.values())),
        "growth": (0.3 / kubernetes_work.SECONDS, lambda found: all(one["cpu_us_per_op"] for one in found.values())),
        "flat": (0.6 / kubernetes_work.FLAT_SECONDS, lambda found: "p99_drift" in found["flat"]),
        "slow-disk": (0.05, lambda found: all(one["p50_us"] for one in found.values())),
    }
    results = {}
    for name, (scale, complete) in runs.items():
        try:
            results[name] = result_of(name, briefly(kvbench, implementation, name, scale, complete), "kvd 9")
        except Unavailable as error:
            testing.skip_part(str(error))
    check_reads(kvbench, implementation)
    check_overload(results["kubernetes"])
    check_publishing(results)
    testing.step("the scenarios of Kubernetes, and their table")


def long(kvbench: str, implementation: Implementation) -> None:
    """On three members."""
    once = pathlib.Path(__file__).with_name("once.py")
    options = ["--kvbench", kvbench, "--seconds", "5", "--rate", "100", "--objects", "100", "--compact-every", "1", "--json"]
    found = json.loads(subprocess.check_output([sys.executable, once, str(implementation.binary), *options]))
    assert found["events"] >= 3 * found["operations"] > 0 and found["directory_peak_mib"] > 0, found
    table = subprocess.check_output([sys.executable, once.with_name("sleeps.py"), str(implementation.binary),
                                     "--kvbench", kvbench, "--seconds", "2", "--no-calls"], text=True)
    assert any(line.startswith("sleeps") and float(line.split()[1]) > 1 for line in table.splitlines()), table
    try:
        distant = SCENARIOS["distance"].measure_part(kvbench, implementation, 0.2, (3, 40, 0))
        rounds = [{"kvd": distant, "etcd": distant}]
        assert all(line.values(rounds) for line in budget.LINES if line.scenario == "distance"), distant
        cloud = SCENARIOS["cloud-disk"].measure(kvbench, implementation, 0.04)
        rounds = [{"kvd": cloud, "etcd": cloud}]
        assert all(line.values(rounds) for line in budget.LINES if line.scenario == "cloud-disk"), cloud
        recorded = page.Scenario(report.section(result_of("cloud-disk", cloud, "kvd 9")))
        assert all(recorded.figure(row, "kvd") != page.MISSING for row in page.ROWS["cloud-disk"] if "ext4" in row.measure), cloud
        figures = control_plane_work.measure(kvbench, implementation, 3, node_count=10)
    except Unavailable as error:
        testing.skip(str(error))
    # Twenty Pods are created, bound and reported twice.
    assert figures["operations"] >= 80 and figures["cpu_seconds"] > 0 and 8000 < figures["pod_bytes"] < 12_000, figures
