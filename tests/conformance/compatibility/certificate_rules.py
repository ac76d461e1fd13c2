"""kvd and etcd 3.7 accept and refuse the same certificates: those that clients present on the client, peer and metrics ports,
and those that peers present to outgoing connections. `short` has TLS 1.3, and cipher suites. `long` has TLS 1.2, and other files
and flags, each with a start of its own. A pair of outcomes is a deliberate exception, which docs/api-differences.md lists."""
import concurrent.futures
import contextlib
import http.client
import itertools
import os
import socket
import ssl
import subprocess
import sys
import warnings

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import pki, releases, testing
from lib.bootstrap import Scratch
from lib.certificate_setups import all_setups, ca, leaf
from lib.cluster import Cluster, Member, free_port, wait_until

V11, V12, V13 = ssl.TLSVersion.TLSv1_1, ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
NO_START = "does not start"
warnings.simplefilter("ignore", DeprecationWarning)  # of TLS 1.1


class Files:
    def __init__(self, directory):
        self.directory, self.numbers = directory, itertools.count()

    def write(self, content):
        path = os.path.join(self.directory, f"{next(self.numbers)}.pem")
        with open(path, "wb") as file:
            file.write(content)
        return path

    def context(self, presented=(), version=None, ciphers="ALL", protocol=ssl.PROTOCOL_TLS_CLIENT):
        """It presents anything, and verifies nothing."""
        context = ssl.SSLContext(protocol)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        context.set_ciphers(ciphers + ":@SECLEVEL=0")
        if version:
            context.minimum_version = context.maximum_version = version
        if presented:
            context.load_cert_chain(self.write(pki.bundle(presented) + presented[0].key_pem()))
        return context


class Server(Member):
    """A member with TLS on three ports, and one without TLS for its health."""

    def __init__(self, cluster, flags, name="m0", implementation=None):
        super().__init__(cluster, name, implementation)
        self.ports = {"client": free_port(), "peer": self.peer_port, "metrics": free_port()}
        self.extra_args = ["--listen-client-urls", f"{self.client_url},https://127.0.0.1:{self.ports['client']}",
                           "--listen-metrics-urls", f"https://127.0.0.1:{self.ports['metrics']}", *flags]

    @property
    def peer_url(self):
        return f"https://127.0.0.1:{self.peer_port}"

    def serves(self, port, context):
        connection = http.client.HTTPSConnection("127.0.0.1", self.ports[port], context=context, timeout=60)
        try:
            connection.request("GET", "/metrics/none" if port == "metrics" else "/version")
            return connection.getresponse().status in (200, 404)
        except (ssl.SSLError, ConnectionError):
            return False
        finally:
            connection.close()

    def started(self):
        def listens(port):
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0

        def settled():
            with contextlib.suppress(AssertionError):
                return self.healthy() and all(map(listens, self.ports.values()))
            return True

        wait_until("the member serves or exits", settled, 60)
        return self.alive()


@contextlib.contextmanager
def server(implementation, flags, peers=None):
    cluster = Cluster(implementation, 0, [] if peers else ["--heartbeat-interval=10", "--election-timeout=100"])
    member = Server(cluster, flags)
    cluster.found([member])
    if peers:
        member.extra_args += ["--initial-cluster", ",".join([f"m0={member.peer_url}", *peers])]
    try:
        member.start()
        yield member
    finally:
        cluster.close()


def on_both_sides(files, **contents):
    """cert_file=b"…" gives --cert-file and --peer-cert-file. None leaves a flag out."""
    flags = []
    for flag, content in contents.items():
        if content is not None:
            path, flag = files.write(content), flag.replace("_", "-")
            flags += [f"--{'client-' if flag == 'crl-file' else ''}{flag}", path, f"--peer-{flag}", path]
    return flags


def trusting(files, setups):
    root = ca()
    own = leaf(root)
    trusted = pki.bundle([root, *(one for setup in setups for one in setup.trusted)])
    return on_both_sides(files, cert_file=own.pem, key_file=own.key_pem(), trusted_ca_file=trusted)


def report(what, wrong):
    assert not wrong, "\n".join([f"{what}:", *wrong])
    testing.step(what)


def incoming(implementations, files, setups, version):
    setups = [setup for setup in setups if setup.as_client is not None]
    flags = [*trusting(files, setups), "--peer-skip-client-san-verification"]
    contexts = [files.context(setup.presented, version) for setup in setups]
    wrong = []
    for implementation in implementations:
        with server(implementation, flags) as member:
            assert member.started(), member.log_tail()
            wrong += [f"{implementation.name}, {port} port: {setup.title}"
                      for setup, context in zip(setups, contexts, strict=True)
                      for port in member.ports if member.serves(port, context) != setup.as_client]
    report(f"{len(setups)} certificates of clients on three ports", wrong)


def is_called(listener, context):
    """True if the member sends a request after the handshake, False for an alert or no common algorithm. Otherwise the error."""
    with listener:
        for _ in range(20):
            try:
                with listener.accept()[0] as plain:
                    plain.settimeout(60)
                    with context.wrap_socket(plain, server_side=True) as secure:
                        if secure.recv(4):
                            return True
                problem = "no request"
            except TimeoutError:
                return "no connection"
            except OSError as error:
                if any(word in str(error) for word in ("ALERT", "NO_SHARED_CIPHER", "NO_SUITABLE_SIGNATURE")):
                    return False
                problem = str(error)
    return problem


def calls(implementation, flags, hosts_and_contexts):
    """Starts a member whose peers are these servers, and returns for each whether it is accepted."""
    listeners, peers = [], []
    for host, _ in hosts_and_contexts:
        address, family = ("::1", socket.AF_INET6) if host == "[::1]" else ("127.0.0.1", socket.AF_INET)
        listeners.append(socket.create_server((address, free_port()), family=family))
        listeners[-1].settimeout(60)
        peers.append(f"p{len(peers)}=https://{host}:{listeners[-1].getsockname()[1]}")
    with concurrent.futures.ThreadPoolExecutor(len(peers)) as pool, server(implementation, flags, peers):
        return list(pool.map(is_called, listeners, [context for _, context in hosts_and_contexts]))


def outgoing(implementations, files, setups, version):
    hosts = {setup.host for setup in setups} - {"127.0.0.1", "[::1]"}
    subprocess.run(["mount", "--bind", files.write(f"127.0.0.1 {' '.join(hosts)}\n".encode()), "/etc/hosts"], check=True)
    if version == V12:  # Python cannot present these; mixed_cluster has such a certificate
        setups = [setup for setup in setups if setup.title not in ("ECDSA for encipherment only", "leaf that is a CA")]
    flags = trusting(files, setups)
    servers = [(setup.host, files.context(setup.presented, version, protocol=ssl.PROTOCOL_TLS_SERVER)) for setup in setups]
    wrong = []
    for implementation in implementations:
        outcomes = calls(implementation, flags, servers)
        wrong += [f"{implementation.name}: {setup.title}: {found}"
                  for setup, found in zip(setups, outcomes, strict=True) if found != setup.as_server]
    report(f"{len(setups)} certificates of servers", wrong)


class Starts:
    """Compares members that start with other files or flags."""

    def __init__(self, implementations, files):
        self.implementations, self.files = implementations, files
        self.root = ca()
        self.own, self.client = leaf(self.root), leaf(self.root, subject="client")
        self.count, self.wrong = 0, []

    def flags(self, **contents):
        usual = {"cert_file": self.own.pem, "key_file": self.own.key_pem(), "trusted_ca_file": self.root.pem}
        return on_both_sides(self.files, **{**usual, **contents})

    def probe(self, expected, presented=None, port="client", **options):
        """`expected` is for both, or a pair: (etcd, kvd)."""
        return expected, port, self.files.context([self.client] if presented is None else presented, **options)

    def check(self, title, outcome, *flags, log="", only_kvd=False, **contents):
        """`outcome` is a list of probes, or what the usual client gets. `log` must be in the log of kvd."""
        probes = outcome if isinstance(outcome, list) else [self.probe(outcome)]
        flags = [*self.flags(**contents), *flags]
        self.count += 1
        for side, implementation in enumerate(self.implementations):
            if only_kvd and implementation.name != "kvd":
                continue
            with server(implementation, flags) as member:
                started = member.started()
                for number, (expected, port, context) in enumerate(probes):
                    found = member.serves(port, context) if started else NO_START
                    if found != (expected[side] if isinstance(expected, tuple) else expected):
                        self.wrong.append(f"{implementation.name}: {title}, probe {number}: {found}\n{member.log_tail(2)}")
                if implementation.name == "kvd":
                    wait_until(f"{title}: the log has '{log}'", lambda: log in member.log(), 20)


def own_pairs(starts):
    root, own, check, probe = starts.root, starts.own, starts.check, starts.probe
    for title, one in (("RSA of 1,024 bits", leaf(root, key="rsa1024")), ("Ed25519", leaf(root, key="ed25519")),
                       ("P-521", leaf(root, key="p521")), ("SHA-1", leaf(root, digest="sha1")),
                       ("expired", leaf(root, valid=(-9, -1)))):
        check(f"own certificate: {title}", [probe(True, version=V12), probe(True, version=V13)],
              cert_file=one.pem, key_file=one.key_pem(traditional=title != "Ed25519"))
    for expected, log, one in ((NO_START, "negative serial", leaf(root, serial=-1)), (NO_START, "ED448", leaf(root, key="ed448")),
                               (NO_START, "elliptic curve", leaf(root, key="secp256k1")),
                               ((False, NO_START), "768 bits", leaf(root, key="rsa768"))):
        check(f"own certificate: {log}", expected, log=log, cert_file=one.pem, key_file=one.key_pem())
    both = own.key_pem() + b"Bag Attributes\n    localKeyID: 01\n" + own.pem + root.pem
    check("key and chain in one file", True, cert_file=both, key_file=both)
    check("parameters before the key", True,
          key_file=pki.pem("EC PARAMETERS", pki.oid("1.2.840.10045.3.1.7")) + own.key_pem(traditional=True))
    check("key with the wrong label", True, key_file=own.key_pem().replace(b"PRIVATE", b"RSA PRIVATE"))
    check("cut-off chain", True, log="END line is missing", cert_file=own.pem + root.pem[:200])
    check("CA before the certificate", NO_START, log="must be the first", cert_file=root.pem + own.pem)
    check("swapped", NO_START, log="swapped", cert_file=own.key_pem(), key_file=own.pem)
    check("another key", NO_START, log="does not match", key_file=root.key_pem())
    check("DER", NO_START, log="DER", cert_file=own.der)
    for traditional in (False, True):
        check("encrypted key", NO_START, log="encrypted", key_file=own.key_pem(traditional, b"secret"))


def saved_forms(starts):
    root, other = starts.root.pem, ca().pem

    def trusted_for(usage):
        return pki.pem("TRUSTED CERTIFICATE", starts.root.der + pki.der(pki.SEQUENCE, pki.der(pki.SEQUENCE, pki.oid(usage))))

    for title, expected, change in (
            ("CRLF", True, lambda text: text.replace(b"\n", b"\r\n")), ("no final line end", True, bytes.rstrip),
            ("trailing blanks", True, lambda text: text.replace(b"\n", b" \t\n")),
            ("empty lines", True, lambda text: text.replace(b"\n", b"\n\n")),
            ("byte order mark", (NO_START, True), lambda text: b"\xef\xbb\xbf" + text)):
        starts.check(title, expected, cert_file=change(starts.own.pem), key_file=change(starts.own.key_pem()),
                     trusted_ca_file=change(root))
    for title, expected, log, content in (
            ("comments and doubles", True, "", b"# one\n" + root + b"subject=CN = two\n" + root + other),
            ("a cut-off CA", True, "line 1 cannot be used", other[:200] + b"\n" + root),
            ("a CA that is not base64", True, "not base64", other.replace(b"MII", b"M!I") + root),
            ("a CA without its first line", True, "BEGIN line is missing", root + other.partition(b"\n")[2]),
            ("a CA in a comment", False, "", other + b"#" + root),
            ("joined, each with a byte order mark", (False, True), "", b"\xef\xbb\xbf".join((b"", other, root))),
            ("joined without a line end", (False, True), "", other.rstrip() + root),
            ("joined without a line end, the first one", (False, True), "", root.rstrip() + b"\xef\xbb\xbf" + other),
            ("joined to a comment", (False, True), "", root.rstrip() + b"# two\n" + other),
            ("no line end at all", (False, NO_START), "line of its own", other + root.replace(b"\n", b" ")),
            ("an indented CA", (False, NO_START), "indentation", other + b"  " + root.replace(b"\n", b"\n  ")),
            ("a CA in UTF-16", (False, NO_START), "save UTF-16 as UTF-8", other + root.decode().encode("utf-16-le")),
            ("a key among the CAs", (NO_START, True), "", root + starts.root.key_pem()),
            ("a malformed CA", (NO_START, True), "negative serial", ca(serial=-1).pem + root),
            ("OpenSSL's form, for clients", (NO_START, True), "", trusted_for(pki.CLIENT)),
            ("OpenSSL's form, for servers", (NO_START, False), "", trusted_for(pki.SERVER)),
            ("no CA", (False, NO_START), "DER", starts.root.der)):
        starts.check(f"trusted file: {title}", expected, log=log, trusted_ca_file=content)


def admission(starts):
    root, check, probe = starts.root, starts.check, starts.probe
    lost, middle = leaf(root), ca(root)
    crl = root.revoke(lost, middle, root)
    check("revocation", [probe(expected, presented, port) for port in ("client", "peer", "metrics") for expected, presented in (
        (True, None), (False, [lost]), (False, [leaf(middle), middle]), ((False, True), [leaf(root), root]))], crl_file=crl)
    for title, other in (("another CA", ca()), ("a CA of the same name", ca(subject=root.name))):
        check(f"the serial number in the list of {title}",
              [probe((False, True), [lost]), probe(False, [leaf(other, serial=lost.serial)])],
              trusted_ca_file=pki.bundle([root, other]), crl_file=other.revoke(lost))
    check("a list that spells the name of its CA differently, as those of cfssl can", [probe(True), probe(False, [lost])],
          crl_file=ca(subject="another spelling", key=root.key).revoke(lost))
    check("a list with a wrong signature", [probe(False, [lost])], crl_file=crl[:-1] + bytes([crl[-1] ^ 1]))
    check("revocation list in PEM", [probe((False, True)), probe(False, [lost])], crl_file=pki.pem("X509 CRL", crl))
    check("damaged revocation list", (False, NO_START), log="no revocation list", crl_file=crl[:-9])
    check("second revocation list without its first line", (False, NO_START), log="BEGIN line is missing",
          crl_file=pki.pem("X509 CRL", root.revoke()) + pki.pem("X509 CRL", crl).partition(b"\n")[2])
    check("allowed common names", [probe(expected, [leaf(root, subject=name)], "peer") for expected, name in (
        (True, "a"), (True, "b.test"), (False, "A"), (False, "ab"))], "--peer-cert-allowed-cn=a,b.test")
    check("allowed host names", [probe(expected, [leaf(root, subject="a.etcd", hosts=[host])], port)
                                 for port in ("client", "peer") for expected, host in (
        (True, "DNS:*.etcd"), (True, "DNS:A.etcd"), (True, "IP:10.0.0.1"), (False, "DNS:b.etcd"))],
          "--client-cert-allowed-hostname=a.etcd,10.0.0.1", "--peer-cert-allowed-hostname=a.etcd,10.0.0.1")
    elsewhere = [pki.Certificate("far", root, [pki.names("IP:10.0.0.1")])]
    mapped = [pki.Certificate("near", root, [pki.names("IP:::ffff:127.0.0.1")])]
    check("the address of a client", [probe(True, elsewhere), probe(False, elsewhere, "peer"), probe(True, mapped, "peer"),
                                      probe((False, True), elsewhere, "metrics"),
                                      probe(True, [pki.Certificate("nameless", root)], "peer"), probe(False, [])])
    check("no trusted file", [probe(True, []), probe(True, [leaf(ca())])], trusted_ca_file=None)
    check("the CAs of the system", [probe(False, []), probe(False)], "--client-cert-auth", trusted_ca_file=None)
    own = {"cert_file": None, "key_file": None}
    check("own certificates", [probe(True, [], "peer"), probe((True, False), [])], "--auto-tls", "--peer-auto-tls",
          "--client-cert-auth", trusted_ca_file=None, **own)
    check("own certificates that peers must verify", [probe((True, NO_START), [], "peer")], "--auto-tls", "--peer-auto-tls",
          "--peer-client-cert-auth", log="cannot verify the certificates", trusted_ca_file=None, **own)
    check("own certificates and a CA", [probe((True, False), [], port) for port in ("client", "peer")], "--auto-tls",
          "--peer-auto-tls", log="peers need a certificate", **own)


def withdrawn_trust(starts):
    """Limits on a certificate of the trusted file hold whether or not the peer presents it."""
    root, check, probe = starts.root, starts.check, starts.probe
    revoked, kept = ca(root), ca(root)
    namesake = leaf(kept, serial=kept.serial)
    check("a revoked CA in the trusted file",
          [probe((True, False), [leaf(revoked)], port) for port in ("client", "peer")] + [probe(True, [leaf(kept)])],
          log="is revoked", trusted_ca_file=pki.bundle([root, revoked, kept]), crl_file=root.revoke(revoked))
    check("a revoked certificate with the serial number of its CA", [probe(False, [namesake]), probe(True, [leaf(kept)])],
          trusted_ca_file=pki.bundle([root, kept]), crl_file=kept.revoke(namesake))
    pinned = leaf(None)
    not_for_clients = pki.der(pki.SEQUENCE, pki.der(0xa0, pki.oid(pki.CLIENT)))
    rejected = b"".join(pki.pem("TRUSTED CERTIFICATE", one.der + not_for_clients) for one in (revoked, pinned))
    check("rejected in OpenSSL's form", [probe(False, [leaf(revoked), revoked]), probe(False, [pinned]), probe(True)],
          only_kvd=True, trusted_ca_file=root.pem + rejected)


def nothing_written(starts):
    """An unusable trusted file stops the start before the member has made its own certificates."""
    for flags in (["--auto-tls", "--peer-auto-tls", flag, starts.files.write(b"none")]
                  for flag in ("--trusted-ca-file", "--peer-trusted-ca-file")):
        with server(starts.implementations[1], flags) as member:
            assert not member.started() and "no certificates in PEM form" in member.log(), member.log_tail()
            assert "created a self-signed certificate" not in member.log(), member.log_tail()
        starts.count += 1


def peers_admission(starts):
    root = starts.root
    lost = leaf(root)
    servers = [("127.0.0.1", starts.files.context([one], protocol=ssl.PROTOCOL_TLS_SERVER))
               for one in (leaf(root), leaf(root, subject="other"), lost)]
    flags = [*starts.flags(crl_file=root.revoke(lost)), "--peer-cert-allowed-cn=leaf"]
    for implementation, expected in zip(starts.implementations, ([True, False, True], [True, False, False]), strict=True):
        if (found := calls(implementation, flags, servers)) != expected:
            starts.wrong.append(f"{implementation.name}: allowed names and revocation for outgoing connections: {found}")
    starts.count += 1


def mixed_cluster(starts):
    """Members of etcd and kvd, in TLS 1.2, with a certificate that OpenSSL by itself neither presents nor accepts."""
    own = leaf(starts.root, pki.key_usage(pki.ENCIPHERMENT))
    cluster = Cluster(starts.implementations[0], 0)
    flags = [*starts.flags(cert_file=own.pem, key_file=own.key_pem()), "--tls-max-version=TLS1.2"]
    cluster.found([Server(cluster, flags, f"m{number}", one) for number, one in enumerate(starts.implementations)])
    with cluster:
        for member in cluster.members:
            assert "rejected connection on peer endpoint" not in member.log(), member.log()
    starts.count += 1


def ciphers(starts):
    check, own = starts.check, leaf(starts.root, key="rsa2048")
    with_rsa = {"cert_file": own.pem, "key_file": own.key_pem()}
    gcm, broken = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_RSA_WITH_3DES_EDE_CBC_SHA"

    def offers(*accepted):
        suites = ("ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-RSA-CHACHA20-POLY1305", "ECDHE-RSA-AES256-SHA", "ECDHE-RSA-AES128-SHA256",
                  "AES128-GCM-SHA256", "ECDHE-RSA-AES256-SHA384")
        return [*(starts.probe(bool(expected), version=V12, ciphers=suite)
                  for expected, suite in zip(accepted, suites, strict=True)),
                starts.probe(True, version=V13), starts.probe(False, version=V11)]

    check("default suites", offers(1, 1, 1, 0, 0, 0), **with_rsa)
    check("named suites", offers(1, 0, 0, 1, 1, 0),
          f"--cipher-suites={gcm},TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256,TLS_RSA_WITH_AES_128_GCM_SHA256", **with_rsa)
    check("a broken suite", offers(1, 0, 0, 0, 0, 0), f"--cipher-suites={broken},{gcm}", log="broken cipher suite", **with_rsa)
    # etcd listens for an instant and then exits, because HTTP/2 lacks its suite.
    check("only a broken suite", offers(0, 0, 0, 0, 0, 0), f"--cipher-suites={broken}", log="only TLS 1.3",
          only_kvd=True, **with_rsa)
    check("only a broken suite, and TLS 1.2", True, f"--cipher-suites={broken}", "--tls-max-version=TLS1.2",
          log="using the default suites", only_kvd=True, **with_rsa)


def versions(starts):
    check = starts.check
    check("an unknown suite", NO_START, "--cipher-suites=TLS_ROT13")
    for flag, accepted in (("--tls-min-version=TLS1.3", V13), ("--tls-max-version=TLS1.2", V12)):
        check(flag, [starts.probe(version == accepted, port=port, version=version)
                     for version in (V12, V13) for port in ("client", "peer", "metrics")], flag)


def main():
    args = testing.arguments(__doc__, form=("short", "long"))
    testing.enter_own_network()
    implementations = (releases.released_etcd("3.7"), args.implementation)
    with Scratch() as directory:
        files = Files(directory)
        short = args.form == "short"
        setups = all_setups()
        incoming(implementations, files, setups, V13 if short else V12)
        outgoing(implementations, files, setups, V13 if short else V12)
        starts = Starts(implementations, files)
        more = (own_pairs, saved_forms, admission, withdrawn_trust, nothing_written, peers_admission, mixed_cluster, versions)
        for group in (ciphers,) if short else more:
            group(starts)
        report(f"{starts.count} setups of files and flags", starts.wrong)


if __name__ == "__main__":
    main()
