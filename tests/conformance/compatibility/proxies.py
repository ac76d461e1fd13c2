"""`kvd gateway start` forwards connections as etcd's gateway does, and etcd's gRPC proxy works in front of kvd."""
import contextlib
import os
import socket
import socketserver
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import releases, testing
from lib.bootstrap import DOMAIN, Process, Scratch, accepts, start_dns
from lib.certificates import Authority, TlsCluster, both_sides, run
from lib.cluster import Cluster, clean_environment, free_port, wait_until

FAST = ["--heartbeat-interval=10", "--election-timeout=100"]


class Echo(socketserver.ThreadingTCPServer):
    """Sends its port, then all that it gets."""
    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError):
                self.request.sendall(b"%5d" % self.server.port)
                while data := self.request.recv(1 << 16):
                    self.request.sendall(data)

    def __init__(self, port=None):
        self.port = port or free_port()
        super().__init__(("127.0.0.1", self.port), Echo.Handler)
        threading.Thread(target=self.serve_forever, args=(0.02,), daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Gateway(Process):
    def __init__(self, args, directory, *flags, prefix=()):
        self.port = free_port()
        # etcd's own test puts the flags before "start".
        super().__init__(directory, f"gateway-{self.port}", [
            *prefix, args.implementation.binary, "gateway", *flags, "start", "--listen-addr", f"127.0.0.1:{self.port}"])
        wait_until("the gateway is ready",
                   lambda: "ready to proxy client requests" in self.log() or self.process.poll() is not None, 60)
        assert self.process.poll() is None, self.log()

    def connect(self):
        return socket.create_connection(("127.0.0.1", self.port), timeout=30)

    def reached(self, connections):
        """The ports of the servers behind so many connections; 0 for one that the gateway closes."""
        ports = []
        for _ in range(connections):
            with self.connect() as client:
                ports.append(int(client.recv(5, socket.MSG_WAITALL) or 0))
        return ports


def forwarding(args, directory):
    late = free_port()
    with Echo() as a, Echo() as b:
        endpoints = f"--endpoints=127.0.0.1:{a.port},https://localhost:{b.port}/,http://127.0.0.1:{late}"
        with (Gateway(args, directory, endpoints, "--retry-delay=100ms") as gateway,
              Gateway(args, directory, endpoints, "--retry-delay=1h") as patient):
            for one in (gateway, patient):
                assert set(one.reached(6)) == {a.port, b.port} and "deactivated endpoint" in one.log(), one.log()
            with Echo(late):
                wait_until("the endpoint is back", lambda: late in gateway.reached(3), 30)
                assert sorted(gateway.reached(6)) == sorted(2 * [a.port, b.port, late])
                assert late not in patient.reached(6)
            testing.step("endpoints take turns, and one that has failed returns after the retry delay")

            sent = os.urandom(20 << 20)
            with gateway.connect() as client, client.makefile("rb") as stream:
                threading.Thread(target=lambda: (client.sendall(sent), client.shutdown(socket.SHUT_WR))).start()
                assert stream.read()[5:] == sent
            gateway.process.terminate()
            assert gateway.process.wait(30) == 0
        with Gateway(args, directory, f"--endpoints=127.0.0.1:{late}", "--retry-delay=1h") as gateway:
            assert gateway.reached(2) == [0, 0]
            with Echo(late):
                assert gateway.reached(2) == [late, late]
        with Gateway(args, directory, f"--endpoints=127.0.0.1:{a.port}", prefix=["prlimit", "--nofile=64"]) as gateway:
            clients = [gateway.connect() for _ in range(60)]
            wait_until("the limit is reached", lambda: "new connections have to wait" in gateway.log(), 30)
            for client in clients:
                with client:
                    assert int(client.recv(5, socket.MSG_WAITALL)) == a.port
    testing.step("bytes arrive unchanged, and clients beyond the limit of open files wait")


def closed_connections(args, directory):
    """The first endpoint reads and closes. The second one must get no request that the first may have executed."""
    settings = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\6\4\0\0\0\0\0" + b"\0\3\0\1\1\1"
    headers = b"\0\0\1\1\5\0\0\0\1\x83"
    with socket.create_server(("127.0.0.1", free_port())) as first, Echo() as second:
        first.settimeout(30)
        endpoints = f"--endpoints=127.0.0.1:{first.getsockname()[1]},127.0.0.1:{second.port}"
        for sent, response, expected in ((settings, b"", b"%5d" % second.port + settings), (settings, b"x", b"x"),
                                         (settings + headers, b"", b""), (b"POST /v3/kv/put HTTP/1.1\r\n\r\n", b"", b"")):
            with Gateway(args, directory, endpoints) as gateway, gateway.connect() as client, client.makefile("rb") as stream:
                client.sendall(sent)
                with first.accept()[0] as accepted:
                    accepted.recv(len(sent), socket.MSG_WAITALL)
                    accepted.sendall(response)
                assert stream.read(5 + len(sent)) == expected, sent
    testing.step("a connection that is closed before its first request goes to the next endpoint")


def refusals(args):
    port = free_port()
    with Echo() as taken:
        for words, text in (
                ("start --endpoints=127.0.0.1", "is not host:port"),
                ("start --endpoints=127.0.0.1:70000", "is not host:port"),
                ("start --endpoints=", "no endpoints found"),
                ("start --listen-addr=x", "--listen-addr"),
                (f"start --endpoints=127.0.0.1:{port} --listen-addr=127.0.0.1:{taken.port}", "cannot listen"),
                (f"start --listen-addr=127.0.0.1:{port} --endpoints=localhost:{port}", "should not resolve to the gateway"),
                (f"start --listen-addr=0.0.0.0:{port} --endpoints=127.0.0.2:{port}", "should not resolve to the gateway"),
                ("start --retry-delay=1", "retry-delay"),
                ("start --endpoint=a", "unknown flag"),
                ("stop", "gateway start")):
            result = run([args.implementation.binary, "gateway", *words.split()])
            assert result.returncode == 1 and text in result.stderr, result
    result = run([args.implementation.binary, "gateway", "start", "--help"])
    assert result.returncode == 0 and "--retry-delay" in result.stdout, result
    testing.step("wrong settings are named")


def discovery(args, directory):
    testing.need_program("dnsmasq")
    authority = Authority(directory)
    os.mkdir(os.path.join(directory, "other"))
    other = Authority(os.path.join(directory, "other"))
    for name in ("member", "client"):
        authority.issue(name)
    cluster = TlsCluster([args.implementation], FAST + both_sides(authority), authority)
    with Echo() as a, Echo() as b, Echo() as c, cluster:
        member = cluster.members[0]
        # After the port come the priority and the weight.
        records = [("etcd-client", "localhost", f"{a.port},1,0"), ("etcd-client", "localhost", f"{b.port},2,0"),
                   ("etcd-client-w", "localhost", f"{a.port},1,1"), ("etcd-client-w", "localhost", f"{b.port},1,9"),
                   ("etcd-client-ssl-tls", "localhost", member.client_port), ("etcd-client-ssl-tls", "localhost", free_port())]
        with start_dns(directory, records) as dns:
            way = ["--discovery-srv", DOMAIN, "--discovery-dns-servers", dns.address, f"--endpoints=127.0.0.1:{c.port}"]
            with Gateway(args, directory, *way, "--insecure-discovery", "--discovery-srv-name=w") as gateway:
                ports = gateway.reached(300)
                assert 0 < ports.count(a.port) < ports.count(b.port) / 3, ports
            with Gateway(args, directory, *way, "--insecure-discovery") as gateway:
                assert gateway.reached(3) == 3 * [a.port]
                a.__exit__()
                assert gateway.reached(3) == 3 * [b.port]
            for flags in ([], ["--discovery-srv-name=tls", "--trusted-ca-file", other.ca]):
                with Gateway(args, directory, *way, *flags) as gateway:
                    assert gateway.reached(2) == 2 * [c.port] and "failed to validate" in gateway.log(), gateway.log()
            for flags in ([], ["--trusted-ca-file", authority.ca]):
                with Gateway(args, directory, *way, "--discovery-srv-name=tls", *flags) as gateway:
                    result = run(["etcdctl", *cluster.tool_flags, f"--endpoints=https://127.0.0.1:{gateway.port}",
                                  "put", "a", "b"])
                    assert result.stdout == "OK\n" and "deactivated" not in gateway.log(), (result, gateway.log())
            result = run([args.implementation.binary, "gateway", "start", *way, "--discovery-srv-name=none"])
            assert result.returncode == 1 and "dns lookup errors" in result.stderr, result
    testing.step("SRV records count with their priorities and weights, and are validated")


def grpc_proxy(args, directory):
    result = run([args.implementation.binary, "grpc-proxy", "start"])
    assert result.returncode == 1 and "etcd grpc-proxy start" in result.stderr, result
    port = free_port()
    with Cluster(args.implementation, 1, FAST) as cluster, Process(directory, "grpc-proxy", [
            releases.program("3.7", "etcd", build=False), "grpc-proxy", "start", f"--endpoints={cluster.endpoints}",
            f"--listen-addr=127.0.0.1:{port}", "--namespace=n/", f"--data-dir={directory}/proxy"]):
        wait_until("the proxy listens", lambda: accepts(port), 60)
        etcdctl = ["etcdctl", f"--endpoints=127.0.0.1:{port}", "--command-timeout=30s"]

        def ask(*words):
            return subprocess.check_output([*etcdctl, *words], text=True, timeout=60, env=clean_environment())

        lease = ask("lease", "grant", "100").split()[1]
        assert ask("put", "a", "1", "--lease", lease) == "OK\n" and ask("get", "a") == "a\n1\n"
        assert cluster.etcdctl("get", "n/a").stdout == "n/a\n1\n"
        assert "keepalived" in ask("lease", "keep-alive", "--once", lease)
        ask("lease", "revoke", lease)
        assert ask("lock", "l", "echo", "held") == "held\n"
        with Process(directory, "watch", [*etcdctl, "watch", "a", "--rev=1"]) as watch:
            wait_until("the events", lambda: watch.log().split() == ["PUT", "a", "1", "DELETE", "a"], 30)
    testing.step("etcd's gRPC proxy passes keys, leases, locks and watches on")


def main():
    args = testing.arguments(__doc__)
    with Scratch() as directory:
        forwarding(args, directory)
        closed_connections(args, directory)
        refusals(args)
        grpc_proxy(args, directory)
        discovery(args, directory)


if __name__ == "__main__":
    main()
