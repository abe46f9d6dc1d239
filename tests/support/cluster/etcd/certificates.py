"""Helpers that several tests share. Subject: etcd, certificates."""

from datetime import UTC, datetime
from pathlib import Path

from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles


class Issuer:
    """A certificate authority that always writes its certificates to the same files."""

    def __init__(self, folder: Path) -> None:
        key = pki.make_key()
        self._authority = pki.Authority(
            pki.issue(pki.Spec("ca", usages=(), ca=True), key, None, datetime.now(UTC)), key
        )
        self.ca, self.files = str(folder / "ca.crt"), TlsFiles(str(folder / "member.crt"), str(folder / "member.key"))
        pki.write(folder / "ca.crt", pki.certificate_pem(self._authority.certificate), 0o644)

    def renew(self) -> int:
        """Issues a new certificate and returns its serial number."""
        key = pki.make_key()
        spec = pki.Spec("member", dns_names=("localhost",), ip_addresses=("127.0.0.1",), usages=("server", "client"))
        certificate = pki.issue(spec, key, self._authority, datetime.now(UTC))
        pki.write(Path(self.files.cert_file), pki.certificate_pem(certificate), 0o644)
        pki.write(Path(self.files.key_file), pki.key_pem(key), 0o600)
        return certificate.serial_number
