"""deploy/kubeadm with a real kubeadm: it writes certificates and manifests, and their command lines start kvd and a real API
server, which stores an object. There is no kubelet: the test starts the processes."""
import contextlib
import os
import re
import shutil
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, testing
from lib.bootstrap import Process, Scratch
from lib.certificates import run
from lib.cluster import wait_until
from lib.deployment import DEPLOY, HOSTS, static_list, systemd_members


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


def main():
    args = testing.arguments(__doc__)
    programs = conda.kubernetes(args.work_dir)
    testing.enter_own_network(*HOSTS.values(), "10.0.0.10")
    for layout in ("stacked", "external"):
        control_plane(layout, programs, os.path.abspath(args.bin_dir))


main()
