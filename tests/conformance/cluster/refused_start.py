"""A start checks everything before it writes. `refusals`: a table of refused starts, each of which leaves all files as they were
and names its reason in the last line of the log. `force`: --force-new-cluster after all addresses have changed, and on members
in unusual states. `tools`: kvutl accepts the directories that the server accepts, and keeps their owner."""
import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import socket
import subprocess
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Implementation, Member, free_port, wait_until
from lib.releases import released_etcd

FORCE = "--force-new-cluster"
NOBODY = 65534


def files(directory):
    """The names and contents of everything in a directory, apart from the output of the members."""
    paths = [path for path in pathlib.Path(directory).rglob("*") if not path.match("m?.log")]
    return {path: path.is_file() and hashlib.sha1(path.read_bytes()).hexdigest() for path in paths}


@contextlib.contextmanager
def unchanged(directory):
    before = files(directory)
    yield
    changes = set(before.items()) ^ set(files(directory).items())
    assert not changes, f"changed: {sorted({str(path) for path, _ in changes})}"


def start(member, *flags):
    member.extra_args = list(flags)
    member.start()
    member.wait_healthy()


def refuses(member, flags, *texts, watched=None):
    with unchanged(watched or member.cluster.directory):
        member.extra_args = list(flags)
        member.start()
        assert member.ended(60) == 1, member.log_tail()
    last = member.log_tail(1)
    assert '"level":"fatal"' in last and all(text in last for text in texts), f"{flags}: {member.log_tail(3)}"


def post(member, path, body):
    with urllib.request.urlopen(member.client_url + path, json.dumps(body).encode(), timeout=30) as response:
        return json.load(response)


def value(member, key):
    return member.cluster.kvctl("get", key, "--print-value-only", endpoint=member).stdout.strip()


@contextlib.contextmanager
def stopped_member(args, implementation=None, prepare=None):
    """A cluster of one that has had a put. The next start of its member is one of kvd."""
    with Cluster(implementation or args.implementation) as cluster:
        member = cluster.members[0]
        cluster.etcdctl("put", "key", "kept")
        if prepare:
            prepare(member)
        member.stop()
        cluster.implementation = member.implementation = args.implementation
        yield member


def wrong_settings(member, more=()):
    """Refusals that do not depend on the data."""
    directory = member.cluster.directory
    with socket.create_server(("127.0.0.1", 0)) as server:
        taken = f"127.0.0.1:{server.getsockname()[1]}"
        with open(f"{directory}/notes", "w") as notes:
            notes.write("kept")
        table = [
            ([f"--listen-peer-urls=http://{taken}"], "cannot listen for peers"),
            ([f"--listen-client-urls=https://{taken}", "--auto-tls"], "Address already in use"),
            ([f"--listen-metrics-urls=http://{taken}"], "Address already in use"),
            ([f"--listen-metrics-urls={member.peer_url}"], "Address already in use"),
            ([f"--listen-client-urls=unix://{directory}/missing/socket"], "No such file or directory"),
            ([f"--listen-client-urls=unix://{directory}/notes"], "not a socket"),
            ([f"--audit-log={directory}/missing/audit"], "cannot open the audit log"),
            ([f"--wal-dir={member.log_path}/wal"], "Not a directory"),
            (["--auto-tls", f"--peer-cert-file={directory}/missing", f"--peer-key-file={directory}/missing",
              f"--listen-client-urls=https://{member.endpoint}", f"--listen-peer-urls=https://127.0.0.1:{member.peer_port}"],
             "TLS for peers"),
            ([f"--auth-token=jwt,sign-method=RS256,priv-key={directory}/missing"], "--auth-token"),
        ]
        for flags, text in table:
            refuses(member, [*flags, *more], text)


def wrong_identity(member):
    """Ends with the member running at a new address."""
    elsewhere = f"http://127.0.0.1:{free_port()}"
    moved = [f"--listen-peer-urls={elsewhere}", f"--initial-advertise-peer-urls={elsewhere}", "--peer-auto-tls",
             f"--initial-cluster=m0={elsewhere},m1=http://127.0.0.1:{free_port()}"]
    refuses(member, moved, "If all addresses have changed", "kvctl member update", "--skip-start-checks=cluster")
    refuses(member, [*moved, "--skip-start-checks=member"], "--skip-start-checks=cluster")
    refuses(member, [*moved, "--name=m2", FORCE], "belongs to member", "--skip-start-checks=cluster")
    start(member, *moved, "--skip-start-checks=member,cluster")
    assert value(member, "key") == "kept"


def refusals(args):
    with contextlib.closing(Cluster(args.implementation, 2)) as cluster:
        member = cluster.members[0]
        member.data_dir = os.path.join(cluster.directory, "new", "data")
        wrong_settings(member)
        refuses(member, [FORCE], "there are no data of a member")
        member.extra_args = ["--skip-start-checks=member,everything"]
        result = subprocess.run(member.command(), capture_output=True, text=True, timeout=30, check=False)
        assert result.returncode != 0 and 'unknown check "everything"' in result.stderr, result.stderr
    testing.step("a new member")

    with stopped_member(args) as member:
        wrong_settings(member, [FORCE])
        shutil.copytree(member.data_dir, member.data_dir + ".copy")
        os.rename(member.wal()[0], member.wal()[0] + ".hidden")
        refuses(member, [], "is missing")
        member.data_dir += ".copy"
        wrong_identity(member)
        second = member.cluster.spare("m1")
        second.data_dir = member.data_dir
        member.pause()
        refuses(second, [], "another process uses this data directory")
    testing.step("a restart, also with --force-new-cluster")

    with stopped_member(args, released_etcd("3.7")) as member:
        wrong_settings(member)
        wrong_identity(member)
    testing.step("a takeover of etcd's directory")

    with Cluster(args.implementation, 1) as cluster, stopped_member(args, released_etcd("3.7")) as member:
        other_data(cluster.members[0], member)
    testing.step("the initial corruption check")


def other_data(twin, member):
    """`twin` runs with other data at the revision of the stopped etcd `member`, and is added to its members."""
    twin.stop()
    etcd = released_etcd("3.7")
    kvd, member.implementation = member.implementation, etcd
    start(member)
    member.cluster.etcdctl("member", "add", "twin", "--learner", f"--peer-urls={twin.peer_url}")
    member.stop()
    # The same URLs and name give the same cluster ID.
    shutil.rmtree(twin.data_dir)
    twin.implementation = etcd
    start(twin, "--name=m0", f"--initial-advertise-peer-urls={member.peer_url}", f"--initial-cluster=m0={member.peer_url}")
    twin.cluster.etcdctl("put", "key", "different")
    member.implementation = kvd
    check = "--feature-gates=InitialCorruptCheck=true"
    refuses(member, [check], "found data inconsistency", "--skip-start-checks=corruption")
    member.extra_args = [check, "--skip-start-checks=corruption"]
    member.start()
    wait_until("the takeover", lambda: "took over the data of etcd" in member.log(), 60)


def serves_alone(member):
    member.cluster.kvctl("put", "later", "1", endpoint=member)
    assert value(member, "key") == "kept"
    rows = member.cluster.kvctl("member", "list", endpoint=member).stdout.splitlines()
    assert len(rows) == 1 and f", {member.peer_url}, " in rows[0] and rows[0].endswith("false"), rows


def change_members(cluster, *words):
    """Repeats the command, because a change is refused until the members have been connected for some seconds."""
    wait_until(f"member {words}", lambda: cluster.kvctl("member", *words, check=False).returncode == 0, 60, pause=0.5)


def join(cluster, member, *flags):
    member.joins = ",".join(f"{m.name}={m.peer_url}" for m in cluster.members if m.alive() or m is member)
    change_members(cluster, "add", member.name, f"--peer-urls={member.peer_url}", *flags)
    shutil.rmtree(member.data_dir)
    member.extra_args = []
    member.start()
    wait_until(f"{member.name} has the data", lambda: cluster.kvctl(
        "get", "later", "--consistency=s", endpoint=member, check=False).stdout, 60, pause=0.3)


def forgotten_force(args, others):
    with Cluster(others, 3) as cluster:
        cluster.etcdctl("put", "key", "kept")
        cluster.settle()
        member = cluster.leader()
        member.kill()
        cluster.implementation = member.implementation = args.implementation
        with unchanged(member.data_dir):
            refuses(member, [FORCE], "would split the cluster", "--skip-start-checks=leader",
                    watched=f"{member.data_dir}/member/wal")
            os.remove(f"{member.data_dir}/member/forced")
        start(member)
        assert len(cluster.member_ids(member)) == 3
        member.kill()
        cluster.leader().kill()
        start(member, FORCE)
        assert list(cluster.member_ids(member)) == [member.name] and value(member, "key") == "kept"
        testing.step(f"beside {others.name}: refused while the others have a leader, and not beside a minority")


class Service(Member):
    """Runs as an ordinary user, unless an operator starts it by hand."""
    by_hand = False

    def command(self):
        as_user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "--pdeathsig=keep"]
        return ([] if self.by_hand else as_user) + super().command()


def refused_as_root(args):
    cluster = Cluster(Implementation("kvd", binary=args.implementation.binary))
    # The user may have no access to the build's directory.
    cluster.implementation.binary = shutil.copy(args.implementation.binary, cluster.directory)
    cluster.found([Service(cluster, f"m{i}") for i in range(3)])
    give_away(cluster.directory)
    with cluster:
        member = cluster.members[0]
        for flags in [], [FORCE, "--skip-start-checks=leader"]:
            member.stop()
            member.by_hand = True
            refuses(member, [FORCE], "would split the cluster", watched=f"{member.data_dir}/member/wal")
            member.by_hand = False
            refuses(member, [FORCE], "left from the previous start", watched=member.data_dir)
            start(member, *flags)
            has_one_owner(member.data_dir)
    testing.step("a forced start that was refused to root does not lock the member's own user out")


def force(args):
    if os.geteuid() == 0:
        refused_as_root(args)
    else:
        testing.skip_part("only root can start a member as another user")
    for others in (args.implementation, released_etcd("3.5")):
        forgotten_force(args, others)
    with Cluster(args.implementation, 3) as cluster:
        first, second, third = cluster.members
        cluster.kvctl("put", "key", "kept")
        ids = {name: str(int(text, 16)) for name, text in cluster.member_ids().items()}
        post(first, "/v3/maintenance/alarm", {"action": "ACTIVATE", "alarm": "CORRUPT", "memberID": ids[third.name]})
        cluster.settle()
        for member in cluster.members:
            member.kill()
        old_url = first.peer_url
        for member in cluster.members:
            member.peer_port = free_port()
        refuses(first, [], "If all addresses have changed")
        refuses(second, [f"--initial-advertise-peer-urls={old_url}"], "belongs to member", "--skip-start-checks=member")
        refuses(third, [FORCE], "differ from those of the others", "--skip-start-checks=corruption")
        for flags in ([FORCE], [FORCE], []):
            start(first, *flags)
            serves_alone(first)
            first.kill()
        testing.step("at a new address, twice, under the alarm of another member")

        start(first)
        join(cluster, second, "--learner")
        ids = cluster.member_ids(first)
        second.stop()
        shutil.copytree(second.data_dir, second.data_dir + ".learner")
        second.start()
        wait_until("the learner is back", lambda: second.status(), 60)
        change_members(cluster, "promote", ids[second.name])
        change_members(cluster, "remove", ids[first.name])
        first.ended(60)
        second.kill()
        refuses(first, [FORCE], "was removed from its cluster", "kvutl export")
        copy, restored = first.data_dir + ".export", first.data_dir + ".restored"
        kvutl(args, "export", first.data_dir, "--to-etcd", copy)
        kvutl(args, "snapshot", "restore", "--skip-hash-check", f"{copy}/member/snap/db", "--data-dir", restored,
              "--name=m0", "--initial-cluster=m0=http://localhost:2380")
        first.data_dir = restored
        second.data_dir += ".learner"
        start(second, FORCE)
        serves_alone(second)
        second.kill()
        start(first, FORCE)
        serves_alone(first)
        testing.step("another member joins; a learner, a removed member, a restored member")

    def fence(member):
        member_id = int(member.status()["header"]["member_id"])
        post(member, "/v3/lease/grant", {"ID": str(0x6b76642d80000000 | member_id & 0x7fffffff), "TTL": "100000"})

    with stopped_member(args, released_etcd("3.7"), fence) as member:
        refuses(member, [FORCE], "--skip-start-checks=corruption")
        start(member, FORCE, "--skip-start-checks=corruption")
        serves_alone(member)
        assert member.cluster.kvctl("alarm", "list").stdout == ""
    testing.step("a fenced member")


def kvutl(args, *words):
    result = subprocess.run([testing.need_helper(args, "kvutl"), *words], capture_output=True, text=True, timeout=120,
                            check=False)
    assert result.returncode == 0, f"{words}: {result.stderr}"
    return result.stdout


def give_away(directory):
    if os.geteuid() == 0:
        subprocess.run(["chown", "-R", f"{NOBODY}:{NOBODY}", directory], check=True)


def has_one_owner(directory):
    top = pathlib.Path(directory)
    strays = [path for path in top.rglob("*") if path.stat().st_uid != top.stat().st_uid]
    assert not strays, f"another owner: {strays}"


def tools_accept(args, member, what, *flags):
    give_away(member.data_dir)
    with unchanged(member.cluster.directory):
        assert "intact" in kvutl(args, "check", member.data_dir, *flags)
        hashed = kvutl(args, "hashkv", member.data_dir)
    kvutl(args, "defrag", "--data-dir", member.data_dir)
    assert kvutl(args, "hashkv", member.data_dir, *flags) == hashed
    has_one_owner(member.data_dir)
    start(member, *flags)
    assert value(member, "key") == "kept"
    member.stop()
    testing.step(what)


def tools(args):
    if os.geteuid() != 0:
        testing.skip_part("only root can give files to another user")
    with stopped_member(args, released_etcd("3.7")) as member:
        member.implementation = released_etcd("3.7")
        tools_accept(args, member, "etcd's directory, with which etcd continues")

    def save(member):
        member.cluster.etcdctl("snapshot", "save", os.path.join(member.cluster.directory, "backup"))

    with stopped_member(args, prepare=save) as member:
        directory = member.cluster.directory
        shutil.rmtree(os.path.join(member.data_dir, "member", "rocksdb"))
        give_away(member.data_dir)
        with unchanged(directory):
            assert "intact" in kvutl(args, "check", member.data_dir)
            hashed = subprocess.run([os.path.join(args.bin_dir, "kvutl"), "hashkv", member.data_dir], capture_output=True,
                                    text=True, timeout=60, check=False)
            assert hashed.returncode == 1 and "start the member once" in hashed.stderr, hashed
        kvutl(args, "defrag", "--data-dir", member.data_dir)
        has_one_owner(member.data_dir)
        start(member)
        assert value(member, "key") == "kept"
        member.stop()
        testing.step("a missing database")
        member.data_dir = shutil.copytree(member.data_dir, member.data_dir + ".copy")
        tools_accept(args, member, "a copy")
        segment = pathlib.Path(member.wal()[-1])
        end = -(-len(segment.read_bytes().rstrip(b"\0")) // 8) * 8
        with segment.open("r+b") as file:
            file.seek(end)
            file.write((64).to_bytes(8, "little") + b"torn")
        tools_accept(args, member, "a torn write")
        os.rename(segment.parent, os.path.join(directory, "log"))
        tools_accept(args, member, "a separate log", "--wal-dir", os.path.join(directory, "log"))

        home = os.path.join(directory, "home")
        os.makedirs(os.path.join(home, "empty"))
        give_away(home)
        for flags in (["--data-dir", f"{home}/empty"], ["--data-dir", f"{home}/new/data", "--wal-dir", f"{home}/logs/wal"]):
            kvutl(args, "snapshot", "restore", os.path.join(directory, "backup"), *flags)
            has_one_owner(home)
        testing.step("a restore into and below the directory of another user")


def main():
    parts = {"refusals": refusals, "force": force, "tools": tools}
    args = testing.arguments(__doc__, part=list(parts))
    parts[args.part](args)


if __name__ == "__main__":
    main()
