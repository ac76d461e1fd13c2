"""The soname of libkvd changes exactly if the binary interface of the last release breaks.

Clang lists what the headers of both sides compile into a program: functions, fields, virtual functions and constants.
The bodies of inline functions are not compared.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import kvd_releases, registry, testing
from lib.bootstrap import Scratch
from lib.releases import ROOT

CLANG = "clang++-14"
GROWING = {"kvd_more_options"}  # its first field is its size
# The check must notice each of these, and name it by the last text.
PLANTED = (
    ("member.h", "bool shared = false;", "bool shared = false, planted = false;", "Member::Options"),
    ("watch.h", "virtual Status status()", "virtual void Planted();\nvirtual Status status()", "Mirror"),
    ("member.h", "static Result<int64_t> Restore(", "static Status Restore(", "Restore"),
    ("status.h", "kDataLoss = 15", "kDataLoss = 17", "kDataLoss"),
    ("c.h", "KVD_JOIN_NEW,", "KVD_JOIN_NEW, KVD_PLANTED,", "KVD_JOIN_AUTO"),
    ("c.h", "kvd_member_peer_url(const", "kvd_member_peer_url(int, const", "kvd_member_peer_url"),
    ("future.h", "std::mutex mutex;", "int planted;\nstd::mutex mutex;", "FutureState"),
)


def output(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def type_of(node):
    return node["type"].get("desugaredQualType", node["type"]["qualType"])


def value_of(node):
    return int(node["value"]) if "value" in node else value_of(node["inner"][0])


def facts_of(node, scope=""):
    """Yields (kind, name, definition)."""
    kind, inner = node.get("kind"), [child for child in node.get("inner", []) if not child.get("isImplicit")]
    name = f"{scope}::{node['name']}".lstrip(":") if "name" in node and kind != "ClassTemplateDecl" else scope
    if kind in ("FunctionDecl", "CXXMethodDecl", "CXXConstructorDecl", "CXXDestructorDecl", "CXXConversionDecl"):
        is_inline = any(child["kind"] == "CompoundStmt" for child in inner)
        if "mangledName" in node and not is_inline and not node.keys() & {"pure", "explicitlyDefaulted", "explicitlyDeleted"}:
            yield "function", node["mangledName"], type_of(node)
    elif kind in ("TypedefDecl", "TypeAliasDecl"):
        yield "type", name, type_of(node)
    elif kind == "EnumDecl":
        value = -1
        for constant in (child for child in inner if child["kind"] == "EnumConstantDecl"):
            value = value_of(constant) if "inner" in constant else value + 1
            yield "constant", f"{name}::{constant['name']}", (value, node.get("fixedUnderlyingType", {}).get("qualType"))
    elif kind in ("NamespaceDecl", "LinkageSpecDecl", "ClassTemplateDecl", "CXXRecordDecl"):
        if node.get("completeDefinition"):
            parts = [type_of(base) for base in node.get("bases", [])]
            parts += [f"{type_of(one)} {one['name']}" for one in inner if one["kind"] == "FieldDecl" or "virtual" in one]
            if name in GROWING:
                yield from (("field", name, numbered) for numbered in enumerate(parts))
            else:
                yield "layout", name, (*parts, node["definitionData"].get("canPassInRegisters", False))
        for child in inner:
            yield from facts_of(child, name)


def interface(include):
    # The filter goes by name, so the C header's unnamed enums need a pass without it.
    facts = set()
    for header, options in (("kvd.h", ["-Xclang", "-ast-dump-filter=kvd"]), ("c.h", [])):
        dump = output(CLANG, "-std=c++20", "-fsyntax-only", f"-I{include}", "-Xclang", "-ast-dump=json", *options, "-xc++", "-",
                      input=f"#include <kvd/{header}>")
        for node in map(json.loads, re.findall(r"^{$.*?^}", dump, re.MULTILINE | re.DOTALL)):
            for top in node["inner"] if node["kind"] == "TranslationUnitDecl" else [node]:
                facts.update(fact for fact in facts_of(top) if "kvd" in fact[1].lower())
    return facts


def check_planted_breaks(directory, current):
    shutil.copytree(f"{ROOT}/include", directory)
    for header, old, new, _ in PLANTED:
        path = directory / "kvd" / header
        path.write_text(path.read_text().replace(old, new))
    found = [name for _, name, _ in current - interface(directory)]
    for *_, sign in PLANTED:
        assert any(sign in name for name in found), f"a planted change of {sign} is not noticed"
    testing.step(f"{len(PLANTED)} planted breaks are noticed")


def main():
    library = registry.environment_of_tree(testing.arguments(__doc__))["KVD_LIBRARY"]
    testing.need_program(CLANG)
    version, commit = list(kvd_releases.COMMITS.items())[-1]
    current = interface(f"{ROOT}/include")
    with Scratch() as directory:
        check_planted_breaks(pathlib.Path(directory, "planted"), current)
        output("git", "archive", "-o", f"{directory}/release.tar", commit, "include", "cmake", cwd=ROOT)
        output("tar", "-xf", "release.tar", cwd=directory)
        released = interface(f"{directory}/include")
        fixed = re.search(r"set\(abi_version ([\d.]+)\)", pathlib.Path(directory, "cmake/KvdLibrary.cmake").read_text())
    exported = set(output("nm", "-D", "--defined-only", library).split())
    missing = {name for kind, name, _ in current if kind == "function"} - exported
    assert not missing, f"the headers declare functions that the library does not export: {sorted(missing)}"

    breaks = sorted(f"{kind} {name}" for kind, name, _ in released - current)
    soname = f"libkvd.so.{fixed[1] if fixed else version.rpartition('.')[0]}"
    if f"[{soname}]" in output("readelf", "-d", library):
        assert not breaks, f"these differ from {version}; undo that, or raise abi_version in cmake/KvdLibrary.cmake: {breaks}"
    else:
        assert breaks, f"programs of {version} would run, so keep the soname {soname}"
    testing.step(f"{len(breaks)} of the {len(released)} declarations of {version} have changed, and the soname agrees")


main()
