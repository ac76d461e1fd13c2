"""The page at /ui, in a real browser: the state of the cluster and its alarms, a lost quorum, live changes, keys with their
history, Kubernetes objects, the search, leases, the login, and a phone. It changes nothing, and text from the cluster stays
text. It works through a tunnel, and a foreign page gets nothing. Screenshots go to the work directory."""
import base64
import contextlib
import functools
import http.server
import json
import os
import subprocess
import sys
import threading
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import is_ok
from lib.browser import DESKTOP, PHONE, chromium
from lib.certificates import Authority
from lib.cluster import Cluster, free_port, tied, wait_until
from lib.stored_keys import encoded, field, json_object, protobuf_object

HOSTILE = "<img src=x onerror=document.title='run'>"
READY = 30
# Tries to write and to read the key "foreign" at a member, in each way that a page has. Gives all that it could read.
INTRUDER = """
const [member, done] = arguments;
const key = btoa("foreign"), put = JSON.stringify({ key, value: btoa("written") }), range = JSON.stringify({ key });
const read = (path, options) => fetch(member + path, options).then((response) => response.text(), () => "");
const socket = (path, request) => new Promise((resolve) => {
  const opened = new WebSocket(member.replace("http", "ws") + path);
  opened.onopen = () => opened.send(request);
  opened.onmessage = opened.onclose = (event) => resolve(event.data ?? "");
});
Promise.all([
  read("/v3/kv/range", { method: "POST", body: range }), socket("/v3/kv/range", range), read("/metrics"), read("/v2/members"),
  read("/v3/kv/put", { method: "POST", body: put, mode: "no-cors" }), socket("/v3/kv/put", put),
  read("/v3/kv/put", { method: "POST", body: put, headers: { "Content-Type": "application/json" } }),
]).then((texts) => done(texts.join("")));
"""


def call(cluster, path, request):
    request = urllib.request.Request(f"{cluster.members[0].client_url}/v3/{path}", json.dumps(request).encode())
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)


def put(cluster, key, value, lease=0):
    call(cluster, "kv/put", {"key": encoded(key), "value": encoded(value), "lease": lease})


def revision(cluster):
    return call(cluster, "maintenance/status", {})["header"]["revision"]


def members(cluster, browser, page):
    def newest_rates():
        with urllib.request.urlopen(f"{page}recent.json", timeout=30) as response:
            return [sample["writes"] for sample in json.load(response)["samples"]]

    for i in range(100):
        put(cluster, b"/heavy/pods/%d" % (i % 10), b"x" * 1000)
    wait_until("the member has counted the puts", lambda: sum(newest_rates()) == 100 and len(newest_rates()) > 1, READY)
    browser.open(page)
    header = call(cluster, "maintenance/status", {})["header"]
    browser.await_text("The cluster is healthy.", "m0", "m1", "m2", "leader", "follower", f"{int(header['member_id']):x}",
                       cluster.members[1].client_url, cluster.members[2].peer_url, "uptime", "min ago", "p99", "Backups: no member")
    assert f"{int(header['cluster_id']):x}" in browser.driver.title, browser.driver.title
    heights = browser.run("return [...document.querySelectorAll('figure path')].map((path) => path.getBBox().y)")
    assert len(heights) == 6 and 0 <= heights[1] < 60, f"the puts before the page opened are not in the plot: {heights}"

    def is_heavy():
        put(cluster, b"/heavy/pods/1", b"x" * 1000)
        return "/heavy/pods/" in browser.text() and "127.0.0.1" in browser.names("Heaviest clients, per second")

    wait_until("the page shows the heaviest keys and clients", is_heavy, READY)
    browser.screenshot("healthy")
    testing.step("it shows members, earlier rates, and who is heavy")

    cluster.members[2].stop()
    browser.await_text("needs attention", "m2 does not respond")
    cluster.members[1].stop()
    for _ in ("an open page", "a fresh page"):
        text = browser.await_text("No quorum: only 1 of 3 voting members", "m1 does not respond", "m0 knows no leader", without="follower")
        assert "m0 does not" not in text, text
        browser.screenshot("no-quorum")
        browser.open(page)
    for stopped in cluster.members[1:]:
        stopped.start()
    for stopped in cluster.members[1:]:
        stopped.wait_healthy()
    browser.await_text("The cluster is healthy.")
    member = call(cluster, "maintenance/status", {})["header"]["member_id"]
    alarm = {"memberID": member, "alarm": "NOSPACE"}
    call(cluster, "maintenance/alarm", {"action": "ACTIVATE", **alarm})
    browser.await_text("does not serve all requests", f"kvctl compaction {revision(cluster)}")
    call(cluster, "maintenance/alarm", {"action": "DEACTIVATE", **alarm})
    browser.await_text("The cluster is healthy.")
    testing.step("it says which members are down, that the quorum is lost, and how to end an alarm")


def other_addresses(cluster, browser):
    first = cluster.members[0]
    port = free_port()
    gateway = [cluster.implementation.binary, "gateway", "start", f"--endpoints={first.endpoint}", f"--listen-addr=127.0.0.1:{port}"]
    with subprocess.Popen(tied(gateway)) as tunnel:
        try:
            wait_until("the tunnel is open", lambda: is_ok(f"http://127.0.0.1:{port}/health"), READY)
            for address in (f"localhost:{first.client_port}", f"localhost:{port}", f"127.0.0.1:{port}"):
                browser.open(f"http://{address}/ui")
                browser.await_text("The cluster is healthy.", "leader", "follower")
                wait_until("the page has the figures of all members", lambda: browser.text().count("uptime") == 3, READY)
                assert "The plots lack" not in browser.text(), browser.text()
            browser.open("about:blank")
        finally:
            tunnel.kill()
    testing.step("it shows all members at another address of its own, and through a tunnel")


@contextlib.contextmanager
def other_site(directory):
    """The origin of a web server at another port."""
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=directory)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def foreign_pages(implementation, browser):
    def intrude(target, page, url):
        """Whether the page has read anything, and whether it has written."""
        put(target, "foreign", "private")
        browser.open(page)
        seen = browser.driver.execute_async_script(INTRUDER, url)
        stored = call(target, "kv/range", {"key": encoded("foreign")})["kvs"][0]["value"]
        return any(word in seen for word in ('"header"', "etcd_server_id", "peerURLs")), stored != encoded("private")

    with Cluster(implementation) as cluster, other_site(cluster.directory) as site:
        rebound = f"http://rebound.test:{cluster.members[0].client_port}"
        assert intrude(cluster, site, cluster.members[0].client_url) == (False, False)
        # After DNS rebinding, a page has the origin that it would have if the member had served it.
        assert intrude(cluster, f"{rebound}/version", rebound) == (False, False)
        with Cluster(implementation, 1, [f"--cors={site}"]) as listing:
            url = listing.members[0].client_url
            assert intrude(listing, site, url) == (True, True)
            assert intrude(listing, site.replace("127.0.0.1", "localhost"), url) == (False, False)
    browser.driver.get_log("browser")  # drops the errors of these pages
    testing.step("a page from another port or name neither reads nor writes a key, unless --cors lists it")


def backups_and_certificates(cluster, browser):
    with Cluster(cluster.implementation) as other:
        member = other.members[0]
        cert, key = Authority(other.directory).issue("member", days=10)
        archive = os.path.join(other.directory, "archive")
        os.mkdir(archive)
        member.stop()
        member.extra_args = [f"--backup-to=file://{archive}", "--cert-file", cert, "--key-file", key,
                             f"--listen-metrics-urls=https://127.0.0.1:{free_port()}"]
        member.start()
        member.wait_healthy()
        browser.open(f"{member.client_url}/ui/")
        browser.await_text("needs attention", f"m0 has a certificate in {cert}", "valid for 9 days",
                           "Backups: the archive can restore the state of")
        member.stop()
        browser.await_text("The state of the cluster is unknown.", "m0 no response", without="uptime")
    testing.step("it shows the state of backups and certificates, and no old figures of a member that has stopped")


def keys(cluster, browser, page):
    for value in (b'{"a":[1]}', b'{"a":[2]}'):
        put(cluster, b"/app/settings", value)
    put(cluster, b"/app/" + HOSTILE.encode(), HOSTILE.encode())
    put(cluster, b"/app/\x01\xff/b", b"\x00\xff")
    put(cluster, "/app/grün".encode(), b"")
    before = revision(cluster)
    browser.open(f"{page}#/keys/")
    browser.await_text("/app/", "/heavy/")
    browser.click("/app/")
    browser.await_text("settings", HOSTILE, "grün")
    browser.click("\\x01\\xff/")
    browser.await_text("all keys /app/ \\x01\\xff/", "in 1 key")
    browser.click("b")
    browser.await_text("00000000  00 ff")
    browser.open(f"{page}#/keys//app/")
    browser.await_text("settings")
    browser.click("settings")
    browser.await_text('{\n  "a": [\n    2\n  ]\n}', "version 2", "version 1")
    browser.click("show")
    browser.await_text('{\n  "a": [\n    1\n  ]\n}')
    assert revision(cluster) == before, "the page has written"
    testing.step("it shows keys, values and their history, and changes nothing")

    put(cluster, b"/app/settings", b"new")
    browser.await_text("version 3")
    call(cluster, "kv/deleterange", {"key": base64.b64encode(b"/app/settings").decode()})
    browser.await_text("deleted")
    browser.open(f"{page}#/keys//app/")
    # The note is there before the keys are. The page shows only the changes after its list of keys.
    browser.await_text("appear here as they happen", "grün")
    put(cluster, b"/app/live", b"now")
    browser.await_text("/app/live", "now")
    assert browser.driver.title != "run", "text from a key has run"
    testing.step("it shows changes as they happen")


def kubernetes(cluster, browser, page):
    pod = b"/registry/pods/shop/web-1"
    for image, tier in (("nginx:1.26", "front"), ("nginx:1.27", "edge")):
        spec = field(2, field(2, field(1, "web") + field(2, image)))
        put(cluster, pod, protobuf_object("Pod", "shop", "web-1", spec, owner=("apps/v1", "ReplicaSet", "web"),
                                          annotations={"tier": tier}))
    browser.open(f"{page}#/key/{pod.decode()}")
    browser.await_text("kind: Pod", "namespace: shop", "app: web-1", "- kind: ReplicaSet", "2026-12-17T04:00:00Z",
                       "image: nginx:1.27")
    browser.click("differences")
    browser.await_text("-     tier: front", "+     tier: edge", "-     image: nginx:1.26", "+     image: nginx:1.27")
    browser.screenshot("kubernetes")

    for form in ("protobuf", "json"):
        key = f"/registry/secrets/shop/{form}"
        for password in ("first-word", "other-word"):
            data, copy = {"password": password}, {"kubectl.kubernetes.io/last-applied-configuration": password}
            put(cluster, key, json_object("Secret", "shop", "db", metadata={"annotations": copy}, data=data) if form == "json"
                else protobuf_object("Secret", "shop", "db", field(2, data), annotations=copy))
        browser.open(f"{page}#/key/{key}")
        browser.await_text('password: "<hidden', "version 1")
        browser.click("differences")
        browser.await_text('+   password: "<hidden')
        assert "-word" not in browser.run("return document.body.innerHTML") and "Raw" not in browser.text(), form
        browser.click("Show secret values")
        browser.await_text("first-word", "other-word")
        browser.click("Leases")
        browser.await_text("leases")
        browser.driver.back()
        browser.await_text('password: "<hidden', without="-word")
    testing.step("it shows Kubernetes objects and their differences, and hides the values of Secrets")


def large_values(cluster, browser, page):
    def numbers(first, count):
        return "".join(f"{n}\n" for n in range(first, first + count))

    deep = "[" * 3000 + "]" * 3000
    put(cluster, "/large/deep", deep)
    browser.open(f"{page}#/key//large/deep")
    browser.await_text(deep)
    for name, before, after, expected, most_lines in (
            ("distant", f"a\n{numbers(0, 3000)}a", f"b\n{numbers(0, 3000)}c", "+ c", 11),
            ("cut", f"a\n{numbers(0, 30000)}a", f"b\n{numbers(0, 30000)}c", "Only the beginning", 7),
            ("other", numbers(0, 9000), numbers(9000, 9000), "Too many lines differ", 5001)):
        for value in (before, after):
            put(cluster, f"/large/{name}", value)
        browser.open(f"{page}#/key//large/{name}")
        browser.await_text("version 1")
        browser.click("differences")
        browser.await_text(expected)
        assert browser.run("return document.querySelectorAll('pre div').length") <= most_lines, name
    testing.step("it shows a deeply nested value, and the changes of long ones")


def search_and_leases(cluster, browser, page):
    lease = call(cluster, "lease/grant", {"TTL": 600})["ID"]
    put(cluster, b"/services/Web-2", b"up", lease)
    browser.open(f"{page}#/keys/")
    browser.await_text("/heavy/")
    browser.search("web-")
    browser.await_text("Found in 2 of", "/registry/pods/shop/web-1", "/services/Web-2")
    browser.click("Leases")
    browser.await_text(f"{int(lease):x}", "10 min", "/services/Web-2")
    assert browser.run("return document.querySelector('nav [aria-current]').innerText") == "Leases"
    testing.step("it finds keys by a part of their name, and shows leases")


def phone(browser, page):
    browser.resize(*PHONE)
    for place, expected in (("", "The cluster is healthy."), ("#/keys//app/", HOSTILE), ("#/key//app/live", "version 1"),
                            ("#/usage/", "Largest prefixes"), ("#/leases/", "/services/Web-2"), ("#/search/e", "/services/Web-2")):
        browser.open(page + place)
        browser.await_text(expected)
        assert browser.fits(), place
    browser.resize(*DESKTOP)
    testing.step("a phone need not scroll sideways")


def login(cluster, browser, page):
    services = {"permType": "READ", "key": encoded(b"/services/"), "range_end": encoded(b"/services0")}
    for path, request in (("user/add", {"name": "root", "password": "secret"}),
                          ("user/add", {"name": "reader", "password": "secret"}), ("role/add", {"name": "services"}),
                          ("role/grant", {"name": "services", "perm": services}),
                          ("user/grant", {"user": "reader", "role": "services"}),
                          ("user/grant", {"user": "root", "role": "root"}), ("enable", {})):
        call(cluster, f"auth/{path}", request)
    browser.open(page)
    browser.await_text("This cluster has users.")
    browser.log_in("root", "wrong")
    browser.await_text("authentication failed, invalid user ID or password")
    browser.log_in("root", "secret")
    browser.await_text("The cluster is healthy.", "Heaviest clients", "root at 127.0.0.1")
    browser.click("Keys")
    browser.await_text("/app/")
    browser.click("Log out")
    browser.await_text("This cluster has users.", "it works until it expires", without="/app/")
    browser.log_in("reader", "secret")
    browser.await_text("You may read", "/services/")
    browser.search("web-")
    browser.await_text("Found in 1 of 1 keys.")
    browser.click("Usage")
    browser.await_text("Only an administrator", "prefixes that you may read")
    assert browser.names("Largest prefixes") == ["/services/"], browser.text()
    testing.step("it asks for a login where there are users, and says what a user may read")


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, 3) as cluster, chromium(args.work_dir) as browser:
        page = f"{cluster.members[0].client_url}/ui/"
        foreign_pages(args.implementation, browser)
        members(cluster, browser, page)
        other_addresses(cluster, browser)
        backups_and_certificates(cluster, browser)
        keys(cluster, browser, page)
        kubernetes(cluster, browser, page)
        search_and_leases(cluster, browser, page)
        phone(browser, page)
        large_values(cluster, browser, page)
        login(cluster, browser, page)


if __name__ == "__main__":
    main()
