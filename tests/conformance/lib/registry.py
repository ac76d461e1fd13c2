"""Three Python processes with an embedded member each run a service registry, and the leader's process is killed."""
import contextlib
import json
import os
import subprocess

from lib import testing
from lib.bootstrap import Scratch
from lib.cluster import free_port, tied, wait_until
from lib.releases import ROOT

PROGRAM = os.path.join(ROOT, "tests/conformance/library/registry_member.py")


def environment_of_tree(args):
    """For a Python that takes the package from this checkout, and the library from its build."""
    library = os.path.abspath(os.path.join(args.bin_dir, "../src/embed/libkvd.so"))
    return {**os.environ, "PYTHONPATH": os.path.join(ROOT, "python"), "KVD_LIBRARY": library, "PYTHONDONTWRITEBYTECODE": "1"}


def ask(member, expression):
    print(expression, file=member.stdin, flush=True)
    line = member.stdout.readline()
    assert line, f"the member has exited with {member.wait()}"
    return json.loads(line)


def check(python, environment):
    names = ["a", "b", "c"]
    peers = [f"{name}=http://127.0.0.1:{free_port()}" for name in names]
    with Scratch() as directory, contextlib.ExitStack() as stack:
        def start(name):
            member = stack.enter_context(subprocess.Popen(
                tied([python, PROGRAM, directory, name, *peers]), cwd=directory, env=environment, text=True,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            stack.callback(member.kill)
            return member

        def all_see_each_other():
            return all(ask(member, "services()") == sorted(members) for member in members.values())

        members = {name: start(name) for name in names}
        wait_until("each member sees three services", all_see_each_other, 90)
        leader = wait_until("there is a leader", lambda: next(
            (name for name in names if ask(members[name], "store.status().is_leader and len(acknowledged) > 5")), None), 60)
        acknowledged = set(ask(members[leader], "acknowledged"))
        members.pop(leader).kill()
        wait_until("the service of the killed process has gone", all_see_each_other, 90)
        testing.step(f"the lease of {leader} has expired after its process was killed")

        for member in members.values():
            before = ask(member, "len(acknowledged)")
            wait_until("writes go on", lambda member=member, before=before: ask(member, "len(acknowledged)") > before, 60)
            acknowledged |= set(ask(member, "stop_writing.set() or acknowledged"))
        members[leader] = start(leader)
        ask(members[leader], "stop_writing.set()")
        wait_until("the restarted process has registered again", all_see_each_other, 90)
        for name, member in members.items():
            stored = wait_until(f"{name} serves", lambda member=member: ask(member, "[key.decode() for key in store]"), 60)
            watched = [key for key, _ in ask(member, "seen") if key.startswith("orders/")]
            assert acknowledged <= set(stored), sorted(acknowledged - set(stored))
            assert acknowledged <= set(watched) and len(watched) == len(set(watched)), name
        testing.step(f"all members have stored and watched the {len(acknowledged)} acknowledged writes")
