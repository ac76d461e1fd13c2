"""Data of etcd's v2 API are not lost silently on the way to kvd.

`takeover`: kvd on data directories of Debian's etcd names exactly the v2 data that etcd served, and changes no file.
`join`: kvctl migrate and new members of kvd in a cluster of etcd 3.5. `long`: more histories, etcd 3.5, and a whole move.
"""
import glob
import hashlib
import json
import os
import pathlib
import random
import re
import sys
import urllib.error
import urllib.parse
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, Implementation, wait_until
from lib.migration import Migration, MovingMember
from lib.releases import program, released_etcd

DROP = "--v2-deprecation=write-only-drop-data"
DROPPING = "dropping data of etcd's v2 API"
V2 = "--enable-v2=true"


def v2(member, method, path, body=None, **query):
    """The response of the v2 API, also for a refused request."""
    url = f"{member.client_url}/v2/{path}?{urllib.parse.urlencode(query)}"
    request = urllib.request.Request(url, method=method, data=body and json.dumps(body).encode())
    try:
        with urllib.request.urlopen(request, timeout=30) as response:
            return json.loads(response.read() or "{}")
    except urllib.error.HTTPError as error:
        refusal = json.loads(error.read())
        assert error.code < 500 or "Not a file" in refusal["cause"], refusal
        return refusal


def leaves(node):
    if node.get("nodes"):
        return [leaf for child in node["nodes"] for leaf in leaves(child)]
    return [node] if "key" in node else []


def served(member):
    nodes = leaves(v2(member, "GET", "keys/", recursive="true")["node"])
    return sorted(node["key"] + ("/" if node.get("dir") else "") for node in nodes)


def checksums(member):
    return {path: path.is_file() and hashlib.sha256(path.read_bytes()).digest()
            for path in pathlib.Path(member.data_dir).rglob("*")}


def refused(member):
    """Starts the member, which must exit. Returns the first names in its message, and the number of the others."""
    member.start()
    assert member.ended(60) == 1, member.log_tail()
    message = [json.loads(line)["msg"] for line in member.log().splitlines() if '"level":"fatal"' in line][-1]
    assert DROP in message, message
    names, more = re.search(r"would lose: (.*?)(?:, and (\d+) more)?\. Copy", message).groups()
    return sorted(names.split(", ")), int(more or 0)


def refused_takeover(member, kvd):
    etcd, flags, before = member.implementation, member.extra_args, checksums(member)
    member.implementation = kvd
    result = refused(member)
    assert checksums(member) == before, "the refused takeover has changed files"
    member.implementation, member.extra_args = etcd, flags
    return result


def start(member, implementation=None, flags=None):
    member.implementation = implementation or member.implementation
    member.extra_args = member.extra_args if flags is None else flags
    member.start()
    member.wait_healthy()


def random_requests(member, rng, count):
    """Every kind of write, about half of which etcd refuses."""
    for _ in range(count):
        nodes = leaves(v2(member, "GET", "keys/", recursive="true")["node"])
        node = rng.choice(nodes) if nodes and rng.random() < 0.6 else {}
        key = node.get("key") or "".join(rng.choices(["/a", "/a-", "/b"], k=rng.randint(1, 3)))
        method = rng.choice(["PUT", "PUT", "POST", "DELETE", "DELETE"] if len(nodes) < 14 else ["DELETE"])
        query = rng.choice([{}, {}, {"dir": "true"}, {"prevValue": rng.choice("xy")}, {"prevExist": "true"},
                            {"prevExist": "false"}, {"prevIndex": node.get("modifiedIndex", 1) + rng.choice([0, 0, 1])},
                            {"recursive": "true"}, {"refresh": "true", "ttl": 3600}])
        if method != "DELETE" and not query.keys() & {"dir", "refresh"}:
            query["value"] = rng.choice("xy")
        v2(member, method, "keys" + key, **query)


def histories(kvd, etcd, snapshot_count, rounds):
    rng = random.Random(snapshot_count)
    with Cluster(etcd, 1, [V2, f"--snapshot-count={snapshot_count}"]) as cluster:
        member = cluster.members[0]
        cluster.etcdctl("put", "v3", "kept")
        for number in range(rounds):
            # Changes of members count in the index to which the requests refer.
            added = cluster.etcdctl("member", "add", "x", "--learner", f"--peer-urls=http://127.0.0.1:{number + 1}").stdout
            cluster.etcdctl("member", "remove", added.split()[1])
            random_requests(member, rng, 150)
            v2(member, "PUT", "keys/last", value="1")
            # This directory expires in etcd 3.4. etcd 3.5 refuses the change.
            v2(member, "PUT", "keys/changed/key", value="1")
            v2(member, "PUT", "keys/changed", dir="true", prevExist="true", ttl=1)
            v2(member, "PUT", "keys/brief", value="1", ttl=1)
            wait_until("the key has expired", lambda: "/brief" not in served(member), 30)
            expected = served(member)
            member.kill()
            assert refused_takeover(member, kvd) == (expected, 0), (expected, member.log_tail(3))
            start(member)
        for node in v2(member, "GET", "keys/")["node"]["nodes"]:
            v2(member, "DELETE", "keys" + node["key"], recursive="true")
        v2(member, "PUT", "keys/brief", dir="true", ttl=1)
        v2(member, "PUT", "auth/users/ann", {"user": "ann", "password": "secret"})
        v2(member, "DELETE", "auth/users/ann")
        wait_until("the directory has expired", lambda: not served(member), 30)
        member.kill()
        start(member, kvd)
        assert cluster.etcdctl("get", "v3").stdout.split() == ["v3", "kept"]
        assert DROPPING not in member.log()
    testing.step(f"--snapshot-count={snapshot_count}: kvd names what etcd served, and starts when all is deleted")


def kinds_of_data(kvd, etcd):
    with Cluster(etcd, 1, ["--snapshot-count=4"]) as cluster:
        member = cluster.members[0]
        member.stop()
        start(member, flags=[V2])
        v2(member, "PUT", "keys/_hidden", value="1")
        v2(member, "PUT", "keys/empty", dir="true")
        v2(member, "PUT", "keys/leased", value="1", ttl=3600)
        v2(member, "PUT", "auth/users/ann", {"user": "ann", "password": "secret"})
        v2(member, "PUT", "auth/roles/readers", {"role": "readers"})
        for i in range(6):
            cluster.etcdctl("put", "v3", str(i))
        member.stop()
        member.extra_args = []
        expected = ["/_hidden", "/empty/", "/leased", "role readers", "user ann"], 0
        assert refused_takeover(member, kvd) == expected
        for path in glob.glob(f"{member.data_dir}/member/snap/*.snap"):
            os.truncate(path, 10)
        assert refused_takeover(member, kvd) == expected, "without snapshots, the log has the keys"
        start(member, kvd, [DROP])
        assert any(DROPPING in line and "/_hidden" in line for line in member.log().splitlines())
        member.kill()
        start(member, kvd, [])
        assert cluster.etcdctl("get", "v3").stdout.split() == ["v3", "5"]
    testing.step("hidden keys, directories, users and roles stop the takeover; the flag is needed only once")


def new_members(kvd, etcd, from_snapshot):
    flags = ["--snapshot-count=10", "--experimental-snapshot-catchup-entries=1"] if from_snapshot else []
    with Cluster(etcd, 1, [V2, *flags]) as cluster:
        old = cluster.members[0]
        v2(old, "PUT", "keys/_hidden", value="1")
        v2(old, "PUT", "keys/deleted", value="1")
        v2(old, "DELETE", "keys/deleted")
        for i in range(25):
            v2(old, "PUT", "keys/again", value=i)
        new = cluster.spare("new", kvd)
        cluster.etcdctl("member", "add", "new", "--learner", f"--peer-urls={new.peer_url}")
        new.joins = f"{old.name}={old.peer_url},new={new.peer_url}"
        cluster.members.append(new)
        for _ in range(2):
            assert refused(new) == (["/_hidden", "/again"], 0), new.log_tail()
        assert ("applied snapshot" in new.log()) == from_snapshot
        if from_snapshot:
            new.extra_args = [DROP]
        else:
            v2(old, "DELETE", "keys/_hidden")
            v2(old, "DELETE", "keys/again")
        new.start()
        wait_until("the new member serves", new.status, 60)
        assert (DROPPING in new.log()) == from_snapshot
        v2(old, "PUT", "keys/later", value="1")
        wait_until("a warning about the later write", lambda: "/later" in new.log(), 60)
        new.kill()
        new.extra_args = []
        new.start()
        wait_until("a member that has served starts again", new.status, 60)
    testing.step(f"a new member finds v2 data in {'a snapshot' if from_snapshot else 'the log'}")


def migrate(args, etcd, whole):
    cluster = Cluster(args.implementation, 0, [V2])
    cluster.found([MovingMember(cluster, f"m{i}", etcd) for i in range(3)])
    with cluster:
        first = cluster.members[0]
        assert "v2" not in cluster.kvctl("migrate", "--dry-run").stdout
        v2(first, "PUT", "keys/service/config", value="1")
        v2(first, "PUT", "auth/users/ann", {"user": "ann", "password": "secret"})
        before = cluster.member_ids(), first.status()["header"]["revision"]
        for flag in ("--dry-run", "--yes"):
            said = cluster.kvctl("migrate", flag, check=False)
            assert said.returncode == 1 and "/service/config, user ann" in said.stderr and DROP in said.stderr, said
        assert before == (cluster.member_ids(), first.status()["header"]["revision"])
        plan = cluster.kvctl("migrate", "--dry-run", DROP).stdout
        assert "/service/config" in plan and plan.count(DROP) == 3, plan
        testing.step("kvctl migrate stops at v2 data, and plans their loss with the flag")
        if whole:
            kvctl = testing.need_helper(args, "kvctl")
            names, _ = Migration(kvctl, cluster, {"kvd": args.implementation, "etcd": etcd}, DROP).finish()
            assert len(names) == 3 and all(DROPPING in member.log() for member in cluster.members if member.name == names[0])
            testing.step("with the flag, all members move to kvd")


def main():
    args = testing.arguments(__doc__, case=["takeover", "join", "long"])
    kvd = args.implementation
    if args.case == "takeover":
        etcd = testing.real_etcd()
        histories(kvd, etcd, 40, 1)
        histories(kvd, etcd, 100_000, 1)
        kinds_of_data(kvd, etcd)
    elif args.case == "join":
        etcd = Implementation("etcd", binary=program("3.5", "etcd", build=False))
        new_members(kvd, etcd, from_snapshot=False)
        new_members(kvd, etcd, from_snapshot=True)
        migrate(args, etcd, whole=False)
    else:
        for etcd in (testing.real_etcd(), released_etcd("3.5")):
            for snapshot_count in (7, 100, 100_000):
                histories(kvd, etcd, snapshot_count, 6)
        kinds_of_data(kvd, released_etcd("3.5"))
        migrate(args, released_etcd("3.5"), whole=True)


if __name__ == "__main__":
    main()
