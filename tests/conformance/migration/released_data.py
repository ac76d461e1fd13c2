"""This build opens what each release has stored: fixtures/release-VERSION.tar.xz.

A fixture has the directory of a member that was killed, and the responses that it gave. From 0.2.0 on it has users and an
archive. From 0.4.0 on it has a cluster file, and the member has taken over in a failover. The keys in that file protect nothing.
`record` writes the fixture of the release whose kvd is in --bin-dir; kvctl and kvutl must be there too.
"""
import json
import os
import pathlib
import random
import re
import subprocess
import sys
import tarfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import kvd_releases, testing
from lib.bootstrap import Scratch
from lib.cluster import clean_environment, die_with_parent, wait_until

FIXTURES = pathlib.Path(__file__).resolve().parents[1] / "fixtures"
PATIENCE = 90


class Site:
    def __init__(self, args, directory, version):
        self.bin, self.directory = pathlib.Path(args.bin_dir).resolve(), pathlib.Path(directory)
        self.fixture = FIXTURES / f"release-{version}.tar.xz"
        number = tuple(map(int, version.split(".")))
        self.has_archive, self.has_file = number >= (0, 2), number >= (0, 4)
        self.file = ["--cluster-file=cluster.yaml"] if self.has_file else []
        self.archive = f"file://{directory}/archive"
        self.login = ["--user=root:secret"] if self.has_archive else []

    def spawn(self, program, *words, **streams):
        return subprocess.Popen([self.bin / program, *words], cwd=self.directory, env=clean_environment(), text=True,
                                preexec_fn=die_with_parent, **streams)

    def run(self, *command, check=True):
        process = self.spawn(*command, stdout=subprocess.PIPE)
        output, _ = process.communicate(timeout=PATIENCE)
        assert not check or process.returncode == 0, command
        return output if process.returncode == 0 else None

    def client(self):
        tls = ["--cacert=kvd-app-ca.pem", "--cert=kvd-app.pem", "--key=kvd-app.key"] if self.has_file else []
        return ["kvctl", "--endpoints=127.0.0.1:2379", *tls, *self.login]

    def kvctl(self, *words, check=True):
        return self.run(*self.client(), *words, check=check)

    def start(self, name="m1", data=None):
        archive = [f"--backup-to={self.archive}", "--backup-sync-interval=1s"] if self.has_archive else []
        return self.spawn("kvd", f"--name={name}", f"--data-dir={data or name}", "--log-level=error", *self.file, *archive)

    def keys(self):
        return json.loads(wait_until("a read", lambda: self.kvctl("get", "", "--prefix", "-w", "json", check=False), PATIENCE))

    def state(self):
        keys = self.keys()
        del keys["header"]["raft_term"]
        return {"keys": keys, "leases": sorted(self.kvctl("lease", "list").split()), "members": self.kvctl("member", "list"),
                "hash": json.loads(self.kvctl("endpoint", "hashkv", "-w", "json"))[0]["HashKV"]["hash"],
                "access": self.login and self.kvctl("auth", "status") + self.kvctl("role", "get", "reader")}


def stop(process, orderly=False):
    process.terminate() if orderly else process.kill()
    process.wait(PATIENCE)


def write(site, prefix):
    site.keys()
    for number in range(12):
        site.kvctl("put", f"{prefix}/{number % 5}", random.randbytes(20).hex())
    site.kvctl("put", f"{prefix}/large", "large" * 4000, "--lease", site.kvctl("lease", "grant", "100000").split()[1])
    site.kvctl("del", f"{prefix}/3")


def wait_for_archive(site):
    if site.has_archive:
        last = f"*/log-*-*-{site.keys()['header']['revision']:016x}-*"
        wait_until("the archive", lambda: list((site.directory / "archive").glob(last)), PATIENCE)


def record(site):
    (site.directory / "archive").mkdir()
    if site.has_file:
        site.run("kvutl", "init", "m1=127.0.0.1", "m2=127.0.0.2")
        site.run("kvutl", "client", "app", "--lifetime=400000h", *site.file)
        other = site.start("m2")
    member = site.start()
    write(site, "first")
    for command in ("role add reader", "role grant-permission reader read a z", "user add root:secret", "auth enable"):
        if site.login:
            site.kvctl(*command.split())
    site.kvctl("compaction", "5")
    if site.has_file:
        stop(other)
    stop(member, orderly=True)
    member = site.start()
    if site.has_file:
        wait_until("a plan", lambda: site.kvctl("failover", "--dry-run", check=False), PATIENCE)
        failover = site.spawn(*site.client(), "failover", "--yes")
        member.wait(PATIENCE)
        member = site.start()
        assert failover.wait(PATIENCE) == 0
    # Otherwise the base could contain the later writes, and a restore would replay no log.
    wait_for_archive(site)
    write(site, "later")
    state = site.state()
    wait_for_archive(site)
    stop(member)
    (site.directory / "state.json").write_text(json.dumps(state))
    with tarfile.open(site.fixture, "w:xz") as fixture:
        for path in sorted(set(site.directory.iterdir()) - {site.directory / "m2"}):
            fixture.add(path, path.name, filter=lambda file: None if file.name.endswith(".tmp") else file)


def check(site):
    subprocess.run(["tar", "-xf", site.fixture, "-C", site.directory], check=True)
    expected = json.loads((site.directory / "state.json").read_text())
    released = expected["keys"]["kvs"]
    if site.has_archive:
        url = "https://127.0.0.1:2380" if site.has_file else "http://localhost:2380"
        site.run("kvutl", "restore", f"--from={site.archive}", "--data-dir=restored", "--name=m1", f"--initial-cluster=m1={url}",
                 f"--initial-advertise-peer-urls={url}")
    for _ in range(2):
        member = site.start()
        assert site.state() == expected
        site.kvctl("put", "new", "value")
        expected = site.state()
        stop(member)
    if site.has_archive:
        member = site.start(data="restored")
        restored = site.keys()
        assert restored["kvs"] == released and restored["header"]["revision"] > expected["keys"]["header"]["revision"]
        stop(member)


def main():
    args = testing.arguments(__doc__, action=["open", "record"])
    testing.enter_own_network()
    versions = list(kvd_releases.COMMITS)
    if args.action == "record":
        said = subprocess.check_output([args.implementation.binary, "--version"], text=True)
        versions = re.findall(r"kvd Version: (\S+)", said)
    assert versions
    for version in versions:
        with Scratch() as directory:
            (record if args.action == "record" else check)(Site(args, directory, version))
        testing.step(f"{args.action}: {version}")


main()
