"""With "Find what fills the store" of docs/monitoring.md, an operator finds the culprit in a full store, and makes the store take
writes again. cluster_guides.py runs the page's probes, and years.py its commands for certificates."""
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Process, Scratch
from lib.cluster import clean_environment, wait_until
from lib.stored_keys import json_object

CULPRIT = "/registry/configmaps/shop/state"


def config_map(namespace, name, manager):
    fields = [{"manager": manager, "operation": "Update", "time": "2026-12-17T21:30:08Z"}]
    return json_object("ConfigMap", namespace, name, "v1", {"managedFields": fields}, data={"a": "x" * 200_000})


def main():
    args = testing.arguments(__doc__)
    testing.enter_own_network()
    page = guide.Page("monitoring.md")
    os.environ["PATH"] = os.path.abspath(args.bin_dir) + os.pathsep + os.environ["PATH"]

    def attempt(command, value=b""):
        return subprocess.run(command.split(), input=value, env=clean_environment(), capture_output=True, timeout=60, check=False)

    def run(command, value=b""):
        done = attempt(command, value)
        assert done.returncode == 0, done
        return done.stdout.decode()

    with Scratch() as scratch, Process(scratch, "kvd", ["kvd", f"--data-dir={scratch}/data", "--quota-backend-bytes=8000000"]):
        wait_until("the member serves", lambda: attempt("kvctl endpoint health").returncode == 0, 60)
        assert "The cluster is healthy." in run(page.take("kvctl status"))
        run("kvctl put compact_rev_key 1")  # an API server's only key outside of its prefix
        for name in ("report-1", "report-2", "report-3"):
            run(f"kvctl put /registry/configmaps/ci/{name}", config_map("ci", name, "reporter"))
        state = config_map("shop", "state", "cart-operator")
        wait_until("a full store", lambda: b"database space exceeded" in attempt(f"kvctl put {CULPRIT}", state).stderr, 60, 0)

        def top():
            attempt(f"kvctl put {CULPRIT}", state)
            return "/registry/configmaps/shop/" in run(page.take("kvctl top --once"))

        wait_until("top names the busy keys", top, 30)
        namespaces = run(page.take("kvctl usage --most")).split("\nnamespaces\n")[1].splitlines()
        assert [line.split()[:2] for line in namespaces[:2]] == [["shop", "1"], ["ci", "3"]], namespaces
        assert CULPRIT in run(page.take("kvctl usage /registry/"))
        assert "cart-operator" in run(page.take("kvctl history")).split("\nfield managers\n")[1]
        testing.step("the commands name the namespace, the key and its writer in a full store")

        run("kvctl del /registry/configmaps/ci/ --prefix")
        revision = json.loads(attempt("kvctl status -w json").stdout)["members"][0]["revision"]
        assert f"compacted revision {revision}" in run(page.take("kvctl compaction", fill={"414": str(revision)}))
        wait_until("the store takes writes", lambda: attempt(f"kvctl put {CULPRIT}", state).returncode == 0, 30)
        testing.step("a compaction alone makes the store take writes again")


if __name__ == "__main__":
    main()
