"""A network of its own for one setup: addresses, name servers, proxies and members. Needs root."""
import base64
import contextlib
import ctypes
import errno
import http.client
import json
import os
import platform
import socket
import struct
import subprocess
import threading
import urllib.parse

from lib.cluster import clean_environment, die_with_parent, wait_until

NAME_SERVER = "127.0.0.53"
# Packets to these addresses vanish.
SILENT_V4, SILENT_V6 = "198.51.100.9", "2001:db8:1::9"
PATIENCE = 60  # seconds, for what is expected to happen


def address(n):
    """Of member n. It is no loopback address, so proxy variables apply to it."""
    return f"192.0.2.{n}"


def run(command):
    return subprocess.run(command.split(), check=True, capture_output=True, text=True, timeout=30).stdout


def in_background(function, *arguments):
    def guarded():
        with contextlib.suppress(OSError):
            function(*arguments)

    threading.Thread(target=guarded, daemon=True).start()


def accepts(host, port):
    try:
        socket.create_connection((host, port), 5).close()
        return True
    except OSError:
        return False


def forbid_ipv6():
    """In a new process: socket(AF_INET6) fails as on a kernel without IPv6."""
    die_with_parent()
    socket_call = {"x86_64": 41, "aarch64": 198}[platform.machine()]
    load, jump_if_equal, give = 0x20, 0x15, 0x06
    program = [(load, 0, 0, 0), (jump_if_equal, 0, 3, socket_call), (load, 0, 0, 16), (jump_if_equal, 0, 1, socket.AF_INET6),
               (give, 0, 0, 0x50000 | errno.EAFNOSUPPORT), (give, 0, 0, 0x7fff0000)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in program))
    pr_set_seccomp, mode_filter = 22, 2
    assert ctypes.CDLL(None).prctl(pr_set_seccomp, mode_filter, struct.pack("HP", len(program), ctypes.addressof(code))) == 0


class Server:
    """A member. Its clients use 127.0.0.N:2379."""

    def __init__(self, n, command, environment, prepare):
        self.n = n
        with open(f"m{n}.log", "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, preexec_fn=prepare,
                                            env=environment)

    def log(self):
        with open(f"m{self.n}.log", errors="replace") as log:
            return log.read()

    def call(self, path, body, timeout=3):
        """The response, or None."""
        connection = http.client.HTTPConnection(f"127.0.0.{self.n}", 2379, timeout=timeout)
        try:
            connection.request("POST", "/v3/" + path, json.dumps(body))
            response = connection.getresponse()
            return json.load(response) if response.status == 200 else None
        except (OSError, ValueError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def put(self, key="k", value=b"v"):
        return self.call("kv/put", {"key": base64.b64encode(key.encode()).decode(), "value": base64.b64encode(value).decode()})

    def has(self, key):
        request = {"key": base64.b64encode(key.encode()).decode(), "serializable": True, "keys_only": True}
        return "kvs" in (self.call("kv/range", request) or {})

    def stop(self):
        self.process.kill()
        self.process.wait(30)


class Proxy:
    """An HTTP and SOCKS 5 proxy for user:p@ss. It alone knows the names mN.behind.test. `ways` are those that were used."""

    login = "user:p%40ss@127.0.0.1:3128"

    def __init__(self, refuses=False):
        self.refuses = refuses
        self.fails = False  # as if it could not reach the servers
        self.failures = 0
        self.ways = set()
        self.paths = set()
        self.listener = socket.create_server(("127.0.0.1", 3128))
        in_background(self._accept)

    def _accept(self):
        while True:
            in_background(self._serve, self.listener.accept()[0])

    def _serve(self, client):
        with client, client.makefile("rb") as reader:
            if reader.peek(1)[:1] == b"\5":
                self._socks(client, reader)
            elif reader.peek(1):
                self._http(client, reader)

    def _socks(self, client, reader):
        reader.read(reader.read(2)[1])
        client.sendall(b"\5\2")
        user = reader.read(reader.read(2)[1])
        assert (user, reader.read(reader.read(1)[0])) == (b"user", b"p@ss")
        client.sendall(b"\1\0")
        kind = reader.read(4)[3]
        host = reader.read(reader.read(1)[0]).decode() if kind == 3 else socket.inet_ntoa(reader.read(4))
        with self._connect("SOCKS", host, int.from_bytes(reader.read(2), "big")) as server:
            client.sendall(b"\5\0\0\1" + bytes(6))
            self._relay(client, reader, server)

    def _http(self, client, reader):
        method, target, _ = reader.readline().decode().split()
        fields = http.client.parse_headers(reader)
        if self.refuses or fields["Proxy-Authorization"] != "Basic " + base64.b64encode(b"user:p@ss").decode():
            client.sendall(b"HTTP/1.1 403 Forbidden\r\nConnection: close\r\n\r\nAsk your administrator to remove the rule.")
            return
        if self.fails:
            client.sendall(b"HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\n\r\n")
            self.failures += 1
            return
        url = urllib.parse.urlsplit("//" + target if method == "CONNECT" else target)
        with self._connect("CONNECT" if method == "CONNECT" else "forward", url.hostname, url.port) as server:
            if method == "CONNECT":
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
            else:
                self.paths.add(url.path)
                kept = "".join(f"{name}: {value}\r\n" for name, value in fields.items() if "onnection" not in name)
                server.sendall(f"{method} {url.path} HTTP/1.1\r\n{kept}Connection: close\r\n\r\n".encode())
            self._relay(client, reader, server)

    def _connect(self, way, host, port):
        self.ways.add(way)
        return socket.create_connection((address(host[1]) if host.endswith(".behind.test") else host, port))

    @staticmethod
    def _relay(client, reader, server):
        def copy(read, to):
            with contextlib.suppress(OSError, ValueError):
                while data := read(65536):
                    to.sendall(data)
            with contextlib.suppress(OSError):
                to.shutdown(socket.SHUT_RDWR)

        in_background(copy, reader.read1, server)
        copy(server.recv, client)


class Network:
    """Moves the calling process, which must have one thread, into new namespaces, and into `directory`."""

    def __init__(self, binary, directory):
        self.binary = binary
        self.runs_kvd = os.path.basename(binary) == "kvd"
        self.servers = []
        self.dnsmasq = None
        self.sockets = []
        new_network, new_mounts, new_host_name = 0x40000000, 0x00020000, 0x04000000
        assert ctypes.CDLL(None).unshare(new_network | new_mounts | new_host_name) == 0
        os.chdir(directory)
        run("mount --make-rprivate /")
        socket.sethostname("localhost")
        self.hosts()
        self.resolver(f"nameserver {NAME_SERVER}")
        # As in a container image without a distribution.
        self.write("host.conf")
        for name in "hosts", "resolv.conf", "host.conf":
            if os.path.exists("/etc/" + name):
                run(f"mount --bind {name} /etc/{name}")
        self.write("commands", "link set lo up", *(f"address add {address(n)}/32 dev lo" for n in (1, 2, 3, 4, 99)),
                   "link add name hole type veth peer name other", "link set dev hole arp off up", "link set dev other up",
                   "address add 198.51.100.1/24 dev hole", "address add 2001:db8:1::1/64 dev hole nodad")
        run("ip -batch commands")

    @staticmethod
    def write(path, *lines):
        with open(path, "w") as file:
            file.writelines(line + "\n" for line in lines)

    def hosts(self, *lines):
        self.write("hosts", "::1 localhost", "127.0.0.1 localhost", *lines)

    def resolver(self, *lines):
        self.write("resolv.conf", *lines)

    @staticmethod
    def connect_from_elsewhere():
        """Connections to the members come from address(99), unless they choose their source."""
        for n in 1, 2, 3:
            run(f"ip route replace local {address(n)} dev lo table local src {address(99)}")

    def dns(self, *options, members=(1, 2)):
        """Starts or replaces the name server of kv.test, where mN has the address of member N."""
        if self.dnsmasq:
            self.dnsmasq.kill()
            self.dnsmasq.wait(30)
        self.dnsmasq = subprocess.Popen(
            ["dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--bind-interfaces",
             f"--listen-address={NAME_SERVER}", "--local=/test/", "--local=/arpa/", "--local=/svc/",
             *(f"--address=/m{n}.kv.test/{address(n)}" for n in members), *options],
            stderr=subprocess.DEVNULL, preexec_fn=die_with_parent)
        wait_until("dnsmasq listens", lambda: accepts(NAME_SERVER, 53), PATIENCE)

    def slow_dns(self, host, delay=None):
        """A name server that passes queries on after `delay` seconds, or never. Returns the list of its queries."""
        listener, queries = socket.socket(type=socket.SOCK_DGRAM), []
        listener.bind((host, 53))

        def relay(query, sender):
            threading.Event().wait(delay)
            with socket.socket(type=socket.SOCK_DGRAM) as upstream:
                upstream.sendto(query, (NAME_SERVER, 53))
                listener.sendto(upstream.recv(4096), sender)

        def serve():
            while True:
                queries.append(listener.recvfrom(4096))
                if delay is not None:
                    in_background(relay, *queries[-1])

        in_background(serve)
        return queries

    def occupy(self, host, port, **options):
        self.sockets.append(socket.create_server((host, port), family=socket.AF_INET6 if ":" in host else socket.AF_INET,
                                                 **options))

    def start(self, n, *flags, environment=None, prepare=die_with_parent):
        """Member n, alone unless the flags say otherwise. Later flags replace earlier ones."""
        client, peer = f"http://127.0.0.{n}:2379", f"http://{address(n)}:2380"
        command = [self.binary, f"--name=m{n}", f"--data-dir=m{n}", f"--listen-client-urls={client}",
                   f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                   *flags]
        inherited = {name: value for name, value in clean_environment().items() if not name.lower().endswith("_proxy")}
        self.servers.append(Server(n, command, {**inherited, **(environment or {})}, prepare))
        return self.servers[-1]

    def cluster(self, url, *flags, size=2, running=(1, 2), **options):
        """`url`: the peer URLs. In it and in the flags, {n} is the number of a member."""
        everyone = ",".join(f"m{n}={url.format(n=n)}" for n in range(1, size + 1))
        return [self.start(n, f"--initial-cluster={everyone}", f"--initial-advertise-peer-urls={url.format(n=n)}",
                           *(flag.format(n=n) for flag in flags), **options) for n in running]

    def close(self):
        for server in self.servers:
            server.stop()


def outcome(*servers, within=PATIENCE):
    """"serves" once all of them take writes; otherwise "exits" or "no quorum"."""
    def decided():
        if any(server.process.poll() is not None for server in servers):
            return "exits"
        return all(server.put() for server in servers) and "serves"

    try:
        return wait_until("an outcome", decided, within, 0.2)
    except AssertionError:
        return "no quorum"
