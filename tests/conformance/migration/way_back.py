"""After a takeover, the way back leads to the same etcd, with the writes since. Nobody has prepared for it.

`one`: a single member goes back by an export and by a backup. `three`: a cluster goes back by `kvctl migrate` and by exports.
Both also start from version 3.7, which kvd 0.5 gave a cluster after its takeover.
`detours`: an etcd that is newer than the cluster, a lost majority, and a store of the library.
"""
import json
import os
import re
import shutil
import subprocess
import sys
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.migration import Migration, MovingMember
from lib.releases import RELEASES, ROOT, program, released_etcd

# The leader looks at the version every 4 seconds.
VERSION_CHECK_SECONDS = 5


def version_of(member):
    with urllib.request.urlopen(member.client_url + "/version", timeout=10) as response:
        return json.load(response)["etcdcluster"].rpartition(".")[0]


class Trial(Cluster):
    def __init__(self, args, size):
        super().__init__(args.implementation, 0)
        self.release = args.release
        self.programs = {"kvd": args.implementation, "etcd": released_etcd(args.release)}
        self.tools = {name: testing.need_helper(args, name) for name in ("kvctl", "kvutl")}
        self.keys = []
        self.found([MovingMember(self, f"m{i}", self.programs["etcd"]) for i in range(size)])

    def check_and_write(self):
        for member in self.members:
            member.wait_healthy()
            assert self.kvctl("get", "--prefix", "key", "--keys-only", endpoint=member).stdout.split() == self.keys
        self.keys.append(f"key{len(self.keys):03}")
        self.kvctl("put", self.keys[-1], "v")

    def start(self, name, members):
        for member in members:
            member.implementation = self.programs[name]
            member.start()
        self.check_and_write()

    def wait_for_version(self, version):
        wait_until(f"version {version}", lambda: all(version_of(member) == version for member in self.members), 30)

    def take_over(self):
        self.wait_for_version(self.release)
        for member in self.members:
            member.stop()
            self.start("kvd", [member])

    def raise_version(self):
        self.kvctl("downgrade", "cancel")
        self.wait_for_version("3.7")

    def downgrade(self):
        for version in ("3.6", "3.5"):
            if version >= self.release:
                self.kvctl("downgrade", "enable", version)

    def export(self, members, *flags, kill=False):
        for member in members:
            member.kill() if kill else member.stop()
        for member in members:
            old, member.data_dir = member.data_dir, member.data_dir + "x"
            said = subprocess.check_output([self.tools["kvutl"], "export", old, "--to-etcd", member.data_dir, *flags], text=True)
            assert f"needs etcd {self.release} or later" in said, said
        self.start("etcd", members)


def one(trial):
    (member,) = trial.members
    assert "invalid downgrade target" in trial.kvctl("downgrade", "enable", "3.4", check=False).stderr
    for version in ("3.4", "3.8", "new"):
        refused = subprocess.run([trial.tools["kvutl"], "export", member.data_dir, "--to-etcd", member.data_dir + "x",
                                  "--etcd-version", version], capture_output=True, text=True, check=False)
        assert refused.returncode != 0 and "must be 3.5, 3.6 or 3.7" in refused.stderr, refused
    trial.export([member])
    testing.step("an export")

    for kill in (False, True):
        trial.take_over()
        trial.raise_version()
        trial.check_and_write()
        trial.export([member], "--etcd-version", trial.release, kill=kill)
    testing.step("an export from version 3.7, in the database and in the log")

    trial.take_over()
    trial.raise_version()
    trial.downgrade()
    backup = os.path.join(trial.directory, "backup.db")
    trial.kvctl("snapshot", "save", backup)
    keys = list(trial.keys)
    trial.export([member], kill=True)
    member.stop()
    shutil.rmtree(member.data_dir)
    subprocess.run([program(trial.release, "etcdutl"), "snapshot", "restore", backup, "--data-dir", member.data_dir,
                    "--name", member.name, "--initial-advertise-peer-urls", member.peer_url,
                    "--initial-cluster", f"{member.name}={member.peer_url}"], check=True, capture_output=True)
    trial.keys = keys
    trial.start("etcd", [member])
    testing.step("an export and a backup right after a downgrade")


def three(trial):
    trial.raise_version()
    migration = Migration(trial.tools["kvctl"], trial, trial.programs, "--to=etcd")
    migration.obey(migration.next_request())
    assert migration.next_request()[0] == "start" and "only etcd 3.7.0 or later" in migration.text(), migration.text()
    trial.downgrade()
    assert len(migration.finish()[0]) == 3
    trial.check_and_write()
    testing.step("kvctl migrate, with a downgrade at the last moment")

    trial.take_over()
    time.sleep(VERSION_CHECK_SECONDS)
    for member in trial.members:
        trial.export([member])
    testing.step("one export after the other")

    trial.take_over()
    trial.raise_version()
    trial.export(trial.members, "--etcd-version", trial.release, kill=True)
    trial.wait_equal()
    testing.step("exports of a dead cluster of version 3.7")


def warnings_of_export(trial, source, target):
    return subprocess.run([trial.tools["kvutl"], "export", source, "--to-etcd", target, "--etcd-version", trial.release],
                          capture_output=True, text=True, check=True).stderr


def lose_majority(trial):
    survivor = next(member for member in trial.members if member is not trial.leader())
    for attempt in range(10):
        trial.check_and_write()
        trial.settle()
        for member in trial.members:
            member.kill()
        # The log has the last write, but usually not yet its commit index.
        if "--force-new-cluster" in warnings_of_export(trial, survivor.data_dir, f"{survivor.data_dir}.{attempt}"):
            break
        trial.start("kvd", trial.members)
    else:
        raise AssertionError("no export has warned")
    trial.members[:] = [survivor]
    survivor.start()
    wait_until("a plan", lambda: trial.kvctl("failover", "--dry-run", check=False).returncode == 0, 60, pause=0.5)
    with subprocess.Popen([trial.tools["kvctl"], "--endpoints", survivor.client_url, "failover", "--yes"]) as failover:
        survivor.ended()
        survivor.start()
    assert failover.returncode == 0
    trial.export([survivor], "--etcd-version", trial.release)
    testing.step("an export after a crash and a failover")


def grow_library_store(trial):
    (first,) = trial.members
    first.stop()
    store = os.path.join(trial.directory, "store")
    library = os.path.join(os.path.dirname(trial.tools["kvutl"]), "../src/embed/libkvd.so")
    subprocess.run([sys.executable, "-Bc", f"import kvd\nwith kvd.Store({store!r}) as store: store['key000'] = 'v'"], check=True,
                   env={**os.environ, "PYTHONPATH": f"{ROOT}/python", "KVD_LIBRARY": library})
    trial.keys, first.data_dir = ["key000"], store + "x"
    advice = re.search(r"`etcdctl (.*)`", warnings_of_export(trial, store, first.data_dir))[1]
    trial.start("etcd", [first])
    trial.etcdctl(*advice.replace("URL", first.peer_url).split())
    second = MovingMember(trial, "second", trial.programs["etcd"])
    added = trial.etcdctl("member", "add", second.name, f"--peer-urls={second.peer_url}").stdout
    second.given = [f"--{name.lower().replace('_', '-')}={value}" for name, value in re.findall(r'ETCD_(\w+)="(.*)"', added)]
    second.given.append(f"--advertise-client-urls={second.client_url}")
    trial.members.append(second)
    trial.start("etcd", [second])
    testing.step("an exported store of the library gets a second member")


def detours(trial):
    trial.kvctl("downgrade", "enable", "3.5")
    trial.wait_for_version("3.5")
    Migration(trial.tools["kvctl"], trial, trial.programs, "--to=etcd").finish()
    testing.step("kvctl migrate to an etcd that is newer than the target of the downgrade")
    trial.take_over()
    lose_majority(trial)
    grow_library_store(trial)


def main():
    args = testing.arguments(__doc__, release=tuple(RELEASES), size=("one", "three", "detours"))
    size, go_back = {"one": (1, one), "three": (3, three), "detours": (3, detours)}[args.size]
    with Trial(args, size) as trial:
        trial.check_and_write()
        trial.take_over()
        time.sleep(VERSION_CHECK_SECONDS)
        assert version_of(trial.members[0]) == args.release, "the takeover has changed the version"
        go_back(trial)


if __name__ == "__main__":
    main()
