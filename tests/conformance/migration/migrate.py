"""kvctl migrate: three members of etcd become members of kvd one by one, and members of etcd again, under load.

No acknowledged write is lost, and the members' data are equal after each step. `short`: little data; the command is killed
on the way and called again. `secure`: etcd 3.5 with certificates, users and roles. A release: with 1 GB of data.
"""
import os
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import Authority, TlsCluster, TlsMember, both_sides
from lib.cluster import Cluster, Implementation, clean_environment
from lib.load import Load
from lib.migration import Migration, MovingMember
from lib.releases import program, released_etcd

DATA_BYTES = int(os.environ.get("MIGRATE_BYTES", 1_000_000_000))
VALUE_BYTES = 10_000
# The longest time that no write is acknowledged, on a slow machine.
PAUSE = 15


class SecureMember(TlsMember, MovingMember):
    pass


class Test:
    def __init__(self, args, etcd, authority=None):
        self.kvctl = testing.need_helper(args, "kvctl")
        self.programs = {"kvd": args.implementation, "etcd": etcd}
        if authority:
            self.cluster = TlsCluster([args.implementation], both_sides(authority), authority)
        else:
            self.cluster = Cluster(args.implementation, 0, ["--quota-backend-bytes=8589934592"])
        kind = SecureMember if authority else MovingMember
        self.cluster.found([kind(self.cluster, f"m{i}", etcd) for i in range(3)])

    def migrate(self, *flags):
        return Migration(self.kvctl, self.cluster, self.programs, *flags)

    def expect_programs(self, name):
        assert {member.implementation.name for member in self.cluster.members} == {name}
        for member in self.cluster.members:
            member.wait_healthy()
        left = self.cluster.etcdctl("get", "/_kvctl", "--prefix").stdout
        assert not left, f"kvctl migrate has left {left}"

    def there_and_back(self, load):
        for to in ("kvd", "etcd"):
            load.mark()
            names, output = self.migrate(f"--to={to}").finish()
            pause = load.silence()
            assert sorted(names) == ["m0", "m1", "m2"], names
            # After each member; and before the first one, unless an earlier run has begun with it.
            # A comparison is repeated if the request after it finds the cluster overloaded.
            compared = [part for part in output.split("\n\n") if "are equal at revision" in part]
            assert len(compared) == (3 if "An earlier run has begun" in output else 4), output
            self.expect_programs(to)
            testing.step(f"{', '.join(names)} run {to}; the longest time without an acknowledged write was {pause:.2f} s")
            assert pause < PAUSE, output
        leases = self.cluster.etcdctl("lease", "list").stdout
        assert leases.startswith("found 0 leases"), leases
        load.stop()
        revision = self.cluster.wait_equal(300)
        for member in self.cluster.members:
            count = load.verify(member)
        testing.step(f"{count} acknowledged writes are on each member; equal hashes at revision {revision}")


def short(args, helper):
    """A dry run changes nothing; a run that is killed while a member is missing is continued by the next one."""
    test = Test(args, Implementation("etcd", binary=program("3.7", "etcd", build=False)))
    with test.cluster as cluster, Load(helper, cluster, clients=4) as load:
        before = cluster.member_ids(), cluster.members[0].status()["header"]["revision"]
        shown = cluster.kvctl("migrate", "--dry-run")
        assert shown.stdout.count("--initial-cluster-state=existing") == 3, shown.stdout
        assert before == (cluster.member_ids(), cluster.members[0].status()["header"]["revision"]), "a dry run"
        refused = cluster.kvctl("migrate", check=False)
        assert refused.returncode == 1 and "No member has left the cluster" in refused.stderr, refused
        assert before[0] == cluster.member_ids(), "nobody has said yes"
        testing.step("a dry run and a question without an answer change nothing")

        load.run()
        with subprocess.Popen([test.kvctl, "--endpoints", cluster.endpoints, "migrate"], stdin=subprocess.PIPE, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, env=clean_environment()) as asking:
            assert any("data directory aside" in line for line in asking.stdout)
            second = cluster.kvctl("migrate", "--run=echo the hook is called; false", check=False)
            assert second.returncode == 1 and "the hook is called" not in second.stdout, second
            assert f"is running (process {asking.pid} on " in second.stderr and "data directory" not in second.stderr, second
            testing.step("a second run is refused")

            cluster.etcdctl("del", "/_kvctl/migrate-lock")  # as if the machine of the first run slept
            first = test.migrate()
            first.obey(first.next_request())
            step, name, *_ = first.next_request()
            assert step == "start", step
            first.kill()
            testing.step(f"killed while {name} is missing")
            _, said = asking.communicate("", timeout=120)
        assert "has lost its lock" in said and "data directory" not in said, said
        assert cluster.etcdctl("get", "/_kvctl/migrate").stdout
        testing.step("a run that was left at its question keeps the record of the other one")
        # The next run meets the lock of the killed one.
        test.there_and_back(load)


def secure(args, _):
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory)
        authority.issue("member")
        authority.issue("client")
        test = Test(args, released_etcd("3.5"), authority)
        with test.cluster as cluster:
            cluster.etcdctl("put", "color", "green")
            for command in ("user add root:secret", "user grant-role root root", "role add readers",
                            "role grant-permission readers read color", "user add ann:pw", "user grant-role ann readers",
                            "auth enable"):
                cluster.etcdctl(*command.split())
            plain = list(cluster.tool_flags)
            cluster.tool_flags += ["--user", "root:secret"]
            for to in ("kvd", "etcd"):
                names, _ = test.migrate(f"--to={to}").finish()
                assert len(names) == 3, names
                test.expect_programs(to)
                cluster.wait_equal()
                cluster.tool_flags, root = [*plain, "--user", "ann:pw"], cluster.tool_flags
                assert cluster.etcdctl("get", "color", "--print-value-only").stdout == "green\n"
                refused = cluster.etcdctl("put", "color", "red", check=False)
                assert "permission denied" in refused.stderr, refused
                cluster.tool_flags = root
                testing.step(f"three members run {to}, with certificates, users and roles")


def long(args, helper):
    test = Test(args, released_etcd(args.case))
    with test.cluster as cluster:
        with Load(helper, cluster, clients=16, value_bytes=VALUE_BYTES, prefix="bulk") as bulk:
            bulk.count(DATA_BYTES // VALUE_BYTES)
        testing.step(f"{cluster.members[0].status()['dbSize'] / 1e9:.2f} GB in etcd {args.case}")
        with Load(helper, cluster, clients=8) as load:
            load.run()
            test.there_and_back(load)
        answer = cluster.kvctl("get", "bulk/", "--prefix", "--count-only", "--write-out=fields").stdout
        # Writes that were not acknowledged may be there too.
        assert int(answer.split('"Count" :')[1]) >= DATA_BYTES // VALUE_BYTES, answer


def main():
    args = testing.arguments(__doc__, case=["short", "secure", "3.5", "3.6", "3.7"])
    helper = testing.need_helper(args, "conformance_killload")
    {"short": short, "secure": secure}.get(args.case, long)(args, helper)


if __name__ == "__main__":
    main()
