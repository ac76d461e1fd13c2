"""Certificates that expire: the warnings, the metric, the alerts, the renewal of those of --auto-tls, and the rotation of a CA
as docs/tls.md describes it."""
import json
import os
import pathlib
import ssl
import subprocess
import sys
import time
import urllib.request

from cryptography.hazmat.primitives import serialization

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import metrics, pki, releases, testing
from lib.bootstrap import Scratch
from lib.certificate_files import replace
from lib.certificate_setups import ca, leaf
from lib.certificates import TlsCluster
from lib.cluster import wait_until

METRIC = "kvd_tls_certificate_expiry_timestamp_seconds"
QUICK = ["--heartbeat-interval=10", "--election-timeout=100"]


def days_left(member):
    """(port, use, subject) -> days, rounded"""
    samples = metrics.parse(member.get("/metrics", timeout=30))[METRIC].samples
    return {tuple(dict(labels)[key] for key in ("port", "use", "subject")): round((value - time.time()) / pki.DAY)
            for (_, labels), value in samples.items()}


def problems(member):
    with urllib.request.urlopen(member.client_url + "/v3/kvd/problems", b"{}", 30, context=member.cluster.context) as response:
        return response.read().decode()


def logged(member, text):
    lines = [json.loads(line) for line in member.log().splitlines(keepends=True) if text in line and line.endswith("\n")]
    return sorted((line["msg"], line.get("subject")) for line in lines)


def own_certificates(args):
    cluster = TlsCluster([args.implementation], ["--auto-tls", "--peer-auto-tls", "--self-signed-cert-validity=2", *QUICK])
    member = cluster.members[0]
    client, peer = (pathlib.Path(member.data_dir, "fixtures", side) for side in ("client", "peer"))
    renewed = {(port, "own", "O=etcd"): 730 for port in ("client", "peer")}

    def age(directory, days):
        key = serialization.load_pem_private_key((directory / "key.pem").read_bytes(), None)
        replace(directory / "cert.pem", leaf(None, key=key, valid=(-365, days)).pem)

    with cluster:
        assert days_left(member) == renewed
        member.stop()
        key = (client / "key.pem").read_bytes()
        age(client, -1)
        (peer / "key.pem").unlink()
        member.start()
        member.wait_healthy()
        assert days_left(member) == renewed and (client / "key.pem").read_bytes() == key
        assert not logged(member, '"a certificate')
        testing.step("an expired certificate is renewed at the start, and a pair without its key is made again")

        (peer / "cert.pem.tmp").mkdir()  # the renewal cannot write
        age(peer, 29)
        age(client, 29)
        wait_until("the failure is logged", lambda: logged(member, "cannot renew") and logged(member, "expires within"), 60)
        wait_until("the other one is renewed",
                   lambda: days_left(member) == {("client", "own", "O=etcd"): 730, ("peer", "own", "CN=leaf"): 29}, 60)
        served = ssl.get_server_certificate(("127.0.0.1", member.client_port))
        assert served.split() == (client / "cert.pem").read_text().split()
        member.stop()
        (peer / "cert.pem.tmp").rmdir()
        member.start()
        member.wait_healthy()
        assert days_left(member) == renewed
    testing.step("a running member renews its certificate, or says why it cannot")


def rotation(args, directory):
    cert, key, trusted, client = (directory / name for name in ("cert.pem", "key.pem", "ca.pem", "client.pem"))
    cluster = TlsCluster([args.implementation], ["--cert-file", cert, "--key-file", key, "--trusted-ca-file", trusted,
                                                 "--peer-auto-tls", *QUICK])
    member = cluster.members[0]

    def issue(issuer, days):
        own = leaf(issuer, valid=(-1, days))
        replace(key, own.key_pem())
        replace(cert, own.pem)

    def admits(issuer):
        one = leaf(issuer)
        replace(client, one.pem + one.key_pem())
        cluster.context.load_cert_chain(client)
        return member.healthy()

    def of_clients():
        return {name[1:]: days for name, days in days_left(member).items() if name[0] == "client"}

    old, new = (ca(subject="ca", serial=1, valid=(-1, days)) for days in (20, 900))
    others = [ca(subject="gone", valid=(-9, -1)), ca(subject="early", valid=(1, 99)), ca(subject="fine", valid=(-1, 31))]
    others.append(ca(subject="fine", key=others[-1].key, valid=(-9, -1)))  # renewed since
    issue(old, 10)
    replace(trusted, pki.bundle([old, *others]))
    one = leaf(old)
    replace(client, one.pem + one.key_pem())
    cluster.context.load_cert_chain(client)
    with cluster:
        expected = [("a certificate expires within 30 days", "CN=ca"), ("a certificate expires within 30 days", "CN=leaf"),
                    ("a certificate has expired", "CN=gone"), ("a certificate is not valid yet", "CN=early")]
        wait_until("the warnings", lambda: logged(member, '"a certificate') == expected, 20)
        assert of_clients() == {("own", "CN=leaf"): 10, ("trusted", "CN=ca"): 20, ("trusted", "CN=gone"): -1,
                                ("trusted", "CN=early"): 99, ("trusted", "CN=fine"): 31}
        assert str(cert) in problems(member) and str(trusted) in problems(member)
        assert not admits(new)
        replace(trusted, pki.bundle([old, new]))
        assert admits(old) and admits(new)
        issue(new, 90)
        assert of_clients() == {("own", "CN=leaf"): 90, ("trusted", "CN=ca"): 20}
        replace(trusted, new.pem)
        assert not admits(old) and admits(new)
        assert "certificate" not in problems(member)
        assert of_clients() == {("own", "CN=leaf"): 90, ("trusted", "CN=ca"): 900}
    testing.step("warnings and the metric follow the rotation of a CA")


def alerts(directory):
    soon, now = "KvdCertificateExpiresSoon", "KvdCertificateExpires"
    tests = [{"interval": "1m",
              "input_series": [{"series": f'{METRIC}{{job="kvd",use="{use}"}}', "values": f"{days * pki.DAY}+0x20"}],
              "promql_expr_test": [{"expr": 'group by (alertname) (ALERTS{alertstate="firing",alertname!="KvdNoMembers"})',
                                    "eval_time": "20m",
                                    "exp_samples": [{"labels": f'{{alertname="{name}"}}', "value": 1} for name in firing]}]}
             for use, days, firing in (("own", 31, []), ("own", 29, [soon]), ("own", 2, [soon, now]), ("trusted", 0, [soon]))]
    rules = os.path.join(releases.ROOT, "deploy", "monitoring", "kvd-alerts.yml")
    (directory / "alerts.json").write_text(json.dumps({"rule_files": [rules], "evaluation_interval": "10m", "tests": tests}))
    subprocess.run(["promtool", "test", "rules", directory / "alerts.json"], check=True, timeout=120)
    testing.step("the alerts")


def main():
    args = testing.arguments(__doc__)
    testing.need_program("promtool")
    own_certificates(args)
    with Scratch() as directory:
        rotation(args, pathlib.Path(directory))
        alerts(pathlib.Path(directory))


if __name__ == "__main__":
    main()
