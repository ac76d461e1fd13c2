"""Runs other people's test suites on kvd, and writes docs/compatibility.md: `make proof`.

A test that fails runs on a real etcd too. If lib/known_failures.py has no reason for it, it also runs on kvd once more,
alone. The exit code is 1 if it fails again although it passes on etcd.

etcd's robustness checker (lib/robustness.py) needs root. The exit code is also 1 if it rejects a history, or if it could
decide no round of a scenario.

SUITES is "all", or "robustness" and names of lib/suites.py with commas. "robustness:PATTERN", as the last one, chooses
scenarios by a regular expression. Only "all" writes the page. The output of each test stays in the folder "proof" of --work-dir.
An interrupted run with the same programs continues from there; remove it to start over.
"""
import collections
import hashlib
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import robustness, testing
from lib.known_failures import reason_for
from lib.releases import RELEASES, ROOT, program
from lib.suites import FAIL, PASS, SKIP, SUITES

DOCUMENT = os.path.join(ROOT, "docs", "compatibility.md")
ON_ETCD_TOO = f"Fails on etcd {RELEASES['3.7']} too, in the same setting."
UNKNOWN = "**The reason is not known.**"
HEAD = pathlib.Path(ROOT, "scripts/reference/compatibility.md").read_text(encoding="utf-8")

# failed: test -> reason. unsteady: the tests that passed only when they ran alone.
Outcome = collections.namedtuple("Outcome", "passed skipped failed unsteady")


def folder_of(server, work):
    with open(server, "rb") as file:
        return os.path.join(work, "proof", f"{os.path.basename(server)}-{hashlib.sha256(file.read()).hexdigest()[:12]}")


def origin_of(kvd):
    """What the program says of itself, which can be older than the checkout."""
    said = dict(re.findall(r"^(.*?): (.*)$", subprocess.check_output([kvd, "--version"], text=True), re.MULTILINE))
    changed = subprocess.run(["git", "diff", "--quiet", said["Git SHA"], "--", "src", "proto"], cwd=ROOT, check=False).returncode
    if changed:
        sys.exit(f"the sources differ from the commit {said['Git SHA']}, which {kvd} names; commit them, and run `make proof`")
    return f"kvd {said['kvd Version']}, commit {said['Git SHA']}"


def prove(name, kvd, work):
    suite = SUITES[name]

    def run(server, tests, suffix="", **limit):
        return suite.run(work, server, tests, os.path.join(folder_of(server, work), f"{name}-{suite.version}{suffix}"), **limit)

    tests = suite.tests(work)
    # Some of the known failures wait for a log message without a time limit.
    run(kvd, [test for test in tests if reason_for(name, test)], minutes=0.5)
    results = run(kvd, tests)
    assert PASS in results.values(), f"no test of {name} passes, so its setting is wrong: see {work}/proof"
    failed, unsteady = {}, []
    on_etcd = run(program("3.7", "etcd"), [test for test, result in results.items() if result == FAIL])
    for test, result in on_etcd.items():
        reason = reason_for(name, test)
        if reason is None and run(kvd, [test], "-alone")[test] == PASS:
            unsteady.append(test)
        else:
            failed[test] = ON_ETCD_TOO if result == FAIL else reason or UNKNOWN
    counts = collections.Counter(results.values())
    outcome = Outcome(counts[PASS] + len(unsteady), counts[SKIP], failed, unsteady)
    testing.step(f"{suite.title}: {outcome.passed} passed, {len(failed)} failed, {outcome.skipped} skipped")
    return outcome


def listed(tests):
    return ", ".join(f"`{test}`" for test in sorted(tests))


def document(origin, outcomes, rounds):
    yield HEAD.format(origin=origin)
    for name, outcome in outcomes.items():
        both = list(outcome.failed.values()).count(ON_ETCD_TOO)
        yield (f"| {SUITES[name].title} | {SUITES[name].version} | {outcome.passed} | {len(outcome.failed) - both} | {both} "
               f"| {outcome.skipped} |\n")
    yield from robustness.section(rounds)
    for name, outcome in outcomes.items():
        if outcome.failed or outcome.unsteady:
            yield f"\n## {SUITES[name].title}\n"
        if outcome.failed:
            yield "\n| reason | failed tests |\n|---|---|\n"
        for reason in sorted(set(outcome.failed.values())):
            yield f"| {reason} | {listed(test for test, its in outcome.failed.items() if its == reason)} |\n"
        if outcome.unsteady:
            yield f"\nThese failed beside other tests and passed alone. They count as passed: {listed(outcome.unsteady)}.\n"


def main():
    args = testing.arguments(__doc__, suites=None)
    kvd, everything = args.implementation.binary, args.suites == "all"
    chosen, _, scenarios = args.suites.partition(":")
    names = [*SUITES, "robustness"] if everything else chosen.split(",")
    if others := set(names) - {*SUITES, "robustness"}:
        sys.exit(f"there is no suite {', '.join(sorted(others))}; there are robustness, {', '.join(SUITES)}")
    if "robustness" in names and os.geteuid() != 0:
        sys.exit("the robustness checker needs root, because it mounts volumes")
    origin = everything and origin_of(kvd)
    outcomes = {name: prove(name, kvd, args.work_dir) for name in names if name in SUITES}
    rounds = robustness.run(args.work_dir, kvd, folder_of(kvd, args.work_dir), scenarios or ".*") if "robustness" in names else []
    if everything:
        with open(DOCUMENT, "w", encoding="utf-8") as file:
            file.writelines(document(origin, outcomes, rounds))
    unknown = [f"{name}:{test}" for name, outcome in outcomes.items() for test, reason in outcome.failed.items()
               if reason == UNKNOWN]
    unknown += [f"robustness:{scenario}" for scenario in robustness.unproven(rounds)]
    if unknown:
        sys.exit(f"failed without a known reason: {' '.join(unknown)}; see {args.work_dir}/proof")


main()
