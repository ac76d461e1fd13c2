"""Load from etcd's Go client (writers.go)."""
import json
import os
import shutil
import subprocess
import sys

from lib import releases, suites
from lib.cluster import clean_environment, tied, wait_until

WRITERS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "writers.go")


def build(args, source=WRITERS):
    """The path of the program. It has the module files of etcd's build, and so uses the packages compiled for that."""
    module = os.path.join(os.path.dirname(releases.program("3.7", "etcd", build=False)), "module")
    # One for each test, because tests run side by side.
    directory = os.path.abspath(os.path.join(args.work_dir, "go_writers", os.path.basename(sys.argv[0])))
    os.makedirs(directory, exist_ok=True)
    for name in ("go.mod", "go.sum"):
        shutil.copy(os.path.join(module, name), directory)
    shutil.copy(source, directory)
    suites.go(directory, "build", "-o", "writers", ".")
    suites.go(directory, "vet", ".")
    return os.path.join(directory, "writers")


class GoWriters:
    def __init__(self, program, members, count, client_files=""):
        self.process = subprocess.Popen(tied([program, str(count), *(member.endpoint for member in members)]), text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        env={**clean_environment(), "CLIENT_FILES": client_files})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait(10)

    def _read(self):
        line = self.process.stdout.readline()
        assert line, "the writers have exited"
        report = json.loads(line)
        assert not report["failures"], f"{len(report['failures'])} failures: {report['failures'][:5]}"
        return report["writes"]

    def writes(self):
        """How many writes are acknowledged. Fails if any request has failed."""
        self.process.stdin.write("\n")
        self.process.stdin.flush()
        return self._read()

    def await_writes(self, more):
        goal = self.writes() + more
        wait_until(f"{more} more writes", lambda: self.writes() >= goal, 120)

    def finish(self):
        """Stops the writers, which check the keys and the watch. Returns the number of writes."""
        self.process.stdin.close()
        return self._read()
