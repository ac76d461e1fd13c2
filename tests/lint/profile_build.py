"""cmake/KvdProfile.cmake and scripts/dist-profile.py with the real compiler, on a program of a few lines."""
import pathlib
import shutil
import signal
import subprocess
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROJECT = """cmake_minimum_required(VERSION 3.25)
project(kvd CXX)
set(KVD_UNITY ON)
list(APPEND CMAKE_MODULE_PATH ${kvd_SOURCE_DIR}/cmake)
include(KvdCompiler)
include(KvdHardening)
include(KvdProfile)
add_library(part STATIC part.cc)
target_precompile_headers(part PRIVATE <optional>)
add_executable(kvd main.cc)
set_target_properties(part kvd PROPERTIES UNITY_BUILD ON)
target_link_libraries(kvd part kvd_warnings -static-pie)
"""
# The assertion of the optional names the lambda's file, and link-time optimization renames the local function.
PART = """#include <cstdio>
#include <optional>
[[gnu::noinline]] static int Local(int n) {
  const auto twice = [](int x) { return 2 * x; };
  std::optional<decltype(twice)> maybe;
  if (n >= 0) maybe.emplace(twice);
  return (*maybe)(n);
}
int Work(int n) { /* more */ return Local(n); }
"""
MAIN = """#include <csignal>
#include <cstdio>
#include <cstring>
int Work(int n);
int main(int argc, char** argv) {
  char fortified[8] = {};
  std::memcpy(fortified, argv[0], argc);
  for (int i = 0; i < 1000; ++i) std::fprintf(stderr, "%s%d", fortified, Work(i * argc) % 2);
  std::raise(SIGTERM);
}
"""


def run(folder, *command, code=0):
    done = subprocess.run(command, cwd=folder, env={"PATH": "/usr/bin:/bin", "CXX": "clang++-14"}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == code, done.stdout
    return done.stdout


def build(folder, preset):
    run(folder, "cmake", "--preset", preset)
    return run(folder, "ninja", "-C", f"build/{preset}")


def copy_sources(origin, folder):
    shutil.copytree(origin, folder, ignore=shutil.ignore_patterns("build"))
    return folder


def check(top):
    trainer = top / "trainer"
    shutil.copytree(ROOT / "cmake", trainer / "cmake")
    for name, text in {"CMakeLists.txt": PROJECT, "part.cc": PART, "main.cc": MAIN,
                       "bench/cluster/training.py": '#!/bin/sh\n"$1"; true\n',
                       **{name: (ROOT / name).read_text() for name in ("CMakePresets.json", "scripts/dist-profile.py")}}.items():
        (trainer / name).parent.mkdir(parents=True, exist_ok=True)
        (trainer / name).write_text(text)
        (trainer / name).chmod(0o755)
    build(trainer, "dist-training")
    run(trainer, "scripts/dist-profile.py", "renew", "--no-build")

    one, other = copy_sources(trainer, top / "one"), copy_sources(trainer, top / "some/other")
    for folder in (one, other):
        assert "pgo-view-counts" not in build(folder, "dist")
    program = (one / "build/dist/bin/kvd").read_bytes()
    assert program == (other / "build/dist/bin/kvd").read_bytes(), "the bytes depend on the folder"
    assert b"__llvm_profile" not in program and b"__wrap_raise" not in program
    run(one, "build/dist/bin/kvd", code=-signal.SIGTERM)
    run(one, "/usr/bin/python3", ROOT / "tests/lint/hardening.py", "build/dist/bin/kvd")
    assert "matches 3 of its 3 " in run(one, "scripts/dist-profile.py", "check")

    # Changed code still builds, and the check notices it. A new profile then reaches the objects that are built already.
    (trainer / "part.cc").write_text(PART.replace("/* more */", 'if (n == 7) std::puts("seven");'))
    build(trainer, "dist")
    assert "matches 2 of its 3 " in run(trainer, "scripts/dist-profile.py", "check", code=1)
    build(trainer, "dist-training")
    run(trainer, "scripts/dist-profile.py", "renew", "--no-build")
    run(trainer, "ninja", "-C", "build/dist")
    run(trainer, "scripts/dist-profile.py", "check")


with tempfile.TemporaryDirectory() as directory:
    check(pathlib.Path(directory))
