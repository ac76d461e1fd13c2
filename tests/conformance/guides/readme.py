"""The commands of README.md do what it says.

short: the commands of the programs; docs/configuration.md is up to date.
long: the targets of make. `make test` is left out, because it runs this test.
"""
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Scratch
from lib.cluster import clean_environment
from lib.releases import ROOT


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def short(args):
    bin_dir = os.path.abspath(args.bin_dir)
    reference = subprocess.check_output([f"{ROOT}/scripts/flag-reference.py", f"{bin_dir}/kvd"], text=True)
    assert reference == read("docs/configuration.md"), "run scripts/flag-reference.py again"

    testing.need_program("setpriv")
    testing.enter_own_network()
    environment = {**clean_environment(), "PATH": f"{bin_dir}:{os.environ['PATH']}", "ETCDCTL_COMMAND_TIMEOUT": "30s"}
    with Scratch() as scratch:
        for command in re.findall(r"`((?:kvd|kvctl|kvutl) [^`]+)`", read("README.md")):
            subprocess.run(command.split(), env=environment, cwd=scratch, stdout=subprocess.DEVNULL, timeout=60, check=True)
            testing.step(command)
        guide.check("../README.md", environment, scratch, [guide.mortal("kvd --data-dir")], at_least=4)


def long(_):
    commands = dict.fromkeys(re.findall(r"(?:^|`)(make \w+(?: \w+=[\w,]+)*)", read("README.md"), re.MULTILINE))
    del commands["make test"]
    with Scratch() as scratch:
        # One short round of a benchmark, which leaves the published results alone.
        environment = {**os.environ, "BENCH_FLAGS": f"--scenarios hot --rounds 1 --scale 0.2 --out {scratch}"}
        for command in commands:
            subprocess.run(command.split(), cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, check=True)
            testing.step(command)


def main():
    args = testing.arguments(__doc__, length=["short", "long"])
    (short if args.length == "short" else long)(args)


main()
