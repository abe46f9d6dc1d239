"""Verifies a server's certificate if the bundle contains it or its issuer. `ca_bundle` explains the need.

The verifier of `cryptography` is no alternative, because it rejects Ed25519 keys, which OpenSSL and Go accept.
Source: RFC 5280 §6.1.
"""

from datetime import datetime
from ipaddress import ip_address
from typing import TypeVar

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID

from k8sfromscratch.core.lifecycle.renewal import is_issued_by

E = TypeVar("E", bound=x509.ExtensionType)

_CHECKED_EXTENSIONS = (
    x509.BasicConstraints,
    x509.CertificatePolicies,  # any policy is acceptable
    x509.ExtendedKeyUsage,
    x509.KeyUsage,
    x509.SubjectAlternativeName,
)
_SERVER_USAGES = frozenset({ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.ANY_EXTENDED_KEY_USAGE})
_RSA_BITS_MIN = 2048
_CURVE_BITS_MIN = 224
"""Python's contexts require these sizes of all other certificates (OpenSSL's security level 2)."""
_UNREADABLE = (
    ValueError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)


def find_problem(der: bytes, bundle: bytes, host: str, now: datetime) -> str | None:
    """Returns why the certificate `der` is not valid for `host`, or None if it is. `bundle` has the CAs as PEM."""
    try:
        return _find_problem(x509.load_der_x509_certificate(der), x509.load_pem_x509_certificates(bundle), host, now)
    except _UNREADABLE as error:
        return f"the certificate or the CA bundle cannot be read: {error}"


def _find_problem(server: x509.Certificate, bundle: list[x509.Certificate], host: str, now: datetime) -> str | None:
    if server not in bundle and (problem := _find_trust_problem(server, bundle, now)):
        return problem
    if problem := _find_common_problem(server, now):
        return f"the certificate {problem}"
    if not _is_valid_for(server, host):
        return f"the certificate is not valid for {host!r}"
    return None


def _find_trust_problem(server: x509.Certificate, bundle: list[x509.Certificate], now: datetime) -> str | None:
    issuers = [authority for authority in bundle if is_issued_by(server, authority)]
    if not issuers:
        return "self-signed certificate, or signed by an unknown authority: no CA of the bundle has signed it"
    issuer_problems = [_find_issuer_problem(issuer, now) for issuer in issuers]
    if all(issuer_problems):
        return f"the certificate of the CA {issuer_problems[0]}"
    if isinstance(server.signature_hash_algorithm, hashes.SHA1 | hashes.MD5):
        return "the certificate has a signature with a weak hash"
    return None


def _find_issuer_problem(issuer: x509.Certificate, now: datetime) -> str | None:
    constraints = _find_extension(issuer, x509.BasicConstraints)
    usage = _find_extension(issuer, x509.KeyUsage)
    is_authority = constraints.ca if constraints else issuer.version is x509.Version.v1
    if not is_authority or (usage is not None and not usage.key_cert_sign):
        return "may not sign certificates"
    if _find_extension(issuer, x509.NameConstraints) is not None:
        return "has name constraints: give the server's certificate its own subject, and key identifiers"
    return _find_common_problem(issuer, now)


def _find_common_problem(certificate: x509.Certificate, now: datetime) -> str | None:
    """Checks the rules that apply to both the server and the CA."""
    if now < certificate.not_valid_before_utc:
        return "is not yet valid"
    if now > certificate.not_valid_after_utc:
        return "has expired"
    for extension in certificate.extensions:
        if extension.critical and not isinstance(extension.value, _CHECKED_EXTENSIONS):
            return f"has the unsupported critical extension {extension.oid.dotted_string}"
    usages = _find_extension(certificate, x509.ExtendedKeyUsage)
    if usages is not None and _SERVER_USAGES.isdisjoint(usages):
        return "is not for servers"
    key = certificate.public_key()
    if isinstance(key, rsa.RSAPublicKey) and key.key_size < _RSA_BITS_MIN:
        return "has a weak key"
    if isinstance(key, ec.EllipticCurvePublicKey) and key.key_size < _CURVE_BITS_MIN:
        return "has a weak key"
    return None


def _is_valid_for(server: x509.Certificate, host: str) -> bool:
    """Compares the host with the alternative names. A wildcard replaces exactly the first label (RFC 9525 §6.3)."""
    names = _find_extension(server, x509.SubjectAlternativeName)
    if names is None or not host:
        return False
    try:
        return ip_address(host) in names.get_values_for_type(x509.IPAddress)
    except ValueError:
        name = host.lower().removesuffix(".")
    _, _, parent = name.partition(".")
    patterns = {pattern.lower() for pattern in names.get_values_for_type(x509.DNSName)}
    return name in patterns or (bool(parent) and f"*.{parent}" in patterns)


def _find_extension(certificate: x509.Certificate, kind: type[E]) -> E | None:
    try:
        return certificate.extensions.get_extension_for_class(kind).value
    except x509.ExtensionNotFound:
        return None
