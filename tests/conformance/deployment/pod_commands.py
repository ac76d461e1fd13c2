"""The commands that a pod of the Helm chart repeats at each start: `kvctl auth enable --create-root`, and a restore with
--seed-cluster."""
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Process, Scratch, is_ok
from lib.cluster import clean_environment, wait_until

HOSTS = {"a": "127.0.0.1", "b": "127.0.0.2"}
BOTH = ",".join(f"{name}=http://{host}:2380" for name, host in HOSTS.items())


class Scene:
    def __init__(self, args, scratch):
        self.kvd, self.kvctl, self.kvutl = (testing.need_helper(args, name) for name in ("kvd", "kvctl", "kvutl"))
        self.scratch = scratch
        self.backup = f"{scratch}/backup.db"

    def identity(self, name, directory, cluster):
        return [f"--name={name}", f"--data-dir={self.scratch}/{directory}", f"--initial-cluster={cluster}",
                f"--initial-advertise-peer-urls=http://{HOSTS[name]}:2380"]

    def member(self, name, directory, cluster=BOTH, state="auto"):
        url = f"http://{HOSTS[name]}"
        return Process(self.scratch, directory, [
            self.kvd, *self.identity(name, directory, cluster), f"--initial-cluster-state={state}", "--bcrypt-cost=4",
            "--join-password=word",
            f"--listen-peer-urls={url}:2380", f"--listen-client-urls={url}:2379", f"--advertise-client-urls={url}:2379"])

    def seed(self, name, directory):
        return Process(self.scratch, f"seed-{os.urandom(4).hex()}", [
            self.kvutl, "snapshot", "restore", self.backup, "--seed-cluster", *self.identity(name, directory, BOTH)])

    def seeds_nothing(self, name, directory, reason):
        existed = os.path.exists(f"{self.scratch}/{directory}")
        with self.seed(name, directory) as restore:
            assert restore.process.wait(60) == 0 and reason in restore.log(), restore.log()
        assert os.path.exists(f"{self.scratch}/{directory}") == existed

    def ctl(self, *words):
        return subprocess.run([self.kvctl, "--command-timeout=60s", *words], capture_output=True, text=True, timeout=120,
                              env=clean_environment(), check=False)


def await_ready(name):
    wait_until(f"{name} is ready", lambda: is_ok(f"http://{HOSTS[name]}:2379/readyz"), 120, 0.1)


def create_root(scene):
    enable = ["auth", "enable", "--create-root"]
    with scene.member("a", "single", "a=http://127.0.0.1:2380", "new"):
        await_ready("a")
        for login in ([], ["--user=other:word"]):
            assert "needs --user=root" in scene.ctl(*enable, *login).stderr
        assert scene.ctl("user", "add", "root:forgotten").returncode == 0
        for _ in range(2):
            done = scene.ctl(*enable, "--user=root:word")
            assert (done.returncode, done.stderr) == (0, ""), done
        done = scene.ctl(*enable, "--user=root:wrong")
        assert done.returncode == 0 and "another password" in done.stderr, done
        assert [scene.ctl(*login, "put", "saved", "yes").returncode == 0
                for login in ([], ["--user=root:forgotten"], ["--user=root:wrong"], ["--user=root:word"])] == [False] * 3 + [True]
        assert scene.ctl("--user=root:word", "snapshot", "save", scene.backup).returncode == 0
    testing.step("--create-root sets the password while authentication is off, and changes nothing afterwards")


def seed_cluster(scene):
    scene.seeds_nothing("b", "b", "this member joins")
    with scene.seed("a", "a") as restore:
        wait_until("the restore waits for b", lambda: "shows whether it has data" in restore.log(), 60)
        assert not os.path.exists(f"{scene.scratch}/a")
        with scene.member("b", "b"):
            assert restore.process.wait(120) == 0, restore.log()
            scene.seeds_nothing("a", "a", "this member has data")
            with scene.member("a", "a"):
                await_ready("b")
                assert scene.ctl("--endpoints=127.0.0.2:2379", "--user=root:word", "get", "saved").stdout == "saved\nyes\n"
            scene.seeds_nothing("a", "lost", "the cluster exists")
    testing.step("--seed-cluster restores the first member, and only after the other has shown that it has no data")


def seed_twice(scene):
    """All volumes are lost in between, so nothing shows the first restore to the second."""
    headers = []
    for attempt in ("first", "second"):
        with scene.member("b", f"b-{attempt}"), scene.seed("a", f"a-{attempt}") as restore:
            assert restore.process.wait(120) == 0, restore.log()
            with scene.member("a", f"a-{attempt}"):
                await_ready("b")
                headers.append(json.loads(scene.ctl("--user=root:word", "put", "key", attempt, "-w=json").stdout)["header"])
    first, second = headers
    assert first["cluster_id"] == second["cluster_id"], headers
    assert first["revision"] < second["revision"] and first["raft_term"] < second["raft_term"], headers
    testing.step("a second restore of one file keeps the cluster ID, and raises the revision and the term")


def main():
    args = testing.arguments(__doc__)
    testing.enter_own_network()
    with Scratch() as scratch:
        scene = Scene(args, scratch)
        create_root(scene)
        seed_cluster(scene)
        seed_twice(scene)


main()
