"""scripts/check-library-updates.py with the real apt and dpkg, on a package source and a system in a temporary directory."""
import os
import pathlib
import subprocess
import tempfile
import unittest

SCRIPT = pathlib.Path(__file__).resolve().parents[2] / "scripts/check-library-updates.py"
PACKAGES = {"libssl-dev": "Section: libdevel\nDepends: tool, libssl3 (>= 1)", "libssl3": "Section: libs",
            "libother": "Section: libs", "tool": "Section: utils"}


def records(versions, fields):
    return "".join(f"Package: {name}\n{fields}\nVersion: {version}\nMaintainer: test\nDescription: test\n"
                   f"{PACKAGES[name]}\n\n" for name, version in {**dict.fromkeys(PACKAGES, "1-9"), **versions}.items() if version)


class LibraryUpdates(unittest.TestCase):
    def check(self, code, text, sources=("source",), architecture="all", **offered):
        top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        files = {"var/lib/dpkg/status": records({}, f"Architecture: {architecture}\nStatus: install ok installed"),
                 "source/dists/test/main/binary-amd64/Packages": "",
                 "source/dists/test/main/binary-all/Packages": "",
                 f"source/dists/test/main/binary-{architecture}/Packages":
                     records(offered, f"Architecture: {architecture}\nFilename: none.deb"),
                 "sources.list": "".join(f"deb [trusted=yes] file:{top}/{source} test main\n" for source in sources),
                 "config": f'Dir::Etc "{top}";\nAPT::Architecture "amd64";\nAPT::Architectures "amd64";\n'}
        for name, content in files.items():
            (top / name).parent.mkdir(parents=True, exist_ok=True)
            (top / name).write_text(content)
        done = subprocess.run([SCRIPT, top], env={**os.environ, "APT_CONFIG": str(top / "config")}, capture_output=True,
                              text=True, check=False)
        self.assertEqual(done.returncode, code, done)
        self.assertIn(text, done.stdout + done.stderr)

    def test_rebuilds_and_updates_of_other_packages_pass(self):
        self.check(0, "2 of 2", libssl3="1-9+b1", libother="2", tool="2")

    def test_update_of_a_dependency_fails(self):
        self.check(1, "libssl3 1-9: apt's sources have 1-10", libssl3="1-10")

    def test_libraries_of_another_architecture_are_checked(self):
        self.check(0, "2 of 2", architecture="arm64")
        self.check(1, "apt's sources have 1-10", architecture="arm64", libssl3="1-10")

    def test_library_without_a_source_fails(self):
        self.check(1, "have no version", libssl3=None)

    def test_unreachable_source_fails(self):
        self.check(1, "not checked", sources=("source", "missing"))


unittest.main()
