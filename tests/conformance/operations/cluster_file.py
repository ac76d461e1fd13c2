"""The file of `kvutl init`: as editors save it, wrong in several ways, and in each step of a rotation of its CAs."""
import contextlib
import os
import pathlib
import subprocess
import sys
import textwrap

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import services, testing
from lib.bootstrap import Scratch
from lib.cluster import clean_environment, tied, wait_until


def check(kvd, kvutl, directory):
    def run(*command, code=0):
        done = subprocess.run(command, cwd=directory, env=clean_environment(), capture_output=True, text=True, timeout=60,
                              check=False)
        assert (done.returncode == 0) == (code == 0), done
        return done.stdout + done.stderr

    def start_with(content, code=0):
        file.write_bytes(content)
        return run(kvd, "--check-config", f"--cluster-file={file}", code=code)

    file = pathlib.Path(directory, "cluster.yaml")
    for wrong in (["m1"], ["m1="], ["m1=0.0.0.0"], ["m1=https://a"], ["m1=a", "m1=b"], ["m1=a", "m2=a"], ["m 1=a"],
                  ["m1=a", "--backup-to=ftp://b"], ["m1=a", "--certificate-lifetime=1s"]):
        run(kvutl, "init", *wrong, code=1)
        assert not file.exists(), wrong
    run(kvutl, "init", "m1=10.0.0.1", "m2=10.0.0.2", "m3=fd00::3")
    text = file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600
    assert "exists" in run(kvutl, "init", "m1=a", code=1) and file.read_text() == text

    run(kvutl, "client", "app", f"--cluster-file={file}")
    run(kvutl, "client", "web-ca", f"--cluster-file={file}")
    for name in ("app-ca", "web"):
        assert "would replace a file" in run(kvutl, "client", name, f"--cluster-file={file}", code=1)
    for certificate in ("kvd-app.pem", "kvd-app-ca.pem"):
        shown = run("openssl", "x509", "-text", "-in", certificate)
        assert "P-256" in shown and "ecdsa-with-SHA256" in shown, shown

    settings = start_with(text.encode())
    assert "name: m2 " in settings and "m3=https://[fd00::3]:2380" in settings, settings
    for saved in (text.replace("\n", "\r\n").encode("utf-8-sig"), text.encode("utf-16"), text.rstrip().encode(),
                  text.replace("\n", "  \n").encode()):
        assert start_with(saved) == settings
    testing.step("a member finds its entry, however the file was saved")

    key = text.splitlines()[-3].strip()
    for size in range(0, len(text) - 30, 97):
        said = start_with(text[:size].encode(), code=1)
        assert f"the cluster file {file}" in said and key not in said, said
    for old, new, cause in (("format: 1", "format: 2", "only format 1"), ("members:", "member:", "unknown key"),
                            ("auto-compaction-", "auto-", "no such setting"), (key, key[::-1], "damaged")):
        assert cause in start_with(text.replace(old, new).encode(), code=1), cause
    file.chmod(0o644)
    assert "chmod 600" in start_with(text.encode(), code=1)
    testing.step("a cut, wrong or world-readable file is refused with the cause")


def rotation(kvd, kvctl, kvutl, directory):
    """guides/production_guide.py has several members, and load."""
    def run(*command):
        return subprocess.run(command, cwd=directory, env=clean_environment(), capture_output=True, text=True, timeout=60,
                              check=False)

    def rotate():
        return run(kvutl, "cluster-file", *own, "--rotate-cas", f"--output={file}")

    @contextlib.contextmanager
    def member():
        with subprocess.Popen(tied([kvd, *own]), env=clean_environment(), stderr=subprocess.DEVNULL) as process:
            try:
                wait_until("the member serves", lambda: run(kvctl, own[0], "put", "a", "b").returncode == 0, 60)
                yield
            finally:
                process.terminate()

    file = pathlib.Path(directory, "rotated.yaml")
    own = [f"--cluster-file={file}", f"--data-dir={directory}/data"]
    run(kvutl, "init", "m=10.0.0.2", f"--output={file}")
    further = textwrap.indent(pathlib.Path(directory, "kvd-app-ca.pem").read_text(), "  ")
    first = file.read_text()
    file.write_text(first + further)
    for step in (1, 2, 3):
        with member():
            assert f"Step {step} of 3" in rotate().stderr
            text = file.read_text()
            if step < 3:
                again = rotate()
                assert again.returncode == 1 and "\n  m: " in again.stderr and file.read_text() == text, again
        assert further.replace(" ", "") in text.replace(" ", "") and file.stat().st_mode & 0o777 == 0o600
        file.write_text(text[:text.rindex("  -----BEGIN CERTIFICATE")])
        assert "cut off" in run(kvd, "--check-config", *own).stderr
        if step == 1:
            file.write_text(text[:text.rindex("  -----BEGIN PRIVATE KEY")])
            assert "Copy the file of another member" in rotate().stderr
        file.write_bytes(text.replace("\n", " \r\n").encode())
    assert (text.count("BEGIN CERTIFICATE"), text.count("BEGIN PRIVATE KEY")) == (3, 2) and first.splitlines()[-3] not in text
    testing.step("each step of a rotation waits for the restart, and keeps a CA that the operator has added")

    with member():
        assert run(kvctl, own[0], "status").returncode == 0
        file.write_text(text[:text.rindex("  -----BEGIN CERTIFICATE")])
        good = pathlib.Path(directory, "good.yaml")
        good.touch(0o600)
        good.write_text(text)
        wait_until("the status names the file", lambda: "could not return from a restart: the cluster file" in
                   run(kvctl, f"--cluster-file={good}", "status").stdout, 30, 0.5)
    testing.step("the status reports a file that the next start would refuse")


def main():
    kvd, kvctl, kvutl = map(os.path.abspath, services.tools(testing.arguments(__doc__)))
    testing.enter_own_network("10.0.0.2")
    with Scratch() as directory:
        check(kvd, kvutl, directory)
        rotation(kvd, kvctl, kvutl, directory)


main()
