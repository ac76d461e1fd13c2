"""A member that restarts without a quorum, and a second voter with a wrong address."""
import json
import os
import pathlib
import re
import subprocess
import sys
import urllib.error
import urllib.request
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import go_writers, members, releases, testing
from lib.calls import b64, call, log_in
from lib.cluster import Cluster, clean_environment, free_port, wait_until

FAST = ["--heartbeat-interval=50", "--election-timeout=500", "--bcrypt-cost=4"]
ROOT = "--user=root:secret"
NO_LEADER = "etcdserver: no leader"
OPENED = "this member finds no quorum"


def page(member, path):
    try:
        with urllib.request.urlopen(member.client_url + path, timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def restart_alone(member):
    opened = member.log().count(OPENED)
    member.start()
    wait_until("the member serves without a quorum", lambda: member.log().count(OPENED) > opened, 60)


def add_root(cluster):
    cluster.kvctl("user", "add", "root:secret")
    cluster.kvctl("user", "grant-role", "root", "root")


def lose_quorum(cluster):
    """Enables authentication, writes "last", and leaves only the first member, restarted after a crash."""
    survivor = cluster.members[0]
    add_root(cluster)
    leader = cluster.leader()
    cluster.kvctl("auth", "enable")
    cluster.kvctl(ROOT, "put", "last", "write", endpoint=survivor)

    def syncs():
        return int(re.search(r"^etcd_disk_wal_fsync_duration_seconds_count (\d+)", page(survivor, "/metrics")[1], re.M)[1])

    before = syncs()
    # The leader goes last. A successor would add an entry that the survivor can never apply.
    for member in sorted(cluster.members[1:], key=lambda member: member is leader):
        member.kill()
    # No later entry takes the commit index of that write to disk. Up to two syncs may still come: that of the entry, if the
    # others have committed it first, and that of the commit index.
    try:
        wait_until("the commit index is saved", lambda: syncs() > before + 1, 5)
    except AssertionError:
        pass
    survivor.kill()
    restart_alone(survivor)
    return survivor


def status_and_backup(cluster, survivor):
    for path in ("/livez", "/version", "/metrics", "/ui/"):
        assert page(survivor, path)[0] == 200, path
    assert page(survivor, "/health") == (503, '{"health":"false","reason":"RAFT NO LEADER"}\n')
    status, text = page(survivor, "/readyz")
    assert status == 503 and NO_LEADER in text, text

    assert log_in(survivor, "root", "wrong") is None
    assert call(survivor, "maintenance/snapshot", {})[1]["error"]["message"] == "etcdserver: user name is empty"
    token = log_in(survivor, "root", "secret")
    for path in ("kv/put", "kv/range", "kv/txn", "lease/leases"):
        status, response = call(survivor, path, {"key": b64("last")}, token)
        assert (status, response["message"]) == (503, NO_LEADER), (path, response)

    backup = os.path.join(cluster.directory, "backup.db")
    for tool in (cluster.kvctl, cluster.etcdctl):
        def run(*words, tool=tool, check=True):
            return tool(ROOT, "--dial-timeout=20s", *words, endpoint=survivor, check=check)

        assert NO_LEADER in json.loads(run("endpoint", "status", "-w", "json").stdout)[0]["Status"]["errors"]
        assert run("member", "list", "--consistency=s").stdout.count("started") == 3
        assert run("get", "last", "--consistency=s", "--print-value-only").stdout == "write\n"
        refused = run("put", "key", "value", check=False)
        assert refused.returncode != 0 and (NO_LEADER if tool == cluster.kvctl else "Unavailable") in refused.stderr, refused
        run("--command-timeout=3s" if tool == cluster.kvctl else "--command-timeout=30s", "snapshot", "save", backup)
        with open(backup, "rb") as file:
            assert b"last" in file.read()
        os.remove(backup)
    listed = cluster.kvctl(ROOT, "--command-timeout=3s", "member", "list")
    assert listed.stdout.count("started") == 3 and "no quorum" in listed.stderr, listed
    report = cluster.kvctl(ROOT, "--dial-timeout=1s", "status", check=False)
    assert report.returncode != 0 and all(member.name in report.stdout for member in cluster.members), report
    testing.step("after a crash the survivor gives its status and a backup with the last write, to its users only")


def balancing_clients(args, survivor, healthy):
    """To a client, the survivor is like a member that is cut off from the cluster of its other endpoints."""
    with go_writers.GoWriters(go_writers.build(args), [survivor, healthy], 16) as writers:
        writers.await_writes(4000)
        writes = writers.finish()
    testing.step(f"clients with a second endpoint lose none of {writes} writes")


def first_line(command):
    """Also of commands that never exit."""
    with subprocess.Popen(["timeout", "60", *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, env=clean_environment()) as process:
        line = process.stdout.readline()
        process.terminate()
    return line


def second_endpoint(survivor, others):
    """`others` has authentication, and the key "key"."""
    lease = others.kvctl(ROOT, "lease", "grant", "600").stdout.split()[1]
    expected = {"put other value": "OK", "get key --stream": "key", "watch key --rev=1": "PUT", "lock door": "door/",
                "elect chair me": "chair/", f"lease keep-alive --once {lease}": f"lease {lease} keepalived"}
    kvctl = [os.path.join(os.path.dirname(others.implementation.binary), "kvctl"), ROOT, "--dial-timeout=20s",
             "--command-timeout=30s"]
    both = [*kvctl, f"--endpoints={survivor.endpoint},{others.endpoints}"]
    with ThreadPoolExecutor(len(expected)) as pool:
        lines = pool.map(lambda words: first_line(both + words.split()), expected)
        for (words, start), line in zip(expected.items(), lines, strict=True):
            assert line.startswith(start), (words, line)
    testing.step("each kind of call of kvctl goes on to the second endpoint")


def crash_after(cluster, change):
    """Leaves only the first member, restarted after a crash that came before it had saved the commit index of `change`."""
    survivor, second = cluster.members[:2]
    for _ in range(10):
        if not second.alive():
            second.start()
        for member in (survivor, second):
            member.wait_healthy()
        change(survivor)
        for member in cluster.members:
            if member.alive():
                member.kill()
        restart_alone(survivor)
        commit, last = re.findall(OPENED + r".*commit-index\D+(\d+)\D+last-index\D+(\d+)", survivor.log())[-1]
        if int(commit) < int(last):
            return survivor
    raise AssertionError("the member has always saved its commit index before the crash")


def unapplied_auth_changes(args, others):
    def enable(member):
        assert call(member, "auth/enable", {}, log_in(member, "root", "secret"))[0] == 200

    def change_password(member):
        token = log_in(member, "root", "secret")
        assert call(member, "auth/user/changepw", {"name": "alice", "password": "new"}, token)[0] == 200

    with Cluster(args.implementation, 3, FAST) as cluster:
        add_root(cluster)
        cluster.kvctl("user", "add", "alice:old")
        survivor = crash_after(cluster, enable)
        for path in ("snapshot", "hash", "hashkv", "status"):
            response = call(survivor, f"maintenance/{path}", {})[1]
            assert response.get("error", response).get("message") == NO_LEADER, (path, str(response)[:200])
        assert "--force-new-cluster or the offline `kvutl`" in survivor.log()
        crash_after(cluster, change_password)
        assert log_in(survivor, "alice", "old") is None
        testing.step("a crash undoes neither `auth enable` nor a change of a password")
        second_endpoint(survivor, others)


def blank_member(args):
    """A founder that has never had a quorum has nothing to serve."""
    founders = Cluster(args.implementation, 3, FAST)
    try:
        founder = founders.members[0]
        founder.start()
        wait_until("the founder campaigns", lambda: "PreCandidate" in founder.log(), 60)
        founder.stop()
        founder.start()
        result = founders.kvctl("--dial-timeout=3s", "--command-timeout=3s", "endpoint", "status", check=False)
        assert result.returncode != 0 and OPENED not in founder.log(), result
    finally:
        founders.close()
    testing.step("a founder that has never taken part serves nothing")


def survivor_of_three(args, others):
    with Cluster(args.implementation, 3, FAST) as cluster:
        cluster.etcdctl_program = releases.program("3.7", "etcdctl", build=False)
        survivor = lose_quorum(cluster)
        status_and_backup(cluster, survivor)
        balancing_clients(args, survivor, others.members[0])
        others.kvctl("put", "key", "value")
        add_root(others)
        others.kvctl("auth", "enable")
        second_endpoint(survivor, others)
        cluster.members[1].start()
        survivor.wait_healthy()
        cluster.etcdctl(ROOT, "put", "key", "value", endpoint=survivor)
        testing.step("with a quorum it serves everything again")


def token_without_quorum(args, is_web_token):
    cluster = Cluster(args.implementation, 3, FAST)
    key = pathlib.Path(cluster.directory, "token.key")
    key.write_text("x" * 32)
    if is_web_token:
        cluster.args.append(f"--auth-token=jwt,priv-key={key},sign-method=HS256")
    with cluster:
        survivor, other = lose_quorum(cluster), cluster.members[1]
        token = log_in(survivor, "root", "secret")
        assert call(survivor, "maintenance/status", {}, token)[0] == 200
        other.start()
        other.wait_healthy()
        survivor.wait_healthy()
        put = {"key": b64("k")}
        assert call(survivor, "kv/put", put, token)[0] == 200
        assert call(other, "kv/put", put, token)[0] == call(other, "maintenance/status", {}, token)[0] == 401
        assert call(other, "auth/user/changepw", {"name": "root", "password": "new"}, log_in(other, "root", "secret"))[0] == 200
        assert log_in(survivor, "root", "new")
        assert call(survivor, "kv/put", put, token)[0] == call(survivor, "maintenance/status", {}, token)[0] == 401
    testing.step("a login without a quorum counts only at that member, until the password changes")


def add_wrong(cluster):
    added = json.loads(cluster.etcdctl("member", "add", "m1", f"--peer-urls=http://127.0.0.1:{free_port()}", "-w", "json").stdout)
    assert not added["member"].get("isLearner"), added
    cluster.etcdctl("put", "after", "the mistake")
    return f"{added['member']['ID']:x}"


def second_voter(args, implementation):
    with Cluster(args.implementation, 1, FAST) as cluster:
        first = cluster.members[0]
        cluster.etcdctl("member", "remove", add_wrong(cluster))
        wrong = add_wrong(cluster)
        first.kill()
        first.start()
        first.wait_healthy()
        second = cluster.spare("m1", implementation)
        cluster.kvctl("member", "update", wrong, f"--peer-urls={second.peer_url}")
        second.joins = f"{first.name}={first.peer_url},{second.name}={second.peer_url}"
        cluster.members.append(second)
        second.start()
        second.wait_healthy()
        cluster.etcdctl("put", "through", "the second", endpoint=second)
        cluster.wait_equal()

        for url in (f"http://127.0.0.1:{free_port()}", second.peer_url):
            members.until_settled(cluster, "member", "update", wrong, f"--peer-urls={url}")
            cluster.etcdctl("put", "after", "an update", endpoint=first)
        second.kill()
        alone = cluster.kvctl("--command-timeout=2s", "put", "needs", "both", check=False)
        assert alone.returncode != 0, "the first member commits alone although the second has started"
    testing.step(f"a wrong address of a second voter ({implementation.name}) stops nothing, and can be corrected")


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    testing.need_helper(args, "kvctl")
    with Cluster(args.implementation, 1, FAST) as others:
        survivor_of_three(args, others)
        unapplied_auth_changes(args, others)
    for is_web_token in False, True:
        token_without_quorum(args, is_web_token)
    second_voter(args, args.implementation)
    if args.length == "long":
        blank_member(args)
        second_voter(args, releases.released_etcd("3.7"))


if __name__ == "__main__":
    main()
