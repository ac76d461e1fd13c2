"""hardening.py FILE...: the built programs and the library have what SECURITY.md says. It reads their headers and symbols,
so a static program must not be stripped."""
import re
import subprocess
import sys

SIGNS = {
    "position-independent": r"Type:\s+DYN",
    "a read-only relocation table": r"GNU_RELRO",
    "all symbols bound at the start": r"\(FLAGS\)\s.*BIND_NOW",
    "a stack that cannot be executed": r"GNU_STACK(\s+0x\w+){5}\s+RW\s",
    "the stack protector": r"\s__stack_chk_fail\b",
    "fortified calls": r"\s__(memcpy|memset|v?snprintf)_chk\b",
    "the bounds checks of the standard library": r"__glibcxx_assert_fail",
}


def missing_in(path):
    text = subprocess.run(["readelf", "--wide", "--headers", "--dynamic", "--syms", path], capture_output=True, text=True,
                          env={"LC_ALL": "C", "PATH": "/usr/bin:/bin"}, check=True).stdout
    return [name for name, pattern in SIGNS.items() if not re.search(pattern, text)]


def main():
    assert sys.argv[1:], __doc__
    faults = {path: missing for path in sys.argv[1:] if (missing := missing_in(path))}
    assert not faults, f"these files lack: {faults}"


main()
