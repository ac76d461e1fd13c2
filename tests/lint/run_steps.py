"""scripts/run-steps.py in a made-up repository, whose tests and commands only note that they ran."""
import fcntl
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

SCRIPTS = pathlib.Path(__file__).resolve().parents[2] / "scripts"
PASSED, NOT_PASSED = "the gate has passed on this product", "the gate has NOT passed on this product"
# The part and the command of each test.
TESTS = {"first": ("one", "true"), "second": ("one", "test -e mended"), "skips": ("two", "echo skipped: no tool"),
         "unsure": ("three", "echo gave up: this; echo gave up: that"), "seeded": ("four", "printenv TEST_SEED > seed"),
         "drilled": ("gate", "touch during; sh during"), "installed": ("first-run", "printenv KVD_DIST_READY"),
         "repaired": ("repair", "true"), "quick": (None, "true")}
GATE = ["build", "quick", "seeds", "stories", "drilled", "robustness", "dist", "installed", "asan-ubsan"]


class Repository(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "checkout"
        self.build, self.table = self.root / "build/release", self.root / "tests/release-steps.md"
        self.write("CMakeLists.txt", "project(kvd VERSION 1.0.0 LANGUAGES CXX)\n")
        self.write(".gitignore", "/build/\n__pycache__/\n")
        self.write("src/wal/log.cc", "")
        self.write("Makefile", ".PHONY: build etcd dist\nbuild:\n\tmkdir -p build/release; cp -r tests/built/* build/release\n"
                               "\techo build >> build/release/ran; test ! -e build/broken\n"
                               "dist:\n\techo dist >> build/release/ran\n")
        self.write("scripts/install-deps.sh", "#!/bin/sh\n")
        self.write("scripts/dist-profile.py", '#!/bin/sh\n[ "$1" = renew ] || exec test ! -e build/outdated\n'
                                              "echo renewed | tee cmake/kvd.proftext.xz >> build/release/ran\n")
        self.write("scripts/run-sanitizers.sh", '#!/bin/sh\necho "$1" >> build/release/ran\n')
        self.write("tests/conformance/compatibility/proof.py", "print('robustness', file=open('build/release/ran', 'a'))\n")
        self.write("tests/built/bin/kvd", "")
        self.write("tests/built/bin/kvd-sim", '#!/bin/sh\necho "$@"; echo seeds >> build/release/ran\n')
        self.write("tests/built/bin/kvd-stories", "#!/bin/sh\necho stories >> build/release/ran\n")
        self.write("tests/built/CTestTestfile.cmake", "".join(
            f'add_test({name} sh -c "echo {name} >> ran; {command}")\n'
            + (f'set_tests_properties({name} PROPERTIES RUN_SERIAL TRUE LABELS "long;part-{part}")\n' if part else "")
            for name, (part, command) in TESTS.items()))
        self.write(".ci/allowed-skips.txt", "")
        for name in ("run-steps.py", "step_table.py", "product.py", "run-tests.sh", "check-skips.py"):
            shutil.copy(SCRIPTS / name, self.root / "scripts")
        self.write("scripts/covered_steps.py", 'COVERED_BY = {"spare": "left"}\n')
        self.write("cmake/tsan.supp", "")
        shutil.copytree(self.root / "tests/built", self.build)
        self.git("init")
        self.commit()

    def write(self, name, text):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)
        (self.root / name).chmod(0o755)

    def git(self, *words):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *words], cwd=self.root, check=True,
                       capture_output=True, env={"PATH": os.environ["PATH"]})

    def commit(self, *flags):
        self.git("add", ".")
        self.git("commit", "-m", "change", *flags)

    def clone(self):
        """Goes on in a clone without the history."""
        self.git("clone", "--depth=1", f"file://{self.root}", "../clone")
        self.root = self.root.with_name("clone")
        self.build = self.root / "build/release"

    def release(self, version):
        self.write("CMakeLists.txt", f"project(kvd VERSION {version} LANGUAGES CXX)\n")
        self.commit()

    def steps(self, *arguments):
        """The exit code, the tests that ran, and the last line."""
        ran = self.build / "ran"
        ran.unlink(missing_ok=True)
        done = subprocess.run([self.root / "scripts/run-steps.py", *arguments], text=True, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=120, check=False, env={"PATH": os.environ["PATH"]})
        self.output = done.stdout
        return done.returncode, list(dict.fromkeys(ran.read_text().split())) if ran.exists() else [], done.stdout.splitlines()[-1]


class Gate(Repository):
    def test_verdict_reaches_a_clone_without_the_commits(self):
        shutil.rmtree(self.root / "build")
        self.assertEqual(self.steps("--status"), (1, [], NOT_PASSED))
        self.write("src/uncommitted.cc", "")
        self.assertEqual(self.steps("--gate"), (0, GATE, PASSED))
        self.assertEqual(self.steps("--gate"), (0, [], PASSED))
        self.write("deploy/README.md", "a page")
        self.write("tests/other.py", "a test")
        self.commit("--amend")
        self.clone()
        self.assertEqual(self.steps("--status", "gate"), (0, [], PASSED))
        self.assertEqual(self.steps("--status"), (1, [], PASSED))
        self.assertIn("not run: first", self.output)

    def test_each_change_of_the_product_voids_it(self):
        self.steps("--gate")
        self.commit()
        log = self.root / "src/wal/log.cc"
        for change in (lambda: log.write_text("changed"), log.unlink, lambda: log.chmod(0o644),
                       lambda: log.rename(log.with_name("moved.cc")), lambda: self.write("tools/untracked.cc", ""),
                       lambda: self.write("scripts/debian/kvd.postinst", ""), lambda: self.write("Dockerfile", "")):
            change()
            self.assertEqual(self.steps("--status", "gate"), (1, [], NOT_PASSED))
            self.git("reset", "--hard")
            self.git("clean", "-fd")
        self.assertEqual(self.steps("--status", "gate"), (0, [], PASSED))
        log.write_text("changed")
        self.commit()
        self.assertEqual(self.steps("--status"), (1, [], NOT_PASSED))
        self.assertIn("passed on another product: short", self.output)
        self.assertEqual(self.steps("--gate"), (0, GATE, PASSED))

    def test_pass_on_sources_that_are_not_handed_over_does_not_count(self):
        self.write("src/wal/log.cc", "a fix")
        self.steps("--gate")
        self.git("add", self.table)
        self.git("commit", "-m", "only the table")
        self.clone()
        self.assertEqual(self.steps("--status", "gate"), (1, [], NOT_PASSED))

    def test_it_builds_and_goes_on_after_a_failure_or_an_interruption(self):
        self.write("build/release/during", "false")
        self.assertEqual(self.steps("--gate"), (1, GATE, NOT_PASSED))
        self.write("build/release/during", "true")
        self.assertEqual(self.steps("--gate"), (0, ["build", "drilled"], PASSED))
        self.table.write_text(self.table.read_text().replace("| robustness | passed |", "| robustness | unfinished |"))
        self.assertEqual(self.steps("--status")[2], NOT_PASSED)
        self.assertEqual(self.steps("--gate"), (0, ["build", "robustness"], PASSED))

    def test_change_during_a_step_leaves_it_without_a_result(self):
        self.write("build/release/during", "echo changed > ../../src/wal/log.cc")
        self.assertEqual(self.steps("--gate"), (1, GATE[:5], "the product has changed during this run, so drilled has no result"))
        self.git("checkout", "src")
        self.steps("--status")
        self.assertIn("unfinished: drilled", self.output)

    def test_new_profile_is_part_of_the_product_that_it_tests(self):
        self.write("build/outdated", "")
        self.assertEqual(self.steps("--gate"), (1, [step for step in GATE if step != "installed"], NOT_PASSED))
        (self.root / "build/outdated").unlink()
        self.assertEqual(self.steps("--missing", "gate", "profile"), (0, ["renewed", *GATE], PASSED))
        self.assertEqual(self.steps("--missing", "gate", "profile"), (0, [], PASSED))
        self.assertNotIn("-dirty |", self.table.read_text())

    def test_no_step_runs_on_the_programs_of_an_earlier_build(self):
        self.write("build/broken", "")
        for arguments in (["--gate"], ["short"]):
            self.assertEqual(self.steps(*arguments), (1, ["build"], "the build has failed"))


class RunSteps(Repository):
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
        seeds = []
        for version in ("1.0.1", "1.0.1", "1.0.2"):
            self.write("src/wal/log.cc", f"{len(seeds)}")
            self.release(version)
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
        self.steps("one")
        shutil.rmtree(self.build)
        self.assertEqual(self.steps("--status", "one"), (1, [], "FAILED: second"))
        self.assertEqual(self.steps("--status", "first"), (0, [], "each step has passed"))
        self.assertEqual(self.steps("--status", "dist"), (1, [], "not run: dist"))
        self.assertEqual(self.steps("second")[:2], (2, []))
        self.write("src/wal/log.cc", "changed")
        self.assertEqual(self.steps("--status", "first"), (0, [], "each step has passed"))
        self.assertIn("ran before the last change of the product: first", self.output)
        self.table.write_text(self.table.read_text() + "=======\n")
        self.assertIn("no result: =======", self.steps("--status")[2])

    def test_next_release_repeats_a_step_if_its_subject_has_changed(self):
        self.steps("first", "repair")
        self.write("src/client/other.cc", "")
        self.release("1.0.1")
        self.assertEqual(self.steps("--missing", "first", "repair"), (0, ["first"], "each step has passed"))
        self.assertIn("what they test is unchanged: repaired", self.output)
        self.write("src/wal/log.cc", "changed")
        self.assertEqual(self.steps("--missing", "first", "repair"), (0, ["repaired"], "each step has passed"))

    def test_reason_stays_with_a_step_until_it_runs(self):
        self.steps("one")
        self.assertEqual(self.steps("--why", "it needs\na tool", "one"), (1, [], "FAILED: second (it needs a tool)"))
        self.steps("three")
        self.assertEqual(self.steps("--status", "one"), (1, [], "FAILED: second (it needs a tool)"))
        self.assertEqual(self.table.read_text().count("it needs a tool"), 1)
        for wrong in (["a | b", "one"], ["no names"]):
            self.assertEqual(self.steps("--why", *wrong)[:2], (2, []))
        self.assertEqual(self.steps("second"), (1, ["second"], "FAILED: second"))

    def test_tests_that_can_share_the_machine_are_one_step(self):
        with open(self.build / "CTestTestfile.cmake", "a") as file:
            for name, other in ("left", "right"), ("right", "left"):
                meet = f"echo {name} >> ran; timeout 60 sh -c 'until grep -q {other} ran; do sleep 0.1; done'"
                print(f'add_test({name} sh -c "{meet}")', file=file)
                print(f'set_tests_properties({name} PROPERTIES LABELS "long;part-both")', file=file)
        code, ran, _ = self.steps("both")
        self.assertEqual((code, sorted(ran)), (0, ["left", "right"]))
        self.assertEqual(self.table.read_text().count("| both |"), 1)

    def test_release_leaves_out_a_covered_test_unless_it_has_failed(self):
        with open(self.build / "CTestTestfile.cmake", "a") as file:
            for name, command in ("left", "true"), ("spare", "test -e mended"):
                print(f'add_test({name} sh -c "echo {name} >> ran; {command}")', file=file)
                print(f'set_tests_properties({name} PROPERTIES LABELS "long;part-some")', file=file)
        self.assertEqual(self.steps("--missing", "some"), (0, ["left"], "each step has passed"))
        self.steps("--status")
        self.assertNotIn("spare", self.output)
        self.assertEqual(self.steps("some"), (1, ["left", "spare"], "FAILED: spare"))
        self.assertEqual(self.steps("--status", "some"), (1, [], "FAILED: spare"))
        (self.build / "mended").touch()
        self.assertEqual(self.steps("--missing", "some"), (0, ["spare"], "each step has passed"))

    def test_unknown_name_runs_nothing(self):
        self.assertEqual(self.steps("one", "typo")[:2], (2, []))


unittest.main()
