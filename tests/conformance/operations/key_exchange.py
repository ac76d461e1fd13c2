"""With OpenSSL 3.5 or newer, members prefer the hybrid key exchange with ML-KEM, as etcd does. Needs micromamba."""
import os
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import conda, key_share, testing
from lib.certificates import Authority, TlsCluster, both_sides

HYBRID = "X25519MLKEM768"


def main():
    args = testing.arguments(__doc__)
    tools = conda.install(args.work_dir, "openssl=3.5")
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory)
        for name in ("member", "client"):
            authority.issue(name)

        def agreed(port, *flags):
            done = subprocess.run([f"{tools}/openssl", "s_client", "-brief", "-connect", f"127.0.0.1:{port}", *flags,
                                   "-cert", authority.path("member.pem"), "-key", authority.path("member.key")],
                                  stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)
            found = re.search(r"(?:Negotiated TLS1.3 group|Temp Key): (?:ECDH, )?(\w+)", done.stderr)
            assert found, done.stderr
            return found[1]

        cluster = TlsCluster([args.implementation] * 4, both_sides(authority), authority)
        # Members connect also if one has only TLS 1.2, and another the system's OpenSSL.
        cluster.members[1].extra_args = ["--tls-max-version=TLS1.2"]
        for member in cluster.members[:3]:
            preload = f"LD_PRELOAD={tools}/../lib/libssl.so.3 {tools}/../lib/libcrypto.so.3"
            member.command = lambda plain=member.command, preload=preload: ["env", preload, *plain()]
        with cluster:
            new = cluster.members[0]
            for port in (new.client_port, new.peer_port):
                assert agreed(port) == agreed(port, "-groups", HYBRID) == HYBRID
                assert agreed(port, "-groups", f"*X25519:{HYBRID}") == HYBRID, "a client without that key share is asked for it"
                assert agreed(port, "-groups", "SecP384r1MLKEM1024") == "SecP384r1MLKEM1024"
                assert agreed(port, "-groups", "X25519") == agreed(port, "-tls1_2") == "X25519"
                key_share.check_hybrid("127.0.0.1", port)
            cluster.kvctl("put", "k", "v", endpoint=new)
            cluster.wait_equal()
    testing.step("ML-KEM is preferred on both ports, and older clients and members still connect")


if __name__ == "__main__":
    main()
