"""The commands of the pages for operators do what the pages say, on the cluster of docs/bootstrapping.md. Each page with
commands has a test. docs/metrics.md is up to date, and has each metric of a running member.

long: also docs/troubleshooting.md, whose commands wait for a quorum that is lost.
"""
import ast
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Process, Scratch, is_ok
from lib.cluster import clean_environment, wait_until
from lib.releases import ROOT

HOSTS = ("10.0.0.1", "10.0.0.2", "10.0.0.3")
DOCS = pathlib.Path(ROOT, "docs")


def check_tests():
    """A test passes its page to lib/guide.py, or has the words "commands of docs/PAGE" in its docstring."""
    tested = set()
    for script in [*pathlib.Path(ROOT, "tests").rglob("*.py"), *pathlib.Path(ROOT, "bench").rglob("*.py")]:
        source = script.read_text(encoding="utf-8")
        tested.update(re.findall(r'guide\.(?:check|Page)\(\s*"([\w-]+\.md)"', source))
        tested.update(re.findall(r"commands\s+of\s+docs/([\w-]+\.md)", ast.get_docstring(ast.parse(source)) or ""))
    with_commands = {page.name for page in DOCS.glob("*.md")
                     if any(guide.commands_in(*block) for block in guide.Page(page.name).blocks)}
    assert "first-steps.md" in with_commands
    assert with_commands <= tested, f"no test runs the commands of {sorted(with_commands - tested)}"
    testing.step(f"each of the {len(with_commands)} pages with commands has a test")


def check_metrics(url):
    page = (DOCS / "metrics.md").read_text(encoding="utf-8")
    reference = subprocess.check_output([f"{ROOT}/scripts/metric-reference.py"], text=True)
    assert reference == page, "run scripts/metric-reference.py again"
    with urllib.request.urlopen(f"{url}/metrics", timeout=30) as response:
        served = re.findall(r"^# HELP (\w+) (.*)\n# TYPE \1 (\w+)$", response.read().decode(), re.MULTILINE)
    missing = [name for name, text, kind in served if f"| `{name}` | {kind} | {text} |" not in page]
    assert len(served) > 100 and not missing, (len(served), missing)
    testing.step(f"docs/metrics.md is up to date, and has the {len(served)} metrics of a running member")


def start_members(stack, scratch):
    page = (DOCS / "bootstrapping.md").read_text(encoding="utf-8").replace("\\\n", "")
    own, cluster = re.search(r"^(kvd --name m1 --data-dir .*)(--initial-cluster .*)$", page, re.MULTILINE).groups()
    members = []
    for i, host in enumerate(HOSTS, 1):
        command = own.replace("m1", f"m{i}").replace(HOSTS[0], host).replace("/var/lib/kvd", f"{scratch}/m{i}") + cluster
        members.append(stack.enter_context(Process(scratch, f"m{i}", command.split())))
    wait_until("all members are ready", lambda: all(is_ok(f"http://{host}:2379/readyz") for host in HOSTS), 60)
    # A member lists only the client URLs that it has applied. This check is a linearizable read.
    wait_until("the first member knows the others", lambda: is_ok(f"http://{HOSTS[0]}:2379/readyz"), 60)
    return members


def check_cluster(environment, scratch, length):
    first = {**environment, "ETCDCTL_ENDPOINTS": f"{HOSTS[0]}:2379"}
    with contextlib.ExitStack() as stack:
        members = start_members(stack, scratch)
        guide.check("bootstrapping.md", environment, scratch, [guide.mortal("kvd gateway"), ("etcd grpc-proxy", "#")], at_least=2)
        # Profiles take half a minute, and need Go and a browser.
        guide.check("monitoring.md", environment, scratch, [("curl -o profile", "#"), ("go tool pprof", "#")], at_least=3)
        check_metrics(f"http://{HOSTS[0]}:2379")
        guide.check("kvctl.md", first, scratch, at_least=1)
        if length == "short":
            return
        for member in members:
            member.stop()
        members[0].start()
        wait_until("the member finds no quorum", lambda: "this member finds no quorum" in members[0].log(), 60)
        guide.check("troubleshooting.md", environment, scratch, at_least=1)


def check_tls(environment, scratch):
    """The page prints the command of m1, and says how to change it for the others, and for a single machine."""
    start = guide.Page("tls.md").block("kvd --name m1")
    own, cluster = start.rstrip().rsplit("\n", 1)
    members = [own.replace("m1", f"m{i}").replace(HOSTS[0], host).replace("/var/lib/kvd", f"tls{i}")
               for i, host in enumerate(HOSTS, 1)]
    starts = "".join(f"{member}\n{cluster} >> tls.log 2>&1 &\n" for member in members)
    wait = "for _ in $(seq 60); do kvctl status > /dev/null 2>&1 && break; sleep 0.5; done\n"
    replace = [(start, starts), guide.mortal("kvd --name"), ("kvctl status", wait + "kvctl status")]
    replace += [(f"member m{i} {host}", f"member m{i} {' '.join(HOSTS)}") for i, host in enumerate(HOSTS, 1)]
    guide.check("tls.md", environment, scratch, replace, at_least=6)


def main():
    args = testing.arguments(__doc__, length=["short", "long"])
    testing.need_program("setpriv")
    testing.enter_own_network(*HOSTS)
    check_tests()
    os.environ["PATH"] = os.pathsep.join([os.path.abspath(args.bin_dir), f"{ROOT}/deploy/certificates", os.environ["PATH"]])
    environment = {**clean_environment(), "ETCDCTL_COMMAND_TIMEOUT": "30s"}
    with Scratch() as scratch:
        check_cluster(environment, scratch, args.length)
        check_tls(environment, scratch)


main()
