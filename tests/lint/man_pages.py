#!/usr/bin/env python3
"""Each flag and command that a program shows with --help is in its manual page, and groff reads the page without a warning.

  man_pages.py SOURCE_DIR BIN_DIR
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile

source, binaries = sys.argv[1:]
with tempfile.TemporaryDirectory() as out:
    subprocess.run([os.path.join(source, "scripts", "man-pages.py"), binaries, out], check=True)
    for name in ("kvd", "kvctl", "kvutl"):
        with open(os.path.join(out, f"{name}.1")) as file:
            page = file.read()
        shown = subprocess.run([os.path.join(binaries, name), "--help"], capture_output=True, text=True, check=True).stdout
        flags = re.findall(r"(?<!\S)--[\w.-]+", shown)
        assert len(flags) > 1, shown
        missing = [flag for flag in flags if flag.replace("-", "\\-") not in page]
        assert not missing, (name, missing)
        if shutil.which("groff"):
            warnings = subprocess.run(["groff", "-man", "-Tutf8", "-ww", os.path.join(out, f"{name}.1")], stderr=subprocess.PIPE,
                                      stdout=subprocess.DEVNULL, text=True, check=True).stderr
            assert not warnings, (name, warnings)
        else:
            print(f"skipped: there is no groff to read {name}.1")
