"""kvd beside members of a released etcd that authenticate: what they refuse has no effect on kvd either, whichever kind
leads; also on a kvd that joins later and replays the log. With etcd 3.7, whose permissions kvd has, also under random
users, roles and permissions (MIXED_SEED chooses them), and after restarts."""
import json
import os
import random
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.calls import b64, call, log_in
from lib.cluster import Cluster, wait_until
from lib.members import add
from lib.releases import RELEASES, released_etcd

USERS = ["role add some", "role grant-permission some readwrite a c", "role grant-permission some read c d",
         "user add ann:pw", "user grant-role ann some", "user add root:pw", "user grant-role root root", "auth enable"]
# The operations of the user ann: (arguments, whether they are permitted).
REQUESTS = [("put a 1", True), ("put c 1", False), ("put d 1", False), ("put b 1 --prev-kv", True), ("del a c", True),
            ("del a d", False), ("put b 2", True), ("user add bob:pw", False), ("role delete some", False)]


def txn(cluster, member, text, user):
    return cluster.etcdctl("--user", user, "txn", endpoint=member, stdin=text, check=False).returncode == 0


class Crowd:
    """Makes random requests in the names of random users, on random members."""

    USERS, ROLES, KEYS = ("root", "ann", "bob", "cat"), ("some", "more", "other"), "abcdefgh"

    def __init__(self, members, seed):
        self.members, self.random = members, random.Random(seed)
        self.tokens, self.lease, self.permitted, self.refused = {}, 0, 0, 0
        for role in self.ROLES:
            self.root("role/add", {"name": role})
        for user in self.USERS:
            self.root("user/add", {"name": user, "password": "pw"})
            self.root("user/grant", {"user": user, "role": "root" if user == "root" else "some"})
        self.root("enable", {})
        assert log_in(members[0], "root", "pw")

    def root(self, path, body):
        """Changes users and roles. It may be refused, for example because nothing changes."""
        member = self.random.choice(self.members)
        for _ in range(2):
            status, _ = call(member, "auth/" + path, body, self.tokens.get("root"))
            if status != 401:
                return
            self.tokens["root"] = log_in(member, "root", "pw")

    def interval(self):
        first, last = sorted(self.random.choices(self.KEYS + "i", k=2))
        return {"key": b64(first), **({"range_end": b64(last)} if first != last else {})}

    def change_users(self):
        user, role = self.random.choice(self.USERS[1:]), self.random.choice(self.ROLES)
        permission = {"permType": self.random.choice(("READ", "WRITE", "READWRITE")), **self.interval()}
        self.root(*self.random.choice([
            ("user/add", {"name": user, "password": "pw"}), ("user/delete", {"name": user}),
            ("user/changepw", {"name": user, "password": "pw"}), ("user/grant", {"user": user, "role": role}),
            ("user/grant", {"user": user, "role": role}), ("user/revoke", {"name": user, "role": role}),
            ("role/add", {"name": role}), ("role/delete", {"role": role}), ("role/grant", {"name": role, "perm": permission}),
            ("role/grant", {"name": role, "perm": permission}), ("role/revoke", {"role": role, **self.interval()}),
        ]))

    def write(self):
        key, value = b64(self.random.choice(self.KEYS)), b64(str(self.random.random()))
        put = {"key": key, "value": value, "prev_kv": self.random.random() < 0.3}
        if self.random.random() < 0.3:
            put["lease"] = self.random.randrange(1, 5)
        delete = {**self.interval(), "prev_kv": self.random.random() < 0.3}
        nested = {"success": [{"requestPut": put}, {"requestTxn": {"failure": [{"requestDeleteRange": delete}]}}]}
        compare = [{"key": key, "target": "VERSION", "result": "GREATER", "version": self.random.randrange(3)}]
        path, body = self.random.choice([
            ("kv/put", put), ("kv/put", put), ("kv/deleterange", delete), ("kv/txn", nested),
            ("kv/txn", {"compare": compare, "success": [{"requestPut": put}], "failure": [{"requestDeleteRange": delete}]}),
            ("lease/grant", {"ID": self.random.randrange(1, 5), "TTL": 1000}),
            ("lease/revoke", {"ID": self.random.randrange(1, 5)}),
        ])
        member, user = self.random.choice(self.members), self.random.choice(self.USERS)
        status, _ = call(member, path, body, self.tokens.get(user))
        if status in (400, 401):  # no token, or one from before a restart or another password
            self.tokens[user] = log_in(member, user, "pw")
        self.permitted += status == 200
        self.refused += status == 403

    def run(self, count):
        for _ in range(count):
            self.change_users() if self.random.random() < 0.25 else self.write()


def users_and_roles(cluster, member):
    """What the member has applied of them."""
    known = [call(member, "auth/status", {})[1]["authRevision"]]
    for kind, path in (("user", "name"), ("role", "role")):
        names = call(member, f"auth/{kind}/list", {})[1].get(kind + "s", [])
        known += [(name, call(member, f"auth/{kind}/get", {path: name})[1]) for name in names]
    for entry in known[1:]:
        entry[1].pop("header", None)
    return json.dumps(known)


def random_permissions(args, etcd):
    seed = testing.seed("MIXED_SEED")
    testing.step(f"MIXED_SEED={seed}")
    cluster = Cluster(args.implementation, 3, ["--bcrypt-cost", "4"])
    cluster.members[2].implementation = etcd
    with cluster:
        crowd = Crowd(cluster.members, seed)
        for restarts in (cluster.members[2:], cluster.members[:1], []):
            crowd.run(600)
            for member in restarts:
                member.kill()
                member.start()
                member.wait_healthy()
        crowd.root("disable", {})
        for when in ("", ", also after a restart"):
            cluster.wait_equal()
            known = {users_and_roles(cluster, member) for member in cluster.members}
            assert len(known) == 1, known
            testing.step(f"{crowd.permitted} permitted and {crowd.refused} refused writes: equal hashes, users and roles{when}")
            if when:
                break
            for member in cluster.members:
                member.stop()
            for member in cluster.members:
                member.start()
            for member in cluster.members:
                member.wait_healthy()


def main():
    args = testing.arguments(__doc__, release=list(RELEASES))
    etcd = released_etcd(args.release)
    if args.release == "3.7":
        random_permissions(args, etcd)
    cluster = Cluster(args.implementation, 3)
    kvd, first, second = cluster.members
    first.implementation = second.implementation = etcd
    with cluster:
        for leader in (first, kvd):
            if cluster.leader() is not leader:
                target = format(leader.status()["header"]["member_id"], "x")
                cluster.etcdctl("move-leader", target, endpoint=cluster.leader())
                wait_until(f"{leader.name} leads", lambda: cluster.leader() is leader, 10)
            cluster.etcdctl("put", "d", "before")
            lease = cluster.etcdctl("lease", "grant", "5").stdout.split()[1]
            cluster.etcdctl("put", "d-leased", "x", "--lease", lease)
            for command in USERS:
                cluster.etcdctl(*command.split(), endpoint=first)
            for member in (first, second):
                for command, permitted in REQUESTS:
                    done = cluster.etcdctl("--user", "ann:pw", *command.split(), endpoint=member, check=False)
                    assert (done.returncode == 0) == permitted, f"{command}: {done.stderr}"
                assert txn(cluster, member, '\nput a 1\n\nput b 1\n\n', "ann:pw")
                assert not txn(cluster, member, '\nput a 2\n\nput d 2\n\n', "ann:pw")
                assert not txn(cluster, member, 'mod("d") > "0"\n\nput a 3\n\n\n', "ann:pw")
            root = ("--user", "root:pw")
            wait_until("the lease ends", lambda: not cluster.etcdctl(*root, "get", "d-leased", endpoint=first).stdout, 30)
            cluster.etcdctl(*root, "auth", "disable", endpoint=first)
            cluster.wait_equal()
            for command in ("user delete ann", "user delete root", "role delete some"):
                cluster.etcdctl(*command.split(), endpoint=first)
            testing.step(f"{leader.implementation.name} led; all members hold the same")
        late = cluster.spare("late", args.implementation)
        add(cluster, late)
        late.wait_healthy()
        cluster.wait_equal()
        testing.step("a kvd that joined later holds the same")


if __name__ == "__main__":
    main()
