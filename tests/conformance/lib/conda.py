"""Programs of conda-forge, which Debian does not have. micromamba installs them."""
import fcntl
import os
import subprocess

from lib import testing


def install(work_dir, *packages):
    """Returns the folder with the programs of these packages, NAME=VERSION each. Skips the test without micromamba."""
    testing.need_program("micromamba")
    target = os.path.join(os.path.abspath(work_dir), "conda", "+".join(packages))
    done = os.path.join(target, "installed")
    os.makedirs(os.path.dirname(target), exist_ok=True)
    with open(f"{target}.lock", "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # tests run side by side
        if not os.path.exists(done):
            testing.step(f"installing {' '.join(packages)} from conda-forge")
            made = subprocess.run(["micromamba", "create", "-y", "-p", target, "-c", "conda-forge", *packages],
                                  capture_output=True, text=True, check=False)
            assert made.returncode == 0, f"{' '.join(packages)} cannot be installed: {made.stderr or made.stdout}"
            with open(done, "w", encoding="utf-8"):
                pass
    return os.path.join(target, "bin")


def kubernetes(work_dir):
    """The folder with kube-apiserver, kube-controller-manager, kubeadm and kubectl."""
    return install(work_dir, "kubernetes-server=1.34.3", "kubernetes-client=1.34.3")


def helm(work_dir, major=4):
    """The folder with Helm 4, which applies objects on the server, or Helm 3, which merges them itself."""
    return install(work_dir, {3: "kubernetes-helm=3.14.4", 4: "kubernetes-helm=4.2.0"}[major])
