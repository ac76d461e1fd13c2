"""A control plane of lib/node_cluster.py that runs a Deployment, and its moves between etcd and kvd by docs/kubeadm.md."""
import itertools
import json
import re

from lib import guide, testing
from lib.migration import Dialogue
from lib.node_cluster import UNCHECKED
from lib.node_images import SHELL

MANIFEST = "/etc/kubernetes/manifests/etcd.yaml"
PARKED = "/root/etcd.yaml"
KUBECTL = "kubectl --request-timeout=10s"
# A loop restarts the kubelet of a node. kubeadm would use a program with this name.
SYSTEMCTL = """systemctl() {
  [[ $* == "restart kubelet" ]]
  for pid in $(pgrep -x kubelet); do while kill $pid 2> /dev/null; do sleep 0.2; done; done
}
"""
DEPLOYMENT = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"}, "spec": {
    "selector": {"matchLabels": {"app": "web"}}, "template": {"metadata": {"labels": {"app": "web"}}, "spec": {
        "containers": [{"name": "web", "image": SHELL}], "terminationGracePeriodSeconds": 0,
        "tolerations": [{"operator": "Exists", "key": "node-role.kubernetes.io/control-plane"},
                        {"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 1}]}}}}


class Stacked:
    def __init__(self, cluster, count, version, etcd):
        """`etcd`: the program with which the members begin, or None for kvd."""
        self.cluster = cluster
        self.page, self.recovery = guide.Page("kubeadm.md"), guide.Page("recovery-kubeadm.md")
        self.shell = SYSTEMCTL + self.recovery.take_block("PKI=") + "\n"
        self.sizes = itertools.count(2)
        self.marks = set()  # one ConfigMap for each step
        self.first = cluster.init(version, etcd)
        self.images = {"kvd": self.page.take("podman push").split()[-1],
                       "etcd": re.search(r"image: (\S+)", self.first.path(MANIFEST).read_text())[1]}
        if not etcd:
            self.images["kvd"] = self.images.pop("etcd")
        for number in range(2, count + 1):
            self.join(number)
        self.first.until(f"{KUBECTL} apply -f - <<< '{json.dumps(DEPLOYMENT)}'")
        program = "etcd" if etcd else "kvd"
        self.check(f"Kubernetes {version} runs on {program}", program)

    def running(self):
        return [node for node in self.cluster.nodes.values() if node.holder]

    def join(self, number):
        command = self.first.until(self.recovery.take_block("kubectl -n kube-system get")).splitlines()[-1]
        self.cluster.boot(number).run(f"{command} {UNCHECKED}")

    def check(self, step, program="kvd"):
        """Each node has a voter, and shows the writes of all steps. The Deployment grows, and its containers run."""
        nodes, size = self.running(), next(self.sizes)
        for node in nodes:
            node.until(f"readlink /proc/$(pgrep -x etcd)/exe | grep '/{program}$'")
            node.until(f"{KUBECTL} --server=https://{node.address}:6443 get --raw /readyz")
        self.first.until(f"{KUBECTL} scale deployment web --replicas={size}")
        self.first.until(f"""sleep 2
            pods=$({KUBECTL} get pods -o name --field-selector=status.phase=Running)
            [[ $(wc -w <<< $pods) == {size} ]]
            for pod in $pods; do timeout 20 kubectl exec $pod -- busybox true; done""")
        members = json.loads(self.first.until(f"{self.shell}kvctl member list -w json"))["members"]
        assert {member["name"]: member.get("isLearner") for member in members} == {node.name: None for node in nodes}, members
        for node in nodes:  # version 0 is the API server's cache
            listed = node.until(f"{KUBECTL} --server=https://{node.address}:6443 get --raw "
                                "/api/v1/namespaces/default/configmaps?resourceVersion=0")
            assert set(re.findall(r"step-\d+", listed)) == self.marks, (node.name, self.marks, listed)
        self.first.until(f"{KUBECTL} create configmap step-{size} || {KUBECTL} get configmap step-{size}")
        self.marks.add(f"step-{size}")
        testing.step(f"{step}; the Deployment has {size} pods")

    def name_image(self):
        lines = self.page.block("etcd:").splitlines()[2:]
        self.first.write("/run/edit.sed", "".join(f"/^      local:$/a\\    {line}\n" for line in lines))
        self.first.run(self.page.take("kubectl -n"), says="edited", EDITOR="sed -i -f /run/edit.sed")

    def stop_member(self, node):
        node.run(self.shell + self.recovery.take_block("mv /etc/kubernetes"))

    def start_member(self, node, program="kvd", initial_cluster=None):
        text = re.sub(r"image: \S+", f"image: {self.images[program]}", node.path(PARKED).read_text())
        if initial_cluster:
            text = re.sub(r"    - --initial-cluster(-state)?=.*\n", "", text).replace(
                "    image:", f"    - --initial-cluster={initial_cluster}\n    - --initial-cluster-state=existing\n    image:", 1)
        node.write(PARKED, text)
        node.run(self.shell + self.recovery.take_block(f"mv {PARKED}"))

    def reboot(self, *nodes):
        """All go down before one returns, as in a power failure."""
        for node in nodes:
            node.stop()
        for node in nodes:
            node.power_on()

    def take_over(self):
        self.name_image()
        self.first.run(f"cp {MANIFEST} {PARKED}")
        self.start_member(self.first)
        self.check("kvd has taken over the data directory")

    def migrate(self, program):
        dialogue = Dialogue(self.first.start(self.page.take_block("PKI=") + (" --to=etcd" if program == "etcd" else "")))
        for _ in self.running():
            node = self.cluster.nodes[dialogue.asks_to_stop()]
            self.stop_member(node)
            node.run(self.page.take("mv -T --backup=numbered /var/lib/etcd /var/lib/etcd.before"))
            self.start_member(node, program, dialogue.confirm()["initial-cluster"])
        dialogue.command.finish(says=f"All 3 members run {program}")
        self.check(f"the members have moved to {program}", program)
