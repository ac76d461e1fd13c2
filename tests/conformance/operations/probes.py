"""What /livez and /readyz say of a member whose disk, or whose state machine, does not answer for a while. strace
makes them slow."""
import os
import subprocess
import sys
import time
import urllib.error
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment, die_with_parent, wait_until
from lib.slow import Slow

DISK_SECONDS = APPLY_SECONDS = 12  # longer than a request may take

def get(member, path):
    """(status, text, seconds)"""
    start = time.monotonic()
    try:
        with urllib.request.urlopen(member.client_url + path, timeout=30) as answer:
            status, text = answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        status, text = error.code, error.read().decode()
    return status, text, time.monotonic() - start


def put(cluster):
    """Without waiting for it."""
    return subprocess.Popen(["etcdctl", "--endpoints", cluster.endpoints, "--command-timeout=60s", "put", "a", "b"],
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, preexec_fn=die_with_parent,
                            env=clean_environment())


def main():
    args = testing.arguments(__doc__)
    testing.need_program("strace")
    if args.implementation.name != "kvd":
        testing.skip("the threads are those of kvd")
    with Cluster(args.implementation) as cluster:
        member = cluster.members[0]
        assert get(member, "/livez?verbose")[:2] == (200, "[+]serializable_read ok\nok\n")
        with Slow(member, "log", "fdatasync", DISK_SECONDS), put(cluster):
            time.sleep(2)
            assert get(member, "/readyz")[0] == 200, "the write can still succeed, and no other member would do better"
            wait_until("/readyz fails", lambda: get(member, "/readyz")[0] == 503, 20)
            status, text, _ = get(member, "/readyz")
            assert status == 503 and "[-]log_sync failed: the log has not been synced for" in text, text
            assert get(member, "/livez")[:2] == (200, "ok\n")
        testing.step("a disk that does not answer: not ready, and alive")

    with Cluster(args.implementation) as cluster:
        member = cluster.members[0]
        # The thread is to stop when it wakes up, where it holds no lock. So the tasks of the start must have ended.
        cluster.etcdctl("put", "a", "a")
        cluster.etcdctl("get", "a")
        with Slow(member, "apply", "futex,restart_syscall", APPLY_SECONDS), put(cluster):
            deadline = time.monotonic() + 60
            status, text, took = get(member, "/readyz")
            while status == 200 and time.monotonic() < deadline:
                status, text, took = get(member, "/readyz")
            assert status == 503 and "linearizable_read failed" in text, (status, text)
            assert took < APPLY_SECONDS - 2, took
            assert get(member, "/livez")[0] == 200
        testing.step(f"a state machine that does not answer: not ready after {took:.1f} s, and alive")


if __name__ == "__main__":
    main()
