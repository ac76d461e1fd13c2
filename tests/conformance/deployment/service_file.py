"""kvd's tools and a real systemd get the same values from seeded kvd.env files.

`kvd --check-config` reads each file itself, and then runs with the variables that systemd gives a service."""
import collections
import os
import random
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.datacenter import datacenter
from lib.releases import ROOT

SEEDS = 400
NAMES = ("ETCD_INITIAL_CLUSTER_TOKEN", "ETCD_DISCOVERY_SRV_NAME", "ETCD_DISCOVERY_USER")
PIECES = (*"ab,=#;$`ä \t'\"\\", "word", "${HOME}", "%n", "\\\n", "\\\r\n", "\\\\", '\\"', "\\$", "\\n", "\\ ", "\n")


def settings_file(seed):
    rng = random.Random(seed)
    text = ""
    for _ in range(rng.randint(1, 6)):
        text += rng.choice([""] * 8 + [" ", "\t", "#", " ;", "export ", "=", "\n"]) + rng.choice(NAMES)
        text += rng.choice(["="] * 6 + [" = ", "=\t", " "])
        for quote in rng.choices(["", "", '"', "'"], k=rng.randint(1, 2)):
            text += quote + "".join(rng.choices(PIECES, k=rng.randint(0, 5))) + quote + rng.choice(["", "", " "])
        text += rng.choice(["\n"] * 6 + ["\r\n", "\r", "\\\n", ""])
    return text.encode(rng.choice(["utf-8"] * 16 + ["utf-8-sig", "latin-1", "utf-16", "utf-16-le"]))


def findings(result):
    """The warnings show the blanks that kvd removes from a value."""
    return result.stdout, [line for line in result.stderr.splitlines() if "/etc/kvd/kvd.env" not in line]


def check_config(host, *variables):
    return subprocess.run([*host.prefix, "env", *variables, "kvd", "--check-config"], env=host.environment,
                          capture_output=True, text=True, check=False, timeout=120)


def compare(host, content):
    host.path("/etc/kvd/kvd.env").write_bytes(content)
    host.run("systemd-run --wait -p EnvironmentFile=-/etc/kvd/kvd.env -p StandardOutput=truncate:/variables env -0")
    variables = [entry for entry in host.path("/variables").read_bytes().split(b"\0") if b"ETCD_" in entry.split(b"=")[0]]
    own = check_config(host)
    if "systemd ignores the whole file" in own.stderr:
        assert own.returncode == 1 and not variables, (content, variables)
        return "ignored by systemd, and refused"
    host.path("/etc/kvd/kvd.env").unlink()
    real = check_config(host, *variables)
    assert "initial-cluster-token:" in real.stdout, real
    assert findings(own) == findings(real), (content, variables, own.stderr, real.stderr)
    return "equal values" if variables else "no values"


def main():
    args = testing.arguments(__doc__)
    with datacenter(args) as center:
        package = center.pack(ROOT, os.path.abspath(args.bin_dir))
        host, = center.add(1)
        host.run(f"dpkg -i {package}")
        counts = collections.Counter(compare(host, settings_file(seed)) for seed in range(SEEDS))
    testing.step(dict(counts))
    assert counts["equal values"] > SEEDS / 2


main()
