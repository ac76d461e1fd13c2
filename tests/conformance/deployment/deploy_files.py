"""The files of deploy/, as they are: certificates by the script, clusters with the settings of member-env.sh, the command
line and the probes of the static pod, haproxy in front of three servers, and monit's file. In a network namespace that has
the addresses of these files."""
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Process, Scratch, accepts, is_ok, new_token
from lib.cluster import clean_environment, wait_until
from lib.deployment import DEPLOY, DOMAIN, HOSTS, script, static_list, systemd_members

CONTROL_PLANE = ("10.0.0.1", "10.0.0.2", "10.0.0.3")


def read(path):
    with open(os.path.join(DEPLOY, path), encoding="utf-8") as file:
        return file.read()


def static_pod(kvd, kvctl, scratch):
    pki = os.path.join(scratch, "pki")
    script("certificates/make-certificates.sh", pki, "member", "m1", "10.0.0.1")
    script("certificates/make-certificates.sh", pki, "client", "kube-apiserver")
    manifest = read("kubernetes/static-pod.yaml")
    # The manifest mounts these folders, with the file names of kubeadm.
    for name, target in (("ca.crt", "ca.pem"), ("server.crt", "m1.pem"), ("server.key", "m1.key"), ("peer.crt", "m1.pem"),
                         ("peer.key", "m1.key")):
        os.symlink(target, os.path.join(pki, name))
    flags = [flag.replace("/var/lib/etcd", f"{scratch}/data").replace("/etc/kubernetes/pki/etcd", pki)
             for flag in re.findall(r"^        - (--\S+)$", manifest, re.MULTILINE)]
    assert len(flags) > 15, flags
    probes = re.findall(r"httpGet: \{host: (\S+), port: (\d+), path: (\S+), scheme: HTTP\}", manifest)
    assert len(probes) == 3, probes
    period, threshold = re.search(r"startupProbe:.*?periodSeconds: (\d+).*?failureThreshold: (\d+)", manifest, re.DOTALL).groups()
    assert int(period) * int(threshold) >= 3600, "the startup probe leaves too little time for a self-repair"
    with Process(scratch, "pod", [kvd, *flags]) as member:
        for host, port, path in probes:
            wait_until(f"the probe {path}", lambda url=f"http://{host}:{port}{path}": is_ok(url), 30, 0.2)
        tool = [kvctl, "--endpoints=https://10.0.0.1:2379", f"--cacert={pki}/ca.pem", f"--cert={pki}/kube-apiserver.pem",
                f"--key={pki}/kube-apiserver.key"]
        said = subprocess.run([*tool, "put", "a", "b"], capture_output=True, text=True, timeout=20, env=clean_environment())
        assert said.stdout == "OK\n", (said.stdout, said.stderr, member.log()[-2000:])
    testing.step("the static pod's command line starts a member with certificates of the script; its probes succeed")


def load_balancer(kvd, scratch):
    """Members of kvd stand for the API servers: they answer /readyz and /version over TLS."""
    servers = [Process(scratch, f"api{i}", [
        kvd, f"--data-dir={scratch}/api{i}", f"--listen-client-urls=https://{host}:6443", "--auto-tls",
        f"--advertise-client-urls=https://{host}:6443", f"--listen-peer-urls=http://{host}:2380",
        f"--initial-advertise-peer-urls=http://{host}:2380", f"--initial-cluster=default=http://{host}:2380"])
        for i, host in enumerate(CONTROL_PLANE)]
    config = os.path.join(scratch, "haproxy.cfg")
    with open(config, "w", encoding="utf-8") as file:
        # Here the load balancer and the servers share a machine.
        file.write(read("haproxy/haproxy.cfg").replace("bind :6443", "bind 10.0.0.10:6443"))
    subprocess.run(["haproxy", "-c", "-f", config], check=True, capture_output=True)

    def ask(host, path="/version"):
        return subprocess.run(["curl", "-skf", "--max-time", "5", f"https://{host}:6443{path}"], capture_output=True,
                              text=True, check=False).stdout

    with servers[0], servers[1], servers[2], Process(scratch, "haproxy", ["haproxy", "-f", config]) as proxy:
        wait_until("all servers are ready", lambda: all(ask(host, "/readyz") for host in CONTROL_PLANE), 30, 0.2)
        wait_until("an answer through haproxy", lambda: ask("10.0.0.10"), 30, 0.2)
        servers[1].stop()
        for i in range(9):
            assert ask("10.0.0.10"), (i, proxy.log())
        testing.step("haproxy sends connections to the servers that are left")


def clusters(bin_dir, scratch, size):
    dns = ["dnsmasq", "--no-daemon", "--no-resolv", "--no-hosts", "--conf-file=/dev/null", f"--local=/{DOMAIN}/"]
    for name, address in list(HOSTS.items())[:size]:
        dns += [f"--host-record={name}.{DOMAIN},{address}", f"--srv-host=_etcd-server-ssl._tcp.{DOMAIN},{name}.{DOMAIN},2380"]
    service = [f"{bin_dir}/kvd", f"--data-dir={scratch}/service", "--enable-discovery-service"]
    with Process(scratch, "dns", dns), Process(scratch, "service", service):
        wait_until("DNS and the discovery service answer", lambda: accepts(53) and is_ok("http://127.0.0.1:2379/readyz"), 30)
        for way in (static_list(size), ["discovery", new_token("http://127.0.0.1:2379", size)], ["dns", DOMAIN]):
            with Scratch() as root, systemd_members(bin_dir, root, size, way):
                testing.step(f"member-env.sh {way[0]}: {size} members are healthy")


def monit(scratch):
    """monit reads only files that others cannot write."""
    config = os.path.join(scratch, "monitrc")
    with open(config, "w", encoding="utf-8") as file:
        file.write("set daemon 30\n" + read("monit/kvd"))
    os.chmod(config, 0o600)
    said = subprocess.run(["monit", "-t", "-c", config], capture_output=True, text=True, check=False)
    assert said.returncode == 0, said.stdout + said.stderr
    testing.step("monit accepts its file")


def main():
    args = testing.arguments(__doc__)
    for program in ("haproxy", "curl", "openssl", "monit", "dnsmasq"):
        testing.need_program(program)
    testing.enter_own_network(*HOSTS.values(), "10.0.0.10")
    kvd = os.path.abspath(args.implementation.binary)
    with Scratch() as scratch:
        static_pod(kvd, testing.need_helper(args, "kvctl"), scratch)
        load_balancer(kvd, scratch)
        monit(scratch)
        with open(f"{scratch}/resolv.conf", "w", encoding="utf-8") as file:
            file.write("nameserver 127.0.0.1\n")
        subprocess.run(["mount", "--bind", f"{scratch}/resolv.conf", "/etc/resolv.conf"], check=True)
        for size in (3, 5):
            clusters(os.path.dirname(kvd), scratch, size)


main()
