"""X.509 certificate authority: creates keys, issues certificates, decides whether they must be renewed, and stores them
in files.

A `Spec` describes a certificate. `needs_renewal` compares an existing certificate with its `Spec` and returns the
reason for a renewal. `issue` creates a certificate. The list of a cluster's certificates is in `components.pki`.

    <name>.crt   PEM certificate, mode 0644
    <name>.key   PEM private key (PKCS #8), mode 0600
    <name>.pub   PEM public key of a key pair without certificate (it verifies service account tokens)

This module works under gevent, because it uses only plain files and the CPU.
"""

import ipaddress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Literal

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from k8sfromscratch.common.records import record
from k8sfromscratch.core.lifecycle.key_format import encode_key
from k8sfromscratch.linux.durable_files import replace_file

Usage = Literal["server", "client"]
Algorithm = Literal["ec", "rsa"]
PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey

CERT_MODE = 0o644
KEY_MODE = 0o600
RSA_BITS = 2048
EXPIRES = "expires at"
"""Beginning of the result of `needs_renewal` for a certificate that expires soon."""

_USAGE_OIDS = {"server": ExtendedKeyUsageOID.SERVER_AUTH, "client": ExtendedKeyUsageOID.CLIENT_AUTH}
_BACKDATED = timedelta(minutes=5)
"""A new certificate must be valid on machines whose clock is slightly behind."""


class PkiError(Exception):
    """A key or certificate cannot be read or created. The message names the file."""


@record
class Spec:
    """Contents of a certificate. `ca` creates a CA certificate, which has no `usages`. The certificate is renewed when
    less than `renew_before` of its validity is left.
    """

    common_name: str
    organizations: tuple[str, ...] = ()
    dns_names: tuple[str, ...] = ()
    ip_addresses: tuple[str, ...] = ()
    usages: tuple[Usage, ...] = ("client",)
    ca: bool = False
    validity: timedelta = timedelta(days=365)
    renew_before: timedelta = timedelta(days=30)


@record
class Authority:
    """Certificate and private key of a CA."""

    certificate: x509.Certificate
    key: PrivateKey


def make_key(algorithm: Algorithm = "ec") -> PrivateKey:
    """Creates an ECDSA key on P-256, or an RSA key with 2048 bits."""
    if algorithm == "rsa":
        return rsa.generate_private_key(public_exponent=65537, key_size=RSA_BITS)
    return ec.generate_private_key(ec.SECP256R1())


def issue(spec: Spec, key: PrivateKey, authority: Authority | None, now: datetime) -> x509.Certificate:
    """Issues a certificate for `key`, signed by `authority`. If `authority` is None, the certificate is self-signed (a
    root CA). A certificate does not outlive the CA that signed it.
    """
    subject = _name(spec)
    until = now + spec.validity
    issuer = subject
    signer: PrivateKey = key
    if authority is not None:
        issuer, signer = authority.certificate.subject, authority.key
        until = min(until, authority.certificate.not_valid_after_utc)
    builder = (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATED)
        .not_valid_after(until)
        .add_extension(x509.BasicConstraints(ca=spec.ca, path_length=None), critical=True)
        .add_extension(_key_usage(spec, key), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), critical=False)
        .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key()), critical=False)
    )
    if spec.usages and not spec.ca:
        builder = builder.add_extension(x509.ExtendedKeyUsage([_USAGE_OIDS[u] for u in spec.usages]), critical=False)
    if names := _general_names(spec):
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    return builder.sign(signer, hashes.SHA256())


def extend(certificate: x509.Certificate, authority: Authority, validity: timedelta, now: datetime) -> x509.Certificate:
    """Issues a certificate again, with the same key and contents but new dates."""
    builder = x509.CertificateBuilder(
        authority.certificate.subject,
        certificate.subject,
        certificate.public_key(),
        x509.random_serial_number(),
        extensions=list(certificate.extensions),
    )
    until = min(now + validity, authority.certificate.not_valid_after_utc)
    return builder.not_valid_before(now - _BACKDATED).not_valid_after(until).sign(authority.key, hashes.SHA256())


def request_pem(spec: Spec, key: PrivateKey) -> bytes:
    """Creates a certificate signing request (PKCS #10) with the subject and names of `spec`, in PEM format."""
    builder = x509.CertificateSigningRequestBuilder().subject_name(_name(spec))
    if names := _general_names(spec):
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    return builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)


def missing_names(certificate: x509.Certificate, wanted: Spec) -> set[str]:
    """Returns the names and addresses of `wanted` that the certificate does not contain."""
    return _wanted_names(wanted) - _alternative_names(certificate)


def needs_renewal(
    certificate: x509.Certificate,
    now: datetime,
    wanted: Spec,
    *,
    key: PrivateKey | None = None,
    issuer: x509.Certificate | None = None,
) -> str | None:
    """Returns why the certificate must be renewed, or None if it is still good. `key` is the private key that is stored
    with it. `issuer` is the CA that must have signed it; None for a self-signed certificate.
    """
    if key is not None and certificate.public_key() != key.public_key():
        return "the private key belongs to another certificate"
    reason = _issuer_problem(certificate, issuer)
    if reason is not None:
        return reason
    if now < certificate.not_valid_before_utc:
        return f"not valid before {certificate.not_valid_before_utc:%Y-%m-%dT%H:%M:%SZ}"
    if now + wanted.renew_before >= _latest_renewal(certificate, issuer, wanted):
        return f"{EXPIRES} {certificate.not_valid_after_utc:%Y-%m-%dT%H:%M:%SZ}"
    if certificate.subject != _name(wanted):
        return f"the subject is {certificate.subject.rfc4514_string()}, expected {_name(wanted).rfc4514_string()}"
    if _is_ca(certificate) != wanted.ca:
        return "it is a CA's certificate" if not wanted.ca else "it is not a CA's certificate"
    if not wanted.ca and _usages(certificate) != set(wanted.usages):
        return f"usages are {sorted(_usages(certificate))}, expected {sorted(wanted.usages)}"
    have, want = _alternative_names(certificate), _wanted_names(wanted)
    if have != want:
        missing, extra = sorted(want - have), sorted(have - want)
        return (
            "alternative names differ:"
            + (f" missing {', '.join(missing)}" if missing else "")
            + (f" no longer wanted {', '.join(extra)}" if extra else "")
        )
    return None


def certificate_pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def key_pem(key: PrivateKey) -> bytes:
    return encode_key(key)


def public_key_pem(key: PrivateKey) -> bytes:
    return key.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo)


def read_certificate(path: Path) -> x509.Certificate | None:
    """Reads a certificate. Returns None if the file does not exist."""
    data = _read(path)
    if data is None:
        return None
    try:
        return x509.load_pem_x509_certificate(data)
    except ValueError as error:
        raise PkiError(f"{path} is not a PEM certificate: {error}") from error


def read_certificates(path: Path) -> tuple[x509.Certificate, ...]:
    """Reads a bundle of certificates. Raises PkiError if the file does not exist."""
    data = _read(path)
    if data is None:
        raise PkiError(f"the file {path} does not exist")
    try:
        return tuple(x509.load_pem_x509_certificates(data))
    except ValueError as error:
        raise PkiError(f"{path} does not contain PEM certificates: {error}") from error


def read_key(path: Path) -> PrivateKey | None:
    """Reads a private key. Returns None if the file does not exist."""
    data = _read(path)
    return None if data is None else parse_key(data, str(path))


def parse_key(data: bytes, path: str) -> PrivateKey:
    """Parses a private key in PEM format. Raises PkiError, which names `path`."""
    try:
        key = serialization.load_pem_private_key(data, password=None)
    except (ValueError, TypeError) as error:
        raise PkiError(f"{path} is not an unencrypted PEM private key: {error}") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        raise PkiError(f"{path}: only RSA and EC keys are supported")
    return key


def write(path: Path, data: bytes, mode: int, *, durable: bool = True) -> None:
    """Replaces the file atomically. The new content never has wider permissions than `mode`. Missing directories are
    created with mode 0755. If `durable` is false, the file can be lost with the machine's power.
    """
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, data, mode, durable=durable)


def _read(path: Path) -> bytes | None:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return None
    except OSError as error:
        raise PkiError(f"{path} cannot be read: {error.strerror}") from error


def _name(spec: Spec) -> x509.Name:
    organizations = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, o) for o in spec.organizations]
    return x509.Name([*organizations, x509.NameAttribute(NameOID.COMMON_NAME, spec.common_name)])


def _general_names(spec: Spec) -> list[x509.GeneralName]:
    names: list[x509.GeneralName] = [x509.DNSName(n) for n in spec.dns_names]
    return names + [x509.IPAddress(ipaddress.ip_address(a)) for a in spec.ip_addresses]


def _key_usage(spec: Spec, key: PrivateKey) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=True,
        key_encipherment=isinstance(key, rsa.RSAPrivateKey),
        key_cert_sign=spec.ca,
        crl_sign=spec.ca,
        content_commitment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )


def _latest_renewal(certificate: x509.Certificate, issuer: x509.Certificate | None, wanted: Spec) -> datetime:
    """Returns the date from which the renewal period is counted back: the end of the certificate. If the CA ends at the
    same time, a new certificate could not be valid for longer, so the result is later.
    """
    end = certificate.not_valid_after_utc
    if issuer is not None and end >= issuer.not_valid_after_utc:
        return end + wanted.renew_before
    return end


def _issuer_problem(certificate: x509.Certificate, issuer: x509.Certificate | None) -> str | None:
    try:
        certificate.verify_directly_issued_by(issuer or certificate)
    except (ValueError, TypeError, InvalidSignature):
        return "signed by another authority" if issuer is not None else "not signed by itself"
    return None


def _is_ca(certificate: x509.Certificate) -> bool:
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except x509.ExtensionNotFound:
        return False


def _usages(certificate: x509.Certificate) -> set[str]:
    try:
        oids = set(certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value)
    except x509.ExtensionNotFound:
        return set()
    return {name for name, oid in _USAGE_OIDS.items() if oid in oids}


def _alternative_names(certificate: x509.Certificate) -> set[str]:
    try:
        names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return set()
    return set(names.get_values_for_type(x509.DNSName)) | {str(a) for a in names.get_values_for_type(x509.IPAddress)}


def _wanted_names(spec: Spec) -> set[str]:
    return set(spec.dns_names) | {str(ipaddress.ip_address(a)) for a in spec.ip_addresses}
