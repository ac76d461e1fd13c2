"""The file of `kvutl init`: as editors save it, and wrong in several ways."""
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import services, testing
from lib.bootstrap import Scratch
from lib.cluster import clean_environment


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


def main():
    kvd, _, kvutl = map(os.path.abspath, services.tools(testing.arguments(__doc__)))
    testing.enter_own_network("10.0.0.2")
    with Scratch() as directory:
        check(kvd, kvutl, directory)


main()
