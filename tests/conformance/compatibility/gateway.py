"""The JSON gateway answers each request as that of etcd 3.7 does: status, headers and text, for every route, for bad
input, streams and logins; over HTTP/2 too; and a client that leaves ends its watch and its wait for a lock."""
import base64
import hashlib
import http.client
import json
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.calls import b64
from lib.cluster import Cluster, wait_until
from lib.releases import released_etcd


class Side:
    """One of the two servers. `known` has values of its answers that later requests need."""

    def __init__(self, implementation, *args):
        self.cluster = Cluster(implementation, 1, args)
        self.port = self.cluster.members[0].client_port
        self.known = {}

    def open(self, path, body, method="POST", headers=()):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        connection.request(method, path, body=body, headers=dict(headers))
        return connection, connection.getresponse()

    def ask(self, path, body, *args, **kwargs):
        """(status, headers, text)."""
        connection, response = self.open(path, body, *args, **kwargs)
        text = response.read().decode()
        connection.close()
        return response.status, sorted(response.getheaders()), text

    def lines(self, path, body, count):
        """The first lines of a stream, whose client then leaves."""
        connection, response = self.open(path, body)
        lines = [response.readline().decode() for _ in range(count)]
        connection.close()
        return response.status, sorted(response.getheaders()), "".join(lines)


def comparable(answer, values=True):
    """Without what differs between any two clusters; without `values`, only the names of the fields."""
    status, headers, text = answer
    headers = [(name.lower(), value) for name, value in headers]
    headers = [header for header in headers if header[0] not in ("date", "content-length", "transfer-encoding")]
    text = re.sub(r'"raft_term":"\d+"', '"raft_term":"N"', re.sub(r'"\d{13,}"', '"N"', text))
    text = re.sub(r"127\.0\.0\.1:\d+", "ADDRESS", text)
    # It depends on the build of a Go program which blanks protojson writes.
    text = re.sub(r', (?=["{\[\d])', ",", text.replace("\u00a0", " "))
    # The order of members is that of their IDs.
    text = re.sub(r'"members":\[\{(.*)\}\]', lambda members: str(sorted(members[1].split("},{"))), text)
    if not values:
        text = re.sub(r':("[^"]*"|\d+|true)', ":V", text)
    return status, headers, text


class Pair:
    """Sends the same to kvd and to etcd."""

    def __init__(self, args, *flags):
        flags = ("--cors=*", *flags)  # the default of etcd
        self.sides = [Side(args.implementation, *flags), Side(released_etcd("3.7"), *flags)]
        self.paths = set()
        self.differences = []

    def __enter__(self):
        for side in self.sides:
            side.cluster.__enter__()
        return self

    def __exit__(self, *error):
        for side in self.sides:
            side.cluster.__exit__(*error)
        assert not self.differences, "\n".join(self.differences)

    def same(self, path, request, *args, values=True, call=Side.ask, token=None, **kwargs):
        """Notes it if they answer differently. `request` is the text, or an object whose "$name" is taken from
        `known`; `token` is a header, and the name in `known` that it gets its value from."""
        self.paths.add(path)
        answers = []
        for side in self.sides:
            body = request if isinstance(request, (str, bytes)) else json.dumps(request)
            if isinstance(body, str):
                body = re.sub(r'"\$(\w+)"', lambda name, side=side: json.dumps(side.known[name[1]]), body).encode()
            if token:
                kwargs["headers"] = {token[0]: side.known[token[1]]}
            answers.append(call(side, path, body, *args, **kwargs))
        ours, theirs = (comparable(answer, values) for answer in answers)
        if ours != theirs:
            self.differences.append(f"{args} {path} {str(request)[:300]}\n  kvd:  {ours}\n  etcd: {theirs}")
        for side, answer in zip(self.sides, answers):
            side.last = answer[2]

    def remember(self, name, find):
        for side in self.sides:
            side.known[name] = find(json.loads(side.last))


def keys_and_leases(pair):
    a, b = b64("a"), b64("b")
    pair.same("/v3/kv/put", {"key": a, "value": b64("<1>")})
    pair.same("/v3/kv/put", {"key": a, "value": b64("2"), "prev_kv": True})
    pair.same("/v3/kv/range", {"key": a})
    pair.same("/v3/kv/range", {"key": a, "rangeEnd": b64("c"), "sortOrder": "DESCEND", "limit": "5", "serializable": True})
    pair.same("/v3/kv/range", {"key": b64("none")})
    pair.same("/v3/kv/range", {"key": a, "count_only": True})
    pair.same("/v3/kv/range", {"key": a, "revision": 1000})
    for value in ("2", "other"):
        pair.same("/v3/kv/txn", {
            "compare": [{"key": a, "target": "VALUE", "value": b64(value)}, {"key": a, "result": "GREATER",
                                                                             "target": "VERSION", "version": 0}],
            "success": [{"requestPut": {"key": b, "value": b64("x")}}, {"request_range": {"key": a}}],
            "failure": [{"request_delete_range": {"key": b, "prev_kv": True}},
                        {"request_txn": {"success": [{"request_range": {"key": b}}]}}]})
    pair.same("/v3/kv/deleterange", {"key": a, "range_end": "AA==", "prev_kv": True})
    pair.same("/v3/kv/compaction", {"revision": "3", "physical": True})
    pair.same("/v3/kv/compaction", {"revision": "3"})
    pair.same("/v3/kv/range", {"key": a, "revision": 2})
    pair.same("/v3/lease/grant", {"ID": 7, "TTL": 600})
    pair.same("/v3/lease/grant", {"ID": "7", "TTL": "600"})
    pair.same("/v3/kv/put", {"key": a, "value": a, "lease": "7"})
    pair.same("/v3/lease/keepalive", {"ID": 7})
    pair.same("/v3/lease/keepalive", '{"ID":7}{"ID":8}')
    for prefix in ("/v3/lease", "/v3/kv/lease"):
        pair.same(f"{prefix}/timetolive", {"ID": 7, "keys": True}, values=False)
        pair.same(f"{prefix}/leases", {})
        pair.same(f"{prefix}/revoke", {"ID": 7})
        pair.same("/v3/lease/grant", {"ID": 7, "TTL": 600})


def streams(pair):
    create = {"create_request": {"key": b64("w"), "range_end": b64("x"), "start_revision": 1, "prev_kv": True}}
    pair.same("/v3/watch", create, 1, call=Side.lines)  # of a compacted revision
    create["create_request"]["start_revision"] = json.loads(pair.sides[0].ask("/v3/kv/range", '{"key":"AA=="}')[2])[
        "header"]["revision"]
    pair.same("/v3/kv/put", {"key": b64("w<"), "value": b64("&")})
    pair.same("/v3/kv/deleterange", {"key": b64("w<")})
    pair.same("/v3/watch", create, 2, call=Side.lines)
    pair.same("/v3/watch", {"create_request": {"key": b64("w"), "watch_id": 5, "filters": ["NOPUT"]}}, 1, call=Side.lines)
    for side in pair.sides:
        status, _, text = side.ask("/v3/maintenance/snapshot", "{}")
        parts = [json.loads(line)["result"] for line in text.splitlines()]
        backup = b"".join(base64.b64decode(part["blob"]) for part in parts)
        assert status == 200 and hashlib.sha256(backup[:-32]).digest() == backup[-32:], (status, text[:300])
        assert parts[0]["version"] == "3.7.0" and "remaining_bytes" not in parts[-1], parts[-1].keys()


def locks_and_elections(pair):
    name = b64("l")
    pair.same("/v3/lock/lock", {"name": name, "lease": 7})
    pair.same("/v3/lock/unlock", {"key": b64("l/7")})
    pair.same("/v3/election/campaign", {"name": name, "lease": 7, "value": b64("v")})
    pair.remember("leader", lambda answer: answer["leader"])
    pair.same("/v3/election/proclaim", {"leader": "$leader", "value": b64("w")})
    pair.same("/v3/election/leader", {"name": name})
    pair.same("/v3/election/observe", {"name": name}, 1, call=Side.lines)
    pair.same("/v3/election/resign", {"leader": "$leader"})
    pair.same("/v3/election/leader", {"name": name})


def members_and_maintenance(pair):
    pair.same("/v3/cluster/member/list", {})
    pair.remember("self", lambda answer: answer["members"][0]["ID"])
    pair.same("/v3/cluster/member/add", {"peerURLs": ["http://127.0.0.1:9"], "isLearner": True})
    pair.remember("learner", lambda answer: answer["member"]["ID"])
    pair.same("/v3/cluster/member/promote", {"ID": "$learner"})
    pair.same("/v3/cluster/member/update", {"ID": "$learner", "peerURLs": ["http://127.0.0.1:8"]})
    pair.same("/v3/cluster/member/remove", {"ID": "$learner"})
    pair.same("/v3/cluster/member/remove", {"ID": 1})
    alarm = {"memberID": "$self", "alarm": "NOSPACE"}
    pair.same("/v3/maintenance/alarm", {"action": "ACTIVATE", **alarm})
    pair.same("/v3/maintenance/alarm", {})
    pair.same("/v3/kv/put", {"key": b64("a")})
    pair.same("/v3/maintenance/alarm", {"action": "DEACTIVATE", **alarm})
    pair.same("/v3/maintenance/status", {}, values=False)
    pair.same("/v3/maintenance/defragment", {})
    pair.same("/v3/maintenance/hash", {}, values=False)
    pair.same("/v3/maintenance/hashkv", {}, values=False)
    pair.same("/v3/maintenance/transfer-leadership", {"targetID": 5})
    pair.same("/v3/maintenance/downgrade", {"action": "CANCEL"})


def bad_input(pair):
    key = b64("a")
    for body in ("", "{", "nonsense", "[]", "5", "null", '{"key":"YQ="}', '{"key":"!"}', '{"key":5}', '{"key":["YQ=="]}',
                 '{"key":"YQ==","lease":"x"}', '{"key":"YQ==","lease":1.5}', '{"key":"YQ==","unknown":{"a":[1]}}',
                 '{"key":"YQ==","prev_kv":"true"}', '{"key":"YQ==","key":"YQ=="}', '{"key":"YQ=="}{"key":"Yg=="}',
                 '{"key":"YQ=="} x', b'{"key":"\xff"}', '{"key":"YQ==","value":"' + "A" * 2_800_000 + '"}'):
        pair.same("/v3/kv/put", body)
    for body in ('{"sort_order":"UP","key":"YQ=="}', '{"key":""}', '{"key":"YQ==","limit":99999999999999999999}'):
        pair.same("/v3/kv/range", body)
    pair.same("/v3/kv/txn", '{"success":' * 5)
    assert pair.sides[0].ask("/v3/watch", "{")[0] == 400  # etcd never answers
    pair.same("/v3/kv/put", {"key": key}, headers={"Content-Type": "text/plain"})
    pair.same("/v3/kv/put", {"key": key}, headers={"Grpc-Timeout": "soon"})
    for path, method in (("/v3/kv/put", "GET"), ("/v3/kv/put/", "POST"), ("/v3/kv/nothing", "POST"), ("/v3/", "POST"),
                         ("/v3beta/kv/range", "POST"), ("/v3alpha/kv/range", "POST")):
        pair.same(path, {"key": key}, method=method)


def users(pair):
    root = {"name": "root", "password": "secret"}
    pair.same("/v3/auth/status", {})
    pair.same("/v3/auth/enable", {})
    for path, request in (
            ("user/add", root), ("user/add", root), ("user/add", {"name": "u", "password": "p"}),
            ("user/changepw", {"name": "u", "password": "q"}), ("role/add", {"name": "root"}), ("role/add", {"name": "r"}),
            ("role/grant", {"name": "r", "perm": {"permType": "READ", "key": b64("a"), "range_end": b64("b")}}),
            ("role/get", {"role": "r"}), ("role/list", {}), ("user/grant", {"user": "root", "role": "root"}),
            ("user/grant", {"user": "u", "role": "r"}), ("user/get", {"name": "u"}), ("user/list", {}), ("enable", {}),
            ("authenticate", {"name": "root", "password": "wrong"})):
        pair.same(f"/v3/auth/{path}", request)
    pair.same("/v3/kv/range", {"key": b64("a")})
    pair.same("/v3/kv/range", {"key": b64("a")}, headers={"Authorization": "forged.1"})
    for user in (root, {"name": "u", "password": "q"}):
        pair.same("/v3/auth/authenticate", user, values=False)
        pair.remember(user["name"], lambda answer: answer["token"])
    pair.remember("bearer", lambda answer: "Bearer " + answer["token"])
    pair.same("/v3/kv/range", {"key": b64("a")}, token=("Authorization", "bearer"))
    for header in ("Authorization", "Grpc-Metadata-Token", "Grpc-Metadata-Authorization"):
        for path in ("/v3/kv/range", "/v3/kv/put", "/v3/auth/user/list"):
            pair.same(path, {"key": b64("a")}, token=(header, "u"))
    for path, request in (
            ("role/revoke", {"role": "r", "key": b64("a"), "range_end": b64("b")}), ("role/delete", {"role": "r"}),
            ("user/revoke", {"name": "u", "role": "r"}), ("user/delete", {"name": "u"}), ("disable", {})):
        pair.same(f"/v3/auth/{path}", request, token=("Authorization", "root"))


def http2(pair):
    """curl speaks HTTP/2 to kvd without TLS; etcd has only gRPC there."""
    url = f"http://127.0.0.1:{pair.sides[0].port}/v3/kv/range"
    answers = [subprocess.run(["curl", "-sS", "-i", version, url, "-d", '{"key":"AA=="}'], capture_output=True, text=True,
                              check=True, timeout=30).stdout for version in ("--http1.1", "--http2-prior-knowledge")]
    assert answers[1].startswith("HTTP/2 200") and "content-type: application/json" in answers[1], answers[1]
    assert answers[0].splitlines()[-1] == answers[1].splitlines()[-1], answers


def clients_that_leave(args):
    """The audit log says when a call has ended."""
    side = Side(args.implementation)
    log = os.path.join(side.cluster.directory, "audit.log")
    side.cluster.args = ["--audit-log", log]

    def await_end(method, code):
        """Each watch has a line of its own too, with the code OK."""
        def find():
            with open(log) as lines:
                return [line for line in map(json.loads, lines) if line["method"].endswith(method) and line.get("code") == code]

        wait_until(f"{method} has ended with {code}", find, 10)

    def holders():
        return json.loads(side.ask("/v3/kv/range", json.dumps({"key": b64("m/"), "range_end": b64("m0")}))[2]).get("count")

    with side.cluster:
        side.lines("/v3/watch", json.dumps({"create_request": {"key": b64("a")}}), 1)
        await_end("/Watch", "Canceled")
        side.ask("/v3/lock/lock", json.dumps({"name": b64("m")}))
        await_end("/Lock", "OK")
        waiting = http.client.HTTPConnection("127.0.0.1", side.port)
        waiting.request("POST", "/v3/lock/lock", json.dumps({"name": b64("m")}))
        wait_until("a second one waits for the lock", lambda: holders() == "2", 10)
        waiting.close()
        wait_until("it waits no longer", lambda: holders() == "1", 10)


def settings(args):
    with Pair(args, "--enable-grpc-gateway=false") as pair:
        pair.same("/v3/kv/put", {"key": b64("a")})
    with Pair(args, "--host-whitelist=127.0.0.1", "--cors=http://page.example:8080") as pair:
        pair.same("/v3/kv/put", {"key": b64("a")}, headers={"Origin": "http://page.example:8080"})
        assert [side.ask("/v3/kv/range", '{"key":"AA=="}', headers={"Origin": "http://other.example"})[0]
                for side in pair.sides] == [403, 200]
        assert {side.ask("/v3/kv/put", "{}", headers={"Host": "evil.example"})[0] for side in pair.sides} == {421}


def main():
    args = testing.arguments(__doc__)
    with Pair(args) as pair:
        for part in (keys_and_leases, streams, locks_and_elections, members_and_maintenance, bad_input, http2,
                     users):
            part(pair)
            testing.step(part.__name__)
        routes = json.loads(pair.sides[0].ask("/openapi.json", "", method="GET")[2])["paths"].keys()
        routes = {route for route in routes if not route.startswith("/v3/kvd/")}
        assert routes <= pair.paths | {"/v3/maintenance/snapshot"}, routes - pair.paths
    for part in (settings, clients_that_leave):
        part(args)
        testing.step(part.__name__)


if __name__ == "__main__":
    main()
