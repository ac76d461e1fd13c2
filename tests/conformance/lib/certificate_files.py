"""A cluster in which each member and each client has certificate files of its own, which a test replaces while it runs."""
import pathlib
import ssl

from lib import pki
from lib.certificate_setups import ca, leaf
from lib.certificates import TlsCluster


def replace(path, content):
    following = path.with_suffix(".next")
    following.write_bytes(content)
    following.replace(path)


class Files:
    """A certificate, its key, a trusted file and a revocation list."""

    def __init__(self, directory, name, issuer):
        self.name = name
        self.cert, self.key, self.ca, self.crl = (
            pathlib.Path(directory, f"{name}.{kind}") for kind in ("pem", "key", "ca", "crl"))
        self.issue(issuer)
        self.trust(issuer)
        self.revoke(issuer)

    def use(self, certificate):
        self.certificate = certificate
        replace(self.key, certificate.key_pem())
        replace(self.cert, certificate.pem)

    def issue(self, issuer, *extensions, **options):
        self.use(leaf(issuer, *extensions, **{"subject": self.name, **options}))

    def trust(self, *cas):
        replace(self.ca, pki.bundle(cas))

    def revoke(self, issuer, *certificates):
        replace(self.crl, issuer.revoke(*certificates))

    def context(self):
        context = ssl.create_default_context(cafile=self.ca)
        context.load_cert_chain(self.cert, self.key)
        return context

    def tool_flags(self):
        return [f"--cacert={self.ca}", f"--cert={self.cert}", f"--key={self.key}"]

    def member_flags(self, peer=""):
        return [f"--{peer}cert-file={self.cert}", f"--{peer}key-file={self.key}", f"--{peer}trusted-ca-file={self.ca}",
                f"--{peer}client-cert-auth", f"--{peer or 'client-'}crl-file={self.crl}"]


class FilesCluster(TlsCluster):
    """Each member has `for_clients` and `for_peers`. The tools of the cluster use `admin`, whose name is root."""

    def __init__(self, implementations, args=()):
        super().__init__(implementations, args)
        self.root = ca(subject="root CA")
        for member in self.members:
            member.for_clients = self.files(f"{member.name}-clients")
            member.for_peers = self.files(member.name)
            member.extra_args = [*member.for_clients.member_flags(), *member.for_peers.member_flags("peer-")]
        self.admin = self.files("root")
        self.context = self.admin.context()
        self.tool_flags = self.admin.tool_flags()

    def files(self, name, issuer=None):
        files = Files(self.directory, name, issuer or self.root)
        files.trust(self.root)
        return files
