"""The commands of migrating.md move three machines from etcd 3.5 to kvd and back.

The test prints the commands that it leaves to other tests.
"""
import json
import os
import pathlib
import re
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, services, testing
from lib.machine import machines, on_all
from lib.migration import HOOK, Dialogue

PKI = "/etc/ssl/etcd/ssl"
V2_KEY = "ETCDCTL_API=2 etcdctl --endpoints {} {} set /network/config old"


def export_from_own_service(page, machine):
    machine.run("mv -T /var/lib/etcd /var/lib/kvd; chown -R root: /var/lib/kvd")
    machine.run(page.take("install -d", "kvutl export /var/lib/kvd", "mv -T --backup=numbered /var/lib/kvd"))
    machine.run("sed -i s,/var/lib/etcd,/var/lib/etcd/default, /etc/etcd.env")
    # With Debian's directory, the other recipe must change nothing until DATA is corrected.
    machine.run("set +e\n" + page.take_block("DATA="), code=1)
    machine.run("test -d /var/lib/etcd/default/member; test ! -e /var/lib/etcd/member")


def take_over(args, cluster):
    page = guide.Page("migrating.md", {"version 3.6": "version 3.5"})
    for machine in cluster:
        machine.provide(*services.tools(args), *services.etcd_tools("3.5"))
    services.start_cluster(cluster, "etcd", **{"enable-v2": "true"})
    first = cluster[0]
    first.until("etcdctl put precious data")
    first.run(V2_KEY.format("http://127.0.0.1:2379", ""))

    def switch(machine, program, **expected):
        machine.edit("systemctl edit --full etcd", services.unit("etcd", program))
        machine.run("systemctl start etcd", **expected)

    first.run("systemctl stop etcd")
    switch(first, "kvd", code=1)
    assert "which kvd would lose: /network/config" in first.journal()
    switch(first, "etcd")
    first.run(page.take("ETCDCTL_API=2"))
    for machine in cluster:
        first.until(page.take("kvctl endpoint health"))
        machine.run("systemctl stop etcd")
        switch(machine, "kvd")
        assert "took over the data of etcd" in machine.journal()
        first.until(page.take("kvctl endpoint health"))
        statuses = [member["Status"] for member in json.loads(first.run(page.take("kvctl endpoint status")))]
        revision = min(status["header"]["revision"] for status in statuses)
        hashes = first.run(page.take("kvctl endpoint hashkv", fill={"=N": f"={revision}"})).splitlines()
        assert len(hashes) == 3 and len({line.split(", ")[1] for line in hashes}) == 1, hashes
    assert [status["version"][:3] for status in statuses] == 3 * ["3.7"]
    first.run("curl -s 127.0.0.1:2379/version", says='"etcdcluster":"3.5.0"')
    first.run("kvctl put precious later; systemctl stop etcd")
    first.run(page.take("etcdutl snapshot restore"))
    first.run("etcd --data-dir /var/lib/etcd.restored 2> /run/journal &")
    first.until("etcdctl get precious", says="data")
    testing.step("three members take over their directories")

    on_all(cluster[1:], "systemctl stop etcd; mkdir -p /var/lib/{etcd.kvd,kvd.before}/member")  # left by an earlier way back
    cluster[1].run(page.take_block("DATA="))
    export_from_own_service(page, cluster[2])
    for machine in cluster[1:]:
        machine.edit("systemctl edit --full etcd", services.unit("etcd", "etcd"))
    on_all(cluster[1:], "systemctl start etcd")
    cluster[1].until("etcdctl get precious", says="later")
    testing.step("the other two go back to etcd 3.5 by exports")


class Host:
    """A machine with TLS. kubespray's has a file of variables; the others have flags in the unit."""

    def __init__(self, page, machine, cluster, is_kubespray):
        self.page, self.machine, self.is_kubespray = page, machine, is_kubespray
        self.settings = services.settings(machine, cluster, "/var/lib/etcd", "https") | {"enable-v2": "true"}
        for port in ("", "peer-"):
            self.settings |= {f"{port}cert-file": f"{PKI}/{machine.name}.pem", f"{port}key-file": f"{PKI}/{machine.name}.key",
                              f"{port}trusted-ca-file": f"{PKI}/ca.pem", f"{port}client-cert-auth": "true"}
        services.add_service(machine, "etcd", services.unit("etcd", "etcd", None if is_kubespray else self.settings))
        if is_kubespray:
            machine.write("/etc/etcd.env", services.as_variables(self.settings))

    def stop(self):
        self.machine.run(self.page.take_block("systemctl stop"))

    def start(self, program, flags):
        if self.is_kubespray:
            self.machine.write("/etc/etcd.env", services.as_variables(self.settings | flags))
            drop_in = self.page.block("[Service]").replace("/usr/bin/kvd", f"/usr/local/bin/{program}")
            self.machine.edit(self.page.take("systemctl edit etcd"), drop_in)
        else:
            self.machine.edit(self.page.take("systemctl edit --full"), services.unit("etcd", program, self.settings | flags))
        self.machine.run(self.page.take("systemctl start"))


def in_shell(page, command):
    """The command, in the shell that the page prepares."""
    return page.take_block("export ETCDCTL_ENDPOINTS") + "\n" + page.take(command)


def expect_lines(shown, output):
    """The output has the lines that the page shows, apart from names, figures and the table of the members."""
    def plain(text):
        return re.sub(r"[\d.]+( [kM]B)?", "N", text)

    for line in shown.splitlines():
        assert line.startswith(("$", "+", "|", "…")) or "waiting" in line or plain(line) in plain(output), (line, output)


def replace_by_hand(command, hosts, program, count):
    dialogue = Dialogue(command)
    for _ in range(count):
        host = hosts[dialogue.asks_to_stop()]
        host.stop()
        host.start(program, dialogue.confirm())
    return dialogue


def replace_by_script(page, admin, hosts):
    request = pathlib.Path(admin.directory, "request")
    admin.write("/root/replace-member", "#!/bin/sh" + HOOK.format(request=request), 0o755)
    command = admin.start(in_shell(page, "kvctl migrate --run"))
    for expected in len(hosts) * ["stop", "start"]:
        command.wait_for(lambda _: request.exists())
        step, name, program, address, flags = request.read_text().splitlines()
        assert (step, address) == (expected, hosts[name].machine.address)
        if step == "stop":
            hosts[name].stop()
        else:
            hosts[name].start(program, dict(re.findall(r"--([\w-]+)=(\S+)", flags)))
        request.unlink()
    command.finish(says="All 3 members run kvd")


def migrate(args, cluster):
    endpoints = [f"https://{machine.address}:2379" for machine in cluster]
    page = guide.Page("migrating.md")
    page.leave("deployment/own_service.py", "grep -zP", "systemctl status", "systemctl disable --now etcd",
               "mv -T /var/lib/etcd", "chown -R", "ls -d", "find /etc", "systemctl mask", "apt purge",
               "systemctl disable --now kvd", "systemctl unmask", "systemctl enable")
    page.leave("guides/migration_guides.py", "ETCDCTL_API=2", "kvctl endpoint health", "kvctl endpoint status",
               "kvctl endpoint hashkv", "etcdutl snapshot restore")
    page.leave("guides/migration_guides.py", "DATA=", "kvutl export $DATA", "kvutl export /var",
               "mv -T --backup=numbered /var/lib/kvd")
    page.leave("migration/way_back.py", "kvctl downgrade enable")
    page.names_only("kvctl snapshot save")
    certificates = services.make_certificates(cluster)
    hosts = {machine.name: Host(page, machine, cluster, machine is cluster[-1]) for machine in cluster}
    for machine in cluster:
        machine.provide(*services.tools(args), *services.etcd_tools("3.5"))
        machine.run(f"install -D -o etcd -t {PKI} {certificates}/{{ca.pem,{machine.name}.*}}")
    on_all(cluster, "systemctl start etcd")
    admin = cluster[-1]
    admin.run(V2_KEY.format(endpoints[0], f"--ca-file {PKI}/ca.pem --cert-file {PKI}/m3.pem --key-file {PKI}/m3.key"))
    admin.run(f"mkdir -p /etc/etcd; cd /etc/etcd; cp {PKI}/ca.pem .; cp {PKI}/m3.pem client.pem; cp {PKI}/m3.key client.key")
    admin.environment |= {"ETCDCTL_CACERT": f"{PKI}/ca.pem", "ETCDCTL_CERT": f"{PKI}/m3.pem", "ETCDCTL_KEY": f"{PKI}/m3.key",
                          "ETCDCTL_COMMAND_TIMEOUT": "30s"}

    def run_there(command, **expected):
        return admin.run(in_shell(page, command), **expected)

    def expect(release):
        admin.until(f"kvctl --endpoints {endpoints[0]} endpoint health --cluster")
        for endpoint in endpoints:
            admin.run(f"kvctl --endpoints {endpoint} get precious", says="data")
            admin.run(f"kvctl --endpoints {endpoint} endpoint status", says=f", {release}.")

    admin.until(f"kvctl --endpoints {endpoints[0]} put precious data")
    run_there("kvctl snapshot save --require", says="Snapshot saved")
    for machine in cluster:  # one has variables, the others have flags
        machine.run(page.take_block("PID="), says="kvd accepts these settings")
    admin.write("/etc/etcd.yml", "name: m3\ndata-dir: /var/lib/etcd\nenable-v2: true\n")
    run_there("kvctl migrate --dry-run --settings", code=1, says="/network/config")

    # Interrupted after one member, and continued without the v2 key.
    dialogue = replace_by_hand(admin.start(in_shell(page, "kvctl migrate --v2")), hosts, "kvd", 1)
    of_etcd = hosts[dialogue.asks_to_stop()].machine
    dialogue.command.type("no")
    output = dialogue.command.finish(code=1, says="/network/config")
    for shown in ("$ kvctl migrate\n", "m1 is removed", "waiting: m1"):
        expect_lines(page.block(shown), output)
    admin.run(f"curl -sf --cacert $ETCDCTL_CACERT --cert $ETCDCTL_CERT --key $ETCDCTL_KEY -X DELETE "
              f"https://{of_etcd.address}:2379/v2/keys/network?recursive=true")
    expect_lines(page.block("$ kvctl migrate --dry-run"), run_there("kvctl migrate --dry-run", says="Nothing has been changed"))
    replace_by_hand(admin.start(in_shell(page, "kvctl migrate")), hosts, "kvd", 2).command.finish(says="All 3 members run kvd")
    expect("3.7")
    run_there("kvctl status", says="The cluster is healthy")
    run_there("kvctl del /_kvctl/migrate", says="0")
    admin.run(f"kvctl --endpoints {endpoints[0]} snapshot save new.db; etcdutl snapshot restore new.db --data-dir restored")
    admin.run("etcd --data-dir restored --listen-client-urls http://127.0.0.1:2479 "
              "--advertise-client-urls http://127.0.0.1:2479 2> restored.log &")
    admin.until("env -i /usr/local/bin/etcdctl --endpoints 127.0.0.1:2479 get precious", says="data")
    testing.step("three members moved to kvd")

    back = admin.start(in_shell(page, "kvctl migrate --to=etcd"))
    replace_by_hand(back, hosts, "etcd", 3).command.finish(says="members run etcd")
    expect("3.5")
    testing.step("and back to etcd 3.5")

    replace_by_script(page, admin, hosts)
    run_there("kvctl downgrade cancel")
    expect("3.7")
    hashes = admin.run(f"kvctl --endpoints {endpoints[0]} endpoint hashkv --cluster")
    assert len({line.split(", ")[1] for line in hashes.splitlines()}) == 1
    page.finish()


def main():
    args = testing.arguments(__doc__, page=["from-etcd", "migrating"])
    testing.need_program("curl")
    testing.enter_own_network()
    with machines(3) as cluster:
        (take_over if args.page == "from-etcd" else migrate)(args, cluster)


main()
