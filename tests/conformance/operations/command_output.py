"""With -w json, each of kvd's own commands prints JSON or nothing, and the tool's page in docs has its fields. The commands come
from the tools' help, so a new one fails this test until it is run here."""
import copy
import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/conformance"), str(ROOT / "scripts")]
from lib import testing
from lib.cluster import Cluster, Member, clean_environment, free_port, wait_until
from tool_help import read_tool

OF_ETCD = {
    "kvctl": "put|get|del|txn|watch|lock|elect|compaction|defrag|move-leader|make-mirror|version|completion|"
             "lease (grant|keep-alive|timetolive|list|revoke)|endpoint (health|status|hashkv)|alarm (list|disarm)|"
             "check (perf|datascale)|member (list|add|promote|update|remove)|snapshot (save|status)|"
             "downgrade (validate|enable|cancel)|auth (enable|disable|status)|(user|role) (add|get|list|delete)|"
             "user (passwd|grant-role|revoke-role)|role (grant|revoke)-permission",
    "kvutl": "snapshot (status|restore)|hashkv|defrag|migrate|version|completion",
}


def section(tool, title):
    return (ROOT / f"docs/{tool}.md").read_text().split(f"## {title}\n")[1].split("##")[0]


def documented(tool, command):
    if command == "status":
        text = section(tool, "Fields of status")
    else:
        table = section(tool, "Fields of other commands" if tool == "kvctl" else "Scripts")
        rows = re.findall(r"^\| (.*?) \| (.*)", table, re.MULTILINE)
        text = "".join(fields for commands, fields in rows if f"`{command}`" in commands)
    return {"error", "base64", *re.findall(r"`(\w+)`", text)}


def names_in(value):
    if isinstance(value, dict):
        yield from value
        value = [child for name, child in value.items() if name not in ("counts", "permission")]
    if isinstance(value, list):
        for child in value:
            yield from names_in(child)


class Tool:
    def __init__(self, program, directory):
        self.name, self.program, self.directory = os.path.basename(program), os.path.abspath(program), directory
        self.flags = []
        self.seen = set()

    def at(self, member):
        tool = copy.copy(self)  # shares `seen`
        tool.flags = ["--endpoints", member.endpoint, "--command-timeout=30s", "--dial-timeout=30s"]
        return tool

    def __call__(self, command, *words, codes=(0,), stdin=""):
        done = subprocess.run([self.program, *self.flags, *command.split(), "-w", "json", *words], input=stdin, text=True,
                              cwd=self.directory, capture_output=True, timeout=120, env=clean_environment(), check=False)
        assert done.returncode in codes and "no effect" not in done.stderr and "PRIVATE KEY" not in done.stderr, done
        self.stderr = done.stderr
        if not done.stdout:
            assert done.returncode != 0, done
            return None
        result = json.loads(done.stdout)
        unknown = set(names_in(result)) - documented(self.name, command)
        assert not unknown, f"docs/{self.name}.md lacks {unknown} of {command}"
        self.seen.add(command)
        return result

    def check_all_were_run(self):
        commands = {command.name for group in read_tool(self.program).groups.values() for command in group}
        own = {name for name in commands if not re.fullmatch(OF_ETCD[self.name], name)}
        assert own == self.seen, f"no result of {self.name} {own ^ self.seen}"
        testing.step(f"{len(own)} commands of {self.name} print documented JSON")


def check_codes_are_documented():
    files = [*ROOT.glob("tools/kvctl/status/*.cc"), *ROOT.glob("src/server/member/*.cc"), *ROOT.glob("src/common/health/*.cc"),
             *ROOT.glob("src/server/features/archive_writer/*.cc"), *ROOT.glob("src/server/node/failover/*.cc"),
             ROOT / "src/server/node/problems.cc"]
    source = "".join(file.read_text() for file in files)
    listed = set(re.findall(r"`(\w+)`(?=.* \| )", section("kvctl", "Problem codes")))
    assert not {code for code in listed if f'"{code}"' not in source}, "a released code is gone"
    unlisted = set(re.findall(r'(?:\s[aA]dd\(|problems.push_back\(\s*\{)\s*"(\w+)",', source)) - listed
    assert not unlisted, unlisted


def await_problem(ctl, code):
    def problems():
        return ctl("status", "--command-timeout=5s", codes=(0, 1, 2))["problems"]

    return wait_until(code, lambda: [one for one in problems() if one["code"] == code], 60)[0]


def keys(cluster, ctl):
    assert ctl("ls") == {"keys": []}
    assert ctl("set", "/a/b", 'x"\n') == {"key": "/a/b", "value": 'x"\n', "revision": 2}
    ctl("mk", b"/\xff", "v")
    assert ctl("mk", "/a/b", "v", codes=(4,)) is None
    assert ctl("ls")["keys"] == ["/a/", {"base64": "L/8="}]
    assert ctl("rm", "/a/b") == {"deleted": 1}
    assert len(ctl("history", "/a/b")) == 2
    assert ctl("undo", "/a/b", "--before-delete", "--yes")["counts"]["create"] == 1
    assert ctl("usage")["total"]["keys"] == 2 and ctl("top")["missing"] == []
    assert ctl("limit set", "/a/", "--max-bytes=1KiB") == {"prefix": "/a/", "maxBytes": 1024, "writesPerSecond": 0,
                                                           "bytesPerSecond": 0}
    ctl("limit set", "--for-user=ann", "--writes-per-second=5")
    assert [limit["writesPerSecond"] for limit in ctl("limit list")["limits"]] == [0, 5]
    ctl("limit remove", "/a/")
    assert "--etcd-prefix=/t" in ctl("tenant add", "t")["flags"]
    assert [tenant["name"] for tenant in ctl("tenant list")["tenants"]] == ["t"]
    revision = ctl("set", "/t/k", "v")["revision"]
    ctl("set", "/t/later", "v")
    assert ctl("undo", "--prefix=/t/", f"--to-revision={revision}", "--exact", "--yes")["revisionBefore"] == revision + 1
    assert ctl("tenant remove", "t", stdin="yes\n")["keys"] == 1 and "Remove the tenant t?" in ctl.stderr
    cluster.kvctl("user", "add", "ann:word", "--command-timeout=30s")
    assert not ctl("auth can", "ann", "get", "k", "--user=ann", stdin="word\n", codes=(7,))["allowed"]
    assert "Password" in ctl.stderr


def health(cluster, ctl):
    status = ctl("status", codes=(0, 1))  # a busy machine has a slow disk
    assert status["state"] == ("needsAttention" if status["problems"] else "healthy"), status
    assert status["members"][0]["id"] == cluster.member_ids()["m0"] and status["members"][0]["leader"] and not ctl.stderr, status
    assert ctl("cluster-health")["state"] == "healthy" and ctl("member diff")["equal"]
    assert ctl("support-bundle", "-o", "bundle")["bytes"] == Path(cluster.directory, "bundle").stat().st_size
    assert ctl("migrate", "--dry-run")["plan"] == [] and "members run kvd" in ctl.stderr
    assert ctl("failover", "--dry-run", codes=(1,)) is None


def members(cluster, ctl):
    def join(member, command, name):
        words = [name, "--peer-urls", member.peer_url]
        added = wait_until("the addition", lambda: ctl(command, *words, "--wait=0s", codes=(1,)), 60)
        assert added["error"] and await_problem(ctl, "memberNotStarted")["memberId"] == added["id"], added
        member.name, member.joins = added["name"], added["initialCluster"]
        cluster.members.append(member)
        member.start()
        return ctl(command, *words)

    old, new = cluster.spare("old"), cluster.spare("new")
    old_id = join(old, "member recover", "db 2")["id"]
    assert join(new, "member replace", old_id)["removedId"] == old_id
    assert ctl("member repair", "db 2", "--from=m0")["repaired"]
    assert ctl.at(new)("member leave")["left"]


def migration(cluster, ctl):
    cluster.settle()
    assert len(ctl("migrate", "--to=etcd", "--dry-run")["plan"]) == 3
    stopped = ctl("migrate", "--to=etcd", "--run=echo from the hook; exit 3", codes=(1,))
    assert stopped["replacing"] and "exited with 3" in stopped["error"] and "from the hook" in ctl.stderr, stopped


def lost_quorum(cluster, ctl):
    cluster.members[2].kill()
    problem = await_problem(ctl, "memberUnreachable")
    assert problem["member"] == "db 2" and "replace 'db 2' " in problem["advice"], problem
    cluster.members[1].kill()
    assert await_problem(ctl, "noQuorum")["member"] is None
    plan = wait_until("a plan", lambda: ctl("failover", "--dry-run", codes=(0, 1)), 60)
    assert plan["successor"] == "a" and len(plan["lost"]) == 2 and not plan["started"], plan
    assert ctl("failover", "--wait=0s", stdin="yes\n", codes=(1,))["started"] and "Type yes" in ctl.stderr


def archives(ctl, utl, archive):
    wait_until("a base", lambda: ctl("backup list", archive, codes=(0, 1)), 60)
    wait_until("a verified archive", lambda: utl("backup verify", archive, "--allow-no-hashes", codes=(0, 1)), 60)


def directories(member, ctl, utl, archive):
    member.stop()
    assert ctl("status", "--command-timeout=200ms", "--dial-timeout=200ms", codes=(2,))["state"] == "unknown"
    assert utl("check", member.data_dir)["intact"] and utl("check", "missing", codes=(1,)) is None
    assert utl("export", member.data_dir, "--to-etcd=exported")["etcdVersion"] == "3.7"
    salvaged = utl("salvage", member.data_dir, "salvaged.db")
    Path(member.data_dir, "member/failover").write_bytes(b"\x08\x03")  # the state SUPERSEDED
    assert utl("take-back", "--data-dir", member.data_dir)["sourceRevision"] == salvaged["revision"]
    own = ["--name=m0", f"--initial-cluster=m0={member.peer_url}", f"--initial-advertise-peer-urls={member.peer_url}"]
    assert utl("restore", archive, "--data-dir=restored", *own)["restored"]
    recovered = utl("recover", "salvaged.db", "--data-dir", member.data_dir, *own)
    assert recovered["revision"] > recovered["sourceRevision"] == salvaged["revision"], recovered
    shutil.rmtree(Path(member.data_dir, "member/rocksdb"))
    assert not utl("check", member.data_dir, codes=(1,))["intact"]


def cluster_files(cluster, utl):
    port = wait_until("two adjacent ports", lambda: (first := free_port()) + 1 == free_port() and first, 10)
    listed = utl("init", f"f=127.0.0.1:{port}")["members"]
    path = Path(cluster.directory, "cluster.yaml")
    member, flag = cluster.spare("f"), f"--cluster-file={path}"
    path.write_text(path.read_text().replace("\nsettings:\n", f"\nsettings:\n  data-dir: {member.data_dir}\n"))
    member.command = lambda: [cluster.implementation.binary, flag, "--data-dir", member.data_dir]
    cluster.members.append(member)
    member.start()
    printed = wait_until("the member has data", lambda: utl("cluster-file", flag, codes=(0, 1)), 60)
    assert printed["members"] == listed and "PRIVATE KEY" in printed["text"]
    assert Path(utl("client", "app", flag)["keyFile"]).exists()


def main():
    args = testing.arguments(__doc__)
    cluster = Cluster(args.implementation, 1, ["--strict-reconfig-check=false", "--bcrypt-cost=4"])
    first, url = cluster.members[0], f"file://{cluster.directory}/archive"
    Path(cluster.directory, "archive").mkdir()
    first.extra_args = [f"--backup-to={url}", "--backup-sync-interval=1s"]
    ctl = Tool(testing.need_helper(args, "kvctl"), cluster.directory).at(first)
    utl = Tool(testing.need_helper(args, "kvutl"), cluster.directory)
    with cluster:
        keys(cluster, ctl)
        health(cluster, ctl)
        archives(ctl, utl, f"--from={url}")
        members(cluster, ctl)
        directories(first, ctl, utl, f"--from={url}")
        cluster_files(cluster, utl)
        three = Cluster(args.implementation, 0, [f"--backup-to={url}-missing"])
        three.found([Member(three, name) for name in ("a", "b", "db 2")])
        with three:
            assert await_problem(ctl.at(three.members[0]), "archiveNotRestorable")["member"], "a code of the member itself"
            migration(three, ctl.at(three.members[0]))
            lost_quorum(three, ctl.at(three.members[0]))
    ctl.check_all_were_run()
    utl.check_all_were_run()
    check_codes_are_documented()


main()
