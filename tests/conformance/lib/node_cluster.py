"""A Kubernetes cluster that kubeadm sets up on lib/nodes.py, behind deploy/haproxy. The network has no way out.

The test is at 10.0.0.254, and reaches pods and Services. All files are in memory, about 1.5 GB for each node."""
import contextlib
import http.client
import json
import os
import pathlib
import re
import shutil
import ssl
import subprocess

import yaml

from lib import conda, node_images, nodes, testing
from lib.bootstrap import Process, Scratch
from lib.deployment import DEPLOY
from lib.machine import ip

VERSION = "1.34.3"
CONTROL_PLANE = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
# That check reads the kernel's configuration, which a node does not have.
UNCHECKED = "--ignore-preflight-errors=SystemVerification"
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "cgroupDriver": "cgroupfs",
    # No lower OOM score and no higher rlimit than the test has.
    "oomScoreAdj": 0, "maxOpenFiles": 20000,
    "makeIPTablesUtilChains": False, "failSwapOn": False, "localStorageCapacityIsolation": False,
    "imageGCHighThresholdPercent": 100, "evictionHard": {"nodefs.available": "0%", "imagefs.available": "0%"},
    # Each outage ends the controllers. The default delay of their restart would grow to five minutes.
    "featureGates": {"KubeletCrashLoopBackOffMax": True}, "crashLoopBackOff": {"maxContainerRestartPeriod": "10s"},
}


def programs_of(work_dir, version=VERSION):
    return conda.install(work_dir, f"kubernetes={version}", "coredns=1.8.4")


class NodeCluster:
    def __init__(self, directory, bin_dir, runtime, programs):
        self.directory, self.runtime, self.programs = directory, runtime, programs
        self.mounts = {"/opt/kvd": bin_dir, "/opt/runtime": runtime, "/opt/kube": programs}
        self.shared = pathlib.Path(directory, "shared")
        (self.shared / "control-plane").mkdir(parents=True)
        self.kubeconfig = f"{directory}/admin.conf"
        self.nodes = {}  # by name
        self.tls = None
        node_images.of_kvd(self.shared / "kvd.tar", bin_dir)

    def add_release(self, version, programs, etcd=None):
        """Makes the images that this kubeadm asks for. `etcd`: the program for its image of etcd."""
        listed = subprocess.check_output([f"{programs}/kubeadm", "config", "images", "list", f"--kubernetes-version=v{version}"],
                                         text=True).split()
        tags = {re.search(r"([\w-]+):", tag)[1]: tag for tag in listed}
        busybox = [f"{self.runtime}/bin/busybox"]
        node_images.of_programs(self.shared / "shell.tar", busybox, [node_images.SHELL], Entrypoint=["busybox", "sleep", "inf"])
        # Before an upgrade, kubeadm expects a job with the pause image to end.
        node_images.of_programs(self.shared / f"pause-{version}.tar", busybox, [tags["pause"], tags["kube-proxy"]],
                                Entrypoint=["busybox", "true"])
        names = (*CONTROL_PLANE, "coredns")
        node_images.of_programs(self.shared / f"control-plane/{version}.tar", [f"{programs}/{name}" for name in names],
                                [tags[name] for name in names], Entrypoint=["coredns"])
        if etcd:
            node_images.of_programs(self.shared / "control-plane/etcd.tar", [etcd], [tags["etcd"]])

    def use_release(self, programs):
        """New machines get this kubeadm and kubelet."""
        self.mounts["/opt/kube"] = programs

    def boot(self, number, control_plane=True):
        """A new machine, with the images."""
        node = nodes.Node(self.directory, number, self.shared, self.mounts)
        self.nodes[node.name] = node
        node.power_on()
        node.run(f"cd /mnt/shared; for image in *.tar {'*/*.tar' * control_plane}; do ctr -n k8s.io images import $image; done")
        return node

    def init(self, version=VERSION, etcd=None):
        """Sets up m1 with deploy/kubeadm/stacked.yaml. `etcd`: a program that runs in place of kvd."""
        self.add_release(version, self.programs, etcd)
        own, common = yaml.safe_load_all(pathlib.Path(DEPLOY, "kubeadm", "stacked.yaml").read_text())
        own["nodeRegistration"]["taints"] = []
        common.update(kubernetesVersion=f"v{version}", proxy={"disabled": True})
        if etcd:
            del common["etcd"]
        first = self.boot(1)
        first.write("/root/kubeadm.yaml", yaml.safe_dump_all([own, common, KUBELET]))
        first.run(f"kubeadm init --config kubeadm.yaml --skip-phases=addon {UNCHECKED}")
        shutil.copy(first.path("/etc/kubernetes/admin.conf"), self.kubeconfig)
        first.run("awk '/client-.*-data/ { print $2 }' /etc/kubernetes/admin.conf | base64 -d > admin.pem")
        self.tls = ssl.create_default_context(cafile=first.path("/etc/kubernetes/pki/ca.crt"))
        self.tls.load_cert_chain(first.path("/root/admin.pem"))
        return first

    def add_worker(self, number, taint=None):
        node = self.boot(number, control_plane=False)
        if taint:  # before its kubelet can get a pod
            self.ask("POST", "/api/v1/nodes", {"metadata": {"name": node.name},
                                               "spec": {"taints": [{"key": taint, "effect": "NoSchedule"}]}})
        node.run(f"{self.nodes['m1'].run('kubeadm token create --print-join-command').splitlines()[-1]} {UNCHECKED}")

    def start_services(self):
        """kube-proxy, and a CoreDNS without an upstream that caches the cluster's names for 30 s."""
        shutil.copy(self.kubeconfig, self.shared / "proxy.conf")
        ip("route add 10.96.0.0/12 via 10.0.0.1")
        self.nodes["m1"].run(r"""kubeadm init phase addon coredns --config kubeadm.yaml --print-manifest |
            sed '/forward \./,/}/d; /^ *loop$/d; s/replicas: 2/replicas: 1/; /cache 30/,/}/c\        cache 30' |
            kubectl apply -f -
            kubectl -n kube-system rollout status deployment/coredns""")

    def ask(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPSConnection("10.0.0.10", 6443, timeout=60, context=self.tls)) as connection:
            connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
        assert response.status < 300, (method, path, text)
        return json.loads(text)

    def stop(self):
        for node in self.nodes.values():
            node.stop()


@contextlib.contextmanager
def node_cluster(args, version=VERSION):
    """Yields a NodeCluster without nodes. Install other programs before, because this leaves the host's network."""
    nodes.need_host()
    testing.need_program("haproxy")
    programs, runtime = programs_of(args.work_dir, version), nodes.unpack_runtime(args.work_dir)
    testing.enter_own_network()
    os.umask(0o022)
    ip("link add switch address 02:00:00:00:00:fe type bridge", "address add 10.0.0.254/24 dev switch",
       "address add 10.0.0.10/24 dev switch", "link set switch up")
    with Scratch() as scratch, contextlib.ExitStack() as stack:
        subprocess.run(["mount", "-t", "tmpfs", "nodes", scratch], check=True)
        stack.callback(subprocess.run, ["umount", "--lazy", scratch], check=True)
        stack.enter_context(Process(scratch, "haproxy", ["haproxy", "-n", "1000", "-f", f"{DEPLOY}/haproxy/haproxy.cfg"]))
        cluster = NodeCluster(scratch, os.path.abspath(args.bin_dir), runtime, programs)
        stack.callback(cluster.stop)
        try:
            yield cluster
        except Exception:
            print(*(node.journal() for node in cluster.nodes.values()), flush=True)
            raise
