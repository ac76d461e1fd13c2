"""The command of `kvctl lock` and its descendants end with the lock, and are otherwise like any child of a shell."""
import contextlib
import os
import pathlib
import pty
import select
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment, wait_until

# One child is in a session of its own, ignores SIGTERM, and has lost its parent.
JOB = """trap 'touch cleaned; exit 0' TERM
(setsid sh -c 'trap "" TERM; echo $$ > stubborn; exec sleep 100' &)
sleep 100 & echo $! > child; echo ${ETCD_LOCK_KEY##*/} > lease; echo $PPID > guard; echo $$ > command; wait"""
# Succeeds if none of them exists when the next holder has the lock.
NONE_RUNS = "for name in command child stubborn; do ! kill -0 $(cat $name) || exit 1; done"


def read(name):
    path = pathlib.Path(name)
    return wait_until(f"{name} is written", lambda: path.exists() and path.read_text().strip(), 60)


def stat_of(name):
    return pathlib.Path(f"/proc/{read(name)}/stat").read_text()


def runs(name):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return ") Z " not in stat_of(name)
    return False


def code_of(*words, **how):
    return subprocess.run(words, env=clean_environment(), capture_output=True, timeout=60, check=False, **how).returncode


@contextlib.contextmanager
def holding(lock, job=JOB):
    for name in ("command", "child", "stubborn", "cleaned"):
        pathlib.Path(name).unlink(missing_ok=True)
    with subprocess.Popen([*lock, "sh", "-c", job], env=clean_environment(), stderr=subprocess.PIPE, text=True,
                          start_new_session=True) as holder:
        try:
            assert runs("command") and runs("stubborn")
            yield holder
        finally:
            holder.kill()


def lost_locks(cluster, lock):
    for send, number, cleans_up in ((os.kill, signal.SIGKILL, True), (os.killpg, signal.SIGKILL, False),
                                    (os.kill, signal.SIGSTOP, True)):
        with holding(lock) as holder:
            send(holder.pid, number)
            assert code_of(*lock, "sh", "-c", NONE_RUNS) == 0, number
            assert os.path.exists("cleaned") == cleans_up
    testing.step("kvctl is killed or stopped")
    with holding(lock) as holder:
        cluster.members[0].pause()
        assert holder.wait(30) == 1 and "--ttl" in holder.stderr.read() and os.path.exists("cleaned")
        assert code_of("sh", "-c", NONE_RUNS) == 0
        cluster.members[0].resume()
    for end in (lambda: cluster.kvctl("lease", "revoke", read("lease")), lambda: os.kill(int(read("guard")), signal.SIGKILL)):
        with holding([*lock[:-1], "--ttl=600", "--"]) as holder:
            end()
            assert holder.wait(30) == 1 and code_of("sh", "-c", NONE_RUNS) == 0
    testing.step("the cluster is away, the lease is revoked, or the guard is killed")


def ordinary_ends(cluster, lock):
    for words, code in ((["true"], 0), (["sh", "-c", "exit 7"], 7), (["/none"], 127), (["sh", "-c", "kill $$"], 1)):
        assert code_of(*lock, *words) == code, words
    assert code_of(*lock, "sh", "-c", "sleep 4; read word; [ $word = in ]", input=b"in\n") == 0, "it outlasts the TTL"
    assert code_of(*lock, "sh", "-c", "sleep 100 > /dev/null 2>&1 & echo $! > daemon") == 0 and runs("daemon")
    os.kill(int(read("daemon")), signal.SIGKILL)
    slow_child = JOB.replace('trap "" TERM', 'trap "trap : TERM; sleep 1; touch late; exit" TERM')
    slow_child = slow_child.replace("exec sleep 100", "sleep 100 & wait")
    with holding(lock, slow_child) as holder:
        holder.terminate()
        assert holder.wait(30) == 0 and os.path.exists("cleaned") and os.path.exists("late")
        assert code_of("sh", "-c", NONE_RUNS) == 0 and not cluster.kvctl("get", "--prefix", "job/").stdout
    testing.step("exit codes, stdin, a daemon, and SIGTERM")


def each_signal_once(lock):
    pathlib.Path("counts.py").write_text("""import pathlib, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
pathlib.Path('begun').write_text('yes')
signal.sigwait([signal.SIGTERM])
pathlib.Path('count').write_text('2' if signal.sigtimedwait([signal.SIGTERM], 1) else '1')
""")
    job = f"{sys.executable} counts.py"
    for send, script in ((os.kill, f"exec {job}"), (os.killpg, f"exec {job}"), (os.kill, f"{job}; true"),
                         (os.killpg, f"{job}; true"), (os.kill, f"trap 'sleep 0.3; kill $!' TERM; {job} & wait; wait")):
        for name in ("begun", "count"):
            pathlib.Path(name).unlink(missing_ok=True)
        with subprocess.Popen([*lock[:-1], "--ttl=60", "--", "sh", "-c", script], env=clean_environment(),
                              start_new_session=True) as holder:
            read("begun")
            send(holder.pid, signal.SIGTERM)
            holder.wait(30)
            assert read("count") == "1", (send, script)
    testing.step("a signal to kvctl or to its process group arrives once, also through a shell")


def as_first_process(lock):
    if os.geteuid() != 0:
        return testing.skip_part("only root can make a PID namespace")
    for flags in (["--mount-proc"], []):
        pathlib.Path("begun").unlink(missing_ok=True)
        words = ["unshare", "--pid", "--kill-child", *flags, *lock, "sh", "-c",
                 "trap 'kill $! 2> /dev/null; exit 9' TERM; echo yes > begun; sleep 100 & wait"]
        with subprocess.Popen(words, env=clean_environment()) as outer:
            read("begun")
            os.kill(int(subprocess.check_output(["pgrep", "-P", str(outer.pid)])), signal.SIGTERM)
            assert outer.wait(30) == 9
    testing.step("as the first process of a container")


def on_a_terminal(lock):
    # Python delays a handler until the end of input() if the signal comes between the prompt and the read.
    pathlib.Path("asks.py").write_text("""import os, pathlib, signal
pathlib.Path('asker').write_text(str(os.getpid()))
assert not signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
print('waiting', flush=True)
signal.sigwait([signal.SIGINT])
for _ in range(3): print('got', input('word? ').upper(), flush=True)
assert not signal.sigpending(), 'a second Ctrl-C'
""")
    shell, terminal = pty.fork()
    if shell == 0:
        os.execvpe("bash", ["bash", "--norc", "-i"], clean_environment())

    def type_until(keys, text):
        os.write(terminal, keys.encode())
        shown, end = "", time.monotonic() + 30
        while text not in shown:
            assert select.select([terminal], [], [], max(0, end - time.monotonic()))[0], (text, shown)
            shown += os.read(terminal, 4096).decode()

    type_until(" ".join([*lock[:-1], "--ttl=60", sys.executable, "asks.py\n"]), "waiting")
    type_until("\x03", "word? ")
    type_until("one\n", "got ONE")
    type_until("\x1a", "Stopped")
    # The shell waits only for kvctl. A command that has not yet stopped would read the next keys.
    wait_until("the command has stopped", lambda: ") T " in stat_of("asker"), 30)
    type_until("fg; echo code $?\n", "asks.py")
    type_until("two\nthree\n", "code 0")
    os.close(terminal)
    os.waitpid(shell, 0)
    testing.step("the command reads the terminal, gets Ctrl-C once, and continues after Ctrl-Z")


def main():
    args = testing.arguments(__doc__)
    kvctl = os.path.abspath(testing.need_helper(args, "kvctl"))
    with Cluster(args.implementation) as cluster:
        os.chdir(cluster.directory)
        cluster.implementation.binary = os.path.join(os.path.dirname(kvctl), "kvd")
        lock = [kvctl, "--endpoints", cluster.endpoints, "lock", "--ttl=3", "job", "--"]
        lost_locks(cluster, lock)
        ordinary_ends(cluster, lock)
        each_signal_once(lock)
        as_first_process(lock)
        on_a_terminal(lock)


main()
