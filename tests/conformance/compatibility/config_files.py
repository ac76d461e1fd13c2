#!/usr/bin/env python3
"""Starts etcd 3.7 and kvd with the same configuration files. Both must start or both refuse, and the settings in etcd's
log must be those of `kvd --check-config`, whose exit code must agree with kvd's start.

  short: every tenth file. long: all of them.
"""
import json
import os
import re
import subprocess
import sys
import tempfile
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))

from lib import releases, testing  # noqa: E402
from lib.certificates import Authority  # noqa: E402
from lib.cluster import clean_environment, die_with_parent, wait_until  # noqa: E402

CLEAN = """\
# A member.
name: m1
data-dir: data

listen-client-urls: http://127.0.0.1:2379
advertise-client-urls: http://127.0.0.1:2379
quota-backend-bytes: 8589934592
pre-vote: false
"""
AS_JSON = {"name": "m1", "data-dir": "data", "snapshot-count": 7, "log-outputs": ["stderr"], "pre-vote": False}
TLS = "  cert-file: ../m1.pem\n  key-file: ../m1.key\n"
VERIFY = "  trusted-ca-file: ../ca.pem\n  client-cert-auth: yes\n"
SECURE_PEERS = "listen-peer-urls: http://127.0.0.1:2380,https://127.0.0.1:1380\n"
SECURE = SECURE_PEERS + "listen-client-urls: http://127.0.0.1:2379,https://127.0.0.1:1379\n"

# Both start.
STARTS = [
    "", "# nothing\n", "{}", "---\n", "null\n", CLEAN,
    # Booleans and numbers.
    *(f"pre-vote: {word}" for word in ("no", "No", "NO", "n", "N", "off", "Off", "OFF", "False", "FALSE", "!!bool 'no'")),
    *(f"force-new-cluster: no\npre-vote: {word}" for word in ("yes", "Y", "on", "TRUE")),
    *(f"quota-backend-bytes: {number}" for number in (
        "8.589934592e+09", "8589934592.0", "8_589_934_592", "8e9", "1E+10", "0x200000000", "0X2_0000_0000", "0o7777777777",
        "07777777777", "0b1000000000000000000000000000000", "+8589934592", "089999999999", "8589934592.", ".5e10",
        "1__000_000_000_",
        "!!int '8589934592'", "!!float 8589934592", "9223372036854775807", "-1", "~", "null", "")),
    "heartbeat-interval: 0144\nelection-timeout: 1e3",
    "corrupt-check-time: 6e+10\ndowngrade-check-time: 0x100000000",
    # Values that stand for a default, or are out of range.
    "snapshot-count: 0\nsnapshot-catchup-entries: 0", "max-concurrent-streams: 0", "max-txn-ops: 0",
    "max-wals: 0\nmax-snapshots: 0", "bcrypt-cost: 0", "bcrypt-cost: 99", "auth-token-ttl: 0", "max-learners: 0",
    "compaction-batch-limit: 0", "watch-progress-notify-interval: -1", "watch-progress-notify-interval: 5",
    "warning-unary-request-duration: 0", SECURE_PEERS + "self-signed-cert-validity: 0\npeer-transport-security: {auto-tls: on}",
    "backend-bbolt-freelist-type: hashmap", "auto-compaction-retention: ''", "auto-compaction-retention: '010'",
    "auto-compaction-retention: 90m", "auto-compaction-mode: revision\nauto-compaction-retention: 5m",
    "auto-compaction-mode: revision\nauto-compaction-retention: '7'", "initial-cluster-state: ''", "cors: ''\nhost-whitelist: ''",
    "listen-client-urls: ''\nlisten-peer-urls: ''", "log-format: ''", "log-level: ''", "log-level: INFO", "log-level: Debug",
    "log-level: warning", "log-outputs: []", "log-outputs:", "metrics: odd", "tls-min-version: ''", "discovery-srv-name: other",
    "v2-deprecation: odd", "auth-token: ''", "enable-log-rotation: yes\nlog-outputs: [stderr, stdout]",
    "enable-log-rotation: yes\nlog-outputs: [stderr, logs/kv.log]\n"
    "log-rotation-config-json: |\n  {\"MaxSize\": 1, \"maxage\": -1}\n",
    # Keys.
    "Data-Dir: data\nNAME: m1", "name: lower\nName: upper\nNAME: capitals", "Name: upper\nNAME: capitals",
    "name: first\nname: last", "name: first\nname:", "Name: first\nname:", "data_dir: data", "etcd:\n  name: m1", "? name\n: m1",
    "'name': m1", "1: a\ntrue: b", "max-learners: 2\nexperimental-max-learners: 3",
    SECURE_PEERS + "Peer-Transport-Security: {Cert-File: ../m1.pem, KEY-FILE: ../m1.key}",
    # Anchors and merge keys.
    "x-url: &url http://127.0.0.1:1379\nlisten-client-urls: *url\nadvertise-client-urls: *url",
    "x: &base {name: m1, snapshot-count: 5}\n<<: *base\nsnapshot-count: 6",
    "x: &base {name: m1, snapshot-count: 5}\nsnapshot-count: 6\n<<: *base",
    "a: &a {name: a}\nb: &b {name: b, max-wals: 9}\n<<: [*a, *b]", "<<: {name: inline}", "'<<': {name: quoted}",
    "a: &a {name: a, max-wals: 8}\nb: &b {<<: *a, name: b}\n<<: *b", "a: &x one\nb: &x two\nname: *x", "a: &key name\n*key : m1",
    f"{SECURE}client-transport-security: &tls\n{TLS}{VERIFY}peer-transport-security:\n  <<: *tls\n{TLS}",
    f"{SECURE}client-transport-security: &tls\n{TLS}{VERIFY}peer-transport-security: *tls",
    f"{SECURE_PEERS}x: &tls\n{TLS}{VERIFY}peer-transport-security:\n  <<: *tls\n  client-cert-auth: off",
    f"{SECURE_PEERS}peer-transport-security:\n{TLS}peer-cert-file: other.pem",
    f"{SECURE_PEERS}peer-transport-security:\n{TLS}{VERIFY}PeerTLSInfo: {{CRLFile: ../ca.crl}}",
    # Strings and lists.
    'name: "m\\x31"', "name: 'it''s'", "name: !!str 123", "name: !!binary bTE=", "name: 2001-01-01", "name: 1:30",
    "name: m1 # comment", "name: m#1", "name: >-\n  m1\n", "name: m\u00fc", "initial-cluster-token: |\n  token\n",
    "initial-cluster-token: 'token '", "listen-client-urls: >\n  http://127.0.0.1:2379,\n  http://127.0.0.1:1379\n",
    "listen-client-urls: HTTP://127.0.0.1:2379", "cors: http://b:1,http://a:1\nhost-whitelist: 127.0.0.1,localhost",
    "log-outputs:\n- stderr\n- stdout", "feature-gates: InitialCorruptCheck=true, CompactHashCheck=1",
    "socket-options: {reuse-address: yes}",
    "discovery-config: {client: {dial-timeout: 3e9, secure: {insecure-transport: no}, auth: {username: u}}}",
    # Documents.
    "---\n" + CLEAN + "...\n", "%YAML 1.1\n---\n" + CLEAN, CLEAN + "---\nname: second", CLEAN + "---\n[unclosed",
    "---\n---\nname: second", "  name: indented\ndata-dir: lost", json.dumps(AS_JSON), json.dumps(AS_JSON, indent="\t"),
    json.dumps(AS_JSON, separators=(",", ":")), '{"name": "m1",}', '{"name": "m1"}\n{"name": "second"}',
    # As editors save it.
    CLEAN.replace("\n", "\r\n"), CLEAN.replace("\n", "\r"), CLEAN.rstrip(), CLEAN.replace("\n", "  \n"),
    CLEAN.replace(": ", ":\t"), CLEAN.encode("utf-8-sig"), CLEAN.replace("\n", "\r\n").encode("utf-16"),
    b"\xfe\xff" + CLEAN.encode("utf-16-be"), "name: m\U0001f600".encode("utf-16"),
]

# Both refuse.
REFUSED = [
    "pre-vote: 'yes'", "pre-vote: yEs", "pre-vote: maybe", "snapshot-count: 1.5", "snapshot-count: -1", "snapshot-count: 1e30",
    "snapshot-count: 10k", "snapshot-count: 1,000", "snapshot-count: .inf", "snapshot-count: _1", "snapshot-count: 0x",
    "snapshot-count: [1]", "max-concurrent-streams: 4294967296", "quota-backend-bytes: 9223372036854775808",
    "corrupt-check-time: 1.5", "name: [a]", "name: {a: b}", "name: *nowhere", "a: &a [*a]", "<<: text", "<<: [[]]", "[a]: b",
    "- name: m1", "name=m1", "name:m1\ndata-dir: data", "name: 'open", "name: a: b", "socket-options:\n\treuse-port: true",
    "peer-transport-security: yes", "name: m\xfc".encode("latin-1"), "name: m\x01", "log-level: loud", "log-format: JSON",
    "logger: capnslog", "initial-cluster-state: New", "auto-compaction-mode: ''", "auto-compaction-retention: 1d",
    "heartbeat-interval: 0", "election-timeout: 0400", "compact-hash-check-time: 0", "name: ''",
    "listen-client-urls: localhost:2379", "listen-client-urls: http://localhost:2379/",
    "listen-peer-urls: http://example.com:2380", "feature-gates: initialcorruptcheck=true",
    "feature-gates: InitialCorruptCheck=yes", "tls-min-version: tls1.2", "name: m1\ninitial-cluster: m2=http://localhost:2380",
    "initial-cluster: default=http://127.0.0.9:2380", "initial-cluster: ''", "enable-log-rotation: true", "log-outputs: [.]",
    "listen-client-urls: https://127.0.0.1:2379", "data-dir: c.yml", "listen-client-urls: http://192.0.2.1:2379",
    "auth-token: odd", "\t\n\t# comment\nname: m1", "name: m1 # M\xfcller".encode("latin-1"), CLEAN.encode("utf-16-le"),
    CLEAN.encode("utf-32"),
    "listen-peer-urls: https://127.0.0.1:2380\npeer-transport-security: {cert-file: none.pem, key-file: none.key}",
]

# docs/api-differences.md lists these: etcd refuses the file, and kvd reads it in the only possible way.
ONLY_KVD_STARTS = [
    ("name: 010", {"name": "010"}), ("auto-compaction-retention: 8", {"auto-compaction-retention": "8"}),
    ("snapshot-count: '17'", {"snapshot-count": "17"}), ("pre-vote: 'false'", {"pre-vote": "false"}),
    ("corrupt-check-time: 5m", {"corrupt-check-time": "5m"}), ("log-outputs: stderr", {"log-outputs": "stderr"}),
    ("listen-client-urls: [http://127.0.0.1:2379]", {"listen-client-urls": "http://127.0.0.1:2379"}),
    ("peer-transport-security:\nname: m1", {"name": "m1"}), ('{"data-dir": ".\\/data"}', {"data-dir": "./data"}),
]
# And these: kvd refuses what cannot work, or would protect nothing.
ONLY_ETCD_STARTS = ["max-request-bytes: 0", "proxy: on", f"client-transport-security:\n{TLS}{VERIFY}",
                    f"{SECURE}peer-transport-security:\n{TLS}{VERIFY}  allowed_cn: [m1]\nclient-transport-security:\n{TLS}"]
# These hours overflow in etcd, which panics just before or just after it opens its ports.
ETCD_CRASHES = ["auto-compaction-retention: '3000000'"]

SAME_NAME = """name data-dir wal-dir force-new-cluster initial-election-tick-advance max-wals max-snapshots
    initial-advertise-peer-urls listen-peer-urls advertise-client-urls listen-client-urls listen-metrics-urls initial-cluster
    initial-cluster-state initial-cluster-token max-request-bytes pre-vote auto-compaction-mode discovery-insecure-transport
    discovery-user max-learners""".split()
DURATIONS = {"corrupt-check-time-interval": "corrupt-check-time", "downgrade-check-interval": "downgrade-check-time",
             "discovery-dial-timeout": "discovery-dial-timeout"}
UNITS = {"ns": 1, "us": 10**3, "\u00b5s": 10**3, "ms": 10**6, "s": 10**9, "m": 60 * 10**9, "h": 3600 * 10**9}


def nanoseconds(text):
    return round(sum(float(number) * UNITS[unit] for number, unit in re.findall(r"([\d.]+)([^\d.]+)", text)))


def as_flag(value):
    return ",".join(value) if isinstance(value, list) else value if isinstance(value, str) else json.dumps(value)


def has_started(process):
    """None while it is not known."""
    if process.poll() is not None:
        return "no"
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open("http://127.0.0.1:2380/version", timeout=0.2):
            return "yes"
    except OSError:
        return None


def start(program, content, parent):
    """Whether the program starts with this file, and what it has logged."""
    with tempfile.TemporaryDirectory(dir=parent) as directory, tempfile.TemporaryFile("w+", errors="replace") as log:
        with open(os.path.join(directory, "c.yml"), "wb") as file:
            file.write(content)
        process = subprocess.Popen(program + ["--config-file=c.yml"], cwd=directory, stdout=log, stderr=log,
                                   env=clean_environment(), preexec_fn=die_with_parent)
        try:
            if "--check-config" in program:
                started = process.wait(60) == 0
                assert os.listdir(directory) == ["c.yml"], os.listdir(directory)
            else:
                started = wait_until("it starts or exits", lambda: has_started(process), 60, pause=0.02) == "yes"
            assert (process.poll() or 0) >= 0, f"{program} has got the signal {-process.returncode} with {content!r}"
        finally:
            process.kill()
            process.wait()
        log.seek(0)
        return started, log.read()


def settings_of_kvd(output):
    found = re.findall(r"^([a-z0-9-]+): (\".*\"|\S+) +# ", output, re.MULTILINE)
    return {name: json.loads(value) if value.startswith('"') else value for name, value in found}


def pairs_of_settings(log, kvd):
    """Yields the name, etcd's value and kvd's value of each setting that etcd logs."""
    lines = [json.loads(line) for line in log.splitlines() if line.startswith("{")]
    etcd = next(line for line in lines if line["msg"] == "starting an etcd server")
    yield from ((name, as_flag(etcd[name]), kvd[name]) for name in SAME_NAME)
    yield from ((name, nanoseconds(etcd[field]), nanoseconds(kvd[name])) for field, name in DURATIONS.items())
    yield from ((name, nanoseconds(etcd[name]), int(kvd[name]) * 10**6) for name in ("heartbeat-interval", "election-timeout"))
    # Without --cors, etcd serves every web page.
    yield from ((name, etcd[name], sorted((kvd[name] or "*").split(","))) for name in ("cors", "host-whitelist"))
    # etcd replaces a 0 after it has logged it.
    yield "snapshot-count", etcd["snapshot-count"] or 10000, int(kvd["snapshot-count"])
    yield "snapshot-catchup-entries", etcd["snapshot-catchup-entries"] or 5000, int(kvd["snapshot-catchup-entries"])
    yield "quota-backend-bytes", etcd["quota-backend-bytes"], int(kvd["quota-backend-bytes"]) or 2 << 30
    yield "feature-gates", etcd["feature-gates"], kvd["feature-gates"]
    retention = kvd["auto-compaction-retention"]
    unit = UNITS["h"] if kvd["auto-compaction-mode"] == "periodic" else 1
    yield "auto-compaction-retention", nanoseconds(etcd["auto-compaction-interval"]), (
        int(retention) * unit if retention.isdigit() else nanoseconds(retention))
    for line in lines:
        if line["msg"] in ("starting with peer TLS", "starting with client TLS") and kvd["peer-auto-tls"] == "false":
            prefix = "peer-" if "peer" in line["msg"] else ""
            tls = {name: value for name, value in re.findall(r"([a-z-]+) ?= ?([^,]*)", line["tls-info"])}
            yield from ((prefix + name, tls[field], kvd[prefix + name]) for field, name in (
                ("cert", "cert-file"), ("key", "key-file"), ("trusted-ca", "trusted-ca-file"),
                ("client-cert-auth", "client-cert-auth")))
            yield prefix + "crl-file", tls["crl-file"], kvd["peer-crl-file" if prefix else "client-crl-file"]


def differences(programs, content, by_etcd, by_kvd, expected, directory):
    etcd, kvd = programs
    etcd_starts, log = (None, "") if by_etcd is None else start([etcd], content, directory)
    passes, output = start([kvd, "--check-config"], content, directory)
    kvd_starts, kvd_log = start([kvd], content, directory)
    if (etcd_starts, kvd_starts, passes) != (by_etcd, by_kvd, by_kvd):
        yield f"etcd starts: {etcd_starts}, kvd: {kvd_starts}, the check passes: {passes}"
        yield from (text[-300:] for text in (log, kvd_log, output))
        return
    settings = settings_of_kvd(output)
    pairs = [(name, value, settings[name]) for name, value in expected.items()]
    if by_etcd and by_kvd and settings["log-level"] != "warn":
        pairs += pairs_of_settings(log, settings)
    yield from (f"{name} is {found!r}, not {wanted!r}" for name, wanted, found in pairs if wanted != found)


def make_certificates(directory):
    Authority(directory).issue("m1")
    subprocess.run(["sh", "-ec", r"""
        printf '[ca]\ndefault_ca = d\n[d]\ndatabase = index\ndefault_md = sha256\ndefault_crl_days = 1\n' > ca.cnf; : > index
        openssl ca -config ca.cnf -gencrl -cert ca.pem -keyfile ca.key -out ca.crl"""],
                   cwd=directory, check=True, capture_output=True)


def main():
    args = testing.arguments(__doc__, form=("short", "long"))
    testing.need_program("openssl")
    testing.enter_own_network()
    programs = releases.program("3.7", "etcd", build=False), os.path.abspath(args.implementation.binary)
    cases = ([(text, True, True, {}) for text in STARTS] + [(text, False, False, {}) for text in REFUSED] +
             [(text, False, True, expected) for text, expected in ONLY_KVD_STARTS] +
             [(text, True, False, {}) for text in ONLY_ETCD_STARTS] + [(text, None, False, {}) for text in ETCD_CRASHES])
    cases = cases[::10 if args.form == "short" else 1]
    failures = 0
    with tempfile.TemporaryDirectory() as directory:
        make_certificates(directory)
        for text, *outcome in cases:
            found = list(differences(programs, text.encode() if isinstance(text, str) else text, *outcome, directory))
            if found:
                print(repr(text), *found, sep="\n    ", flush=True)
                failures += 1
    testing.step(f"{len(cases)} files, {failures} with another outcome")
    assert failures == 0


if __name__ == "__main__":
    main()
