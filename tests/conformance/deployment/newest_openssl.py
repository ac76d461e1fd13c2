"""Each source file that uses OpenSSL compiles with the headers of OpenSSL 4. Needs micromamba."""
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, testing
from lib.releases import ROOT


def main():
    args = testing.arguments(__doc__)
    prefix = pathlib.Path(conda.install(args.work_dir, "openssl=4")).resolve().parent
    folders = {}
    for path in sorted(path for top in ("src", "tools", "tests/unit") for path in pathlib.Path(ROOT, top).rglob("*.cc")):
        if path.match("src/net/tls/*") or re.search("#include .*openssl", path.read_text()):
            folders.setdefault(path.parent, []).append(path)
    assert len(folders) > 5, folders
    with tempfile.TemporaryDirectory() as headers:
        os.symlink((prefix / "include/openssl").resolve(strict=True), f"{headers}/openssl")
        command = ["g++", "-std=c++20", "-fsyntax-only", "-isystem", headers, "-Isrc", "-Iinclude", "-Itests",
                   "-Itests/unit/net", "-Werror", "-Wno-subobject-linkage", '-DKVD_VERSION="0"', '-DKVD_GIT_SHA="0"',
                   "-xc++", "-"]
        failed = [folder for folder, paths in folders.items()
                  if subprocess.run(command, input="".join(f'#include "{path}"\n' for path in paths), text=True, cwd=ROOT,
                                    check=False).returncode != 0]
    assert not failed, failed
    testing.step(f"{sum(map(len, folders.values()))} files compile")


main()
