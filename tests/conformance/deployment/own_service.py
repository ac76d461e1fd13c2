"""Three booted Debian machines move from the package etcd-server to kvd's service, as docs/migrating.md prints it.

Then etcd-server is purged and the machines reboot. Every key must be on every member.

  takeover  from Debian's own etcd 3.4
  migrate   `kvctl migrate` from etcd 3.5 in Debian's unit, and at the end back to that unit

The first machine has only variables. The second also has flags and a directory for its log, the third a configuration file.
"""
import os
import pathlib
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, releases, services, testing
from lib.datacenter import datacenter
from lib.machine import on_all
from lib.migration import Dialogue
from lib.releases import ROOT

PAGE = guide.Page("migrating.md")
DATA, WAL = "/var/lib/etcd/default", "/var/lib/etcd/wal"


class EtcdServerHosts:
    """The three machines with Debian's etcd-server, and the keys that they must keep."""

    def __init__(self, hosts):
        self.hosts, self.keys = hosts, set()
        self.first, self.with_flags, self.with_file = hosts
        self.certificates = services.make_certificates(hosts)

    def configure_etcd(self, host, **changed):
        settings = services.settings(host, self.hosts, DATA)
        settings = {name: value if "client" in name else value.replace("http:", "https:") for name, value in settings.items()}
        settings |= changed
        files = {"cert-file": f"{host.name}.pem", "key-file": f"{host.name}.key", "trusted-ca-file": "ca.pem"}
        host.path("/etc/etcd").mkdir(exist_ok=True)
        for file in files.values():
            shutil.copy(f"{self.certificates}/{file}", host.path("/etc/etcd"))
        if host is self.with_file:
            host.write("/etc/etcd/etcd.yaml", "".join(f"{name}: {value}\n" for name, value in settings.items())
                       + "peer-transport-security:\n" + "".join(f"  {name}: /etc/etcd/{file}\n" for name, file in files.items()))
            host.write("/etc/default/etcd", "ETCD_CONFIG_FILE=/etc/etcd/etcd.yaml\n")
        else:
            del settings["name"], settings["data-dir"]  # Debian's unit sets them
            settings |= {f"peer-{name}": f"/etc/etcd/{file}" for name, file in files.items()}
            flags = f"--wal-dir={WAL}" if host is self.with_flags else ""
            host.write("/etc/default/etcd", f"{services.as_variables(settings)}DAEMON_ARGS={flags}\n")
        host.run("chown -R etcd /etc/etcd")

    def write(self):
        keys = [f"key{len(self.keys) + number}" for number in range(100)]
        self.first.write("/root/txn", "\n" + "".join(f"put {key} of-{key}\n" for key in keys) + "\n\n")
        self.first.until("kvctl txn < txn", says="SUCCESS")
        self.keys.update(keys)

    def check(self, unit, what):
        self.write()
        for host in self.hosts:
            words = host.until("kvctl get key --prefix").split()
            assert dict(zip(words[::2], words[1::2], strict=True)) == {key: f"of-{key}" for key in self.keys}, host.name
            host.until(f"systemctl is-active {unit}")
        testing.step(f"{what}: each member has all {len(self.keys)} keys")

    def replace(self, command, stop, start):
        endpoints = ",".join(f"{host.address}:2379" for host in self.hosts)
        dialogue = Dialogue(self.first.start(command, ETCDCTL_ENDPOINTS=endpoints))
        for _ in self.hosts:
            host = {host.name: host for host in self.hosts}[dialogue.asks_to_stop()]
            host.run(stop)
            self.configure_etcd(host, **dialogue.confirm())
            start(host)
        dialogue.command.finish(says="All 3 members run")


def name_kvd_in_unit(host):
    # systemctl edits only on a terminal.
    host.run(f"script -qec '{PAGE.take('systemctl edit --full')}' /dev/null", EDITOR="sed -i s,/usr/bin/etcd,/usr/bin/kvd,")


def take_over(cluster):
    on_all(cluster.hosts, PAGE.take("systemctl stop etcd"))
    for host in cluster.hosts:
        name_kvd_in_unit(host)
    on_all(cluster.hosts, PAGE.take("systemctl start etcd"))


def migrate(cluster):
    def start(host):
        name_kvd_in_unit(host)
        host.run(PAGE.take("systemctl start etcd"))

    cluster.replace(PAGE.take("kvctl migrate"), PAGE.take_block("systemctl stop etcd\nmv"), start)


def move(cluster, host):
    host.run(PAGE.take_block("grep"))
    status = host.run(PAGE.take("systemctl status"))
    host.run("install -o kvd -m 600 /etc/etcd/* /etc/kvd\n"
             f"find /etc/kvd -name kvd.env -o -name etcd.yaml | xargs sed -i 's,/etc/etcd,/etc/kvd,; s,{DATA},/var/lib/kvd,'")
    host.run(PAGE.take_block("ls -d"), code=2)  # too early
    host.run(PAGE.take_block("systemctl disable --now etcd"))
    if host is cluster.with_flags:
        assert f"--wal-dir={WAL}" in status, status
        host.run("echo ETCD_WAL_DIR=/var/lib/kvd-wal/wal >> /etc/kvd/kvd.env\n"
                 f"mkdir /var/lib/kvd-wal; mv {WAL} /var/lib/kvd-wal; chown -R kvd:kvd /var/lib/kvd-wal")
    host.run(PAGE.take_block("ls -d"))
    host.run(PAGE.take_block("find"))
    host.until(PAGE.take("kvctl endpoint health"))
    host.run("systemctl start etcd", code=1, says="masked")
    cluster.write()


def start_etcd(host):
    host.run("systemctl is-enabled etcd", code=1, says="masked")
    host.run(PAGE.take_block("systemctl unmask"))


def download_etcd_server(work):
    """The directory with Debian's package. Needs a Debian mirror the first time."""
    directory = pathlib.Path(work, "etcd-server")
    directory.mkdir(parents=True, exist_ok=True)
    if not (directory / "complete").exists():
        subprocess.run(["apt-get", "download", "etcd-server"], cwd=directory, check=True)
        (directory / "complete").touch()
    return directory


def main():
    args = testing.arguments(__doc__, way=["takeover", "migrate"])
    downloaded = download_etcd_server(args.work_dir)
    with datacenter(args) as center:
        package = center.pack(ROOT, os.path.abspath(args.bin_dir))
        shutil.copytree(downloaded, center.packages / "debian")
        install_etcd = "dpkg -i /packages/debian/*.deb"
        if args.way == "migrate":
            shutil.copy(releases.program("3.5", "etcd", build=False), center.packages)
            install_etcd += "; install /packages/etcd /usr/bin"
        cluster = EtcdServerHosts(center.add(3))
        hosts = cluster.hosts
        on_all(hosts, f"{install_etcd}; systemctl stop etcd; rm -r {DATA}; dpkg -i {package}")
        for host in hosts:
            host.environment["ETCDCTL_COMMAND_TIMEOUT"] = "30s"
            cluster.configure_etcd(host)
        on_all(hosts, "systemctl start etcd")
        cluster.check("etcd", "etcd")

        (take_over if args.way == "takeover" else migrate)(cluster)
        cluster.check("etcd", "kvd in etcd's unit")
        cluster.first.run(f"dpkg -i {package}", says="migrating.md#move-to-kvds-own-service")
        members = cluster.first.run("kvctl member list")
        for host in hosts:
            move(cluster, host)
        assert "migrating.md#move-to-kvds-own-service" not in cluster.first.run(f"dpkg -i {package}")
        cluster.check("kvd", "kvd in its own unit")

        cluster.with_flags.run("apt install -y /packages/kvd-etcd-compat_*; etcdctl endpoint health")
        on_all(hosts, f"echo y | {PAGE.take('apt purge')}; test ! -e /var/lib/etcd; rm -r /etc/etcd")
        cluster.check("kvd", "etcd-server is purged")
        for host in hosts:
            host.reboot()
        cluster.check("kvd", "rebooted")
        assert cluster.first.run("kvctl member list") == members

        if args.way == "migrate":
            cluster.with_flags.run("apt remove -y kvd-etcd-compat")
            stop = [install_etcd, PAGE.take_block("systemctl disable --now kvd"), PAGE.take_block("mv -T --backup")]
            cluster.replace(PAGE.take("kvctl migrate --to=etcd"), "\n".join(stop), start_etcd)
            cluster.check("etcd", "back in etcd's unit")


main()
