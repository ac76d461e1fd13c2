#!/usr/bin/python3
"""Adds up ctest's summaries of several runs of scripts/run-tests.sh, in ctest's format. First it prints the end of each failed
test's output, because a CI service may cut the middle of a long log. Exit code 1 if a run has left no summary."""
import argparse
import pathlib
import re
import sys
from typing import NamedTuple
from xml.etree import ElementTree

LAST_LINES = 25
COLUMNS = 300
FAILED_TITLE = "The following tests FAILED:"


class Run(NamedTuple):
    tests: int
    seconds: float
    failed: dict[str, str]  # ctest's line for each name


def read(path: pathlib.Path) -> str:
    return path.read_text(encoding="utf-8", errors="replace") if path.exists() else ""


def read_run(results: pathlib.Path) -> Run | None:
    summary = read(results / "summary.txt")
    totals = re.search(r"failed out of (\d+).*Total Test time \(real\) = +([\d.]+)", summary, re.DOTALL)
    if not totals:
        return None
    lines = re.finditer(r"^\t *\d+ - (\S+) .*", summary.partition(FAILED_TITLE)[2], re.MULTILINE)
    return Run(int(totals[1]), float(totals[2]), {line[1]: line[0] for line in lines})


def print_failures(results: pathlib.Path, run: Run) -> None:
    for line in read(results / "skips.txt").splitlines():
        if not line.startswith("skip: "):  # an allowed one
            print(line[:COLUMNS])
    for test in ElementTree.parse(results / "ctest.xml").iter("testcase"):
        if test.attrib["name"] in run.failed:
            print(f"=== the last lines of {test.attrib['name']}, which failed in {results.parent}")
            for line in test.findtext("system-out", "").splitlines()[-LAST_LINES:]:
                print(line[:COLUMNS])


def print_summary(runs: list[Run]) -> None:
    tests = sum(run.tests for run in runs)
    failed = [line for run in runs for line in run.failed.values()]
    print(f"\n{100 * (tests - len(failed)) // tests}% tests passed, {len(failed)} tests failed out of {tests}")
    print(f"\nTotal Test time (real) = {sum(run.seconds for run in runs):.2f} sec")
    if failed:
        print("", FAILED_TITLE, *failed, sep="\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", nargs="+", type=pathlib.Path, help="BUILD_DIR/results")
    args = parser.parse_args()
    runs = {results: run for results in args.results if (run := read_run(results))}
    for results, run in runs.items():
        print_failures(results, run)
    if missing := [str(results) for results in args.results if results not in runs]:
        print(f"no summary, because these tests did not run to their end: {', '.join(missing)}")
        sys.exit(1)
    print_summary(list(runs.values()))


if __name__ == "__main__":
    main()
