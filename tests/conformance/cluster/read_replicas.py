"""Read replicas join in each way, serve all calls, keep their role, and never hold back the voters."""
import base64
import glob
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.error
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, metrics, releases, testing
from lib.cluster import Cluster, clean_environment, die_with_parent, wait_until
from lib.members import Walk, add, add_read_replicas, initial_cluster, recover, remove, until_settled

FLAG = ["--read-replica"]
NEVER = "etcdserver: a read replica cannot be promoted"


def page(member, path, body=None):
    try:
        with urllib.request.urlopen(member.client_url + path, body and json.dumps(body).encode(), timeout=30) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def roles(cluster):
    """name -> (ID, role); unstarted members under their ID."""
    rows = [row.split(", ") for row in cluster.kvctl("member", "list", endpoint=cluster.members[0]).stdout.splitlines()]
    return {row[2] or row[0]: (row[0], row[6] if len(row) > 6 else None) for row in rows}


def is_healthy_with_replicas(cluster, count):
    report = cluster.kvctl("status", check=False)
    return report.returncode == 0 and report.stdout.count("read replica") == count


def refused_start(member, flags, text):
    before, member.extra_args = member.extra_args, flags
    member.start()
    assert member.ended(90) == 1 and text in member.log_tail(1), member.log_tail()
    member.extra_args = before


def add_by_etcdctl(cluster, member):
    def attempt():
        result = cluster.etcdctl("member", "add", member.name, "--learner", f"--peer-urls={member.peer_url}", check=False,
                                 endpoint=cluster.members[0])
        assert result.returncode == 0 or "unhealthy cluster" in result.stderr, result.stderr
        return result.stdout

    output = wait_until("a learner is added", attempt, 60, pause=0.3)
    member.joins = initial_cluster(output)
    return re.match(r"Member +(\w+) added", output).group(1)


def follow_the_guide(args, cluster):
    spare = cluster.spare("r1")
    replace = [guide.mortal("kvd --name r1"), ("/var/lib/kvd", spare.data_dir),
               ("10.0.0.4:2379", spare.endpoint), ("http://10.0.0.4:2380", spare.peer_url),
               *((f"http://10.0.0.{i + 1}:2380", member.peer_url) for i, member in enumerate(cluster.founders))]
    environment = {**clean_environment(), "PATH": os.path.abspath(args.bin_dir) + os.pathsep + os.environ["PATH"],
                   "ETCDCTL_ENDPOINTS": cluster.members[0].endpoint}
    guide.follow(guide.Page("members.md").section("Read replicas"), environment, cluster.directory, replace, at_least=6)


def serves_everything(cluster, replica):
    def at_replica(*words):
        return cluster.kvctl(*words, endpoint=replica).stdout

    for i in range(5):
        revision = json.loads(cluster.kvctl("put", "k", str(i), "-w", "json", endpoint=cluster.members[i % 3]).stdout)
        assert at_replica("get", "k", "--prefix") == f"k\n{i}\n"
    lease = at_replica("lease", "grant", "600").split()[1]
    assert "TTL(600)" in at_replica("lease", "keep-alive", "--once", lease)
    assert at_replica("lock", "l", "echo", "held") == "held\n"
    key = base64.b64encode(b"k").decode()
    assert page(replica, "/v3/kv/put", {"key": key, "value": key})[0] == 200
    watch = {"create_request": {"key": key, "start_revision": revision["header"]["revision"] + 1}}
    with urllib.request.urlopen(replica.client_url + "/v3/watch", json.dumps(watch).encode(), timeout=30) as stream:
        stream.readline()
        assert json.loads(stream.readline())["result"]["events"][0]["kv"]["value"] == key
    at_replica("user", "add", "root:secret")
    at_replica("user", "grant-role", "root", "root")
    at_replica("auth", "enable")
    assert cluster.kvctl("get", "k", endpoint=replica, check=False).returncode != 0
    assert at_replica("--user=root:secret", "get", "k") == "k\nk\n"
    at_replica("--user=root:secret", "auth", "disable")
    # A member asks for a user until it has applied that. The health check is a linearizable read.
    for member in cluster.members:
        member.wait_healthy()
    wait_until("the replica is ready", lambda: page(replica, "/readyz")[0] == 200, 60)
    assert metrics.scrape(replica)["kvd_server_is_read_replica"].value() == 1
    testing.step("a replica serves reads, writes, leases, locks, watches and logins")


def short(args):
    with Cluster(args.implementation, 3, ["--auto-promote-learners", "--bcrypt-cost=4"]) as cluster:
        follow_the_guide(args, cluster)
        first, = add_read_replicas(cluster, 1)
        serves_everything(cluster, first)

        second = cluster.spare("second")
        identity = add_by_etcdctl(cluster, second)
        second.extra_args = FLAG
        second.start()
        cluster.members.append(second)
        second.wait_healthy()
        assert roles(cluster)["second"] == (identity, "read replica")
        for member in cluster.members:
            assert NEVER in cluster.etcdctl("member", "promote", identity, endpoint=member, check=False).stderr
        wait_until("the report shows both replicas", lambda: is_healthy_with_replicas(cluster, 2), 60, pause=0.3)
        assert metrics.scrape(cluster.members[0])["kvd_server_read_replicas"].value() == 2
        testing.step("a learner of etcdctl has become a replica, and no member promotes it")

        learner = cluster.spare("learner")
        learner_id = add_by_etcdctl(cluster, learner)
        one_more = cluster.kvctl("member", "add", "x", "--learner", "--peer-urls=http://127.0.0.1:1", check=False)
        assert "too many learner members" in one_more.stderr, one_more
        assert roles(cluster)[learner_id][1] == "learner"
        learner.start()
        cluster.members.append(learner)
        wait_until("the learner is promoted", lambda: roles(cluster).get("learner") == (learner_id, "voter"), 60)
        assert [role for _, role in roles(cluster).values()].count("read replica") == 2
        testing.step("a plain learner has its own limit, and is promoted")

        second.kill()
        refused_start(second, [], "is a read replica, so it must start with --read-replica")
        assert "The read replica second" in cluster.kvctl("status", check=False).stdout
        learner.kill()
        # Its own data refuse the start, or a voter does if the promotion has not reached its disk.
        refused_start(learner, FLAG, "without --read-replica")
        founder = cluster.spare("m0")
        founder.data_dir += ".new"
        refused_start(founder, FLAG, "a read replica cannot found a cluster")
        assert not os.path.exists(founder.data_dir)
        testing.step("starts in the wrong role are refused")


def join_by_themselves(args):
    auto = ["--initial-cluster-state=auto", "--snapshot-count=20", "--snapshot-catchup-entries=5"]
    with Cluster(args.implementation, 3, auto) as cluster:
        replicas = [cluster.spare(f"r{i}") for i in range(5)]
        for replica in replicas:
            replica.extra_args = FLAG
            replica.start()
        cluster.members.extend(replicas)
        for replica in replicas:
            replica.wait_healthy()
        assert sorted(role for _, role in roles(cluster).values()) == ["read replica"] * 5 + ["voter"] * 3
        testing.step("five replicas have joined three founders at once")

        voter = next(member for member in cluster.founders[1:] if member is not cluster.leader())
        old = roles(cluster)
        for member in (replicas[0], replicas[1], voter):
            member.kill()
            shutil.rmtree(member.data_dir)
        refused_start(replicas[0], [], "is a read replica, so it must start with --read-replica")
        refused_start(voter, FLAG, "must not list the read replica")
        replicas[0].start()
        replicas[0].wait_healthy()
        voter.start()
        wait_until("the voter votes again", lambda: roles(cluster).get(voter.name, old[voter.name])[0] != old[voter.name][0]
                   and roles(cluster)[voter.name][1] == "voter", 90)
        assert roles(cluster)["r0"][0] != old["r0"][0] and roles(cluster)["r0"][1] == "read replica"
        testing.step("a replica and a voter have lost their disks and are back, beside a dead replica")

        cluster.kvctl("member", "remove", "r1")
        for replica in replicas[2:]:
            cluster.kvctl("member", "leave", endpoint=replica)
            assert replica.ended() == 0
        replicas[2].start()
        replicas[2].wait_healthy()
        assert sorted(roles(cluster)) == ["m0", "m1", "m2", "r0", "r2"]
        testing.step("replicas leave, and one joins again")


def is_cut_off(args, cluster, replica):
    command = [os.path.join(args.bin_dir, "kvctl"), "--endpoints", replica.endpoint, "watch", "k", "--rev=1"]
    cluster.kvctl("put", "k", "v")
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, env=clean_environment(),
                          preexec_fn=die_with_parent) as watch:
        try:
            assert watch.stdout.readline() == "PUT\n"
            for voter in cluster.founders:
                voter.pause()
            assert "no leader" in watch.communicate(timeout=60)[0]
        finally:
            watch.kill()
    status, text = page(replica, "/readyz")
    assert status == 503 and "no leader" in text, text
    assert page(replica, "/livez")[0] == 200
    assert metrics.scrape(replica)["etcd_server_has_leader"].value() == 0
    for voter in cluster.founders:
        voter.resume()
    wait_until("the replica is ready again", lambda: page(replica, "/readyz")[0] == 200, 60)
    testing.step("a replica that is cut off is not ready, and ends its watches")


def disasters(args):
    with Cluster(args.implementation, 3) as cluster:
        replica, = add_read_replicas(cluster, 1)
        is_cut_off(args, cluster, replica)

        old = roles(cluster)[replica.name][0]
        replica.kill()
        recover(cluster, replica, [os.path.join(args.bin_dir, "kvctl"), "--endpoints", cluster.members[0].endpoint, "member",
                                   "recover", replica.name, f"--data-dir={replica.data_dir}"])
        assert roles(cluster)[replica.name][0] != old and roles(cluster)[replica.name][1] == "read replica"
        testing.step("member recover keeps the role")

        kvctl = [os.path.join(args.bin_dir, "kvctl"), "--endpoints", cluster.members[0].endpoint, "member"]
        replica.kill()
        cluster.kvctl("member", "remove", replica.name)
        recover(cluster, replica, [*kvctl, "recover", replica.name, f"--data-dir={replica.data_dir}",
                                   f"--peer-urls={replica.peer_url}", *FLAG])
        assert roles(cluster)[replica.name][1] == "read replica"
        assert "is a voter; omit" in cluster.kvctl("member", "recover", "m1", *FLAG, check=False).stderr
        testing.step("member recover goes on after it has removed the replica")

        before = roles(cluster)
        for old_one, other in ((replica, cluster.members[1]), (cluster.members[1], replica)):
            result = cluster.kvctl("member", "replace", old_one.name, f"--peer-urls={other.peer_url}", check=False)
            assert "has these peer URLs; it is a" in result.stderr and roles(cluster) == before, result
        successor = cluster.spare("successor")
        with Walk([*kvctl, "replace", replica.name, f"--peer-urls={successor.peer_url}", "--name=successor"]) as walk:
            successor.joins, successor.extra_args = walk.settings(), FLAG
            successor.start()
            cluster.members.append(successor)
            walk.finish()
        assert replica.ended() == 0 and roles(cluster)["successor"][1] == "read replica"
        cluster.members.remove(replica)
        replica = successor
        replica.wait_healthy()
        testing.step("member replace keeps the role, and takes no member of another role for the new one")

        same = roles(cluster)[replica.name]
        assert replica.stop() in (0, -15)
        for manifest in glob.glob(os.path.join(replica.data_dir, "member", "rocksdb", "*", "MANIFEST-*")):
            os.truncate(manifest, 10)
        replica.start()
        replica.wait_healthy()
        damaged = os.path.join(replica.data_dir, "member", "rocksdb", "damaged")
        wait_until("the damaged database is set aside", lambda: os.path.isdir(damaged), 30)
        assert roles(cluster)[replica.name] == same
        testing.step("a replica repairs its database, and keeps its ID and role")

        backup = os.path.join(cluster.directory, "backup.db")
        cluster.kvctl("snapshot", "save", backup, endpoint=replica)
        for member in cluster.members:
            member.kill()
        for tool, server in ((os.path.join(args.bin_dir, "kvutl"), args.implementation),
                             (releases.program("3.7", "etcdutl", build=False), releases.released_etcd("3.7"))):
            restored = Cluster(server, 1)
            only = restored.members[0]
            subprocess.run([tool, "snapshot", "restore", backup, "--name=m0", f"--data-dir={only.data_dir}",
                            f"--initial-cluster=m0={only.peer_url}", f"--initial-advertise-peer-urls={only.peer_url}"],
                           check=True, capture_output=True, timeout=120)
            with restored:
                assert restored.etcdctl("get", "k").stdout == "k\nv\n"
                assert len(restored.etcdctl("member", "list").stdout.splitlines()) == 1
        testing.step("kvd and etcd restore the backup of a replica, without the replica")

        refused_start(replica, [*FLAG, "--force-new-cluster"], "omit --read-replica")
        replica.extra_args = ["--force-new-cluster"]
        replica.start()
        replica.wait_healthy()
        assert cluster.kvctl("put", "k", "w", "--prev-kv", endpoint=replica).stdout == "OK\nk\nv\n"
        testing.step("the data of a replica begin a new cluster")


def beside_etcd(args):
    cluster = Cluster(args.implementation, 2)
    cluster.members[1].implementation = releases.released_etcd("3.7")
    with cluster:
        replica = cluster.spare("r")
        for member in cluster.members:
            result = cluster.kvctl("member", "add", "r", replica.peer_url, *FLAG, endpoint=member, check=False)
            assert "does not support read replicas" in result.stderr, result
        assert len(roles(cluster)) == 2
        replica.joins = initial_cluster(until_settled(cluster, "member", "add", "r", replica.peer_url, "--learner"))
        refused_start(replica, FLAG, "does not support read replicas")
        assert not os.path.exists(replica.data_dir)
    testing.step("a cluster with a member of etcd gets no replica")


def etcd_joins_later(args):
    with Cluster(args.implementation, 1) as cluster:
        first = cluster.members[0]
        replica, = add_read_replicas(cluster, 1)
        identity = roles(cluster)[replica.name][0]
        etcd = cluster.spare("etcd", releases.released_etcd("3.7"))
        until_settled(cluster, "member", "add", "etcd", etcd.peer_url)
        cluster.members.append(etcd)
        etcd.joins = ",".join(f"{member.name}={member.peer_url}" for member in cluster.members)
        etcd.start()
        etcd.wait_healthy()
        wait_until("etcd leads", lambda: cluster.kvctl("move-leader", "etcd", check=False) and cluster.leader() is etcd, 60)
        wait_until("the replica has no leader", lambda: page(replica, "/readyz")[0] == 503, 60)
        assert "in sync with leader" in cluster.etcdctl("member", "promote", identity, endpoint=etcd, check=False).stderr
        assert NEVER in cluster.etcdctl("member", "promote", identity, endpoint=first, check=False).stderr
        wait_until("kvd leads", lambda: cluster.kvctl("move-leader", "m0", check=False) and cluster.leader() is first, 60)
        wait_until("the replica is ready again", lambda: page(replica, "/readyz")[0] == 200, 60)
    testing.step("etcd reads the entry of a replica, and cannot promote it")


def etcd_joins_after_the_replicas(args):
    with Cluster(args.implementation, 1) as cluster:
        first = cluster.members[0]
        replica, = add_read_replicas(cluster, 1)
        add(cluster, cluster.spare("late"), "--learner")
        wait_until("the learner is promoted",
                   lambda: cluster.kvctl("member", "promote", "late", endpoint=first, check=False).returncode == 0, 60, pause=0.3)
        remove(cluster, replica)
        for member in cluster.members:
            member.kill()
            member.start()
        for member in cluster.members:
            member.wait_healthy()
        etcd = cluster.spare("etcd", releases.released_etcd("3.7"))
        add(cluster, etcd)
        assert cluster.member_ids(etcd) == cluster.member_ids(first)
        assert "too many learner members" not in etcd.log()
    testing.step("etcd joins a cluster that has had a replica, and has the same members")


def majority_alert(_args):
    """Of three voters, one is down after 10 minutes and one after 20. Both replicas are down between 2 and 18."""
    if not shutil.which("promtool"):
        return testing.skip_part("there is no promtool")
    up = {"v1": "1+0x30", "v2": "1+0x10 0+0x20", "v3": "1+0x20 0+0x10", "r1": "1 1 0+0x16 1+0x12", "r2": "1 1 0+0x16 1+0x12"}
    series = [{"series": f'{metric}{{job="kvd",instance="{name}"}}', "values": values} for name in up
              for metric, values in (("up", up[name]), ("kvd_server_is_read_replica", str(int(name[0] == "r"))))]
    checks = [{"expr": 'count(ALERTS{alertname="KvdMajorityLost",alertstate="firing"}) or vector(0)', "eval_time": time,
               "exp_samples": [{"labels": "{}", "value": count}]} for time, count in (("16m", 0), ("28m", 1))]
    with tempfile.NamedTemporaryFile("w") as file:
        json.dump({"rule_files": [os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml")],
                   "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": checks}]}, file)
        file.flush()
        subprocess.run(["promtool", "test", "rules", file.name], check=True, timeout=120)
    return testing.step("the alert for a lost majority counts only the voters")


def main():
    args = testing.arguments(__doc__, form=("short", "long"))
    long = (join_by_themselves, disasters, beside_etcd, etcd_joins_later, etcd_joins_after_the_replicas, majority_alert)
    for part in (short,) if args.form == "short" else long:
        part(args)


if __name__ == "__main__":
    main()
