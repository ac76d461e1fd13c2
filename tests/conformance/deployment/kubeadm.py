"""kvd with a real kubeadm. All cases but the first run on real nodes, with a Deployment that grows after each step.

  new       kubeadm writes certificates and manifests for the files of deploy/kubeadm. Their commands run as processes
  takeover  one node moves from etcd 3.6 to kvd, and back
  migrate   three nodes move from etcd 3.6 to kvd, and back
  recover   three nodes run `kubeadm upgrade`, and go through the recipes of docs/recovery-kubeadm.md. They reboot before each
  upgrade   one node moves from etcd 3.5 to kvd. `kubeadm upgrade` then goes to the next release
"""
import contextlib
import os
import re
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, releases, testing
from lib.bootstrap import Process, Scratch
from lib.certificates import run
from lib.cluster import wait_until
from lib.deployment import DEPLOY, HOSTS, static_list, systemd_members
from lib.node_cluster import UNCHECKED, VERSION, node_cluster, programs_of
from lib.stacked import KUBECTL, MANIFEST, Stacked

OLD = "1.33.4"


def succeed(*command):
    done = run(command, timeout=120)
    assert done.returncode == 0, (command, done.stderr)
    return done.stdout


def manifest(root, name):
    with open(f"{root}/etc/kubernetes/manifests/{name}.yaml", encoding="utf-8") as file:
        return file.read()


def start_pod(root, name, program):
    flags = re.findall(r"^    - (--.+)$", manifest(root, name), re.MULTILINE)
    return Process(root, name, [program, *(flag.replace("=/", f"={root}/") for flag in flags)])


def control_plane(layout, programs, bin_dir):
    with Scratch() as root, contextlib.ExitStack() as stack:
        shutil.copy(f"{DEPLOY}/kubeadm/{layout}.yaml", f"{root}/config.yaml")
        succeed(f"{programs}/kubeadm", "config", "validate", f"--config={root}/config.yaml")
        for phase in ("certs all", "kubeconfig super-admin", "etcd local", "control-plane apiserver"):
            succeed(f"{programs}/kubeadm", "init", "phase", *phase.split(), f"--rootfs={root}", "--config=/config.yaml")
        if layout == "stacked":
            assert "image: registry.example.com/kvd/etcd:3.7.4-kvd." in manifest(root, "etcd")
            stack.enter_context(start_pod(root, "etcd", f"{bin_dir}/kvd"))
        else:
            stack.enter_context(systemd_members(bin_dir, root, 3, static_list(3)))
        server = stack.enter_context(start_pod(root, "kube-apiserver", f"{programs}/kube-apiserver"))
        kubectl = [f"{programs}/kubectl", f"--kubeconfig={root}/etc/kubernetes/super-admin.conf", f"--cache-dir={root}/cache"]

        def ready():
            assert server.process.poll() is None, server.log()
            return run([*kubectl, "get", "--raw", "/readyz"]).stdout == "ok"

        wait_until("the API server is ready", ready, 180, 0.5)
        succeed(*kubectl, "create", "configmap", "color", "--from-literal=is=green")
        assert succeed(*kubectl, "get", "configmap", "color", "--output=jsonpath={.data.is}") == "green"
    testing.step(f"{layout}: the API server keeps its objects in kvd")


def lose_node(scene):
    scene.cluster.nodes["m3"].stop()
    scene.reboot(*scene.running())
    scene.first.until(f"{scene.shell}kvctl endpoint health && {KUBECTL} get nodes")
    scene.first.run(scene.shell + scene.recovery.take_block("kvctl member remove"))
    scene.join(3)
    scene.check("a new machine has replaced a lost node")


def join_again(scene, node):
    fill = {"m2": node.name, "10.0.0.2": node.address}
    command = node.start(scene.shell + scene.recovery.take_block("kvctl --endpoints", fill))
    shown = command.wait_for(lambda output: re.search(r'ETCD_INITIAL_CLUSTER="(.+)"', output))
    scene.start_member(node, initial_cluster=shown[1])
    assert "docs/recovery-kubeadm.md" in command.finish(says="has caught up and votes")
    node.run(scene.recovery.take_block("pkill -x"))


def lose_data(scene):
    """After the upgrade, its manifest lists no other member."""
    node = scene.running()[-1]
    node.run("mv /var/lib/etcd/member /root/lost")
    scene.reboot(*scene.running())
    scene.first.until(f"{scene.shell}kvctl endpoint health")
    node.until("grep -r docs/recovery-kubeadm.md /var/log/pods/*etcd*")
    scene.stop_member(node)
    join_again(scene, node)
    scene.check("a member has lost its data, and has joined again")


def lose_quorum(scene):
    first, second, third = scene.running()
    second.stop()
    third.stop()
    scene.reboot(first)
    first.until(f"{scene.shell}kvctl failover --dry-run")
    first.run(f"{scene.shell}{scene.recovery.take_block('kvctl failover')} <<< yes", says="m1 serves")
    scene.check("two nodes are lost, and the third has failed over")
    first.run(scene.recovery.take("kubectl delete node"))
    second.power_on()
    scene.join(3)
    second.until("grep -r 'has failed over' /var/log/pods/*etcd*")
    scene.stop_member(second)
    join_again(scene, second)
    scene.check("one of them is replaced, and the other has come back")


def restore(scene):
    first, *others = scene.running()
    first.run(scene.shell + scene.recovery.take_block("kvctl snapshot save"))
    first.run("kubectl delete deployment web; kubectl delete configmap step-2; kubectl create configmap step-0")
    for node in others:
        node.stop()
    scene.reboot(first)
    first.until(f"{scene.shell}kvctl failover --dry-run")  # its member runs without a quorum
    scene.stop_member(first)
    for node in others:
        node.power_on()
        node.until("pgrep -x etcd")
        scene.stop_member(node)
    first.run(scene.shell + scene.recovery.take_block("kvutl recover"))
    scene.start_member(first)
    first.until(f"{scene.shell}kvctl endpoint health")
    for node in others:
        join_again(scene, node)
    scene.check("a backup has brought the deleted Deployment back")


def migrate(scene):
    scene.name_image()
    scene.migrate("kvd")
    scene.migrate("etcd")


def upgrade_first(scene):
    unchecked = f"{UNCHECKED},CoreDNSUnsupportedPlugins,CoreDNSMigration"  # this cluster has no CoreDNS
    scene.first.run(f"/opt/next/kubeadm upgrade apply v{VERSION} --yes {unchecked}", says='Component "etcd" upgraded successfully')


def recover(scene):
    upgrade_first(scene)
    for node in scene.running()[1:]:
        node.run(f"/opt/next/kubeadm upgrade node --skip-phases=addon {UNCHECKED}")
    scene.cluster.use_release(scene.cluster.mounts["/opt/next"])
    scene.check(f"kubeadm has upgraded all nodes to {VERSION}")
    for step in (lose_data, lose_node, lose_quorum, restore):
        step(scene)
    scene.recovery.finish()


def open_page(scene):
    export = guide.Page("monitoring.md").block("cd /etc/kubernetes").strip()
    scene.first.run(f"{export} -passout pass:\ncurl -fsSL --cacert ca.crt --cert-type P12 --cert /root/kvd-client.p12 "
                    "https://127.0.0.1:2379/ui", says="<html")
    testing.step("the certificate of docs/monitoring.md opens the page")


def takeover(scene):
    scene.take_over()
    open_page(scene)
    scene.stop_member(scene.first)
    scene.first.run(guide.Page("migrating.md").take_block("DATA="))
    scene.start_member(scene.first, "etcd")
    scene.check("etcd runs on the exported data", "etcd")


def upgrade(scene):
    scene.take_over()
    node = scene.first
    renewed = [node.path(path) for path in (MANIFEST, "/etc/kubernetes/pki/etcd/peer.crt")]
    before = [file.read_text() for file in renewed]
    upgrade_first(scene)
    assert all(file.read_text() != text for file, text in zip(renewed, before, strict=True))
    node.until(f"{KUBECTL} get --raw /version", says=f"v{VERSION}")
    node.until(f"{KUBECTL} -n kube-system get configmap kubeadm-config --output=yaml", says=scene.images["kvd"].split(":")[-1])
    scene.check(f"kubeadm has upgraded to {VERSION}; it has kept kvd, and restarted it with new flags and certificates")

    # As kubeadm does if the member does not come back.
    scene.stop_member(node)
    node.run("rm -r /var/lib/etcd/member; cp -r /etc/kubernetes/tmp/kubeadm-backup-etcd-*/etcd/member /var/lib/etcd")
    scene.start_member(node)
    node.until(f"{scene.shell}kvctl get /registry/configmaps/default/step-3 --keys-only", says="step-3")
    testing.step("a member starts from kubeadm's copy of its data")


def main():
    cases = {"takeover": (takeover, 1, VERSION, "3.6"), "migrate": (migrate, 3, VERSION, "3.6"),
             "upgrade": (upgrade, 1, OLD, "3.5"), "recover": (recover, 3, OLD, None)}
    args = testing.arguments(__doc__, case=["new", *cases])
    programs = programs_of(args.work_dir)
    if args.case == "new":
        testing.enter_own_network(*HOSTS.values(), "10.0.0.10")
        for layout in ("stacked", "external"):
            control_plane(layout, programs, os.path.abspath(args.bin_dir))
        return
    case, count, version, release = cases[args.case]
    etcd = release and releases.program(release, "etcd")
    with node_cluster(args, version) as cluster:
        if version == OLD:
            cluster.add_release(VERSION, programs)
            cluster.mounts["/opt/next"] = programs
        case(Stacked(cluster, count, version, etcd))


if __name__ == "__main__":
    main()
