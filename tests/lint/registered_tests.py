"""No test is left out of the build: CMake compiles each unit test file, and ctest runs each conformance script.

The tests that scripts/covered_steps.py names exist too.

  registered_tests.py SOURCE_DIR BUILD_DIR
"""
import json
import pathlib
import re
import runpy
import sys

source, build = map(pathlib.Path, sys.argv[1:])
compiled = {entry["file"] for entry in json.loads((build / "compile_commands.json").read_text())}
for group in [path for path in compiled if "/Unity/" in path]:
    compiled.update(re.findall(r'#include "(.*)"', pathlib.Path(group).read_text()))
registered = (build / "tests/conformance/CTestTestfile.cmake").read_text()

unit_tests = list(source.glob("tests/unit/**/*_test.cc"))
# `make proof` runs proof.py, which writes docs/compatibility.md. etcd_suite.py runs a part of it by hand.
scripts = [path for path in source.glob("tests/conformance/*/*.py")
           if "testing.arguments(" in path.read_text() and path.name not in ("proof.py", "etcd_suite.py")
           and path.parent.name != "lib"]
assert unit_tests and scripts, f"there are no tests in {source}"
missing = [path for path in unit_tests if str(path) not in compiled] + [path for path in scripts if str(path) not in registered]
for path in missing:
    print(f"no CMakeLists.txt registers {path.relative_to(source)}")

all_tests = "".join(path.read_text() for path in build.glob("tests/**/CTestTestfile.cmake"))
covered_by = runpy.run_path(str(source / "scripts/covered_steps.py"))["COVERED_BY"]
unknown = [name for name in (*covered_by, *covered_by.values())
           if re.match("conformance_|drill_|sim_", name) and not re.search(rf"add_test\(\W*{re.escape(name)}[] ]", all_tests)]
for name in unknown:
    print(f"scripts/covered_steps.py names {name}, which is no test")
sys.exit(1 if missing or unknown else 0)
