"""deploy/helm/kvd with Helm on real nodes, whose DNS caches names. `all` runs the cases side by side in one cluster, because
they mostly wait.

life      install, scale, upgrade, roll back, lose a node and the majority, restore twice; with a writer and a verified archive
resize    the defaults, refused changes, a lost volume, a stop, a reinstallation, and one to seven members
manifest  deploy/kubernetes/statefulset.yaml, applied over its earlier version
options   root password, client TLS, cert-manager, the archive and its verification, both restores, a failover
replicas  read replicas
takeover  from a release of a real etcd that has the names, selectors and volumes of Bitnami's chart; with Helm 3

Together they run the commands of docs/helm.md, except those that push the image."""
import base64
import concurrent.futures
import json
import os
import shutil
import subprocess
import sys
import traceback

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from deployment.chart_life import life
from deployment.statefulset import manifest
from lib import conda, node_images, releases, testing
from lib.bootstrap import fetch
from lib.deployment import script
from lib.helm import CHART, Release
from lib.node_cluster import node_cluster
from lib.workloads import Writer, eventually, json_in, set_up

FORMER_CHART = os.path.join(releases.ROOT, "tests", "conformance", "fixtures", "former-chart")


def root_password(release):
    return base64.b64decode(release.secrets()[release.name]["etcd-root-password"]).decode()


def check_defaults(release):
    pod = release.pod(0)
    process = f"/proc/{pod.pid()}"
    pod.node.run(f"stat --format=%u {process}", says="1001")
    pod.node.run(f"touch {process}/root/file", code=1, says="Read-only")
    stranger = ["curl", "--silent", "--insecure", "--max-time", "30", f"https://{pod.address}:2380/members"]
    assert subprocess.run(stranger, capture_output=True, check=False).returncode != 0
    secret = pod.node.path(f"/var/lib/kubelet/pods/{pod.uid}/volumes/kubernetes.io~secret/peer-tls")
    member = ["--cert", secret / "tls.crt", "--key", secret / "tls.key"]
    assert b"kvd-1" in subprocess.run(stranger + member, capture_output=True, check=False).stdout


def lose_volume(release, writer):
    former, former_id = release.pod(1), release.member_id(1)
    release.follow_page("A lost volume")
    release.await_replacement(former)
    release.await_members(3)
    assert release.member_id(1) != former_id
    writer.check("a member has lost its volume, and has joined again")


def refused_changes(release):
    release.refuses("in use", "install", "kvd", CHART)
    release.refuses_upgrade("ETCD_INITIAL_ADVERTISE_PEER_URLS would change", auth={"peer": {"secureTransport": False}})
    release.refuses_upgrade("ETCD_DATA_DIR would change", persistence={"dataDirectory": "other"})
    release.refuses_upgrade("would put the empty cluster other in its place", fullnameOverride="other")
    release.refuses_upgrade("would put the empty cluster kvd in its place", namespaceOverride="default")
    assert "immutable" not in release.helm("get", "manifest", "kvd")
    release.refuses_upgrade("a restore never replaces data", startFromArchive={"enabled": True, "existingClaim": "any"})
    release.step("upgrades that would lose the data are refused")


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


def resize(cluster, helm):
    release = Release(cluster, helm, "resize").restricted()
    release.follow_page("Install")
    release.await_members(3)
    check_defaults(release)
    with Writer(release) as writer:
        writer.check("installed: not as root, with a read-only root, and only members reach the peer port")
        lose_volume(release, writer)
        refused_changes(release)
        stop_and_resize(release, writer)
    release.uninstall()


def password_and_tls(release):
    release.install(minReadySeconds=0)  # no client writes during the rollouts of this case
    release.await_members(3)
    release.follow_page("TLS for clients")
    release.follow_page("A root password")
    release.await_members(3)
    certificates = f"{release.directory}/certs"
    tls = [f"--cacert={certificates}/ca.pem", f"--cert={certificates}/app.pem", f"--key={certificates}/app.key"]
    outside = [f"{release.cluster.mounts['/opt/kvd']}/kvctl", f"--endpoints=https://{release.pod(0).address}:2379",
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
    release.step("a running cluster has got client TLS and a root password; members still join and leave")


def put_and_verify(release, key):
    """Returns the header of the response."""
    header = json_in(release.ctl("put", key, "x", "--write-out=json"))["header"]
    history = ["etcdctl", "history", key, "--from=file:///mnt/backup", "--write-out=json"]
    eventually("the write is in the archive", lambda: "create" in release.pod(0).execute(*history).stdout)
    eventually("the archive has a hash", release.verifies)
    return header


def expect_successor(release, before, key):
    after = put_and_verify(release, key)
    assert after["cluster_id"] == before["cluster_id"], (before, after)
    assert after["revision"] > before["revision"] + 1 and after["raft_term"] > before["raft_term"], (before, after)
    return after


def keep_archive(release):
    """Returns the directory of the archive. The claim "saved" gets a backup file."""
    archive = release.make_claim("kvd-archive")
    release.follow_page("Backups")
    release.await_members(3)
    put_and_verify(release, "key-archived")
    for _ in range(2):
        release.follow_page("Backups", 1)
    release.kubectl("delete", "job", "verify-now")
    release.follow_page("Restore some keys")
    release.ctl("snapshot", "save", "/mnt/backup/saved.db")
    shutil.move(f"{archive}/saved.db", release.make_claim("saved"))
    release.step("the members write an archive, and the job verifies it")
    return archive


def restore_archive(release):
    password, header = root_password(release), put_and_verify(release, "key-before")
    release.restore()
    release.await_members(3)
    assert root_password(release) == password and "key-archived" in release.keys(release.pod(2))
    header = expect_successor(release, header, "key-later")
    assert "restored from the archive" in release.pod(0).log("-c", "restore")
    release.lose_volumes(0)
    release.await_members(3)
    log = release.pod(0).log("-c", "restore")
    assert "the cluster exists" in log and "restored from the archive" not in log, log
    assert "key-later" in release.keys(release.pod(0))
    release.step("restored from the archive; the first member then loses its volume, and is not restored again")
    return header


def lose_majority(release, header):
    release.lose_volumes(1, 2)
    eventually("the quorum is lost", lambda: release.pod(0).execute("kvctl", "failover", "--dry-run").returncode == 0)
    release.follow_page("A lost majority", code=137)
    release.await_members(3)
    assert "key-later" in release.keys(release.pod(2))
    expect_successor(release, header, "key-failover")
    release.step("two volumes are lost; the third pod takes over, and the others join it")


def lose_archive(release, archive):
    release.upgrade(replicaCount=0)
    release.await_no_pods()
    for folder, _, names in os.walk(archive):
        for name in names:
            os.truncate(os.path.join(folder, name), 10)
    assert not release.verifies()
    release.step("the job fails for a damaged archive")
    release.uninstall()


def define_certificates(release):
    """cert-manager's kind, without its schema."""
    release.cluster.ask("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", {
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
    release.step("restored from a backup file, with certificates that the chart has requested from cert-manager")


def options(cluster, helm):
    release = Release(cluster, helm, "options").restricted()
    password_and_tls(release)
    archive = keep_archive(release)
    header = restore_archive(release)
    lose_majority(release, header)
    lose_archive(release, archive)
    restore_file(release)
    release.uninstall()


def replicas(cluster, helm):
    release = Release(cluster, helm, "replicas").restricted()
    release.install(auth={"rbac": {"rootPassword": "pass: $(word) #1"}})
    release.await_members(3)
    assert "user name is empty" in fetch(f"http://{release.pod(0).address}:2379/v3/kv/range", "POST", b'{"key":"eA=="}')[2]
    with Writer(release, "pass: $(word) #1") as writer:
        writer.check("installed with a root password")
        pods = release.pod_ids()
        release.follow_page("Read replicas")
        release.await_members(3, replicas=2)
        writer.check("two replicas have joined")

        crashed = release.pod("replica-0")
        crashed.node.run(f"kill -KILL {crashed.pid()}")
        release.kubectl("delete", "pod", crashed.name)
        release.await_replacement(crashed)
        eventually("the replica is back", lambda: release.pod("replica-0").ready)
        wanted = set(writer.acknowledged)
        assert all(wanted <= release.keys(release.pod(f"replica-{i}")) for i in range(2))
        for count in (1, 0):
            release.upgrade(readReplicas={"replicaCount": count})
            release.await_members(3, replicas=count)
        assert release.pod_ids() == pods
        writer.check("a replica has come back without its data; then both have left, and no voter has restarted")
    release.uninstall()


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
        release.follow_page("Switch the chart")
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


def takeover(cluster, helm):
    refuse_without_volumes(Release(cluster, helm, "none", "shop", "shop-etcd"))
    older = "--set=global.version=8,removeMemberOnContainerTermination=true"
    take_over(Release(cluster, helm, "three", "shop", "shop-etcd"), 3, older)
    take_over(Release(cluster, helm, "one", "shop", "shop-etcd"), 1)


CASES = {case.__name__: case for case in (life, resize, manifest, options, replicas, takeover)}


def passes(name, cluster, helms):
    try:
        CASES[name](cluster, helms[3 if name == "takeover" else 4])
    except Exception:
        testing.step(f"{name} FAILED\n{traceback.format_exc()}")
        return False
    return True


def main():
    args = testing.arguments(__doc__, case=["all", *CASES])
    testing.need_program("curl")
    helms = {major: conda.helm(args.work_dir, major) for major in (3, 4)}
    etcd = [releases.program("3.5", name, build=False) for name in ("etcd", "etcdctl")]
    names = list(CASES) if args.case == "all" else [args.case]
    with node_cluster(args) as cluster, concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        node_images.of_programs(cluster.shared / "bitnami.tar", etcd, ["bitnami/etcd:3.5"])
        set_up(cluster)
        results = {name: pool.submit(passes, name, cluster, helms) for name in names}
        failed = [name for name, result in results.items() if not result.result()]
        assert not failed, failed


if __name__ == "__main__":
    main()
