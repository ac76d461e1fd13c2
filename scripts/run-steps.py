#!/usr/bin/python3
"""Runs the long tests and the other steps of a release, and keeps the result of each step.

  run-steps.py [NAME...]             runs these parts or steps; without a name, the parts of `make test-all`
  run-steps.py --missing [NAME...]   runs only the steps that have not passed on this version; without a name, of all parts
  run-steps.py --status [NAME...]    runs nothing, and prints the same summary. It needs no build
  run-steps.py --why TEXT NAME...    runs nothing, and notes why those of these steps have not passed. A run removes the note

A step is one long test or one command. A failed step does not stop the others, and a skipped test counts as failed. The
exit code is 0 if each chosen step has passed. The results of build/release go to the tracked page tests/release-steps.md, so
that a release can go on in any clone. The logs stay in BUILD_DIR/steps/VERSION.

Several of these commands can run at once. Each leaves out a step that another one is running, and a benchmark waits until it
is alone. The programs must be built.
"""
import argparse
import contextlib
import fcntl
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

from step_table import ROOT, Result, Table, current_commit, product_of

RELEASE_BUILD = ROOT / "build" / "release"
# They take hours, or write files of the repository.
ONLY_FOR_A_RELEASE = ("search", "tidy", "full", "dist", "release", "proof", "bench")
# The flags of kvd-sim for each mode. Each takes 5 to 15 minutes of CPU time.
SIMULATIONS = {
    "cluster": ["--seeds=3000"],
    "operator": ["--seeds=5000", "--operator"],
    "read_replicas": ["--seeds=1500", "--read-replicas"],
    "operator_read_replicas": ["--seeds=3000", "--operator", "--read-replicas"],
    "sickness": ["--seeds=10000", "--sickness"],
}
# The flags of bench/cluster/run.py for each scenario that the README or the manual relies on.
BENCHMARKS = {
    "kubernetes": ["--rounds=3", "--seconds=60", "--fixed-rate-seconds=45"],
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


def output(*command: str) -> str:
    return subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def seed_of(version: str) -> int:
    """It is not random, because a failed step must not pass by being repeated."""
    return zlib.crc32(version.encode())


def search_steps(build: pathlib.Path, version: str) -> list[Step]:
    first_seed = seed_of(version) * 100_000
    simulate = [str(build / "bin" / "kvd-sim"), f"--seed={first_seed}", f"--jobs={os.cpu_count()}", "--keep-going"]
    return [
        *(Step("search", f"seeds_{mode}", [*simulate, *flags]) for mode, flags in SIMULATIONS.items()),
        Step("search", "fuzzers", ["env", "FUZZERS=", "TIME=60", "tests/fuzz/run.sh"]),
        Step("search", "mutants", ["env", "ONLY=", "tests/sim/mutants.sh"]),
    ]


def all_steps(build: pathlib.Path, records: pathlib.Path, version: str) -> list[Step]:
    def tests(part: str, name: str, *selection: str) -> Step:
        return Step(part, name, ["scripts/run-tests.sh", str(build), *selection])

    def benchmark(scenario: str, flags: list[str]) -> Step:
        out = records / f"bench_{scenario}"
        measure = ["bench/cluster/run.py", f"--scenarios={scenario}", *flags, "--resume", f"--out={out}",
                   f"--bin-dir={build / 'bin'}"]
        publish = ["bench/cluster/publish.py", f"--from={out}"]
        return Step("bench", out.name, ["sh", "-c", f"{shlex.join(measure)} && {shlex.join(publish)}"])

    def for_the_manual(name: str, *command: str) -> Step:
        """It prints a table, which has to be copied."""
        return Step("bench", f"bench_{name}", ["env", "PYTHONPATH=python", f"KVD_LIBRARY={build}/src/embed/libkvd.so", *command])

    long_tests = [tests(label.removeprefix("part-"), test["name"], "-R", f"^{test['name']}$")
                  for test in json.loads(output("ctest", "--test-dir", str(build), "--show-only=json-v1"))["tests"]
                  for one in test.get("properties", []) if one["name"] == "LABELS"
                  for label in one["value"] if label.startswith("part-")]
    proof = ["/usr/bin/python3", "tests/conformance/compatibility/proof.py", "all", "--bin-dir", str(build / "bin"),
             "--work-dir", str(build / "tests" / "conformance")]
    return [
        # It comes first, because what it finds changes the product.
        *search_steps(build, version),
        tests("short", "short", "-LE", "long"),
        *sorted((step for step in long_tests if step.part != "release"), key=lambda step: step.part),
        *(Step("sanitizers", preset, ["scripts/run-sanitizers.sh", preset]) for preset in ("asan-ubsan", "tsan")),
        Step("tidy", "tidy", ["scripts/tidy-new.py", "--all"]),
        Step("full", "drill", ["/usr/bin/python3", "tests/drill/drill.py", "--bin-dir", str(build / "bin")]),
        Step("full", "scale", ["/usr/bin/python3", "tests/conformance/load/scale.py", "--full", "--bin-dir", str(build / "bin")]),
        *(step for step in long_tests if step.part == "release"),
        Step("release", "released_tests", ["scripts/run-released-tests.py", f"--build-dir={build}"]),
        Step("proof", "proof", proof),
        for_the_manual("footprint", "bench/embedded/footprint.py", f"--build={build}"),
        for_the_manual("embedded", str(build / "bench" / "embedded_bench")),
        for_the_manual("python", "bench/embedded/python_bench.py", "3"),
        for_the_manual("shared", "bench/embedded/shared_bench.py"),
        for_the_manual("interfaces", "bench/embedded/interfaces.py", f"--build={build}"),
        for_the_manual("read_replicas", "bench/read_replicas.py", f"--bin-dir={build / 'bin'}"),
        *(benchmark(scenario, flags) for scenario, flags in BENCHMARKS.items()),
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


def run(step: Step, records: Records) -> None:
    commit = current_commit()
    print(f"=== {step.part}: {step.name}; the output is in {os.path.relpath(records.log(step))}", flush=True)
    # An interrupted step must not keep the result of an earlier run.
    records.write(step, Result("unfinished", 0, commit))
    start = time.monotonic()
    with open(records.log(step), "w") as log:
        environment = {**os.environ, "CI": "true", "RESULTS": f"results-{step.name}",
                       "TEST_SEED": str(seed_of(records.table.version))}
        code = subprocess.run(step.command, cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, stdout=log,
                              stderr=subprocess.STDOUT, check=False).returncode
    lines = records.log(step).read_text(errors="replace").splitlines()
    gave_up = sum(line.startswith("gave up: ") for line in lines)
    result = Result("passed" if code == 0 else "FAILED", round(time.monotonic() - start), commit, gave_up)
    records.write(step, result)
    if code != 0:
        print(*lines[-40:], sep="\n")
    print(f"=== {step.name}: {result.outcome} in {result.seconds} s", flush=True)


def summarize(steps: list[Step], table: Table) -> bool:
    """Prints a line for each part, and one for each step that has not passed. True if all have passed."""
    results = [(step, table.result(step.name)) for step in steps]
    for part in dict.fromkeys(step.part for step in steps):
        own = [result for step, result in results if step.part == part]
        passed = sum(result.outcome == "passed" for result in own)
        commits = " ".join(dict.fromkeys(result.commit for result in own if result.commit))
        print(f"{part:<13} {passed:>2} of {len(own):>2} passed {sum(result.seconds for result in own):>6} s  {commits}")
    for step, result in results:
        if result.gave_up:
            print(f"checks that gave up in {step.name}: {result.gave_up}")
    for product, text in (("older", "ran before the last change of the product"), ("unknown", "ran on an unknown product")):
        if names := [step.name for step, result in results if product_of(result.commit) == product]:
            print(f"{text}: {' '.join(names)}")
    missing = [f"{result.outcome}: {step.name}" + (f" ({result.why})" if result.why else "")
               for step, result in results if result.outcome != "passed"]
    print(*missing or ["each step has passed"], sep="\n")
    return not missing


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("--build-dir", type=pathlib.Path, default=RELEASE_BUILD)
    parser.add_argument("--table", type=pathlib.Path, help="another page for the results")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--missing", action="store_true")
    mode.add_argument("--status", action="store_true")
    mode.add_argument("--why", metavar="TEXT")
    args = parser.parse_args()
    if args.why is not None and (not args.names or "|" in args.why):
        parser.error('--why needs a text without "|", and the names of parts or steps')
    runs_nothing = args.status or args.why is not None
    build = args.build_dir.resolve()
    kvd = build / "bin" / "kvd"
    if kvd.exists():
        version = output(str(kvd), "--version").partition("kvd Version: ")[2].split()[0]
    elif runs_nothing:
        version = re.findall(r"^project\(kvd VERSION (\S+)", (ROOT / "CMakeLists.txt").read_text(), re.MULTILINE)[0]
    else:
        parser.error(f"{kvd} does not exist; run `make build etcd` first")
    logs = build / "steps" / version
    page = ROOT / "tests/release-steps.md" if build == RELEASE_BUILD.resolve() else logs / "steps.md"
    table = Table(args.table or page, version)
    known = all_steps(build, logs, version) if kvd.exists() else [Step(row.part, row.name, []) for row in table.read().values()]
    if not known:
        parser.error(f"there is neither {kvd} nor a step in {table.path}")
    steps = known
    for name in args.names:
        if not any(name in (step.part, step.name) for step in steps):
            parser.error(f'there is no part or step "{name}"; the parts are: {" ".join(dict.fromkeys(s.part for s in steps))}')
    if args.names:
        steps = list({step.name: step for name in args.names for step in steps if name in (step.part, step.name)}.values())
    elif not (args.missing or args.status):
        steps = [step for step in steps if step.part not in ONLY_FOR_A_RELEASE]

    if args.why is not None:
        notes = {step.name: result._replace(why=" ".join(args.why.split())) for step in steps
                 if (result := table.result(step.name)).outcome != "passed"}
        table.update([(step.part, step.name) for step in known], notes)
    if not runs_nothing:
        records = Records(logs, table, known)
        for step in steps:
            with records.claim(step) as claimed:
                if claimed and not (args.missing and table.result(step.name).outcome == "passed"):
                    run(step, records)
    return 0 if summarize(steps, table) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit("interrupted; --missing continues")
