"""The verdicts of scripts/run-released-tests.py on made-up tests and lists."""
import contextlib
import importlib.util
import io
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.dont_write_bytecode = True
specification = importlib.util.spec_from_file_location("runner", ROOT / "scripts/run-released-tests.py")
runner = importlib.util.module_from_spec(specification)
specification.loader.exec_module(runner)

SCRIPT = """import contextlib, sys
for word in sys.argv[1:]:
    assert word not in (
        "old", "other"), word
    with contextlib.nullcontext():
        assert word != "block", word
    assert word != "late", word

def scene():
    assert "scene" not in sys.argv, "in the scene"
scene()
assert "last" not in sys.argv
"""
CASES = """<testsuites><testcase classname="A" name="B" result="completed">
<failure message="/tree/a_test.cc:7&#10;Expected one"/><failure message="/tree/a_test.cc:9&#10;Expected two"/>
</testcase></testsuites>"""


class ReleasedTests(unittest.TestCase):
    def verdict(self, commands, *lines):
        """What is printed if the run fails, and otherwise None. The first check has line 2 of the list."""
        tree = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (tree / "t.py").write_text(SCRIPT)
        (tree / "cases.xml").write_text(CASES)
        (tree / "list").write_text("wrong: a reason\n" + "".join(f"  {line}\n" for line in lines))
        (tree / "CTestTestfile.cmake").write_text("".join(
            f'add_test({name} sh -c "{command.replace("t.py", sys.executable + " t.py")}")\n'
            for name, command in commands.items()))
        entries = runner.read_list(tree / "list")
        runner.mark_statements(tree, entries)
        subprocess.run([ROOT / "scripts/run-tests.sh", tree], capture_output=True, timeout=60, check=False,
                       env={**os.environ, "PYTHONPATH": str(runner.LISTS), "PYTHONDONTWRITEBYTECODE": "1", "RESULTS": "results"})
        with contextlib.redirect_stdout(io.StringIO()) as printed:
            passed = runner.summarize(tree / "results", entries, list(commands), True)
        return None if passed else printed.getvalue()

    def test_listed_statements_are_excused(self):
        self.assertIsNone(self.verdict({"a": "t.py old block", "b": "t.py fine"}, "a t.py:3 old", "a t.py:5 block"))

    def test_listed_statement_hides_no_other_failure(self):
        for words in ("old late", "old other"):
            self.assertIn("FAULT: a", self.verdict({"a": f"t.py {words}"}, "a t.py:3 old"))
        printed = self.verdict({"a": "t.py old", "b": "t.py old"}, "a t.py:3 old")
        self.assertTrue("FAULT: b" in printed and "FAULT: a" not in printed, printed)

    def test_listed_function_ends_early(self):
        self.assertIsNone(self.verdict({"a": "t.py scene"}, "a t.py:9 in the scene"))
        self.assertIn("FAULT: a", self.verdict({"a": "t.py scene last"}, "a t.py:9 in the scene"))

    def test_needless_entries_are_reported(self):
        self.assertIn("line 2, but passes", self.verdict({"a": "t.py fine"}, "a t.py:3 old"))
        self.assertIn("no such test: typo", self.verdict({"a": "true"}, "typo - old"))

    def test_skip_is_no_pass(self):
        self.assertIn("no tool", self.verdict({"a": "echo skipped: no tool"}))

    def test_whole_test_needs_its_output(self):
        self.assertIsNone(self.verdict({"a": "echo soname; false"}, "a - soname"))
        self.assertIn("FAULT: a", self.verdict({"a": "echo crash; false"}, "a - soname"))

    def test_each_failure_of_googletest_must_be_listed(self):
        commands = {"a": "mkdir results/gtest; cp cases.xml results/gtest/a.xml; false"}
        self.assertIsNone(self.verdict(commands, "a a_test.cc:7 one", "a a_test.cc:9 two"))
        self.assertIn("FAULT: a", self.verdict(commands, "a a_test.cc:7 one"))

    def test_a_listed_version_is_judged_by_the_release_before(self):
        releases = runner.kvd_releases
        versions = list(dict.fromkeys([*releases.COMMITS, releases.version_of(ROOT)]))
        self.assertEqual(releases.previous(), versions[-2])

    def test_wrong_lists_are_refused(self):
        for line in ("a t.py:2 a loop", "a t.py:4 within a statement", "a t.py no line"):
            with self.assertRaises(SystemExit):
                self.verdict({"a": "true"}, line)


unittest.main()
