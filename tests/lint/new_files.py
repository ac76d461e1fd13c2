"""scripts/new-files.py selects the files for the linters. Each test has a git repository of its own."""
import os
import pathlib
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts/new-files.py"
ENVIRONMENT = {"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1"}
OLD_TEXT = "".join(f"int old{i};\n" for i in range(100))


class NewFiles(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.git("init")
        self.write({"old.cc": OLD_TEXT, ".gitignore": "/build/\n"})
        self.commit()
        self.base = self.git("rev-parse", "HEAD").strip()

    def git(self, *arguments):
        return subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments], cwd=self.top,
                              env=ENVIRONMENT, capture_output=True, text=True, check=True).stdout

    def write(self, files):
        for name, text in files.items():
            (self.top / name).parent.mkdir(parents=True, exist_ok=True)
            (self.top / name).write_text(text)

    def commit(self):
        self.git("add", "--all")
        self.git("commit", "--message=change")

    def listed(self, language="c++", folder=".", flags=()):
        return subprocess.run([SCRIPT, language, "--base", self.base, *flags], cwd=self.top / folder, env=ENVIRONMENT,
                              capture_output=True, text=True, check=True).stdout.splitlines()

    def test_committed_staged_and_untracked_files_are_new(self):
        self.write({"tests/committed.cc": "a", "deleted.cc": "b", "old.cc": "changed"})
        self.commit()
        self.write({"staged.h": "c", "with späce.cc": "d", "build/ignored.cc": "e"})
        self.git("add", "staged.h")
        (self.top / "deleted.cc").unlink()
        status = self.git("status", "--short")
        self.assertEqual(self.listed(), ["staged.h", "tests/committed.cc", "with späce.cc"])
        self.assertEqual(self.git("status", "--short"), status)

    def test_moved_file_stays_old_through_later_changes(self):
        (self.top / "old.cc").rename(self.top / "moved.cc")
        self.assertEqual(self.listed(), [])
        self.commit()
        self.write({"moved.cc": "int rewritten;\n"})
        self.commit()
        (self.top / "moved.cc").rename(self.top / "again.cc")
        self.assertEqual(self.listed(), [])

    def test_copy_of_an_old_file_and_moved_new_file_are_new(self):
        self.write({"copy.cc": OLD_TEXT, "new.cc": "int fresh;\n"})
        self.commit()
        self.git("mv", "new.cc", "renamed.cc")
        self.commit()
        self.assertEqual(self.listed(), ["copy.cc", "renamed.cc"])

    def test_script_without_extension_is_known_by_its_first_line(self):
        self.write({"run": "#!/usr/bin/env bash\n", "postinst": "#!/bin/sh -e\n", "lib.sh": "", "tool": "#!/usr/bin/python3\n",
                    "module.py": "", "notes": "bash and python\n"})
        self.assertEqual(self.listed("shell"), ["lib.sh", "postinst", "run"])
        self.assertEqual(self.listed("python"), ["module.py", "tool"])

    def test_changed_since_leaves_out_unchanged_and_old_files(self):
        self.write({"same.cc": "a", "committed.cc": "b", "edited.cc": "c"})
        self.commit()
        self.write({"committed.cc": "d", "old.cc": "e"})
        self.commit()
        self.write({"edited.cc": "f", "untracked.cc": "g"})
        self.assertEqual(self.listed(flags=["--changed-since=HEAD^"]), ["committed.cc", "edited.cc", "untracked.cc"])

    def test_javascript_and_go_are_listed(self):
        self.write({"page.js": "a", "package.json": "b", "writers.go": "c"})
        self.assertEqual((self.listed("javascript"), self.listed("go")), (["page.js"], ["writers.go"]))

    def test_shallow_clone_is_an_error(self):
        self.write({"new.cc": "a"})
        self.commit()
        self.git("clone", "--depth=1", self.top.as_uri(), "build")
        with self.assertRaises(subprocess.CalledProcessError) as caught:
            self.listed(folder="build")
        self.assertIn("git fetch --unshallow", caught.exception.stderr)


unittest.main()
