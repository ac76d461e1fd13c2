"""The thread that starts a member is slow, while the leader already calls the member's peer port."""
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lib import testing
from lib.cluster import Cluster


def main():
    args = testing.arguments(__doc__)
    testing.need_program("strace")
    with Cluster(args.implementation, 3) as cluster:
        leader, member = cluster.leader(), cluster.follower()
        member.stop()
        cluster.kvctl("put", "k", "v", endpoint=leader)
        # Only the main thread is traced. It binds the client port a second after the peer port.
        command = member.command()
        member.command = lambda: ["strace", "--daemonize", "-qq", "--output=/dev/null", "--trace=bind",
                                  "--inject=bind:delay_enter=1s", *command]
        member.start()
        member.wait_healthy()
        assert cluster.kvctl("get", "k", "--print-value-only", endpoint=member).stdout == "v\n"
        member.kill()  # LeakSanitizer cannot check a traced process at its exit


if __name__ == "__main__":
    main()
