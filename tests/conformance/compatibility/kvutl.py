"""kvutl beside etcdutl 3.7: each restores the backups of kvd and of etcd, with equal data. `short`: small backups, a cluster of
both kinds, the way back to etcd, output and errors. `long`: a backup of 1 GB, and the time that each takes."""
import json
import os
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment
from lib.releases import program, released_etcd

AS_IT_IS = ["--bump-revision=0"]
RAISED = ["--bump-revision=1000", "--mark-compacted"]
KVDS_LEASES = 0x6b76642d


class Tool:
    """kvutl or etcdutl, and the server whose data directories it makes."""

    def __init__(self, binary, server):
        self.binary, self.server = binary, server
        self.name = os.path.basename(binary)

    def run(self, *args, cwd=None, timeout=600):
        """Exit code, output, and errors without lines of the log and advice for flags."""
        done = subprocess.run([self.binary, *args], capture_output=True, text=True, timeout=timeout, cwd=cwd,
                              env=clean_environment())
        errors = [line for line in done.stderr.splitlines() if line.startswith("Error: ")]
        return done.returncode, done.stdout, errors[0] if errors else ""

    def restore(self, backup, member, *flags):
        cluster = ",".join(f"{m.name}={m.peer_url}" for m in member.cluster.founders)
        code, _, error = self.run("snapshot", "restore", backup, "--data-dir", member.data_dir, "--name", member.name,
                                  "--initial-cluster", cluster, "--initial-advertise-peer-urls", member.peer_url, *flags)
        assert code == 0, f"{self.name}: {error}"


def write(cluster):
    """Every kind of data that a backup has."""
    puts = "".join(f"put k{i:03} {'v' * (i * 7 + 1)}\n" for i in range(100))
    for _ in range(3):
        cluster.etcdctl("txn", stdin=f"\n{puts}\n\n")
    lease = cluster.etcdctl("lease", "grant", "1000").stdout.split()[1]
    cluster.etcdctl("put", "leased", "1", f"--lease={lease}")
    cluster.etcdctl("put", "large", stdin="x" * 50_000)
    cluster.etcdctl("del", "k005")
    cluster.etcdctl("compaction", "4")
    cluster.etcdctl("put", "k007", "after the compaction")
    cluster.etcdctl("role", "add", "reader")
    cluster.etcdctl("role", "grant-permission", "reader", "read", "k")
    cluster.etcdctl("user", "add", "someone:secret")
    cluster.etcdctl("user", "grant-role", "someone", "reader")


def state(cluster):
    """What clients see of the data, and HashKV."""
    def answer(*command):
        found = json.loads(cluster.etcdctl(*command, "-w", "json").stdout)
        found.pop("header", None)
        return found

    member = cluster.members[0]
    hashed = member.hash_kv()
    revision = json.loads(cluster.etcdctl("get", "k", "-w", "json").stdout)["header"]["revision"]
    return {"hash": (hashed["hash"], hashed.get("compact_revision"), hashed.get("hash_revision", revision)),
            "revision": revision, "keys": answer("get", "", "--prefix"),
            # etcd also lists the leases that mark kvd's apply level and history.
            "leases": [found for found in answer("lease", "list").get("leases", []) if found["id"] >> 32 != KVDS_LEASES],
            "users": answer("user", "list"), "role": answer("role", "get", "reader"),
            "members": cluster.etcdctl("member", "list").stdout}


def restored_state(tool, backup, flags, ports):
    """Starts the tool's server on the restored directory. `ports` make the IDs of both members equal."""
    cluster = Cluster(tool.server)
    member = cluster.members[0]
    ports.setdefault("peer", member.peer_port)
    ports.setdefault("client", member.client_port)
    member.peer_port, member.client_port = ports["peer"], ports["client"]
    tool.restore(backup, member, *flags)
    with cluster:
        found = state(cluster)
        cluster.etcdctl("put", "written", "later")
        found["hash after a write"] = member.hash_kv()["hash"]
        member.stop()
        return found


def equal_restores(backups, kvutl, etcdutl):
    for name, backup in backups.items():
        for flags in (AS_IT_IS, RAISED):
            ports = {}
            by_kvutl = restored_state(kvutl, backup, flags, ports)
            by_etcdutl = restored_state(etcdutl, backup, flags, ports)
            for what, expected in by_etcdutl.items():
                assert by_kvutl[what] == expected, f"{name}, {flags}: {what}: {expected} and {by_kvutl[what]}"
            testing.step(f"a backup of {name}, {flags[0]}: the same in kvd and in etcd, revision {by_kvutl['revision']}")


def equal_output(backups, kvutl, etcdutl, directory):
    for backup in backups.values():
        copy = os.path.join(directory, "copy.db")
        shutil.copyfile(backup, copy)  # etcdutl hashkv changes the file
        for output in ("simple", "table", "json", "fields", "protobuf", "bogus"):
            for command in (["snapshot", "status"], ["hashkv"], ["hashkv", "--rev=5"]):
                expected = etcdutl.run(*command, copy, "-w", output)
                actual = kvutl.run(*command, backup, "-w", output)
                assert actual == expected, f"{command} {output}: {expected} and {actual}"
        for revision in (2, 1000):
            command = ["hashkv", f"--rev={revision}"]
            assert kvutl.run(*command, backup) == etcdutl.run(*command, copy), command
    new = os.path.join(directory, "new")
    for args in (["snapshot", "restore"], ["snapshot", "restore", "a", "b"], ["snapshot", "status"],
                 ["snapshot", "restore", "a", "--data-dir", new, "--bump-revision=5"],
                 ["snapshot", "restore", "a", "--data-dir", new, "--bump-revision=x"],
                 ["snapshot", "restore", "a", "--data-dir", new, "--name=m1"],
                 ["snapshot", "restore", "a", "--data-dir", new, "--initial-cluster=m1=foo"],
                 ["snapshot", "restore", "a", "--data-dir", directory], ["snapshot", "restore", "a", "--bogus"],
                 ["hashkv"], ["defrag"], ["migrate"], ["completion"], ["completion", "tcsh"], ["bogus"],
                 ["migrate", "--data-dir", new, "--target-version=3"],
                 ["migrate", "--data-dir", new, "--target-version=3.4"]):
        expected, actual = etcdutl.run(*args), kvutl.run(*args)
        # The program's own name is in some texts.
        assert actual[::2] == (expected[0], expected[2].replace("etcdutl", "kvutl")), f"{args}: {expected} and {actual}"
    testing.step("output, errors and exit codes are those of etcdutl")


def cluster_of_both_kinds(backup, kvutl, etcdutl):
    cluster = Cluster(kvutl.server, 3)
    cluster.members[2].implementation = etcdutl.server
    for member, tool in zip(cluster.members, (kvutl, kvutl, etcdutl)):
        tool.restore(backup, member, *RAISED)
    with cluster:
        cluster.etcdctl("put", "to all", "1")
        revision = cluster.wait_equal()
        assert "compacted" in cluster.etcdctl("get", "k001", f"--rev={revision - 2}", check=False).stderr
        testing.step("two members of kvd and one of etcd, restored by their own tools, are one cluster")


def way_back(kvutl, etcd, database):
    """`database`: whether the member's database has a part of the data. The log has the rest."""
    with Cluster(kvutl.server) as cluster:
        member = cluster.members[0]
        write(cluster)
        if database:
            member.stop()
            member.start()
            member.wait_healthy()
            cluster.etcdctl("put", "after the restart", "1")
        expected = state(cluster)
        member.kill()
        code, out, error = kvutl.run("export", member.data_dir, "--to-etcd", member.data_dir + ".etcd")
        assert code == 0, error
        assert "Start etcd on it" in out, out
        assert kvutl.run("check", member.data_dir)[0] == 0
        member.data_dir += ".etcd"
        member.implementation = etcd
        member.start()
        member.wait_healthy()
        found = state(cluster)
        assert found == expected, f"{expected}\n{found}"
        testing.step(f"etcd goes on with a data directory of kvd, {'database and log' if database else 'log alone'}")


def short(args, kvutl, etcdutl):
    backups = {}
    for server in (kvutl.server, etcdutl.server):
        with Cluster(server) as cluster:
            write(cluster)
            backups[server.name] = os.path.join(args.work_dir, f"kvutl-{server.name}.db")
            cluster.etcdctl("snapshot", "save", backups[server.name])
    directory = os.path.join(args.work_dir, "kvutl-files")
    os.makedirs(directory, exist_ok=True)
    equal_output(backups, kvutl, etcdutl, directory)
    equal_restores(backups, kvutl, etcdutl)
    cluster_of_both_kinds(backups["kvd"], kvutl, etcdutl)
    for database in (True, False):
        way_back(kvutl, etcdutl.server, database)
    shutil.rmtree(directory)
    for backup in backups.values():
        os.remove(backup)


def long(args, kvutl, etcdutl):
    bench = testing.need_helper(args, "kvbench")
    backup = os.path.join(args.work_dir, "kvutl-large.db")
    with Cluster(kvutl.server, args=["--quota-backend-bytes=0"]) as cluster:
        subprocess.run([bench, "fill", "--endpoints", cluster.endpoints, "--keys", "900000", "--value", "1000", "--batch",
                        "100", "--streams", "8"], check=True, stdout=subprocess.DEVNULL)
        cluster.etcdctl("--command-timeout=300s", "snapshot", "save", backup, timeout=310)
        expected = cluster.members[0].hash_kv()["hash"]
    size = os.path.getsize(backup)
    assert size > 1e9, size
    for _ in range(2):
        for tool in (kvutl, etcdutl):
            cluster = Cluster(tool.server, args=["--quota-backend-bytes=8000000000"])
            started = time.monotonic()
            tool.restore(backup, cluster.members[0], *AS_IT_IS)
            took = time.monotonic() - started
            with cluster:
                assert cluster.members[0].hash_kv()["hash"] == expected, tool.name
            testing.step(f"{tool.name} snapshot restore: {size / 1e9:.2f} GB in {took:.1f} s, {size / took / 1e6:.0f} MB/s")
    os.remove(backup)


def main():
    args = testing.arguments(__doc__, length=["short", "long"])
    os.makedirs(args.work_dir, exist_ok=True)
    kvutl = Tool(os.path.abspath(testing.need_helper(args, "kvutl")), args.implementation)
    etcdutl = Tool(program("3.7", "etcdutl", build=args.length == "long"), released_etcd("3.7"))
    (short if args.length == "short" else long)(args, kvutl, etcdutl)


if __name__ == "__main__":
    main()
