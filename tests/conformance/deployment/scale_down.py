"""`kvctl member leave --if-scaled-down`, the hook of a pod, beside a server that describes the StatefulSet.

The cluster refuses a removal while a member has not connected, as for 30 s after a restart if DNS has its old address.
The pod ends after its hook, so a hook that gives up early can cost the quorum. helm_cluster.py has real pods.
"""
import contextlib
import http.server
import json
import os
import pathlib
import shutil
import ssl
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Process, Scratch, is_ok
from lib.certificates import Authority
from lib.cluster import clean_environment, wait_until

HOSTS = [f"127.0.0.{number + 1}" for number in range(3)]
SPEC = {"replicas": 3}


class ApiServer(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps({"spec": SPEC}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def serve_api(scratch):
    authority = Authority(scratch)
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", "/var/run"], check=True)
    account = pathlib.Path("/var/run/secrets/kubernetes.io/serviceaccount")
    account.mkdir(parents=True)
    (account / "namespace").write_text("default")
    (account / "token").write_text("token")
    shutil.copy(authority.ca, account / "ca.crt")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("api"))
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 443), ApiServer)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def member(kvd, scratch, number):
    url, cluster = f"http://{HOSTS[number]}", ",".join(f"kvd-{n}=http://{host}:2380" for n, host in enumerate(HOSTS))
    return Process(scratch, f"kvd-{number}", [
        kvd, f"--name=kvd-{number}", f"--data-dir={scratch}/{number}", f"--initial-cluster={cluster}",
        f"--initial-advertise-peer-urls={url}:2380", f"--listen-peer-urls={url}:2380", f"--listen-client-urls={url}:2379",
        f"--advertise-client-urls={url}:2379"])


def main():
    args = testing.arguments(__doc__)
    testing.need_program("openssl")
    testing.enter_own_network()
    kvd, kvctl = (testing.need_helper(args, name) for name in ("kvd", "kvctl"))
    with Scratch() as scratch, contextlib.ExitStack() as stack:
        def hook(number):
            return stack.enter_context(Process(scratch, f"hook-{os.urandom(4).hex()}", [
                "env", "KUBERNETES_SERVICE_HOST=127.0.0.1", f"HOSTNAME=kvd-{number}", kvctl, f"--endpoints={HOSTS[number]}:2379",
                "member", "leave", "--if-scaled-down"]))

        def ends(process, code, text):
            assert process.process.wait(90) == code and text in process.log(), process.log()

        def await_ready(host):
            wait_until(f"{host} is ready", lambda: is_ok(f"http://{host}:2379/readyz"), 120, 0.1)

        serve_api(scratch)
        members = [stack.enter_context(member(kvd, scratch, number)) for number in range(3)]
        for host in HOSTS:
            await_ready(host)
        ends(hook(2), 0, "the member stays")
        testing.step("a pod that only restarts keeps its member")

        members[2].stop()
        await_ready(HOSTS[1])
        SPEC["replicas"] = 1
        staying, leaving = hook(0), hook(1)
        with contextlib.suppress(subprocess.TimeoutExpired):
            staying.process.wait(22)
        assert (staying.process.poll(), leaving.process.poll()) == (None, None), staying.log() + leaving.log()
        members[2].start()
        ends(leaving, 0, "has left the cluster")
        await_ready(HOSTS[2])
        ends(hook(2), 0, "has left the cluster")
        ends(staying, 0, "the member stays")
        subprocess.run([kvctl, "put", "alone", "yes"], env=clean_environment(), check=True, timeout=60)
        testing.step("the hooks wait for a member that connects late, and the remaining member has a quorum")


main()
