"""What the tools do with users' words: omitted flags, flags without effect, and odd names in advice and on a terminal."""
import contextlib
import json
import os
import pty
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Member, clean_environment

CLEAR_SCREEN = "\x1b[2J"


def run(*words, code=0, **variables):
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False,
                          env=clean_environment() | variables)
    assert done.returncode == code, done
    return done


def on_terminal(*words):
    reader, terminal = pty.openpty()
    shown = b""
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=terminal, stderr=terminal, env=clean_environment()):
        os.close(terminal)
        with contextlib.suppress(OSError):  # Linux reports the end as EIO
            while part := os.read(reader, 4096):
                shown += part
    os.close(reader)
    return shown.decode()


def omitted_flags(ctl):
    def stored(prefix):
        return json.loads(run(*ctl, "get", "/_kvd/limits/" + prefix, "--print-value-only").stdout)

    for flag, code, limit in (("--max-bytes=1KiB", 0, {"max_bytes": 1024}),
                              ("--writes-per-second=5", 0, {"max_bytes": 1024, "writes_per_second": 5}),
                              ("--max-bytes=7", 0, {"max_bytes": 7, "writes_per_second": 5}),
                              ("--max-bytes=0", 0, {"writes_per_second": 5}),
                              ("--writes-per-second=0", 128, {"writes_per_second": 5})):
        run(*ctl, "limit", "set", "t/", flag, code=code)
        assert stored("t/") == limit, flag
    with ThreadPoolExecutor() as pool:
        for n in range(10, 15):
            list(pool.map(lambda flag: run(*ctl, "limit", "set", "t/", flag), [f"--max-bytes={n}", f"--writes-per-second={n}"]))
            assert stored("t/") == {"max_bytes": n, "writes_per_second": n}


def unreadable_limit(ctl):
    for words in ("user add root:word", "user add ann:word", "role add r", "role grant-permission r write /_kvd/ --prefix",
                  "user grant-role ann r", "auth enable"):
        run(*ctl, *words.split())
    words = [*ctl, "--user=ann:word", "limit", "set", "t/", "--max-bytes=1"]
    assert "must give all of --max-bytes, --writes-per-second" in run(*words, code=1).stderr
    run(*words, "--writes-per-second=0")


def flags_without_effect(ctl, kvutl):
    for words, flag in (([*ctl, "ls"], "--write-out=table"), ([*ctl, "ls"], "--hex"), ([*ctl, "get", "k"], "--show-secrets"),
                        ([*ctl, "del", "k"], "--password=word"), ([*ctl, "del", "k"], "--discovery-srv-name=x")):
        run(*ctl, "put", "k", "kept")
        assert f"{flag.split('=')[0]} has no effect" in run(*words, flag, code=128).stderr
        assert "kept" in run(*ctl, "get", "k").stdout and not run(*words).stderr
    for words in ([*ctl, "get", "k", "--password=", "--discovery-srv-name=", "--insecure-discovery=false"],
                  [*ctl, "defrag", "--hex"], [kvutl, "version", "--timeout=1s"]):
        assert not run(*words).stderr, "a script for etcd's tools can have these"
    assert not run(*ctl, "ls", ETCDCTL_WRITE_OUT="table").stderr
    assert not run(*ctl, "version", "--write-out=json").stderr, "etcdctl ignores the format silently"


def odd_names(cluster, ctl, kvutl):
    key = "/é" + CLEAR_SCREEN
    run(*ctl, "put", key, "v")
    for words in ([*ctl, "ls"], [*ctl, "status"], [*ctl, "migrate", "--dry-run"], [*ctl, "member", "remove", "none"],
                  [kvutl, "check", cluster.directory + key]):
        shown = on_terminal(*words)
        assert "\x1b" not in shown and r"é\x1b[2J" in shown, (words, shown)
    assert key in run(*ctl, "ls").stdout and key in on_terminal(*ctl, "get", key)
    name = "a $HOME `id`"
    steps = run(*ctl, "member", "recover", name, "--peer-urls", cluster.spare("a").peer_url, "--wait=0s", code=1)
    assert f"member recover '{name}' --peer-urls" in steps.stderr, steps
    setting = next(line for line in steps.stdout.splitlines() if "ETCD_NAME" in line)
    assert run("sh", "-c", setting + '; printf %s "$ETCD_NAME"').stdout == name


def doubtful_passwords(cluster, ctl):
    bundle = run(*ctl, "--user=root:wrong", "support-bundle", "--output", cluster.directory + "/bundle")
    assert "lacks the status" in bundle.stderr, bundle
    run(*ctl, "--user=root:word", "auth", "disable")
    assert "line end" in run(*ctl, "--user=root", "auth", "enable", "--create-root", ETCDCTL_PASSWORD="word\r\n").stderr


def main():
    args = testing.arguments(__doc__)
    cluster = Cluster(args.implementation, 0, ["--bcrypt-cost=4"])
    cluster.found([Member(cluster, "é" + CLEAR_SCREEN)])
    ctl = [testing.need_helper(args, "kvctl"), "--endpoints", cluster.endpoints, "--command-timeout=30s", "--dial-timeout=30s"]
    kvutl = testing.need_helper(args, "kvutl")
    with cluster:
        omitted_flags(ctl)
        flags_without_effect(ctl, kvutl)
        odd_names(cluster, ctl, kvutl)
        unreadable_limit(ctl)
        doubtful_passwords(cluster, ctl)


main()
