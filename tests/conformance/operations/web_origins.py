"""Which web pages a member serves, by the headers that browsers send: on the client, metrics and peer ports. Other clients
are served under any name. ui.py has the same with a real browser."""
import http.client
import json
import os
import socket
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, free_port
from lib.stored_keys import encoded

BROWSER = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)", "Accept-Language": "en"}
POWERSHELL = {"User-Agent": "Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1"}
WEBSOCKET = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13",
             "Sec-WebSocket-Key": encoded("0123456789abcdef")}
PUT = json.dumps({"key": encoded("k"), "value": encoded("v")})


def ask(port, method, path, headers, body=None):
    """The status, and the origin that may read the response."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    connection.request(method, path, body, headers)
    response = connection.getresponse()
    text = response.read()
    assert response.status != 403 or b"--cors" in text or b"peer port" in text, text
    connection.close()
    return response.status, response.getheader("Access-Control-Allow-Origin")


def page(origin, host=None, **more):
    return {**BROWSER, "Origin": origin, **({"Host": host} if host else {}), **more}


def at(host):
    return page(f"http://{host}", host)


def put(member, headers):
    return ask(member.client_port, "POST", "/v3/kv/put", headers, PUT)


def foreign_pages(cluster, metrics_port):
    member = cluster.members[0]
    port = member.client_port
    vouched = {"Sec-Fetch-Site": "same-origin"}
    for headers in (page("https://page.example"), page("null"), page(f"http://127.0.0.1:{port + 1}"), page(f"http://localhost:{port}"),
                    at(f"page.example:{port}"), at(f"127.0.0.1.page.example:{port}"), at(f"localhost.example:{port}"),
                    {**at("page.example"), **vouched}, page("https://page.example", "page.example"),
                    page(cluster.members[1].client_url)):
        assert put(member, headers) == (403, None), headers
        assert put(member, {**headers, "User-Agent": "set by the page"}) == (403, None), headers
        assert ask(port, "OPTIONS", "/v3/kv/range", headers) == (403, None), headers
        assert ask(port, "GET", "/v3/watch", {**headers, **WEBSOCKET}) == (403, None), headers
        assert ask(metrics_port, "GET", "/metrics", headers) == (403, None), headers
        for path in ("/members/join", "/members/successor", "/raft"):
            assert ask(member.peer_port, "POST", path, headers, "{}") == (403, None), (path, headers)
    rebound = {**BROWSER, "Host": "page.example"}
    for where, path in ((port, "/metrics"), (port, "/v2/members"), (port, "/ui/"), (metrics_port, "/metrics"),
                        (member.peer_port, "/raft/stream/message/" + cluster.member_ids()["m1"])):
        assert ask(where, "GET", path, rebound) == (403, None), path
    disguised = {"Host": "page.example", "User-Agent": "set by the page", "accept-language": ""}
    assert ask(member.peer_port, "GET", "/raft/stream/message/" + cluster.member_ids()["m1"], disguised) == (403, None)
    assert cluster.kvctl("get", "k").stdout == "" and "https://page.example" in member.log()
    testing.step("a foreign page is refused on each port, also under a name that points to the member")


def own_pages(cluster):
    member, other = cluster.members
    for host in (member.endpoint, "localhost:8080", "kvd.localhost", "[::1]:8080", "10.0.0.1:2379", "m0.example:2379",
                 socket.gethostname().lower()):
        assert put(member, at(host)) == (200, None), host
        assert ask(member.client_port, "GET", "/ui/", {**BROWSER, "Host": host})[0] == 200, host
        assert ask(member.client_port, "GET", "/v3/watch", {**at(host), **WEBSOCKET})[0] == 101, host
    for proxy in ("https://kvd.example", "http://localhost:8001"):
        assert put(member, page(proxy, **{"Sec-Fetch-Site": "same-origin"})) == (200, None), proxy
    for path, site in (("/ui/", "none"), ("/ui/", "cross-site"), ("/metrics", "same-origin")):
        headers = {**BROWSER, "Host": "kvd.example", "Sec-Fetch-Site": site}
        assert ask(member.client_port, "GET", path, headers) == (200, None), path
    assert ask(member.client_port, "GET", "/metrics", page(other.client_url)) == (200, other.client_url)
    relay = f"/ui/members/{cluster.member_ids()['m1']}"
    paths = (f"{relay}/metrics", f"{relay}/ui/recent.json", f"{relay}/members", relay, "/ui/members/1/metrics")
    assert [ask(member.client_port, "GET", path, BROWSER)[0] for path in paths] == [200, 200, 404, 404, 404]
    testing.step("the member's own page is served at each address and behind a proxy, and gets the figures of others")


def other_clients(member, metrics_port):
    for agent in ({}, POWERSHELL):
        headers = {**agent, "Host": "kvd.internal"}
        assert put(member, headers) == (200, None)
        for port, path in ((member.client_port, "/metrics"), (metrics_port, "/metrics"), (member.peer_port, "/members")):
            assert ask(port, "GET", path, headers)[0] == 200, (headers, path)
    assert ask(member.client_port, "GET", "/health", {**BROWSER, "Host": "kvd.internal"})[0] == 200
    for origin in ("http://kvd.internal", "http://localhost"):
        assert ask(member.client_port, "GET", "/v3/watch", {**WEBSOCKET, "Host": "kvd.internal", "Origin": origin})[0] == 101
    testing.step("other clients are served under any name")


def flags(args):
    with Cluster(args.implementation, 1, ["--cors=https://Console.example:443/,http://kvd.example:2379"]) as cluster:
        (member,) = cluster.members
        assert put(member, page("https://console.example")) == (200, "https://console.example")
        assert ask(member.client_port, "GET", "/ui/", {**BROWSER, "Host": "kvd.example:2379"})[0] == 200
        assert put(member, page("http://console.example")) == put(member, page("https://console.example:8443")) == (403, None)
    with Cluster(args.implementation, 1, ["--host-whitelist=127.0.0.1,kvd.example"]) as cluster:
        assert [put(cluster.members[0], at(host))[0] for host in ("kvd.example:2379", "page.example")] == [200, 421]
    with Cluster(args.implementation, 1, ["--cors=*"]) as cluster:
        for headers in (page("https://page.example"), at("page.example"), {}):
            assert put(cluster.members[0], headers) == (200, "*")
    testing.step("--cors and --host-whitelist admit what they list")


def main():
    args = testing.arguments(__doc__)
    cluster, metrics_port = Cluster(args.implementation, 2), free_port()
    first = cluster.members[0]
    first.extra_args = [f"--listen-metrics-urls=http://127.0.0.1:{metrics_port}",
                        f"--advertise-client-urls={first.client_url},http://m0.example:2379"]
    with cluster:
        cluster.settle()
        foreign_pages(cluster, metrics_port)
        own_pages(cluster)
        other_clients(first, metrics_port)
    flags(args)


if __name__ == "__main__":
    main()
