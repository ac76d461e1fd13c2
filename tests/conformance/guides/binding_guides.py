"""Runs the programs in docs/embedding-python.md, docs/embedding.md and docs/embedding-c.md.

Each block is a whole program. A comment at the end of a line that prints is its output. The commands of docs/embedding-c.md
and the commands of docs/embedding-cpp.md get their paths from the build tree;
library/library_install.py tests pkg-config.
"""
import os
import pathlib
import re
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import registry, testing
from lib.bootstrap import Scratch
from lib.cluster import free_port
from lib.releases import ROOT


def programs(path, language, at_least):
    with open(f"{ROOT}/{path}", encoding="utf-8") as page:
        found = re.findall(rf"^```{language}\n(?!# web.py)(.*?)^```$", page.read(), re.MULTILINE | re.DOTALL)
    assert len(found) >= at_least
    for program in found:
        for address in set(re.findall(r"127\.0\.0\.1:\d+", program)):
            program = program.replace(address, f"127.0.0.1:{free_port()}")
        yield language, program


def check(language, program, environment):
    with Scratch() as directory:
        pathlib.Path(directory, "example.py").write_text(program)
        command = [sys.executable, "example.py"]
        if language == "c":
            folder = os.path.dirname(environment["KVD_LIBRARY"])
            command = [f"{directory}/program"]
            subprocess.run(["gcc", "-std=c99", "-Wall", "-Wextra", "-Werror", f"-I{ROOT}/include", "-x", "c", "-", f"-L{folder}",
                            f"-Wl,-rpath,{folder}", "-lkvd", "-o", *command], input=program, text=True, check=True)
        done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, timeout=120)
    expected = re.findall(r"\bprintf?\(.*\);? +(?:#|//) (.+)$", program, re.MULTILINE)
    assert expected and (done.returncode, done.stdout.splitlines()) == (0, expected), f"{program}\n{done.stdout}\n{done.stderr}"


def check_first_cpp_program(environment):
    page = pathlib.Path(ROOT, "docs/embedding-cpp.md").read_text(encoding="utf-8")
    session = re.search(r"^```console\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)[1].splitlines()
    folder = os.path.dirname(environment["KVD_LIBRARY"])
    script = "\n".join(line[2:] for line in session if line.startswith("$ "))
    script = script.replace("$(pkg-config --cflags --libs kvd)", f"-I{ROOT}/include -L{folder} -Wl,-rpath,{folder} -lkvd")
    with Scratch() as directory:
        pathlib.Path(directory, "app.cc").write_text(next(programs("docs/embedding-cpp.md", "cpp", 1))[1])
        done = subprocess.run(["bash", "-ec", script], cwd=directory, capture_output=True, text=True, timeout=120)
    assert (done.returncode, done.stdout.splitlines()) == (0, [line for line in session if not line.startswith("$ ")]), done


def main():
    environment = registry.environment_of_tree(testing.arguments(__doc__))
    found = [*programs("docs/embedding-python.md", "python", 3),
             *programs("docs/embedding.md", "python", 3), *programs("docs/embedding-c.md", "c", 3)]
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(lambda one: check(*one, environment), found))
    check_first_cpp_program(environment)
    testing.step(f"{len(found) + 1} programs print what their pages say")


main()
