#!/usr/bin/python3
"""Exits with 1 if Debian has an update for a library that `make dist` can link: the build's -dev packages, and the libraries
that they depend on. It also checks the systems of scripts/cross.sh. It needs no root, and installs nothing."""
import argparse
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[1]


def output(*command: str) -> str:
    done = subprocess.run(command, stdout=subprocess.PIPE, encoding="utf-8", check=False)
    if done.returncode != 0:
        sys.exit(f"check-library-updates: {command[0]} has failed, so the libraries are not checked")
    return done.stdout


def installed_libraries(system: pathlib.Path) -> dict[str, str]:
    """The version of each package."""
    table = output("dpkg-query", f"--admindir={system / 'var/lib/dpkg'}", "--show",
                   "--showformat=${db:Status-Status}\t${Section}\t${Package}\t${Version}\t${Depends}\n")
    versions, needs = {}, {}
    for status, section, name, version, depends in (line.split("\t") for line in table.splitlines()):
        if status == "installed" and section in ("libs", "libdevel"):
            versions[name] = version
            needs[name] = set(re.findall(r"(?:^|[,|] )([\w.+-]+)", depends))
    named = output(str(ROOT / "scripts/install-deps.sh"), "names", "quick").split()
    reached = {name for name in versions if name in named or name.startswith("libstdc++")}
    if not reached:
        sys.exit(f"check-library-updates: {system} has no library of the build; run scripts/install-deps.sh dist")
    while more := {needed for name in reached for needed in needs[name] if needed in versions} - reached:
        reached |= more
    return {name: versions[name] for name in sorted(reached)}


def architectures_of(system: pathlib.Path) -> set[str]:
    return set(output("dpkg-query", f"--admindir={system / 'var/lib/dpkg'}", "--show", "--showformat=${Architecture}\n").split())


def offered_versions(names: set[str], architectures: set[str]) -> dict[str, str]:
    with tempfile.TemporaryDirectory() as lists:
        # Without dpkg's status, because apt would offer the installed version of a package that no source has.
        options = [f"-oDir::State::lists={lists}", "-oDir::State::status=/dev/null", f"-oDir::Cache={lists}"]
        # Some libraries exist only for the target of a cross compiler.
        options.append(f"-oAPT::Architectures={','.join(sorted(architectures - {'all'}))}")
        pathlib.Path(lists).chmod(0o755)  # apt downloads as a user of its own
        output("apt-get", *options, "update", "--error-on=any")
        records = output("apt-cache", *options, "show", "--no-all-versions", *names)
    return dict(re.findall(r"^Package: (\S+)\n(?:.+\n)*?Version: (\S+)", records, re.MULTILINE))


def is_current(installed: str, offered: str) -> bool:
    # "+b1" marks a rebuild of the same source, and differs between architectures.
    source_version = re.sub(r"\+b\d+$", "", offered)
    return subprocess.run(["dpkg", "--compare-versions", installed, "ge", source_version], check=False).returncode == 0


def main() -> None:
    host = pathlib.Path("/")
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("systems", nargs="*", type=pathlib.Path, metavar="ROOT_DIR",
                        default=[host, *(mark.parent for mark in ROOT.glob("build/cross/*/installed"))])
    systems = {system: installed_libraries(system) for system in parser.parse_args().systems}
    offered = offered_versions({name for libraries in systems.values() for name in libraries},
                               {architecture for system in systems for architecture in architectures_of(system)})
    failed = False
    for system, libraries in systems.items():
        outdated = [name for name in libraries if name not in offered or not is_current(libraries[name], offered[name])]
        print(f"{system}: {len(libraries) - len(outdated)} of {len(libraries)} libraries are up to date")
        for name in outdated:
            print(f"  {name} {libraries[name]}: apt's sources have {offered.get(name, 'no version')}")
        if outdated:
            failed = True
            print(f"Run as root: apt-get update && apt-get install --only-upgrade {' '.join(outdated)}" if system == host else
                  f"Delete {system / 'installed'}, so that `make dist` installs that system again.")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
