"""Keys, passwords, tokens, transactions and kvd.env, as editors, shells and Secrets deliver them."""
import json
import os
import pathlib
import subprocess
import sys
import textwrap
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, clean_environment, free_port

WORD = "p\u010a\U0001f600"  # in UTF-16, it has the byte of LF and a surrogate pair


def forms(text):
    return [text.replace("\n", end).encode(encoding) for encoding in ("utf-8", "utf-8-sig") for end in ("\n", "\r\n")]


def wide_forms(text):
    return [text.encode(encoding) for encoding in ("utf-16", "utf-16-le", "utf-16-be", "utf-32")]


def run(*command, stdin=b"", fails=False, says="", **variables):
    result = subprocess.run(command, input=stdin, capture_output=True, timeout=60, check=False, env=os.environ | variables)
    assert result.returncode > 0 if fails else result.returncode == 0, (stdin, result)
    assert says.encode() in result.stdout + result.stderr, (stdin, result)
    return result


def transactions():
    for number, saved in enumerate(forms(f"\nput k {WORD}\nget k\n\n\n")):
        assert not run("kvctl", "txn", stdin=saved, says=f"\nk\n{WORD}\n").stderr, number
    run("kvctl", "txn", stdin=b"\nget k\n\n\nmore", fails=True, says="after the third block")
    for saved in forms(f'version("k") = "0"\n\n\nput k {WORD}!\nget k\n'):
        run("kvctl", "txn", stdin=saved, says=f"\nk\n{WORD}!\n")
    pathlib.Path("saved.txn").write_text('version("k") = "0"\n\n\nput k whole\nget k')
    run("sh", "-c", "cat saved.txn | kvctl txn", fails=True, says="may be cut off")
    run("sh", "-c", "kvctl txn < saved.txn", says="whole")
    run("kvctl", "txn", stdin=b"\rget k\r\r\r", fails=True, says="CR alone")
    for saved in (*wide_forms("\ndel k\n\n\n"), b"\ndel k\n\n" + "get k\r\n".encode("utf-16-le")):
        run("kvctl", "txn", stdin=saved, fails=True, says="save it as UTF-8")
    run("kvctl", "get", "k", says="whole")
    with subprocess.Popen(["kvctl", "txn"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=0) as kept_open:
        kept_open.stdin.write(b"\n\n\n")
        assert kept_open.wait(60) == 0
    value = "value\r\n".encode("utf-16")
    run("kvctl", "put", "k", stdin=value)
    assert run("kvctl", "get", "k", "--print-value-only").stdout == value + b"\n"
    run("kvctl", "get", "k", ETCDCTL_COMMAND_TIMEOUT="30s\r\n")
    testing.step("a transaction is text, and a value is bytes")


def keys():
    key = pathlib.Path("key")
    check = ("kvd", "--check-config", "--data-dir=other", f"--listen-peer-urls=http://127.0.0.1:{free_port()}",
             f"--listen-client-urls=http://127.0.0.1:{free_port()}", "--advertise-client-urls=http://127.0.0.1:1")
    archive = (*check, f"--backup-to=file://{os.getcwd()}", "--backup-encryption-key-file=key")
    jwt = (*check, "--auth-token=jwt,priv-key=key,sign-method=ES256")
    pem = run("openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout").stdout.decode()
    for command, text in ((archive, "a7" * 32 + "\n"), (jwt, pem)):
        for saved in forms(text):
            key.write_bytes(saved)
            run(*command)
        for saved in wide_forms(text):
            key.write_bytes(saved)
            run(*command, fails=True, says="as UTF-8")
    for command, text, cause in ((archive, "a7" * 16, "it has 32"), (archive, "0x" + "a7" * 32, "character 2"),
                                 (jwt, pem[:100], "save it whole"), (jwt, textwrap.indent(pem, "  "), "indentation")):
        key.write_text(text)
        run(*command, fails=True, says=cause)
    run("openssl", "pkey", "-pubout", "-out", "public", stdin=pem.encode())
    key.write_text("")
    run(*check, jwt[-1] + ",pub-key=public", says="priv-key is empty")
    testing.step("the keys of the archive and of tokens")


def service_file():
    run("kvctl", "snapshot", "save", "backup.db")
    run("kvutl", "init", f"a=127.0.0.1:{free_port()}")
    settings, named = pathlib.Path("kvd.env"), f"--cluster-file={os.getcwd()}/cluster.yaml"
    restore = ("kvutl", "snapshot", "restore", "backup.db", "--in-place", named)
    text = f"ETCD_DATA_DIR='{os.getcwd()}'/re\\\nstored\nexport ETCD_WAL_DIR={os.getcwd()}/log\n"
    settings.write_text(text)
    run(*restore, says="kvd.env:3: systemd ignores this line")
    assert os.path.isdir("restored/member/wal") and not os.path.exists("log")
    run("kvutl", "cluster-file", named)
    for saved, cause in ((text.encode("utf-16"), "UTF-16"), (text.encode() + b"ETCD_MAX_WALS=many", "kvd.env: invalid value")):
        settings.write_bytes(saved)
        run("kvutl", "cluster-file", named, fails=True, says=cause)
        run("kvutl", "client", "app", named, says=cause)
    testing.step("kvd.env follows systemd's rules, and its errors are named")


def passwords():
    for number, saved in enumerate(forms(WORD + "\n")):
        run("kvctl", "user", "add", f"u{number}", "--interactive=false", stdin=saved)
    run("kvctl", "user", "add", "root", stdin="secret\r\n".encode("utf-8-sig") * 2)
    run("kvctl", "user", "add", "marked:\ufeffsecret", says="becomes a part")
    run("kvctl", "user", "add", "ended", "--new-user-password=secret\n", says="becomes a part")
    run("kvctl", "user", "add", "latin", "--interactive=false", stdin=b"p\xe4\n", fails=True, says="is not UTF-8")
    for saved in wide_forms("secret\n"):
        run("kvctl", "user", "add", "wide", "--interactive=false", stdin=saved, fails=True, says="save it as UTF-8")
    run("kvctl", "auth", "enable")

    def log_in(user, **how):
        run("kvctl", "--user", user, "user", "get", user, **how)

    for number, saved in enumerate(forms(WORD + "\n")):
        log_in(f"u{number}", ETCDCTL_PASSWORD=WORD)
        log_in("u0", stdin=saved)
    log_in("marked", ETCDCTL_PASSWORD="\ufeffsecret")
    log_in("ended", ETCDCTL_PASSWORD="secret\n")
    log_in("root", ETCDCTL_PASSWORD="\ufeffsecret", fails=True, says="byte order mark")
    log_in("root", ETCDCTL_PASSWORD="secret\r", fails=True, says="a line end")
    log_in("root", ETCDCTL_PASSWORD="wrong", fails=True, says="authentication failed")
    log_in("root", stdin=b"p\xe4\n", fails=True, says="is not UTF-8")
    log_in("root", fails=True, says="the password is empty")
    testing.step("passwords, also those that have a BOM or a line end")


def tokens(member):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(member.client_url + "/v3/auth/authenticate", b'{"name": "root", "password": "secret"}', 60) as response:
        token = json.load(response)["token"]
    run("kvctl", "get", "k", ETCDCTL_AUTH_JWT_TOKEN=f"{token}\n")
    run("kvctl", "get", "k", f"--auth-jwt-token=\ufeff{token} \r\n")
    run("kvctl", "get", "k", f"--auth-jwt-token=ab\n{token}", fails=True, says="byte 3 is not printable")
    testing.step("tokens")


def main():
    args = testing.arguments(__doc__)
    with Cluster(args.implementation, args=["--bcrypt-cost=4"]) as cluster:
        environment = clean_environment()
        os.environ.clear()
        os.environ.update(environment, ETCDCTL_ENDPOINTS=cluster.endpoints,
                          PATH=f"{os.path.abspath(args.bin_dir)}:{environment['PATH']}")
        os.chdir(cluster.directory)
        transactions()
        keys()
        service_file()
        passwords()
        tokens(cluster.members[0])


main()
