"""kvctl's commands about users, roles and authentication do what etcdctl 3.7 does: output in all formats, errors, exit
codes and prompts, each program on a server of its own. Tokens that end while a command runs are renewed. `auth can` says
what the server does. `short` compares one output format, and needs an etcd 3.7 that is built already."""
import os
import pty
import random
import re
import select
import subprocess
import sys
import termios

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import Authority
from lib.cluster import Cluster, clean_environment, die_with_parent, wait_until
from lib.releases import program, released_etcd

FORMATS = ("simple", "fields", "json", "protobuf", "table")
FAST_LOGINS = ["--bcrypt-cost", "4"]
# etcdctl 3.7 draws tables with other characters than 3.4 and kvctl.
LINES = str.maketrans("─│┌┬┐├┼┤└┴┘", "-|+++++++++")
ROOT, ALICE = ["--user", "root:pw"], ["--user", "alice:secret"]

# (words, input); without an input the words are enough.
BEFORE = [
    "auth status", "auth enable", "auth enable x", "auth disable x", "auth status x", "user list", "role list",
    "user list x", "role list x", "user add", "user add :x", "user add root:pw", "user add root:pw", "user add a b",
    "user add alice --new-user-password secret", "user add carol --no-password", "user get alice", "user get none",
    "user get", "user delete", "user delete none", "user passwd", ("user passwd none --interactive=false", "word\n"),
    ("user add bob --interactive=false", "  word \n"), ("user add dave --interactive=false", "word"),
    ("user add eve", "typed\ntyped\n"), ("user add eve2", " blanks around \nblanks around\n"), ("user add x", "a\nb\n"),
    ("user add x", "\n"), ("user add x", ""), ("user passwd eve", "other\nother\n"), ("user passwd eve", "a\nb\n"),
    ("user passwd bob --interactive=false", "word\n"),
    "role add", "role add reader", "role add reader", "role add writer", "role get", "role get none", "role get reader",
    "role delete", "role delete none", "role grant-permission reader read", "role grant-permission reader exec k",
    "role grant-permission reader read app/ --prefix", "role grant-permission reader READ one",
    "role grant-permission reader readwrite a b", "role grant-permission reader read z --from-key",
    "role grant-permission reader read a b --prefix", "role grant-permission reader read a b --from-key",
    "role grant-permission reader read a --prefix --from-key", "role grant-permission reader read b a",
    "role grant-permission none read a", ["role", "grant-permission", "writer", "write", "", "--prefix"],
    ["role", "grant-permission", "writer", "read", "", "--from-key"], ["role", "grant-permission", "writer", "read", ""],
    "role grant-permission writer write \xff --prefix", "role get reader", "role get writer",
    "role revoke-permission reader", "role revoke-permission reader none", "role revoke-permission reader one",
    "role revoke-permission reader a b", "role revoke-permission reader z --from-key",
    "user grant-role", "user grant-role alice none", "user grant-role none reader", "user grant-role alice reader",
    "user grant-role alice reader", "user get alice", "user get alice --detail", "user revoke-role",
    "user revoke-role alice none", "user list", "role list", "put app/x 1", "put other 1", "auth enable", "auth status",
]
# With authentication on.
DURING = [
    "get app/x", "put app/x 2", "user list", "auth status", "auth disable", "member list", "lease grant 10",
    "--user root:wrong get app/x", "--user none:pw get app/x", "--user root:wrong lease grant 10",
    "--user root:wrong member list", "--user root:wrong endpoint status", "--user root:wrong lock l true",
    "--user root:wrong snapshot save /nonexistent/x", "--user root:wrong watch app/x", "--user carol:pw get app/x",
    "--user root:wrong user add", "--user= get app/x", "--user root: get app/x",
    "--auth-jwt-token wrong get app/x",
    ("--user alice get app/x", "secret\n"), ("--user alice get app/x", "wrong\n"),
    ("--user root user add frank", "new\nnew\npw\n"),
    "--user alice --password secret get app/x", "--user alice:wrong --password secret get app/x",
    *(["--user", "alice:secret", *words.split()] for words in (
        "get app/x", "get app/ --prefix", "get other", "put app/x 2", "del app/x", "get a z", "user list", "role list",
        "user get alice", "user get alice --detail", "user get root", "role get reader", "role get writer", "auth disable",
        "member list", "member add m --peer-urls http://127.0.0.1:1", "compaction 1", "alarm list",
        "lease list -w simple", "endpoint health -w simple", "defrag", "move-leader 1")),
    ([*ALICE, "txn"], "\nput app/x 1\n\n\n"),
    *(["--user", "root:pw", *words.split()] for words in (
        "get other", "put other 2", "role get root", "user get root", "user get root --detail", "user delete root",
        "role delete root", "user revoke-role root root", "role grant-permission root read k", "user revoke-role alice reader",
        "auth status", "role delete writer", "user delete bob", "auth disable")),
]
AFTER = ["auth status", "auth disable", "--user root:pw get other", "--user none:wrong get other", "get other"]


def normalise(text):
    """Without what differs from one cluster, or one run, to the next."""
    text = re.sub(r'"(ClusterID|MemberID|RaftTerm|ID)" : \d+|"(cluster_id|member_id|raft_term|ID)":\d+', "ID", text)
    text = re.sub(r"took = \S+|\"Took\" : \S+|\"took\":\"[^\"]+\"|127\.0\.0\.1:\d+|\. took \S+", "RUN", text)
    text = re.sub(r"\b[0-9a-f]{12,16}\b|remaining\(\d+s\)", "ID", text)
    # The columns of a table are as wide as the IDs.
    text = re.sub(r"^[+|].*", lambda row: re.sub(r"([ -])\1+", r"\1", row[0]), text, flags=re.MULTILINE)
    # The client's own log, and what etcdctl's prompt says about a standard input that is no terminal.
    return [line for line in text.splitlines() if not line.startswith(('{"level"', "stty:"))]


def environment():
    """With time for logins on a busy machine."""
    return {**clean_environment(), "ETCDCTL_DIAL_TIMEOUT": "30s", "ETCDCTL_COMMAND_TIMEOUT": "30s"}


def run(binary, cluster, words, stdin=None, variables=None):
    """Output, errors and exit code. Without an input, reading it ends at once."""
    result = subprocess.run([binary, "--endpoints", cluster.endpoints, *words], input=(stdin or "").encode("latin-1"),
                            capture_output=True, timeout=60, env={**environment(), **(variables or {})})
    return result.stdout, result.stderr.decode(errors="replace"), result.returncode


def comparable(result, binary_output):
    out, err, code = result
    # A message has the IDs of its cluster in it, in numbers of different lengths.
    out = [bool(out)] if binary_output else normalise(out.decode(errors="backslashreplace").translate(LINES))
    return out, normalise(err), code


def compare(kvctl, etcdctl, servers, formats):
    differences = 0
    for output in formats:
        for step in [*BEFORE, *DURING, *AFTER]:
            words, stdin = step if isinstance(step, tuple) else (step, None)
            words = words.split(" ") if isinstance(words, str) else words
            words = [word.encode("latin-1") for word in words]
            if b"-w" not in words:
                words = [*words, "-w", output]
            expected, actual = (comparable(run(binary, cluster, words, stdin), output == "protobuf")
                                for binary, cluster in zip((etcdctl, kvctl), servers))
            if expected != actual:
                differences += 1
                print(f"{words} {stdin!r}\n  etcdctl: {expected}\n  kvctl:   {actual}")
        clean(etcdctl, servers)
    assert differences == 0, f"{differences} commands differ"


def clean(etcdctl, servers):
    """Removes all users, roles and keys."""
    for cluster in servers:
        for kind in ("user", "role"):
            for name in run(etcdctl, cluster, [kind, "list"])[0].decode().split("\n"):
                assert not name or run(etcdctl, cluster, [kind, "delete", name])[2] == 0
        run(etcdctl, cluster, ["del", "--prefix", ""])


def set_up(etcdctl, cluster):
    for words in ("user add root:pw", "user add alice:secret", "role add reader",
                  "role grant-permission reader readwrite app/ --prefix", "user grant-role alice reader", "auth enable"):
        out, err, code = run(etcdctl, cluster, words.split())
        assert code == 0, (words, out, err)


def variables(kvctl, etcdctl, cluster):
    for settings in ({"ETCDCTL_USER": "alice:secret"}, {"ETCDCTL_USER": "alice", "ETCDCTL_PASSWORD": "secret"},
                     {"ETCDCTL_AUTH_JWT_TOKEN": "wrong"}):
        expected, actual = (comparable(run(binary, cluster, ["get", "app/x"], None, settings), False)
                            for binary in (etcdctl, kvctl))
        assert expected == actual, (settings, expected, actual)
    assert run(kvctl, cluster, ["put", "app/x", "1"], None, {"KVCTL_USER": "alice:secret"})[2] == 0


def type_password(binary, cluster, words, answers):
    """Runs a program on a terminal, types an answer to each prompt, and returns what the terminal has shown."""
    main, terminal = pty.openpty()
    process = subprocess.Popen([binary, "--endpoints", cluster.endpoints, *words], stdin=terminal, stdout=terminal,
                               stderr=terminal, env=environment(), start_new_session=True)
    os.close(terminal)
    shown = ""
    while True:
        if not select.select([main], [], [], 20)[0]:
            process.kill()
            raise AssertionError(f"{words}: no output after {shown!r}")
        try:
            shown += os.read(main, 1000).decode()
        except OSError:  # the program has ended
            break
        if answers and shown.endswith(": "):
            wait_until("the terminal shows no input", lambda: not termios.tcgetattr(main)[3] & termios.ECHO, 20)
            os.write(main, answers.pop(0).encode() + b"\n")
    os.close(main)
    return normalise(shown), process.wait(20)


def terminals(kvctl, etcdctl, cluster):
    """Passwords are not shown."""
    for words, answers in ((["--user", "alice", "get", "app/x"], ["secret"]),
                           (["--user", "root:pw", "user", "passwd", "alice"], ["secret", "secret"]),
                           (["--user", "root", "user", "passwd", "alice"], ["secret", "secret", "pw"])):
        expected, actual = (type_password(binary, cluster, words, list(answers)) for binary in (etcdctl, kvctl))
        assert expected == actual, (expected, actual)
        assert "secret" not in "".join(actual[0]) and actual[1] == 0, actual


def access(kvctl, etcdctl, cluster, questions):
    """`auth can` against what the server does, for random permissions."""
    seed = testing.seed("AUTH_SEED")
    print(f"AUTH_SEED={seed}")
    rng = random.Random(seed)

    def interval():
        start, end = rng.choice("abcdef"), rng.choice("abcdefg")
        return rng.choice([[start], [start, end] if start < end else [start], [start, "--prefix"], [start, "--from-key"]])

    def root(*words):
        out, err, code = run(etcdctl, cluster, [*ROOT, *words])
        assert code == 0, (words, err)
        return out

    verdicts = set()

    def ask(operation, keys):
        request = {"get": ["get", *keys], "put": ["put", *keys, "v"], "delete": ["del", *keys, "--range"]}[operation]
        _, err, code = run(etcdctl, cluster, ["--user", "joe:pw", *request])
        assert code == 0 or "permission denied" in err, err
        # joe may ask about himself.
        out, err, can = run(kvctl, cluster, ["--user", "joe:pw", "auth", "can", "joe", operation, *keys])
        assert can == (0 if code == 0 else 7), (operation, keys, code, out, err, root("user", "get", "joe", "--detail"))
        assert out.startswith(b"yes: role " if code == 0 else b"no: no role of user joe "), out
        verdicts.add(can)

    root("user", "add", "joe:pw")
    ask("get", ["before he has a role"])
    for role in ("one", "two"):
        root("role", "add", role)
        root("user", "grant-role", "joe", role)
        for _ in range(3):
            root("role", "grant-permission", role, rng.choice(["read", "write", "readwrite"]), *interval())
    for _ in range(questions):
        operation, keys = rng.choice(["get", "put", "delete"]), interval()
        ask(operation, keys[:1] if operation == "put" else keys)
    root("role", "grant-permission", "one", "readwrite", "his own")
    ask("put", ["his own"])
    assert len(verdicts) == 2
    assert run(kvctl, cluster, [*ROOT, "auth", "can", "root", "put", "x"])[0] == \
        b"yes: role root has WRITE for [, <open ended>\n"


def renewal(kvctl, etcdctl, implementation):
    """JWTs end with their time, and with each change of users and roles."""
    with Cluster(implementation, 1, FAST_LOGINS) as cluster:
        authority = Authority(cluster.directory)
        authority.issue("token")
        public = os.path.join(cluster.directory, "token.pub")
        key = authority.path("token.key")
        subprocess.run(["openssl", "ec", "-in", key, "-pubout", "-out", public], check=True, capture_output=True)
        member = cluster.members[0]
        member.stop()
        member.extra_args = ["--auth-token", f"jwt,pub-key={public},priv-key={key},sign-method=ES256,ttl=2s"]
        member.start()
        member.wait_healthy()
        set_up(etcdctl, cluster)

        def start(*words, stdin=None):
            return subprocess.Popen([kvctl, "--endpoints", cluster.endpoints, *ROOT, *words], stdin=stdin,
                                    stdout=subprocess.PIPE, text=True, env=environment(),
                                    preexec_fn=die_with_parent)

        watch, lock = start("watch", "-i", stdin=subprocess.PIPE), start("lock", "mutex", "--ttl", "3")
        try:
            watch.stdin.write("watch app/1\n")
            watch.stdin.flush()
            assert lock.stdout.readline().startswith("mutex/")
            for i in range(4):
                wait_until("another revision", lambda: run(etcdctl, cluster, [*ROOT, "role", "add", f"r{i}"])[2] == 0, 5)
                wait_until("the lease is renewed", lambda: lock.poll() is None, 1)
                select.select([], [], [], 1.5)
            assert lock.poll() is None, "the lock was lost"
            watch.stdin.write("watch app/2\n")
            watch.stdin.flush()
            # The watch begins some time after its line.
            def put():
                for key in ("app/1", "app/2"):
                    assert run(etcdctl, cluster, [*ROOT, "put", key, "v"])[2] == 0
                return select.select([watch.stdout], [], [], 0.2)[0]

            wait_until("an event", put, 10)
            seen = set()
            while seen != {"app/1", "app/2"}:
                assert watch.stdout.readline() == "PUT\n"
                seen.add(watch.stdout.readline().strip())
                assert watch.stdout.readline() == "v\n"
                put()
            lock.terminate()
            assert lock.wait(20) == 0
            assert run(etcdctl, cluster, [*ROOT, "get", "mutex", "--prefix"])[0] == b"", "the lock is free"
        finally:
            for process in (watch, lock):
                process.kill()
                process.communicate()


def main():
    args = testing.arguments(__doc__, server=["etcd", "kvd"], length=["short", "long"])
    kvctl = testing.need_helper(args, "kvctl")
    etcdctl = program("3.7", "etcdctl", build=args.length == "long")
    server = released_etcd("3.7") if args.server == "etcd" else args.implementation
    with Cluster(server, 1, FAST_LOGINS) as first, Cluster(server, 1, FAST_LOGINS) as second:
        compare(kvctl, etcdctl, (first, second), FORMATS if args.length == "long" else FORMATS[:1])
        testing.step("the same output as etcdctl's")
        set_up(etcdctl, first)
        variables(kvctl, etcdctl, first)
        terminals(kvctl, etcdctl, first)
        testing.step("variables and prompts")
        access(kvctl, etcdctl, first, 200 if args.length == "long" else 30)
        testing.step("auth can says what the server does")
    renewal(kvctl, etcdctl, server)
    testing.step("watches, leases and locks outlive their tokens")


if __name__ == "__main__":
    main()
