"""Keys, certificates and settings come from pipes, as in `--key-file <(command)`. A file without an end is refused."""
import os
import pathlib
import shlex
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.bootstrap import Scratch
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import clean_environment, wait_until


def piped(words):
    """A command in which each word that ends with @FILE gets a pipe with that file in its place."""
    def shell_word(word):
        before, at, file = str(word).partition("@")
        return (shlex.quote(before) if before else "") + (f"<(cat {shlex.quote(file)})" if at else "")

    return ["bash", "-c", "exec " + " ".join(map(shell_word, words))]


def run(*words, says=None):
    done = subprocess.run(piped(words), env=clean_environment(), capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0 if says is None else done.returncode > 0 and says in done.stderr, done
    return done.stdout


def with_pipes(flags):
    return [f"@{word}" if os.path.isfile(word) else word for word in flags]


def main():
    args = testing.arguments(__doc__)
    testing.need_program("openssl")
    kvd, kvctl, kvutl = (testing.need_helper(args, name) for name in ("kvd", "kvctl", "kvutl"))
    with Scratch() as directory:
        work, authority = pathlib.Path(directory), Authority(directory)
        authority.issue("member")
        authority.issue("client", common_name="root", hosts="")
        key, secret, log, backup = (work / name for name in ("key", "secret", "log", "backup.db"))
        key.write_text("7" * 64 + "\n")
        secret.write_text("x" * 32)
        log.write_text("a line of the log\n")
        (work / "archive").mkdir()
        archive = f"file://{work}/archive"
        cluster = TlsCluster([args.implementation], with_pipes(both_sides(authority)), authority)
        member, = cluster.members
        member.extra_args = [f"--backup-to={archive}", f"--backup-encryption-key-file=@{key}", "--bcrypt-cost=4",
                             f"--auth-token=jwt,sign-method=HS256,priv-key=@{secret}"]
        command = piped(member.command())
        member.command = lambda: command
        client = [kvctl, "--endpoints", member.endpoint, *with_pipes(cluster.tool_flags)]
        from_archive = ["--from", archive, "--backup-encryption-key-file"]
        with cluster:
            run(*client, "user", "add", "root:secret")
            run(*client, "user", "grant-role", "root", "root")
            run(*client, "auth", "enable")
            wait_until("a base", lambda: "timeline" in run(kvctl, "backup", "list", "-w", "json", *from_archive, key), 60)
            time.sleep(1)  # after which the member reads the key of its tokens again
            assert run(*client, "--user=root:secret", "put", "k", "v") == "OK\n"
            assert "cannot be used" not in member.log() and "is empty" not in member.log()
            testing.step("a member and its client")

            run(*client, "support-bundle", "--output", work / "bundle", "--log", f"@{log}")
            bundle = (work / "bundle").read_text()
            assert "a line of the log" in bundle and "etcd_server_has_leader" in bundle, bundle
            run(*client, "snapshot", "save", backup)
            member.stop()
        run(kvutl, "restore", *from_archive, f"@{key}", "--data-dir", work / "restored")
        run(kvutl, "init", "a=127.0.0.1", "--output", work / "cluster.yaml")
        run(kvd, "--check-config", "--cluster-file", f"@{work}/cluster.yaml", "--data-dir", work / "new")
        testing.step("the tools")

        for words in (["snapshot", "status"], ["snapshot", "restore", "--data-dir", work / "piped"]):
            run(kvutl, *words, f"@{backup}")
        with open(work / "large", "wb") as large:
            large.truncate(8 << 30)
        for path in ("/dev/zero", work / "large"):
            run(kvctl, "backup", "list", *from_archive, path, says="too large")
            run(kvd, "--check-config", "--config-file", path, says="too large")
            run(kvd, "--check-config", f"--auth-token=jwt,sign-method=HS256,priv-key={path}", says="too large")
        run(kvctl, "--cacert=/dev/zero", "get", "k", says="too large")
        testing.step("what cannot be read is refused with the cause")


if __name__ == "__main__":
    main()
