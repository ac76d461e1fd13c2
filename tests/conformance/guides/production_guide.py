"""docs/production.md and the recipes of docs/recovery.md, on machines with the package's files.

recipes: the setup, an archive as in docs/backup.md, a lost disk, restores, a lost quorum, a lost machine and a removed member.
survivors: a failover with authentication, in which a voter and a read replica survive.
site: a real API server, whose first site is cut off.
retired: a rehearsal on a founder that has left does not attract a member with an empty disk.
moved: after a recovery at other addresses, the old machines run again and attract no member without data.
expiry: certificates that last 30 s.
rotation: a changed setting and new CAs, under the load of etcd's Go client.
unequal: new CAs with authentication, without the gateway, and with a member that has certificate files or runs the last release.
"""
import contextlib
import json
import os
import re
import shlex
import sys
import time
import types

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, go_writers, guide, kvd_releases, services, testing
from lib.cluster import wait_until
from lib.control_plane import Kubernetes
from lib.deployment import DEPLOY
from lib.machine import ip, machines, on_all

PKI = "/etc/kubernetes/pki/kvd-apiserver"
AS_CLIENT = f"--cacert {PKI}-ca.pem --cert {PKI}.pem --key {PKI}.key"


class Site:
    """Machines with the package installed, and a volume that they share."""

    def __init__(self, args, cluster):
        self.args, self.machines = args, cluster
        self.production, self.recovery = guide.Page("production.md"), guide.Page("recovery.md")
        self.shared = cluster[0].directory
        for machine in cluster:
            machine.provide(*services.tools(args))
            machine.run(f"id kvd || useradd --system kvd; ln -sf /usr/local/bin/kvd /usr/bin; cd {DEPLOY}/systemd\n"
                        "install -D -m 640 -t /etc/kvd kvd.env; install -D -t /etc/systemd/system kvd.service\n"
                        f"install -d -o kvd {self.shared}/archive /mnt/backup/kvd\n"
                        f"mount --bind {self.shared}/archive /mnt/backup/kvd")

    def follow(self, at, script):
        """Runs the lines on a machine, and stands in for ssh and scp. Returns their number."""
        by_address = {machine.address: machine for machine in self.machines}
        for line in script.splitlines():
            program, *words = shlex.split(line)
            if " | ssh " in line:
                source, remote = line.split(" | ssh ")
                host, command = remote.split(" ", 1)
                at.run(f"{source} > {self.shared}/piped")
                by_address[host].run(f"cat {self.shared}/piped | {command}")
            elif program == "ssh":
                by_address[words[0]].run(" ".join(words[1:]))
            elif program == "scp":
                host, path = words[1].split(":")
                at.run(f"cp {words[0]} {self.shared}")
                by_address[host].run(f"cp {self.shared}/{os.path.basename(words[0])} {path}")
            else:
                at.run(line)
        return len(script.splitlines())

    def found(self, flags=""):
        first = self.machines[0]
        assert self.follow(first, self.production.take_block("kvutl init", {"kvutl init": f"kvutl init {flags}"})) == 7
        first.run("kvctl put precious data")
        printed = first.run(self.production.take("kvutl client apiserver"))
        assert printed == self.production.block("$ kvutl client").split("\n", 1)[1]
        expect_voters(first, 3)

    def keep_archive(self):
        """Gives the running cluster an archive."""
        page, first = guide.Page("backup.md"), self.machines[0]
        first.run(page.take_block("install -d"))
        setting = page.block("settings:").splitlines()[-1]
        for machine in self.machines[:3]:
            machine.run(f"sed -i '/^settings:/a\\{setting}' /etc/kvd/cluster.yaml\n" + page.take_block("systemctl restart"))
        first.until(page.take("kvctl backup list"), says="LAST REVISION")
        first.until(page.take("kvutl backup verify"), says="can be restored")

    def add_replica(self):
        self.follow(self.machines[0], self.production.take_block("ssh 10.0.0.4 'echo"))
        self.machines[3].until("kvctl member list", says="read replica")

    def fail_over(self, at):
        at.until("kvctl failover --dry-run")
        at.run("echo no | kvctl failover", code=1, says="nothing has changed")
        return at.run("echo yes | " + self.recovery.take("kvctl failover"), says="serves at revision")

    def restore(self, at, others, command):
        page = self.recovery.section("Restore the cluster")
        at.run(page.take("kvctl backup list"), says="LAST REVISION")
        on_all([at, *others], page.take_block("systemctl stop"))
        at.run(page.take("kvutl recover", "systemctl start", fill={"kvutl recover": command}), says="are dropped")
        at.until(page.take("kvctl status") + " || test $? = 1", says="has not got its voters back")
        on_all(others, page.take_block("mv -T"))
        at.until("kvctl status", says="All copies of the data are back")
        expect_voters(at, 1 + len(others))


def expect_voters(at, count):
    at.until(f"test $(kvctl member list | grep -c ', started, .*false') = {count}")
    at.until("kvctl status" + ("" if count >= 3 else " || test $? = 1"),
             says="The cluster is healthy" if count >= 3 else f"has not got its voters back: it has {count} of")
    at.run("kvctl get precious", says="data")


def lose(*lost):
    on_all(lost, "systemctl stop kvd; rm -r /var/lib/kvd")


def write(at):
    return json.loads(at.until("kvctl put key value -w json"))["header"]["revision"]


def expect_output(page, command, output):
    """The page shows the same words, apart from figures, IDs, and who leads."""
    def words(text):
        return set(re.findall(r"\b[A-Za-z]{4,}\b", text))

    print(output)
    assert words(page.block(f"$ {command}").split("\n", 1)[1]) <= words(output), output


def recipes(site):
    m1, m2, m3, m4 = site.machines
    for machine in site.machines:
        machine.run("echo ETCD_BACKUP_SYNC_INTERVAL=1s >> /etc/kvd/kvd.env")
    site.found()
    site.keep_archive()
    expect_output(site.production, "kvctl status", m1.until("kvctl status"))
    m1.run(f"curl -sf {AS_CLIENT} https://10.0.0.2:2379/version", says="etcdserver")
    assert "etcdserver" not in m1.run(f"curl -ks {AS_CLIENT} https://10.0.0.2:2380/version", code=None)
    wait_until("the peer port refuses the client", lambda: "rejected connection on peer endpoint" in m2.journal(), 30)
    m1.run("kvctl failover --yes", code=1, says="has a quorum")
    m1.run("mkdir out; cd out; kvctl snapshot save backup.db; kvctl support-bundle")
    m1.run("grep -rl 'PRIVATE KEY' out /var/lib/kvd /mnt/backup/kvd /run/journal", code=1)
    testing.step("seven commands give a secure cluster")

    lose(m2)
    m2.run(site.recovery.take_block("systemctl start"))
    expect_voters(m2, 3)
    m3.run(site.recovery.section("A disk is lost").take_block("systemctl stop"))
    expect_voters(m3, 3)
    testing.step("a lost disk, and data that are of no use")

    revision = write(m1)
    m1.run("kvctl history key --from /mnt/backup/kvd")  # waits for the archive
    for step in ("systemctl stop kvd", f"kvutl restore --in-place --to-revision {revision}", "systemctl start kvd"):
        on_all([m1, m2, m3], step)
    expect_voters(m1, 3)
    testing.step("a restore on each machine, with the command line of 0.5")

    # The archive of a restored cluster begins with its first base, and has no revision before that.
    m1.until(f"kvutl backup verify --from file:///mnt/backup/kvd -w json | jq -e '.revision > {revision}'")
    now = m1.run("date -u +%FT%T.%3NZ").strip()
    write(m1)
    m1.run("kvctl history key --from /mnt/backup/kvd; kvctl del precious")
    m1.until("kvctl history precious --from /mnt/backup/kvd", says="delete")
    site.restore(m2, [m1, m3], site.recovery.take("kvutl recover --to-time 2026-12-17T03", fill={"2026-12-17T03:59:00Z": now}))
    m1.run("kvctl del precious")
    site.restore(m1, [m2, m3], "cd out; " + site.recovery.take("kvutl recover backup.db"))
    m3.until("kvutl backup verify --from file:///mnt/backup/kvd")
    testing.step("a restore of the archive on one machine, and then of a file on another")

    revision = write(m1)
    settings = m1.run("cat /etc/kvd/*")
    lose(m2, m3)
    expect_output(site.recovery, "kvctl failover", site.fail_over(m1))
    assert site.follow(m1, site.recovery.take_block("kvutl cluster-file m2")) == 4
    expect_voters(m3, 3)
    m1.run("systemctl restart kvd")
    expect_voters(m1, 3)
    m1.run(f"kvctl get key --rev {revision + 50_000}", code=1, says="compacted")  # a second of the clock
    assert write(m1) > revision and m1.run("cat /etc/kvd/*") == settings
    testing.step("a lost quorum: five commands")

    lose(m3)
    m1.until(site.recovery.take_block("$ kvctl member remove"))  # refused for 5 s after the restart above
    assert site.follow(m1, site.recovery.take_block("kvutl cluster-file m4")) == 2
    expect_voters(m4, 3)
    assert "10.0.0.3" not in m4.until("kvutl client app") + m4.until("kvctl endpoint health")
    testing.step("a lost machine: three commands")

    m1.until("kvctl member remove m2")
    wait_until("the removed member is refused", lambda: "stays out" in m2.journal(), 120)
    m2.run("test -d /var/lib/kvd/member/wal")
    expect_voters(m1, 2)
    m4.run("kvd --check-config", says="name: m4 ")
    m4.run("systemctl stop kvd; mv /etc/kvd/cluster.yaml .; systemctl start kvd", code=1)
    assert "cluster.yaml is missing" in m4.journal().splitlines()[-1]
    testing.step("a removed member stays out, and a member without its file does not start")


def survivors(site):
    m1, m2, m3, replica = site.machines
    site.found()
    site.add_replica()
    m1.run("kvctl user add root:secret; kvctl user add apiserver:other; kvctl auth enable")
    ip("link set m1 nomaster")
    revision = write(m2)
    replica.until("kvctl get key", says="value")
    on_all([m2, m3], "systemctl stop kvd")
    # Otherwise the kernels of the stopped members still deliver the write.
    m1.until('test -z "$(ss -Htn state established dport = :2380)"')
    ip("link set m1 master switch")
    m1.until("kvctl failover --dry-run")
    m1.run(f"kvctl --endpoints 10.0.0.1:2379 {AS_CLIENT} failover --yes", code=1, says="permission denied")
    assert re.search(r"read replica.*takes over", site.fail_over(m1))
    expect_voters(m1, 2)
    m1.run("kvctl get key", says="value")
    assert write(m1) > revision
    testing.step("the newer replica takes over for root only, and the voter joins it")


def second_site(site):
    *voters, replica = site.machines
    site.found()
    site.add_replica()
    servers, *files = voters[0].run(f"kvutl client apiserver --output {site.shared}").split()
    api = Kubernetes(site.shared, site.args.kubernetes, "10.0.0.254", servers.split("=")[1] + ",https://10.0.0.4:2379",
                     ["namespace"], files)
    try:
        voters[0].until(site.production.take("kvctl get /registry"), says="/registry/namespaces/default")
        api.kubectl("create", "configmap", "before")
        replica.run("kvctl get /registry/configmaps/default/before --keys-only", says="before")
        ip("link add island type bridge", "link set island up", *(f"link set {one.name} master island" for one in voters))
        site.fail_over(replica)
        lost = write(voters[0])
        replica.run(f"kvctl get key --rev {lost}", code=1, says="compacted")
        wait_until("the API server writes", lambda: api.kubectl("create", "configmap", "after", "--request-timeout=5s",
                                                                check=False), 240)
        cached = "/api/v1/namespaces/default/configmaps?resourceVersion=0"
        wait_until("its cache follows", lambda: '"after"' in api.kubectl("get", "--raw", cached, check=False), 240)
        items = json.loads(api.kubectl("get", "--raw", cached))["items"]
        versions = {item["metadata"]["name"]: int(item["metadata"]["resourceVersion"]) for item in items}
        assert versions["before"] < lost < versions["after"], (versions, lost)
        testing.step("the replica has taken over under the API server")
        ip(*(f"link set {one.name} master switch" for one in voters))
        for voter in voters:
            wait_until("the old member stays down", lambda one=voter: one.journal().count("has failed over") > 2, 60)
        voters[0].run("kvctl put key late", code=1)
        api.kubectl("create", "configmap", "reunited")
        for voter in voters[:2]:
            voter.run("systemctl stop kvd; mv /var/lib/kvd/member /root")
        site.follow(replica, site.recovery.take_block("kvutl cluster-file m2", {"m3=": "m1=", "10.0.0.3": "10.0.0.1"}))
        expect_voters(replica, 3)
        testing.step("the old site takes no write, and joins again")
    finally:
        api.stop()


def expiry(site):
    members = site.machines[:3]
    site.found("--certificate-lifetime 30s")
    end, calls = time.monotonic() + 180, 0
    while time.monotonic() < end:
        members[0].run(f"kvctl --endpoints {members[calls % 3].address}:2379 {AS_CLIENT} put key value; kvctl status; sleep 0.5")
        calls += 1
    assert not any("expired" in member.journal() for member in members)
    on_all(members, "systemctl stop kvd; sleep 35; systemctl start kvd")
    expect_voters(members[0], 3)
    testing.step(f"{calls} new connections in three minutes, and a start after the expiry")


@contextlib.contextmanager
def load(site, files):
    """Fails if a call, the watch or the lease of a client with these files of `kvutl client` fails."""
    site.machines[0].run("kvctl del writers/ --prefix")
    voters = [types.SimpleNamespace(endpoint=f"https://{machine.address}:2379") for machine in site.machines[:3]]
    with go_writers.GoWriters(site.args.writers, voters, 2, files) as writers:
        writers.await_writes(20)
        yield writers
        testing.step(f"{writers.finish()} writes, and no failed call")


def retired(site):
    m1, m2, m3, m4 = site.machines
    site.found()
    site.follow(m1, site.production.take_block("kvutl cluster-file m4"))
    expect_voters(m1, 4)
    m3.run("systemctl stop kvd; find /var/lib/kvd -mindepth 1 -delete")
    m1.until("kvctl member remove m3")
    m1.until("kvutl cluster-file --output /etc/kvd/cluster.yaml; grep former-m3 /etc/kvd/cluster.yaml")
    m1.run(f"kvctl snapshot save {site.shared}/backup.db; kvctl put side production")
    on_all([m1, m2, m4], "systemctl stop kvd")
    m3.run(f"kvutl recover {site.shared}/backup.db; systemctl start kvd")
    m1.run("find /var/lib/kvd -mindepth 1 -delete; systemctl enable --now --no-block kvd")
    wait_until("the refusal", lambda: "it was recovered at an address" in m1.journal(), 30)
    on_all([m2, m4], "systemctl start kvd")
    m1.until(f"kvctl --endpoints {m1.address}:2379 --cluster-file /etc/kvd/cluster.yaml get side", says="production")
    testing.step("the member joins its own cluster, although its file keeps the address of the rehearsal")


def moved(site):
    *old, m4, m5, m6 = site.machines
    site.found()
    old[0].run(f"kvctl snapshot save {site.shared}/backup.db; cp /etc/kvd/cluster.yaml {site.shared}")
    on_all(old, "systemctl stop kvd")
    m4.run("install -d -o kvd /var/lib/kvd")  # systemd's StateDirectory would give it to that user
    m4.run(f"cd {site.shared}\n" + site.recovery.take_block("install -m 600 cluster.yaml", {"10.0.0.4": "10.0.0.4 backup.db"}))
    m4.until("kvctl put side new")
    on_all(old, "systemctl enable --now --no-block kvd")
    old[0].until("kvctl put side old")

    def expect_side(machine, voters):
        assert machine.until(f"kvctl --endpoints {machine.address}:2379 --cluster-file /etc/kvd/cluster.yaml "
                             "get side --print-value-only").strip() == "new"
        m4.until(f"test $(kvctl member list | grep -c ', started, .*false') = {voters}")

    for voters, machine in enumerate((m5, m6), 2):
        site.follow(m4, f"kvutl cluster-file {machine.name}={machine.address} | "
                        f"ssh {machine.address} install -m 600 /dev/stdin /etc/kvd/cluster.yaml")
        machine.run("systemctl enable --now kvd")
        expect_side(machine, voters)
    testing.step("new machines join the recovered side")
    for machine in (m5, m4):
        lose(machine)
        machine.run("systemctl start kvd")
        expect_side(machine, 3)
    testing.step("so does a member with an empty disk, also if its file lists only itself")


def refuses(at, *named):
    before = at.run("cat /etc/kvd/cluster.yaml")
    said = at.run("kvutl cluster-file --rotate-cas --output /etc/kvd/cluster.yaml", code=1, says="nothing was written")
    assert sorted(re.findall(r"^  (\w+): ", said, re.MULTILINE)) == list(named), said
    assert at.run("cat /etc/kvd/cluster.yaml") == before


def rotation(site):
    m1, m2, m3, replica = site.machines
    page = site.production
    site.found()
    site.add_replica()
    rotate = page.take_block("kvutl cluster-file --rotate-cas")

    def issue(name):
        m1.run(f"kvutl client app --output {site.shared}/{name}")
        return f"{site.shared}/{name}/kvd-app"

    def put_with(files, **expected):
        m1.run(f"kvctl --endpoints 10.0.0.2:2379 {AS_CLIENT.replace(PKI, files)} put a b", **expected)

    def install(writers, *chosen):
        for machine in chosen:
            site.follow(m1, page.take_block("scp next.yaml", {"10.0.0.1": machine.address}))
            writers.await_writes(20)

    first = issue("first")
    with load(site, first) as writers:
        for machine in site.machines:
            machine.run(page.take_block("echo ETCD_QUOTA"))
            writers.await_writes(20)
            machine.run(f"curl -s {AS_CLIENT.replace(PKI, first)} https://{machine.address}:2379/metrics"
                        " | grep ^etcd_server_quota_backend_bytes", says=" 8.589934592e+09")
            said = m1.run("kvctl status")
            assert machine is not m1 or "quota-backend-bytes" in said, said
        assert "quota-backend-bytes" not in said, said
        pid = m1.run("cat /run/kvd.pid")
        m1.run(page.take_block("echo ETCD_QUOTA", {"8589934592": "much"}), says="QUOTA_BACKEND_BYTES")
        assert m1.run("sed -i '$d' /etc/kvd/kvd.env; cat /run/kvd.pid") == pid
        testing.step("a setting is changed on each member, and a wrong one stops none")

        m1.run(f"{rotate} --new-cas", code=128, says="exclude each other")
        replica.run("systemctl stop kvd")
        refuses(m1, "r1")
        replica.run("systemctl start kvd")
        m1.run(rotate, says="Step 1 of 3")
        m1.run(rotate, says="Step 1 of 3")
        install(writers, m3)
        refuses(m1, "m3")  # other new CAs would replace those that m3 has
        install(writers, m1, m2)
        refuses(m1, "r1")
        install(writers, replica)
    second = issue("second")
    with load(site, second) as writers:
        m1.run(rotate, says="Step 2 of 3")
        install(writers, m2)
        refuses(m2, "m1", "m3", "r1")
        assert m3.run("kvutl cluster-file --rotate-cas 2> /dev/null") == m1.run("cat next.yaml")
        install(writers, m1, m3, replica)
    put_with(second)
    third = issue("third")
    with load(site, third) as writers:
        assert json.loads(m1.run(f"{rotate} -w json 2> /dev/null"))["rotationStep"] == 3
        install(writers, m1)
        refuses(m1, "m2", "m3", "r1")
        install(writers, m2, m3)
        refuses(m1, "r1")
        assert re.search(r"differ in --cluster-file: .*CAs \w+ \(r1\)", said := m1.run("kvctl status")), said
        install(writers, replica)
    assert "differ" not in (said := m1.run("kvctl status")), said
    m1.run(rotate, says="Step 1 of 3")
    put_with(third)
    put_with(second, code=1)
    text = m1.run("cat /etc/kvd/cluster.yaml")
    assert text.count("BEGIN CERTIFICATE") == text.count("BEGIN PRIVATE KEY") == 2 and "rotation" not in text
    expect_voters(m1, 3)
    testing.step("the CAs are rotated, and no step is written while a member lacks the one before")


def unequal(site):
    m1, m2, m3, replica = site.machines
    for machine in site.machines:
        machine.run("echo ETCD_ENABLE_GRPC_GATEWAY=false >> /etc/kvd/kvd.env")
    replica.run(f"cp {site.args.older} /usr/bin/kvd.older; ln -sf kvd.older /usr/bin/kvd")
    site.found()
    site.add_replica()
    m1.run("kvctl user add root:secret; kvctl user grant-role root root; kvctl auth enable")
    m1.until("kvutl cluster-file --rotate-cas --output next.yaml", says="Step 1 of 3")
    # Its clients are those of another CA.
    replica.run("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=r1 -out /etc/kvd/own.pem"
                " -keyout /etc/kvd/own.key; chown kvd /etc/kvd/own.*\n"
                "printf 'ETCD_CERT_FILE=/etc/kvd/own.pem\\nETCD_KEY_FILE=/etc/kvd/own.key\\n' >> /etc/kvd/kvd.env\n"
                "echo ETCD_TRUSTED_CA_FILE=/etc/kvd/own.pem >> /etc/kvd/kvd.env\n"
                "ln -sf /usr/local/bin/kvd /usr/bin; systemctl restart kvd")
    for step in (1, 2, 3):
        m1.until("kvutl cluster-file --rotate-cas --output next.yaml", says=f"Step {step} of 3")
        for machine in site.machines:
            if machine is replica:
                refuses(m1, "r1")
            site.follow(m1, f"scp next.yaml {machine.address}:/etc/kvd/cluster.yaml\nssh {machine.address} systemctl restart kvd")
            m1.until("kvctl --user root:secret put a b")
    m1.until("kvutl cluster-file --rotate-cas --output next.yaml", says="Step 1 of 3")
    testing.step("each member tells its CAs, whatever serves its clients, and so does one of the last release")


def main():
    scenes = {"recipes": recipes, "survivors": survivors, "site": second_site, "expiry": expiry, "rotation": rotation,
              "unequal": unequal, "retired": retired, "moved": moved}
    args = testing.arguments(__doc__, scene=list(scenes))
    args.kubernetes = args.scene == "site" and conda.kubernetes(args.work_dir)
    args.writers = args.scene == "rotation" and go_writers.build(args)
    args.older = args.scene == "unequal" and kvd_releases.programs(kvd_releases.previous(), "kvd") + "/kvd"
    testing.enter_own_network()
    with machines(6 if args.scene == "moved" else 4) as cluster:
        scenes[args.scene](Site(args, cluster))


main()
