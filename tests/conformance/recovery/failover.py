"""The commands for a lost quorum.

none, password, jwt, certificate: with this kind of login, two of five members keep running, and one lacks the last writes.
unknown, not_dead: a member runs, but gives no status.
rivals: two members take over.
"""
import concurrent.futures
import json
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import Cluster, wait_until
from lib.recoveries import await_report

PATIENCE = 90
SLOW_PROBES = "--dial-timeout=30s"  # on a busy machine, a login and a status take more than the default


def take_part(cluster):
    """A member that is killed knows of its first start only if a later entry has saved the commit index."""
    for _ in range(3):
        cluster.kvctl("put", "key", "value")
        cluster.settle()


def unknown(args):
    with Cluster(args.implementation, 5) as cluster:
        survivor, odd, *lost = cluster.members
        take_part(cluster)
        for member in (odd, *lost):
            member.kill()

        def plan(*flags):
            return cluster.kvctl("failover", *flags, endpoint=survivor, check=False)

        wait_until("a plan", lambda: plan("--dry-run").returncode == 0, PATIENCE)
        for name in (survivor.name, "nobody"):
            refused = plan("--yes", "--wait=1s", f"--give-up={name}")
            assert refused.returncode == 128 and "Leave it out" in refused.stderr and survivor.alive(), refused
        secure = odd.client_url.replace("http", "https")
        # With this election timeout, the member's port stays silent for minutes.
        for flags in (["--auto-tls", f"--listen-client-urls={secure}"], ["--election-timeout=50000"],
                      [f"--listen-client-urls={lost[0].client_url.replace('127.0.0.1', '127.0.0.2')}"]):
            odd.extra_args = flags
            odd.start()
            wait_until("the refusal", lambda: "--give-up=m1" in plan("--dry-run").stderr, PATIENCE)
            assert plan("--yes", "--wait=1s").returncode == 1 and survivor.alive()
            assert "given up: is removed" in plan("--dry-run", "--give-up=m1").stdout
            odd.kill()
    testing.step("a member that runs but gives no status stops a failover")


def fail_over(at, survivors, *login):
    """Starts the survivors again when they exit, as a service manager does."""
    def kvctl(flag, check):
        return at.cluster.kvctl(*login, "failover", flag, SLOW_PROBES, endpoint=at, check=check, timeout=2 * PATIENCE)

    def supervise():
        for member in survivors:
            if not member.alive():
                member.start()
        return command.done()

    wait_until("a plan", lambda: kvctl("--dry-run", False).returncode == 0, PATIENCE)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        command = pool.submit(kvctl, "--yes", True)
        wait_until("the failover", supervise, 2 * PATIENCE)
        return command.result().stdout


def cluster_with_login(args, directory):
    """(cluster, the flags of root, flags that must not get in)"""
    if args.scene == "certificate":
        authority = Authority(directory)
        authority.issue("member")
        authority.issue("client", "root")
        other = [f"--{flag}={path}" for flag, path in zip(("cert", "key"), authority.issue("ann", "ann"), strict=True)]
        return TlsCluster([args.implementation] * 5, both_sides(authority), authority), [], [other]
    cluster = Cluster(args.implementation, 5)
    if args.scene == "jwt":
        subprocess.run(["openssl", "rand", "-hex", "-out", f"{directory}/key", "32"], check=True)
        cluster.args = [f"--auth-token=jwt,priv-key={directory}/key,sign-method=HS256"]
    if args.scene == "none":
        return cluster, [], []
    return cluster, ["--user=root:secret"], [[], ["--user=root:wrong"], ["--user=ann:other"]]


def unequal_survivors(args, directory):
    cluster, root, strangers = cluster_with_login(args, directory)
    with cluster:
        def kvctl(member, *words, check=True):
            return cluster.kvctl(*root, *words, endpoint=member, check=check)

        leader = cluster.leader()
        older, newer, *lost = [member for member in cluster.members if member is not leader]
        for command in ("user add root:secret", "user add ann:other", "auth enable") if strangers else ():
            kvctl(leader, *command.split())
        kvctl(older, "get", "order")
        # These values fill the sockets of the paused member, so the later writes never reach it.
        older.pause()
        for _ in range(20):
            cluster.etcdctl(*root, "put", "filler", endpoint=leader, stdin="x" * 1_000_000)
        for number in range(20):
            kvctl(newer, "put", f"order/{number}", "paid")
        for member in (*lost, leader):  # in the other order, `newer` could be elected and bring `older` up to date
            member.kill()
        older.resume()

        wait_until("the status", lambda: "Only 2 of 5" in kvctl(older, "status", check=False).stdout, PATIENCE)
        for member in (older, newer):
            assert "may lack" in kvctl(member, "snapshot", "save", f"{directory}/{member.name}.db").stderr
        # Before the request of a repair, which would rule the older member out by itself.
        assert re.search(f"{newer.name} .*takes over", kvctl(older, "failover", "--dry-run", SLOW_PROBES).stdout)
        assert "needs a quorum" in kvctl(newer, "member", "repair", older.name, "--wait=3s", check=False).stdout
        for flags in strangers:
            for command in (f"failover --yes --wait=1s {SLOW_PROBES}", f"snapshot save {directory}/stolen.db",
                            f"member repair {newer.name}"):
                done = cluster.kvctl(*flags, *command.split(), endpoint=newer, check=False)
                assert done.returncode != 0 and re.search("denied|authentication failed|name is empty", done.stderr), done
        if root:
            assert "no leader" in (done := kvctl(older, "get", "order", "--consistency=s", check=False)).stderr, done
        testing.step("status, backups and the request of a repair need no restart, and let no stranger in")

        plan = fail_over(older, (older, newer), *root)
        revisions = dict(re.findall(r"(m\d) \| voter \| +(\d+)", plan))
        assert int(revisions[older.name]) < int(revisions[newer.name]), plan
        for member in (older, newer):
            found = json.loads(kvctl(member, "get", "order/", "--prefix", "-w", "json").stdout)
            assert found["count"] == 20 and 10**9 < found["header"]["revision"] < 10**14, found
        testing.step("the failover keeps the writes of the newer survivor")


def not_dead(args):
    with Cluster(args.implementation, 3) as cluster:
        odd = cluster.follower()
        leader = cluster.leader()
        odd.kill()
        odd.extra_args = ["--auto-tls", f"--listen-client-urls={odd.client_url.replace('http', 'https')}"]
        odd.start()
        wait_until("its port", lambda: "wants TLS" in cluster.kvctl("status", endpoint=leader, check=False).stdout, PATIENCE)
        before = cluster.member_ids(leader)
        done = cluster.kvctl("member", "recover", odd.name, "--wait=1s", endpoint=leader, check=False)
        assert odd.client_url in done.stdout + done.stderr and done.returncode == 1, done
        assert cluster.member_ids(leader) == before
    testing.step("`member recover` does not remove a voter that responds with an error")


def rivals(args):
    with Cluster(args.implementation, 3) as cluster:
        first, second, third = cluster.members
        take_part(cluster)
        for member in (second, third):
            member.kill()
        fail_over(first, [first])
        first.kill()
        second.start()
        fail_over(second, [second])
        first.start()
        await_report(first, second)
        testing.step("two successors that know nothing of each other both go on, and report it")

        first.stop()
        first.extra_args = ["--force-new-cluster"]
        first.start()
        assert first.ended(PATIENCE) == 1 and "would split the cluster" in first.log_tail(1)
        first.extra_args.append("--skip-start-checks=leader")
        first.start()
        for member in (first, second):
            wait_until("the report",
                       lambda at=member: "different writes" in cluster.kvctl("status", endpoint=at, check=False).stdout, PATIENCE)
        both = cluster.kvctl("status", check=False)
        assert both.returncode == 2 and "different histories" in both.stdout, both
        second.kill()
        wait_until("its end", lambda: "different writes" not in cluster.kvctl("status", check=False).stdout, PATIENCE)
    testing.step("status reports a forced copy beside a successor, from either side")


def main():
    scenes = {"unknown": unknown, "not_dead": not_dead, "rivals": rivals}
    args = testing.arguments(__doc__, scene=[*scenes, "none", "password", "jwt", "certificate"])
    with Scratch() as directory:
        scenes.get(args.scene, lambda _: unequal_survivors(args, directory))(args)


main()
