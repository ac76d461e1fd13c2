"""The project's own CMake files on a machine that changes: an updated header, and a compiler of another environment."""
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]


class SystemUpdate(unittest.TestCase):
    def setUp(self):
        self.top = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.environment = {"PATH": "/usr/bin:/bin"}

    def run_here(self, *command):
        done = subprocess.run(command, cwd=self.top, env=self.environment, capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout + done.stderr

    def test_changed_header_with_an_old_time_is_compiled_again(self):
        header = self.top / "include/errno.h"
        header.parent.mkdir()
        header.write_text("#include_next <errno.h>\n")
        self.environment["CPLUS_INCLUDE_PATH"] = str(header.parent)
        self.run_here("cmake", "-S", ROOT, "-B", "build", "-G", "Ninja", "-DKVD_BUILD_TESTS=OFF")

        def compiles():
            return "Building CXX" in self.run_here("ninja", "-C", "build", "kvd_headers_std")

        self.assertTrue(compiles())
        (header.parent / "of_a_further_package.h").touch()
        self.assertFalse(compiles())
        header.write_text("#include_next <errno.h>\n#define UPDATED\n")
        os.utime(header, (1, 1))
        self.assertTrue(compiles())
        self.assertFalse(compiles())

    def test_compiler_of_an_environment_stays_the_default(self):
        (self.top / "c++").symlink_to(shutil.which("g++"))
        (self.top / "CMakeLists.txt").write_text(
            f'cmake_minimum_required(VERSION 3.25)\ninclude("{ROOT}/cmake/KvdMissing.cmake")\nkvd_choose_compiler()\n'
            'project(trial CXX)\nmessage("chosen: ${CMAKE_CXX_COMPILER}")\n')
        self.environment["PATH"] = f"{self.top}:/usr/bin:/bin"
        self.assertIn(f"chosen: {self.top}/c++", self.run_here("cmake", "-B", "build", "-G", "Ninja"))


unittest.main()
