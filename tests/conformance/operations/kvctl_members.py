"""kvctl takes names of members, shows their IDs and releases, takes a backup from a healthy one of several endpoints, and says
when there is no leader."""
import json
import os
import re
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import run
from lib.cluster import Cluster, Member, wait_until
from lib.members import Walk, initial_cluster

FAST = ["--heartbeat-interval=30", "--election-timeout=300", "--strict-reconfig-check=false"]


def names(cluster, kvctl):
    ids = cluster.member_ids()
    release = run([kvctl, "--version"]).stdout.split()[-1]
    status = cluster.kvctl("--dial-timeout=20s", "status", check=False).stdout
    assert all(re.search(rf"^  {name} .* kvd {release} +{id_}\b", status, re.MULTILINE) for name, id_ in ids.items()), status
    # "db" is a hexadecimal number too.
    db = cluster.members[0]
    assert ids["db"] in cluster.kvctl("member", "update", "db", "--peer-urls", db.peer_url).stdout
    unknown = cluster.kvctl("member", "remove", "m9", check=False)
    assert unknown.returncode == 128 and f"m1 ({ids['m1']})" in unknown.stderr, unknown
    taken = cluster.kvctl("member", "replace", "m1", "--peer-urls", db.peer_url, check=False)
    assert taken.returncode == 128 and "(db) has these peer URLs" in taken.stderr, taken
    wait_until("m1 leads", lambda: ids["m1"] in cluster.kvctl("move-leader", "m1", check=False).stdout, 60)
    assert cluster.kvctl("member", "leave", "m1", endpoint=db, check=False).returncode == 128
    assert cluster.member_ids() == ids
    testing.step("members have names")


def changes(cluster, kvctl):
    """For a cluster of one member."""
    old, twin, guest = cluster.members[0], cluster.spare("twin"), cluster.spare("guest")
    for wrong in ([guest.peer_url, "guest"], ["guest", guest.peer_url, "--peer-urls", twin.peer_url]):
        assert "too many arguments" in cluster.kvctl("member", "add", *wrong, check=False).stderr
    guest.joins = initial_cluster(cluster.kvctl("member", "add", "guest", guest.peer_url).stdout)
    cluster.members.append(guest)
    guest.start()
    guest.wait_healthy()
    cluster.kvctl("--command-timeout=30s", "member", "leave", "guest", endpoint=guest)
    assert guest.ended() == 0
    cluster.members.remove(guest)

    twin.name = old.name
    replace = [kvctl, "--endpoints", cluster.endpoints, "member", "replace", old.name, "--peer-urls", twin.peer_url]
    with Walk(replace) as interrupted:
        twin.joins = interrupted.settings()
    cluster.members.append(twin)
    twin.start()
    wait_until("two members of one name",
               lambda: cluster.kvctl("member", "list", endpoint=old).stdout.count(f" {old.name},") == 2, 60, 0.3)
    replace[2] = cluster.endpoints
    with Walk(replace) as again:
        again.finish()
    assert old.ended() == 0
    testing.step("member add takes a URL, member leave its own name, and member replace continues with two of one name")


def set_alarm(member, action):
    alarm = {"action": action, "memberID": str(member.status()["header"]["member_id"]), "alarm": "CORRUPT"}
    urllib.request.urlopen(member.client_url + "/v3/maintenance/alarm", json.dumps(alarm).encode(), timeout=60).close()


def backups(cluster, kvctl, stranger):
    path = os.path.join(cluster.directory, "backup.db")

    def save(endpoints, *flags):
        return run([kvctl, "--endpoints", endpoints, "--dial-timeout=20s", "snapshot", "save", path, *flags], timeout=90)

    mixed = save(f"{cluster.endpoints},{stranger.endpoints}")
    assert mixed.returncode == 5 and "different clusters" in mixed.stderr and not os.path.exists(path), mixed
    first, second, last = cluster.members
    set_alarm(first, "ACTIVATE")
    saved = save(cluster.endpoints)
    assert saved.returncode == 0 and first.endpoint not in saved.stderr and "127.0.0.1" in saved.stderr, saved
    set_alarm(first, "DEACTIVATE")
    first.kill()
    saved = save(cluster.endpoints, "--require-quorum", "--command-timeout=30s")
    assert saved.returncode == 0 and f"backup of {second.endpoint}" in saved.stderr, saved
    os.remove(path)
    second.kill()
    wait_until("no leader", lambda: not last.status().get("leader"), 60)
    refused = save(cluster.endpoints, "--require-quorum", "--command-timeout=1s")
    assert refused.returncode == 5 and not os.path.exists(path), refused
    wait_until("a backup with a warning", lambda: f"Warning: {last.endpoint} cannot confirm" in
               save(cluster.endpoints, "--command-timeout=1s").stderr and os.path.exists(path), 60)
    testing.step("a backup comes from a member that runs")
    for words in (["put", "k", "v"], ["lease", "grant", "5"]):
        wait_until(f"{words} names the cause", lambda words=words: "The member has no leader" in
                   cluster.kvctl(*words, "--command-timeout=500ms", check=False).stderr, 60)


def main():
    args = testing.arguments(__doc__)
    kvctl = testing.need_helper(args, "kvctl")
    cluster = Cluster(args.implementation, 0, FAST)
    cluster.found([Member(cluster, name) for name in ("db", "m1", "m2")])
    with cluster, Cluster(args.implementation, 1, FAST) as stranger:
        names(cluster, kvctl)
        backups(cluster, kvctl, stranger)
        changes(stranger, kvctl)


main()
