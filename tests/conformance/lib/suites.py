"""Other people's test suites for etcd, as they are, on a server program: kvd, or an etcd for comparison.

They are Go modules, and building them takes minutes the first time. Each test runs in a process and a network namespace of
its own. So tests with fixed ports can run side by side, and a test that hangs or crashes affects no other."""
import concurrent.futures
import functools
import json
import os
import re
import subprocess
import tempfile

from lib import releases, testing
from lib.cluster import clean_environment
from lib.releases import RELEASES, ROOT, program

KUBERNETES = "0.37.4"  # of the k8s.io modules: Kubernetes 1.37.4
TEST_SERVER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "testserver.go")
PASS, FAIL, SKIP = "PASS", "FAIL", "SKIP"
# The namespace of process IDs ends the servers that a test leaves behind.
ISOLATED = ["setpriv", "--pdeathsig=KILL", "unshare", *(["--map-root-user"] if os.geteuid() != 0 else []), "--net", "--pid",
            "--mount-proc", "--kill-child"]


def go(directory, *arguments):
    # As build-etcd.sh builds, so that both use the same compiled packages.
    environment = {**os.environ, "GOTOOLCHAIN": "auto", "GOFLAGS": "-mod=mod -trimpath", "CGO_ENABLED": "0"}
    result = subprocess.run([releases.go(), *arguments], cwd=directory, env=environment,
                            capture_output=True, text=True, check=False)
    assert result.returncode == 0, f"the suite cannot be built: {result.stderr}"
    return result.stdout.strip()


def write(path, text):
    with open(path, "w", encoding="utf-8") as file:
        file.write(text)


class Suite:
    """`package`: of the Go module, below which the tests are."""

    # Most tests wait for timeouts, so more of them run at a time than there are processors.
    tests_per_processor = 3
    # A shell command that runs the test program "$@". $PROOF_SERVER is the server, and $TMPDIR an empty folder.
    script = '"$@"'

    def __init__(self, title, module, version, package):
        self.title = title
        self.module = module
        self.version = version
        self.package = package

    def build(self, directory):
        """Returns the program with the tests, and the folder in which it has to run."""
        raise NotImplementedError

    def environment(self):
        return {}

    @functools.cache
    def built(self, work):
        if subprocess.run([*ISOLATED, "true"], check=False).returncode != 0:
            testing.skip("needs root, or user namespaces")
        directory = os.path.join(os.path.abspath(work), "suites", self.module.replace("/", "_"))
        os.makedirs(directory, exist_ok=True)
        return self.build(directory)

    def tests(self, work, pattern="."):
        """The names of the top-level tests that match."""
        with tempfile.NamedTemporaryFile("r") as log:
            self.execute(work, program("3.7", "etcd"), ["-test.list", pattern], log.name)
            listed = log.read()
        names = re.findall(r"^Test\S*$", listed, re.MULTILINE)
        assert names, f"{self.title} has no test for {pattern}: {listed}"
        return names

    def execute(self, work, server, arguments, log):
        binary, folder = self.built(work)
        with tempfile.TemporaryDirectory() as scratch, open(log, "w", encoding="utf-8") as output:
            environment = {**clean_environment(), **self.environment(), "PROOF_SERVER": os.path.abspath(server),
                           "TMPDIR": scratch}
            del environment["ETCDCTL_API"]  # etcdctl 3.7 warns of it, and tests count the lines of its output
            return subprocess.run([*ISOLATED, "sh", "-ec", f"ip link set lo up\n{self.script}", "sh", binary, *arguments],
                                  cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output,
                                  check=False).returncode

    def run(self, work, server, tests, logs, minutes=15):
        """Returns PASS, FAIL or SKIP for each test. Its output is the file TEST.RESULT in the folder `logs`. A test that
        has such a file already does not run again. `minutes`: the time limit of each test."""
        os.makedirs(logs, exist_ok=True)

        def run_one(test):
            log = os.path.join(logs, test)
            for result in (PASS, FAIL, SKIP):
                if os.path.exists(f"{log}.{result}"):
                    return result
            code = self.execute(work, server, ["-test.v", f"-test.run=^{test}$", f"-test.timeout={minutes}m"], log)
            if code < 0:
                raise KeyboardInterrupt
            with open(log, encoding="utf-8", errors="replace") as output:
                end = re.search(rf"^--- (PASS|SKIP): {test} ", output.read(), re.MULTILINE)
            # Not the exit code: etcd's suites also fail if a goroutine of the test itself outlives it.
            result = end[1] if end else FAIL
            os.replace(log, f"{log}.{result}")
            return result

        with concurrent.futures.ThreadPoolExecutor(self.tests_per_processor * os.cpu_count()) as pool:
            return dict(zip(tests, pool.map(run_one, tests)))


class EtcdSuite(Suite):
    """etcd's end-to-end tests, which start the programs etcd, etcdctl and etcdutl."""

    script = """ln -s "$PROOF_SERVER" "$TMPDIR/etcd"
                ln -s "$PROOF_TOOLS/etcdctl" "$PROOF_TOOLS/etcdutl" "$TMPDIR"
                "$@" -bin-dir "$TMPDIR" """

    def __init__(self, package):
        super().__init__(f"etcd, end-to-end tests: {package}", "go.etcd.io/etcd/tests/v3", RELEASES["3.7"], package)

    def build(self, directory):
        binary = os.path.join(directory, f"{self.package}-{self.version}.test")
        write(os.path.join(directory, "go.mod"),
              f"module kvd/suites\n\ngo 1.26\n\nrequire {self.module} v{self.version}\n")
        if not os.access(binary, os.X_OK):
            testing.step(f"building {self.title}")
            go(directory, "test", "-c", "-tags", "e2e", "-o", binary + ".new", f"{self.module}/{self.package}")
            os.replace(binary + ".new", binary)
        return binary, os.path.join(go(directory, "list", "-m", "-f", "{{.Dir}}", self.module), self.package)

    def environment(self):
        return {"PROOF_TOOLS": os.path.dirname(program("3.7", "etcdctl"))}


class KubernetesModule(Suite):
    """A module of Kubernetes. All of them are built together, at one release."""

    tests_per_processor = 2

    def __init__(self, title, module, package):
        super().__init__(title, module, KUBERNETES, package)

    def build(self, directory):
        directory = os.path.join(os.path.dirname(directory), "kubernetes")
        os.makedirs(directory, exist_ok=True)
        # The name that "go test" gives. A test expects it as the name of a field manager.
        binary = os.path.join(directory, self.version, f"{os.path.basename(self.package)}.test")
        if not os.access(binary, os.X_OK):
            testing.step(f"building {self.title}")
            self.prepare(directory)
            go(directory, "test", "-c", "-overlay", "overlay.json", "-o", binary + ".new", f"{self.module}/{self.package}")
            os.replace(binary + ".new", binary)
        return binary, os.path.join(go(directory, "list", "-m", "-f", "{{.Dir}}", self.module), self.package)

    def prepare(self, directory):
        """A module that requires the others, and has our test server in the place of theirs."""
        requires = "".join(f"\t{module} v{self.version}\n" for module in ("k8s.io/apiserver", "k8s.io/apiextensions-apiserver"))
        write(os.path.join(directory, "go.mod"), f"module kvd/suites\n\ngo 1.26\n\nrequire (\n{requires})\n")
        # Without an import, "go mod tidy" would drop the requirements.
        write(os.path.join(directory, "tools.go"), """//go:build tools

package suites

import (
	_ "k8s.io/apiextensions-apiserver/test/integration/fixtures"
	_ "k8s.io/apiserver/pkg/storage/etcd3/testserver"
)
""")
        go(directory, "mod", "tidy")
        # An overlay cannot replace files below Go's module cache, but it can below a link to it.
        link = os.path.join(directory, "apiserver")
        if os.path.lexists(link):
            os.remove(link)
        os.symlink(go(directory, "list", "-m", "-f", "{{.Dir}}", "k8s.io/apiserver"), link)
        go(directory, "mod", "edit", "-replace", "k8s.io/apiserver=./apiserver")
        replaced = os.path.join(link, "pkg/storage/etcd3/testserver/test_server.go")
        write(os.path.join(directory, "overlay.json"), json.dumps({"Replace": {replaced: TEST_SERVER}}))


class StorageSuite(KubernetesModule):
    """The storage layer of the API server. Each test starts a cluster of its own (testserver.go)."""

    def __init__(self, package, members=1):
        title = f"Kubernetes, storage layer: {package}" + (f", {members} members" if members > 1 else "")
        super().__init__(title, "k8s.io/apiserver", f"pkg/storage/{package}")
        self.members = members

    def environment(self):
        return {"PROOF_MEMBERS": str(self.members)}


class ApiServerSuite(KubernetesModule):
    """An API server for custom resources. Its tests expect a running member."""

    script = """"$PROOF_SERVER" --data-dir="$TMPDIR/data" --unsafe-no-fsync --log-level=error &
                timeout 60 sh -c 'until curl -sf "$KUBE_INTEGRATION_ETCD_URL/readyz"; do sleep 0.1; done'
                "$@" """

    def __init__(self, package):
        super().__init__(f"Kubernetes, API server: {package}", "k8s.io/apiextensions-apiserver", package)

    def environment(self):
        # A test program that is built with -trimpath finds its data below TEST_SRCDIR.
        return {"KUBE_INTEGRATION_ETCD_URL": "http://127.0.0.1:2379", "TEST_SRCDIR": go(ROOT, "env", "GOMODCACHE"),
                "TEST_WORKSPACE": "."}


SUITES = {
    "common": EtcdSuite("common"),
    "e2e": EtcdSuite("e2e"),
    "storage": StorageSuite("etcd3"),
    "storage-3": StorageSuite("etcd3", members=3),
    "cacher": StorageSuite("cacher"),
    "factory": StorageSuite("storagebackend/factory"),
    "apiserver": ApiServerSuite("test/integration"),
    "conversion": ApiServerSuite("test/integration/conversion"),
}
