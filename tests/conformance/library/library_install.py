"""Other projects take the library, outside the checkout.

  configure  a project that contains kvd keeps its settings and needs no test library; missing packages give a command
  wheel      the wheel and the Debian packages of `make dist`
  git        pip install of a git URL: it builds the last commit
  cmake      an example by FetchContent, find_package and pkg-config
  debian13   a Debian 13 root builds kvd and passes the unit tests
  conda      the same with the compiler and the libraries of conda-forge

These are the commands of docs/embedding.md, with the test's own paths.

KVD_DIST_READY=1: `wheel` takes what is in build/dist.
"""
import glob
import os
import re
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import registry, testing
from lib.bootstrap import Scratch
from lib.deployment import lintian
from lib.releases import ROOT

JOBS = os.environ.get("JOBS", str(os.cpu_count()))
EXAMPLE = f"{ROOT}/examples/service_registry.cc"
OUTSIDE = {name: value for name, value in os.environ.items() if name not in ("PYTHONPATH", "KVD_LIBRARY", "LD_LIBRARY_PATH")}


def run(*command, cwd=None, succeeds=True, **variables):
    done = subprocess.run(command, cwd=cwd, env={**OUTSIDE, **variables}, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=4 * 3600)
    assert (done.returncode == 0) == succeeds, f"{command} has exited with {done.returncode}:\n{done.stdout[-5000:]}"
    return done.stdout


def project(directory, takes_kvd):
    os.makedirs(directory)
    with open(f"{directory}/CMakeLists.txt", "w") as file:
        file.write(f"cmake_minimum_required(VERSION 3.25)\nproject(app CXX)\n{takes_kvd}\n"
                   f'add_executable(app "{EXAMPLE}")\ntarget_link_libraries(app PRIVATE kvd::kvd)\n')
    return ["cmake", "-S", directory, "-B", f"{directory}/build", "-G", "Ninja"]


FETCH = f'include(FetchContent)\nFetchContent_Declare(kvd SOURCE_DIR "{ROOT}")\nFetchContent_MakeAvailable(kvd)'


def configure(_, directory):
    command = project(f"{directory}/app", FETCH)
    run(*command, "-DCMAKE_DISABLE_FIND_PACKAGE_GTest=ON", "-DCMAKE_DISABLE_FIND_PACKAGE_benchmark=ON")
    commands = run("ninja", "-C", f"{directory}/app/build", "-t", "commands").splitlines()
    linked = {os.path.basename(found[1]) for line in commands if " -c " not in line and (found := re.search(r" -o (\S+)", line))}
    assert {re.sub(r"[.]so.*", "", name) for name in linked} == {"app", "libkvd"}, linked
    assert not [line for line in commands if re.search(r"-Werror|/tests/|/bench/|ccache", line.replace(ROOT, ""))]
    own = next(line for line in commands if " -c " in line and EXAMPLE in line)
    assert not re.search(r" -(W|f|O|D)", own), own
    assert not {"compile_commands.json", "CTestTestfile.cmake", "bin"} & set(os.listdir(f"{directory}/app/build"))
    testing.step("a project that contains kvd builds only the library, and keeps its settings")

    said = run(*command, "-DCMAKE_DISABLE_FIND_PACKAGE_spdlog=ON", "-DCMAKE_DISABLE_FIND_PACKAGE_pugixml=ON", succeeds=False)
    assert "pugixml, spdlog" in " ".join(said.split()), said
    assert re.search(r"apt-get install .*libspdlog-dev.*libpugixml-dev", said) and "gtest" not in said, said
    testing.step("missing packages give the command that installs them")


def fresh_python(directory, requirement):
    run("/usr/bin/python3", "-m", "venv", f"{directory}/venv")
    run(f"{directory}/venv/bin/pip", "install", requirement, cwd=directory, CMAKE_BUILD_PARALLEL_LEVEL=JOBS)
    package = run(f"{directory}/venv/bin/python", "-c", "import kvd; print(kvd.__path__[0])", cwd=directory).strip()
    assert package.startswith(directory) and os.path.exists(f"{package}/py.typed"), package
    registry.check(f"{directory}/venv/bin/python", OUTSIDE)
    return package


def build_with_installed(directory, prefix):
    """The example by find_package and by pkg-config."""
    run(*project(f"{directory}/found", "find_package(kvd 0.3 REQUIRED)"), f"-DCMAKE_PREFIX_PATH={prefix}")
    run("cmake", "--build", f"{directory}/found/build")
    run(f"{directory}/found/build/app")
    run(*project(f"{directory}/older", "find_package(kvd 0.2 REQUIRED)"), f"-DCMAKE_PREFIX_PATH={prefix}")
    run(*project(f"{directory}/newer", "find_package(kvd 99 REQUIRED)"), f"-DCMAKE_PREFIX_PATH={prefix}", succeeds=False)
    [description] = glob.glob(f"{prefix}/**/pkgconfig/kvd.pc", recursive=True)
    folder = os.path.dirname(description)
    flags = run("pkg-config", "--cflags", "--libs", "kvd", PKG_CONFIG_PATH=folder).split()
    run("g++", "-std=c++20", EXAMPLE, *flags, "-o", f"{directory}/by-pkg-config")
    run(f"{directory}/by-pkg-config", LD_LIBRARY_PATH=f"{folder}/..")
    testing.step("the example runs by find_package and by pkg-config")


def wheel(_, directory):
    if not os.environ.get("KVD_DIST_READY"):
        run(f"{ROOT}/scripts/dist.sh")
        run(f"{ROOT}/scripts/dist-library.sh")
    [path] = glob.glob(f"{ROOT}/build/dist/kvd-*-py3-none-manylinux*.whl")
    package = fresh_python(directory, path)
    from_system = re.findall(r"^\s*lib([a-z+_]+)\S* => /(?:usr/)?lib", run("ldd", f"{package}/libkvd.so"), re.MULTILINE)
    assert set(from_system) <= {"c", "m", "z", "stdc++", "gcc_s", "atomic", "pthread", "dl", "rt"}, from_system
    for program in (["kvd", "--version"], ["kvctl", "version"], ["kvutl", "version"]):
        run(f"{directory}/venv/bin/{program[0]}", program[1])
    testing.step("the wheel has its libraries and the programs")

    for name in ("libkvd", "libkvd-dev"):
        newest = max(glob.glob(f"{ROOT}/build/dist/{name}_*.deb"), key=os.path.getmtime)
        lintian(newest)
        run("dpkg-deb", "--extract", newest, f"{directory}/root")
    build_with_installed(directory, f"{directory}/root/usr")


def git(_, directory):
    fresh_python(directory, f"git+file://{ROOT}@{run('git', 'rev-parse', 'HEAD', cwd=ROOT).strip()}")


def cmake(args, directory):
    run("cmake", "--install", f"{args.bin_dir}/..", "--component", "embed", "--prefix", f"{directory}/installed")
    build_with_installed(directory, f"{directory}/installed")
    run(*project(f"{directory}/fetched", FETCH))
    run("cmake", "--build", f"{directory}/fetched/build", "-j", JOBS)
    run(f"{directory}/fetched/build/app")
    testing.step("the example runs by FetchContent")


BUILD_AND_TEST = (f"cmake -S . -B ../build -G Ninja && cmake --build ../build -j {JOBS} && "
                  "ctest --test-dir ../build -L unit -LE long --output-on-failure --no-tests=error")


def copy_source(target):
    for name in run("git", "ls-files", "-z", cwd=ROOT).split("\0")[:-1]:
        os.makedirs(os.path.dirname(f"{target}/{name}"), exist_ok=True)
        shutil.copy(f"{ROOT}/{name}", f"{target}/{name}", follow_symlinks=False)


def debian13(_, directory):
    if os.geteuid() != 0:
        testing.skip("needs root")
    testing.need_program("mmdebstrap")
    root = f"{directory}/root"
    run("mmdebstrap", "--quiet", "--variant=minbase", "--include=python3,openssl", "trixie", root)
    copy_source(f"{root}/src/kvd")
    shutil.copy("/etc/hosts", f"{root}/etc/hosts")
    # The root must be a mount point, because a test makes a mount namespace. It has neither this machine's compiler nor its
    # directories for temporary files.
    run("unshare", "--mount", "bash", "-ec",
        'mount --bind "$0" "$0"; mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"; exec chroot "$0" bash -ec "$1"',
        root, f"unset CXX TMPDIR TEST_TMPDIR; cd /src/kvd; scripts/install-deps.sh; {BUILD_AND_TEST}")
    testing.step("Debian 13 builds kvd, and the unit tests pass")


def conda(_, directory):
    with open(f"{ROOT}/docs/embedding.md") as page:
        packages = re.search(r"micromamba create -n kvd -c conda-forge ((?:.*\\\n)*.*)", page.read())[1]
    testing.need_program("micromamba")
    prefix = f"{directory}/conda"
    run("micromamba", "create", "-y", "-p", prefix, "-c", "conda-forge", *re.findall(r"[^\s\\']+", packages),
        "gtest", "gmock", "benchmark", "libjemalloc", "sqlite")
    copy_source(f"{directory}/kvd")
    run("micromamba", "run", "-p", prefix, "bash", "-ec", BUILD_AND_TEST, cwd=f"{directory}/kvd", CMAKE_PREFIX_PATH=prefix)
    testing.step("kvd builds with conda-forge's libraries, and the unit tests pass")


WAYS = {"configure": configure, "wheel": wheel, "git": git, "cmake": cmake, "debian13": debian13, "conda": conda}


def main():
    args = testing.arguments(__doc__, way=WAYS)
    with Scratch() as directory:
        WAYS[args.way](args, directory)


main()
