"""The etcd commands of kubespray's roles, with the names and links of kvd-etcd-compat."""
import json
import os
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import services, testing
from lib.machine import machines


def check(args, cluster):
    for machine in cluster:
        machine.provide(*services.tools(args))
        machine.run("cd /usr/local/bin; ln -sf kvd etcd; ln -sf kvctl etcdctl; ln -sf kvutl etcdutl")
        machine.environment["ETCDCTL_API"] = "3"
    first, second = cluster
    services.start_cluster([first], "etcd", **{"proxy": "off", "metrics": "basic", "auto-compaction-retention": "8"})
    first.run("etcd --version", says="etcd Version: 3.")
    first.until("etcdctl endpoint --cluster status && etcdctl endpoint --cluster health", says="is healthy")
    first.run("etcdctl put precious data; etcdctl member add m2 --peer-urls=http://10.0.0.2:2380")
    both = services.settings(second, cluster, "")["initial-cluster"]
    services.start_cluster([second], "etcd", **{"initial-cluster": both, "initial-cluster-state": "existing"})
    second.until("etcdctl member list | grep -w -q 10.0.0.2")
    added, = (one["ID"] for one in json.loads(first.run("etcdctl member list -w json"))["members"] if one["name"] == "m2")
    first.until(f"etcdctl member remove {added:x}")
    testing.step("status, health and members")

    backup = "etcdctl backup --data-dir /var/lib/etcd --backup-dir /var/backups/etcd"
    first.run(f"{backup}; etcdctl snapshot save /var/backups/etcd/snapshot.db")
    first.run(backup, code=1, says="has a backup already")
    restore = ("snapshot restore /var/backups/etcd/snapshot.db --name m1 --initial-cluster m1=http://10.0.0.1:2380 "
               "--initial-cluster-token k8s_etcd --initial-advertise-peer-urls http://10.0.0.1:2380 --data-dir /var/lib/etcd")
    for command in (f"etcdctl {restore}", f"etcdutl {restore}", "cp -r /var/backups/etcd /var/lib"):
        first.run(f"etcdctl del precious; systemctl stop etcd; rm -r /var/lib/etcd; {command}")
        first.run("chown -R etcd: /var/lib/etcd; systemctl start etcd; etcdctl get precious", says="data")
    testing.step("a member starts from each kind of backup")


def main():
    args = testing.arguments(__doc__)
    testing.enter_own_network()
    with machines(2) as cluster:
        check(args, cluster)


main()
