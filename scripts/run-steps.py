#!/usr/bin/python3
"""Runs the long tests and the other steps of a release, and keeps the result of each step.

  run-steps.py [NAME...]             runs these parts or steps; without a name, the parts of `make test-all`
  run-steps.py --gate                builds, and runs the steps of the part `gate` that have not passed on this product
  run-steps.py --missing [NAME...]   runs only the steps that the release still needs; without a name, of all parts
  run-steps.py --status [NAME...]    runs nothing, and prints the same summary. It needs no build
  run-steps.py --why TEXT NAME...    runs nothing, and notes why those of these steps have not passed. A run removes the note

A release needs no step that another one covers (covered_steps.py), unless that step was run and has not passed.

A step is one command, one long test, or the long tests of a part. A failed step does not stop the others, and a skipped test
counts as failed. The exit code is 0 if each chosen step has passed. The results of build/release go to the tracked page
tests/release-steps.md, so that a release can go on in any clone. The logs stay in BUILD_DIR/steps/VERSION.

Several of these commands can run at once. Each leaves out a step that another one is running, and a benchmark waits until it
is alone. Except for the gate, the programs must be built.
"""
import argparse
import contextlib
import fcntl
import functools
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import time
import zlib
from collections.abc import Iterator
from typing import NamedTuple

from covered_steps import COVERED_BY
from product import ROOT, current_commit, fingerprint, has_changed
from step_table import Result, Table

RELEASE_BUILD = ROOT / "build" / "release"
GATE, BUILD = "gate", "build"
# Any change of the product voids their results. The other parts run once in a release.
ON_THE_FINAL_PRODUCT = (GATE, "dist")
STORAGE = ("src/base", "src/wal", "src/storage", "src/server/disk", "src/server/node", "src/server/features",
           "src/server/replica", "tools/kvutl")
# What a part tests. While these files stay the same, its pass in an earlier release counts. Other parts test the whole product.
SUBJECTS = {
    "backup": (*STORAGE, "src/server/archive", "src/server/recovery", "src/net", "tools/kvctl", "tests/conformance/recovery"),
    "storage": (*STORAGE, "src/embed", "tests/drill"),
    "repair": (*STORAGE, "src/raft", "src/net/peer", "tests/drill"),
    "migration": ("src", "proto", "tools", "tests/conformance/migration"),
    "mixed": ("src", "proto", "tools", "tests/conformance/migration", "tests/conformance/compatibility"),
    "search": ("src", "proto", "tools", "tests/fuzz", "tests/sim"),
}
# They take hours, or write files of the repository.
ONLY_FOR_A_RELEASE = ("profile", "search", "scale", "compilers", "systems", "dist", "release", "proof", "bench")
# The flags of kvd-sim for each mode. No other step has found as many faults, and most of them in the first mode.
SIMULATIONS = {
    "cluster": ["--seeds=2000"],
    "operator": ["--seeds=1000", "--operator"],
    "read_replicas": ["--seeds=150", "--read-replicas"],
    "operator_read_replicas": ["--seeds=100", "--operator", "--read-replicas"],
    "sickness": ["--seeds=1500", "--sickness"],
}
# The gate's scenarios of the robustness checker: the loss of the leader, of power and of a snapshot. `proof` runs all.
ROBUSTNESS = ("control-.*", "kill-leader", "pause-leader", "cut-leader", "cut-one-link", "power-all", "snapshot-power-receiver",
              "mixed-kill-leader", "distant-cut-leader")
# The flags of bench/cluster/run.py for each scenario that the README or the manual relies on.
BENCHMARKS = {
    "kubernetes": ["--rounds=3", "--seconds=30", "--fixed-rate-seconds=30"],
    "control-plane": ["--rounds=3", "--seconds=90"],
    "idle": ["--rounds=3"],
    "million": ["--rounds=3"],
    "distance": ["--rounds=1", "--scale=0.5"],
    "cloud-disk": ["--rounds=1", "--seconds=40"],
    # These write many gigabytes, after which a virtual disk can be slow for a while.
    "lifecycle-growth": ["--rounds=1"],
    "hyperscale": ["--rounds=1"],
    "large": ["--rounds=1"],
}


class Step(NamedTuple):
    part: str
    name: str
    command: list[str]


# It changes the product, so it runs before the gate's build.
PROFILE = Step("profile", "profile", ["scripts/dist-profile.py", "renew"])
CHECK_PROFILE = "scripts/dist-profile.py check"


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def seed_of(version: str) -> int:
    """It is not random, because a failed step must not pass by being repeated."""
    return zlib.crc32(version.encode())


def ctest_step(build: pathlib.Path, part: str, name: str, *selection: str) -> Step:
    return Step(part, name, ["scripts/run-tests.sh", str(build), *selection])


def seed_steps(build: pathlib.Path, version: str) -> list[Step]:
    simulate = [str(build / "bin" / "kvd-sim"), f"--seed={seed_of(version) * 100_000}", f"--jobs={os.cpu_count()}",
                "--keep-going"]
    return [Step(GATE, f"seeds_{mode}", [*simulate, *flags]) for mode, flags in SIMULATIONS.items()]


def long_test_steps(build: pathlib.Path) -> list[Step]:
    """A step for each test that needs the machine for itself or is covered, and one for all other tests of a part."""
    steps = {}
    covered = f"^({'|'.join(COVERED_BY)})$"
    for test in json.loads(output("ctest", "--test-dir", str(build), "--show-only=json-v1"))["tests"]:
        properties = {one["name"]: one["value"] for one in test.get("properties", [])}
        for part in (label.removeprefix("part-") for label in properties.get("LABELS", []) if label.startswith("part-")):
            if properties.get("RUN_SERIAL") or test["name"] in COVERED_BY:
                steps[test["name"]] = ctest_step(build, part, test["name"], "-R", f"^{test['name']}$")
            else:
                step = ctest_step(build, part, part, "-L", f"^part-{part}$", "-E", covered)
                steps[part] = step._replace(command=["env", f"SLOTS={os.environ.get('SLOTS', '3')}", *step.command])
    return sorted((step for step in steps.values() if step.part != "first-run"), key=lambda step: step.part)


def proof_command(build: pathlib.Path, suites: str) -> list[str]:
    return ["/usr/bin/python3", "tests/conformance/compatibility/proof.py", suites, "--bin-dir", str(build / "bin"),
            "--work-dir", str(build / "tests" / "conformance")]


def gate_steps(build: pathlib.Path, version: str, long_tests: list[Step]) -> list[Step]:
    """The cheap steps come first, because what a step finds changes the product."""
    first_run = ctest_step(build, GATE, "", "-L", "^part-first-run$").command
    return [
        Step(GATE, BUILD, ["sh", "-c", f"scripts/install-deps.sh test-all && make PRESET={shlex.quote(build.name)} build etcd"]),
        # They also open the data of all releases.
        ctest_step(build, GATE, "short", "-LE", "long"),
        *seed_steps(build, version),
        Step(GATE, "stories", [str(build / "bin" / "kvd-stories"), "--depth=3", "--walks=100000"]),
        *(step for step in long_tests if step.part == GATE),
        Step(GATE, "robustness", proof_command(build, f"robustness:{'|'.join(ROBUSTNESS)}")),
        # One step, so that the tests cannot meet the packages of another product.
        Step(GATE, "first_run",
             ["sh", "-c", f"make dist ARM64=no && {CHECK_PROFILE} && KVD_DIST_READY=1 {shlex.join(first_run)}"]),
        Step(GATE, "asan-ubsan", ["scripts/run-sanitizers.sh", "asan-ubsan"]),
    ]


def all_steps(build: pathlib.Path, records: pathlib.Path, version: str) -> list[Step]:
    def on_released_programs(name: str, *commands: list[str]) -> Step:
        return Step("bench", name, ["sh", "-c", " && ".join(["scripts/dist.sh", CHECK_PROFILE, *map(shlex.join, commands)])])

    def benchmark(scenario: str, flags: list[str]) -> Step:
        out = records / f"bench_{scenario}"
        measure = ["bench/cluster/run.py", "--dist", f"--scenarios={scenario}", *flags, "--resume", f"--out={out}",
                   f"--bin-dir={build / 'bin'}"]
        return on_released_programs(out.name, measure, ["bench/cluster/publish.py", f"--from={out}"])

    def for_the_manual(name: str, *command: str) -> Step:
        """It prints a table for its section of bench/results/others.md."""
        return Step("bench", f"bench_{name}", ["env", "PYTHONPATH=python", f"KVD_LIBRARY={build}/src/embed/libkvd.so",
                                               "bench/record.py", name.replace("_", "-"), *command])

    long_tests = long_test_steps(build)
    return [
        PROFILE,
        # It comes early, because what it finds changes the product.
        Step("search", "fuzzers", ["env", "FUZZERS=", "TIME=20", "tests/fuzz/run.sh"]),
        Step("search", "mutants", ["env", "ONLY=", "tests/sim/mutants.sh"]),
        *(step for step in long_tests if step.part not in (GATE, "release")),
        Step("tsan", "tsan", ["scripts/run-sanitizers.sh", "tsan"]),
        Step("scale", "scale", ["/usr/bin/python3", "tests/conformance/load/scale.py", "--full", f"--bin-dir={build / 'bin'}"]),
        *(step for step in long_tests if step.part == "release"),
        Step("release", "released_tests", ["scripts/run-released-tests.py", f"--build-dir={build}"]),
        Step("proof", "proof", proof_command(build, "all")),
        for_the_manual("footprint", "bench/embedded/footprint.py", f"--build={build}"),
        for_the_manual("embedded", str(build / "bench" / "embedded_bench")),
        for_the_manual("python", "bench/embedded/python_bench.py", "3"),
        for_the_manual("shared", "bench/embedded/shared_bench.py"),
        for_the_manual("interfaces", "bench/embedded/interfaces.py", f"--build={build}"),
        on_released_programs("bench_tools", ["bench/record.py", "tools", "bench/cluster/tool_start.py"]),
        on_released_programs("bench_read_replicas", ["bench/record.py", "read-replicas", "bench/read_replicas.py",
                                                     "--bin-dir=build/dist/bin", f"--kvbench={build / 'bin' / 'kvbench'}"]),
        *(benchmark(scenario, flags) for scenario, flags in BENCHMARKS.items()),
        *gate_steps(build, version, long_tests),
        Step("dist", "dist", ["sh", "-c", "scripts/check-library-updates.py && make dist"]),
    ]


class Records:
    """The table of the results, and the folder with a log and a lock for each step."""

    def __init__(self, directory: pathlib.Path, table: Table, steps: list[Step]) -> None:
        self.directory, self.table = directory, table
        self._steps = [(step.part, step.name) for step in steps]
        directory.mkdir(parents=True, exist_ok=True)

    def write(self, step: Step, result: Result) -> None:
        self.table.update(self._steps, {step.name: result})

    def log(self, step: Step) -> pathlib.Path:
        return self.directory / f"{step.name}.log"

    @contextlib.contextmanager
    def claim(self, step: Step) -> Iterator[bool]:
        """Yields False if another process runs the step."""
        with open(self.directory / f"{step.name}.lock", "w") as own, open(self.directory / "lock", "w") as machine:
            try:
                fcntl.flock(own, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                yield False
                return
            fcntl.flock(machine, fcntl.LOCK_EX if step.part == "bench" else fcntl.LOCK_SH)
            yield True


@functools.cache
def still_counts(part: str, commit: str) -> bool:
    return part in SUBJECTS and not has_changed(SUBJECTS[part], commit)


def is_done(step: Step, result: Result, product: str) -> bool:
    """Whether a release needs no further run of the step."""
    if step.part in ON_THE_FINAL_PRODUCT:
        return result.outcome == "passed" and result.product == product
    return result.outcome in ("passed", "earlier")


def run(step: Step, records: Records, product: str) -> Result:
    """Exits if the checkout no longer has `product`, which the programs were built from. The step then stays unfinished."""
    def check_product() -> None:
        if step.part in ON_THE_FINAL_PRODUCT and fingerprint() != product:
            sys.exit(f"the product has changed during this run, so {step.name} has no result")

    commit = current_commit()
    check_product()
    print(f"=== {step.part}: {step.name}; the output is in {os.path.relpath(records.log(step))}", flush=True)
    # An interrupted step must not keep the result of an earlier run.
    records.write(step, Result("unfinished", 0, commit, product))
    start = time.monotonic()
    with open(records.log(step), "w") as log:
        environment = {**os.environ, "CI": "true", "RESULTS": f"results-{step.name}",
                       "TEST_SEED": str(seed_of(records.table.version))}
        code = subprocess.run(step.command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=log,
                              stderr=subprocess.STDOUT, check=False).returncode
    check_product()
    lines = records.log(step).read_text(errors="replace").splitlines()
    gave_up = sum(line.startswith("gave up: ") for line in lines)
    result = Result("passed" if code == 0 else "FAILED", round(time.monotonic() - start), commit, product, gave_up)
    records.write(step, result)
    if code != 0:
        print(*lines[-40:], sep="\n")
    print(f"=== {step.name}: {result.outcome} in {result.seconds} s", flush=True)
    return result


def build_for_gate(step: Step, records: Records, product: str) -> None:
    """It runs before each other step of the gate, because the build folder can hold another product, or none."""
    before = records.table.result(step.name)
    with records.claim(step) as claimed:
        if not claimed:
            sys.exit("another process is building the programs")
        if run(step, records, product).outcome != "passed":
            sys.exit("the build has failed")
    if is_done(step, before, product):
        records.write(step, before)  # its time is that of the real build


def summarize(steps: list[Step], table: Table, product: str) -> bool:
    """Prints a line for each part, and one for each step that has to run. True if none has to."""
    results = [(step, table.result(step.name)) for step in steps]
    done = {step.name for step, result in results if is_done(step, result, product)}
    for part in dict.fromkeys(step.part for step in steps):
        own = {step.name: result for step, result in results if step.part == part}
        commits = " ".join(dict.fromkeys(result.commit for name, result in own.items() if name in done))
        seconds = sum(result.seconds for result in own.values())
        print(f"{part:<13} {len(done & set(own)):>2} of {len(own):>2} passed {seconds:>6} s  {commits}")
    for step, result in results:
        if result.gave_up:
            print(f"checks that gave up in {step.name}: {result.gave_up}")
    for outcome, text in (("earlier", "passed in an earlier release, and what they test is unchanged"),
                          ("passed", "ran before the last change of the product")):
        if names := [step.name for step, result in results
                     if step.name in done and result.outcome == outcome and result.product != product]:
            print(f"{text}: {' '.join(names)}")
    missing = [f"{result.outcome.replace('passed', 'passed on another product')}: {step.name}"
               + (f" ({result.why})" if result.why else "")
               for step, result in results if step.name not in done]
    print(*missing or ["each step has passed"], sep="\n")
    return not missing


def version_of_sources() -> str:
    return str(re.findall(r"^project\(kvd VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text(), re.MULTILINE)[0])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--build-dir", type=pathlib.Path, default=RELEASE_BUILD)
    parser.add_argument("--table", type=pathlib.Path, help="another page for the results")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--gate", action="store_true")
    mode.add_argument("--missing", action="store_true")
    mode.add_argument("--status", action="store_true")
    mode.add_argument("--why", metavar="TEXT")
    args = parser.parse_args()
    if args.why is not None and (not args.names or "|" in args.why):
        parser.error('--why needs a text without "|", and the names of parts or steps')
    if args.gate and args.names:
        parser.error("--gate takes no names")
    runs_nothing = args.status or args.why is not None
    build: pathlib.Path = args.build_dir.resolve()
    version, product = version_of_sources(), fingerprint()
    logs = build / "steps" / version
    page = ROOT / "tests/release-steps.md" if build == RELEASE_BUILD.resolve() else logs / "steps.md"
    table = Table(args.table or page, version, still_counts)

    def is_built() -> bool:
        return (build / "bin" / "kvd").exists()

    def known_steps() -> list[Step]:
        """Without a build, only the table knows the long tests."""
        if is_built():
            return all_steps(build, logs, version)
        rows = [Step(row.part, row.name, []) for row in table.read().values()]
        gate = {step.name: step for step in gate_steps(build, version, rows)}
        return [*(step for step in rows if step.name not in gate), *gate.values()]

    def chosen(known: list[Step]) -> list[Step]:
        names = [GATE] if args.gate else args.names
        for name in names:
            if not any(name in (step.part, step.name) for step in known):
                parts = " ".join(dict.fromkeys(step.part for step in known))
                parser.error(f'there is no part or step "{name}"; the parts are: {parts}')
        is_for_release = args.missing or runs_nothing
        if names:
            steps = list({step.name: step for name in names for step in known if name in (step.part, step.name)}.values())
        else:
            steps = [step for step in known if is_for_release or step.part not in ONLY_FOR_A_RELEASE]
        return [step for step in steps if not is_for_release or step.name in names or step.name not in COVERED_BY
                or table.result(step.name).outcome != "not run"]

    def is_left_out(step: Step) -> bool:
        return bool(args.missing or args.gate) and is_done(step, table.result(step.name), product)

    known = known_steps()
    if not runs_nothing and any(step.name == PROFILE.name and not is_left_out(step) for step in chosen(known)):
        records = Records(logs, table, known)
        with records.claim(PROFILE) as claimed:
            if claimed:
                run(PROFILE, records, product)
        product = fingerprint()
    if not runs_nothing and any(step.part == GATE and not is_left_out(step) for step in chosen(known)):
        build_for_gate(next(step for step in known if step.name == BUILD), Records(logs, table, known), product)
        known = known_steps()
        table.update([(step.part, step.name) for step in known], {})
    steps = chosen(known)
    if args.why is not None:
        notes = {step.name: result._replace(why=" ".join(args.why.split())) for step in steps
                 if not is_done(step, result := table.result(step.name), product)}
        table.update([(step.part, step.name) for step in known], notes)
    remaining = [step for step in steps if step.name not in (BUILD, PROFILE.name) and not is_left_out(step)]
    for step in [] if runs_nothing else remaining:
        if not is_built():
            parser.error(f"{build}/bin/kvd does not exist; run `make build etcd` first")
        records = Records(logs, table, known)
        with records.claim(step) as claimed:
            if claimed and not is_left_out(step):
                run(step, records, product)
    product = fingerprint()
    has_passed = summarize(steps, table, product)
    gate = [step for step in known if step.part == GATE]
    if all(step in steps for step in gate):
        has_gate_passed = all(is_done(step, table.result(step.name), product) for step in gate)
        print("the gate has passed on this product" if has_gate_passed else "the gate has NOT passed on this product")
    return 0 if has_passed else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted; --gate or --missing continues")
