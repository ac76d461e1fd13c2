"""The programs in clients/, each of which holds any number of sessions of one client library.

A program reads lines `REQUEST SESSION OPERATION WORD...`, and runs the requests side by side:

    open KIND URLS USER PASSWORD TIMEOUT   no response; it does not wait for a connection. The user `-` does not log in
    update KEY REVISION SIZE TAG           puts a value that begins with the tag, if the key has this mod_revision;
                                           responds with the key's revision and tag after the call
    watch PREFIX REVISION                  prints `REQUEST event REVISION` for each event, until the library gives up
    keep LEASE                             renews the lease, until the library gives up
    list PREFIX                            responds with the number of keys. The call may take ten timeouts
    burst PREFIX PUTS CANCELS              opens PUTS * CANCELS streams of watches. Then it begins the puts of PREFIX0, PREFIX1
                                           and so on, and cancels CANCELS streams after each
    ping                                   responds at once, without a call
    close                                  no response

Only etcd's Go client, gRPC core and jetcd have `list` and `burst`.

A response is `REQUEST ok WORD...` or `REQUEST error TEXT`."""
import contextlib
import itertools
import json
import os
import subprocess
import sys
import tempfile
import threading

from lib import go_writers, registry, testing
from lib.cluster import clean_environment, die_with_parent

SOURCES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clients")
TAG_BYTES = 16
BUILT = "DRILL_CLIENT_COMMANDS"


def go(args):
    return [go_writers.build(args, os.path.join(SOURCES, "client.go"))]


def jetcd(args):
    for program in ("mvn", "javac"):
        testing.need_program(program)
    target = os.path.join(os.path.abspath(args.work_dir), "jetcd")
    pom, done = os.path.join(SOURCES, "pom.xml"), os.path.join(target, "installed")
    if not os.path.exists(done) or os.path.getmtime(done) < os.path.getmtime(pom):
        subprocess.run(["mvn", "--quiet", "--batch-mode", "--file", pom, f"-DoutputDirectory={target}",
                        "org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies"], check=True, timeout=600)
        with open(done, "w", encoding="utf-8"):
            pass
    path = f"{target}:{target}/*"
    quick = "-XX:TieredStopAtLevel=1"  # the optimising compiler would take CPU time from the members
    subprocess.run(["javac", "-J" + quick, "-cp", path, "-d", target, os.path.join(SOURCES, "Jetcd.java")], check=True,
                   timeout=300)
    return ["java", quick, "-XX:+UseSerialGC", "-cp", path, "Jetcd"]


def plain(_args):
    return [sys.executable, "-B", os.path.join(SOURCES, "plain.py")]


def library(_args):
    return [sys.executable, "-B", os.path.join(SOURCES, "library.py")]


# Each kind of client, and the function that builds its program and returns the command.
KINDS = {"go": go, "pick_first": plain, "round_robin": plain, "jetcd": jetcd, "libkvd": library, "json": plain}


def build(args, kinds):
    """The command for each kind. A build may download, so it comes before the script starts again in its own network."""
    if BUILT not in os.environ:
        os.environ[BUILT] = json.dumps({kind: KINDS[kind](args) for kind in kinds})
    return {kind: tuple(command) for kind, command in json.loads(os.environ[BUILT]).items()}


class Program:
    """Thread-safe."""

    def __init__(self, command, environment, log):
        self.log = log
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True,
                                        env=environment, preexec_fn=die_with_parent)
        self.numbers = itertools.count(1)
        self.receivers = {}
        self.lock = threading.Lock()
        threading.Thread(target=self.read, daemon=True).start()

    def send(self, *words, receiver=None):
        """`receiver(outcome, text)` gets each line of the response, on a thread of this object."""
        with self.lock:
            number = next(self.numbers)
            if receiver:
                self.receivers[number] = receiver
            print(number, *words, file=self.process.stdin, flush=True)

    def read(self):
        for line in self.process.stdout:
            number, outcome, *text = line.strip().split(" ", 2)
            receiver = self.receivers[int(number)] if outcome == "event" else self.receivers.pop(int(number))
            receiver(outcome, "".join(text))

    def close(self):
        if self.process.poll() is not None:
            self.log.seek(0)
            print(f"{self.process.args} has exited with {self.process.returncode}:\n{self.log.read()[-3000:]}", file=sys.stderr)
        self.process.kill()
        self.process.wait(10)


@contextlib.contextmanager
def running(args, commands):
    """Gives the Program for each kind."""
    tree = registry.environment_of_tree(args)
    environment = {**clean_environment(), "PYTHONPATH": tree["PYTHONPATH"], "KVD_LIBRARY": tree["KVD_LIBRARY"]}
    with contextlib.ExitStack() as stack:
        programs = {}
        for command in set(commands.values()):
            log = stack.enter_context(tempfile.TemporaryFile("w+"))
            programs[command] = stack.enter_context(contextlib.closing(Program(command, environment, log)))
        yield {kind: programs[command] for kind, command in commands.items()}
