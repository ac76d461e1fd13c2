"""The page at /ui behind proxies, in a browser. It is current or shows its age, it has the history of a deleted key, and a
foreign page still gets nothing. Needs root, for an address other than loopback.

  short  nginx: the example of docs/monitoring.md, a proxy that hides the host, and one that holds watches back
  long   nginx with TLS and client certificates, Caddy, haproxy, a tunnel that loses a connection, and Firefox
"""
import contextlib
import itertools
import os
import pathlib
import re
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.browser import PATIENCE, chromium, install_certificate
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import Cluster, wait_until
from lib.firefox import firefox
from lib.stored_keys import Keys
from lib.web_proxies import Tunnel, caddy, haproxy, nginx
from operations.ui import INTRUDER, other_site
from operations.ui_live import repeating

HOST = "10.77.0.1"  # browsers send no Sec-Fetch headers to it without TLS
UPGRADE = 'proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade";'
NO_STREAM = "proxy_ignore_headers X-Accel-Buffering; proxy_buffer_size 256k; proxy_buffers 4 256k;"
NUMBERS = itertools.count()


def server(listen, member, lines="", tls=""):
    return f"server {{ listen {listen}; {tls} location / {{ proxy_pass {member.client_url}; {lines} }} }}\n"


def example(member):
    return guide.Page("monitoring.md").block("server {").replace("http://10.0.0.1:2379", member.client_url)


def works(cluster, browser, proxy, origin):
    key = f"/app/{next(NUMBERS)}"
    cluster.kvctl("put", key, "crimson")
    cluster.kvctl("del", key)
    browser.open(f"{origin}/ui/#/key/{key}")
    browser.await_text("This key was deleted", "crimson", "whole history")
    browser.await_live()
    browser.calls()
    cluster.kvctl("put", key, "green")
    browser.await_text("green", without="This key was deleted")
    cluster.kvctl("del", key)
    browser.await_text("This key was deleted")
    assert len(browser.rows("History")) == 4 and "/v3/watch" not in browser.calls(), "the page has begun another watch"
    browser.click("Cluster")
    browser.await_text("The cluster", "leader", "uptime", without="The plots lack")
    testing.step(f"the page works at {origin}, behind {proxy}")


def keeps_out(cluster, browser, proxy, origin):
    """A page at another port, and one whose name has been pointed at the proxy. That one has no certificate for its name."""
    cluster.kvctl("put", "foreign", "private")
    rebound = f"http://rebound.test:{origin.rsplit(':', 1)[1]}"
    with other_site(cluster.directory) as site:
        for page, target in [(site, origin)] + [(f"{rebound}/version", rebound)] * origin.startswith("http:"):
            browser.open(page)
            assert '"header"' not in browser.driver.execute_async_script(INTRUDER, target), (page, target)
    assert cluster.kvctl("get", "foreign", "--print-value-only").stdout == "private\n"
    browser.driver.get_log("browser")  # drops the errors of these pages
    testing.step(f"a foreign page neither reads nor writes a key through {proxy}")


def names_the_line(browser, origin):
    browser.open(f"{origin}/ui/#/key/any")
    browser.await_text("a proxy hides the address", "proxy_set_header Host $http_host;", f"--cors {origin}",
                       without="does not exist")
    testing.step(f"at {origin}, the page says that the proxy hides the host, and names the line to add")


def without_stream(cluster, browser, origin):
    keys = Keys(cluster.members[0])
    keys.put("/held/key", "crimson")
    with repeating(lambda i: keys.put("/elsewhere", ""), 0.5):
        browser.open(f"{origin}/ui/#/key//held/key")
        browser.await_text("crimson")
        keys.put("/held/key", "green")
        browser.run("""const written = performance.now();
                       window.wronglyLive = 0;
                       setInterval(() => {
                         if (document.querySelector('.freshness.good') && !document.body.innerText.includes('green'))
                           wronglyLive = performance.now() - written;
                       }, 250);""")
        browser.await_text("Version 2", "green", "proxy_buffering off;")
        assert browser.run("return wronglyLive") < 6000, browser.run("return wronglyLive")
        keys.delete("/held/key")
        browser.await_text("may have been deleted", without="green")
    browser.await_live()
    testing.step("without any stream, the page shows the new state, and no old one as live")


def short(args):
    with Cluster(args.implementation) as cluster, chromium(args.work_dir) as browser:
        (member,) = cluster.members
        with nginx(example(member) + server(8081, member) + server(8082, member, NO_STREAM), 8080):
            works(cluster, browser, "the example of the manual", f"http://{HOST}:8080")
            works(cluster, browser, "nginx with only proxy_pass", "http://localhost:8081")
            names_the_line(browser, f"http://{HOST}:8081")
            keeps_out(cluster, browser, "the example of the manual", f"http://{HOST}:8080")
            keeps_out(cluster, browser, "nginx with only proxy_pass", "http://localhost:8081")
            without_stream(cluster, browser, "http://localhost:8082")


def usual_proxies(cluster, browser, authority):
    member = cluster.members[0]
    cert, key = authority.path("member.pem"), authority.path("member.key")
    both = pathlib.Path(authority.path("both.pem"))
    both.write_text(pathlib.Path(cert).read_text() + pathlib.Path(key).read_text())
    balanced = "".join(f"server {one.name} {one.endpoint}\n" for one in cluster.members)
    proxies = {
        "nginx": nginx(server(8080, member, UPGRADE + "proxy_set_header Host $http_host;")
                       + server("8443 ssl", member, UPGRADE, f"ssl_certificate {cert}; ssl_certificate_key {key};"), 8443),
        "Caddy": caddy(f":8080 {{\nreverse_proxy {member.endpoint}\n}}\n"
                       f":8443 {{\ntls {cert} {key}\nreverse_proxy {member.endpoint}\n}}\n", 8443),
        "haproxy": haproxy(f"listen kvd\nbind :8080\nbind :8443 ssl crt {both} alpn h2,http/1.1\n{balanced}", 8443),
    }
    for name, proxy in proxies.items():
        with proxy:
            for origin in (f"http://{HOST}:8080", f"https://{HOST}:8443"):
                works(cluster, browser, name, origin)
                keeps_out(cluster, browser, name, origin)
    with nginx(server(8080, member, UPGRADE + "proxy_set_header Host $host;") + server(8081, member, UPGRADE), 8081):
        for port in (8080, 8081):
            names_the_line(browser, f"http://{HOST}:{port}")
            works(cluster, browser, "nginx that hides the host", f"http://localhost:{port}")
            keeps_out(cluster, browser, "nginx that hides the host", f"http://{HOST}:{port}")
        member.stop()
        browser.open("about:blank")
        member.extra_args = [f"--cors=http://{HOST}:8081"]
        member.start()
        member.wait_healthy()
        works(cluster, browser, "nginx that hides the host, with the flag that the page names", f"http://{HOST}:8081")


def lost_connection(cluster, browser):
    keys = Keys(cluster.members[0])
    keys.put("/lost/first", "")
    with Tunnel(cluster.members[0].client_port) as tunnel:
        works(cluster, browser, "a tunnel", f"http://localhost:{tunnel.port}")
        browser.open(f"http://localhost:{tunnel.port}/ui/#/keys//lost/")
        browser.await_names("Keys", "first")
        browser.await_live()
        tunnel.lose_watches()
        keys.put("/lost/second", "")
        browser.await_names("Keys", "first", "second")
        browser.await_live()
        keys.delete("/lost/second")
        browser.await_names("Changes", "/lost/second deleted")
        browser.open("about:blank")
    testing.step("a list reads again, and begins a new watch, when a tunnel loses its connection")


def client_certificates(args, browser, authority):
    block = guide.Page("monitoring.md").block("# TLS and client certificates")
    for printed, own in (("kvd-proxy-ca.pem", authority.ca), ("kvd-proxy.", authority.path("client.")),
                         ("proxy.", authority.path("member."))):
        block = block.replace(f"/etc/nginx/{printed}", own)
    with TlsCluster([args.implementation], both_sides(authority), authority) as cluster:
        with nginx(block.replace("https://10.0.0.1:2379", cluster.members[0].client_url), 8443):
            works(cluster, browser, "nginx with client certificates on both sides", "https://127.0.0.1:8443")
            keeps_out(cluster, browser, "that nginx", "https://127.0.0.1:8443")
            for command in ("user add root:secret", "user grant-role root root", "auth enable"):
                cluster.kvctl(*command.split())
            browser.open("https://127.0.0.1:8443/ui/")
            script = "fetch('limits', { method: 'POST' }).then((response) => response.text()).then(arguments[0])"
            assert "user name is empty" in browser.driver.execute_async_script(script)
            testing.step("the proxy's certificate is no login for the limits")


def in_firefox(cluster):
    with nginx(example(cluster.members[0]), 8080), firefox() as browser:
        works(cluster, browser, "nginx, in Firefox", f"http://{HOST}:8080")
        for tab, expected in (("Usage", "Largest prefixes"), ("Leases", "0 leases"), ("Keys", "Sizes measured")):
            browser.click(tab)
            browser.await_text(expected)
            browser.await_live()
        browser.search("/app/")
        if "not included yet" in browser.await_text("Searched"):
            browser.click("Include deleted keys")
        wait_until("the search finds deleted keys", lambda: re.search(r"/app/\d+ deleted", browser.text()), PATIENCE)
    testing.step("each tab works in Firefox")


def long(args):
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(tempfile.TemporaryDirectory())
        authority = Authority(home)
        authority.issue("member", hosts=f"IP:127.0.0.1,IP:{HOST}", days=100)
        install_certificate(home, authority.ca, *authority.issue("client"))
        cluster = stack.enter_context(Cluster(args.implementation, 3))
        with chromium(args.work_dir, home) as browser:
            usual_proxies(cluster, browser, authority)
            lost_connection(cluster, browser)
            client_certificates(args, browser, authority)
        in_firefox(cluster)


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    testing.enter_own_network(HOST)
    {"short": short, "long": long}[args.length](args)


if __name__ == "__main__":
    main()
