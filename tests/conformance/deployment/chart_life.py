"""The case `life` of helm_cluster.py. A client writes all the time. After each step, every member has the acknowledged writes,
and the chart's job accepts the archive."""
import time

from lib.helm import Release, recipe
from lib.workloads import Writer, add_volume, eventually, json_in


def check(release, writer, step, members=3):
    release.await_members(members)
    writer.check(step)
    assert release.verifies(), step


def install(release):
    """kvd-1 is the only pod on a third node, and its volume is lost with that node."""
    release.cluster.add_worker(3, taint="doomed")
    add_volume(release.cluster, "doomed", ["m3"], claimRef={"namespace": release.namespace, "name": "data-kvd-1"})
    add_volume(release.cluster, "archive", ["m1", "m2", "m3"], claimRef={"namespace": release.namespace, "name": "kvd-archive"})
    release.make_claim("kvd-archive")
    release.install(image={"registry": "registry.example.com"}, backup={"enabled": True, "existingClaim": "kvd-archive"},
                    tolerations=[{"key": "doomed", "operator": "Exists"}])
    release.await_members(3)


def scale(release, writer):
    pods = release.pod_ids()
    for block, count in enumerate((5, 3)):
        release.follow_page("Scale", block)
        check(release, writer, f"scaled to {count}", count)
    assert release.pod_ids() == pods, "scaling has restarted a pod"


def upgrade(release, writer):
    ids, secrets = [release.member_id(i) for i in range(3)], release.secrets()
    for block, step in enumerate(("upgraded", "rolled back")):
        pods = release.pod_ids()
        with writer.without_pause():
            release.follow_page("Upgrade", block)
            release.await_members(3)
        assert set(pods).isdisjoint(release.pod_ids())
        check(release, writer, step)
    assert [release.member_id(i) for i in range(3)] == ids and release.secrets() == secrets


def lose_node(release, writer):
    former = release.pod(1)
    assert former.node.name == "m3"
    former.node.stop()
    release.follow_page("A lost node")
    release.await_replacement(former)
    check(release, writer, "a node is lost, and its member has joined again on another")


def lose_majority(release, writer):
    begin = time.time()
    release.lose_volumes(1, 2)
    survivor = release.pod(0)
    eventually("the quorum is lost", lambda: survivor.execute("kvctl", "failover", "--dry-run").returncode == 0)
    writer.forget(begin, time.time())
    survivor.node.run(recipe("A lost majority", 1).replace("==default", f"=={release.namespace}"), code=137, says="takes over")
    check(release, writer, "failed over without kubectl exec")


def mark(release, key):
    """Writes a key, and waits until the archive has it. Returns the header of the response."""
    header = json_in(release.ctl("put", key, "x", "--write-out=json"))["header"]
    eventually("the write is in the archive", lambda: "create" in release.pod(0).execute(
        "kvctl", "history", key, "--from=file:///mnt/backup", "--write-out=json").stdout)
    return header


def restore_twice(release, writer):
    moment = int(time.time())
    mark(release, "key-mistake")
    release.restore(time.strftime("%FT%TZ", time.gmtime(moment)))
    writer.forget(moment - 1, time.time())
    check(release, writer, "restored to a point in time")
    assert "key-mistake" not in release.keys(release.pod(2))

    archived = time.time()
    before = mark(release, "key-since")
    release.lose_volumes(0, 1, 2)
    eventually("the restore is refused", lambda: "--again" in release.pod(0).log("-c", "restore"))
    release.step("all volumes are lost, and the old point in time is refused")
    assert not release.ready()
    writer.forget(archived, time.time())
    release.restore(first="helm template")
    check(release, writer, "restored to the newest state")
    assert release.keys(release.pod(2)) & {"key-mistake", "key-since"} == {"key-since"}
    after = mark(release, "key-last")
    assert after["cluster_id"] == before["cluster_id"] and after["raft_term"] > before["raft_term"], (before, after)
    assert after["revision"] > before["revision"]


def life(cluster, helm):
    release = Release(cluster, helm, "life").restricted()
    install(release)
    with Writer(release) as writer:
        writer.check("installed")
        eventually("the archive has a hash", release.verifies)
        for step in (scale, lose_node, upgrade, lose_majority, restore_twice):
            step(release, writer)
    release.uninstall()
