"""The systemd unit lets kvd write wherever the docs put the data, the log, the archive and the audit log.

A member then runs with these settings in a directory tree in which only the directories of installing.md can be written.
"""
import os
import pathlib
import re
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until
from lib.releases import ROOT

SETTING = re.compile(r"(?:--|ETCD_)(data[-_]dir|wal[-_]dir|audit[-_]log|backup[-_]to)[= ](?:file://)?(/[\w./-]*\w)",
                     re.IGNORECASE)


def read(path):
    return pathlib.Path(ROOT, path).read_text(encoding="utf-8")


def writable_paths():
    """The directories that installing.md gives to the user kvd. The unit must leave them writable."""
    unit = read("deploy/systemd/kvd.service")
    # With ReadWritePaths, systemd does not start the service while one of the volumes fails.
    assert "\nProtectSystem=full\n" in unit and "\nReadWritePaths=" not in unit
    section = read("docs/installing.md").split("## Where the service can write")[1].split("\n## ")[0]
    rows = dict(re.findall(r"^\| `(/\S+)` \|.*\| (\w+)[^|]*\|$", section, re.MULTILINE))
    parents = {"StateDirectory": "/var/lib/", "LogsDirectory": "/var/log/"}
    created = {parents[key] + name for key, name in re.findall(rf"^({'|'.join(parents)})=(.*)$", unit, re.MULTILINE)}
    assert created == {path for path, creator in rows.items() if creator == "systemd"}, rows
    assert not any(re.match(r"/(usr|boot|efi|etc|home|root|tmp|var/tmp)/", path) for path in rows), rows
    return set(rows)


def settings_in(text):
    return [(name.lower().replace("_", "-"), path) for name, path in SETTING.findall(text)]


def check_docs(writable):
    """Returns the settings of the table in installing.md."""
    section = read("docs/installing.md").split("## Where the service can write")[1].split("\n## ")[0]
    table = dict(settings_in(section))
    assert table == dict(settings_in(read("deploy/systemd/kvd.env"))) and len(table) == 4, table
    for page in [*pathlib.Path(ROOT, "docs").glob("*.md"), pathlib.Path(ROOT, "README.md")]:
        # Other data directories are those of containers and of members that are started by hand.
        named = [(flag, path) for flag, path in settings_in(read(page)) if flag != "data-dir"]
        for flag, path in [*named, *table.items()]:
            # kvd creates the log's directory under another name, and renames it.
            directory = pathlib.Path(path).parent if flag in ("wal-dir", "audit-log") else pathlib.Path(path)
            assert any(directory.is_relative_to(top) for top in writable), f"{page.name}: the unit forbids --{flag}={path}"
    testing.step(f"the unit, kvd.env and the docs agree on {sorted(writable)}")
    return table


def mount(*arguments):
    subprocess.run(["mount", *arguments], check=True)


def main():
    args = testing.arguments(__doc__)
    testing.enter_own_network()
    writable = writable_paths()
    table = check_docs(writable)
    cluster = Cluster(args.implementation)
    root = os.path.join(cluster.directory, "root")
    for path in writable:
        os.makedirs(root + path)
    mount("--bind", root, root)
    for path in writable:
        mount("--bind", root + path, root + path)
    mount("-o", "remount,bind,ro", root)
    assert not os.access(root + "/var/lib", os.W_OK)
    cluster.members[0].data_dir = root + table["data-dir"]
    cluster.args = [f"--wal-dir={root}{table['wal-dir']}", f"--audit-log={root}{table['audit-log']}",
                    f"--backup-to=file://{root}{table['backup-to']}", "--backup-sync-interval=1s"]
    with cluster:
        try:
            cluster.kvctl("put", "audited", "1")
            wait_until("the audit log has the put", lambda: "audited" in read(root + table["audit-log"]), 30)
            wait_until("the archive has a file",
                       lambda: any(path.is_file() for path in pathlib.Path(root + table["backup-to"]).rglob("*")), 30)
            assert any(name.endswith(".wal") for name in os.listdir(root + table["wal-dir"]))
        finally:
            subprocess.run(["umount", "--lazy", root], check=True)
    testing.step("a member writes its data, its log, the audit log and the archive")


if __name__ == "__main__":
    main()
