#!/usr/bin/python3
"""The CPU time of one `get` from the command line, as a health probe pays it: kvctl beside etcdctl, without and with TLS.

  tool_start.py [KVCTL...]    default: that of `make programs`, and that of `make dist` if it is built

The programs take turns, and each figure is a median. With TLS, the client shows a certificate.
"""
import argparse
import os
import pathlib
import statistics
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from session import Failed, Session

# isort: split
from lib.cluster import Implementation
from lib.releases import RELEASES

ROOT = pathlib.Path(__file__).resolve().parents[2]


def cpu_ms(command: list[str], environment: dict[str, str]) -> float:
    """Of the whole process, from exec to exit."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=environment) as process:
        assert process.stdout
        printed = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0 or printed != b"key\nvalue\n":
        raise Failed(f"{command[0]} has not read the key")
    return (usage.ru_utime + usage.ru_stime) * 1000


def measure(tools: list[str], server: str, tls: bool, turns: int) -> list[float]:
    with Session("", Implementation("kvd", binary=server), 1, tls=tls) as session:
        session.environment.pop("ETCDCTL_API", None)  # etcdctl 3.7 would warn of it
        flags = ["--endpoints", session.cluster.members[0].client_url]
        if tls:
            flags += [f"--{name}={session.environment[f'KVBENCH_{name.upper()}']}" for name in ("cacert", "cert", "key")]
        subprocess.run([tools[0], *flags, "put", "key", "value"], stdout=subprocess.DEVNULL, env=session.environment, check=True)
        rounds = [[cpu_ms([tool, *flags, "get", "key"], session.environment) for tool in tools] for _ in range(turns)]
    return [statistics.median(column) for column in zip(*rounds, strict=True)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("tools", nargs="*", metavar="KVCTL")
    parser.add_argument("--kvd", default=str(ROOT / "build/release/bin/kvd"))
    parser.add_argument("--turns", type=int, default=100)
    args = parser.parse_args()
    built = {"kvctl of `make programs`": ROOT / "build/release/bin/kvctl", "kvctl of `make dist`": ROOT / "build/dist/bin/kvctl"}
    tools = {tool: tool for tool in args.tools} or {name: str(path) for name, path in built.items() if path.exists()}
    version = RELEASES["3.7"]
    subprocess.run([ROOT / "scripts/build-etcd.sh", version], stdout=sys.stderr, check=True)
    tools[f"etcdctl {version}"] = str(ROOT / "build/etcd" / version / "etcdctl")
    plain, secure = (measure(list(tools.values()), args.kvd, tls, args.turns) for tls in (False, True))
    print("| program | without TLS, ms | ratio | with TLS, ms | ratio |\n|---|--:|--:|--:|--:|")
    for name, without, with_tls in zip(tools, plain, secure, strict=True):
        print(f"| {name} | {without:.1f} | {without / plain[-1]:.2f} | {with_tls:.1f} | {with_tls / secure[-1]:.2f} |")


if __name__ == "__main__":
    try:
        main()
    except (Failed, AssertionError, subprocess.SubprocessError) as error:
        sys.exit(f"tool_start.py: {error}")
