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
        tests = {"first": ("one", "true"), "second": ("one", "test -e mended"), "skips": ("two", "echo skipped: no tool"),
                 "unsure": ("three", "echo gave up: this; echo gave up: that"), "seeded": ("four", "printenv TEST_SEED > seed")}
        (self.build / "CTestTestfile.cmake").write_text("".join(
            f'add_test({name} sh -c "echo {name} >> ran; {command}")\n'
            f'set_tests_properties({name} PROPERTIES LABELS "long;part-{part}")\n' for name, (part, command) in tests.items()))

    def steps(self, *arguments):
        """The exit code, the tests that ran, and the last line."""
        (self.build / "ran").write_text("")
        done = subprocess.run([ROOT / "scripts/run-steps.py", "--build-dir", self.build, *arguments], text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120, check=False)
        self.output = done.stdout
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

    def test_checks_that_give_up_are_counted(self):
        self.assertEqual(self.steps("three"), (0, ["unsure"], "each step has passed"))
        self.steps("--status", "three")
        self.assertIn("checks that gave up in unsure: 2", self.output)

    def test_seeds_repeat_within_a_version_and_differ_between_versions(self):
        (self.build / "bin/kvd-sim").symlink_to("/bin/echo")
        kvd, seeds = self.build / "bin/kvd", []
        for version in ("1.0.0", "1.0.0", "1.0.1"):
            kvd.unlink()
            kvd.write_text(f"#!/bin/sh\necho kvd Version: {version}\n")
            kvd.chmod(0o755)
            self.steps("seeds_sickness", "seeded")
            seeds.append((self.build / "steps" / version / "seeds_sickness.log").read_text().split()[0])
            self.assertEqual(seeds[-1], f"--seed={int((self.build / 'seed').read_text())}00000")
        self.assertTrue(seeds[0] == seeds[1] != seeds[2], seeds)

    def test_step_of_another_process_is_left_out(self):
        self.steps("two")
        [records] = (self.build / "steps").iterdir()
        with open(records / "second.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.assertEqual(self.steps("one"), (1, ["first"], "not run: second"))

    def test_table_carries_the_results_to_a_clone_without_a_build(self):
        table = self.build / "table.md"
        self.steps(f"--table={table}", "one")
        (self.build / "bin/kvd").unlink()
        self.assertEqual(self.steps(f"--table={table}", "--status", "one"), (1, [], "FAILED: second"))
        self.assertEqual(self.steps(f"--table={table}", "--status", "first"), (0, [], "each step has passed"))
        self.assertEqual(self.steps(f"--table={table}", "--status", "dist"), (1, [], "not run: dist"))

        text = table.read_text()
        commit = next(line for line in text.splitlines() if "| first |" in line).split("|")[6].strip()
        for other, says in (("4afb066", "ran before the last change of the product"), ("0000000", "ran on an unknown product")):
            table.write_text(text.replace(commit, other))
            self.steps(f"--table={table}", "--status", "first")
            self.assertIn(f"{says}: first", self.output)
        table.write_text(text.replace("# Steps of the release ", "# Steps of the release 0"))
        self.assertEqual(self.steps(f"--table={table}", "--status", "first"), (1, [], "not run: first"))
        table.write_text(text + "=======\n")
        self.assertIn("no result: =======", self.steps(f"--table={table}", "--status")[2])

    def test_reason_stays_with_a_step_until_it_runs(self):
        self.steps("one")
        self.assertEqual(self.steps("--why", "it needs\na tool", "one"), (1, [], "FAILED: second (it needs a tool)"))
        self.steps("three")
        self.assertEqual(self.steps("--status", "one"), (1, [], "FAILED: second (it needs a tool)"))
        [table] = self.build.glob("steps/*/steps.md")
        self.assertEqual(table.read_text().count("it needs a tool"), 1)
        for wrong in (["a | b", "one"], ["no names"]):
            self.assertEqual(self.steps("--why", *wrong)[:2], (2, []))
        self.assertEqual(self.steps("second"), (1, ["second"], "FAILED: second"))

    def test_unknown_name_runs_nothing(self):
        self.assertEqual(self.steps("one", "typo")[:2], (2, []))


unittest.main()
