"""Decides when a certificate of a machine is renewed, and which node may renew which certificate.

A renewal changes only the dates: subject, names, key and CA stay. It therefore grants nothing that its holder did not
have, and replaces a single file. Only a rotation replaces keys. `components.pki.renewal` renews the files.
"""

import base64
import hashlib
import json
import re
from collections.abc import Iterable
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.api.times import parse_time

SIGNER = "k8sfromscratch.io/renewal"
"""`signerName` of the CertificateSigningRequests with which workers renew their certificates."""
HELD = "k8sfromscratch.io/renews"
"""Annotation of such a request: the present certificate, in PEM format."""
EXPIRIES = "k8sfromscratch.io/certificates"
"""Annotation of a Node: a JSON object with the time at which each certificate of the machine expires."""
LEFT_AT_RENEWAL = 1 / 3
"""Part of its lifetime that a certificate has left when it is renewed."""
CLOCK_SKEW = timedelta(minutes=5)
_NODE_PREFIX = "system:node:"
_NODES_GROUP = "system:nodes"
_SHARED_USER = "system:kube-proxy"
_IN_KUBECONFIG = re.compile(r"(?<=client-certificate-data: )[A-Za-z0-9+/=]+")
_IN_PEM = re.compile(r"-----BEGIN CERTIFICATE-----\n[A-Za-z0-9+/=\n]+-----END CERTIFICATE-----\n")


class NotRenewable(Exception):
    """A node may not renew a certificate. The message becomes that of the request's condition Denied."""


def read_expiries(node: Object) -> dict[str, float]:
    """Returns the end of each certificate from the annotation that the renewal writes, or nothing if it is invalid."""
    try:
        expiries = json.loads(annotations_of(node)[EXPIRIES])
        return {file: parse_time(text).timestamp() for file, text in expiries.items()}
    except (KeyError, ValueError, TypeError, AttributeError, RecursionError):
        return {}


def find_certificate(text: str) -> x509.Certificate | None:
    """Returns the client certificate of a kubeconfig, or the first certificate of a PEM file, if it has a valid one."""
    try:
        encoded = _IN_KUBECONFIG.search(text)
        return x509.load_pem_x509_certificate(base64.b64decode(encoded[0]) if encoded else text.encode())
    except (ValueError, x509.InvalidVersion):
        return None


def replace_certificate(text: str, certificate: x509.Certificate) -> str:
    """Returns the file with another certificate in place of that which `find_certificate` returns."""
    return _substitute(text, certificate.public_bytes(Encoding.PEM))


def hash_without_dates(text: str) -> str:
    """Returns a hash of a file that stays the same when its certificate is renewed."""
    certificate = find_certificate(text)
    return hashlib.sha256((_substitute(text, _identify(certificate)) if certificate else text).encode()).hexdigest()


def is_renewal(renewed: x509.Certificate, original: x509.Certificate, authority: x509.Certificate) -> bool:
    """Returns whether the CA has signed `renewed`, and the two certificates differ only in dates and serial number."""
    return _identify(renewed) == _identify(original) and is_issued_by(renewed, authority)


def is_due(certificate: x509.Certificate, authority: x509.Certificate, lifetime: timedelta, now: datetime) -> bool:
    """Returns whether a certificate expires soon and could get a later end, or is valid for more than `lifetime`."""
    left = certificate.not_valid_after_utc - now
    can_be_longer = certificate.not_valid_after_utc < authority.not_valid_after_utc
    return (can_be_longer and left <= lifetime * LEFT_AT_RENEWAL) or left > lifetime + CLOCK_SKEW


def is_issued_by(certificate: x509.Certificate, authority: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(authority)
    except (ValueError, TypeError, InvalidSignature, UnsupportedAlgorithm):
        return False
    return True


def check_request(
    request: Object, proof: x509.CertificateSigningRequest, authorities: Iterable[x509.Certificate], now: datetime
) -> x509.Certificate:
    """Returns the certificate that a CertificateSigningRequest may renew. Raises NotRenewable.

    A node renews only its own certificates and that of kube-proxy, only while they are valid, and only with their key.
    `proof` is the request's `spec.request`, whose signature the caller has verified.
    """
    user = spec_of(request).get("username", "")
    groups = spec_of(request).get("groups") or ()
    if not user.startswith(_NODE_PREFIX) or _NODES_GROUP not in groups:
        raise NotRenewable(f"{user} is not a node")
    held = find_certificate(annotations_of(request).get(HELD, ""))
    if held is None or not any(is_issued_by(held, authority) for authority in authorities):
        raise NotRenewable(f"the annotation {HELD} contains no certificate of the cluster's CA")
    names = [name.value for name in held.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)]
    if names not in ([user], [_SHARED_USER]):
        raise NotRenewable(f"the certificate does not belong to {user}")
    if held.not_valid_after_utc < now:
        raise NotRenewable("the certificate has expired")
    if proof.public_key() != held.public_key():
        raise NotRenewable("the request is not signed with the certificate's key")
    return held


def _substitute(text: str, content: bytes) -> str:
    if _IN_KUBECONFIG.search(text):
        return _IN_KUBECONFIG.sub(base64.b64encode(content).decode(), text, count=1)
    return _IN_PEM.sub(content.decode(), text, count=1)


def _identify(certificate: x509.Certificate) -> bytes:
    """Returns a hash of all that a renewal keeps. The order of the alternative names does not count."""
    parts = [certificate.subject.public_bytes(), certificate.issuer.public_bytes()]
    parts.append(certificate.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo))
    for extension in certificate.extensions:
        if isinstance(extension.value, x509.SubjectAlternativeName):
            parts += sorted(str(name.value).encode() for name in extension.value)
        else:
            parts.append(extension.value.public_bytes())
    return hashlib.sha256(repr(parts).encode()).hexdigest().encode()
