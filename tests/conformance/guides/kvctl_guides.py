"""The commands of docs/first-steps.md and docs/members.md do what the pages say. docs/kvctl.md and docs/kvutl.md are up to date,
and the tools take the flags of each example in their help. So the commands of docs/kvctl.md and the commands of docs/kvutl.md are
parsed, but not run."""
import contextlib
import os
import re
import shlex
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Process, Scratch, is_ok
from lib.cluster import clean_environment, wait_until
from lib.releases import ROOT

HOSTS = ("10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4")


def read(page):
    with open(os.path.join(ROOT, "docs", page), encoding="utf-8") as file:
        return file.read()


def reference(tool):
    name = os.path.basename(tool)
    page = subprocess.check_output([f"{ROOT}/scripts/command-reference.py", tool], text=True)
    assert page == read(f"{name}.md"), f"run scripts/command-reference.py for {name} again"
    assert "More commands" not in page, f"a command has no page in tools/{name}/manual.cc"
    examples = set()
    handwritten = read(f"../scripts/reference/{name}.md").split("<!-- commands -->")[1]
    for section in page.removesuffix(handwritten).replace("\\\n", "").split("\n### ")[1:]:
        command = section.split("\n")[0]
        own = re.findall(rf"^(?:source <\()?{name} ([^<)\n]*)", section, re.MULTILINE)
        assert any(command in example for example in own), f"{command} has no example"
        examples.update(example for example in own if " -" in " " + example)
    for example in examples:
        subprocess.run([tool, "--help", *shlex.split(example)], stdout=subprocess.DEVNULL, timeout=60, check=True)
    testing.step(f"docs/{name}.md is up to date, and {len(examples)} examples have known flags")


def first_steps(environment, scratch):
    guide.check("first-steps.md", environment, scratch, replace=[guide.mortal("kvd --data-dir")])


def members(environment, scratch):
    cluster = ",".join(f"m{i}=http://{host}:2380" for i, host in enumerate(HOSTS[:3], 1))
    with contextlib.ExitStack() as stack:
        for i, host in enumerate(HOSTS[:3], 1):
            client, peer = f"http://{host}:2379", f"http://{host}:2380"
            # The check would refuse changes for the first 5 s of each member.
            stack.enter_context(Process(scratch, f"m{i}", [
                "kvd", "--name", f"m{i}", "--data-dir", f"{scratch}/m{i}", "--listen-client-urls", client,
                "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                "--initial-cluster", cluster, "--strict-reconfig-check=false"]))
        wait_until("all members are ready", lambda: all(is_ok(f"http://{host}:2379/readyz") for host in HOSTS[:3]), 60)
        # A member lists only the names that it has applied. This check is a linearizable read.
        wait_until("the first member knows the others", lambda: is_ok(f"http://{HOSTS[0]}:2379/readyz"), 60)
        # The printed list of members is in the order of their IDs.
        replace = [guide.mortal("kvd --name m4"), ("/var/lib/kvd", "m4"), (f'"m4=http://{HOSTS[3]}:2380,{cluster}"', "…")]
        guide.follow(guide.Page("members.md").before("Read replicas"), environment, scratch, replace, at_least=6)


def main():
    args = testing.arguments(__doc__)
    testing.need_program("setpriv")
    testing.enter_own_network(*HOSTS)
    for tool in ("kvctl", "kvutl"):
        reference(testing.need_helper(args, tool))
    os.environ["PATH"] = os.path.abspath(args.bin_dir) + os.pathsep + os.environ["PATH"]
    environment = {**clean_environment(), "ETCDCTL_COMMAND_TIMEOUT": "30s"}
    for page in (first_steps, members):
        with Scratch() as scratch:
            page(environment, scratch)


main()
