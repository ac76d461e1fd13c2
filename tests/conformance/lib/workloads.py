"""Clusters of kvd inside the Kubernetes of lib/node_cluster.py."""
import base64
import concurrent.futures
import contextlib
import itertools
import json
import os
import subprocess
import threading
import time

from lib import testing
from lib.bootstrap import fetch
from lib.cluster import clean_environment, wait_until

PATIENT = ["--dial-timeout=60s", "--command-timeout=60s"]
LONGEST_PAUSE = 2  # seconds without a write during a rollout


def eventually(what, done):
    return wait_until(what, done, 400, 1)


def add_volume(cluster, name, nodes, **spec):
    """A PersistentVolume that these nodes can mount."""
    (cluster.shared / "volumes" / name).mkdir(parents=True)
    term = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": nodes}]}
    cluster.ask("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": {
        "capacity": {"storage": "8Gi"}, "accessModes": ["ReadWriteOnce", "ReadWriteMany"],
        "local": {"path": f"/mnt/shared/volumes/{name}"}, "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}, **spec}})


def set_up(cluster):
    """Two nodes with Services, DNS and volumes. No volume is used twice."""
    cluster.init()
    cluster.start_services()
    cluster.add_worker(2)
    for number in range(80):
        add_volume(cluster, f"v{number}", ["m1", "m2"])
    testing.step("kubeadm has set up two nodes with deploy/kubeadm/stacked.yaml")


class Pod:
    """The state of a pod at one moment."""

    def __init__(self, members, manifest):
        self.members = members
        metadata, self.status = manifest["metadata"], manifest["status"]
        self.name, self.uid, self.address = metadata["name"], metadata["uid"], self.status.get("podIP")
        self.node = members.cluster.nodes.get(manifest["spec"].get("nodeName"))
        conditions = {condition["type"]: condition["status"] for condition in self.status.get("conditions", [])}
        self.ready = conditions.get("Ready") == "True" and "deletionTimestamp" not in metadata

    def execute(self, *words):
        return self.members.run("kubectl", "exec", "--quiet", self.name, "--", *words)

    def log(self, *flags):
        return self.members.run("kubectl", "logs", self.name, *flags).stdout

    def pid(self):
        """Of the member, on its node."""
        container = self.status["containerStatuses"][0]["containerID"].removeprefix("containerd://")
        return int(self.node.run(f"ctr -n k8s.io tasks list | grep {container}").split()[1])


class Members:
    """The pods of the StatefulSet `name`, in a new namespace."""

    def __init__(self, cluster, namespace, name):
        self.cluster, self.namespace, self.name = cluster, namespace, name
        self.directory = os.path.join(cluster.directory, namespace)
        os.mkdir(self.directory)
        self.environment = {**clean_environment(), "KUBECONFIG": f"{self.directory}/kubeconfig", "HOME": self.directory,
                            "PATH": f"{cluster.programs}:{os.environ['PATH']}"}
        self.succeed("install", "-m", "600", cluster.kubeconfig, "kubeconfig")
        self.kubectl("config", "set-context", "--current", f"--namespace={namespace}")
        self.kubectl("create", "namespace", namespace)

    def step(self, text):
        testing.step(f"{self.namespace}: {text}")

    def run(self, *command):
        return subprocess.run(command, env=self.environment, cwd=self.directory, stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900, check=False)

    def succeed(self, *command, code=0):
        done = self.run(*command)
        assert done.returncode == code, (command, done.returncode, done.stdout)
        return done.stdout

    def kubectl(self, *words):
        return self.succeed("kubectl", *words)

    def get(self, path):
        return self.cluster.ask("GET", f"/api/v1/namespaces/{self.namespace}/{path}")

    def volume(self, claim):
        """The directory of its volume."""
        name = eventually(f"{claim} is bound", lambda: self.get(f"persistentvolumeclaims/{claim}")["spec"].get("volumeName"))
        return self.cluster.shared / "volumes" / name

    def pods(self):
        """Without those of jobs."""
        return {item["metadata"]["name"]: Pod(self, item) for item in self.get("pods?labelSelector=!job-name")["items"]}

    def pod(self, number):
        return self.pods()[f"{self.name}-{number}"]

    def ready(self):
        return [pod for name, pod in sorted(self.pods().items()) if pod.ready and name.rsplit("-", 1)[0] == self.name]

    def pod_ids(self):
        """Of the first three."""
        return [pod.uid for pod in self.ready()[:3]]

    def ctl(self, *words, pod=None):
        """etcdctl in a pod; its output."""
        done = (pod or self.ready()[0]).execute("etcdctl", *PATIENT, *words)
        assert done.returncode == 0, (words, done.stdout)
        return done.stdout

    def listed(self):
        """Whether each member is a learner, by name. Empty if no pod says."""
        for pod in self.ready()[:1]:
            done = pod.execute("etcdctl", "--dial-timeout=20s", "member", "list", "--write-out=json")
            if done.returncode == 0:
                return {member.get("name", ""): member.get("isLearner", False) for member in json_in(done.stdout)["members"]}
        return {}

    def is_rolled_out(self, count):
        found = self.cluster.ask("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets/{self.name}")
        status = found["status"]
        return (status.get("observedGeneration") == found["metadata"]["generation"] and
                all(status.get(field, 0) == count for field in ("replicas", "readyReplicas", "updatedReplicas")) and
                len(self.ready()) == count)

    def await_members(self, voters, replicas=0):
        wanted = {f"{self.name}-{i}": False for i in range(voters)} | {f"{self.name}-replica-{i}": True for i in range(replicas)}
        eventually(f"the ready and updated members are {wanted}", lambda: self.is_rolled_out(voters) and self.listed() == wanted)

    def await_no_pods(self):
        eventually("all pods have ended", lambda: not self.pods())

    def await_replacement(self, *former):
        for pod in former:
            eventually(f"{pod.name} is replaced", lambda pod=pod: self.pods().get(pod.name, pod).uid != pod.uid)

    def lose_volumes(self, *numbers):
        former = [self.pod(number) for number in numbers]
        self.kubectl("delete", "--wait=false", *(kind + pod.name for kind in ("pvc/data-", "pod/") for pod in former))
        self.await_replacement(*former)

    def keys(self, pod):
        return set(self.ctl("get", "key", "--prefix", "--keys-only", pod=pod).split())

    def member_id(self, number):
        said = self.ctl("endpoint", "status", "--write-out=json", pod=self.pod(number))
        return json_in(said)[0]["Status"]["header"]["member_id"]


def json_in(output):
    """The result among the log lines of etcdctl."""
    return json.loads(next(line for line in output.splitlines() if '"header"' in line))


class Writer:
    """Begins five writes a second through the Service, each on a new connection without TLS."""

    def __init__(self, members, password=None, service=None):
        self.members, self.password, self.service = members, password, service or members.name
        self.url = self.token = ""
        self.connecting = threading.Lock()
        self.acknowledged = {}  # the time of each key
        self.stopping = threading.Event()
        self.thread = threading.Thread(target=self.write, daemon=True)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        self.thread.join(30)

    def connect(self):
        """A new installation gives the Service a new address."""
        self.url = f"http://{self.members.get(f'services/{self.service}')['spec']['clusterIP']}:2379/v3"
        if self.password:
            login = json.dumps({"name": "root", "password": self.password}).encode()
            self.token = json.loads(fetch(f"{self.url}/auth/authenticate", "POST", login, 5)[2])["token"]

    def put(self, key):
        body = json.dumps({"key": base64.b64encode(key.encode()).decode(), "value": "eA=="}).encode()
        with contextlib.suppress(Exception):  # in whatever way a connection breaks, the write is not acknowledged
            status, _, text = fetch(f"{self.url}/kv/put", "POST", body, 5, {"Authorization": self.token} if self.token else {})
            if status == 200 and "header" in json.loads(text):
                self.acknowledged[key] = time.time()
                return
        if self.connecting.acquire(blocking=False):
            with contextlib.suppress(Exception):
                self.connect()
            self.stopping.wait(1)
            self.connecting.release()

    def write(self):
        with concurrent.futures.ThreadPoolExecutor(30) as pool:
            while not self.stopping.wait(0.2):
                pool.submit(self.put, f"key{time.monotonic_ns()}")

    def forget(self, begin, end):
        """The writes between these times may be lost."""
        for key, when in self.acknowledged.copy().items():
            if begin <= when <= end:
                del self.acknowledged[key]

    def await_writes(self):
        count = len(self.acknowledged) + 5
        eventually("writes are acknowledged", lambda: len(self.acknowledged) >= count)

    @contextlib.contextmanager
    def without_pause(self):
        begin = time.time()
        yield
        self.await_writes()
        times = sorted(when for when in self.acknowledged.copy().values() if when > begin)
        pause = max(later - earlier for earlier, later in itertools.pairwise([begin, *times]))
        self.members.step(f"the longest pause of the writes in {times[-1] - begin:.0f} s was {pause:.1f} s")
        assert pause <= LONGEST_PAUSE

    def check(self, step):
        """The cluster takes writes, and each member has all that were acknowledged."""
        self.await_writes()
        wanted = set(self.acknowledged)
        for pod in eventually("a pod is ready", self.members.ready):
            assert not wanted - self.members.keys(pod), f"{pod.name} lacks acknowledged writes"
        self.members.step(f"{step} ({len(wanted)} writes)")
