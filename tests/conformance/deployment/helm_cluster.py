"""deploy/helm/kvd with Helm, a real API server and its controllers. lib/kubelet.py runs the pods.

life      install, scale, upgrade, roll back, lose a volume, stop, reinstall; a client writes all the time
options   root password, client TLS, cert-manager, the archive and its verification, both restores, a failover
replicas  read replicas
takeover  from a release of a real etcd that has the names, selectors and volumes of Bitnami's chart; with Helm 3

Together they run the commands of docs/helm.md, except those that push the image."""
import base64
import json
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, releases, testing
from lib.bootstrap import fetch
from lib.deployment import script
from lib.helm import CHART, Release
from lib.workloads import Writer, kubernetes_node

FORMER_CHART = os.path.join(releases.ROOT, "tests", "conformance", "fixtures", "former-chart")


def restricted(release):
    """The API server then refuses pods that are not locked down."""
    release.kubectl("label", "namespace", release.namespace, "pod-security.kubernetes.io/enforce=restricted")
    return release


def pod_ids(release):
    return [pod.uid for pod in release.ready()[:3]]


def root_password(release):
    return base64.b64decode(release.secrets()[release.name]["etcd-root-password"]).decode()


def check_defaults(release):
    pod = release.pod(0)
    assert os.stat(f"/proc/{pod.process.pid}").st_uid == 1001
    assert os.statvfs(f"/proc/{pod.process.pid}/root").f_flag & os.ST_RDONLY
    stranger = ["curl", "--silent", "--insecure", "--max-time", "30", f"https://{pod.address}:2380/members"]
    assert subprocess.run(stranger, capture_output=True, check=False).returncode != 0
    member = ["--cert", f"{pod.volumes['peer-tls']}/tls.crt", "--key", f"{pod.volumes['peer-tls']}/tls.key"]
    assert b"kvd-1" in subprocess.run(stranger + member, capture_output=True, check=False).stdout


def scale_and_upgrade(release, writer):
    pods, secrets = pod_ids(release), release.secrets()
    for block, count in enumerate((5, 3)):
        release.follow_page("Scale", block)
        release.await_members(count)
        writer.check(f"scaled to {count}")
    assert pod_ids(release) == pods, "scaling has restarted a pod"

    ids = [release.member_id(i) for i in range(3)]
    for block, step in enumerate(("upgraded", "rolled back")):
        release.follow_page("Upgrade", block)
        release.await_members(3)
        assert not set(pod_ids(release)) & set(pods)
        pods = pod_ids(release)
        writer.check(step)
    assert [release.member_id(i) for i in range(3)] == ids and release.secrets() == secrets

    release.follow_page("A lost volume")
    release.node.wait_until("the pod is replaced", lambda: pods[1] not in release.node.pods)
    release.await_members(3)
    assert release.member_id(1) != ids[1]
    writer.check("a member has lost its volume, and has joined again")


def refused_changes(release):
    release.refuses("in use", "install", "kvd", CHART)
    release.refuses_upgrade("ETCD_INITIAL_ADVERTISE_PEER_URLS would change", auth={"peer": {"secureTransport": False}})
    release.refuses_upgrade("ETCD_DATA_DIR would change", persistence={"dataDirectory": "other"})
    release.refuses_upgrade("would put the empty cluster other in its place", fullnameOverride="other")
    release.refuses_upgrade("would put the empty cluster kvd in its place", namespaceOverride="default")
    assert "immutable" not in release.helm("get", "manifest", "kvd")
    release.refuses_upgrade("a restore never replaces data", startFromArchive={"enabled": True, "existingClaim": "any"})
    testing.step("upgrades that would lose the data are refused")


def stop_and_resize(release, writer):
    release.upgrade(replicaCount=0)
    release.await_no_pods()
    release.refuses_upgrade("Start it with 3 first", replicaCount=1, founderCount=3)
    release.uninstall()
    release.install()
    release.await_members(3)
    writer.check("stopped, uninstalled, and installed over the old volumes")

    release.upgrade(replicaCount=1, logLevel="warn")
    release.await_members(1)
    writer.check("scaled to one, and restarted by the same upgrade")

    release.refuses_upgrade("founderCount=3 first", replicaCount=3)
    release.follow_page("Scale", 2)
    release.await_members(3)
    writer.check("a single member has got two others")

    for count in (7, 3):
        release.upgrade(replicaCount=count)
        release.await_members(count)
        writer.check(f"scaled to {count} in one step")


def life(node, helm):
    release = restricted(Release(node, helm, "life"))
    release.follow_page("Install")
    release.await_members(3)
    check_defaults(release)
    with Writer(release) as writer:
        writer.check("installed: not as root, with a read-only root, and only members reach the peer port")
        scale_and_upgrade(release, writer)
        refused_changes(release)
        stop_and_resize(release, writer)


def make_claim(release, name):
    """Returns the directory of its volume."""
    claim = release.node.cluster.ask("POST", f"/api/v1/namespaces/{release.namespace}/persistentvolumeclaims", {
        "metadata": {"name": name}, "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}})
    return release.node.volume(claim["metadata"]["uid"])


def verify_succeeds(release):
    name = f"verify-{os.urandom(4).hex()}"
    release.kubectl("create", "job", name, "--from=cronjob/kvd-verify")
    result = release.node.wait_until("the job ends", lambda: release.kubectl(
        "get", "job", name, "--output=jsonpath={.status.conditions[*].type}"))
    release.kubectl("delete", "job", name)
    return "Fail" not in result


def password_and_tls(release):
    release.follow_page("Install")
    release.follow_page("TLS for clients")
    release.follow_page("A root password")
    release.await_members(3)
    certificates = f"{release.directory}/certs"
    tls = [f"--cacert={certificates}/ca.pem", f"--cert={certificates}/app.pem", f"--key={certificates}/app.key"]
    outside = [release.node.programs_of("kvd")["kvctl"], f"--endpoints=https://{release.pod(0).address}:2379",
               "--insecure-skip-tls-verify", "put", "key-outside", "x"]
    login = [f"--user=root:{root_password(release)}", "--command-timeout=60s"]
    assert release.run(*outside, *tls, *login).returncode == 0
    assert "permission denied" in release.run(*outside, *tls, "--command-timeout=60s").stdout
    assert release.run(*outside, login[0], "--command-timeout=1s").returncode != 0
    release.refuses_upgrade("differs from the password in the Secret", auth={"rbac": {"rootPassword": "another"}})
    release.refuses("without which no member can leave", "upgrade", "kvd", CHART, "--reset-values")
    for count in (4, 3):
        release.upgrade(replicaCount=count)
        release.await_members(count)
    testing.step("a running cluster has got client TLS and a root password; members still join and leave")


def put_and_verify(release, key):
    """Returns the header of the response."""
    header = json.loads(release.ctl("put", key, "x", "--write-out=json").splitlines()[-1])["header"]
    history = ["etcdctl", "history", key, "--from=file:///mnt/backup", "--write-out=json"]
    release.node.wait_until("the write is in the archive", lambda: "create" in release.pod(0).container.execute(history, 60)[1])
    release.node.wait_until("the archive has a hash", lambda: verify_succeeds(release))
    return header


def expect_successor(release, before, key):
    after = put_and_verify(release, key)
    assert after["cluster_id"] == before["cluster_id"], (before, after)
    assert after["revision"] > before["revision"] + 1 and after["raft_term"] > before["raft_term"], (before, after)
    return after


def keep_archive(release):
    """Returns the directory of the archive. The claim "saved" gets a backup file."""
    archive = make_claim(release, "kvd-archive")
    release.follow_page("Backups")
    release.await_members(3)
    put_and_verify(release, "key-archived")
    release.follow_page("Backups", 1)
    release.kubectl("delete", "job", "verify-now")
    release.ctl("snapshot", "save", "/mnt/backup/saved.db")
    shutil.move(f"{archive}/saved.db", make_claim(release, "saved"))
    testing.step("the members write an archive, and the job verifies it")
    return archive


def restore_archive(release):
    password, header = root_password(release), put_and_verify(release, "key-before")
    release.follow_page("Restore")
    release.await_members(3)
    assert root_password(release) == password and "key-archived" in release.keys(release.pod(2))
    header = expect_successor(release, header, "key-later")
    former = release.pod(0)
    release.kubectl("delete", "pvc/data-kvd-0", "pod/kvd-0", "--wait=false")
    release.node.wait_until("the pod is replaced", lambda: former.uid not in release.node.pods)
    release.await_members(3)
    assert "the cluster exists" in release.pod(0).log() and release.pod(0).log().count("restored from the archive") == 1
    assert "key-later" in release.keys(release.pod(0))
    testing.step("restored from the archive; the first member then loses its volume, and is not restored again")

    release.follow_page("Restore")
    release.await_members(3)
    assert "key-later" in release.keys(release.pod(2))
    header = expect_successor(release, header, "key-second")
    testing.step("a second restore has the writes since the first one, and the archive verifies")
    return header


def lose_majority(release, header):
    lost = {release.pod(number).uid for number in (1, 2)}
    release.kubectl("delete", "pvc/data-kvd-1", "pvc/data-kvd-2", "pod/kvd-1", "pod/kvd-2", "--wait=false")
    release.node.wait_until("the pods are replaced", lambda: lost.isdisjoint(release.node.pods) and
                            {"kvd-1", "kvd-2"} <= release.pods().keys())
    release.node.wait_until("the quorum is lost", lambda: release.pod(0).container.execute(
        ["kvctl", "failover", "--dry-run"], 60)[0])
    release.follow_page("A lost majority")  # on this node, the command outlives its container
    release.await_members(3)
    assert "key-second" in release.keys(release.pod(2))
    expect_successor(release, header, "key-failover")
    testing.step("two volumes are lost; the third pod takes over, and the others join it")


def lose_archive(release, archive):
    release.upgrade(replicaCount=0)
    release.await_no_pods()
    for folder, _, names in os.walk(archive):
        for name in names:
            os.truncate(os.path.join(folder, name), 10)
    assert not verify_succeeds(release)
    testing.step("the job fails for a damaged archive")
    release.uninstall()


def define_certificates(release):
    """cert-manager's kind, without its schema."""
    release.node.cluster.ask("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
        "metadata": {"name": "certificates.cert-manager.io"},
        "spec": {"group": "cert-manager.io", "scope": "Namespaced", "names": {"kind": "Certificate", "plural": "certificates"},
                 "versions": [{"name": "v1", "served": True, "storage": True, "schema": {
                     "openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}}]}})
    release.kubectl("wait", "--for=condition=Established", "crd/certificates.cert-manager.io")


def issue(release, spec):
    """What cert-manager does with a Certificate."""
    pki = f"{release.directory}/issued"
    script("certificates/make-certificates.sh", pki, "member", spec["secretName"], *spec["dnsNames"])
    files = {"tls.crt": f"{spec['secretName']}.pem", "tls.key": f"{spec['secretName']}.key", "ca.crt": "ca.pem"}
    release.kubectl("create", "secret", "generic", spec["secretName"],
                    *(f"--from-file={key}={pki}/{name}" for key, name in files.items()))


def restore_file(release):
    """With certificates of cert-manager on both ports."""
    define_certificates(release)
    managed = {"secureTransport": True, "certManager": {"enabled": True, "issuerRef": {"name": "internal"}}}
    values = {"startFromSnapshot": {"enabled": True, "existingClaim": "saved", "snapshotFilename": "saved.db"},
              "auth": {"rbac": {"create": True}, "client": managed, "peer": managed}}
    release.refuses("The claim data-kvd-0 exists", "install", "kvd", CHART, "--values", release.values_file(values))
    release.kubectl("delete", "pvc", "--selector=app.kubernetes.io/instance=kvd")
    release.install(**values)
    for certificate in json.loads(release.kubectl("get", "certificates", "--output=json"))["items"]:
        issue(release, certificate["spec"])
    release.await_members(3)
    assert release.keys(release.pod(1)) == {"key-outside", "key-archived"}
    verifying = ["--cacert=/etc/kvd/client-tls/ca.crt", "endpoint", "health", "--cluster"]
    assert release.ctl(*verifying).count("is healthy") == 3
    testing.step("restored from a backup file, with certificates that the chart has requested from cert-manager")


def options(node, helm):
    release = restricted(Release(node, helm, "options"))
    password_and_tls(release)
    archive = keep_archive(release)
    header = restore_archive(release)
    lose_majority(release, header)
    lose_archive(release, archive)
    restore_file(release)


def replicas(node, helm):
    release = restricted(Release(node, helm, "replicas"))
    release.install(auth={"rbac": {"rootPassword": "pass: $(word) #1"}})
    release.await_members(3)
    assert "user name is empty" in fetch(f"http://{release.pod(0).address}:2379/v3/kv/range", "POST", b'{"key":"eA=="}')[2]
    with Writer(release, "pass: $(word) #1") as writer:
        writer.check("installed with a root password")
        pods = pod_ids(release)
        release.follow_page("Read replicas")
        release.await_members(3, replicas=2)
        writer.check("two replicas have joined")

        crashed = release.pod("replica-0")
        crashed.kill()
        release.kubectl("delete", "pod", crashed.name)
        node.wait_until("the replica is back", lambda: release.pods().get(crashed.name, crashed) is not crashed and
                        release.pod("replica-0").ready)
        wanted = set(writer.acknowledged)
        assert all(wanted <= release.keys(release.pod(f"replica-{i}")) for i in range(2))
        for count in (1, 0):
            release.upgrade(readReplicas={"replicaCount": count})
            release.await_members(3, replicas=count)
        assert pod_ids(release) == pods
        writer.check("a replica has come back without its data; then both have left, and no voter has restarted")


def take_over(release, count, *former_values):
    release.helm("install", "shop", FORMER_CHART, f"--set=replicaCount={count}", *former_values)
    release.await_members(count)
    for words in (["user", "add", f"root:{root_password(release)}"], ["auth", "enable"]):
        release.ctl(*words)
    with Writer(release, root_password(release)) as writer:
        writer.check(f"{count} of etcd run")
        secrets, ids = release.secrets(), [release.member_id(i) for i in range(count)]
        upgrade = ["upgrade", "shop", CHART, f"--set=replicaCount={count}"]
        preset = f"--values={CHART}/bitnami-values.yaml"
        release.refuses("pass bitnami-values.yaml", *upgrade)
        release.refuses("pass bitnami-values.yaml", *upgrade, "--set=nameOverride=etcd")
        release.refuses("replicaCount: ", *upgrade, preset, "--set=replicaCount=5")
        if former_values:
            release.refuses("removeMemberOnContainerTermination=false first", *upgrade, preset)
            release.helm("upgrade", "shop", FORMER_CHART, "--reuse-values", "--set=removeMemberOnContainerTermination=false")
            release.await_members(count)
        release.follow_page("Take over")
        release.await_members(count)
        assert all("took over the data of etcd" in pod.log() for pod in release.ready())
        assert release.secrets() == secrets and [release.member_id(i) for i in range(count)] == ids
        writer.check("kvd has taken over: the same members, password and token key")
        if count > 1:
            for size in (count + 1, count):
                release.upgrade(replicaCount=size)
                release.await_members(size)
            writer.check("a member joins and leaves")
    release.uninstall()


def refuse_without_volumes(release):
    release.helm("install", "shop", FORMER_CHART, "--set=replicaCount=0,withoutVolumes=true")
    release.refuses("has no volumes", "upgrade", "shop", CHART, f"--values={CHART}/bitnami-values.yaml",
                    "--set=persistence.enabled=false")


def takeover(node, helm):
    refuse_without_volumes(Release(node, helm, "none", "shop", "shop-etcd"))
    older = "--set=global.version=8,removeMemberOnContainerTermination=true"
    take_over(Release(node, helm, "three", "shop", "shop-etcd"), 3, older)
    take_over(Release(node, helm, "one", "shop", "shop-etcd"), 1)


def main():
    cases = {case.__name__: case for case in (life, options, replicas, takeover)}
    args = testing.arguments(__doc__, case=cases)
    testing.need_program("curl")
    helm = conda.helm(args.work_dir, 3 if args.case == "takeover" else 4)
    images = {}
    if args.case == "takeover":
        images["bitnami/etcd"] = {name: releases.program("3.5", name, build=False) for name in ("etcd", "etcdctl")}
    with kubernetes_node(args, images) as node:
        cases[args.case](node, helm)


if __name__ == "__main__":
    main()
