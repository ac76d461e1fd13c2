"""A production cluster lives through the recipes of the manual, on machines with systemd, ssh, the package and authentication.

A scene draws 25 steps from its seed, and runs their commands as the pages print them. A client writes meanwhile. After each step:
every acknowledged write is there, unless the recipe has named its loss; the voters are the living machines; the archive verifies;
the client's certificate of the first day works, and a client without one is refused.

addresses, names: the cluster file has addresses, or host names that are deleted with their machines. The first of them restores
  each machine, with the command lines of 0.5.
five: the cluster has five voters most of the time.
replaced: every machine is replaced twice first.
guides: no seed, but a first day with mistakes, and the recipes that change no voter.

Needs root, mmdebstrap, FUSE and a Debian mirror.
"""
import contextlib
import itertools
import json
import os
import random
import re
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.bootstrap import Scratch
from lib.cluster import wait_until
from lib.datacenter import Datacenter, boot, system_archive
from lib.machine import PATIENCE, on_all
from lib.releases import ROOT

STEPS = 25
SCENES = {"addresses": (1, False), "names": (2, True), "five": (3, False), "replaced": (4, True),
          "guides": (6, True)}  # the seed, and whether the file has host names
PRODUCTION, RECOVERY, BACKUP, MONITORING = map(guide.Page, ("production.md", "recovery.md", "backup.md", "monitoring.md"))
AS_APP = "--cacert kvd-app-ca.pem --cert kvd-app.pem --key kvd-app.key"
ON_EACH = "--in-place --members m1=10.0.0.1,m2=10.0.0.2,m3=10.0.0.3"
ENABLE = "systemctl enable --now --no-block kvd"
# A drop-in, because dpkg asks about a changed kvd.env.
FAST_ARCHIVE = "[Service]\nEnvironment=ETCD_BACKUP_SYNC_INTERVAL=1s\n"


def member(host):
    return host.name.replace("host", "m")


class Writer:
    """Puts a new key about once a second, with the certificate of the first day."""

    def __init__(self, cluster):
        self.cluster, self.acknowledged, self.checked = cluster, {}, set()
        self.count, self.numbers, self.stopping = 0, itertools.count(1), threading.Event()

    def put(self):
        self.count = number = next(self.numbers)
        key = f"app/{number}"
        said = self.cluster.office.run(f"{self.cluster.client()} put {key} {key} -w json", code=None)
        if revision := re.search(r'"revision":(\d+)', said):
            self.acknowledged[key] = int(revision[1])
        return revision

    def _run(self):
        while not self.stopping.is_set():
            self.put()
            self.stopping.wait(1)

    @contextlib.contextmanager
    def writing(self):
        self.stopping.clear()
        thread = threading.Thread(target=self._run)
        thread.start()
        try:
            yield
        finally:
            self.stopping.set()
            thread.join()

    def check(self, losses):
        """`losses`: ranges of revisions that a recipe has named. They spare the writes of earlier steps."""
        wait_until("a write", self.put, PATIENCE, 0.5)
        due = set(self.acknowledged)  # within a step, the writer goes on during the read
        stored = self.cluster.office.until(f"{self.cluster.client()} get app/ --prefix --print-value-only").split()
        for key in due.difference(stored):
            revision = self.acknowledged.pop(key)
            assert key not in self.checked and any(revision in loss for loss in losses), f"{key} of revision {revision} is lost"
        self.checked = due.intersection(stored)


class Production:
    """The machines of one scene, and the steps that their operator takes."""

    def __init__(self, center, package, scene):
        seed, self.has_names = SCENES[scene]
        self.center, self.package, self.random = center, package, random.Random(seed)
        self.living, self.lost, self.losses = [], [], []
        self.restores_each = scene == "addresses"  # with the command lines of 0.5
        self.writer, self.office, self.id = Writer(self), None, None

    def at(self, host):
        return host.name if self.has_names else host.address

    def endpoints(self):
        return sorted(f"https://{self.at(host)}:2379" for host in self.living)

    def client(self):
        return f"kvctl --endpoints {','.join(self.endpoints())} {AS_APP}"

    def filled(self, script, places):
        """`places`: the machine for each number in the names mN and the addresses 10.0.0.N of a page."""
        def real(found):
            host = places.get(int(found[2]))
            return found[0] if host is None else member(host) if found[1] == "m" else self.at(host)

        return re.sub(r"\b(m|10\.0\.0\.)(\d)\b", real, script)

    def follow(self, at, script, places, commands):
        """The cluster refuses a removal for some seconds after a member has connected, so the manual has it repeated."""
        lines = self.filled(script, places).splitlines()
        assert len(lines) <= commands, script
        for line in lines:
            if "member remove" in line:
                at.until(line + " 2>&1 | grep -E 'removed from cluster|there is no member'")
            else:
                at.run("set -o pipefail; " + line)

    def buy(self, count):
        hosts = self.center.add(count)
        for host in hosts:
            host.write("/etc/systemd/system/kvd.service.d/archive.conf", FAST_ARCHIVE)
        on_all(hosts, f"dpkg -i {self.package}")
        return hosts

    def pick(self, count=1):
        return self.random.sample(self.living, count)

    def lose(self, hosts):
        """The last lost machine keeps its disk, to boot again later."""
        for host in hosts:
            host.power_off()
        for host in [*self.lost, *hosts[1:]]:
            host.scrap()
        self.lost = hosts[:1]
        self.living = [host for host in self.living if host not in hosts]

    def note_loss(self, said):
        # The next history begins at least a second of the clock later, which is 50,000 revisions.
        last = int(re.search(r"[Ww]rites after revision (\d+)", said)[1])
        self.losses.append(range(last + 1, last + 50_000))

    def forget_names(self):
        self.center.name([*self.living, self.office])

    def first_day(self):
        """The machines, and the seven commands for them."""
        *self.living, self.office = self.buy(4)
        self.office.run("install -d -o kvd /mnt/backup/kvd")
        script = PRODUCTION.take_block("kvutl init", {"kvutl init": "kvutl init --backup-to file:///mnt/backup/kvd"})
        return self.filled(script, dict(enumerate(self.living, 1)))

    def secure(self):
        self.office.run("kvutl client app --cluster-file cluster.yaml")
        self.living[0].run("kvctl user add root:secret; kvctl role add app\n"
                           "kvctl role grant-permission app readwrite app/ --prefix\n"
                           "kvctl user add app --no-password; kvctl user grant-role app app; kvctl auth enable")

    def check(self):
        self.forget_names()
        self.writer.check(self.losses)
        self.losses = []
        at = self.pick()[0]
        at.until("kvctl status", says=f"failure of {(len(self.living) - 1) // 2} more voter")
        listed = json.loads(at.until("kvctl member list -w json"))
        members = [(one["name"], one["clientURLs"], one.get("isLearner", False)) for one in listed["members"]]
        expected = [(member(host), [f"https://{self.at(host)}:2379"], False) for host in self.living]
        assert sorted(members) == sorted(expected), listed
        self.id = self.id or listed["header"]["cluster_id"]
        assert listed["header"]["cluster_id"] == self.id, "the cluster has another ID"
        for host in self.living:
            wait_until(f"{host.name} knows today's voters", lambda one=host: self.endpoints() == sorted(
                one.run("kvutl client other").split()[0].split("=")[1].split(",")), PATIENCE, 0.5)
        last = max(self.writer.acknowledged, key=self.writer.acknowledged.get)
        at.until(f"kvctl history {last} --from file:///mnt/backup/kvd", says=last)
        at.run(BACKUP.block("30 * * * * root ").removeprefix("30 * * * * root "))
        url = f"https://{self.at(at)}:2379/version"
        self.office.run(f"curl -sf {AS_APP} {url}", says="etcdserver")
        assert "etcdserver" not in self.office.run(f"curl -sk {url}; curl -s {url.replace('https', 'http')}", code=None)

    # The steps.

    def reboot_one(self):
        self.pick()[0].reboot()

    def reboot_all(self):
        for host in self.living:
            host.power_off()
        boot(self.living)

    def lose_disk(self):
        host = self.pick()[0]
        host.run("systemctl kill --signal=KILL kvd; systemctl stop kvd; find /var/lib/kvd -mindepth 1 -delete")
        self.follow(host, RECOVERY.take_block("systemctl start"), {}, 1)

    def lose_machine(self, host=None, first_lines=0):
        host = host or self.pick()[0]
        script = RECOVERY.take_block("$ kvctl member remove", {"remove m3": f"remove {member(host)}"})
        script += "\n" + RECOVERY.take_block("kvutl cluster-file m4")
        self.lose([host])
        self.forget_names()
        at, (new,) = self.pick()[0], self.buy(1)
        if first_lines:
            self.follow(at, "\n".join(script.splitlines()[:first_lines]), {4: new}, 3)
        self.follow(at, script, {4: new}, 3)
        self.living.append(new)

    def lose_quorum(self, interrupted=False):
        self.lose(self.pick(len(self.living) - 1))
        at, = self.living
        at.until("kvctl failover --dry-run")
        failover = "echo yes | " + RECOVERY.take("kvctl failover")
        if interrupted:
            said = at.run(failover.replace("kvctl", "timeout 60 kvctl") + " > plan & until grep -qs 'exits once' plan; "
                          "do sleep 0.1; kill -0 $!; done; kill $!; cat plan")
            at.until(failover + " 2>&1 | grep -E 'has a quorum|a quorum of the voters responds'")
        else:
            said = at.run(failover, says="serves at revision")
        self.note_loss(said)
        at.until("kvctl status || test $? = 1", says="has not got its voters back")
        self.forget_names()
        new = self.buy(2)
        self.follow(at, RECOVERY.take_block("kvutl cluster-file m2"), {2: new[0], 3: new[1]}, 5)
        self.living += new

    def lose_everything(self):
        self.lose(self.pick(len(self.living)))
        self.forget_names()
        new = self.buy(3)
        if self.restores_each:
            self.restore_new_machines(new)
        else:
            self.office.run(f"scp cluster.yaml {self.at(new[0])}:")
            self.note_loss(new[0].run(self.filled(RECOVERY.take_block("install -m 600 cluster.yaml"), {4: new[0]})))
            self.follow(new[0], RECOVERY.take_block("kvutl cluster-file m2"), {2: new[1], 3: new[2]}, 4)
        self.living = new

    def restore_new_machines(self, new):
        """The third machine comes late, and joins."""
        for host in new[:2]:
            self.office.run(f"scp cluster.yaml {self.at(host)}:/etc/kvd/")
            self.note_loss(host.run(self.filled(f"kvutl restore {ON_EACH}", dict(enumerate(new, 1)))))
        on_all(new[:2], f"kvutl cluster-file --output /etc/kvd/cluster.yaml\n{ENABLE}")
        new[0].until("kvctl get any")
        new[0].run(f"scp /etc/kvd/cluster.yaml {self.at(new[2])}:/etc/kvd/")
        new[2].run(ENABLE)

    def lost_machine_boots(self):
        if not self.lost:
            self.lose_machine()
            self.check()
        boot(self.lost)
        time.sleep(20)  # in which a removed member must not vote again
        self.lost[0].run("test -d /var/lib/kvd/member/wal")
        self.check()
        self.lost.pop().scrap()

    def grow(self):
        for new in self.buy(5 - len(self.living)):
            self.follow(self.pick()[0], PRODUCTION.take_block("kvutl cluster-file m4"), {4: new}, 2)
            self.living.append(new)

    def shrink(self):
        if len(self.living) == 3:
            self.grow()
            self.check()
        for host in self.pick(2):
            script = PRODUCTION.take_block("kvctl member remove", {"remove m4": f"remove {member(host)}"})
            self.living.remove(host)
            self.follow(self.pick()[0], script, {4: host}, 2)
            host.scrap()

    def restore(self, interrupted=False, source=""):
        page = RECOVERY.section("Restore the cluster")
        restore, start = page.take("kvutl recover"), page.take("systemctl start")
        on_all(self.living, page.take_block("systemctl stop"))
        wiped = self.pick() if self.random.random() < 0.5 else []
        on_all(wiped, "find /var/lib/kvd -mindepth 1 -delete")
        restore, restored = ("kvutl restore --in-place", self.living) if self.restores_each else (restore, self.pick())
        for host in restored:
            if interrupted:
                host.run(f"timeout --signal=KILL {self.random.uniform(0.05, 0.6):.2f} {restore} {source}", code=None)
            said = host.run(f"{restore} {source} && echo succeeded", code=None)
            if "succeeded" not in said:
                # The client has not stopped, so the archive may lack its last write.
                assert "are newer than the archive" in said, said
                said = host.run(restore + re.search(r" --to-revision \d+", said)[0])
            self.note_loss(said)
        on_all(restored, start)
        others = [host for host in self.living if host not in restored]
        on_all([host for host in others if host not in wiped], RECOVERY.take("mv -T"))
        on_all(others, start)
        # Otherwise the cluster files count, which may list removed voters.
        if not self.restores_each and restored != wiped:
            restored[0].until(RECOVERY.take("kvctl status"), says="All copies of the data are back")

    def upgrade(self):
        for host in self.living:
            before = host.run("systemctl show --property=MainPID --value kvd").strip()
            host.run(f"dpkg --extract {self.package} new; new/usr/bin/kvd --check-config", says="initial-cluster-state: auto")
            host.run(f"dpkg -i {self.package}")
            host.until(f"test $(systemctl show --property=MainPID --value kvd) != {before}\n"
                       "systemctl is-active kvd; kvctl status")

    def backup_volume_fails(self):
        for host in self.living:
            # Once its descriptor is closed, the mount gives errors, like a network volume without its server.
            with open("/dev/fuse", "r+b", buffering=0) as device:
                subprocess.run([*host.prefix, "mount", "-i", "-t", "fuse", "-o", f"fd={device.fileno()},rootmode=40000,"
                                "user_id=0,group_id=0,allow_other", "dead", "/mnt/backup"],
                               pass_fds=[device.fileno()], check=True)
        self.pick()[0].run("systemctl restart kvd")
        wait_until("a write", self.writer.put, PATIENCE, 0.5)
        self.pick()[0].until("kvctl status || test $? = 1", says="archive")
        on_all(self.living, "umount /mnt/backup")

    def interrupted_replacement(self):
        self.lose_machine(first_lines=self.random.randint(1, 3))

    def interrupted_failover(self):
        self.lose_quorum(interrupted=True)

    def interrupted_restore(self):
        self.restore(interrupted=True)

    def replace_oldest(self):
        self.lose_machine(self.living[0])

    def draw(self, scene):
        """Each kind of step at least once."""
        kinds = [self.reboot_one, self.reboot_all, self.lose_disk, self.lose_machine, self.lose_quorum, self.lose_everything,
                 self.lost_machine_boots, self.grow, self.shrink, self.restore, self.upgrade, self.backup_volume_fails,
                 self.interrupted_replacement, self.interrupted_failover, self.interrupted_restore]
        first = {"replaced": [self.replace_oldest] * 6, "five": [self.grow]}.get(scene, [])
        steps = kinds + self.random.choices(kinds + [self.grow] * (scene == "five") * 8, k=STEPS - len(kinds) - len(first))
        self.random.shuffle(steps)
        return first + steps


def live(cluster, scene):
    script = cluster.first_day()
    cluster.follow(cluster.office, script, {}, 7)
    cluster.secure()
    for number, step in enumerate(cluster.draw(scene), 1):
        print(f"step {number}: {step.__name__}", flush=True)
        with cluster.writer.writing():
            step()
        cluster.check()
    testing.step(f"{STEPS} steps on {cluster.center.made - 1} machines keep {len(cluster.writer.acknowledged)} writes")


def first_day_with_mistakes(cluster):
    lines = cluster.first_day().splitlines()
    m1, m2, m3 = cluster.living

    def expect(text):
        m1.until("systemctl status kvd | grep Status:", says=text)
        m1.until("kvctl status || test $? = 2", says=text)

    cluster.center.name([m1, m3, cluster.office])
    cluster.office.run("\n".join([lines[0], lines[1], lines[4]]))
    expect("lookup host2")
    cluster.forget_names()
    m2.run(lines[0] + " --output /etc/kvd/cluster.yaml; systemctl start --no-block kvd")
    expect('"m2" has another cluster file')
    m2.run("systemctl stop kvd; nft 'add table inet wall; add chain inet wall in { type filter hook input priority 0; };"
           "add rule inet wall in tcp dport 2380 reject with tcp reset'")
    cluster.office.run("\n".join([lines[2], lines[5]]))
    expect("refused")
    m2.run("nft delete table inet wall")
    cluster.office.run("\n".join([lines[3], lines[6]]))
    cluster.secure()
    cluster.check()
    on_all(cluster.living, "systemctl stop kvd")
    m1.run("systemctl start --no-block kvd")
    m1.until("systemctl status kvd | grep Status:", says='"m2" does not respond')
    on_all(cluster.living, "systemctl start kvd")
    m1.until("! systemctl status kvd | grep Status:")
    m1.run("cp /etc/kvd/cluster.yaml .; sed -i s/auto-compaction-/auto-/ /etc/kvd/cluster.yaml; kvd --check-config", code=1,
           says="no such setting")
    m1.run("cp cluster.yaml /etc/kvd/; kvd --check-config", says="No problem was found")
    testing.step("a member that waits says for what, and --check-config reads the settings of the service")


def tools_around(cluster):
    m1 = cluster.living[0]
    m1.run(MONITORING.take("kvutl client prometheus"))
    files = dict(re.findall(r"(\w+)_file: (\S+)", MONITORING.block("scrape_configs:")))
    m1.run(f"curl -sf --cacert {files['ca']} --cert {files['cert']} --key {files['key']} https://host2:2379/metrics",
           says="etcd_server_has_leader 1")
    m1.run(MONITORING.take_block("kvutl client browser") + " -passout pass:word")
    m1.run("curl -sfL --cacert kvd-browser-ca.pem --cert-type P12 --cert kvd-browser.p12:word https://host2:2379/ui",
           says="<title>")
    m1.run("mkdir /backup; " + BACKUP.block("0 * * * * root ").removeprefix("0 * * * * root ").replace("\\%", "%"))
    for command in ("recover", "restore"):  # the second is that of 0.5
        trial = BACKUP.take_block("kvutl init trial", {"kvutl recover": f"kvutl {command}"})
        m1.run(f"mkdir {command}; cd {command}\n{trial}\nkill $!; wait", says="app/")
    cluster.check()
    testing.step("metrics, the page, the backup job and a trial restore")


def second_site(cluster):
    replica, = cluster.buy(1)
    cluster.follow(cluster.living[0], PRODUCTION.take_block("ssh 10.0.0.4 'echo"), {4: replica}, 3)
    replica.until(f"kvctl get app/{cluster.writer.count}", says="app/")
    first_site = cluster.living
    for host in first_site:
        host.power_off()
    replica.until("kvctl failover --dry-run")
    replica.run("echo yes | " + RECOVERY.take("kvctl failover"), says="serves at revision")
    for host in first_site:
        boot([host])
        wait_until("the old member stays down", lambda one=host: "has failed over" in one.journal(), PATIENCE, 1)
        host.run("systemctl stop kvd\n" + RECOVERY.take("mv -T"))
        cluster.follow(replica, PRODUCTION.take_block("kvutl cluster-file m4"), {4: host}, 2)
    replica.until("kvctl status", says="4 voters survive no more")
    cluster.follow(first_site[0], PRODUCTION.take_block("ssh 10.0.0.4 systemctl stop"), {4: replica}, 3)
    first_site[0].until("kvctl status", says="read replica")
    first_site[0].until("kvctl member remove r1")
    replica.scrap()
    cluster.check()
    testing.step("to the second site, and back")


def move_and_leaks(cluster):
    m1, m2, m3 = cluster.living
    m1.run("kvctl snapshot save /mnt/backup/backup.db")
    on_all(cluster.living, "systemctl stop kvd; cp /mnt/backup/backup.db .")
    restore = cluster.filled(f"kvutl snapshot restore backup.db {ON_EACH}\n{ENABLE}", dict(enumerate(cluster.living, 1)))
    on_all([m1, m2], restore)
    # It gets the same cluster ID, and must not vote with another list.
    m3.run(restore.replace("--members ", "--members m9=10.0.0.9,"))
    wait_until("the others refuse m3", lambda: "began with" in m3.journal(), PATIENCE, 1)
    m3.run(RECOVERY.section("A disk is lost").take_block("systemctl stop"))
    cluster.check()

    m1.run("kvctl snapshot save /mnt/backup/backup.db")
    cluster.restore(source="/mnt/backup/backup.db")
    cluster.check()

    m1.run(PRODUCTION.take_block("kvutl cluster-file --new-cas"))
    for host in reversed(cluster.living):
        cluster.follow(m1, PRODUCTION.take_block("scp new.yaml"), {1: host}, 2)
    m2.until("kvctl status")
    assert not cluster.writer.put(), "a certificate of the old CA writes"
    m1.run(f"scp new.yaml {cluster.office.name}:cluster.yaml")
    cluster.office.run("kvutl client app --cluster-file cluster.yaml")
    cluster.check()

    m1.run(PRODUCTION.take_block("kvutl client app2"))
    m1.run(f"cd /etc/app; {cluster.client().replace('kvd-app', 'kvd-app2')} put app/new value")
    assert not cluster.writer.put(), "the certificate of a deleted user writes"
    testing.step("a backup file, a leaked cluster file and a leaked certificate")


def main():
    args = testing.arguments(__doc__, scene=list(SCENES))
    if os.geteuid() != 0 or not os.path.exists("/dev/fuse"):
        testing.skip("needs root and FUSE")
    testing.need_program("mmdebstrap")
    archive = system_archive(os.path.abspath(args.work_dir))
    testing.enter_own_network()
    with Scratch() as directory:
        center = Datacenter(directory, archive)
        package = center.pack(ROOT, os.path.abspath(args.bin_dir))
        cluster = Production(center, package, args.scene)
        try:
            if args.scene == "guides":
                for part in (first_day_with_mistakes, tools_around, second_site, move_and_leaks):
                    part(cluster)
            else:
                live(cluster, args.scene)
        except BaseException:
            for host in center.hosts:
                if host.init:
                    print(f"--- journal of {host.name}", *host.journal().splitlines()[-25:], sep="\n", file=sys.stderr)
            raise
        finally:
            center.close()


main()
