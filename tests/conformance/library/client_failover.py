"""kvctl and libkvd keep their locks, watches and calls through a restart, a compaction and a time without a leader."""
import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import registry, testing
from lib.bootstrap import Scratch
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import Cluster, die_with_parent, wait_until

args = testing.arguments(__doc__)
KVCTL = {"lock": ["lock", "job", "echo", "locked"], "watch": ["watch", "quiet", "--rev=1", "--progress-notify"],
         "put": ["put", "k", "v"]}
LIBRARY = {"lock": "with client.lock('job'): print('locked')", "put": "client.put('k', 'v'); print('OK')",
           "watch": "for event in client.watch('quiet', from_revision=1): print(event)"}


@contextlib.contextmanager
def running(cluster, name, command):
    path = pathlib.Path(cluster.directory, name)
    with path.open("w") as output, subprocess.Popen(command, stdin=subprocess.PIPE, stdout=output, stderr=output,
                                                    env=registry.environment_of_tree(args), preexec_fn=die_with_parent) as child:
        try:
            yield child, path
        finally:
            child.kill()
            print(f"{name}: {path.read_text()[-300:]}")


def kvctl(member, *words):
    return [os.path.join(args.bin_dir, "kvctl"), "--endpoints", member.endpoint, "--command-timeout=90s", *words]


@contextlib.contextmanager
def both(cluster, member, job, files=()):
    """Gives a function that waits until both clients have printed a text."""
    flags = [f"--{flag}={file}" for flag, file in zip(("cert", "key", "cacert"), files, strict=False)]
    tls = f"kvd.Tls{files}" if files else None
    program = f"import kvd\nclient = kvd.connect('{member.endpoint}', timeout=90, tls={tls})\n{LIBRARY[job]}"
    with running(cluster, f"kvctl-{job}", kvctl(member, *flags, *KVCTL[job])) as (_, first), \
            running(cluster, f"libkvd-{job}", [sys.executable, "-uc", program]) as (_, second):
        yield lambda text: wait_until(f"both print {text}", lambda: text in first.read_text() and text in second.read_text(), 60)


def candidates(cluster):
    return cluster.kvctl("get", "--prefix", "job/", "--keys-only").stdout.split()


def restart(member):
    member.stop()
    member.start()
    member.wait_healthy()


with Cluster(args.implementation, 3, ["--watch-progress-notify-interval=200ms"]) as three:
    used = three.follower()
    with running(three, "holder", kvctl(used, "lock", "--ttl=60", "job", "--", "sh", "-c", "echo held; cat")) as (holder, said):
        wait_until("the lock is held", lambda: "held" in said.read_text(), 60)
        (held,) = candidates(three)
        with both(three, used, "lock") as locks_print, both(three, used, "watch") as watches_print:
            wait_until("both wait for the lock", lambda: len(candidates(three)) == 3, 60)
            three.kvctl("put", "quiet", "before")
            watches_print("before")
            for _ in range(3):
                three.kvctl("put", "other", "v")
            three.kvctl("compaction", "8")
            progress = pathlib.Path(three.directory, "kvctl-watch")
            wait_until("reports of progress", lambda: progress.read_text().count("progress notify: 8") > 3, 60)
            restart(used)
            three.kvctl("put", "quiet", "after")
            watches_print("after")
            three.kvctl("del", held)
            locks_print("locked")
        holder.stdin.close()
        assert holder.wait(60) == 1 and "the lock was lost" in said.read_text()

    for stopped in three.members:
        stopped.stop()
    used.start()
    wait_until("the member refuses", lambda: "no leader" in three.kvctl("put", "k", "v", check=False).stderr, 60)
    with both(three, used, "put") as puts_print:
        time.sleep(2)
        next(other for other in three.members if other is not used).start()
        puts_print("OK")


def tls_member(directory):
    authority = Authority(directory)
    for name in ("member", "client"):
        authority.issue(name)
    return TlsCluster([args.implementation], both_sides(authority), authority)


with Scratch() as pki, tls_member(pki) as secure:
    (only,) = secure.members
    own = secure.authority.issue("application")
    with both(secure, only, "watch", (*own, secure.authority.ca)) as watches_print:
        secure.kvctl("put", "quiet", "before")
        watches_print("before")
        only.stop()
        os.mkdir(os.path.join(secure.directory, "next"))
        successor = Authority(os.path.join(secure.directory, "next"))
        for new, old in zip(successor.issue("application"), own, strict=True):
            shutil.copy(new, old)
        only.extra_args = [f"--trusted-ca-file={successor.ca}"]
        only.start()
        subprocess.run(kvctl(only, "--cert", own[0], "--key", own[1], "--cacert", secure.authority.ca,
                             "put", "quiet", "renewed"), check=True)
        watches_print("renewed")
