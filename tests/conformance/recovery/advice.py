"""What a message advises is safe, and its command works in a shell as it is printed.

tls: settings that change to https too early, and the recipe of docs/tls.md. commands: `kvctl member recover`. copies: what
`kvctl status` says after a recovery of members that join by themselves.
"""
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import guide, testing
from lib.cluster import Cluster, Implementation, Member, MemberWithFile, clean_environment, wait_until
from lib.members import Walk, recover, remove, until_settled
from lib.releases import ROOT

ODD = "it's $odd; *"
ALL_BACK = "All copies of the data are back"


def shell(command, directory="/"):
    subprocess.run(["sh", "-ec", command], cwd=directory, env=clean_environment(), check=True, timeout=60)


def refusal(member):
    member.start()
    assert member.ended(60) == 1, member.log_tail()
    line = [line for line in member.log().splitlines() if '"level":"fatal"' in line][-1]
    return " ".join(map(str, json.loads(line).values()))


def advised_command(member):
    # The first start learns of the failover.
    refusal(member)
    return re.findall(r"`([^`]*)`", refusal(member))[-1]


def expect_status(kvctl, text):
    def says():
        result = subprocess.run([*kvctl, "status"], capture_output=True, text=True, env=clean_environment(), check=False)
        return result if text in result.stdout else None

    return wait_until(f"the status says {text!r}", says, 90, pause=0.5)


def fail_over(kvctl, survivor, *lost):
    for member in lost:
        member.kill()
    plan = [*kvctl, "failover", "--dry-run"]
    wait_until("a plan", lambda: subprocess.run(plan, capture_output=True, check=False).returncode == 0, 60, pause=0.5)
    with Walk([*kvctl, "failover", "--yes"]) as walk:
        survivor.ended(60)
        survivor.start()
        return walk.finish()


def restart(cluster, member, flags):
    member.stop()
    member.extra_args += flags
    member.start()
    expect_status(["kvctl", "--endpoints", cluster.endpoints], "The cluster is healthy")


def tls(kvd):
    page = guide.Page("tls.md")

    def of(member, beginning):
        return page.block(beginning).replace("m1", member.name).replace("10.0.0.1:2380", f"127.0.0.1:{member.peer_port}").split()

    with Cluster(kvd, size=3) as cluster:
        os.chdir(cluster.directory)
        for member in cluster.members:
            shell(f"make-certificates.sh . member {member.name} 127.0.0.1", ".")
            restart(cluster, member, of(member, "--peer-cert-file"))
        secure = ["--initial-cluster", ",".join(f"{m.name}=https://127.0.0.1:{m.peer_port}" for m in cluster.members)]

        first = cluster.members[0]
        first.stop()
        former, first.extra_args = first.extra_args, [*first.extra_args, *of(first, "--listen-peer-urls"), *secure]
        message = refusal(first)
        assert "Turn on peer TLS" in message and not re.search("force-new-cluster|member recover", message), message
        first.extra_args = former
        first.start()
        first.wait_healthy()
        testing.step("https without `member update` is refused, and the former settings bring the member back")

        for member in cluster.members:
            cluster.kvctl(*of(member, "kvctl member update")[1:])
            restart(cluster, member, of(member, "--listen-peer-urls"))
            cluster.kvctl("put", member.name, "secure", endpoint=member)
        restart(cluster, first, secure)
        assert cluster.kvctl("member", "list").stdout.count("https://") == 3
        assert cluster.wait_equal() == 4
        testing.step("the recipe of docs/tls.md turns on peer TLS")


def commands(kvd):
    cluster = Cluster(kvd)
    cluster.found([Member(cluster, name) for name in ("m0", "db 1", "m2")])
    first, second, third = cluster.members
    os.chdir(cluster.directory)
    second.data_dir, second.extra_args = ODD, [f"--wal-dir={ODD} log/"]
    with cluster:
        until_settled(cluster, "member", "add", "spare", "--learner", "--peer-urls", cluster.spare("spare").peer_url)
        cluster.settle()
        third.kill()
        expect_status(["kvctl", "--endpoints", first.endpoint], "The cluster works")
        before = cluster.member_ids()
        for words, text in ((["recover"], "--max-learners"), (["recover", "--peer-urls", first.peer_url], "has the peer URL"),
                            (["recover", "--peer-urls", "typo"], "--peer-urls"),
                            (["replace", "--peer-urls", cluster.spare("new").peer_url], "--max-learners")):
            result = cluster.kvctl("member", *words, third.name, check=False)
            assert text in result.stderr and cluster.member_ids() == before, result
        testing.step("a member that could not be added again is not removed")

        said = fail_over(["kvctl", "--endpoints", first.endpoint], first, second)
        assert said.index("start them instead") < said.index("container") < said.index("Each survivor exits"), said
        command = advised_command(second).replace("CLIENT-URL-OF-ANOTHER-MEMBER", first.client_url)
        recover(cluster, second, ["sh", "-c", f"cd / && exec {command}"])
        assert os.path.isdir(f"{ODD}.broken/member")
        testing.step("the advised command works with odd and relative paths, for a member that is not listed")


def bring_copies_back(kvctl, members, set_aside, is_first_recovery=True):
    assert ("copies" not in expect_status(kvctl, "The cluster is healthy").stdout) == is_first_recovery
    fail_over(kvctl, *members)
    for count, member in enumerate(members[1:], 1):
        result = expect_status(kvctl, f"it has {count} of {len(members)}")
        assert result.returncode == (1 if count < 3 else 0), result
        assert "set the old data aside" in result.stdout and ALL_BACK not in result.stdout, result
        set_aside(member)
        member.start()
    expect_status(kvctl, ALL_BACK)


def copies(kvd):
    with Cluster(kvd, size=4, args=["--initial-cluster-state=auto"]) as cluster:
        kvctl = ["kvctl", "--endpoints", cluster.members[0].endpoint]
        bring_copies_back(kvctl, cluster.members, lambda member: os.rename(member.data_dir, member.data_dir + ".broken"))
        remove(cluster, cluster.members[-1])
        bring_copies_back(kvctl, cluster.members, lambda member: shutil.rmtree(member.data_dir), is_first_recovery=False)
        for member in cluster.members[1:]:
            remove(cluster, member)
        assert "copies" not in expect_status(kvctl, "The cluster is healthy").stdout
        testing.step("with auto, the status asks for the copies after a recovery, and not after a removal")

    cluster = Cluster(kvd)
    cluster.found([MemberWithFile(cluster, f"m{i}") for i in range(3)])
    shell("kvutl init m0=127.0.0.1:2379 m1=127.0.0.1:3379 m2=127.0.0.1:4379 --output cluster.yaml", cluster.directory)
    file = f"--cluster-file={cluster.directory}/cluster.yaml"
    log = pathlib.Path(cluster.directory, ODD + " log")
    log.mkdir()
    subprocess.run(["mount", "--bind", log, log], check=True)
    try:
        cluster.members[1].data_dir += ODD
        cluster.members[1].extra_args = [f"--wal-dir={log}/"]
        for member in cluster.members:
            member.extra_args.append(file)
            member.start()
        bring_copies_back(["kvctl", file], cluster.members, lambda member: shell(advised_command(member)))
        assert list(log.glob("log.broken/*.wal"))
        testing.step("with a cluster file too; the advised command works with a --wal-dir that is a mount point")
    finally:
        subprocess.run(["umount", "--lazy", log], check=False)
        cluster.close()


def main():
    parts = {"tls": tls, "commands": commands, "copies": copies}
    args = testing.arguments(__doc__, part=list(parts))
    if args.part == "copies":
        testing.enter_own_network()
    programs = os.path.abspath(args.bin_dir)
    os.environ["PATH"] = os.pathsep.join([programs, f"{ROOT}/deploy/certificates", os.environ["PATH"]])
    parts[args.part](Implementation("kvd", programs))


main()
