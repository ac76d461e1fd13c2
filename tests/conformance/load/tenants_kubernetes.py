"""Three real API servers share three members, as docs/tenants.md sets them up. The first runs away with large rewrites, with
creations and deletions, and with lists and watches that it does not read. The other two must fail no request. The alerts and
`kvctl status` must name the first, which then deletes its namespace and recovers. At the end the second moves to another cluster.

kvd: that. etcd: the same load on etcd 3.7, which has no limits. Both print the table of docs/benchmarks.md."""
import contextlib
import http.client
import itertools
import json
import os
import ssl
import sys
import threading
import time

import yaml

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, http2, releases, tenants, testing
from lib.bootstrap import Process, Scratch
from lib.cluster import wait_until
from lib.control_plane import TOKEN, Kubernetes
from lib.prometheus import Prometheus

HOSTS = {"tenant-a": "10.77.0.1", "tenant-b": "10.77.0.2", "tenant-c": "10.77.0.3"}
QUOTA, LIMIT = 128 << 20, "16MiB"
SHOP = "/api/v1/namespaces/shop"
SECONDS = 20  # of each kind of load, after the first refusal


class EtcdHost(tenants.Host):
    """Members of etcd with the CAs, users and roles of the page."""

    def command(self, n):
        self.run(f"""{sys.executable} -c 'import yaml; ca = yaml.safe_load(open("cluster.yaml"))["client-ca"]
print(ca if isinstance(ca, str) else "".join(ca.values()))' > ca.pem
openssl req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout m{n}.key -subj /CN=m{n} \
  -addext subjectAltName=IP:127.0.0.1 |
  openssl x509 -req -CA ca.pem -CAkey ca.pem -copy_extensions copy -out m{n}.pem""")
        peers = [f"http://127.0.0.1:{port + 1}" for port in self.ports]
        return [releases.released_etcd("3.7").binary, f"--name=m{n}", f"--data-dir={self.directory}/m{n}", *self.flags,
                f"--listen-client-urls={self.urls[n]}", f"--advertise-client-urls={self.urls[n]}",
                f"--listen-peer-urls={peers[n]}", f"--initial-advertise-peer-urls={peers[n]}",
                "--initial-cluster=" + ",".join(f"m{i}={url}" for i, url in enumerate(peers)), "--auto-compaction-retention=1h",
                f"--cert-file={self.directory}/m{n}.pem", f"--key-file={self.directory}/m{n}.key", "--client-cert-auth",
                f"--trusted-ca-file={self.files('prometheus')[0]}"]

    def compact(self):
        revision = json.loads(self.run("kvctl get any -w json"))["header"]["revision"]
        for command in (f"compaction --physical {revision}", "defrag", "alarm disarm"):
            self.run(f"kvctl --command-timeout=60s {command}")


class Api:
    """One connection to an API server."""

    def __init__(self, plane):
        self.connection = http.client.HTTPSConnection(plane.host, 6443, timeout=70,
                                                      context=ssl.create_default_context(cafile=f"{plane.pki}/ca.pem"))

    def begin(self, method, path, body=None):
        self.connection.request(method, path, body and json.dumps(body),
                                {"Authorization": f"Bearer {TOKEN}", "Content-Type": "application/json"})

    def ask(self, method, path, body=None):
        """The error, or ""."""
        self.begin(method, path, body)
        response = self.connection.getresponse()
        text = response.read()
        return "" if response.status < 300 else f"{response.status} {text[:600].decode()}"

    def must(self, method, path, body=None):
        error = self.ask(method, path, body)
        assert not error, (method, path, error)


def config_map(name, size):
    return {"metadata": {"name": name}, "data": {"state": os.urandom(size // 2).hex()}}


def start_plane(scratch, programs, tenant, flags):
    directory = f"{scratch}/{tenant}-{time.monotonic_ns()}"
    os.mkdir(directory)
    servers = flags[0].removeprefix("--etcd-servers=")
    return Kubernetes(directory, programs, HOSTS[tenant], servers, [], [*flags[1:], f"--bind-address={HOSTS[tenant]}"])


class Bystander(threading.Thread):
    """Creates, updates, reads and deletes 20 times a second."""

    def __init__(self, plane):
        super().__init__(daemon=True)
        self.api, self.results, self.stopped = Api(plane), [], threading.Event()

    def run(self):
        for _ in range(100_000):
            name, path = f"c{time.monotonic_ns()}", "/api/v1/namespaces/default/configmaps"
            for request in (("POST", path, config_map(name, 1000)), ("PUT", f"{path}/{name}", config_map(name, 1000)),
                            ("GET", f"{path}/{name}"), ("DELETE", f"{path}/{name}")):
                began = time.monotonic()
                try:
                    error = self.api.ask(*request)
                except (OSError, http.client.HTTPException) as failure:
                    error = repr(failure)
                    self.api.connection.close()
                self.results.append((time.monotonic() - began, error))
                if self.stopped.wait(0.05):
                    return


class Scene:
    def __init__(self, host, planes, prometheus):
        self.host, self.culprit, self.prometheus = host, planes["tenant-a"], prometheus
        self.others = [planes["tenant-b"], planes["tenant-c"]]
        self.api = Api(self.culprit)

    @contextlib.contextmanager
    def beside_others(self, load):
        others = [Bystander(plane) for plane in self.others]
        for other in others:
            other.start()
        yield
        for other in others:
            other.stopped.set()
            other.join(100)
        results = sorted(others[0].results + others[1].results)
        errors = [error for _, error in results if error]
        testing.step(f"| {load} | {len(errors)} of {len(results)} | {results[len(results) * 99 // 100][0] * 1000:.0f} ms |")
        assert len(results) > 100 and not (errors and self.prometheus), errors[:3]

    def expect_named(self, alert, text):
        if not self.prometheus:
            return
        def named():
            labels = [one["labels"] for one in self.prometheus.get("alerts")["alerts"]]
            return {one["prefix"] for one in labels if one["alertname"] == alert}
        assert wait_until(f"{alert} fires", named, 30, 0.5) == {"/tenant-a/"}
        said = self.host.attempt("kvctl status").stdout
        assert text in said and "tenant-b" not in said and "tenant-c" not in said, said

    def fill_shop(self):
        self.api.must("POST", "/api/v1/namespaces", {"metadata": {"name": "shop"}})
        self.api.must("POST", f"{SHOP}/serviceaccounts", {"metadata": {"name": "default"}})
        self.api.must("POST", f"{SHOP}/configmaps", config_map("state", 1 << 18))
        for n in range(20):
            self.api.must("POST", f"{SHOP}/pods", {"metadata": {"name": f"web-{n}"}, "spec": {
                "containers": [{"name": "main", "image": "app:1"}], "nodeName": "node", "terminationGracePeriodSeconds": 0}})

    def run_away(self, load, write):
        self.fill_shop()
        with self.beside_others(load):
            turns = itertools.count()
            refusal = next(error for _ in range(2000) if (error := write(next(turns))))
            testing.step(f"refused after {next(turns)} turns: {refusal}")
            end = time.monotonic() + SECONDS
            while time.monotonic() < end:
                write(next(turns))
                time.sleep(0.02)
            if self.prometheus:
                assert "/tenant-a/" in refusal and self.culprit.is_ready(), refusal
                self.expect_named("KvdLimitNearlyReached", 'A limit refuses writes: the prefix "/tenant-a/"')
                self.expect_named("KvdLimitRefuses", "of history")
                self.delete_shop()
                assert self.api.ask("POST", "/api/v1/namespaces/default/configmaps", config_map("early", 1 << 18))
        self.host.compact()
        if not self.prometheus:
            self.delete_shop()
        after = config_map(f"after-{time.monotonic_ns()}", 1 << 18)
        wait_until("the tenant writes again", lambda: not self.api.ask("POST", "/api/v1/namespaces/default/configmaps", after),
                   30, 0.5)

    def delete_shop(self):
        self.api.must("DELETE", SHOP)
        wait_until("the namespace has gone", lambda: self.api.ask("GET", SHOP).startswith("404"), 180, 1)

    def rewrite(self, _):
        return self.api.ask("PUT", f"{SHOP}/configmaps/state", config_map("state", 1 << 18))

    def create_and_delete(self, turn):
        error = self.api.ask("POST", f"{SHOP}/configmaps", config_map(f"job-{turn}", 1 << 18))
        return error or self.api.ask("DELETE", f"{SHOP}/configmaps/job-{turn}")

    def read_nothing(self):
        """At the API server, and with its certificate at each member."""
        self.fill_shop()
        for n in range(30):
            self.api.must("POST", f"{SHOP}/configmaps", config_map(f"large-{n}", 1 << 18))
        keys = http2.message((1, b"/tenant-a/"), (2, b"/tenant-a0"))
        with self.beside_others("lists and watches that are not read"), contextlib.ExitStack() as stack:
            for query in ("", "?watch=1") * 10:
                stack.callback((client := Api(self.culprit)).connection.close)
                client.begin("GET", f"{SHOP}/configmaps{query}")
            for port in self.host.ports * 2:
                stalled = stack.enter_context(http2.Connection(port, window=0, tls=self.host.tls("tenant-a")))
                for _ in range(20):
                    stalled.send("/etcdserverpb.KV/Range", keys)
                    stalled.send_data(stalled.begin("/etcdserverpb.Watch/Watch"), http2.framed(http2.message((1, keys))), flags=0)
            for turn in range(5 * SECONDS):
                assert not self.rewrite(turn)
                time.sleep(0.2)
            self.expect_named("KvdWatchesBehind", "tenant-a at 127.0.0.1 is ")
        self.delete_shop()


def move(args, host, planes, scratch, programs):
    kinds = ("get", "namespaces,configmaps,secrets,serviceaccounts,services,clusterroles", "-A",
             "-o", "jsonpath={..metadata.uid}")
    old = planes["tenant-b"]
    old.kubectl("create", "secret", "generic", "db", "--from-literal=password=hunter2")
    before = old.kubectl(*kinds)
    with tenants.Host(args, host.page, f"{scratch}/other", 1) as other:
        flags = tenants.move(host, other, "tenant-b", LIMIT, old.stop)
        new = planes["tenant-b"] = start_plane(scratch, programs, "tenant-b", flags)
        host.shows("$ kvctl tenant remove", "tenant-b", answer="yes")
        assert sorted(new.kubectl(*kinds).split()) == sorted(before.split()) and len(before.split()) > 50
        assert new.kubectl("get", "secret", "db", "-o", "jsonpath={.data.password}") == "aHVudGVyMg=="
        new.kubectl("label", "secret", "db", "moved=yes")
    testing.step(f"a tenant has moved with its {len(before.split())} objects")


def watch_alerts(host):
    with open(os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml"), encoding="utf-8") as file:
        rules = [(rule["alert"], rule["expr"]) for rule in yaml.safe_load(file)["groups"][0]["rules"]]
    files = dict(zip(("ca_file", "cert_file", "key_file"), host.files("prometheus"), strict=True))
    return Prometheus(host, rules, {"scheme": "https", "tls_config": files,
                                    "static_configs": [{"targets": [f"127.0.0.1:{port}" for port in host.ports]}]})


def main():
    args = testing.arguments(__doc__, server=("kvd", "etcd"))
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(*HOSTS.values())
    is_kvd = args.server == "kvd"
    with Scratch() as scratch, contextlib.ExitStack() as stack:
        host = stack.enter_context((tenants.Host if is_kvd else EtcdHost)(
            args, tenants.page(), f"{scratch}/store", 3, f"--quota-backend-bytes={QUOTA}"))
        planes = {}
        stack.callback(lambda: [plane.stop() for plane in planes.values()])
        for tenant in HOSTS:
            planes[tenant] = start_plane(scratch, programs, tenant, host.add(tenant, LIMIT))
        # It exits if it cannot renew its Lease.
        controllers = stack.enter_context(Process(scratch, "controllers", [
            f"{programs}/kube-controller-manager", f"--kubeconfig={planes['tenant-a'].context}", "--secure-port=0",
            "--controllers=namespace-controller,garbage-collector-controller", f"--leader-elect={str(is_kvd).lower()}"]))
        scene = Scene(host, planes, stack.enter_context(watch_alerts(host)) if is_kvd else None)
        with scene.beside_others("nothing"):
            time.sleep(SECONDS)
        scene.run_away("rewrites of 256 KiB", scene.rewrite)
        scene.run_away("creations and deletions", scene.create_and_delete)
        scene.read_nothing()
        assert controllers.process.poll() is None, controllers.log()[-2000:]
        if is_kvd:
            move(args, host, planes, scratch, programs)


if __name__ == "__main__":
    main()
