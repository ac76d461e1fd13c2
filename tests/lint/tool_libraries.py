"""tool_libraries.py KVCTL KVUTL: the tools contain their C++ libraries, and take OpenSSL and libc from the system."""
import re
import subprocess
import sys


def libraries_of(program):
    return set(re.findall(r"^\s*lib(\S+?)\.so\S* =>", subprocess.check_output(["ldd", program], text=True), re.MULTILINE))


kvctl, kvutl = map(libraries_of, sys.argv[1:])
for loaded in (kvctl, kvutl):
    assert {"c", "crypto", "ssl"} <= loaded, loaded
    assert not [name for name in loaded if name.startswith(("absl", "grpc", "protobuf", "spdlog"))], loaded
assert "stdc++" not in kvctl, kvctl
