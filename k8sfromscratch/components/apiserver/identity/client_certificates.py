"""Finds the user of a TLS client certificate. The common name is the user name, the organizations are the groups.

The TLS layer has already verified the certificate with all CAs that the server trusts. These include the CAs of
--requestheader-client-ca-file, which sign certificates of the front proxy. This module checks which CA signed the
certificate. It checks the expiry on every request, because a connection can last longer than its certificate.
"""

import hashlib
from collections.abc import Sequence
from datetime import datetime

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.x509.oid import NameOID

from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.identity.certificate_metrics import CertificateExpirations
from k8sfromscratch.core.identity.access import UserInfo

CERTIFICATES_BYTES_MAX = 16 * 1024**2
"""Enough for the certificates of 5,000 nodes while they renew them."""


@record
class VerifiedCertificate:
    """A client certificate and what its CA permits.

    `user` is None if only the front proxy's CA signed the certificate. `expires` is a Unix time.
    """

    common_name: str
    user: UserInfo | None
    is_front_proxy: bool
    expires: float
    not_before: datetime
    fingerprint: str


class ClientCertificates:
    """Cache of verified certificates.

    `client_cas` and `proxy_cas` are the certificates of --client-ca-file and --requestheader-client-ca-file.
    """

    def __init__(self, client_cas: Sequence[x509.Certificate] = (), proxy_cas: Sequence[x509.Certificate] = ()) -> None:
        self.client_cas, self.proxy_cas = tuple(client_cas), tuple(proxy_cas)
        self.expirations = CertificateExpirations()
        self._known = BoundedCache[bytes, VerifiedCertificate](CERTIFICATES_BYTES_MAX)

    def verify(self, der: bytes, now: datetime) -> VerifiedCertificate | None:
        """Returns what a DER certificate proves, or None if it has expired."""
        known = self.find(der)
        left_s = known.expires - now.timestamp()
        self.expirations.observe(left_s)
        return known if left_s >= 0 else None

    def find(self, der: bytes) -> VerifiedCertificate:
        """Returns what a DER certificate proves, even if it has expired. The metric of expirations does not count this."""
        known = self._known.get(der)
        if known is None:
            known = self._read(der)
            self._known.put(der, known)
        return known

    def _read(self, der: bytes) -> VerifiedCertificate:
        certificate = x509.load_der_x509_certificate(der)
        names = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
        common_name = str(names[-1].value) if names else ""
        is_front_proxy = _is_signed_by(certificate, self.proxy_cas)
        groups = tuple(
            str(part.value) for part in certificate.subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME)
        )
        fingerprint = hashlib.sha256(der).hexdigest()
        user = None
        # With --requestheader-client-ca-file, TLS also accepts certificates of the proxy's CAs and their intermediates.
        # Only certificates that a client CA has signed directly identify users then.
        if common_name and (not self.proxy_cas or _is_signed_by(certificate, self.client_cas)):
            user = UserInfo(
                common_name,
                (*groups, "system:authenticated"),
                extra={"authentication.kubernetes.io/credential-id": (f"X509SHA256={fingerprint}",)},
            )
        expires = certificate.not_valid_after_utc.timestamp()
        return VerifiedCertificate(
            common_name, user, is_front_proxy, expires, certificate.not_valid_before_utc, fingerprint
        )


def _is_signed_by(certificate: x509.Certificate, authorities: Sequence[x509.Certificate]) -> bool:
    for authority in authorities:
        try:
            certificate.verify_directly_issued_by(authority)
        except (ValueError, TypeError, InvalidSignature):
            continue
        return True
    return False
