"""The commands of README.md do what it says.

short: the commands of the programs, on the cluster that the page describes; docs/configuration.md is up to date.
long: the targets of make. `make test` is left out, because it runs this test.
"""
import contextlib
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Process, Scratch, is_ok
from lib.cluster import clean_environment, wait_until
from lib.releases import ROOT

HOSTS = ("10.0.0.1", "10.0.0.2", "10.0.0.3")


def read(path):
    with open(os.path.join(ROOT, path), encoding="utf-8") as file:
        return file.read()


def short(args):
    bin_dir = os.path.abspath(args.bin_dir)
    reference = subprocess.check_output([f"{ROOT}/scripts/flag-reference.py", f"{bin_dir}/kvd"], text=True)
    assert reference == read("docs/configuration.md"), "run scripts/flag-reference.py again"

    testing.enter_own_network(*HOSTS)
    page = read("README.md").replace("\\\n", "")
    own, cluster = re.search(r"^kvd (--name .*)(--initial-cluster .*)$", page, re.MULTILINE).groups()
    environment = {**clean_environment(), "PATH": f"{bin_dir}:{os.environ['PATH']}"}
    with Scratch() as scratch, contextlib.ExitStack() as stack:
        for i, host in enumerate(HOSTS, 1):
            flags = own.replace("m1", f"m{i}").replace(HOSTS[0], host).replace("/var/lib/kvd", f"{scratch}/m{i}") + cluster
            stack.enter_context(Process(scratch, f"m{i}", [f"{bin_dir}/kvd", *flags.split()]))
        wait_until("all members are ready", lambda: all(is_ok(f"http://{host}:2379/readyz") for host in HOSTS), 60)
        guide.check("../README.md", environment, scratch, at_least=3)
        for command in re.findall(r"`((?:kvd|kvctl|kvutl) [^`]+)`", page):
            subprocess.run(command.split(), env=environment, stdout=subprocess.DEVNULL, timeout=60, check=True)
            testing.step(command)


def long(_):
    commands = dict.fromkeys(re.findall(r"(?:^|`)(make \w+(?: \w+=[\w,]+)*)", read("README.md"), re.MULTILINE))
    del commands["make test"]
    with Scratch() as scratch:
        # One short round of a benchmark, which leaves the published results alone.
        environment = {**os.environ, "BENCH_FLAGS": f"--scenarios tls --rounds 1 --scale 0.2 --out {scratch}"}
        for command in commands:
            subprocess.run(command.split(), cwd=ROOT, env=environment, stdin=subprocess.DEVNULL, check=True)
            testing.step(command)


def main():
    args = testing.arguments(__doc__, length=["short", "long"])
    (short if args.length == "short" else long)(args)


main()
