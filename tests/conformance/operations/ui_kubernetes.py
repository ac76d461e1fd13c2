"""The page at /ui on the data of a real control plane. Its sums agree with `kvctl usage`, and each view fits a phone too.

The screenshots go to the work directory. ui-desktop-cluster.png, -usage, -key and -no-quorum are the pictures in docs/images."""
import json
import os
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, testing
from lib.bootstrap import Scratch
from lib.browser import DESKTOP, PATIENCE, PHONE, chromium
from lib.cluster import Cluster, wait_until
from lib.control_plane import Kubernetes
from operations.ui_live import repeating

HOST = "10.77.0.1"
CONTROLLERS = [f"{name}-controller" for name in (
    "namespace", "deployment", "replicaset", "serviceaccount", "root-ca-certificate-publisher")]
PLOTTED_SECONDS = 112


def fill(kubernetes):
    for namespace, name, replicas in (("shop", "web", 24), ("monitoring", "agent", 12), ("staging", "web", 8)):
        kubernetes.kubectl("create", "namespace", namespace)
        kubernetes.kubectl("-n", namespace, "create", "deployment", name, "--image=nginx:1.26", f"--replicas={replicas}")
        kubernetes.kubectl("-n", namespace, "create", "configmap", "state", f"--from-literal=rules={'x' * 3000}")
    kubernetes.kubectl("-n", "shop", "create", "secret", "generic", "db", "--from-literal=password=hunter2")
    kubernetes.kubectl("-n", "shop", "create", "configmap", "settings", "--from-literal=currency=EUR",
                       "--from-literal=theme=light")
    kubernetes.ask("PATCH", "/api/v1/namespaces/shop/configmaps/settings", {"data": {"theme": "dark", "checkout": "v2"}})
    kubernetes.kubectl("-n", "shop", "delete", "configmap", "settings")
    kubernetes.kubectl("delete", "namespace", "staging")


def sums(cluster, browser, page):
    def agree():
        browser.open(f"{page}#/usage/")
        browser.await_text("Kubernetes namespaces")
        shown = {row[0].split()[0]: int(row[1]) for row in browser.rows("Kubernetes namespaces")}
        usage = json.loads(cluster.kvctl("usage", "-w", "json").stdout)
        return shown == {entry["name"]: int(entry["keys"]) for entry in usage["namespaces"]} and shown["shop"] > 24

    wait_until("the sums agree once the controllers rest", agree, 120)
    assert "staging deleted" in browser.names("Kubernetes namespaces"), browser.text()
    testing.step("the sums by namespace are those of kvctl usage")


def look(browser, page, name, place, expected, *clicks):
    for device, size in (("desktop", DESKTOP), ("phone", PHONE)):
        browser.resize(*size)
        browser.open(page + place)
        for text in clicks:
            browser.click(text)
        assert "hunter2" not in browser.await_text(*expected, without="asking…")
        browser.resize(size[0], min(2400, browser.run("return document.body.offsetHeight")))
        browser.screenshot(f"{device}-{name}")
        assert browser.fits(), (device, name)
    testing.step(f"the view {name} fits")


def views(cluster, browser, page):
    look(browser, page, "keys", "#/keys//registry/", ("Sizes measured", "/registry/configmaps/"), "total")
    look(browser, page, "key", "#/key//registry/configmaps/shop/settings", ("was deleted", "+   theme: dark", "kvctl undo"),
         "differences")
    look(browser, page, "secret", "#/key//registry/secrets/shop/db", ("<hidden", "whole history"))
    look(browser, page, "search", "#/search/shop/web", ("Searched",))
    look(browser, page, "leases", "#/leases/", ("/registry/masterleases/",))
    look(browser, page, "usage", "#/usage/", ("Kubernetes namespaces", "Limits", "Heaviest clients"))


def main():
    args = testing.arguments(__doc__)
    testing.need_program("openssl")
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(HOST)
    with Scratch() as scratch, Cluster(args.implementation, 3) as cluster, chromium(args.work_dir) as browser:
        plotted = time.monotonic() + PLOTTED_SECONDS
        page = f"{cluster.members[0].client_url}/ui/"
        kubernetes = Kubernetes(scratch, programs, HOST, ",".join(member.client_url for member in cluster.members), CONTROLLERS)
        os.environ["SSL_CERT_FILE"] = f"{kubernetes.pki}/ca.pem"

        def work(i):
            namespace = "shop" if i % 4 == 0 else "monitoring"
            kubernetes.ask("PATCH", f"/api/v1/namespaces/{namespace}/configmaps/state", {"data": {"round": str(i)}})
            group, name = ("api/v1", "secrets/db") if i % 2 else ("apis/apps/v1", "deployments/web")
            kubernetes.ask("GET", f"/{group}/namespaces/shop/{name}")

        try:
            fill(kubernetes)
            cluster.kvctl("limit", "set", "/registry/pods/shop/", "--max-bytes=1MiB")
            cluster.kvctl("limit", "set", "/registry/events/", "--max-bytes=256KiB", "--writes-per-second=200")
            sums(cluster, browser, page)
            with repeating(work, 0.1):
                views(cluster, browser, page)
                wait_until("the plots are full", lambda: time.monotonic() > plotted, PLOTTED_SECONDS + PATIENCE)
                look(browser, page, "cluster", "", ("The cluster is healthy.", "Heaviest clients"))
        finally:
            kubernetes.stop()
        for member in cluster.members[1:]:
            member.kill()
        look(browser, page, "no-quorum", "", ("No quorum", "m0 knows no leader"))
        look(browser, page, "old", "#/keys//registry/pods/", ("may not be current", "Sizes measured"))


if __name__ == "__main__":
    main()
