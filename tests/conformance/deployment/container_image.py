"""The container image, started with the command line that kubeadm writes for etcd.

dist: the image of scripts/build-image.sh. dockerfile: that of the Dockerfile, on a base that mmdebstrap makes.
Needs root and buildah. The member runs in the image's root folder and in a network of its own; no container runtime is
needed.
"""
import os
import shutil
import ssl
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import key_share, testing
from lib.bootstrap import Process, Scratch, is_ok
from lib.certificates import Authority
from lib.cluster import wait_until

SOURCE = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "..", "..")
CHROOT = shutil.which("chroot") or "/usr/sbin/chroot"
PKI = "/etc/kubernetes/pki/etcd"
METRICS = "http://127.0.0.1:2381"
IN_IMAGE = {"PATH": "/usr/local/bin"}


def kubeadm_command(address):
    return ["etcd", f"--advertise-client-urls=https://{address}:2379", f"--cert-file={PKI}/server.crt",
            "--client-cert-auth=true", "--data-dir=/var/lib/etcd", "--feature-gates=InitialCorruptCheck=true",
            "--watch-progress-notify-interval=5s", f"--initial-advertise-peer-urls=https://{address}:2380",
            f"--initial-cluster=control-plane=https://{address}:2380", f"--key-file={PKI}/server.key",
            f"--listen-client-urls=https://127.0.0.1:2379,https://{address}:2379",
            f"--listen-metrics-urls={METRICS}", f"--listen-peer-urls=https://{address}:2380",
            "--name=control-plane", f"--peer-cert-file={PKI}/peer.crt", "--peer-client-cert-auth=true",
            f"--peer-key-file={PKI}/peer.key", f"--peer-trusted-ca-file={PKI}/ca.crt", "--snapshot-count=10000",
            f"--trusted-ca-file={PKI}/ca.crt"]


def buildah(*command):
    return subprocess.run(["buildah", *command], check=True, capture_output=True, text=True, timeout=300).stdout.strip()


def build_image():
    if not os.environ.get("KVD_DIST_READY"):
        subprocess.run([os.path.join(SOURCE, "scripts", "dist.sh")], check=True)
    said = subprocess.run([os.path.join(SOURCE, "scripts", "build-image.sh")], check=True, capture_output=True, text=True)
    return said.stdout.split()[-1]


def build_from_dockerfile():
    testing.need_program("mmdebstrap")
    image = os.path.abspath(f"{SOURCE}/build/dockerfile-image.tar")
    with Scratch() as directory:
        subprocess.run(["mmdebstrap", "--quiet", "--variant=minbase", "bookworm", f"{directory}/base.tar"], check=True)
        container = buildah("from", "scratch")
        buildah("add", container, f"{directory}/base.tar", "/")
        base = buildah("commit", "--quiet", "--rm", container)
    try:
        subprocess.run(["buildah", "build", "--isolation=chroot", "--pull-never", f"--build-arg=BASE={base}",
                        f"--tag=oci-archive:{image}", SOURCE], check=True)
    finally:
        buildah("rmi", "--force", base)
    return image


def main():
    args = testing.arguments(__doc__, source=["dist", "dockerfile"])
    if os.geteuid() != 0:
        testing.skip("needs root")
    testing.need_program("buildah")
    if not os.environ.get("KVD_OWN_NETWORK"):
        os.environ["KVD_OWN_NETWORK"] = build_image() if args.source == "dist" else build_from_dockerfile()
        os.execvp("unshare", ["unshare", "--net", sys.executable, *sys.argv])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["ip", "address", "add", "10.0.0.1/32", "dev", "lo"], check=True)
    container = buildah("from", "--pull-never", "oci-archive:" + os.environ.pop("KVD_OWN_NETWORK"))
    try:
        root = buildah("mount", container)
        trusted = ssl.create_default_context(cafile=root + "/etc/ssl/certs/ca-certificates.crt")
        assert trusted.cert_store_stats()["x509_ca"] > 50, "the image lacks the public CA certificates"
        with Scratch() as directory:
            authority = Authority(directory)
            os.makedirs(root + PKI)
            shutil.copy(authority.ca, f"{root}{PKI}/ca.crt")
            for name in ("server", "peer", "client"):
                cert, key = authority.issue(name, hosts="IP:127.0.0.1,IP:10.0.0.1,DNS:localhost,DNS:control-plane")
                shutil.copy(cert, f"{root}{PKI}/{name}.crt")
                shutil.copy(key, f"{root}{PKI}/{name}.key")
            member = Process(directory, "etcd", ["/usr/bin/env", "-i", "PATH=/usr/local/bin", CHROOT, root,
                                                 *kubeadm_command("10.0.0.1")])
            try:
                wait_until("kubeadm's probes succeed", lambda: is_ok(METRICS + "/readyz") and is_ok(METRICS + "/livez"), 30, 0.2)
                etcdctl = [CHROOT, root, "etcdctl", "--endpoints=https://10.0.0.1:2379", f"--cacert={PKI}/ca.crt",
                           f"--cert={PKI}/client.crt", f"--key={PKI}/client.key"]
                for command in (["put", "color", "green"], ["endpoint", "health"], ["get", "color"]):
                    result = subprocess.run([*etcdctl, *command], capture_output=True, text=True, timeout=30, env=IN_IMAGE)
                    assert result.returncode == 0, (command, result.stdout, result.stderr, member.log()[-2000:])
                assert result.stdout == "color\ngreen\n", result.stdout
                key_share.check_hybrid("10.0.0.1", 2379)
                testing.step("kubeadm's command line starts a member from the image; its probes and etcdctl succeed")
            finally:
                member.stop()
    finally:
        buildah("rm", container)


main()
