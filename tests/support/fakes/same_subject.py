"""Creates a CA and a server's certificate with the same subject and no key identifiers, as Knative's library does."""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ed25519

from k8sfromscratch.component_base.tls import pki

SUBJECT = x509.Name.from_rfc4514_string("CN=webhook.default.svc,O=example")
AUTHORITY = x509.BasicConstraints(ca=True, path_length=None)


@dataclass(frozen=True)
class Pair:
    certificate: x509.Certificate
    key: Any


def issue(
    issuer: Pair | None,
    *extensions: x509.ExtensionType,
    key: Any = None,
    days: tuple[int, int] = (-1, 1),
    subject: x509.Name = SUBJECT,
) -> Pair:
    """Without `issuer`, the certificate is self-signed. `days` are the start and end of its validity, from now."""
    key = key or pki.make_key()
    signer = issuer.key if issuer else key
    start, end = (datetime.now(UTC) + timedelta(days=count) for count in days)
    builder = x509.CertificateBuilder(SUBJECT, subject, key.public_key(), x509.random_serial_number(), start, end)
    for extension in extensions:
        is_critical = isinstance(extension, x509.BasicConstraints | x509.UnrecognizedExtension)
        builder = builder.add_extension(extension, is_critical)
    algorithm = None if isinstance(signer, ed25519.Ed25519PrivateKey) else hashes.SHA256()
    return Pair(builder.sign(signer, algorithm), key)


def build_names(names: Sequence[str], address: str = "127.0.0.1") -> x509.SubjectAlternativeName:
    return x509.SubjectAlternativeName([*map(x509.DNSName, names), x509.IPAddress(ip_address(address))])
