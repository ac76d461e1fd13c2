"""`kvctl tenant add`, `tenant list` and `tenant remove` on a cluster without a cluster file. tenants_guide.py has one with."""
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import Cluster, clean_environment

BY_HAND = ["role add NAME", "role grant-permission NAME readwrite /NAME/ --prefix",
           "limit set /NAME/ --max-bytes=5MiB --writes-per-second=70", "user add NAME --no-password", "user grant-role NAME NAME"]


class Operator:
    def __init__(self, program, directory, *flags):
        self.command, self.directory = [os.path.abspath(program), "--command-timeout=30s", *flags], directory

    def __call__(self, line, code=0, says="", stdin=""):
        done = subprocess.run([*self.command, *(line.split() if isinstance(line, str) else line)], input=stdin, text=True,
                              capture_output=True, timeout=120, env=clean_environment(), cwd=self.directory, check=False)
        assert done.returncode == code and says in done.stdout + done.stderr, done
        return done

    def all(self, *lines, name=""):
        for line in lines:
            self(line.replace("NAME", name))

    def tenants(self):
        return {tenant["name"]: tenant for tenant in json.loads(self("tenant list -w json").stdout)["tenants"]}

    def keys(self):
        return [key for key in self("get / --prefix --keys-only").stdout.split() if not key.startswith("/_kvd/")]

    def state(self):
        """Each change of a key, a user or a role raises one of these."""
        status = json.loads(self("auth status -w json").stdout)
        return status["header"]["revision"], status["authRevision"]

    def refuses(self, line, says, code=1, stdin=""):
        before = self.state()
        self(line, code, says, stdin)
        assert self.state() == before, line


def wrong_arguments(ctl):
    for name in ("", "a/b", "/a/", "a b", "_kvd", "..", "a:b", "é", "x" * 65):
        ctl.refuses(["tenant", "add", name], "is not the name of a tenant", 128)
    for line, says in (("add root", "administrator"), ("remove root --yes", "administrator"), ("remove / --yes", "not the name"),
                       ("add", "one tenant"), ("add a b", "one tenant"), ("add a --max-bytes=1GB", "the units are"),
                       ("add a --writes-per-second=-1", "negative"), ("add a --output=pki", "without a cluster file")):
        ctl.refuses("tenant " + line, says, 128)
    testing.step("wrong arguments change nothing")


def adding(ctl, url):
    done = ctl("tenant add a", says="authentication is off")
    assert done.stdout.split() == [f"--etcd-servers={url}", "--etcd-prefix=/a", "--etcd-compaction-interval=0"], done
    assert all(text in done.stderr for text in ("--max-bytes=1GiB", "can take 1 GiB", "84 GiB a day", "no TLS")), done
    ctl("tenant add a --max-bytes=1536MiB", says="exists, with --max-bytes=1536MiB --writes-per-second=1000")
    ctl("tenant add a --writes-per-second=7", says="--max-bytes=1536MiB --writes-per-second=7")
    ctl("tenant list", says="1536 MiB")
    ctl("tenant add ab --max-bytes=900TiB", says="more than half of the store")
    ctl("auth can a put /a/key")
    ctl("auth can a get /ab/key", code=7)
    assert not any(tenant["notes"] for tenant in ctl.tenants().values())
    for steps in range(1, len(BY_HAND) + 1):
        name = f"part{steps}"
        ctl.all(*BY_HAND[:steps], name=name)
        if steps > 1:
            assert bool(ctl.tenants()[name]["notes"]) == (steps < len(BY_HAND))
        lacks_role = BY_HAND[steps - 1].startswith("user add")
        if lacks_role:
            ctl.refuses(f"tenant add {name}", f"a user {name} exists")
        ctl(f"tenant add {name}" + " --adopt" * lacks_role)
        tenant = ctl.tenants()[name]
        assert not tenant["notes"] and tenant["writesPerSecond"] == (70 if steps > 2 else 1000), tenant
        ctl(f"auth can {name} put /{name}/key")
    testing.step("add can be repeated, and completes what an interruption or an operator has begun")


def names_in_use(ctl):
    for name, says, *lines in (
            ("wide", "may read and write the prefix /wide.", "role add NAME",
             "role grant-permission NAME readwrite /NAME --prefix"),
            ("admin", "the user admin has the role root", "user add NAME --no-password", "user grant-role NAME root"),
            ("held", "the user admin has the role held", "role add NAME", "user grant-role admin NAME")):
        ctl.all(*lines, name=name)
        for line in (f"tenant add {name}", f"tenant add {name} --adopt"):
            ctl.refuses(line, says)
        ctl.refuses(f"tenant remove {name} --yes", "there is no tenant")
    for name, says, *lines in (("registry", "has 1 key", "put /NAME/pods/web 1"),
                               ("bob", "a user bob exists", "user add bob:word")):
        ctl.all(*lines, name=name)
        ctl.refuses(f"tenant add {name}", says)
        ctl.refuses(f"tenant remove {name} --yes", "there is no tenant")
        ctl(f"tenant add {name} --adopt")
    ctl("tenant add wider", says="the role wide may read and write the prefix /wide.")
    assert ctl.tenants()["wider"]["notes"] == ["the role wide may read and write the prefix /wide"]
    testing.step("add takes nothing that may be another's")


def shared_tenants(ctl):
    ctl.all("role add guest", "user add guest --no-password", "put /a/key 1")
    for says, grant, revoke in (
            ("the user guest has the role a", "user grant-role guest a", "user revoke-role guest a"),
            ("the user a has the role guest", "user grant-role a guest", "user revoke-role a guest"),
            ("the role a may read the key /x", "role grant-permission a read /x", "role revoke-permission a /x"),
            ("may write the prefix /a/b/", "role grant-permission guest write /a/b/ --prefix",
             "role revoke-permission guest /a/b/ --prefix")):
        ctl(grant)
        ctl.refuses("tenant remove a --yes", says)
        ctl(revoke)
    with subprocess.Popen([*ctl.command, "tenant", "remove", "a"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True, env=clean_environment()) as asking:
        assert any("the limit for /a/" in line for line in asking.stdout)
        ctl("user grant-role guest a")
        asking.communicate("yes\n", timeout=60)
    assert asking.returncode == 1 and "/a/key" in ctl.keys()
    ctl("user revoke-role guest a")
    testing.step("remove deletes nothing that may be another's, even if that changes during its question")


def removing(ctl):
    ctl.all("put /a 1", "put /a0 1", "put /ab/key 1", "limit set /a/events/ --max-bytes=1MiB",
            "limit set --for-user=a --writes-per-second=5")
    for answer in ("", "no\n"):
        ctl.refuses("tenant remove a", "Scripts use --yes", stdin=answer)
    ctl.refuses("tenant remove a --dry-run", "1 key with the prefix /a/\n  the role a\n", 0)
    way_back = ctl("tenant remove a", stdin="yes\n").stdout.split("run: kvctl ")[1]
    assert "--endpoints " in way_back, way_back
    assert ctl.keys() == ["/a", "/a0", "/ab/key", "/registry/pods/web"]
    limits = {limit.get("prefix") or limit["user"] for limit in json.loads(ctl("limit list -w json").stdout)["limits"]}
    assert "/ab/" in limits and not limits & {"/a/", "/a/events/", "a"}, limits
    assert "a" not in ctl("role list").stdout.split() and ctl("user get a").stdout.split() == ["User:", "a", "Roles:"]
    ctl.refuses("tenant remove a --yes", "there is no tenant")
    ctl.all("tenant add a --adopt", way_back + " --yes")
    assert "/a/key" in ctl.keys()

    by_hand = ["user delete NAME", "del /NAME/ --prefix", "limit remove /NAME/"]
    for steps in range(len(by_hand) + 1):
        name = f"part{steps + 1}"
        ctl.all("put /NAME/key 1", *by_hand[:steps], name=name)
        ctl(f"tenant remove {name} --yes")
        assert name not in ctl("get / --prefix --keys-only").stdout + ctl("role list").stdout
        ctl.refuses(f"tenant add {name}", "its certificates would reach the keys")
    ctl("user revoke-role bob bob")
    ctl("tenant remove bob --yes", says="The user bob stays")
    ctl("user get bob")
    testing.step("remove asks, spares the neighbours, can be repeated after an interruption, and can be undone")


def own_certificates(args, program, pki):
    authority = Authority(pki)
    for name in ("member", "client"):
        authority.issue(name)
    with TlsCluster([args.implementation], [*both_sides(authority), "--bcrypt-cost=4"], authority) as cluster:
        url = cluster.members[0].client_url

        def operator(name):
            certificate, key = authority.issue(name, common_name=name)
            return Operator(program, cluster.directory, f"--endpoints={url}", f"--cacert={authority.ca}",
                            f"--cert={certificate}", f"--key={key}")

        root, own = operator("root"), operator("a")
        root.all("user add root --no-password", "auth enable")
        done = root("tenant add a", says="with the common name a")
        assert done.stdout.split()[:2] == [f"--etcd-servers={url}", f"--etcd-cafile={authority.ca}"], done
        assert "authentication is off" not in done.stderr and "certfile" not in done.stdout, done
        own("put /a/key 1")
        own("put /b/key 1", code=1, says="permission denied")
        for line in ("tenant add b", "tenant list", "tenant remove a --yes"):
            own(line, code=1, says="the role root")
        root("tenant remove a --yes", says=f"--exact --endpoints {url} --cacert {authority.ca} --cert ")
        own("put /a/key 1", code=1)
        root.refuses("tenant add a", "its certificates would reach the keys")
        own("get /a/key", code=1, says="permission denied")
        root("tenant add a --adopt")
        own("put /a/key 1")

        root.all("user add b:word", "tenant add b --adopt", "get /b/key --user=b:word", "tenant remove b --yes")
        root("get /b/key --user=b:word", code=2, says="authentication failed")
    testing.step("a tenant's certificate reaches only its keys, and none of a later tenant")


def main():
    args = testing.arguments(__doc__)
    program = testing.need_helper(args, "kvctl")
    with Cluster(args.implementation, 1, ["--bcrypt-cost=4"]) as cluster:
        ctl = Operator(program, cluster.directory, f"--endpoints={cluster.endpoints}")
        wrong_arguments(ctl)
        adding(ctl, cluster.members[0].client_url)
        names_in_use(ctl)
        shared_tenants(ctl)
        removing(ctl)
    with Scratch() as pki:
        own_certificates(args, program, pki)


if __name__ == "__main__":
    main()
