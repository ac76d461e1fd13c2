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

PAGES = ("README.md", "CONTRIBUTING.md", "RELEASING.md", "tests/README.md")


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def main():
    args = testing.arguments(__doc__)
    bin_dir = os.path.abspath(args.bin_dir)
    reference = subprocess.check_output([f"{ROOT}/scripts/flag-reference.py", f"{bin_dir}/kvd"], text=True)
    assert reference == read("docs/configuration.md"), "run scripts/flag-reference.py again"

    named = set(re.findall(r"(?:^|`)make ([\w-]+)", "".join(map(read, PAGES)), re.MULTILINE))
    assert named and named <= set(re.findall(r"^([\w-]+):", read("Makefile"), re.MULTILINE)), named

    # production_guide.py runs them.
    on_three_machines = [block for language, block in guide.Page("../README.md").blocks if language == "console"]
    assert len(on_three_machines) == 2
    for block in on_three_machines:
        assert block.replace("$ ", "") in read("docs/production.md").replace("$ ", ""), f"production.md differs from {block}"

    testing.need_program("setpriv")
    testing.enter_own_network()
    environment = {**clean_environment(), "PATH": f"{bin_dir}:{os.environ['PATH']}", "ETCDCTL_COMMAND_TIMEOUT": "30s"}
    with Scratch() as scratch:
        guide.check("../README.md", environment, scratch, [guide.mortal("kvd --data-dir")], at_least=4)


main()
