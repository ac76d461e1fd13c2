"""Members that run as the files of deploy/ describe, at the addresses 10.0.0.1 to 10.0.0.5 of the test's own network."""
import contextlib
import os
import subprocess

from lib.bootstrap import Process
from lib.certificates import run
from lib.cluster import wait_until
from lib.releases import ROOT

DEPLOY = os.path.join(ROOT, "deploy")
DOMAIN = "example.com"
HOSTS = {f"m{i}": f"10.0.0.{i}" for i in range(1, 6)}


def script(path, *arguments):
    return subprocess.run([os.path.join(DEPLOY, path), *arguments], check=True, stdout=subprocess.PIPE, text=True).stdout


def static_list(size):
    return ["static", *(f"{name}={address}" for name, address in list(HOSTS.items())[:size])]


@contextlib.contextmanager
def systemd_members(bin_dir, root, size, way):
    """A healthy cluster with the settings of member-env.sh. The folder `root` stands for "/"."""
    pki = f"{root}/etc/kvd"
    script("certificates/make-certificates.sh", pki, "client", "kube-apiserver")
    with contextlib.ExitStack() as stack:
        members = []
        for name, address in list(HOSTS.items())[:size]:
            # On one machine, a connection comes from the address to which it goes. Members compare that address with
            # the certificate, so each certificate names all of them.
            script("certificates/make-certificates.sh", pki, "member", name, *HOSTS.values(), f"{name}.{DOMAIN}")
            settings = script("systemd/member-env.sh", name, address, *way)
            settings = settings.replace("/etc/kvd", pki).replace("/var/lib/kvd", f"{root}/{name}")
            members.append(stack.enter_context(Process(root, name, ["env", *settings.split(), f"{bin_dir}/kvd"])))

        def healthy():
            for member in members:
                assert member.process.poll() is None, member.log()
            said = run([f"{bin_dir}/kvctl", "--endpoints=https://10.0.0.1:2379", f"--cacert={pki}/ca.pem",
                        f"--cert={pki}/kube-apiserver.pem", f"--key={pki}/kube-apiserver.key", "endpoint", "health",
                        "--cluster"])
            return (said.stdout + said.stderr).count("is healthy") == size

        wait_until(f"{size} members are healthy", healthy, 60, 0.2)
        yield


def lintian(*arguments):
    """Fails at an error or a warning for which scripts/debian has no override."""
    subprocess.run(["lintian", "--allow-root", "--fail-on=error,warning", *arguments], check=True)
