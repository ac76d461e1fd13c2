"""/v2/members, /v2/stats/self and /v2/stats/leader respond as those of etcd 3.4, with true figures, and with the
permissions of the v3 API. The other paths of v2 say where to go."""
import base64
import json
import os
import ssl
import sys
import time
import urllib.error
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch, fetch
from lib.certificates import Authority, TlsCluster, both_sides, run
from lib.cluster import Cluster, free_port, wait_until

JSON = {"Content-Type": "application/json"}
FAST = ["--heartbeat-interval=50", "--election-timeout=500"]


def page(member, path):
    status, _, body = fetch(f"{member.client_url}/v2/{path}")
    assert status == 200, (path, status, body)
    return json.loads(body)


def shape(value):
    """The names and types in a JSON value, without the rates, which are only there under load."""
    if isinstance(value, dict):
        return [(name, shape(item)) for name, item in value.items() if not name.endswith("Rate")]
    if isinstance(value, list):
        return [shape(item) for item in value]
    return "number" if isinstance(value, (int, float)) else type(value).__name__


def walk(cluster):
    """What a cluster of three responds, without its own IDs and figures."""
    leader, follower = cluster.leader(), cluster.follower()
    seen = []

    def ask(member, path, method="GET", body=None, headers=JSON):
        # A member lists only what it has applied.
        member.wait_healthy()
        status, fields, text = fetch(f"{member.client_url}/v2/{path}", method, body and json.dumps(body).encode(), 30, headers)
        value = json.loads(text) if status < 300 and text else None
        if value and "followers" in value:
            value["followers"] = list(value["followers"].values())
        seen.append((method, status, shape(value), status < 300 and (fields["Content-Type"], "X-Etcd-Cluster-Id" in fields)))
        return value

    for member in (leader, follower):
        for path in ("members", "members/", "members/leader", "members/x", "stats/self", "stats/leader"):
            ask(member, path)
    ask(leader, "stats/self", "POST")
    ask(leader, "members", "PATCH")
    urls = {"peerURLs": [f"http://127.0.0.1:{free_port()}"]}
    ask(leader, "members", "POST", urls, {"Content-Type": "text/plain"})
    for wrong in ({"peerURLs": []}, {"peerURLs": ["x"]}, {"peerURLs": [1]}, [1], {"peerURLs": [follower.peer_url]}):
        ask(leader, "members", "POST", wrong)
    added = ask(leader, "members", "POST", urls)["id"]
    moved = {"peerURLs": [f"http://127.0.0.1:{free_port()}"]}
    ask(leader, f"members/{added}", "PUT", moved)
    assert {"id": added, "name": "", **moved, "clientURLs": []} in page(leader, "members")["members"]
    ask(leader, f"members/{added}", "PUT", {"peerURLs": [follower.peer_url]})
    for path in (f"members/{added}", "members/1", "members/x", "members"):
        ask(leader, path, "DELETE")
    assert len(page(leader, "members")["members"]) == 3
    return seen


def figures(cluster):
    leader, follower = cluster.leader(), cluster.follower()
    follower.wait_healthy()  # so that it has applied the changes of `walk`
    ids = cluster.member_ids()
    assert {(m["id"], m["name"], *m["peerURLs"], *m["clientURLs"]) for m in page(follower, "members")["members"]} == {
        (ids[m.name], m.name, m.peer_url, m.client_url) for m in cluster.members}
    assert page(follower, "members/leader")["id"] == ids[leader.name]
    before = [page(member, "stats/self") for member in (leader, follower)]
    assert [(s["name"], s["id"], s["state"], s["leaderInfo"]["leader"]) for s in before] == [
        (leader.name, ids[leader.name], "StateLeader", ids[leader.name]),
        (follower.name, ids[follower.name], "StateFollower", ids[leader.name])], before
    assert before[0]["startTime"] < before[0]["leaderInfo"]["startTime"] < time.strftime("%FT%T~", time.gmtime()), before

    def write():
        assert fetch(leader.client_url + "/v3/kv/put", "POST", b'{"key":"YQ=="}')[0] == 200

    def follower_stats():
        return page(leader, "stats/leader")["followers"][ids[follower.name]]

    for _ in range(10):
        write()
    assert page(leader, "stats/self")["sendAppendRequestCnt"] >= before[0]["sendAppendRequestCnt"] + 10
    wait_until("a rate", lambda: write() or page(follower, "stats/self").get("recvBandwidthRate"), 30)
    assert page(follower, "stats/self")["recvAppendRequestCnt"] > before[1]["recvAppendRequestCnt"]
    follower.pause()
    # The leader times one append at a time, and the confirmation of an earlier one may arrive during the first write.
    write()
    write()
    time.sleep(0.2)
    follower.resume()
    wait_until("the pause shows in the latency", lambda: follower_stats()["latency"]["maximum"] >= 200, 30)
    stats = follower_stats()
    assert 0 < stats["latency"]["minimum"] < stats["latency"]["average"] < stats["latency"]["maximum"], stats
    assert stats["counts"]["success"] > 0 and stats["latency"]["standardDeviation"] > 0, stats
    old_client = run(["etcdctl", "--endpoints", leader.client_url, "cluster-health"], {"ETCDCTL_API": "2"})
    assert "cluster is healthy" in old_client.stdout, old_client
    old_client = run(["etcdctl", "--endpoints", leader.client_url, "get", "/a"], {"ETCDCTL_API": "2"})
    assert old_client.returncode != 0 and "use the v3 API" in old_client.stderr, old_client
    follower.kill()
    wait_until("failures", lambda: write() or follower_stats()["counts"]["fail"] > stats["counts"]["fail"], 30)
    testing.step("the figures follow what happens")

    for path, hint in (("/", "/ui"), ("/v2", "/v3/"), ("/v2/keys/a", "/v3/kv/range"), ("/v2/stats/store", "/metrics"),
                       ("/v2/keys/_etcd/registry/a", "--enable-discovery-service"), ("/other", "404 page not found")):
        status, _, body = fetch(leader.client_url + path)
        assert status == 404 and hint in body and "errorCode" not in body, (path, status, body)
    testing.step("other paths say where to go")


def permissions(args, directory):
    authority = Authority(directory)
    for name, common_name in (("member", "kvd"), ("client", "root"), ("reader", "reader"), ("nobody", "nobody")):
        authority.issue(name, common_name)
    audit, plain = os.path.join(directory, "audit"), f"http://127.0.0.1:{free_port()}"
    cluster = TlsCluster([args.implementation], [*FAST, *both_sides(authority), "--audit-log", audit, "--bcrypt-cost=4"],
                         authority)
    member = cluster.members[0]
    member.extra_args = [f"--listen-client-urls={member.client_url},{plain}", "--cors=https://page.example"]

    def status(path, method="GET", login=None, token=None):
        headers = {"Authorization": token or "Basic " + base64.b64encode(login.encode()).decode()} if login or token else {}
        return fetch(f"{plain}/v2/{path}", method, headers=headers)[0]

    def status_with_certificate(name, path, method, headers=JSON, body=None):
        context = ssl.create_default_context(cafile=authority.ca)
        context.load_cert_chain(authority.path(name + ".pem"), authority.path(name + ".key"))
        try:
            request = urllib.request.Request(f"{member.client_url}/v2/{path}", body, headers, method=method)
            return urllib.request.urlopen(request, timeout=30, context=context).status
        except urllib.error.HTTPError as error:
            return error.code

    with cluster:
        assert status("members", login="any:thing") == 200, "a password does no harm without authentication"
        for command in ("user add root:secret", "user grant-role root root", "user add reader:a:b", "auth enable"):
            cluster.etcdctl(*command.split())
        token = json.loads(fetch(plain + "/v3/auth/authenticate", "POST", b'{"name":"reader","password":"a:b"}')[2])["token"]
        for path in ("members", "members/leader", "stats/self", "stats/leader"):
            assert [status(path), status(path, login="reader:wrong"), status(path, token="Basic !"),
                    status(path, token="x.1")] == 4 * [401]
            assert [status(path, login="reader:a:b"), status(path, token=token),
                    status_with_certificate("reader", path, "GET")] == 3 * [200]
        assert [status("members/1", "DELETE", login) for login in (None, "reader:a:b", "root:secret")] == [401, 401, 404]
        assert status_with_certificate("nobody", "members/1", "DELETE") == 401
        # The certificate of root, as a browser or a proxy would present it for someone else.
        urls = json.dumps({"peerURLs": [member.peer_url]}).encode()
        assert [status_with_certificate("client", path, method, body=urls)
                for path, method in (("members", "POST"), ("members/1", "PUT"), ("members/1", "DELETE"))] == 3 * [401]
        assert [status_with_certificate("client", "members", "GET", headers)
                for headers in ({}, {"Origin": "https://page.example"})] == [200, 401]
        as_root = {"Authorization": "Basic " + base64.b64encode(b"root:secret").decode()}
        assert status_with_certificate("nobody", "members/1", "DELETE", as_root) == 404
        member.stop()
        with open(audit) as lines:
            assert any("MemberRemove" in line and "reader" in line for line in lines)
    with Cluster(args.implementation, 1, [*FAST, "--enable-grpc-gateway=false"]) as cluster:
        url = cluster.members[0].client_url
        assert [fetch(url + "/v2/members/1", "DELETE")[0], fetch(url + "/v2/members")[0]] == [405, 200]
        assert "/ui" not in fetch(url + "/")[2]
    testing.step("users and tokens have their permissions of v3, and certificates only read")


def main():
    args = testing.arguments(__doc__)
    flags = ["--strict-reconfig-check=false"]
    with Cluster(testing.real_etcd(), 3, [*flags, "--enable-v2"]) as etcd:
        expected = walk(etcd)
    with Cluster(args.implementation, 3, flags) as cluster:
        found = walk(cluster)
        assert found == expected, [pair for pair in zip(expected, found, strict=True) if pair[0] != pair[1]]
        testing.step(f"{len(found)} responses are like those of etcd 3.4")
        figures(cluster)
    with Scratch() as directory:
        permissions(args, directory)


if __name__ == "__main__":
    main()
