"""The lasting commands of kvctl wait for a cluster that is away, also before their first contact, and say so on stderr. A
--command-timeout limits only the first contact."""
import contextlib
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.calls import call
from lib.cluster import Cluster, clean_environment, die_with_parent, wait_until

LEASE = 7


class Command:
    def __init__(self, kvctl, cluster, name, words):
        self.name = name
        self.out, self.err = (pathlib.Path(cluster.directory, f"{name}.{stream}") for stream in ("out", "err"))
        with self.out.open("w") as out, self.err.open("w") as err:
            self.process = subprocess.Popen([kvctl, "--endpoints", cluster.endpoints, *words], stdin=subprocess.PIPE, stdout=out,
                                            stderr=err, env=clean_environment(), preexec_fn=die_with_parent)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def writes(self, file, text):
        def look():
            ended = self.process.poll() is not None
            assert text in file.read_text() or not ended, f"{self.name} has ended: {self.err.read_text()}"
            return text in file.read_text()

        wait_until(f"{self.name} writes {text!r}", look, 60)


def main():
    args = testing.arguments(__doc__)
    kvctl = testing.need_helper(args, "kvctl")
    with Cluster(args.implementation) as cluster, Cluster(args.implementation) as copy, contextlib.ExitStack() as stack:
        (member,) = cluster.members
        # The words of each command, and what it prints when it has reached the cluster.
        table = {"watch": (["watch", "--rev=1", "route"], "old"), "elect": (["elect", "office", "ann"], "ann"),
                 "listen": (["elect", "-l", "office"], "ann"), "keep-alive": (["lease", "keep-alive", str(LEASE)], "keepalived"),
                 "lock": (["lock", "--ttl=120", "mutex", "--", "sh", "-c", "echo held; cat"], "held"),
                 "mirror": (["make-mirror", copy.endpoints], "")}

        def start(name, prefix, *flags):
            return stack.enter_context(Command(kvctl, cluster, prefix + name, [*flags, *table[name][0]]))

        def copied():
            return copy.kvctl("get", "route", "--print-value-only").stdout

        cluster.kvctl("put", "route", "old")
        assert call(member, "lease/grant", {"ID": LEASE, "TTL": 120})[0] == 200
        member.stop()
        commands = {name: start(name, "") for name in table}
        for name in table:
            limited = start(name, "limited-", "--command-timeout=200ms")
            assert limited.process.wait(60) != 0 and "Error: " in limited.err.read_text(), name
        for command in commands.values():
            command.writes(command.err, f"waiting for the cluster ({member.endpoint}: Connection refused)")
        member.start()
        for name, command in commands.items():
            command.writes(command.out, table[name][1])
            command.writes(command.err, "the cluster responds again")
        wait_until("the key is copied", lambda: copied() == "old\n", 60)
        lease = commands["elect"].out.read_text().split()[0].removeprefix("office/")
        assert "granted with TTL(60s)" in cluster.kvctl("lease", "timetolive", lease).stdout
        testing.step("they wait for their first contact, unless --command-timeout is set")

        limited = start("watch", "after-contact-", "--command-timeout=5s")
        limited.writes(limited.out, "old")
        member.stop()
        commands["lock"].process.stdin.close()
        limited.writes(limited.err, "waiting for the cluster")
        # It ends later than the timeouts of all the others would have.
        assert start("watch", "clock-", "--command-timeout=6s").process.wait(60) == 2
        member.start()
        member.wait_healthy()
        cluster.kvctl("del", "route")
        for watch in (commands["watch"], limited):
            watch.writes(watch.out, "DELETE")
        wait_until("the deletion is copied", lambda: not copied(), 60)
        assert commands.pop("lock").process.wait(60) == 0
        assert not cluster.kvctl("get", "--prefix", "mutex").stdout
        assert [name for name, command in commands.items() if command.process.poll() is not None] == []
        testing.step("they outlast an outage and miss nothing; a lock is released afterwards")


if __name__ == "__main__":
    main()
