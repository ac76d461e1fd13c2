"""The tools replace no link, pipe or newer backup, keep owners and modes, take backups through pipes, and free space
after a kill."""
import json
import os
import pathlib
import shutil
import subprocess
import sys
import urllib.request
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment, free_port
from lib.deployment import DEPLOY


def run(*words, stdin=b"", code=0, says=""):
    done = subprocess.run(words, input=stdin, capture_output=True, timeout=60, check=False)
    assert done.returncode == code and says in done.stderr.decode(), (words, done.returncode, done.stderr)
    return done.stdout


def revision(name, **how):
    return json.loads(run("kvutl", "snapshot", "status", name, "-w", "json", **how))["revision"]


def through_pipe(*words, **how):
    """What a command writes to the named pipe."""
    with subprocess.Popen(["timeout", "60", "cat", "pipe"], stdout=subprocess.PIPE) as reader, ThreadPoolExecutor() as pool:
        written = pool.submit(reader.stdout.read)
        run(*words, **how)
        assert pathlib.Path("pipe").is_fifo() and reader.wait() == 0
        return written.result()


def backups():
    run("kvctl", "put", "k", stdin=os.urandom(300_000))
    os.makedirs("volume/old")
    os.symlink("old/../kvd.db", "volume/latest")
    os.symlink("volume/latest", "link")
    for expected in (2, 3):  # the target is missing at first
        run("kvctl", "snapshot", "save", "link")
        assert os.path.islink("link") and os.path.islink("volume/latest") and revision("volume/kvd.db") == expected
        run("kvctl", "put", "other", "v")
    assert sorted(os.listdir("volume")) == ["kvd.db", "latest", "old"]
    run("kvctl", "snapshot", "save", "volume", code=5, says="not a regular file")
    for name in ("-", "/dev/stdout"):
        backup = run("kvctl", "--user=root", "snapshot", "save", name, stdin=b"word\n", says="Password")
        assert revision("-", stdin=backup) == 4 and not os.path.exists("-")
    assert revision("/dev/stdin", stdin=through_pipe("kvctl", "snapshot", "save", "pipe")) == 4
    unconnected = ("env", "ETCDCTL_ENDPOINTS=unix:missing", "kvctl", "--command-timeout=1ms")
    assert not through_pipe(*unconnected, "snapshot", "save", "pipe", code=5)
    run("bash", "-c", "kvctl snapshot save - > /dev/full", code=5, says="write stdout")
    assert run("kvctl", "snapshot", "status", "-", stdin=backup).split(b", ")[1] == b"4"
    testing.step("a backup goes through links and pipes")

    for cut, cause in ((b"", "stdin is not"), (backup[:20_000], "stdin is cut off"), (backup[:-32], "missing hash"),
                       (backup[:-1] + bytes([backup[-1] ^ 1]), "stdin is damaged")):
        run("kvutl", "snapshot", "restore", "-", "--data-dir=new/a", stdin=cut, code=1, says=cause)
        assert not os.path.exists("new")
    os.mkdir("mounted")
    run("kvutl", "snapshot", "restore", "-", "--data-dir=mounted", "--bump-revision=0", stdin=backup)
    run("bash", "-c", "kvutl snapshot restore <(kvctl snapshot save - | gzip | gunzip) --data-dir=new/b --bump-revision=0")
    assert os.listdir("mounted") == ["member"] and os.listdir("new") == ["b"]
    assert run("kvutl", "hashkv", "mounted") == run("kvutl", "hashkv", "new/b") == run("kvutl", "hashkv", "-", stdin=backup)
    testing.step("a restore takes a whole backup from a pipe, and no other")


def newer_backup(cluster):
    member, = cluster.members
    shutil.copy("link", "of-another-cluster.db")
    with Cluster(cluster.implementation) as other:
        subprocess.run(["kvctl", "--endpoints", other.endpoints, "snapshot", "save", "of-another-cluster.db"], check=True,
                       env=clean_environment(), capture_output=True, timeout=60)
    assert revision("of-another-cluster.db") < 3 and not list(pathlib.Path().glob("*.revision-*"))
    member.kill()
    shutil.rmtree(member.data_dir)
    member.start()
    member.wait_healthy()
    run("kvctl", "snapshot", "save", "link", says="kept as")
    run("kvctl", "snapshot", "save", "link")
    assert [revision(path) for path in pathlib.Path("volume").glob("kvd.db.*")] == [3] and revision("link") < 3
    testing.step("a cluster that has lost its data does not destroy its backup")

    # A recovery changes the IDs of the members too.
    run("kvctl", "put", "k", "v")
    run("kvctl", "snapshot", "save", "refounded.db")
    former = cluster.member_ids()
    member.kill()
    shutil.rmtree(member.data_dir)
    member.extra_args = [*member.extra_args, "--initial-cluster-token=another"]
    member.start()
    member.wait_healthy()
    assert cluster.member_ids() != former
    run("kvctl", "snapshot", "save", "refounded.db", says="kept as")
    assert revision("refounded.db.revision-2") == 2
    testing.step("neither does one with other IDs at the same addresses")


def unsynced_name():
    if not shutil.which("strace"):
        return testing.skip_part("there is no strace")
    os.mkdir("failing")
    # The leak check cannot run in a traced process, and would change the exit code.
    strace = ("strace", "-E", "LSAN_OPTIONS=detect_leaks=0", "-fo", "trace", "-P", os.path.realpath("failing"), "-e")
    save = ("kvctl", "snapshot", "save", os.path.realpath("failing/kvd.db"))
    run(*strace, "inject=fsync:error=EIO", *save, code=5, says="power loss")
    run(*strace, "inject=openat:error=EACCES", *save, says="power loss")
    testing.step("a backup fails if the disk does not take its name, but not in a directory that cannot be read")


def cluster_files():
    for name in ("cluster.yaml", "kvd-app.key", "salvaged.db"):
        os.symlink("volume/" + name, name)
    run("kvutl", "init", f"a=127.0.0.1:{free_port()}", f"b=127.0.0.2:{free_port()}", f"c=127.0.0.3:{free_port()}")
    named = "--cluster-file=cluster.yaml"
    run("kvutl", "snapshot", "restore", "link", named, "--name=b", "--data-dir=b")
    run("kvutl", "cluster-file", named, code=1, says="--name")
    run("kvutl", "cluster-file", named, "--name=b", code=1, says="--data-dir")
    assert run("kvutl", "cluster-file", named, "--name=b", "--data-dir=b") == pathlib.Path("cluster.yaml").read_bytes()
    pathlib.Path("kvd.env").write_text(f"ETCD_DATA_DIR={os.getcwd()}/b\n")
    words = ("kvutl", "cluster-file", named, "--name=b", "--output")
    assert through_pipe(*words, "pipe") == run(*words, "-") == pathlib.Path("cluster.yaml").read_bytes()
    run(*words, "cluster.yaml", "d=192.0.2.1")
    assert "192.0.2.1" in pathlib.Path("volume/cluster.yaml").read_text()
    run("kvutl", "client", "app", named)
    run("kvutl", "salvage", "mounted", "salvaged.db")
    assert all(os.path.islink(name) and os.path.isfile(name) for name in ("cluster.yaml", "kvd-app.key", "salvaged.db"))
    os.mkfifo("kvd-piped.pem")
    run("kvutl", "client", "piped", named, code=1, says="not a regular file")
    assert not os.path.exists("kvd-piped.key")
    testing.step("kvutl writes through links")


def owners_and_modes():
    if os.geteuid() != 0:
        return testing.skip_part("only root can give files away")

    def access(name):
        facts = os.stat(name)
        return facts.st_uid, facts.st_gid, facts.st_mode & 0o777

    def replaced(names, *words, mode=0o640):
        for name in names:
            os.chown(name, 1234, 5678)
            os.chmod(name, mode)
        before = [os.stat(name).st_ino for name in names]
        run(*words)
        assert all(os.stat(name).st_ino != inode for name, inode in zip(names, before, strict=True)), words
        return {access(name) for name in names}

    kept, named = {(1234, 5678, 0o640)}, "--cluster-file=cluster.yaml"
    assert access("kvd-app.key") == (0, 0, 0o600)
    assert replaced(["kvd-app.key", "kvd-app.pem", "kvd-app-ca.pem"], "kvutl", "client", "app", named) == kept
    assert replaced(["refounded.db"], "kvctl", "snapshot", "save", "refounded.db") == kept
    shutil.copy("cluster.yaml", "next.yaml")
    assert replaced(["next.yaml"], "kvutl", "cluster-file", named, "--name=b", "--output=next.yaml", mode=0o644) == kept
    run("kvutl", "export", "mounted", "--to-etcd", "of-etcd")
    assert replaced(["of-etcd/member/snap/db"], "kvutl", "defrag", "--data-dir=of-etcd") == kept
    # As for a user who owns the file, but is not in its group.
    testing.need_program("setpriv")
    os.chown("of-etcd/member/snap/db", 0, 5678)
    unprivileged = ("setpriv", "--bounding-set=-chown", "kvutl", "defrag", "--data-dir=of-etcd")
    assert subprocess.run(unprivileged, capture_output=True, timeout=60, check=False).returncode != 0
    os.chmod("of-etcd/member/snap/db", 0o600)
    run(*unprivileged)
    assert access("of-etcd/member/snap/db") == (0, 0, 0o600)
    renew = (os.path.join(DEPLOY, "certificates/make-certificates.sh"), "pki", "client", "app")
    run(*renew)
    assert replaced(["pki/app.key", "pki/app.pem"], *renew) == kept
    # A workstation may lack GNU's tools.
    testing.need_program("busybox")
    os.mkdir("tools")
    for tool in ("chmod", "chown", "cp", "stat"):
        os.symlink(shutil.which("busybox"), f"tools/{tool}")
    assert replaced(["pki/app.key", "pki/app.pem"], "env", f"PATH={os.getcwd()}/tools:{os.environ['PATH']}", *renew) == kept
    os.remove("pki/ca.key")
    authority = pathlib.Path("pki/ca.pem").read_bytes()
    run(*renew, code=1, says="not its ca.key")
    assert pathlib.Path("pki/ca.pem").read_bytes() == authority
    os.mkdir("public")
    os.chmod("public", 0o1777)
    pathlib.Path("public/kvd.db").touch()
    assert replaced(["public/kvd.db"], "kvctl", "snapshot", "save", "public/kvd.db") == {(0, 0, 0o600)}
    testing.step("replaced files keep their owner and mode, except a stranger's file in a directory like /tmp")


def defrag_after_kill(implementation, size):
    with Cluster(implementation, size) as cluster:
        member = cluster.leader()

        def restart():
            member.start()
            member.wait_healthy()

        def database_bytes():
            files = pathlib.Path(member.data_dir, "member/rocksdb").rglob("*")
            return sum(path.stat().st_size for path in files if path.suffix in (".sst", ".blob"))

        def put():
            body = json.dumps({"key": "aw==", "value": os.urandom(400_000).hex()}).encode()
            with urllib.request.urlopen(member.client_url + "/v3/kv/put", body, timeout=60) as response:
                return json.load(response)["header"]["revision"]

        last = [put() for _ in range(20)][-1]
        member.stop()
        defrag = ("kvutl", "defrag", "--data-dir", member.data_dir)
        run(*defrag)
        run(*defrag, says="Nothing was freed")
        restart()
        cluster.kvctl("compaction", last, endpoint=member)
        if size > 1:
            cluster.kvctl("put", "with the commit index", "v", endpoint=member)
        member.kill()
        before = database_bytes()
        run(*defrag)
        assert before > 5_000_000 and database_bytes() < before / 5, (before, database_bytes())
        restart()
        cluster.kvctl("put", "after", "v")
        cluster.wait_equal()
        assert len(cluster.kvctl("get", "k", "-w", "json", endpoint=member).stdout) > 800_000
        if size > 1:
            # The member cannot know whether the others have committed this compaction.
            member = cluster.leader()
            cluster.settle()
            for other in cluster.members:
                if other is not member:
                    other.pause()
            cluster.kvctl("compaction", str(int(last) + 1), "--command-timeout=1s", endpoint=member, check=False)
            member.kill()
            run("kvutl", "defrag", "--data-dir", member.data_dir, code=1, says="run `kvctl defrag`")
    testing.step(f"defrag frees the last compaction of a killed member of {size}")


def main():
    args = testing.arguments(__doc__)
    args.implementation.binary = os.path.abspath(args.implementation.binary)
    environment = clean_environment()
    os.environ.clear()
    os.environ.update(environment, PATH=f"{os.path.abspath(args.bin_dir)}:{environment['PATH']}")
    for size in (1, 3):
        defrag_after_kill(args.implementation, size)
    with Cluster(args.implementation) as cluster:
        os.environ["ETCDCTL_ENDPOINTS"] = cluster.endpoints
        os.chdir(cluster.directory)
        os.mkfifo("pipe")
        backups()
        newer_backup(cluster)
        unsynced_name()
        cluster_files()
        owners_and_modes()


main()
