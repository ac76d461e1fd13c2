"""The checks of lib/canary.py fail when they should, and not when the test itself stands still."""
import contextlib
import io
import os
import subprocess
import sys
from collections.abc import Callable

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.canary import Canary
from lib.cluster import Cluster, clean_environment, wait_until


def fails(canary: Canary, text: str, mishap: Callable[[Canary], object]) -> None:
    try:
        with canary:
            wait_until("a put", lambda: canary.acknowledged, 60)
            mishap(canary)
    except AssertionError as error:
        assert text in str(error), error
        testing.step(f"as expected: {error}")
    else:
        raise AssertionError(f"the canary does not say: {text}")


def keep_abandoned_lease(cluster: Cluster, canary: Canary) -> None:
    wait_until("an abandoned lease", lambda: canary.abandoned.lease, 60)
    lease = f"{canary.abandoned.lease:x}"
    wait_until("the canary notices", lambda: cluster.kvctl("lease", "keep-alive", "--once", lease) and canary.abandoned.failures,
               60, 0.5)


def main() -> None:
    args = testing.arguments(__doc__)
    with Cluster(args.implementation) as cluster:
        def canary(**options: list[bytes]) -> Canary:
            return Canary(cluster.members, ttl=600, **options)

        fails(canary(), "applied twice", lambda one: cluster.kvctl("put", one.acknowledged[0].decode(), "again"))
        fails(canary(fresh=[b"own/"]), "applied twice", lambda _: [cluster.kvctl("put", "own/key", "v") for _ in range(2)])
        fails(canary(fresh=[b"unused/"]), "no key has", lambda _: None)
        fails(canary(), "are lost", lambda one: cluster.kvctl("del", one.acknowledged[0].decode()))
        fails(canary(), "has ended", lambda one: cluster.kvctl("lease", "revoke", f"{one.lease:x}"))
        fails(canary(), "an abandoned lease", lambda one: keep_abandoned_lease(cluster, one))
        with contextlib.redirect_stdout(io.StringIO()) as said, Canary(cluster.members, ttl=3) as late:
            # While this process is stopped, the shell waits for the end of the lease.
            has_ended = f"etcdctl --endpoints {cluster.endpoints} lease timetolive {late.lease:x} | grep -q expired"
            subprocess.run(["sh", "-c", f"kill -STOP $PPID; for i in $(seq 100); do sleep 0.5; {has_ended} && break; done; "
                                        "kill -CONT $PPID"], check=True, env=clean_environment())
        assert "gave up" in said.getvalue()


if __name__ == "__main__":
    main()
