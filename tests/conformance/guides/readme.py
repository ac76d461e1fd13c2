"""The commands of README.md do what it says.

Of the targets of make it checks only that they exist, because CI and `make release` run them. It also checks that
docs/configuration.md is up to date.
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


def main():
    args = testing.arguments(__doc__)
    bin_dir = os.path.abspath(args.bin_dir)
    reference = subprocess.check_output([f"{ROOT}/scripts/flag-reference.py", f"{bin_dir}/kvd"], text=True)
    assert reference == read("docs/configuration.md"), "run scripts/flag-reference.py again"

    named = set(re.findall(r"(?:^|`)make ([\w-]+)", read("README.md") + read("CONTRIBUTING.md"), re.MULTILINE))
    assert named and named <= set(re.findall(r"^([\w-]+):", read("Makefile"), re.MULTILINE)), named

    testing.need_program("setpriv")
    testing.enter_own_network()
    environment = {**clean_environment(), "PATH": f"{bin_dir}:{os.environ['PATH']}", "ETCDCTL_COMMAND_TIMEOUT": "30s"}
    with Scratch() as scratch:
        for command in re.findall(r"`((?:kvd|kvctl|kvutl) [^`]+)`", read("README.md")):
            subprocess.run(command.split(), env=environment, cwd=scratch, stdout=subprocess.DEVNULL, timeout=60, check=True)
            testing.step(command)
        guide.check("../README.md", environment, scratch, [guide.mortal("kvd --data-dir")], at_least=4)


main()
