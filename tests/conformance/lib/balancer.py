"""One address for several members, as a Service of Kubernetes gives it: a real haproxy that forwards TCP."""
import os

from lib.bootstrap import Process
from lib.cluster import READY_TIMEOUT, free_port, wait_until
from lib.network import accepts


class Balancer(Process):
    """A new connection goes to the first of `members` whose /readyz passes. Open connections are left alone.

    `check` has further options of haproxy for the checks, such as those for TLS."""

    def __init__(self, members, check="", host="127.0.0.1", port=None):
        port = port or free_port()
        self.client_url = self.endpoint = f"{members[0].client_url.split('://')[0]}://{host}:{port}"
        directory, name = members[0].cluster.directory, f"balancer-{host}-{port}"
        lines = ["global", "maxconn 400", "nbthread 1", "listen members", f"bind {host}:{port}", "mode tcp", "balance first",
                 "option httpchk GET /readyz", "timeout check 2s", "timeout connect 2s", "timeout client 1h", "timeout server 1h"]
        lines += [f"server {member.name} {member.client_url.split('://')[1]} check inter 500ms fall 2 rise 1 {check}"
                  for member in members]
        path = os.path.join(directory, name + ".cfg")
        with open(path, "w", encoding="utf-8") as file:
            print(*lines, sep="\n", file=file)
        super().__init__(directory, name, ["haproxy", "-db", "-f", path])
        wait_until("the balancer listens", lambda: accepts(host, port), READY_TIMEOUT)
