"""No step of an operator splits a cluster: the member with another history exits, and the majority goes on.

    tests/conformance/cluster/histories.py short|long"""
import base64
import json
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import fetch, wait_log
from lib.cluster import Cluster, clean_environment, wait_until

PATIENCE = 120


def call(member, path, **request):
    """The response of the JSON gateway, or None if the call fails."""
    try:
        status, _, body = fetch(f"{member.client_url}/v3/{path}", "POST", json.dumps(request).encode(), timeout=2)
    except OSError:
        return None
    return json.loads(body) if status == 200 else None


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def keys_of(member, serializable=False):
    """The set of all keys, or None if the member does not serve."""
    response = call(member, "kv/range", key=encoded("\0"), range_end=encoded("\0"), serializable=serializable)
    return response and {base64.b64decode(kv["key"]).decode() for kv in response.get("kvs", [])}


def put(member, key):
    wait_until(f"{member.name} accepts a put", lambda: call(member, "kv/put", key=encoded(key)), PATIENCE)


def expect_keys(members, keys):
    for member in members:
        found = wait_until(f"{member.name} serves", lambda member=member: keys_of(member), PATIENCE)
        assert found == keys, (member.name, found, keys)


def save(cluster, member, name):
    path = os.path.join(cluster.directory, name)
    cluster.kvctl("snapshot", "save", path, endpoint=member)
    return path


def restore(args, members, backup):
    """Stops the members, and replaces their data directories as docs/backup.md describes."""
    for member in members:
        if member.alive():
            member.kill()
        shutil.rmtree(member.data_dir)
        founders = ",".join(f"{m.name}={m.peer_url}" for m in member.cluster.founders)
        done = subprocess.run([testing.need_helper(args, "kvutl"), "snapshot", "restore", backup, "--data-dir", member.data_dir,
                               "--name", member.name, "--initial-advertise-peer-urls", member.peer_url,
                               "--initial-cluster", founders], capture_output=True, text=True, timeout=PATIENCE,
                              env=clean_environment(), check=False)
        assert done.returncode == 0, done.stderr


def start(members):
    for member in members:
        member.start()


def expect_exit(member):
    """The member exits without having served a read, and its last log line names the recovery."""
    def exited():
        for serializable in (True, False):
            found = keys_of(member, serializable)
            assert found is None, f"{member.name} serves {found}"
        return not member.alive()

    wait_until(f"{member.name} exits", exited, PATIENCE)
    assert member.process.returncode == 1 and " member recover " in member.log_tail(1), member.log_tail()


def expect_rejected(stranger, majority, keys):
    """Starts `stranger` beside a majority that runs. The majority keeps its data, and accepts writes."""
    expect_keys(majority, keys)
    stranger.start()
    expect_exit(stranger)
    marker = f"after-{len(keys)}"
    put(majority[0], marker)
    expect_keys(majority, keys | {marker})
    return keys | {marker}


def fill(cluster):
    """A backup with the key `saved`. The cluster also has the key `later`."""
    first = cluster.members[0]
    put(first, "saved")
    backup = save(cluster, first, "first.db")
    put(first, "later")
    expect_keys(cluster.members, {"saved", "later"})
    return backup


def restore_on_one_then_two(args):
    with Cluster(args.implementation, 3) as cluster:
        a, b, c = cluster.members
        backup = fill(cluster)
        restore(args, [a], backup)
        expect_rejected(a, [b, c], {"saved", "later"})
        testing.step("a member that was restored alone exits")

        peers = pathlib.Path(c.data_dir, "member/peers")
        wait_until("c has saved its peers", lambda: peers.exists() and b.client_url in peers.read_text(), PATIENCE)
        c.kill()
        restore(args, [a, b], backup)
        start([a, b])
        put(a, "restored")
        expect_rejected(c, [a, b], {"saved", "restored"})
        assert b.client_url in c.log_tail(1) and c.client_url not in c.log_tail(1), c.log_tail(1)
        testing.step("a member that missed the restore exits, and its command names the others")


def same_file_twice(args):
    with Cluster(args.implementation, 3) as cluster:
        a, b, c = cluster.members
        backup = fill(cluster)
        restore(args, cluster.members, backup)
        start(cluster.members)
        put(a, "first-restore")
        expect_keys(cluster.members, {"saved", "first-restore"})
        c.kill()
        restore(args, [a, b], backup)
        start([a, b])
        put(a, "second-restore")
        expect_rejected(c, [a, b], {"saved", "second-restore"})
        testing.step("a member that missed the second restore of one file exits")


def different_files(args):
    with Cluster(args.implementation, 3) as cluster:
        a, b, c = cluster.members
        earlier = fill(cluster)
        later = save(cluster, a, "second.db")
        restore(args, [a, b], earlier)
        restore(args, [c], later)
        start(cluster.members)
        expect_exit(c)
        put(a, "restored")
        expect_keys([a, b], {"saved", "restored"})
        testing.step("a member that was restored from another file exits")


def forced_beside_the_others(args):
    with Cluster(args.implementation, 3) as cluster:
        a, b, c = cluster.members
        fill(cluster)
        a.kill()
        put(b, "majority")
        a.extra_args = ["--force-new-cluster", "--skip-start-checks=leader"]
        a.start()
        put(a, "forced")
        # The operator has asked for a cluster of its own, so the forced member serves. It has removed the two others.
        for member in (b, c):
            wait_log(member, "refusing a member of another history", PATIENCE)
        put(b, "after-contact")
        expect_keys([b, c], {"saved", "later", "majority", "after-contact"})
        expect_keys([a], {"saved", "later", "forced"})
        testing.step("a forced cluster and the two other members exchange nothing")


def wiped_while_the_others_pause(args):
    with Cluster(args.implementation, 3) as cluster:
        a, b, c = cluster.members
        fill(cluster)
        a.kill()
        shutil.rmtree(a.data_dir)
        b.pause()
        c.pause()
        starts = a.log().count("serving peer traffic")
        a.start()
        wait_until("the wiped member has started", lambda: a.log().count("serving peer traffic") > starts, PATIENCE)
        b.resume()
        c.resume()
        expect_exit(a)
        put(b, "after")
        expect_keys([b, c], {"saved", "later", "after"})
        testing.step("a wiped founder that nobody could refuse at its start exits")


FORMS = {"short": [restore_on_one_then_two],
         "long": [same_file_twice, different_files, forced_beside_the_others, wiped_while_the_others_pause]}


def main():
    args = testing.arguments(__doc__, form=list(FORMS))
    for case in FORMS[args.form]:
        case(args)


if __name__ == "__main__":
    main()
