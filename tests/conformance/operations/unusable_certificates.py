"""The status, the metric of the alert and --check-config name certificate files with which a member could not return from a
restart, and pass those that only the other members trust."""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import pki, testing
from lib.certificate_files import FilesCluster, replace
from lib.certificate_setups import ca, leaf
from lib.certificates import run
from lib.cluster import wait_until

args = testing.arguments(__doc__)


def problems(cluster):
    """The text of the problems about certificates and connections, by code."""
    done = cluster.kvctl("status", "-w", "json", check=False)
    found = {}
    for one in json.loads(done.stdout)["problems"]:
        if one["code"] in ("certificateUnusable", "peerTlsFails", "peerUnreachable"):
            assert done.returncode != 0
            found[one["code"]] = found.get(one["code"], "") + one["message"] + " " + one["advice"]
    return found


def await_problem(cluster, code, text):
    wait_until(f"the status has {code} with {text}", lambda: text in problems(cluster).get(code, ""), 20, 0.2)


def await_health(cluster):
    wait_until("the status is healthy", lambda: cluster.kvctl("status", check=False).returncode == 0, 60, 0.2)


def check_config(member, code, text=""):
    done = run([*member.command(), "--check-config"])
    assert done.returncode == code and text in done.stderr, done.stderr


def bad_renewals():
    with FilesCluster([args.implementation] * 3) as cluster:
        member, root = cluster.follower(), cluster.root
        files = member.for_peers
        await_health(cluster)
        for path, text, mistake in (
                (files.cert, "lacks clientAuth", lambda: files.issue(root, pki.usages(pki.SERVER))),
                (files.cert, "lacks serverAuth", lambda: files.issue(root, pki.usages(pki.CLIENT))),
                (files.cert, "unknown authority", lambda: files.issue(ca())),
                (files.cert, "has expired", lambda: files.issue(root, valid=(-9, -1))),
                (files.cert, "not 127.0.0.1", lambda: files.use(pki.Certificate("far", root, [pki.names("IP:10.0.0.1")]))),
                (files.key, "does not match", lambda: replace(files.cert, leaf(root).pem)),
                (files.ca, "empty", lambda: replace(files.ca, b"")),
                (files.ca, "line of its own", lambda: replace(files.ca, ca().pem.rstrip() + rb"\n" + root.pem)),
                (files.crl, "no such file", files.crl.unlink),
                (member.for_clients.key, "no such file", member.for_clients.key.unlink)):
            before = {one: one.read_bytes() for one in (files.cert, files.key, path)}
            mistake()
            said = problems(cluster).get("certificateUnusable", "")
            assert text in said and str(path) in said and said.startswith(member.name), (text, said)
            check_config(member, 1, text)
            if path == files.key:
                assert f'kvd_problems{{code="certificateUnusable",member="{member.name}"' in member.get("/metrics", 30)
            for one, content in before.items():
                replace(one, content)
            assert "certificateUnusable" not in problems(cluster)
        files.issue(root)
        check_config(member, 0)
        await_health(cluster)
        testing.step("each mistake in a renewal shows at once, and a right renewal is healthy")

        other = ca()
        files.trust(root, other)
        files.issue(other)
        await_problem(cluster, "peerTlsFails", "unknown CA")
        testing.step("so does a new CA that only this member trusts")

        files.trust(root)
        member.stop()
        check_config(member, 1, "The member would start")
        member.start()
        await_problem(cluster, "peerUnreachable", "unknown authority")
        files.issue(root)
        await_health(cluster)
        testing.step("the member starts all the same, and the advice has the TLS error")


def only_the_others_trust_it():
    cluster = FilesCluster([args.implementation] * 3)
    cas = {member: ca() for member in cluster.members}
    for member, own in cas.items():
        others = [one for one in cluster.members if one is not member]
        member.for_peers.issue(own)
        member.for_peers.trust(*(cas[one] for one in others))
        member.extra_args.append("--peer-cert-allowed-cn=" + ",".join(one.name for one in others))
    with cluster:
        member = cluster.members[0]
        await_health(cluster)
        member.for_peers.issue(cas[member])
        assert not problems(cluster)
        check_config(member, 0)
        testing.step("a member need not trust its own CA, or allow its own name")

        member.for_peers.issue(cas[member], subject="misspelt")
        await_problem(cluster, "peerTlsFails", f"{member.name} cannot open a new TLS connection")
        check_config(member, 1)
        testing.step("there, the other members show a wrong certificate")


def alone():
    cluster = FilesCluster([args.implementation])
    member = cluster.members[0]
    member.for_peers.issue(cluster.root, pki.usages(pki.SERVER))
    check_config(member, 0, "lacks clientAuth")
    with cluster:
        await_health(cluster)
    testing.step("the only member of a cluster needs no working peer certificate")


bad_renewals()
only_the_others_trust_it()
alone()
