#!/usr/bin/python3
"""Lists what a run of scripts/run-tests.sh has skipped: whole tests, GoogleTest cases that are skipped or disabled, and parts
of scripts, which print "skipped: REASON". With --allowed, the exit code is 1 if a skip is not in that file.
It also lists each check that has printed "gave up: WHAT", which fails nothing."""
import argparse
import pathlib
import re
import sys
from collections.abc import Iterator
from typing import NamedTuple
from xml.etree import ElementTree

# The second form is the last line of Python's unittest.
SKIPPED_PART = re.compile(r"\bskipped: (.*)|^OK \((.*skipped=\d+.*)\)$", re.MULTILINE)
GAVE_UP = re.compile(r"\bgave up: (.*)")


class Skip(NamedTuple):
    test: str  # ctest's name, or for GoogleTest the name of the program
    what: str  # the reason that a script gave, or SUITE.CASE


def ctest_skips(report: pathlib.Path) -> Iterator[Skip]:
    for test in ElementTree.parse(report).iter("testcase"):
        reasons = [part or unittest for part, unittest in SKIPPED_PART.findall(test.findtext("system-out", ""))]
        if not reasons and test.attrib["status"] not in ("run", "fail"):
            reasons = [f"ctest reports {test.attrib['status']}"]
        for reason in reasons:
            yield Skip(test.attrib["name"], reason)


def gtest_skips(report: pathlib.Path) -> Iterator[Skip]:
    cases = list(ElementTree.parse(report).iter("testcase"))
    if not cases:
        yield Skip(report.stem, "the program has no test")
    for case in cases:
        if case.attrib["result"] != "completed":
            yield Skip(report.stem, f"{case.attrib['classname']}.{case.attrib['name']}")


def read_allowed(path: pathlib.Path) -> set[Skip]:
    allowed = set()
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        fields = [field.strip() for field in line.split("|")]
        if len(fields) != 4 or not all(fields):
            sys.exit(f"{path}:{number}: expected BUILD | TEST | WHAT | REASON")
        allowed.add(Skip(f"{fields[0]}/{fields[1]}", fields[2]))
    return allowed


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", type=pathlib.Path, help="BUILD_DIR/results")
    parser.add_argument("--allowed", type=pathlib.Path, help="the list of allowed skips")
    args = parser.parse_args()
    report = args.results / "ctest.xml"
    if not report.exists():
        sys.exit(f"check-skips: ctest has not written {report}")
    for test in ElementTree.parse(report).iter("testcase"):
        for what in GAVE_UP.findall(test.findtext("system-out", "")):
            print(f"gave up: {test.attrib['name']}: {what}")
    skips = list(ctest_skips(report))
    for report in sorted(args.results.glob("gtest/*.xml")):
        skips += gtest_skips(report)

    allowed = read_allowed(args.allowed) if args.allowed else None
    build = args.results.resolve().parent.name
    refused = 0
    for skip in skips:
        if allowed is None or Skip(f"{build}/{skip.test}", skip.what) in allowed:
            print(f"skip: {skip.test}: {skip.what}")
        else:
            print(f"skip that is not allowed: {skip.test}: {skip.what}", flush=True)
            refused += 1
    if refused:
        sys.exit(f"check-skips: {refused} skips are not in {args.allowed}. Install what the tests need, or list them there.")


if __name__ == "__main__":
    main()
