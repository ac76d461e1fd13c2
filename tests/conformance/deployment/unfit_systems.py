"""On a system that cannot build kvd, the install step says so, installs nothing, and names the container image."""
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.releases import ROOT

DEBIAN_TOOLS = {"dpkg-query": "exit 1", "apt-get": "echo apt-get has run; exit 1"}


def install(release, programs, **variables):
    """`release` is /etc/os-release. `programs` has the scripts that stand for the system's programs."""
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        for program in ("grep", "id"):
            (directory / program).symlink_to(shutil.which(program))
        for program, script in ({"uname": "echo Linux"} | programs).items():
            (directory / program).write_text(f"#!/bin/sh\n{script}\n")
            (directory / program).chmod(0o755)
        (directory / "release").write_text(release)
        script = 'mount --bind "$0/release" /etc/os-release && PATH=$0 /bin/bash scripts/install-deps.sh'
        return subprocess.run(["unshare", "-m", "sh", "-c", script, name], cwd=ROOT, capture_output=True, text=True,
                              check=False, env={"PATH": os.environ["PATH"], **variables})


def main():
    testing.arguments(__doc__)
    testing.enter_own_network()
    for release, programs, cause in (("VERSION_CODENAME=jammy", DEBIAN_TOOLS, "too old"),
                                     ("VERSION_CODENAME=bullseye", DEBIAN_TOOLS, "too old"),
                                     ("VERSION_CODENAME=vera\nUBUNTU_CODENAME=jammy", DEBIAN_TOOLS, "too old"),
                                     ("", {"uname": "echo Darwin"}, "only on Linux"),
                                     ("ID=fedora", {}, "CMake 3.25"),
                                     ("ID=rocky", {"cmake": "echo cmake version 3.20.2"}, "CMake 3.25")):
        result = install(release, programs)
        assert result.returncode == 1 and not result.stdout, result
        assert cause in result.stderr and "docker build" in result.stderr, result
    for name in ("bookworm", "trixie", "noble"):
        assert "apt-get has run" in install(f"VERSION_CODENAME={name}", DEBIAN_TOOLS).stdout
    assert "apt-get has run" in install("VERSION_CODENAME=jammy", DEBIAN_TOOLS, CMAKE_PREFIX_PATH="/opt/conda").stdout
    assert install("ID=fedora", {"cmake": "echo cmake version 4.1.0"}).returncode == 0


main()
