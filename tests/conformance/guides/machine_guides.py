"""The commands of the pages that name machines and system paths do what the pages say.

short: installing.md, config-file.md, and the object stores of archive.md.
long: the parts of troubleshooting.md, backup.md and recovery.md that need no cluster file.
The test prints the commands that it leaves to other tests.
"""
import datetime
import json
import os
import re
import subprocess
import sys
import tarfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, services, testing
from lib.deployment import DEPLOY, script
from lib.machine import machines, on_all
from lib.s3_server import S3Server


def pack(args, path):
    """As `make dist`, but with links to the programs and without compression. Returns the folder in the archive."""
    version = subprocess.check_output([services.tools(args)[0], "--version"], text=True)
    folder = f"kvd-{re.search(r'kvd Version: ([0-9.]+)', version)[1]}-linux-amd64"
    with tarfile.open(path, "w") as archive:
        archive.add(DEPLOY, f"{folder}/deploy")
        for program in services.tools(args):
            link = tarfile.TarInfo(f"{folder}/{os.path.basename(program)}")
            link.type, link.linkname = tarfile.SYMTYPE, os.path.abspath(program)
            archive.addfile(link)
    return folder


def installing(args, cluster):
    page = guide.Page("installing.md")
    page.leave("deployment/debian_package.py", "make dist")
    page.leave(None, "make programs")  # `make run` builds this target
    page.leave("deployment/debian_package.py", "apt install", "apt purge")  # with dpkg, under a real systemd
    page.leave("deployment/container_image.py", "docker build", "docker run")  # with buildah and chroot
    page.leave("deployment/statefulset.py", "kubectl apply", "kubectl scale")
    first = cluster[0]
    folder = pack(args, f"{first.directory}/archive")
    assert set(re.findall(r"kvd[-_:](\d+\.\d+\.\d+)", page.text)) == {folder.split("-")[1]}, "the page names another version"
    install = page.take_block("tar xf")
    for machine in cluster:
        machine.run(f"cp {first.directory}/archive {folder}.tar.gz")
        machine.run(install)
    first.run(page.take("systemctl enable"))
    first.until(page.take("kvctl endpoint health"), says="is healthy")
    assert "is healthy" in first.run(page.take("kvctl endpoint health --cluster"))
    assert "Snapshot saved" in first.run(page.take("kvctl snapshot save"))
    first.until(page.take("kvctl status"), says="The cluster is healthy")
    first.run("systemctl stop kvd; rm -r /var/lib/kvd")

    def for_member(machine):
        return {"m1 10.0.0.1": f"{machine.name} {machine.address}", "m1.": f"{machine.name}.",
                "//10.0.0.1": f"//{machine.address}"}

    for machine in cluster:
        first.run(f"cd {folder}\n" + page.take_block("deploy/certificates/", for_member(machine)))
    first.run(f"cp -r {folder}/certs {first.directory}")
    commands = []
    for machine in cluster:
        machine.run(f"cp {first.directory}/certs/{{ca.pem,{machine.name}.*}} {folder}")
        start, _, health = page.take_block("install -o kvd", for_member(machine)).rpartition("\n")
        commands.append(machine.start(f"cd {folder}\n{start}"))
    for command in commands:
        command.finish()
    # The member may not have applied the client URLs of the others before the linearizable read of the first check.
    cluster[-1].until(f"cd {folder}\n{health}")
    assert cluster[-1].until(f"cd {folder}\n{health}").count("is healthy") == 3
    page.finish()


def config_file(args, cluster):
    page = guide.Page("config-file.md")
    page.names_only("kvctl migrate --settings", "kvctl put", "kvutl client", "kvutl cluster-file", "kvutl init")
    page.leave("guides/production_guide.py", "kvd --check-config", "kvutl cluster-file --output")
    page.leave(None, "kvd --cluster-file")  # the service gives the same settings as variables
    certificates = services.make_certificates(cluster)
    for machine in cluster:
        machine.provide(*services.tools(args))
        text = page.block("name: m1").replace("m1\n", f"{machine.name}\n").replace("/m1.", f"/{machine.name}.")
        machine.write("/etc/kvd/kvd.yml", re.sub(r"(?<!m1=)https://10\.0\.0\.1", f"https://{machine.address}", text))
        services.add_service(machine, "kvd", services.unit("kvd", "kvd", {"config-file": "/etc/kvd/kvd.yml"}))
        machine.run(f"install -o kvd {certificates}/{{ca.pem,{machine.name}.*}} /etc/kvd")
    first = cluster[0]
    checked = first.run("runuser -u kvd -- kvd --config-file=/etc/kvd/kvd.yml --check-config")
    assert re.search(r"^quota-backend-bytes: 8589934592 +# /etc/kvd/kvd.yml:8$", checked, re.MULTILINE), checked
    assert "warning:" not in checked, checked

    first.write("/tmp/kvd.yml", "name: trial\n")
    refused = first.run("cd /tmp; " + page.take("kvd --config-file=kvd.yml"), code=1)
    assert "--trusted-ca-file" in refused, refused

    shown = page.block("$ ETCD_MAX_WAL").split("\n", 1)[1]
    output = first.run(page.take_block("$ ETCD_MAX_WAL"), code=1)
    assert re.fullmatch(".*".join(map(re.escape, shown.split("…\n"))), output, re.DOTALL), output

    on_all(cluster, "systemctl start kvd")
    first.until("cd /etc/kvd; kvctl --endpoints https://127.0.0.1:2379 --cacert ca.pem --cert m1.pem --key m1.key "
                "endpoint health --cluster")
    page.finish()


def shown_settings(output):
    return {name.lower().replace("_", "-"): value for name, value in re.findall(r'ETCD_(\w+)="(.*)"', output)}


def start_checks(args, cluster):
    """All addresses change."""
    page = guide.Page("troubleshooting.md", {"DIR": "/var/lib/kvd"})
    for machine in cluster:
        machine.provide(*services.tools(args))
    services.start_cluster(cluster, "kvd")
    cluster[0].until("kvctl put precious data")
    for machine in cluster:
        machine.until("kvctl get precious", says="data")
    on_all(cluster, "systemctl stop kvd")
    for machine in cluster:
        old, machine.address = machine.address, machine.address.replace("10.0.0.", "10.0.0.10")
        machine.run(f"ip address delete {old}/24 dev eth0; ip address add {machine.address}/24 dev eth0")

    def configure(machine, **more):
        machine.write("/etc/kvd.env", services.as_variables(services.settings(machine, cluster, "/var/lib/kvd") | more))

    def position(machine):
        return [*map(int, re.search(r"term (\d+), last index (\d+)", machine.run(page.take("kvutl check"))).groups())]

    refusal = " ".join(re.search(r"refuses to start with `([^`]+)`", page.text)[1].split())
    for machine in cluster:
        configure(machine)
        machine.run("systemctl start kvd", code=1, says="exited with 1")
        assert refusal in machine.journal().splitlines()[-1]
    first, *others = sorted(cluster, key=position, reverse=True)
    configure(first, **{"force-new-cluster": "true"})
    first.run("systemctl start kvd")
    # One directory is a mount point, and the shell has completed the name of the other with a slash.
    others[0].run("mount --bind /var/lib/kvd /var/lib/kvd")
    for machine, directory, aside in zip(others, ("", "/"), ("/member.broken", ".broken/member"), strict=True):
        fill = {"NAME": machine.name, "NEW-URL": f"http://{machine.address}:2380", "RUNNING-MEMBER": f"{first.address}:2379",
                "DIR": f"/var/lib/kvd{directory}"}
        recover = page.take("kvctl --endpoints=", fill=fill)
        # The first run gives up before the member starts. The second one must not take its new data away.
        configure(machine, **shown_settings(machine.run(f"{recover} --wait=1ms", code=1, says="is moved to")))
        machine.run("systemctl start kvd")
        assert "is moved" not in machine.run(recover, says="has caught up and votes")
        machine.run(f"test -d /var/lib/kvd/member/wal -a -d /var/lib/kvd{aside}/wal")
    configure(first)
    first.run("systemctl restart kvd")
    for machine in cluster:
        machine.until("kvctl get precious", says="data")
    assert first.until("kvctl endpoint health --cluster").count("is healthy") == 3
    first.until(page.take("kvctl status"), says="healthy")
    first.run(page.take("kvctl usage", "kvctl defrag", "kvctl alarm disarm", "kvctl member diff"))
    first.run(page.take("kvctl compaction --physical") + " 2", says="compacted")
    for repair in ("NAME", "m1", "m1 --from"):
        first.run(page.take(f"kvctl member repair {repair}", fill={"NAME": "m3"}), says="has a new database")
    page.names_only("kvctl member repair", "kvctl snapshot save", "kvutl salvage", "kvutl recover")
    first.run(page.take("kvctl snapshot save FILE"), says="Snapshot saved")
    page.leave("compatibility/kvctl_tools.py", "kvctl top")
    page.leave("guides/cluster_guides.py", "kvctl --endpoints http")
    page.leave("cluster/no_quorum.py", "kvctl member update ID", "kvctl member remove ID")
    page.leave("../drill/salvage.py", "kvutl salvage /var")
    page.finish()


def start_with_archive(args, cluster, state):
    shared = f"{cluster[0].directory}/archive"
    os.mkdir(shared)
    os.chmod(shared, 0o777)
    for machine in cluster:
        machine.provide(*services.tools(args))
        machine.run(f"mkdir -p /mnt/backup/kvd; mount --bind {shared} /mnt/backup/kvd")
    services.start_cluster(cluster, "kvd", **{"backup-to": "file:///mnt/backup/kvd", "backup-sync-interval": "1s",
                                              "initial-cluster-state": state})


def archive(args, cluster):
    start_with_archive(args, cluster, "new")
    page, first = guide.Page("backup.md"), cluster[0]
    first.until(page.take("kvctl backup list"), says="LAST REVISION")
    first.run("kvctl put /what/was/lost/key data; kvctl history /what/was/lost/key --from /mnt/backup/kvd")
    now = datetime.datetime.now(datetime.UTC).isoformat(timespec="milliseconds")
    first.run(f"kvctl undo none --to-time {now} --from /mnt/backup/kvd --dry-run", code=1)  # waits until that time is archived
    first.run("kvctl del /what --prefix")
    undo = guide.Page("undo.md", {"app/": "/what/", "2026-12-17T04:00Z": now})
    first.run(undo.take("kvctl undo --prefix app/ --from"), says="created 1")
    for job in ("30 * * * * root ", "0 * * * * root "):
        first.run(page.block(job).removeprefix(job).replace("\\%", "%").replace(" /backup/", " /mnt/backup/"),
                  ETCDCTL_ENDPOINTS=",".join(f"{machine.address}:2379" for machine in cluster))
    first.run("kvctl del /what --prefix; kvutl snapshot status /mnt/backup/kvd-??.db")
    on_all(cluster, "systemctl stop kvd")
    for machine in cluster:
        own = services.settings(machine, cluster, "/var/lib/kvd")
        flags = " ".join(f"--{name}={value}" for name, value in own.items() if name.startswith(("name", "data", "initial")))
        machine.run(f"kvutl restore --in-place --from file:///mnt/backup/kvd --to-time {now} {flags}")
    on_all(cluster, "systemctl start kvd")
    first.until("kvctl get /what --prefix", says="data")
    first.run("systemctl stop kvd; rm -rf /var/lib/etcd\n" + page.take_block("kvutl export"))
    first.provide(*services.etcd_tools("3.7"))
    first.run("set -a; . /etc/kvd.env; ETCD_DATA_DIR=/var/lib/etcd etcd 2>> /run/journal &")
    first.until("etcdctl get /what --prefix", says="data")
    testing.step("the commands for the archive do what docs/backup.md says")


def restore_and_move(args, cluster):
    """Members that join by themselves are restored without a cluster file, and then move onto one."""
    start_with_archive(args, cluster, "auto")
    page, (first, *others) = guide.Page("recovery.md").section("Restore the cluster"), cluster

    def restore(command):
        on_all(cluster, page.take_block("systemctl stop"))
        first.run(page.take("kvutl recover", "systemctl start", fill={"kvutl recover": command}))
        on_all(others, page.take("mv -T", "systemctl start"))
        first.until(page.take("kvctl status"), says="All copies of the data are back")
        others[-1].until("kvctl get precious", says="data")
        first.until("kvutl backup verify --from file:///mnt/backup/kvd")

    first.until("kvctl put precious data; kvctl history precious --from /mnt/backup/kvd")
    restore(guide.Page("recovery.md").take_block("kvutl recover --data-dir"))
    first.run("kvctl snapshot save backup.db")
    first.run(guide.Page("production.md").take("kvutl init m1") + f" --backup-to file:///mnt/backup/kvd -o {first.directory}/new")
    for machine in cluster:
        machine.run(f"ln -sf /usr/local/bin/kvd /usr/bin; cd {DEPLOY}/systemd\n"
                    "install -D -m 640 -t /etc/kvd kvd.env; install -t /etc/systemd/system kvd.service\n"
                    f"install -m 600 {first.directory}/new /etc/kvd/cluster.yaml; systemctl daemon-reload")
    restore(page.take("kvutl recover backup.db"))
    assert "http://" not in first.run("kvctl member list")
    testing.step("kvutl recover works without a cluster file, and moves a cluster onto one")


def replacement(args, cluster):
    *founders, spare = cluster
    for machine in cluster:
        machine.provide(*services.tools(args))
    services.start_cluster(founders, "kvd")
    services.add_service(spare, "kvd", services.unit("kvd", "kvd"))
    page, first = guide.Page("recovery.md").section("Without a cluster file"), cluster[0]
    first.until("kvctl put precious data")
    first.run("systemctl stop kvd")
    for block, new in (("$ kvctl --endpoints=", first), ("$ kvctl member replace", spare)):
        if new is spare:
            founders[2].run("systemctl stop kvd")
        command = first.start(page.take_block(block))
        shown = command.wait_for(lambda output: "existing" in output and shown_settings(output))
        new.write("/etc/kvd.env", services.as_variables(services.settings(new, founders, "/var/lib/kvd") | shown))
        new.run("systemctl start kvd")
        command.finish(says="has caught up and votes")
        new.until("kvctl get precious", says="data")
    assert sorted(line.split(", ")[2] for line in spare.until("kvctl member list").splitlines()) == ["m1", "m2", "m4"]
    testing.step("member recover and member replace do what docs/recovery.md says")


def s3(args, cluster):
    page = guide.Page("archive.md", {"ID=…": "ID=id", "KEY=…": "KEY=secret", "' …": "' 2> /run/journal &"})
    page = page.section("Object stores")
    page.leave(None, "aws s3api")
    machine = cluster[0]
    machine.provide(*services.tools(args))
    pki = f"{machine.directory}/pki"
    script("certificates/make-certificates.sh", pki, "member", "s3", "s3.example.com")
    machine.run(f"echo 10.0.0.254 s3.example.com >> /etc/hosts; cp {pki}/ca.pem /etc/ssl/certs/store.pem")
    with S3Server(certificate=(f"{pki}/s3.pem", f"{pki}/s3.key"), port=443, host="10.0.0.254") as store:
        store.region = "eu-1"
        machine.run(page.take("export", "kvd --backup-to"))
        machine.until(page.take("export", "kvctl backup list"), says="LAST REVISION")
        prefix = json.loads(page.block('{"Rules"'))["Rules"][0]["Filter"]["Prefix"]
        with store.lock:
            assert store.objects and all(key.startswith(prefix) for key in store.objects), store.objects.keys()
    page.finish()


def main():
    args = testing.arguments(__doc__, length=["short", "long"])
    testing.enter_own_network()
    checks = {"short": [(installing, 3), (config_file, 3), (s3, 1)],
              "long": [(archive, 3), (restore_and_move, 3), (replacement, 4), (start_checks, 3)]}
    for check, count in checks[args.length]:
        with machines(count) as cluster:
            check(args, cluster)


main()
