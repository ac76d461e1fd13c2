#!/usr/bin/python3
"""Runs the short process tests and the library's tests of a release on today's programs, library and Python package.

  run-released-tests.py                      the last release before this version (tests/conformance/lib/kvd_releases.py)
  run-released-tests.py 0.8.0                another release, or a commit
  run-released-tests.py --only 'tls|python'  the tests whose names match

tests/released/VERSION.txt lists the checks that fail for a good reason; tests/released/README.md has its format.
The exit code is 0 if each other check passes, each listed one fails, and nothing is skipped.

The release's product is not compiled. Its test programs are, against its own headers unless the soname has changed.
The tests run on a copy of the programs, in BUILD_DIR/released-tests/VERSION. `make build etcd` must have run. SLOTS limits
the tests at one time.
"""
import argparse
import ast
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
from collections import Counter
from typing import NamedTuple
from xml.etree import ElementTree

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "tests" / "conformance"))
from lib import kvd_releases

ROOT = pathlib.Path(__file__).resolve().parents[1]
LISTS = ROOT / "tests" / "released"
WANTED = re.compile(r"conformance_|drill|embed_|example_")
# The first compiles the release's own product, and the second is a unit test of the checker.
UNWANTED = re.compile(r"conformance_library_install|drill_.*test$")
# They contain checks, and no code of the product. Other helpers come from today's build.
OWN_HELPERS = ("conformance_apiserver", "conformance_diff", "conformance_killload", "conformance_scale")
VERSION = r"project\(kvd VERSION (\S+)"
KINDS = ("wrong", "break", "internal")
WHOLE_TEST = "-"


class Entry(NamedTuple):
    """A line of the list."""
    number: int
    test: str
    place: str  # FILE:LINE, or WHOLE_TEST
    error: str  # a regular expression
    reason: str


def output(*command: str | pathlib.Path, cwd: pathlib.Path = ROOT) -> str:
    done = subprocess.run(command, cwd=cwd, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"{done.stdout}{' '.join(map(str, command))} has failed")
    return done.stdout


def find(pattern: str, text: str) -> str:
    found = re.search(pattern, text)
    return found[1] if found else ""


def read_list(path: pathlib.Path) -> list[Entry]:
    entries = []
    reason = ""
    for number, line in enumerate(path.read_text(encoding="utf-8").splitlines() if path.exists() else [], 1):
        if not line.strip():
            reason = ""
        elif line.partition(": ")[0] in KINDS:
            reason = line
        elif reason and (entry := re.fullmatch(r" +(\S+) +(-|\S+:\d+) +(\S.*)", line)):
            entries.append(Entry(number, entry[1], entry[2], entry[3], reason))
        else:
            sys.exit(f"{path}:{number}: expected `KIND: REASON`, and below it `  TEST PLACE ERROR`; the kinds are {KINDS}")
    return entries


def mark_statements(tree: pathlib.Path, entries: list[Entry]) -> None:
    """Puts each listed statement of Python under `with listed_failure.at(...)`. All lines keep their numbers."""
    for place in dict.fromkeys(entry.place for entry in entries if ".py:" in entry.place):
        name, _, line = place.partition(":")
        source = (tree / name).read_bytes()
        lines, at = source.splitlines(keepends=True), int(line) - 1
        nodes = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.stmt) and node.lineno == at + 1]
        if len(nodes) != 1:
            sys.exit(f"{place} is not the first line of one statement")
        errors = {entry.number: entry.error for entry in entries if entry.place == place}
        marker = f"__import__('listed_failure').at({errors!r})".encode()
        indent, rest = lines[at][:nodes[0].col_offset], lines[at][nodes[0].col_offset:]
        if isinstance(nodes[0], ast.FunctionDef) and at > 0 and not lines[at - 1].strip():
            lines[at - 1] = indent + b"@" + marker + b"\n"
        elif isinstance(nodes[0], ast.With):
            lines[at] = indent + b"with " + marker + b"," + rest.removeprefix(b"with")
        elif not hasattr(nodes[0], "body"):
            lines[at] = indent + b"with " + marker + b": " + rest
        else:
            sys.exit(f"{place} is no simple statement, no `with`, and no function below an empty line")
        (tree / name).write_bytes(b"".join(lines))


def check_out(commit: str, tree: pathlib.Path) -> None:
    """A clone keeps the times of its files for the next run, and some tests call git."""
    if not tree.exists():
        output("git", "clone", "--quiet", "--shared", "--no-checkout", ROOT, tree)
    output("git", "checkout", "--quiet", "--force", "--detach", commit, cwd=tree)


def replace_product(tree: pathlib.Path, build: pathlib.Path, version: str) -> None:
    """Gives the release's tree today's programs, library and Python package."""
    own = tree / "build" / "release"
    for part in ("bin", "src/embed"):
        (own / part).mkdir(parents=True, exist_ok=True)
    for path in [*(build / "bin").iterdir(), *(build / "src" / "embed").glob("libkvd.so*")]:
        if path.name not in OWN_HELPERS:
            copy = own / path.relative_to(build)
            copy.unlink(missing_ok=True)
            shutil.copy2(path, copy, follow_symlinks=False)
    shutil.rmtree(tree / "python" / "kvd")
    shutil.copytree(ROOT / "python" / "kvd", tree / "python" / "kvd")
    for tool in ("etcd", "go"):
        if (ROOT / "build" / tool).exists() and not (tree / "build" / tool).is_symlink():
            (tree / "build" / tool).symlink_to(ROOT / "build" / tool)

    library, rules = own / "src" / "embed" / "libkvd.so", tree / "cmake" / "KvdLibrary.cmake"
    abi = find(r"set\(abi_version ([\d.]+)\)", rules.read_text()) or version.rpartition(".")[0]
    headers = (tree if library.with_name(f"libkvd.so.{abi}").exists() else ROOT) / "include"
    (tree / "src" / "embed" / "CMakeLists.txt").write_text(f"""add_library(kvd_embed SHARED IMPORTED GLOBAL)
add_library(kvd::kvd ALIAS kvd_embed)
set_target_properties(kvd_embed PROPERTIES IMPORTED_LOCATION "{library}" INTERFACE_INCLUDE_DIRECTORIES "{headers}")
""")
    rules.write_text(f"""install(CODE "unset(CMAKE_INSTALL_CONFIG_NAME)" COMPONENT embed)
install(SCRIPT "{build}/cmake_install.cmake" COMPONENT embed)
""")


def prepare_tests(tree: pathlib.Path, only: str) -> list[str]:
    """Compiles the programs of the chosen tests, and returns the names of the tests."""
    output("cmake", "--preset=debug", "-B", "build/release", "-DCMAKE_CXX_FLAGS_DEBUG=-O0", "-DKVD_WERROR=OFF", cwd=tree)
    own = tree / "build" / "release"
    short = json.loads(output("ctest", "--show-only=json-v1", "-LE", "long", cwd=own))["tests"]
    names = [test["name"] for test in short
             if WANTED.match(test["name"]) and not UNWANTED.match(test["name"]) and re.search(only, test["name"])]
    if not names:
        sys.exit(f"no test matches {only}")
    targets = {line.partition(":")[0] for line in output("ninja", "-t", "targets", "all", cwd=own).splitlines()}
    output("cmake", "--build", own, "-j", str(os.cpu_count()), "--target", *OWN_HELPERS, *targets.intersection(names))
    return names


def judge(test: ElementTree.Element, results: pathlib.Path, entries: list[Entry]) -> tuple[bool, set[Entry]]:
    """Whether the test has a failure that is not among its `entries`, and the entries that have failed."""
    text = test.findtext("system-out", "")
    caught = {int(number) for number in re.findall(r"listed failure (\d+)\b", text)}
    failed = {entry for entry in entries if entry.number in caught}
    # Another test's entry can name a statement that both tests run.
    for numbers in re.findall(r"(?:listed failure \d+ )+", text):
        if not {int(number) for number in re.findall(r"\d+", numbers)} & {entry.number for entry in entries}:
            return True, failed
    if test.attrib["status"] == "run":
        return False, failed
    # GoogleTest writes its report only if the program has come to its end.
    report = results / "gtest" / f"{test.attrib['name']}.xml"
    messages = [failure.attrib["message"] for failure in ElementTree.parse(report).iter("failure")] if report.exists() else []
    matches = [{entry for entry in entries if message.partition("\n")[0].endswith(entry.place)
                and re.search(entry.error, message)} for message in messages]
    matches = matches or [{entry for entry in entries if entry.place == WHOLE_TEST and re.search(entry.error, text)}]
    return not all(matches), failed.union(*matches)


def summarize(results: pathlib.Path, entries: list[Entry], names: list[str], is_complete: bool) -> bool:
    """Prints the verdict on a run of scripts/run-tests.sh. True if nothing is left to do."""
    tests = {test.attrib["name"]: test for test in ElementTree.parse(results / "ctest.xml").iter("testcase")}
    counts: Counter[str] = Counter()
    complaints = [line for line in (results / "skips.txt").read_text().splitlines() if line.startswith("skip")]
    for name in names:
        own = [entry for entry in entries if entry.test == name]
        is_fault, failed = judge(tests[name], results, own) if name in tests else (True, set[Entry]())
        counts["faults" if is_fault else "changed" if failed else "passed"] += 1
        if is_fault:
            complaints.append(f"FAULT: {name}")
        else:
            complaints += [f"listed in line {entry.number}, but passes: {name} {entry.place}"
                           for entry in own if entry not in failed]
    complaints += [f"listed in line {entry.number}, but there is no such test: {entry.test}"
                   for entry in entries if is_complete and entry.test not in names]
    print(*complaints, f"{len(names)} tests: {counts['passed']} pass, {counts['changed']} fail only as listed, "
          f"{counts['faults']} fail otherwise or did not run", sep="\n")
    return not complaints


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("release", nargs="?", default=kvd_releases.previous())
    parser.add_argument("--only", default="", metavar="REGEX")
    parser.add_argument("--build-dir", type=pathlib.Path, default=ROOT / "build" / "release")
    args = parser.parse_args()
    build = args.build_dir.resolve()
    for path in (build / "bin" / "kvd", build / "src" / "embed" / "libkvd.so"):
        if not path.exists():
            parser.error(f"{path} does not exist; run `make build etcd` first")
    commit = output("git", "rev-parse", "--verify", kvd_releases.COMMITS.get(args.release, args.release) + "^{commit}").strip()
    version = find(VERSION, output("git", "show", f"{commit}:CMakeLists.txt"))
    entries = read_list(LISTS / f"{version}.txt")
    tree = build / "released-tests" / version
    print(f"preparing the tests of {version} in {os.path.relpath(tree)}", flush=True)
    check_out(commit, tree)
    if (patch := LISTS / f"{version}.patch").exists():
        output("git", "apply", patch, cwd=tree)
    mark_statements(tree, entries)
    replace_product(tree, build, version)
    names = prepare_tests(tree, args.only)
    own = tree / "build" / "release"
    environment = {**os.environ, "PYTHONPATH": str(LISTS), "PYTHONDONTWRITEBYTECODE": "1", "RESULTS": "results", "CI": ""}
    # A listed test can fail as a whole, so the exit code says nothing.
    subprocess.run([ROOT / "scripts" / "run-tests.sh", own, "-R", f"^({'|'.join(names)})$"], env=environment, check=False)
    return 0 if summarize(own / "results", entries, names, not args.only) else 1


if __name__ == "__main__":
    sys.exit(main())
