"""The programs of `make dist` in root folders that have nothing but them, certificates and /etc/resolv.conf.

Three members find one another by DNS and talk TLS; kvctl and kvutl run there too. There is no /etc/hosts: the programs
resolve "localhost" themselves. Needs root, because it changes the root folder and has a network of its own.
"""
import glob
import json
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import DOMAIN, Process, Scratch
from lib.certificates import Authority
from lib.cluster import wait_until

CHROOT = shutil.which("chroot") or "/usr/sbin/chroot"
PROGRAMS = ("kvd", "kvctl", "kvutl")
DIST = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "..", "..", "build", "dist")


def packed(architecture):
    """The newest folder that scripts/dist.sh has packed for it."""
    return max(glob.glob(f"{DIST}/kvd-*-linux-{architecture}"), key=os.path.getmtime)


def make_root(path, programs, authority):
    os.makedirs(f"{path}/etc")
    os.makedirs(f"{path}/certificates")
    for program in PROGRAMS:
        shutil.copy(f"{programs}/{program}", path)
    for name in ("ca.pem", "member.pem", "member.key"):
        shutil.copy(authority.path(name), f"{path}/certificates")
    with open(f"{path}/etc/resolv.conf", "w") as file:
        file.write("nameserver 127.0.0.1\n")


def run(root, *command):
    result = subprocess.run([CHROOT, root, *command], capture_output=True, text=True, timeout=30, env={})
    assert result.returncode == 0, (command, result.stdout, result.stderr)
    return result.stdout


def main():
    testing.arguments(__doc__)
    if os.geteuid() != 0:
        testing.skip("needs root")
    testing.need_program("dnsmasq")
    if not os.environ.get("KVD_OWN_NETWORK") and not os.environ.get("KVD_DIST_READY"):
        subprocess.run([os.path.join(DIST, "..", "..", "scripts", "dist.sh")], check=True)
    testing.enter_own_network()  # the DNS server needs port 53
    programs = packed(subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip())
    with Scratch() as directory:
        authority = Authority(directory)
        authority.issue("member", hosts=f"IP:127.0.0.1,DNS:localhost,DNS:{DOMAIN},DNS:*.{DOMAIN}")
        names = ["m1", "m2", "m3"]
        ports = {name: 2380 + 10 * i for i, name in enumerate(names)}
        dns = ["dnsmasq", "--keep-in-foreground", "--no-resolv", "--no-hosts", "--conf-file=/dev/null", "--user=root",
               "--listen-address=127.0.0.1", "--bind-interfaces", "--pid-file", f"--local=/{DOMAIN}/"]
        dns += [f"--host-record={name}.{DOMAIN},127.0.0.1" for name in names]
        dns += [f"--srv-host=_etcd-server-ssl._tcp.{DOMAIN},{name}.{DOMAIN},{ports[name]}" for name in names]
        processes = [Process(directory, "dnsmasq", dns)]
        try:
            for name in names:
                root = f"{directory}/{name}"
                make_root(root, programs, authority)
                client, peer = ports[name] - 1, ports[name]
                processes.append(Process(directory, name + "-log", [
                    CHROOT, root, "/kvd", "--name", name, "--data-dir", "/data", "--discovery-srv", DOMAIN,
                    "--listen-client-urls", f"https://localhost:{client}",
                    "--advertise-client-urls", f"https://{name}.{DOMAIN}:{client}",
                    "--listen-peer-urls", f"https://localhost:{peer}",
                    "--initial-advertise-peer-urls", f"https://{name}.{DOMAIN}:{peer}",
                    "--cert-file", "/certificates/member.pem", "--key-file", "/certificates/member.key",
                    "--trusted-ca-file", "/certificates/ca.pem", "--client-cert-auth",
                    "--peer-cert-file", "/certificates/member.pem", "--peer-key-file", "/certificates/member.key",
                    "--peer-trusted-ca-file", "/certificates/ca.pem", "--peer-client-cert-auth"]))
            root = f"{directory}/m1"
            kvctl = ["/kvctl", "--cacert", "/certificates/ca.pem", "--cert", "/certificates/member.pem",
                     "--key", "/certificates/member.key", "--endpoints"]

            def healthy():
                for process in processes:
                    assert process.process.poll() is None, (process.command, process.log())
                result = subprocess.run([CHROOT, root, *kvctl, f"https://localhost:{ports['m1'] - 1}", "endpoint",
                                         "health", "--cluster"], capture_output=True, text=True, timeout=30, env={})
                said = result.stdout + result.stderr
                if result.returncode != 0 or said.count("is healthy") != 3:
                    print(said, flush=True)
                    return False
                return True

            wait_until("three members are healthy", healthy, 40, 2)
            run(root, *kvctl, f"https://localhost:{ports['m1'] - 1}", "put", "color", "green")
            found = run(root, *kvctl, f"https://m3.{DOMAIN}:{ports['m3'] - 1}", "get", "color", "--print-value-only")
            assert found.strip() == "green", found
            testing.step("three members found one another by DNS, with TLS")
            run(root, *kvctl, f"https://localhost:{ports['m1'] - 1}", "snapshot", "save", "/backup.db")
            status = json.loads(run(root, "/kvutl", "snapshot", "status", "/backup.db", "--write-out=json"))
            assert status["totalKey"] > 0, status
            assert "OpenSSL: 3" in run(root, "/kvd", "--version")
            testing.step("kvctl saves a backup, and kvutl reads it")
        finally:
            for process in processes:
                process.stop()


main()
