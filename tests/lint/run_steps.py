"""scripts/run-steps.py on a build with made-up long tests.

  run_steps.py KVD
"""
import fcntl
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
KVD = pathlib.Path(sys.argv.pop(1)).resolve()


class RunSteps(unittest.TestCase):
    def setUp(self):
        self.build = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (self.build / "bin").mkdir()
        (self.build / "bin/kvd").symlink_to(KVD)
        tests = {"first": ("one", "true"), "second": ("one", "test -e mended"), "skips": ("two", "echo skipped: no tool")}
        (self.build / "CTestTestfile.cmake").write_text("".join(
            f'add_test({name} sh -c "echo {name} >> ran; {command}")\n'
            f'set_tests_properties({name} PROPERTIES LABELS "long;part-{part}")\n' for name, (part, command) in tests.items()))

    def steps(self, *arguments):
        """The exit code, the tests that ran, and the last line."""
        (self.build / "ran").write_text("")
        done = subprocess.run([ROOT / "scripts/run-steps.py", "--build-dir", self.build, *arguments], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120, check=False)
        return done.returncode, (self.build / "ran").read_text().split(), done.stdout.splitlines()[-1]

    def test_missing_repeats_only_what_has_failed(self):
        self.assertEqual(self.steps("--status", "first"), (1, [], "not run: first"))
        self.assertEqual(self.steps("--missing", "one"), (1, ["first", "second"], "FAILED: second"))
        (self.build / "mended").touch()
        self.assertEqual(self.steps("--missing", "one"), (0, ["second"], "each step has passed"))
        (self.build / "mended").unlink()
        self.assertEqual(self.steps("one"), (1, ["first", "second"], "FAILED: second"))

    def test_skip_is_a_failure(self):
        self.assertEqual(self.steps("two"), (1, ["skips"], "FAILED: skips"))

    def test_step_of_another_process_is_left_out(self):
        self.steps("--status", "one")
        [records] = (self.build / "steps").iterdir()
        with open(records / "second.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.assertEqual(self.steps("one"), (1, ["first"], "not run: second"))

    def test_unknown_name_runs_nothing(self):
        self.assertEqual(self.steps("one", "typo")[:2], (2, []))


unittest.main()
