#!/usr/bin/python3
"""Runs clang-tidy, with the lock analysis, on the C++ files that scripts/new-files.py lists and that have changed since the last
release, or on the given files. A header is checked as part of a source file that includes it. Findings in other files do not
count; compile errors do."""
import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

BUILD = "build/lint"
SOURCE_SUFFIXES = (".c", ".cc", ".cpp")
TIDY = [
    shutil.which("clang-tidy-22") or "clang-tidy", "--quiet", "-p", BUILD,
    # The findings are filtered here, because the compiler reaches the headers of src through links in the build folder.
    "--header-filter=.*", "--warnings-as-errors=-*", "--extra-arg=-Wno-error",
    "--extra-arg=-Wthread-safety",
    # The commands may be GCC's, and clang does not know all of their options.
    "--extra-arg=-Wno-unknown-warning-option", "--extra-arg=-Wno-unused-command-line-argument",
    "--extra-arg=-Wno-ignored-optimization-argument",
]
FINDING = re.compile(r"^(?=\S.*:\d+:\d+: warning: )", re.MULTILINE)
USING_DECLARATION = re.compile(r"^using [\w:]+;", re.MULTILINE)


def lines_of(*command: str) -> list[str]:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()


def last_release() -> str:
    releases = pathlib.Path("tests/conformance/lib/kvd_releases.py").read_text(encoding="utf-8")
    commits: list[str] = re.findall(r'^ +"[\d.]+": "(\w+)"', releases, re.MULTILINE)
    return commits[-1]


def configure() -> None:
    """Writes the compile commands, one for each source file, and the generated headers. Compiles nothing."""
    lines_of("cmake", "--preset", "release", "-B", BUILD, "-DKVD_UNITY=OFF")
    outputs = lines_of("ninja", "-C", BUILD, "-t", "targets", "rule", "CUSTOM_COMMAND")
    headers = [path for path in outputs if path.endswith(".h")]
    # Only the last command of each header: Ninja would first build the libraries that the header's target links.
    for command in lines_of("ninja", "-C", BUILD, "-t", "commands", "-s", *headers):
        subprocess.run(command, shell=True, cwd=BUILD, check=True)


def read_includes() -> dict[str, set[str]]:
    """For each C++ file, the files of the repository that it includes directly."""
    listed = lines_of("git", "ls-files", "--cached", "--others", "--exclude-standard", "*.h", "*.hpp", "*.c", "*.cc", "*.cpp")
    files = {path for path in listed if os.path.isfile(path)}
    includes = {}
    for path in files:
        text = pathlib.Path(path).read_text(encoding="utf-8")
        roots = [*pathlib.Path(path).parents, *map(pathlib.Path, ("src", "include"))]
        names = re.findall(r'^#include ["<](.+?)[">]', text, re.MULTILINE)
        includes[path] = {str(root / name) for name in names for root in roots} & files
    return includes


def sources_that_include(header: str, includes: dict[str, set[str]]) -> list[str]:
    reached = {header}
    while more := {path for path, included in includes.items() if included & reached} - reached:
        reached |= more
    return sorted(path for path in reached if path.endswith(SOURCE_SUFFIXES))


def units_for(files: list[str]) -> set[str]:
    """The files to pass to clang-tidy, so that it reads all of `files`."""
    units = {path for path in files if path.endswith(SOURCE_SUFFIXES)}
    includes = read_includes()
    for header in sorted(set(files) - units):
        sources = sources_that_include(header, includes)
        # Tests have fewer checks (tests/.clang-tidy).
        sources = [path for path in sources if not path.startswith("tests/")] or sources
        if not units.intersection(sources):
            units.add(min(sources, key=os.path.getsize, default=header))
    return units


def groups_of(units: set[str]) -> list[list[str]]:
    """Most of the time goes into shared headers. So the files of one folder with the same flags are read together."""
    commands = json.loads(pathlib.Path(BUILD, "compile_commands.json").read_text(encoding="utf-8"))
    flags = {os.path.relpath(entry["file"]): entry["command"].split(".dir/")[0] for entry in commands}
    groups: dict[tuple[str, str], list[str]] = {}
    alone = []
    for unit in sorted(units):
        # misc-unused-using-decls sees only the main file.
        if unit not in flags or USING_DECLARATION.search(pathlib.Path(unit).read_text(encoding="utf-8")):
            alone.append([unit])
        else:
            groups.setdefault((os.path.dirname(unit), flags[unit]), []).append(unit)
    return sorted([*groups.values(), *alone], key=lambda group: sum(map(os.path.getsize, group)), reverse=True)


def findings(group: list[str], files: set[str]) -> list[str]:
    *others, unit = group
    included = [f"--extra-arg=-include{os.path.abspath(path)}" for path in others]
    # The build has no C compiler. A C file is a program that uses the public header.
    flags = ["--", "-std=c99", "-Iinclude"] if unit.endswith(".c") else []
    result = subprocess.run([*TIDY, *included, unit, *flags], capture_output=True, text=True, check=False)
    if result.returncode != 0 or "Compile command not found" in result.stderr or "Error parsing" in result.stderr:
        if others:  # files that the build compiles one by one may define the same names
            return [text for path in group for text in findings([path], files)]
        return [f"{result.stdout}{result.stderr}{unit}: clang-tidy could not check this file\n"]
    return [text for text in FINDING.split(result.stdout)[1:] if os.path.realpath(text.split(":")[0]) in files]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("files", nargs="*", type=os.path.realpath)
    parser.add_argument("--all", action="store_true", help="also the new files that have not changed")
    parser.add_argument("--configure-only", action="store_true", help="only write the compile commands, for an editor")
    args = parser.parse_args()
    os.chdir(pathlib.Path(__file__).resolve().parent.parent)
    subprocess.run(["scripts/install-deps.sh", "lint"], check=True)
    configure()
    if args.configure_only:
        return
    selection = [] if args.all else ["--changed-since", last_release()]
    files = [os.path.relpath(path) for path in args.files] or lines_of("scripts/new-files.py", "c++", *selection)
    groups = groups_of(units_for(files))
    checked = {os.path.realpath(path) for path in files}
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("JOBS") or os.cpu_count() or 1)) as pool:
        found = dict.fromkeys(text for texts in pool.map(lambda group: findings(group, checked), groups) for text in texts)
    print(f"{''.join(found)}clang-tidy: {len(files)} files, {len(found)} findings")
    sys.exit(1 if found else 0)


if __name__ == "__main__":
    main()
