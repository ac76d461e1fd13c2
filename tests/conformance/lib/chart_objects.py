"""Releases of deploy/helm/kvd on a real API server without nodes. Their objects exist, but no pod runs."""
import contextlib
import itertools
import json
import subprocess

from lib import conda
from lib.bootstrap import Process, is_ok
from lib.cluster import clean_environment, wait_until
from lib.control_plane import Kubernetes
from lib.helm import CHART

API_HOST = "10.0.0.1"


def install_programs(args):
    """Call it first before the test enters its own network."""
    return conda.kubernetes(args.work_dir), conda.helm(args.work_dir)


class Objects:
    """The release `kvd` with one member, in a namespace of its own."""

    name = "kvd"

    def __init__(self, cluster, helm, namespace):
        self.cluster, self.helm, self.namespace = cluster, helm, namespace
        cluster.kubectl("create", "namespace", namespace)

    def kubectl(self, *words):
        return self.cluster.kubectl(f"--namespace={self.namespace}", *words)

    def get(self, kind, name):
        return json.loads(self.kubectl("get", kind, name, "--output=json"))

    def apply(self, values, *flags):
        """Installs or upgrades with only these values, as --set takes them. Returns the error, or ""."""
        done = subprocess.run(
            [f"{self.helm}/helm", "upgrade", "--install", self.name, CHART, f"--namespace={self.namespace}",
             "--set=replicaCount=1", f"--kubeconfig={self.cluster.context}",
             *(f"--set={name}={value}" for name, value in values.items()), *flags],
            capture_output=True, text=True, timeout=300, env=clean_environment(), check=False)
        return done.stderr if done.returncode else ""


@contextlib.contextmanager
def chart_on_api_server(args, directory):
    """Yields a function that makes the next release."""
    programs, helm = install_programs(args)
    store, peers = "http://127.0.0.1:12379", "http://127.0.0.1:12380"
    with Process(directory, "store", [f"{args.bin_dir}/kvd", f"--data-dir={directory}/store", f"--listen-client-urls={store}",
                                      f"--advertise-client-urls={store}", f"--listen-peer-urls={peers}"]):
        wait_until("the store is ready", lambda: is_ok(f"{store}/readyz"), 60)
        cluster = Kubernetes(directory, programs, API_HOST, store, [])
        try:
            numbers = itertools.count()
            yield lambda: Objects(cluster, helm, f"release-{next(numbers)}")
        finally:
            cluster.stop()
