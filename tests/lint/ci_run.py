"""The real .ci/run, Makefile and ctest on a project of planted tests. The other scripts of CI do nothing."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
REAL = (".ci/run", ".ci/allowed-skips.txt", "Makefile", "CMakePresets.json", "cmake/KvdSchedule.cmake", "cmake/tsan.supp",
        "scripts/run-tests.sh", "scripts/check-skips.py", "scripts/summarize-tests.py")
PROJECT = """
cmake_minimum_required(VERSION 3.25)
project(planted NONE)
enable_testing()
include(cmake/KvdSchedule.cmake)
foreach(target kvd kvctl kvutl)
  add_custom_target(${target})
endforeach()
function(plant name)
  add_test(NAME ${name} COMMAND sh -c "echo ${name} >> ran; eval \\"$PLANTED_${name}\\"" WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_property(TEST ${name} PROPERTY LABELS ${ARGN})
endfunction()
plant(unlabelled)
plant(first unit)
plant(slow unit)
kvd_core_tests("" first slow)
kvd_long_tests(some "" slow)
"""


class CiRun(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        for path in REAL:
            (self.top / path).parent.mkdir(exist_ok=True)
            shutil.copy(ROOT / path, self.top / path)
        for name in set(os.listdir(ROOT / "scripts")) - set(os.listdir(self.top / "scripts")):
            (self.top / "scripts" / name).write_text("#!/bin/sh\n")
            (self.top / "scripts" / name).chmod(0o755)
        (self.top / "CMakeLists.txt").write_text(PROJECT)

    def ci(self, code, **commands):
        """What follows the time of the last stage."""
        environment = {"PATH": os.environ["PATH"], **{f"PLANTED_{name}": text for name, text in commands.items()}}
        done = subprocess.run(["bash", self.top / ".ci/run"], env=environment, capture_output=True, errors="replace", check=False)
        self.assertEqual(done.returncode, code, done.stdout[-3000:] + done.stderr)
        return done.stdout.rpartition("=== tidy ")[2].partition("\n")[2]

    def test_each_short_test_runs_once(self):
        self.assertRegex(self.ci(0), r"^\n100% tests passed, 0 tests failed out of 2\n\nTotal Test time .*\n$")
        self.assertEqual((self.top / "ran").read_text().split(), ["first", "unlabelled"])

    def test_failed_tests_end_the_log(self):
        end = self.ci(1, first="echo 100% tests passed, 0 tests failed out of 9; seq 100000; false",
                      unlabelled=r"printf '%0400d\377\033\n' 0; false")
        self.assertIn("first, which failed in build/release\n" + "".join(f"{i}\n" for i in range(99976, 100001)), end)
        self.assertIn(f"\n{'0' * 300}\n\n0% tests passed, 2 tests failed out of 2\n", end)
        self.assertRegex(end, r"FAILED:\n.* first \(Failed\).*\n.* unlabelled \(Failed\).*\n$")

    def test_stage_that_fails_before_its_tests_gives_no_summary(self):
        self.assertIn("skip that is not allowed: first: no tool", self.ci(1, first="echo skipped: no tool"))
        self.assertRegex(self.ci(1, first="rm scripts/build-etcd.sh"), "^no summary.*results-extra\n$")


unittest.main()
