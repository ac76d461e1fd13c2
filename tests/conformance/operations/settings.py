#!/usr/bin/env python3
"""kvd --check-config, kvctl migrate --settings, the log at a terminal, and the rotation of log files."""
import contextlib
import datetime
import gzip
import json
import os
import pathlib
import pty
import re
import select
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lib import releases, testing  # noqa: E402
from lib.certificates import run  # noqa: E402
from lib.cluster import Cluster, Implementation, clean_environment, die_with_parent, free_port, wait_until  # noqa: E402


def contents(directory):
    return {path: path.is_file() and path.read_bytes() for path in pathlib.Path(directory).rglob("*")}


def check(member, *flags, **variables):
    return subprocess.run([*member.command(), "--check-config", *flags], env=clean_environment() | variables, capture_output=True,
                          text=True, timeout=60, check=False)


def check_before_the_first_start(member):
    directory = member.cluster.directory
    before = contents(directory)
    good = check(member, "--discovery-password=hunter2", f"--log-outputs={directory}/logs/kv.log", ETCD_SNAPSHOT_COUNT="17\r")
    assert good.returncode == 0, good.stderr
    for line in ("name: m0 +# command line", "snapshot-count: 17 +# ETCD_SNAPSHOT_COUNT", "max-wals: 5 +# default",
                 "discovery-password: <hidden>"):
        assert re.search("^" + line, good.stdout, re.MULTILINE), (line, good.stdout)
    assert "carriage return" in good.stderr and "hunter2" not in good.stdout + good.stderr, good.stderr
    with socket.create_server(("127.0.0.1", member.client_port)):
        bad = check(member, "--max-wal", "3", "--log-level=loud", "--election-timeout=100", "--peer-cert-file=none.pem",
                    "--peer-key-file=none.key", f"--listen-peer-urls={member.peer_url.replace('http', 'https')}",
                    f"--audit-log={directory}", "--backup-to=nowhere", "--name=other",
                    ETCD_MAX_TXN_OPS="many")
    assert bad.returncode == 1
    errors = [line for line in bad.stderr.splitlines() if line.startswith("error: ")]
    causes = ("did you mean --max-wals?", "--log-level", "--election-timeout", "none.", "audit log", "--backup-to", "local name",
              "ETCD_MAX_TXN_OPS", "in use")
    assert len(errors) == len(causes) and all(cause in bad.stderr for cause in causes), bad.stderr
    assert contents(directory) == before
    piped = subprocess.run([member.command()[0], "--check-config", "--config-file=/dev/stdin"],
                           input="name: piped\nlog-level: loud", capture_output=True, text=True, timeout=60, check=False)
    assert re.search("^name: piped +# /dev/stdin:1", piped.stdout, re.MULTILINE), piped


def check_names_the_proxy(member):
    other = "http://192.0.2.2:2380"
    for exempt, is_named in (("", True), ("192.0.2.0/24", False)):
        done = check(member, f"--initial-cluster=m0={member.peer_url},m1={other}", HTTP_PROXY="user:hunter2@127.0.0.1:3128",
                     NO_PROXY=exempt)
        assert done.returncode == 0 and "hunter2" not in done.stdout + done.stderr, done
        assert (f"{other} only through the proxy 127.0.0.1:3128" in done.stderr) == is_named, done.stderr


def data_directory_stays(member):
    """Odd forms of settings do not lead to another data directory."""
    with tempfile.TemporaryDirectory() as directory:
        def checked(variables, *flags):
            result = subprocess.run([os.path.abspath(member.command()[0]), "--check-config", *flags], cwd=directory,
                                    env=clean_environment() | variables, capture_output=True, text=True, timeout=60, check=False)
            return result.stdout + result.stderr

        def of_file(text):
            pathlib.Path(directory, "kvd.yml").write_text(text)
            return checked({}, "--config-file=kvd.yml")

        for name in "ab":
            pathlib.Path(directory, name + ".yml").write_text(f"data-dir: {name}\n")
        assert "\ndata-dir: a " in checked({"ETCD_CONFIG_FILE": "a.yml", "KVD_CONFIG_FILE": "b.yml"})
        pathlib.Path(directory, " ").mkdir()
        assert '\ndata-dir: " " ' in checked({"ETCD_DATA_DIR": " "})
        beside = checked({"export ETCD_NAME": "a"}, "--name=b")
        assert "is ignored beside --name" in beside and "conflicting" not in beside, beside
        assert "too large with its aliases" in of_file(f"x: &a {'a' * 100_000}\ncors: [{'*a,' * 400}]")


def check_beside_a_running_member(member):
    result = check(member)
    assert result.returncode == 0 and "a member runs on" in result.stderr, result.stderr
    for flags in ([], [f"--listen-{kind}-urls=http://127.0.0.1:{free_port()}" for kind in ("peer", "client")]):
        second = run([*member.command(), *flags])
        assert second.returncode == 1 and f"a member runs on {member.data_dir}" in second.stderr.splitlines()[-1], second.stderr


def check_of_a_stopped_member(member):
    before = contents(member.data_dir)
    assert check(member).returncode == 0
    elsewhere = f"http://127.0.0.1:{free_port()}"
    moved = check(member, f"--initial-advertise-peer-urls={elsewhere}", f"--initial-cluster=m0={elsewhere},m1=http://127.0.0.1:1")
    assert moved.returncode == 1 and "If all addresses have changed" in moved.stderr, moved.stderr
    assert contents(member.data_dir) == before


def migration_stops_at_bad_settings(cluster):
    path = pathlib.Path(cluster.directory, "etcd.yml")
    path.write_text("name: m0\nenable-pprof: maybe\nelection-timeout: 100\n")
    result = cluster.kvctl("migrate", "--yes", f"--settings={path}", check=False)
    assert result.returncode != 0 and "enable-pprof" in result.stderr and "--election-timeout" in result.stderr, result
    path.write_text("<<: {name: m0}\nenable-pprof: yes\nmax-snapshots: 1\n")
    assert "--max-snapshots has no effect" in cluster.kvctl("migrate", "--dry-run", f"--settings={path}").stdout


def dry_run_reads_the_flags_of_etcd(kvd):
    etcd = Implementation("etcd", binary=releases.program("3.7", "etcd", build=False))
    with Cluster(etcd, 3, ["--client-cert-auth"]) as cluster:
        result = run([os.path.join(os.path.dirname(kvd), "kvctl"), "--endpoints", cluster.endpoints, "migrate", "--dry-run"])
    assert result.returncode == 1 and "m2: --client-cert-auth would not protect" in result.stderr, result


def log_at_a_terminal(member, flags, until, name="kvd"):
    """The lines up to the one that contains `until`."""
    ours, theirs = pty.openpty()
    program, *arguments = member.command()
    process = subprocess.Popen([name, *arguments, *flags], executable=program, stderr=theirs, env=clean_environment(),
                               preexec_fn=die_with_parent)
    text = bytearray()

    def has_come():
        if select.select([ours], [], [], 0)[0]:
            text.extend(os.read(ours, 1 << 16))
        return re.search(re.escape(until.encode()) + b".*\n", text)

    try:
        return text[:wait_until(f"the log has {until}", has_come, 60, pause=0.01).end()].decode().splitlines()
    finally:
        process.kill()
        process.wait()
        os.close(ours)
        os.close(theirs)


def terminal(member):
    lines = log_at_a_terminal(member, [], "/ui")
    assert all(re.match(r"\d\d:\d\d:\d\d (INFO|WARN) ", line) for line in lines), lines
    assert lines[-1].endswith(f"url={member.client_url}/ui"), lines
    assert json.loads(log_at_a_terminal(member, ["--log-format=json"], "Running")[0])["level"] == "info"
    assert json.loads(log_at_a_terminal(member, [], "Running", name="/usr/local/bin/etcd")[0])["level"] == "info"
    log_at_a_terminal(member, [f"--log-outputs={member.log_path}", "--audit-log=/"], "kvd: cannot open the audit log")


def rotation(member):
    logs = pathlib.Path(member.cluster.directory, "logs")
    logs.mkdir()
    zone = datetime.timezone(datetime.timedelta(hours=9))

    def rotated(hours):
        return (datetime.datetime.now(zone) - datetime.timedelta(hours=hours)).strftime("kv-%Y-%m-%dT%H-%M-%S.000.log")

    recent, old, foreign = rotated(20), rotated(30) + ".gz", ["kv-notes.log", "other-2001-01-01T00-00-00.000.log", "kv.1.log"]
    for name in (recent, recent + ".gz", old, *foreign):  # the compression of `recent` was interrupted
        (logs / name).write_text(name)
        os.utime(logs / name, (0, 0))
    full = b"x" * ((1 << 20) - 1) + b"\n"
    (logs / "kv.log").write_bytes(full)
    flags = [f"--log-outputs=file://{logs}/kv.log", "--enable-log-rotation",
             '--log-rotation-config-json={"maxsize": 1, "MaxAge": 1, "localtime": true, "compress": true}']
    process = subprocess.Popen([*member.command(), *flags], env=clean_environment() | {"TZ": "Asia/Tokyo"},
                               preexec_fn=die_with_parent)
    try:
        def new_files():
            names = set(os.listdir(logs)) - {"kv.log", recent + ".gz", *foreign}
            return len(names) == 1 and min(names).endswith(".gz") and min(names) != old and names
        new, = wait_until("old files are removed, and the others compressed", new_files, 60)
    finally:
        process.kill()
        process.wait()
    assert gzip.decompress((logs / new).read_bytes()) == full
    assert gzip.decompress((logs / (recent + ".gz")).read_bytes()) == recent.encode()
    assert rotated(1) < new < rotated(-1), new
    assert all((logs / name).exists() for name in foreign)


def main():
    args = testing.arguments(__doc__)
    with contextlib.closing(Cluster(args.implementation, 1)) as cluster:
        member = cluster.members[0]
        check_before_the_first_start(member)
        check_names_the_proxy(member)
        data_directory_stays(member)
        member.start()
        member.wait_healthy()
        check_beside_a_running_member(member)
        migration_stops_at_bad_settings(cluster)
        dry_run_reads_the_flags_of_etcd(args.implementation.binary)
        member.stop()
        check_of_a_stopped_member(member)
        testing.step("settings are checked")
        terminal(member)
        rotation(member)
        testing.step("the log")


if __name__ == "__main__":
    main()
