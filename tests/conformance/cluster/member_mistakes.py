"""Changes of the membership while a member is down or cannot be reached: none costs the quorum, and `kvctl status` reports it."""
import os
import socket
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from cluster.membership import NOT_IN_SYNC, refused
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.members import Walk, add, recover
from lib.metrics import scrape


def await_peer(member, peer_id, active):
    """Waits until the member has a connection to the other one, or has none."""
    def is_so():
        samples = scrape(member)["etcd_network_active_peers"].samples
        return [value for (_, labels), value in samples.items() if ("Remote", peer_id) in labels] == [int(active)]

    wait_until(f"{member.name} {'reaches' if active else 'misses'} {peer_id}", is_so, 60)


def stopped_learner(args, kvctl):
    with Cluster(args.implementation, 1) as cluster:
        voter, learner = cluster.members[0], cluster.spare("m1")
        add(cluster, learner, "--learner")
        old_id = cluster.member_ids()["m1"]
        await_peer(voter, old_id, active=True)
        learner.kill()
        cluster.members.remove(learner)
        await_peer(voter, old_id, active=False)
        refused(cluster, NOT_IN_SYNC, "member", "promote", "m1")
        cluster.kvctl("put", "a", "1")
        testing.step("a learner that has stopped is not promoted")

        parent = os.path.dirname(voter.data_dir)
        refused(cluster, f"{parent} is no data directory", "member", "recover", "m1", "--data-dir", parent)
        assert cluster.member_ids()["m1"] == old_id
        other = os.path.join(cluster.directory, "other")
        os.makedirs(os.path.join(other, "files"))
        with Walk([kvctl, "--endpoints", voter.endpoint, "member", "recover", "m1", "--data-dir", other]) as walk:
            walk.settings()
        assert os.listdir(other) == ["files"]
        testing.step("recover moves no directory but that of a member")

        cluster.members.append(learner)
        recover(cluster, learner, [kvctl, "--endpoints", voter.endpoint, "member", "recover", "m1",
                                   "--data-dir", learner.data_dir, "--peer-urls", learner.peer_url])
        assert cluster.member_ids()["m1"] != old_id
        cluster.wait_equal()
        testing.step("it is recovered under a new ID")


def dead_voter(args, kvctl):
    with Cluster(args.implementation, 3) as cluster:
        dead, new = cluster.follower(), cluster.spare("new")
        dead.kill()
        cluster.members.remove(dead)
        with Walk([kvctl, "--endpoints", cluster.endpoints, "member", "replace", dead.name, "--name=new",
                   "--peer-urls", new.peer_url]) as walk:
            new.joins = walk.settings()
            cluster.members.append(new)
            new.start()
            walk.finish()
        assert sorted(cluster.member_ids()) == sorted(member.name for member in cluster.members)
        cluster.wait_equal()
        testing.step("a dead voter of three is replaced")


def status_with_peer_url(cluster, member, url):
    """The restart closes the streams at the member's real URL."""
    cluster.kvctl("member", "update", member.name, "--peer-urls", url)
    cluster.wait_equal()
    member.stop()
    member.start()
    member.wait_healthy()
    return cluster.kvctl("--dial-timeout=20s", "status", check=False)


def wrong_peer_url(args):
    with Cluster(args.implementation, 3, ["--election-timeout=3000"]) as cluster:
        leader = cluster.leader()
        hidden, dead = (member for member in cluster.members if member is not leader)
        ids = cluster.member_ids()
        status = status_with_peer_url(cluster, hidden, cluster.spare("unused").peer_url)
        assert status.returncode == 1 and f"{dead.name} cannot reach {hidden.name}" in status.stdout, status
        testing.step("status names a member that the others cannot reach")

        dead.kill()
        await_peer(leader, ids[dead.name], active=False)
        removal = cluster.kvctl("member", "remove", hidden.name, endpoint=leader, check=False)
        assert removal.returncode == 1 and "unhealthy cluster" in removal.stderr, removal
        cluster.kvctl("put", "a", "1", endpoint=leader)
        testing.step("it is not removed while the quorum needs it")


def silent_peer_url(args):
    """A dial to such a URL fails only after seconds. Meanwhile the member's own connections make it look reachable."""
    with Cluster(args.implementation, 3) as cluster, socket.create_server(("127.0.0.1", 0)) as silent:
        hidden = cluster.follower()
        status = status_with_peer_url(cluster, hidden, f"http://127.0.0.1:{silent.getsockname()[1]}")
        assert status.returncode == 1 and f"cannot reach {hidden.name}" in status.stdout, status
        testing.step("status names a member whose peer URL does not respond")


def main():
    args = testing.arguments(__doc__)
    kvctl = testing.need_helper(args, "kvctl")
    stopped_learner(args, kvctl)
    dead_voter(args, kvctl)
    wrong_peer_url(args)
    silent_peer_url(args)


if __name__ == "__main__":
    main()
