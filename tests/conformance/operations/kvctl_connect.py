"""kvctl connects where etcdctl 3.7 connects, refuses the servers that it refuses, and names the cause: forms of endpoints, host
names, proxies and certificates."""
import concurrent.futures
import contextlib
import os
import select
import socket
import socketserver
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import releases, testing
from lib.bootstrap import Process, Scratch
from lib.certificates import Authority, run
from lib.cluster import wait_until

FAR = "192.0.2.1"  # on loopback too, but proxies apply to it
PROXY = "127.0.0.1:3128"
CLIENT = "--cacert ca.pem --cert client.pem --key client.key"
# name: client URLs, peer URL, certificate, more flags
SERVERS = {
    "plain": (f"http://127.0.0.1:2379,http://{FAR}:2379,http://[::1]:2379,unix://plain.sock:0", "http://127.0.0.1:2380",
              None, []),
    "strict": (f"https://127.0.0.1:3379,https://{FAR}:3379,unixs://etcd-1.etcd:0", "https://127.0.0.1:3380", "wild",
               ["--trusted-ca-file=ca.pem", "--client-cert-auth"]),
    "old_tls": ("https://127.0.0.1:4379", "http://127.0.0.1:4380", "wild",
                ["--trusted-ca-file=ca.pem", "--tls-max-version=TLS1.2",
                 "--cipher-suites=TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"]),
    "expired": ("https://127.0.0.1:5379", "http://127.0.0.1:5380", "expired", []),
    "short_key": ("https://127.0.0.1:6379", "http://127.0.0.1:6380", "short", ["--trusted-ca-file=short.pem"]),
}
# Variables, then flags.
WORKS = [
    "--endpoints=127.0.0.1:2379", "--endpoints=HTTP://127.0.0.1:2379/path", "--endpoints=:2379", "--endpoints=[::1]:2379",
    "--endpoints=http://[fe80::1%25lo]:2390", "--endpoints=unix://plain.sock:0",
    "--endpoints=unix:plain.sock:0", "--endpoints=unix:@kvd",
    "--endpoints=tcp://nothing,127.0.0.9:2379,127.0.0.1:1,127.0.0.1:2379",
    "--endpoints=searched:2379", f"--endpoints=http://127.0.0.1:2379 {CLIENT}",
    f"--endpoints=etcd-0.etcd:3379 {CLIENT}", f"--endpoints=https://127.0.0.1:4379 {CLIENT}",
    f"--endpoints=unixs://etcd-1.etcd:0 {CLIENT}", f"--endpoints=unix://etcd-1.etcd:0 {CLIENT}",
    "SSL_CERT_FILE=ca.pem --endpoints=https://127.0.0.1:3379 --cert client.pem --key client.key",
    "--endpoints=127.0.0.1:5379 --insecure-skip-tls-verify",
    "--endpoints=127.0.0.1:6379 --cacert short.pem --cert short.pem --key short.key",
    f"HTTP_PROXY=127.0.0.1:1 --endpoints={FAR}:2379", f"HTTPS_PROXY=127.0.0.1:1 NO_PROXY=192.0.2.0/24 --endpoints={FAR}:2379",
    # Only the proxy knows these names.
    f"HTTPS_PROXY=http://user:p%40ss@{PROXY} no_proxy=den.etcd --endpoints=hidden.etcd:2379",
    f"https_proxy=https://user:p%40ss@{PROXY} --endpoints=hidden.etcd:3379 {CLIENT}",
]
WORKS_ONLY_IN_KVCTL = [
    "--endpoints=two.test:2379",  # the first address accepts connections and is silent
    "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH=ca.pem --endpoints=https://127.0.0.1:3379 --cert client.pem --key client.key",
    "--endpoints=127.0.0.1:1,\t127.0.0.1:2379,", f"--endpoints=unix://plain.sock:0 {CLIENT}",
    "--endpoints=[fe80::1%lo]:2390",
]
FAILS = [
    ("--endpoints=127.0.0.1:3379 --cacert other/ca.pem --cert client.pem --key client.key", "unknown authority"),
    ("--endpoints=https://127.0.0.1:3379 --cert client.pem --key client.key", "unknown authority"),
    (f"--endpoints=wrong.test:3379 {CLIENT}", "not wrong.test"), (f"--endpoints={FAR}:3379 {CLIENT}", f"not {FAR}"),
    ("--endpoints=127.0.0.1:5379 --cacert ca.pem", "expired"),
    ("--endpoints=127.0.0.1:3379", "this port wants TLS"), ("--endpoints=https://127.0.0.1:2379", "this port has no TLS"),
    ("--endpoints=127.0.0.1:2379 --cacert ca.pem", "this port has no TLS"),
    ("--endpoints=127.0.0.1:2379 --insecure-skip-tls-verify", "this port has no TLS: use http://"),
    ("--endpoints=127.0.0.1:2380", "peer port"), (f"--endpoints=127.0.0.1:3380 {CLIENT}", "peer port"),
    (f"--endpoints={PROXY}", "does not serve gRPC"),
    ("--endpoints=127.0.0.1:3379 --cacert ca.pem", "demands a client certificate: give --cert and --key"),
    ("--endpoints=127.0.0.1:4379 --cacert ca.pem", "demands a client certificate"),
    ("--endpoints=127.0.0.1:3379 --cacert ca.pem --cert other/client.pem --key other/client.key",
     "refuses the client certificate"),
    ("--endpoints=127.0.0.1:3379 --cacert ca.pem --cert expired.pem --key expired.key", "it has expired"),
    ("--endpoints=127.0.0.1:3379 --cert client.key --key client.pem", "--cert client.key"),
    ("--endpoints=127.0.0.1:3379 --cert client.pem --key wild.key", "--key wild.key"),
    ("--endpoints=127.0.0.1:3379 --cacert client.key", "--cacert client.key"),
    ("--endpoints=127.0.0.1:3379 --cacert /dev/null", "--cacert /dev/null is empty"),
    ("--endpoints=127.0.0.1:1", "Connection refused"), ("--endpoints=127.0.0.9:2379", "no response"),
    ("--endpoints=127.0.0.1", "has no port"), ("--endpoints=::1:2379", "needs brackets"),
    ("--endpoints=unix:missing", "No such file"), ("--endpoints=missing.test.:2379", "lookup missing.test."),
    (f"HTTPS_PROXY=127.0.0.1:1 --endpoints={FAR}:2379", "the proxy 127.0.0.1:1 of HTTPS_PROXY: Connection refused"),
    (f"HTTPS_PROXY={PROXY} --endpoints={FAR}:2379", "HTTP status 407"),
]


def relay(one, port):
    with socket.create_connection(("127.0.0.1", port)) as other, contextlib.suppress(OSError):
        while ready := select.select([one, other], [], [], 60)[0]:
            if not (data := ready[0].recv(65536)):
                return
            (other if ready[0] is one else one).sendall(data)


class Proxy(socketserver.StreamRequestHandler):
    def handle(self):
        head = [line.decode("latin-1") for line in iter(lambda: self.rfile.readline().strip(), b"")]
        if not any(line.endswith("Basic dXNlcjpwQHNz") for line in head):
            self.wfile.write(b"HTTP/1.1 407 Proxy Authentication Required\r\n\r\n")
            return
        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
        relay(self.request, int(head[0].split()[1].rsplit(":", 1)[1]))


class ToPlainMember(socketserver.BaseRequestHandler):
    def handle(self):
        relay(self.request, 2379)


def serve(family, address, handler):
    kind = type("Server", (socketserver.ThreadingTCPServer,), {"address_family": family, "daemon_threads": True})
    threading.Thread(target=kind(address, handler).serve_forever, daemon=True).start()


def replace_file(path, text):
    """In this test's mount namespace."""
    with open(os.path.basename(path), "w") as file:
        file.write(text)
    subprocess.run(["mount", "--bind", os.path.basename(path), path], check=True)


def set_up_network(stack):
    subprocess.run(["ip", "address", "add", "fe80::1/64", "dev", "lo", "nodad"], check=True)
    serve(socket.AF_INET, ("127.0.0.1", 3128), Proxy)
    serve(socket.AF_INET6, ("fe80::1", 2390, 0, socket.if_nametoindex("lo")), ToPlainMember)
    serve(socket.AF_UNIX, "\0kvd", ToPlainMember)
    stack.enter_context(socket.create_server(("127.0.0.9", 2379)))
    stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)).bind(("127.0.0.54", 53))
    stack.enter_context(Process(".", "dns", [
        "dnsmasq", "-k", "-C", "/dev/null", "-u", "root", "-g", "root", "--pid-file=", "-R", "-h", "-z", "-a", "127.0.0.53",
        "--local=/test/", "--host-record=searched.kv.test,127.0.0.1"]))
    replace_file("/etc/hosts", f"127.0.0.1 localhost etcd-0.etcd wrong.test\n127.0.0.9 two.test\n{FAR} two.test\n")
    replace_file("/etc/resolv.conf", "nameserver 127.0.0.54\nnameserver 127.0.0.53\nsearch kv.test\noptions timeout:1\n")


def start_members(stack, kvd):
    authority = Authority(".")
    authority.issue("wild", hosts="DNS:*.etcd,IP:127.0.0.1")
    authority.issue("client")
    authority.issue("expired", days=-1)
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:1024", "-nodes", "-subj", "/CN=short", "-addext",
                    "subjectAltName=IP:127.0.0.1", "-keyout", "short.key", "-out", "short.pem"], check=True, capture_output=True)
    os.mkdir("other")
    Authority("other").issue("client")
    members = []
    for name, (clients, peer, certificate, flags) in SERVERS.items():
        files = [f"--{side}{kind}-file={certificate}.{ending}" for side in ("", "peer-")[:1 + peer.startswith("https")]
                 for kind, ending in (("cert", "pem"), ("key", "key")) if certificate]
        members.append(stack.enter_context(Process(".", name, [
            kvd, "--data-dir", name, "--listen-client-urls", clients, "--advertise-client-urls", clients.split(",")[0],
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}",
            *files, *flags])))
    for member in members:
        wait_until(f"ready: {member.command}", lambda member=member: "ready to serve client requests" in member.log(), 60)


def get(program, case, seconds):
    words = case.split(" ")
    flags = next(i for i, word in enumerate(words) if word.startswith("--"))
    variables = {"NO_PROXY": "", "no_proxy": "",
                 **dict(word.split("=", 1) for word in words[:flags])}
    return run([program, *words[flags:], f"--command-timeout={seconds}s", "get", "k"], variables, timeout=90)


def works(program, case):
    result = get(program, case, 30)
    return result.returncode != 0 and f"{program} {case}: {result.stderr}"


def fails(program, case, cause):
    # The longer time is for a busy machine.
    for seconds in (1.5, 15):
        result = get(program, case, seconds)
        if result.returncode == 0 or cause in result.stderr:
            return result.returncode == 0 and f"{program} {case} succeeds"
    return f"{program} {case}: no {cause!r} in {result.stderr}"


def main():
    args = testing.arguments(__doc__)
    testing.need_program("dnsmasq")
    testing.enter_own_network(FAR)
    kvd, kvctl = (os.path.abspath(testing.need_helper(args, name)) for name in ("kvd", "kvctl"))
    etcdctl = releases.program("3.7", "etcdctl", build=False)
    with Scratch() as scratch, contextlib.ExitStack() as stack:
        os.chdir(scratch)
        set_up_network(stack)
        start_members(stack, kvd)
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            checks = [pool.submit(works, program, case) for case in WORKS for program in (kvctl, etcdctl)]
            checks += [pool.submit(works, kvctl, case) for case in WORKS_ONLY_IN_KVCTL]
            checks += [pool.submit(fails, kvctl, case, cause) for case, cause in FAILS]
            checks += [pool.submit(fails, etcdctl, case, "") for case, _ in FAILS]
        wrong = [check.result() for check in checks if check.result()]
        assert not wrong, "\n".join(wrong)
        testing.step(f"{len(WORKS) + len(WORKS_ONLY_IN_KVCTL)} ways to connect work, and {len(FAILS)} fail with their cause")


main()
