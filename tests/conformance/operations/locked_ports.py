"""Each way to set up TLS and users, with each setting left out or replaced in turn. A client without credentials tries each
port, and gets in only where the operator has said so. A refused start names a setting, and --check-config foresees it.

short: flags, variables and the configuration file for the client port with an allowed name; the cluster file.
long: the same for both ports, and with --client-cert-auth.
library: the options of libkvd.
chart: upgrades of a release, on a real API server. The member runs with the settings and Secrets of the StatefulSet."""
import base64
import contextlib
import http.client
import itertools
import json
import os
import pathlib
import re
import shutil
import ssl
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import registry, testing
from lib.bootstrap import Process, Scratch
from lib.chart_objects import API_HOST, chart_on_api_server, install_programs
from lib.cluster import clean_environment, wait_until
from lib.deployment import script

PORTS = {"client": 2379, "peer": 2380}
READY = "ready to serve client requests"
KEYS_OF_SECTION = re.compile(r"(?:peer-|client-(?=cert-allowed))?(?:cert-(?=allowed))?(.*)")
IN_LIBRARY = """import json, sys, time, kvd
options = {name: kvd.Tls(**value) if name.endswith("_tls") else value for name, value in json.loads(sys.argv[1]).items()}
with kvd.Store("data", **options):
    print("ready to serve client requests", flush=True)
    time.sleep(600)
"""


def gets_in(side, certificate=None):
    """Whether the port gives away keys or members, with TLS or without."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(f"{certificate}.pem", f"{certificate}.key")
    request = ("POST", "/v3/kv/range", '{"key": "aw=="}') if side == "client" else ("GET", "/members")
    for connection in (http.client.HTTPSConnection("127.0.0.1", PORTS[side], timeout=30, context=context),
                       http.client.HTTPConnection("127.0.0.1", PORTS[side], timeout=30)):
        with contextlib.closing(connection), contextlib.suppress(OSError, http.client.HTTPException):
            connection.request(*request)
            if connection.getresponse().status == 200:
                return True
    return False


class Table:
    def __init__(self, args):
        self.bin_dir = os.path.abspath(args.bin_dir)
        self.kvd = f"{self.bin_dir}/kvd"
        self.rows, self.wrong = 0, []

    def row(self, title, command, locked, opened=(), starts=False, setup=None, filtered=()):
        """`locked` and `opened` are the sides that must refuse and admit a stranger. `filtered` ones must also refuse the
        certificate `other`. Unless `starts`, the start may be refused."""
        self.rows += 1
        for name in ("data", "default.etcd", "m1.etcd"):
            shutil.rmtree(name, ignore_errors=True)
        pathlib.Path("member.log").write_bytes(b"")
        with Process(".", "member", command) as member:
            wait_until(title, lambda: member.process.poll() is not None or READY in member.log(), 120, 0.005)
            if member.process.poll() is not None:
                return self.check_refusal(title, command, member.log(), starts)
            if setup:
                subprocess.run(setup, env=clean_environment(), check=True, capture_output=True, timeout=60)
            self.wrong += [f"{title}: a stranger gets in at the {side} port" for side in locked if gets_in(side)]
            self.wrong += [f"{title}: the {side} port is closed" for side in opened if not gets_in(side)]
            self.wrong += [f"{title}: any certificate opens the {side} port" for side in filtered if gets_in(side, "other")]
            self.wrong += [f"{title}: the {side} port refuses its certificate" for side in filtered
                           if starts and not gets_in(side, "m1")]

    def check_refusal(self, title, command, log, starts):
        if starts or not re.search(r"--[a-z]+-|kvd.yml:\d|ETCD_|_tls", log.strip().splitlines()[-1]):
            self.wrong.append(f"{title}: refused with {log[-400:]}")
        elif self.kvd in command and subprocess.run([*command, "--check-config"], env=clean_environment(), capture_output=True,
                                                    timeout=60, check=False).returncode != 1:
            self.wrong.append(f"{title}: --check-config does not foresee the refusal")

    def as_flags(self, settings):
        return [self.kvd, *(f"--{name}={value}" for name, value in settings.items())]

    def as_variables(self, settings):
        return ["env", *(f"ETCD_{name.upper().replace('-', '_')}={value}" for name, value in settings.items()), self.kvd]

    def as_file(self, settings):
        tree = {}
        for name, value in settings.items():
            if re.search("url|initial|name$|data-dir", name) and "allowed" not in name:
                tree[name] = value
            else:
                side = "peer" if name.startswith("peer-") else "client"
                tree.setdefault(f"{side}-transport-security", {})[KEYS_OF_SECTION.match(name)[1]] = value
        pathlib.Path("kvd.yml").write_text(json.dumps(tree, indent=1))
        return [self.kvd, "--config-file=kvd.yml"]


def settings_of(side, *protections):
    """One port with TLS. The other keeps its defaults."""
    prefix, url = "peer-" * (side == "peer"), f"https://127.0.0.1:{PORTS[side]}"
    choices = {"ca": (f"{prefix}trusted-ca-file", "ca.pem"), "auth": (f"{prefix}client-cert-auth", "true"),
               "name": (f"{side}-cert-allowed-cn", "m1")}
    return {"name": "m1", f"listen-{side}-urls": url, f"{'initial-' * (side == 'peer')}advertise-{side}-urls": url,
            f"{prefix}cert-file": "m1.pem", f"{prefix}key-file": "m1.key", **dict(choices[one] for one in protections)}


def without(settings, name):
    return {other: value for other, value in settings.items() if other != name}


def asked_for(side, settings):
    """The arguments of Table.row that follow from what the operator has written."""
    asks = any(value and re.search("trusted|auth|allowed", name) for name, value in settings.items())
    return {"locked": [side] * asks, "opened": [side] * (not asks),
            "filtered": [side] * any(value and "allowed" in name for name, value in settings.items())}


def own_certificates(table, side, whole):
    """`whole` has two protections, so that each is the only one in turn."""
    listen = f"listen-{side}-urls"
    plain = {name: value.replace("https", "http") for name, value in whole.items()}
    for way in (table.as_flags, table.as_variables, table.as_file):
        def row(change, settings, meant=None, way=way, **more):
            table.row(f"{way.__name__} of {list(whole)[-2:]}, {change}", way(settings),
                      **asked_for(side, meant or settings), **more)

        row("unchanged", whole, starts=True)
        row("only http", plain)
        row("listens on http", whole | {listen: plain[listen]})
        for name in list(whole)[1:]:
            row(f"no {name}", without(whole, name))
        for name in list(whole)[-2:]:
            row(f"{name} misspelled", without(whole, name) | {name + "s": whole[name]}, whole)
    for name in list(whole)[-2:]:
        for title, rest in ((name, without(whole, name)), (f"only {name}", settings_of(side))):
            hidden, in_file = {name: whole[name]}, table.as_file(rest)
            for way in (table.as_flags, table.as_variables):
                table.row(f"{title} {way.__name__} beside the file", way(hidden) + in_file[1:], **asked_for(side, rest | hidden))


def other_certificates(table):
    for side, prefix in (("client", ""), ("peer", "peer-")):
        urls = {name: value for name, value in settings_of(side).items() if "file" not in name}
        made = urls | {f"{prefix}auto-tls": "true"}
        table.row(f"{prefix}auto-tls", table.as_flags(made), [], [side], starts=True)
        table.row(f"{prefix}auto-tls with a demand", table.as_flags(made | {f"{prefix}client-cert-auth": "true"}), [side])
        table.row(f"only a revocation list for {side}s",
                  table.as_flags(settings_of(side) | {f"{side}-crl-file": "crl.pem"}), [side])
    both = settings_of("client", "ca", "auth") | {"listen-client-urls": "https://127.0.0.1:2379,http://127.0.0.1:2379"}
    table.row("http beside https", table.as_flags(both), [], ["client"], starts=True)
    table.row("https only for the gateway", table.as_flags(
        without(both, "listen-client-urls") | {"listen-client-http-urls": "https://127.0.0.1:2382"}), ["client"])


def cluster_file(table):
    subprocess.run([f"{table.bin_dir}/kvutl", "init", "m1=127.0.0.1"], check=True, capture_output=True, timeout=60)

    def row(settings, opened=(), **more):
        table.row(f"the cluster file with {settings}", table.as_variables({"cluster-file": "cluster.yaml", **settings}),
                  [side for side in PORTS if side not in opened], opened, **more)

    row({}, starts=True)
    for side, prefix in (("client", ""), ("peer", "peer-")):
        own = {f"{prefix}cert-file": "m1.pem", f"{prefix}key-file": "m1.key"}
        row(own)
        row(own | {f"{prefix}trusted-ca-file": "ca.pem"}, starts=True)
        row(own | {f"{prefix}client-cert-auth": "false"}, [side], starts=True)
        row({f"listen-{side}-urls": f"http://127.0.0.1:{PORTS[side]}"})
        row({f"{prefix}auto-tls": "true"})
    row({"client-cert-auth": "false"}, ["client"], starts=True)
    row({"peer-client-cert-auth": "false"}, starts=True)
    users = [f"{table.bin_dir}/kvctl", "--cluster-file=cluster.yaml", "--user=root:word", "auth", "enable", "--create-root"]
    table.row("the cluster file with passwords in place of certificates",
              table.as_flags({"cluster-file": "cluster.yaml", "client-cert-auth": "false", "bcrypt-cost": "4"}), PORTS,
              starts=True, setup=users)
    pathlib.Path("kvd.yml").write_text("data-dir: data\n")
    row({"config-file": "kvd.yml"})
    pathlib.Path("sample.yml").write_text("cluster-file: cluster.yaml\nclient-transport-security:\n  client-cert-auth: false\n")
    table.row("the cluster file beside the TLS block of etcd's sample file", table.as_flags({"config-file": "sample.yml"}), PORTS,
              starts=True)
    for side in PORTS:
        printed = script("systemd/member-env.sh", "m1", "127.0.0.1", "static", "m1=127.0.0.1")
        settings = printed.replace("/etc/kvd/", "").replace("/var/lib/kvd", "data").split()
        table.row(f"member-env.sh, {side} port", ["env", *settings, table.kvd], [side], starts=True,
                  filtered=[side] * (side == "peer"))


def library(table, environment):
    def row(title, options, *expected, **more):
        variables = [f"{name}={environment[name]}" for name in ("PYTHONPATH", "KVD_LIBRARY", "PYTHONDONTWRITEBYTECODE")]
        table.row(f"the library, {title}", ["env", *variables, sys.executable, "-c", IN_LIBRARY, json.dumps(options)],
                  *expected, **more)

    files = {"certificate": "m1.pem", "key": "m1.key", "ca": "ca.pem"}
    for side, port in PORTS.items():
        url, tls, name = f"{side}_url", f"{side}_tls", f"--{side}-cert-allowed-cn=m1"
        whole = {url: f"127.0.0.1:{port}", tls: files}
        row(f"{tls} and a name", whole | {"flags": [name]}, [side], starts=True, filtered=[side])
        row(f"{tls} without {url}", {tls: files}, [side], starts=True)
        row(f"{tls} without a CA", whole | {tls: without(files, "ca")}, [], [side], starts=True)
        row(f"{tls} with a name, without a CA", whole | {tls: without(files, "ca"), "flags": [name]}, [side])
        for left_out in ("certificate", "key"):
            row(f"{tls} without its {left_out}", whole | {tls: without(files, left_out)}, [side])
        row(f"{tls} with http", whole | {url: f"http://127.0.0.1:{port}"}, [side])
        row(f"{tls} with a flag for http", whole | {"flags": [f"--listen-{side}-urls=http://127.0.0.1:{port}"]}, [side])
        flags = table.as_flags(settings_of(side, "ca"))[1:]
        row(f"flags for {side}s", {"flags": flags}, [side], starts=True)
        row(f"flags for {side}s with http", {"flags": [flag.replace("https", "http") for flag in flags]}, [side])
        row(f"a CA for {side}s beside the file", {"flags": [*table.as_file(settings_of(side))[1:], flags[-1]]}, [side])


def member_of_chart(table, release):
    """The command of the first pod, and that of its startup probe."""
    pod = release.get("statefulset", release.name)["spec"]["template"]["spec"]
    (container,) = pod["containers"]
    shutil.rmtree("secrets", ignore_errors=True)
    for volume in (volume for volume in pod["volumes"] if "secret" in volume):
        os.makedirs(f"secrets/{volume['name']}")
        for name, data in release.get("secret", volume["secret"]["secretName"])["data"].items():
            pathlib.Path("secrets", volume["name"], name).write_bytes(base64.b64decode(data))
    variables = {}
    for variable in container["env"]:
        value = re.sub(r"\$\(MY_POD_NAME\)\.[\w.-]+", "127.0.0.1", variable.get("value", ""))
        if secret := variable.get("valueFrom", {}).get("secretKeyRef"):
            value = base64.b64decode(release.get("secret", secret["name"])["data"][secret["key"]]).decode()
        variables[variable["name"]] = value.replace("$(MY_POD_NAME)", "m1").replace("/etc/kvd", "secrets")
    variables |= {"ETCD_DATA_DIR": "data", "ETCD_INITIAL_CLUSTER": "m1=" + variables["ETCD_INITIAL_ADVERTISE_PEER_URLS"]}
    env = ["env", *(f"{name}={value}" for name, value in variables.items())]
    probe = container["startupProbe"].get("exec")
    return [*env, table.kvd, *container.get("args", [])], probe and [*env, f"{table.bin_dir}/kvctl", *probe["command"][1:]]


def chart(table, args):
    certificates = {"auth.client.secureTransport": "true", "auth.client.enableAuthentication": "true"}
    own = {"auth.client.secureTransport": "true", "auth.client.existingSecret": "own", "auth.client.caFilename": "ca.pem"}
    named = own | {"extraArgs": "{--client-cert-allowed-cn=m1}"}
    with chart_on_api_server(args, os.getcwd()) as new_release:
        for whole, off in ((certificates, "auth.client.enableAuthentication"), (own, "auth.client.secureTransport"),
                           (named, None), ({"auth.rbac.create": "true"}, "auth.rbac.create")):
            changes = [whole, {}, *(without(whole, name) for name in whole if len(whole) > 1), *[{off: "false"}] * bool(off)]
            for values in changes:
                release = new_release()
                release.kubectl("create", "secret", "generic", "own", "--from-file=cert.pem=m1.pem", "--from-file=key.pem=m1.key",
                                "--from-file=ca.pem")
                assert release.apply(whole) == ""
                refusal = release.apply(values | {"image.tag": "next"})
                title, is_open = f"the chart with {list(whole)}, upgraded with {values}", values == {off: "false"}
                if refusal and (is_open or values == whole):
                    table.wrong.append(f"{title}: {refusal}")
                command, probe = member_of_chart(table, release)
                table.row(title, command, ["peer"] if is_open else PORTS, ["client"] * is_open, starts=True, setup=probe,
                          filtered=["client"] * (whole == named))


def main():
    args = testing.arguments(__doc__, part=["short", "long", "library", "chart"])
    args.bin_dir, args.work_dir = os.path.abspath(args.bin_dir), os.path.abspath(args.work_dir)
    if args.part == "chart":
        install_programs(args)
    testing.enter_own_network(API_HOST)
    table = Table(args)
    with Scratch() as scratch:
        os.chdir(scratch)
        script("certificates/make-certificates.sh", ".", "member", "m1", "127.0.0.1")
        script("certificates/make-certificates.sh", ".", "client", "other")
        pathlib.Path("index").touch()
        pathlib.Path("ca.cnf").write_text("[ca]\ndefault_ca=a\n[a]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=1\n")
        subprocess.run(["openssl", "ca", "-config", "ca.cnf", "-gencrl", "-cert", "ca.pem", "-keyfile", "ca.key",
                        "-out", "crl.pem"], check=True, capture_output=True)
        if args.part in ("short", "long"):
            for side, second in itertools.product(PORTS, ("name", "auth")) if args.part == "long" else [("client", "name")]:
                own_certificates(table, side, settings_of(side, "ca", second))
            other_certificates(table)
            cluster_file(table)
        elif args.part == "library":
            library(table, registry.environment_of_tree(args))
        else:
            chart(table, args)
    assert not table.wrong, "\n".join([f"{len(table.wrong)} faults in {table.rows} rows:", *table.wrong])
    testing.step(f"{table.rows} rows")


main()
