"""With CI=true, scripts/run-tests.sh fails for each kind of skip. It runs the real ctest on planted tests.

  skip_check.py SKIPPING_CASES_PROGRAM
"""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
GTEST = sys.argv.pop(1)


def script(code):
    return f'{sys.executable} -B -c "import sys; sys.path.append(\'{ROOT}/tests/conformance\'); from lib import testing; {code}"'


class SkipCheck(unittest.TestCase):
    def setUp(self):
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "release"
        self.build.mkdir()

    def run_tests(self, command, *arguments, properties="SKIP_RETURN_CODE 77", ci="true"):
        (self.build / "CTestTestfile.cmake").write_text(
            f"add_test(passing true)\nadd_test(planted {command})\nset_tests_properties(planted PROPERTIES {properties})\n")
        return subprocess.run([ROOT / "scripts/run-tests.sh", self.build, *arguments], env={**os.environ, "CI": ci},
                              capture_output=True, text=True, check=False)

    def assert_refused(self, result, *skips):
        prefix = "skip that is not allowed: "
        self.assertEqual([line.removeprefix(prefix) for line in result.stdout.splitlines() if line.startswith(prefix)],
                         list(skips), result)
        self.assertEqual(result.returncode, 1, result)

    def check_with(self, allowed):
        (self.build / "allowed").write_text(allowed)
        return subprocess.run([ROOT / "scripts/check-skips.py", self.build / "results", "--allowed", self.build / "allowed"],
                              capture_output=True, text=True, check=False)

    def test_run_without_a_skip_passes(self):
        result = self.run_tests(f"{GTEST} --gtest_filter=*Runs")
        self.assertEqual(result.returncode, 0, result)
        self.assertRegex((self.build / "results/summary.txt").read_text(), "^100% tests passed, 0 tests failed out of 2")

    def test_failed_test_fails(self):
        self.assert_refused(self.run_tests("false"))

    def test_run_without_tests_fails(self):
        self.assert_refused(self.run_tests("true", "-R", "nothing"))

    def test_missing_program_of_kvd_fails_outside_ci_too(self):
        result = self.run_tests(script("testing.arguments('')") + " --bin-dir missing", ci="")
        self.assertIn("there is no missing/kvd", result.stdout)
        self.assert_refused(result)

    def test_skipped_script_fails(self):
        self.assert_refused(self.run_tests(script("testing.need_program('no-tool')")), "planted: there is no no-tool")

    def test_skip_without_a_reason_fails(self):
        self.assert_refused(self.run_tests(script("sys.exit(77)")), "planted: ctest reports notrun")

    def test_disabled_test_fails(self):
        self.assert_refused(self.run_tests("true", properties="DISABLED TRUE"), "planted: ctest reports disabled")

    def test_skipped_part_within_long_output_fails(self):
        code = "print('x' * 500000); testing.skip_part('no tool'); print('x' * 500000)"
        self.assert_refused(self.run_tests(script(code)), "planted: no tool")

    def test_skipped_and_disabled_cases_fail(self):
        self.assert_refused(self.run_tests(f"{GTEST} --gtest_brief=1"),
                            "skipping_cases: Planted.Skips", "skipping_cases: Planted.DISABLED_Disabled")

    def test_program_without_cases_fails(self):
        self.assert_refused(self.run_tests(f"{GTEST} --gtest_filter=nothing"), "skipping_cases: the program has no test")

    def test_outside_ci_a_skip_is_only_listed(self):
        result = self.run_tests(script("testing.skip('no tool')"), ci="")
        self.assertIn("skip: planted: no tool", result.stdout)
        self.assertEqual(result.returncode, 0, result)

    def test_list_allows_exactly_the_skip_that_it_names(self):
        self.run_tests(script("testing.skip('no tool')"))
        self.assertEqual(self.check_with("release | planted | no tool | a reason").returncode, 0)
        for line in ("tsan | planted | no tool", "release | other | no tool", "release | planted | no"):
            self.assert_refused(self.check_with(f"{line} | a reason"), "planted: no tool")
        self.assertIn("expected BUILD | TEST | WHAT | REASON", self.check_with("release | planted | no tool |").stderr)


unittest.main()
