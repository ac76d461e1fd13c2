"""Proxies in front of the page at /ui: Debian's nginx, Caddy and haproxy, and a tunnel that can lose connections."""
import contextlib
import os
import pathlib
import socket
import socketserver
import subprocess
import tempfile
import threading

from lib import testing
from lib.bootstrap import accepts
from lib.cluster import tied, wait_until


@contextlib.contextmanager
def _running(command, configuration, port):
    """`command` ends with the flag that names the configuration file."""
    testing.need_program(command[0])
    with tempfile.TemporaryDirectory() as home:
        path = pathlib.Path(home, "configuration")
        path.write_text(configuration)
        environment = {"PATH": os.environ["PATH"], "HOME": home}
        with subprocess.Popen(tied([*command, str(path)]), cwd=home, env=environment) as process:
            try:
                wait_until(f"{command[0]} listens", lambda: process.poll() is not None or accepts(port), 60)
                assert process.poll() is None, configuration
                yield
            finally:
                process.kill()


def nginx(servers, port):
    """`port` is one of those on which the blocks in `servers` listen."""
    folders = "".join(f"{kind}_temp_path {kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    return _running(["nginx", "-p", ".", "-e", "stderr", "-c"],
                    f"daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {folders} {servers} }}", port)


def caddy(sites, port):
    return _running(["caddy", "run", "--adapter=caddyfile", "--config"],
                    "{\nadmin off\nauto_https off\nlog {\nlevel ERROR\n}\n}\n" + sites, port)


def haproxy(sections, port):
    defaults = "global\nmaxconn 200\ndefaults\nmode http\ntimeout connect 5s\ntimeout client 50s\ntimeout server 50s\n"
    return _running(["haproxy", "-db", "-f"], defaults + sections, port)


class Tunnel(socketserver.ThreadingTCPServer):
    """Passes every byte from localhost to a port, as `kubectl port-forward` and ssh do."""
    daemon_threads = True

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection(("127.0.0.1", self.server.target)) as member:
                threading.Thread(target=self.copy, args=(member, self.request), daemon=True).start()
                self.copy(self.request, member)

        def copy(self, source, sink):
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    if data.startswith(b"POST /v3/watch"):
                        self.server.watches.add(self)
                    if self not in self.server.lost:
                        sink.sendall(data)
                if self not in self.server.lost:
                    sink.shutdown(socket.SHUT_RDWR)

    def __init__(self, target):
        super().__init__(("127.0.0.1", 0), Tunnel.Handler)
        self.target, self.port = target, self.server_address[1]
        self.watches, self.lost = set(), set()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def lose_watches(self):
        """Neither side learns of it."""
        assert self.watches
        self.lost |= self.watches

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()
