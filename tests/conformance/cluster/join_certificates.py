"""Which certificates may join a cluster with --initial-cluster-state=auto, if one CA serves clients and peers."""
import os
import sys
import tempfile

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.certificates import Authority, TlsCluster, TlsMember, both_sides, run
from lib.deployment import script


def start_replica(cluster, certificate):
    """Starts a read replica that connects with this certificate."""
    replica = TlsMember(cluster, certificate)
    path = cluster.authority.path(certificate)
    replica.extra_args = ["--read-replica", f"--peer-client-cert-file={path}.pem", f"--peer-client-key-file={path}.key"]
    cluster.members.append(replica)
    replica.start()
    return replica


def main():
    args = testing.arguments(__doc__)
    with tempfile.TemporaryDirectory() as directory:
        authority = Authority(directory)
        script("certificates/make-certificates.sh", directory, "member", "member", "127.0.0.1")
        script("certificates/make-certificates.sh", directory, "client", "client")
        authority.issue("no-host", hosts=None)

        def founded(*flags):
            return TlsCluster([args.implementation], [*both_sides(authority), "--initial-cluster-state=auto", *flags], authority)

        def get(url, certificate):
            path = authority.path(certificate)
            return run(["curl", "-f", "--cacert", authority.ca, "--cert", f"{path}.pem", "--key", f"{path}.key", url])

        with founded() as cluster:
            for certificate in ("client", "no-host"):
                replica = start_replica(cluster, certificate)
                assert replica.ended(60) == 1 and "its certificate is that of a client" in replica.log_tail(1), replica.log_tail()
            assert list(cluster.member_ids()) == ["m0"]
            start_replica(cluster, "member").wait_healthy()
        testing.step("the certificate of an application is refused, and that of a member joins")

        own = authority.path("client")
        for flags in (["--peer-cert-allowed-cn=member,client"],
                      [f"--peer-client-cert-file={own}.pem", f"--peer-client-key-file={own}.key"]):
            with founded(*flags) as cluster:
                start_replica(cluster, "client").wait_healthy()
        testing.step("members may connect with client certificates if the settings say so")

        with founded("--peer-cert-allowed-hostname=localhost") as cluster:
            url = cluster.members[0].peer_url + "/members"
            assert get(url, "member").returncode == 0 and get(url, "client").returncode != 0
        testing.step("the flag of docs/tls.md closes the whole peer port to applications")


if __name__ == "__main__":
    main()
