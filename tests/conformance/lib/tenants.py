"""A cluster for several tenants on loopback, which is set up by the commands of docs/tenants.md."""
import contextlib
import os
import re
import ssl
import subprocess
import urllib.request

from lib import guide
from lib.bootstrap import Process
from lib.cluster import adjacent_ports, clean_environment, wait_until

NEW_CLUSTER = "https://10.1.0.1:2379"


class Host(contextlib.ExitStack):
    """The members of a cluster file, with authentication on. Commands run in `directory`, as on a member."""

    def __init__(self, args, page, directory, size, *flags):
        super().__init__()
        self.page, self.directory, self.flags = page, directory, flags
        self.ports = [adjacent_ports()[0] for _ in range(size)]
        self.file, self.pki = f"{directory}/cluster.yaml", f"{directory}/pki"
        self.environment = {**clean_environment(), "KVCTL_CLUSTER_FILE": self.file,
                            "PATH": os.path.abspath(args.bin_dir) + os.pathsep + os.environ["PATH"]}
        self.kvd = os.path.join(args.bin_dir, "kvd")
        self.members = []
        os.makedirs(self.pki)

    def __enter__(self):
        super().__enter__()
        self.run("kvutl init " + " ".join(f"m{n}=127.0.0.1:{port}" for n, port in enumerate(self.ports)))
        self.run(f"kvutl client --cluster-file {self.file} prometheus --output {self.pki}")
        self.members = [self.enter_context(Process(self.directory, f"m{n}", self.command(n))) for n in range(len(self.ports))]
        wait_until("the cluster serves", lambda: self.attempt("kvctl endpoint health").returncode == 0, 60, 0.2)
        self.follow("kvctl user add root")
        return self

    def command(self, n):
        return [self.kvd, f"--cluster-file={self.file}", f"--name=m{n}", f"--data-dir={self.directory}/m{n}", *self.flags]

    @property
    def urls(self):
        return [f"https://127.0.0.1:{port}" for port in self.ports]

    def attempt(self, script):
        return subprocess.run(["bash", "-ec", script], cwd=self.directory, env=self.environment, stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, timeout=120, check=False)

    def run(self, script):
        done = self.attempt(script)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    def script(self, beginning, tenant="tenant-a", **fill):
        """The block of the page that begins so."""
        return self.page.take_block(beginning, {"tenant-a": tenant, "/etc/kubernetes/pki": self.pki, **fill})

    def follow(self, beginning, tenant="tenant-a", **fill):
        return self.run(self.script(beginning, tenant, **fill))

    def shows(self, beginning, tenant="tenant-a", answer="", **fill):
        """Runs a block of the page, and compares its output with the page's. `answer`: to a question."""
        output = self.run(f"exec 2>&1 <<< '{answer}'\n" + self.script(beginning, tenant, **fill))
        shown = re.sub(r"^\$ (.*\\\n)*.*\n", "", self.page.block(beginning), flags=re.MULTILINE)
        shown = re.sub(r"\b412\b", "…", shown).replace("/etc/kubernetes/pki", self.pki).replace("tenant-a", tenant)
        guide.expect_lines(beginning, shown.replace("9001", "…"), output)
        return output

    def add(self, tenant, max_bytes=None):
        """Returns the flags of its API server. With `max_bytes`, it has no rate of bytes, so that a test can fill it quickly."""
        fill = {"1GiB": f"{max_bytes} --bytes-per-second=0"} if max_bytes else {}
        return self.follow("$ kvctl tenant add", tenant, **fill).split()

    def files(self, user):
        """Its CA, certificate and key."""
        return [f"{self.pki}/kvd-{user}{end}" for end in ("-ca.pem", ".pem", ".key")]

    def tls(self, user):
        ca, certificate, key = self.files(user)
        context = ssl.create_default_context(cafile=ca)
        context.load_cert_chain(certificate, key)
        return context

    def kvctl_of(self, user):
        """The beginning of a command of this user, who has no cluster file."""
        ca, certificate, key = self.files(user)
        return f"env -u KVCTL_CLUSTER_FILE kvctl --endpoints {','.join(self.urls)} --cacert {ca} --cert {certificate} --key {key}"

    def get(self, user, path, member=0):
        with urllib.request.urlopen(self.urls[member] + path, context=self.tls(user), timeout=30) as response:
            return response.read().decode()

    def compact(self):
        revision = self.run("kvctl put /compacted now -w fields | sed -n 's/.*Revision\" : //p'").strip()
        self.follow("kvctl compaction", REVISION=revision)


def move(old, new, tenant, max_bytes, stop):
    """"Move a tenant to another cluster" with the shorter outage, up to the start of its API server, whose flags it returns."""
    flags = new.add(tenant, max_bytes)
    old.run(f"mkdir -p new; cp {' '.join(new.files(tenant))} new")
    old.shows("$ kvctl snapshot save", tenant, **{NEW_CLUSTER: new.urls[0]})
    stop()
    old.shows("$ kvctl snapshot save", tenant, **{NEW_CLUSTER: new.urls[0]})
    return flags


def page():
    return guide.Page("tenants.md")
