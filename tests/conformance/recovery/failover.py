"""`kvctl failover` beside members whose state it cannot learn."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until

PATIENCE = 90


def unknown(args):
    with Cluster(args.implementation, 5) as cluster:
        survivor, odd, *lost = cluster.members
        cluster.settle()
        for member in (odd, *lost):
            member.kill()

        def plan(*flags):
            return cluster.kvctl("failover", *flags, endpoint=survivor, check=False)

        wait_until("a plan", lambda: plan("--dry-run").returncode == 0, PATIENCE)
        secure = odd.client_url.replace("http", "https")
        # With this election timeout, calls wait for the member's start for minutes.
        for flags in (["--auto-tls", f"--listen-client-urls={secure}"], ["--election-timeout=50000"]):
            odd.extra_args = flags
            odd.start()
            wait_until("the refusal", lambda: "--give-up=m1" in plan("--dry-run").stderr, PATIENCE)
            assert plan("--yes", "--wait=1s").returncode == 1 and survivor.alive()
            assert "given up: is removed" in plan("--dry-run", "--give-up=m1").stdout
            odd.kill()
    testing.step("a member that runs but gives no status stops a failover")


def main():
    args = testing.arguments(__doc__, scene=["unknown"])
    unknown(args)


main()
