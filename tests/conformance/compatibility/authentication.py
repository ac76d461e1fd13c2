"""Authentication. `short`: tokens, permissions, a snapshot, a learner, restarts and certificates, with kvd alone. `long`:
every kind of user gets the same answers from kvd and from a real etcd 3.7, also on the etcd's data directory."""
import base64
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.calls import b64, call, log_in
from lib.certificates import Authority, TlsCluster
from lib.cluster import Cluster, clean_environment, wait_until
from lib.members import add, remove
from lib.releases import program, released_etcd

QUICK = ["--bcrypt-cost", "4"]
SETUP = [
    "put a 1", "put b 2", "put m 3", "put x 4", "put x1 5", "user add root:rootpw", "user add ann:annpw", "user add bob:bobpw",
    "user add cert --no-password", "role add some", "role add write", "role grant-permission some readwrite a c",
    "role grant-permission some read m", "role grant-permission write write x", "user grant-role root root",
    "user grant-role ann some", "user grant-role bob write", "auth status", "auth enable", "auth enable",
]
USERS = ["", "--user ann:annpw", "--user bob:bobpw", "--user root:rootpw", "--user ann:wrong", "--user dan:annpw",
         "--user cert:x"]
# What each of them tries. `{lease}`: one with the key x.
COMMANDS = [
    "get a", "get a c", "get a d", "get m", "get m --from-key", "get --prefix m", "get --from-key a", "get x", "get --prefix=true ''",
    "get a --consistency=s", "put a 1", "put m 1", "put x 1", "put x 1 --prev-kv", "put b 1 --lease {lease}", "del a c --prev-kv",
    "del x --prev-kv", "del zzz", "compaction 3", "lease list", "lease timetolive {lease}", "lease timetolive {lease} --keys",
    "lease keep-alive {lease} --once", "lease grant 1000", "lease revoke {lease}", "member list", "member remove 1", "alarm list",
    "endpoint hashkv", "defrag", "move-leader 1", "user list", "user get ann", "user get root", "role list", "role get some",
    "role get write", "user add x:y", "user delete nobody", "user passwd nobody --interactive=false", "role add some",
    "role grant-permission some read z", "role revoke-permission some z", "user grant-role ann some",
    "user delete root", "user revoke-role root root", "role delete root",
    "user revoke-role ann write", "auth status", "auth enable",
]
TRANSACTIONS = [
    "\nput a 1\n\nget b\n\n", "\nput a 1\n\nget x\n\n", 'mod("x") > "0"\n\nget a\n\n\n', 'mod("a") > "0"\n\nput m 1\n\n\n',
    "\ndel a c\n\n\n", "\nget a\n\n\n", "\nget x\n\n\n",
]


def forms(result):
    """What is said, without what differs from cluster to cluster. Lines that then are equal count once."""
    text = "\n".join(line for line in (result.stdout + result.stderr).splitlines() if not line.startswith('{"level"'))
    text = re.sub(r"127\.0\.0\.1:\d+|\b[0-9a-f]{12,16}\b|\b\d{6,}\b|took .*|remaining\(\d+s\)|m\d, http\S+, http\S+|, \d+, \d+$", "X", text)
    return result.returncode, "\n".join(dict.fromkeys(text.splitlines()))


class Pair:
    """The same commands on kvd's members in turn and on an etcd."""

    def __init__(self, ours, theirs):
        self.ours, self.theirs, self.count, self.leases = ours, theirs, 0, {}
        self.different = []

    def run(self, cluster, command, member, stdin=None):
        words = command.format(lease=self.leases.get(cluster)).replace("''", "").split(" ")
        return cluster.etcdctl(*words, endpoint=member, check=False, stdin=stdin or "newpw\n")

    def leader(self):
        def find():
            for member in self.ours.members:
                said = self.ours.etcdctl("--user", "root:rootpw", "-w", "json", "endpoint", "status", endpoint=member)
                status = json.loads(said.stdout)[0]["Status"]
                if status.get("leader") == status["header"]["member_id"]:
                    return member
            return None

        return wait_until("a leader", find, 60)

    def compare(self, command, stdin=None):
        self.count += 1
        # Only the leader can hand its role over.
        member = self.leader() if "move-leader" in command else self.ours.members[self.count % len(self.ours.members)]
        got = self.run(self.ours, command, member, stdin)
        want = self.run(self.theirs, command, self.theirs.members[0], stdin)
        if forms(got) != forms(want):
            self.different.append(f"{command!r} {stdin or ''}\nkvd:  {forms(got)}\netcd: {forms(want)}")

    def new_lease(self):
        for cluster in (self.ours, self.theirs):
            root = ("--user", "root:rootpw")
            lease = cluster.etcdctl(*root, "lease", "grant", "1000", endpoint=cluster.members[0]).stdout.split()[1]
            cluster.etcdctl(*root, "put", "x", "leased", "--lease", lease, endpoint=cluster.members[0])
            self.leases[cluster] = lease


def compare(ours, theirs):
    pair = Pair(ours, theirs)
    for command in SETUP:
        pair.compare(command)
    for user in USERS:
        pair.new_lease()
        for command in COMMANDS:
            pair.compare(f"{user} {command}".strip())
        for text in TRANSACTIONS:
            pair.compare(f"{user} txn".strip(), text)
    assert not pair.different, "\n".join(pair.different)
    testing.step(f"{pair.count} commands answer as etcd's")


def allowed(cluster, member=None, user="ann:annpw"):
    return cluster.etcdctl("--user", user, "get", "a", endpoint=member, check=False).returncode == 0


def check_users(cluster, what):
    """Users come in, and only where they may, on every member."""
    for member in cluster.members:
        wait_until(f"{member.name} lets ann in", lambda m=member: allowed(cluster, m), 20, pause=0.2)
        for arguments, text in ((("get", "x"), "permission denied"), (("user", "list"), "permission denied")):
            refused = cluster.etcdctl("--user", "ann:annpw", *arguments, endpoint=member, check=False)
            assert text in refused.stderr, refused.stderr
        assert not allowed(cluster, member, "ann:wrong")
        assert "user name is empty" in cluster.etcdctl("get", "a", endpoint=member, check=False).stderr
        assert "add --user" in cluster.kvctl("status", endpoint=member, check=False).stderr
    testing.step(what)


def lives_on(cluster):
    for member in cluster.members:
        member.stop()
    for member in cluster.members:
        member.start()
    for member in cluster.members:
        member.wait_healthy()
    check_users(cluster, "authentication outlives a restart")
    root = ("--user", "root:rootpw")
    lease = cluster.etcdctl(*root, "lease", "grant", "2").stdout.split()[1]
    cluster.etcdctl(*root, "put", "leased", "1", "--lease", lease)
    wait_until("the lease ends", lambda: not cluster.etcdctl(*root, "get", "leased").stdout, 20)
    # The functions that change the membership make their requests without a user.
    cluster.etcdctl(*root, "auth", "disable")
    late = cluster.spare("late", cluster.implementation)
    add(cluster, late)
    learner = cluster.spare("learner", cluster.implementation)
    add(cluster, learner, "--learner")
    remove(cluster, cluster.members[0])
    cluster.etcdctl("auth", "enable")
    cluster.members.remove(learner)
    try:
        check_users(cluster, "and a change of the membership")
        assert "snapshot" in late.log()
        token = log_in(late, "ann", "annpw")
        for key, code in (("a", 200), ("x", 403)):
            assert call(learner, "kv/range", {"key": b64(key), "serializable": True}, token)[0] == code
        testing.step("a member that got a snapshot and a learner know users and tokens")
    finally:
        cluster.members.append(learner)


def moved_from_etcd(args, etcd, tool):
    """kvd on the data directory of an etcd that authenticates."""
    with Cluster(etcd, 1, QUICK) as cluster:
        cluster.etcdctl_program = tool
        for command in SETUP:
            cluster.etcdctl(*command.split(), check=False)
        member = cluster.members[0]
        assert allowed(cluster)
        member.stop()
        member.implementation = cluster.implementation = args.implementation
        member.start()
        member.wait_healthy()
        check_users(cluster, "users of an etcd's data directory come in")


def tokens(cluster):
    """A token is valid on every member at once. One that restarts has forgotten it, and learns new ones."""
    def use(member, token):
        return call(member, "kv/range", {"key": b64("a")}, token)

    for user in ("ann", "root") * 5:
        for member in cluster.members:
            token = log_in(member, user, user + "pw")
            for other in cluster.members:
                assert use(other, token)[0] == 200, f"{user}'s token of {member.name} on {other.name}"
    stopped = cluster.members[1]
    stopped.stop()
    late = log_in(cluster.members[0], "bob", "bobpw")
    stopped.start()
    stopped.wait_healthy()
    status, answer = use(stopped, token)
    assert (status, answer["message"]) == (401, "etcdserver: invalid auth token"), answer
    assert use(cluster.members[0], token)[0] == 200
    assert call(stopped, "kv/put", {"key": b64("x")}, late)[0] == 200, "a login while the member was down"
    assert use(stopped, log_in(cluster.members[2], "ann", "annpw"))[0] == 200
    testing.step("tokens are valid on all members")


def advisories(cluster):
    """The holes that etcd closed in 2026."""
    member = cluster.members[0]
    ann, bob, root = (log_in(member, user, user + "pw") for user in ("ann", "bob", "root"))
    status, lease = call(member, "lease/grant", {"TTL": 1000}, root)
    assert status == 200 and call(member, "kv/put", {"key": b64("x"), "lease": lease["ID"]}, root)[0] == 200
    put = {"requestPut": {"key": b64("x")}}
    leased = {"requestPut": {"key": b64("a"), "lease": lease["ID"]}}
    previous = {"requestPut": {"key": b64("x"), "prev_kv": True}}
    deleted = {"requestDeleteRange": {"key": b64("x"), "prev_kv": True}}
    for token, operation in ((ann, put), (ann, leased), (bob, previous), (bob, deleted)):
        for depth in range(3):  # CVE-2026-33343: nested transactions, and what an operation returns or attaches
            status, answer = call(member, "kv/txn", {"failure" if depth else "success": [operation]}, token)
            assert (status, answer["message"]) == (403, "etcdserver: permission denied"), (operation, answer)
            operation = {"requestTxn": {"success": [operation]}}
    # CVE-2026-33413: calls that did not ask for a user.
    for path in ("cluster/member/list", "maintenance/alarm", "maintenance/status", "kv/compaction", "lease/grant",
                 "lease/leases", "maintenance/defragment", "maintenance/hash"):
        status, answer = call(member, path, {"revision": 1} if path == "kv/compaction" else {})
        assert (status, answer["message"]) == (400, "etcdserver: user name is empty"), (path, answer)
    # GHSA-xg4h-6gfc-h4m8: the permission for a single key let its user watch all later ones.
    status, answer = call(member, "watch", {"create_request": {"key": b64("m"), "range_end": b64("\0")}}, ann)
    assert "permission denied" in answer["result"]["cancel_reason"], answer
    testing.step("nothing is read or written past a permission")


def web_tokens(args, tool, directory):
    """Tokens that one member signs and the others only verify; one that the client has signed itself."""
    private, public = os.path.join(directory, "jwt.key"), os.path.join(directory, "jwt.pub")

    def new_keys():
        subprocess.run(["openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", private + ".next"],
                       check=True, capture_output=True)
        subprocess.run(["openssl", "ec", "-in", private + ".next", "-pubout", "-out", public + ".next"], check=True,
                       capture_output=True)
        os.replace(private + ".next", private)
        os.replace(public + ".next", public)

    new_keys()
    cluster = Cluster(args.implementation, 3, QUICK)
    cluster.etcdctl_program = tool
    signer, *verifiers = cluster.members
    signer.extra_args = ["--auth-token", f"jwt,pub-key={public},priv-key={private},sign-method=ES256,ttl=10m"]
    for member in verifiers:
        member.extra_args = ["--auth-token", f"jwt,pub-key={public},sign-method=ES256"]
    with cluster:
        for command in SETUP:
            cluster.etcdctl(*command.split(), check=False)
        assert allowed(cluster, signer)
        refused = cluster.etcdctl("--user", "ann:annpw", "get", "a", endpoint=verifiers[0], check=False)
        assert "verify-only" in refused.stderr, refused.stderr
        revision = json.loads(cluster.etcdctl("auth", "status", "-w", "json", endpoint=signer).stdout)["authRevision"]

        def own_token(claims):
            """Signed by the client with the openssl command line."""
            def part(data):
                return base64.urlsafe_b64encode(data).rstrip(b"=")

            text = part(b'{"alg":"ES256","typ":"JWT"}') + b"." + part(json.dumps(claims).encode())
            der = subprocess.run(["openssl", "dgst", "-sha256", "-sign", private], input=text, check=True,
                                 capture_output=True).stdout
            numbers, at = b"", 2
            for _ in range(2):
                size = der[at + 1]
                numbers += der[at + 2:at + 2 + size].lstrip(b"\0").rjust(32, b"\0")
                at += 2 + size
            return (text + b"." + part(numbers)).decode()

        good = own_token({"username": "ann", "revision": revision, "exp": int(time.time()) + 600})
        old = own_token({"username": "ann", "revision": revision, "exp": int(time.time()) - 600})
        # From before the last change of users and roles.
        outdated = own_token({"username": "ann", "revision": revision - 1, "exp": int(time.time()) + 600})
        for member in cluster.members:
            assert cluster.etcdctl("--auth-jwt-token", good, "get", "a", endpoint=member).stdout == "a\n1\n"
            refused = cluster.etcdctl("--auth-jwt-token", old, "get", "a", endpoint=member, check=False)
            assert "invalid auth token" in refused.stderr, refused.stderr
            refused = cluster.etcdctl("--auth-jwt-token", outdated, "get", "a", endpoint=member, check=False)
            assert "revision of auth store is old" in refused.stderr, refused.stderr
        testing.step("web tokens: one member signs, all verify, also those of clients")
        new_keys()
        time.sleep(2)
        for member in cluster.members:
            refused = cluster.etcdctl("--auth-jwt-token", good, "get", "a", endpoint=member, check=False)
            assert "invalid auth token" in refused.stderr, refused.stderr
        assert allowed(cluster, signer)
        testing.step("new keys count without a restart")


def leaked_password(cluster):
    """The recipe of docs/auth.md."""
    member, root, page = cluster.members[0], "--user=root:rootpw", guide.Page("auth.md")
    environment = {**clean_environment(), "KVCTL_ENDPOINTS": cluster.endpoints, "KVCTL_USER": "root:rootpw",
                   "PATH": os.path.dirname(os.path.abspath(cluster.etcdctl_program)) + os.pathsep + os.environ["PATH"]}

    def follow(block):
        subprocess.run(["bash", "-ec", page.take_block(block)], env=environment, check=True, timeout=120)
        cluster.kvctl(root, "put", "secret", "new", endpoint=member)

    for command in ("role add app", "role grant-permission app read secret", "user add app:leaked", "user grant-role app app"):
        cluster.kvctl(root, *command.split())
    token, create = log_in(member, "app", "leaked"), {"create_request": {"key": b64("secret")}}
    request = urllib.request.Request(f"{member.client_url}/v3/watch", json.dumps(create).encode(), {"Authorization": token})
    with urllib.request.urlopen(request, timeout=60) as watch:
        assert b'"created"' in watch.readline()
        follow("echo NEW-PASSWORD")
        assert b'"events"' in watch.readline()
        follow("kvctl user get app")
        assert b"permission denied" in watch.readline()
    assert "invalid auth token" in call(member, "watch", create, token)[1]["result"]["cancel_reason"]
    assert log_in(member, "app", "leaked") is None
    cluster.kvctl("--user=app:NEW-PASSWORD", "get", "secret")
    testing.step("a watch outlives its password, and the manual's recipe ends it")


def certificates(args, tool, directory):
    authority = Authority(directory)
    authority.issue("client", "ann")
    server = authority.issue("server", "kvd")
    tls = ["--cert-file", server[0], "--key-file", server[1], "--trusted-ca-file", authority.ca, "--client-cert-auth",
           "--peer-cert-file", server[0], "--peer-key-file", server[1], "--peer-trusted-ca-file", authority.ca, *QUICK]
    with TlsCluster([args.implementation], tls, authority) as cluster:
        cluster.etcdctl_program = tool
        for command in SETUP:
            cluster.etcdctl(*command.split(), check=False)
        assert cluster.etcdctl("get", "a").stdout == "a\n1\n"
        assert "permission denied" in cluster.etcdctl("get", "x", check=False).stderr
        assert cluster.etcdctl("--user", "root:rootpw", "get", "x").stdout == "x\n4\n", "a password counts more"
        authority.issue("client", "nobody")
        assert "permission denied" in cluster.etcdctl("get", "a", check=False).stderr
        testing.step("a certificate names its user")


def no_secrets(cluster, secrets):
    for member in cluster.members:
        log = member.log()
        for secret in secrets:
            assert secret not in log, f"{member.name} has logged {secret}"


def alone(args):
    tool = os.path.join(args.bin_dir, "kvctl")
    # So few entries are kept that a new member needs a snapshot.
    short_log = ["--snapshot-count", "50", "--snapshot-catchup-entries", "10"]
    with Cluster(args.implementation, 3, [*QUICK, *short_log, "--log-level", "debug"]) as cluster:
        cluster.etcdctl_program = tool
        for command in SETUP:
            cluster.etcdctl(*command.split(), check=False)
        tokens(cluster)
        advisories(cluster)
        leaked_password(cluster)
        lives_on(cluster)
        no_secrets(cluster, ["annpw", "rootpw", "$2"])
    directory = tempfile.mkdtemp(prefix="kvd-authentication-")
    try:
        web_tokens(args, tool, directory)
        certificates(args, tool, directory)
    finally:
        shutil.rmtree(directory)


def beside_etcd(args):
    etcd, tool = released_etcd("3.7"), program("3.7", "etcdctl")
    with Cluster(args.implementation, 3, [*QUICK, "--log-level", "debug"]) as ours, Cluster(etcd, 1, QUICK) as theirs:
        ours.etcdctl_program = theirs.etcdctl_program = tool
        compare(ours, theirs)
        no_secrets(ours, ["annpw", "rootpw", "newpw", "$2"])
    moved_from_etcd(args, etcd, tool)


def main():
    args = testing.arguments(__doc__, length=("short", "long"))
    (alone if args.length == "short" else beside_etcd)(args)


if __name__ == "__main__":
    main()
