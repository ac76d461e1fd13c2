"""How a conformance test starts, skips and fails: exit code 0, 77, or 1 with a trace."""
import argparse
import os
import random
import shutil
import subprocess
import sys
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lib.cluster import Implementation  # noqa: E402

SKIPPED = 77

# gRPC's fork handler can wait for ever when a test starts a process. The child calls exec, and needs no handler.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"


def skip_part(reason):
    """Reports a check that this machine cannot run. The test continues. In CI, scripts/check-skips.py fails on this line."""
    print(f"skipped: {reason}", flush=True)


def skip(reason):
    """For a tool or a permission that the machine lacks. A program of kvd that is missing, or a failed build, is a failure."""
    skip_part(reason)
    sys.exit(SKIPPED)


def need_program(name):
    if shutil.which(name) is None:
        skip(f"there is no {name}")


def seed(variable=""):
    """The seed in this environment variable, or else in TEST_SEED, which a release sets."""
    return int(os.environ.get(variable) or os.environ.get("TEST_SEED") or 1)


def enter_own_network(*addresses):
    """Starts this script again in network and mount namespaces of its own, where loopback has these addresses too."""
    if not os.environ.get("KVD_OWN_NETWORK"):
        if os.geteuid() != 0:
            skip("needs root")
        for program in ("unshare", "ip"):
            need_program(program)
        os.environ["KVD_OWN_NETWORK"] = "1"
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv])
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for address in addresses:
        subprocess.run(["ip", "address", "add", address + "/32", "dev", "lo"], check=True)


def arguments(description, seconds=None, **choices):
    """--impl, --bin-dir and the implementation that they name; `choices` are
    arguments by place, each with the values that it takes. `seconds`: the default of --seconds, if the test has a duration."""
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    for name, values in choices.items():
        parser.add_argument(name, choices=values)
    if seconds is not None:
        parser.add_argument("--seconds", type=int, default=seconds, help="how long the load lasts")
    parser.add_argument("--impl", choices=("kvd", "etcd"), default="kvd", help="which server to test")
    parser.add_argument("--bin-dir", default="build/release/bin", help="where kvd and the helpers of the tests are")
    parser.add_argument("--work-dir", default="build/release/tests", help="where a test may keep what it downloads")
    parser.add_argument("--keep", action="store_true", help="leave data and logs of the members, as KEEP=1 does")
    args = parser.parse_args()
    random.seed(1)
    if args.keep:
        os.environ["KEEP"] = "1"
    if args.impl == "kvd":
        need_helper(args, "kvd")
    else:
        need_program("etcd")
    need_program("etcdctl")
    args.implementation = Implementation(args.impl, args.bin_dir)
    return args


def real_etcd():
    etcd = Implementation("etcd")
    if not etcd.available():
        skip("there is no etcd")
    return etcd


def need_helper(args, name):
    path = os.path.join(args.bin_dir, name)
    if not os.access(path, os.X_OK):
        sys.exit(f"there is no {path}; `make build` builds it")
    return path


def step(text, _start=time.monotonic()):
    print(f"[{time.monotonic() - _start:7.2f}] {text}", flush=True)
