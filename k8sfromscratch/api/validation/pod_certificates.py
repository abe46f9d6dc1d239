"""Validates ClusterTrustBundles and PodCertificateRequests.

Source: pkg/apis/certificates/validation.
"""

import base64
import re

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec, ed25519, rsa

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, metadata_of, spec_of
from k8sfromscratch.api.validation.certificates import validate_signer_name
from k8sfromscratch.api.validation.field import check_immutable, check_string, invalid, required, too_long
from k8sfromscratch.api.validation.metadata import validate_annotations

TRUST_BUNDLE_BYTES_MAX = 1024 * 1024
REQUEST_BYTES_MAX = 10 * 1024
UID_BYTES_MAX = 128
_EXPIRATION_S_MIN = 3600
_EXPIRATION_S_MAX = 91 * 86400
_OWN_EXPIRATION_S_MAX = 86400
"""The maximum for signers of Kubernetes itself."""
_OMITTED = "<value omitted>"
_PEM_BLOCK = re.compile(
    r"^-----BEGIN ([^-\n]+)-----[ \t\r]*+((?:\n(?!-----(?:BEGIN|END) ).*+)*\n)-----END \1-----", re.MULTILINE
)
"""The repeated group is not possessive, because Debian 12's Python 3.11.2 then finds no match."""


def validate_cluster_trust_bundle(obj: Object) -> list[Cause]:
    return _validate_names(obj) + _validate_trust_anchors(spec_of(obj).get("trustBundle") or "", "spec.trustBundle")


def validate_cluster_trust_bundle_update(new: Object, old: Object) -> list[Cause]:
    """Parses only changed trust anchors. Stored ones therefore remain valid if a later release parses more strictly."""
    new_spec, old_spec = spec_of(new), spec_of(old)
    is_changed = new_spec.get("trustBundle") != old_spec.get("trustBundle")
    causes = validate_cluster_trust_bundle(new) if is_changed else _validate_names(new)
    return causes + check_immutable("spec.signerName", new_spec.get("signerName"), old_spec.get("signerName"))


def _validate_names(bundle: Object) -> list[Cause]:
    signer = spec_of(bundle).get("signerName") or ""
    name = metadata_of(bundle).get("name") or ""
    causes = [invalid("metadata.name", name, message) for message in _find_name_problems(name, signer)]
    return causes + (validate_signer_name(signer, "spec.signerName") if signer else [])


def check_bundle_name(name: str) -> list[str]:
    """Returns why this cannot be the name of a bundle, with or without a signer."""
    parts = name.split(":")
    return _find_name_problems(name, f"{parts[0]}/{parts[1]}" if len(parts) == 3 else "")


def _find_name_problems(name: str, signer: str) -> list[str]:
    """Validates the name, which begins with that of the signer: `example.com:foo:v1` for `example.com/foo`."""
    if not signer:
        return ['ClusterTrustBundle without signer name must not have ":" in its name'] if ":" in name else []
    prefix = signer.replace("/", ":") + ":"
    if not name.startswith(prefix):
        return [f"ClusterTrustBundle for signerName {signer} must be named with prefix {prefix}"]
    return list(names.check_dns_subdomain(name.removeprefix(prefix)))


def _validate_trust_anchors(pem: str, path: str) -> list[Cause]:
    if len(pem.encode()) > TRUST_BUNDLE_BYTES_MAX:
        return [too_long(path, TRUST_BUNDLE_BYTES_MAX)]
    blocks = _PEM_BLOCK.findall(pem)
    if not blocks:
        return [invalid(path, _OMITTED, "at least one trust anchor must be provided")]
    faults = [fault for index, (kind, body) in enumerate(blocks) if (fault := _find_anchor_error(index, kind, body))]
    indices: dict[str, list[int]] = {}
    for index, (_, body) in enumerate(blocks):
        indices.setdefault("".join(body.split()), []).append(index)
    repeated = [
        f"duplicate trust anchor (indices [{' '.join(map(str, duplicates))}])"
        for duplicates in indices.values()
        if len(duplicates) > 1
    ]
    return [invalid(path, _OMITTED, fault) for fault in faults or repeated]


def _find_anchor_error(index: int, kind: str, body: str) -> str:
    """Returns the reason why a PEM block is no certificate of an authority, or an empty string."""
    if kind != "CERTIFICATE":
        return f"entry {index} has bad block type: {kind}"
    if ":" in body:
        return f"entry {index} has PEM block headers"
    try:
        certificate = x509.load_der_x509_certificate(base64.b64decode("".join(body.split()), validate=True))
    except (ValueError, x509.InvalidVersion):
        return f"entry {index} does not parse as X.509"
    return "" if _is_authority(certificate) else f"entry {index} does not have the CA bit set"


def _is_authority(certificate: x509.Certificate) -> bool:
    try:
        return certificate.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    except (x509.ExtensionNotFound, ValueError):
        return False


def validate_pod_certificate_request(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    signer = spec.get("signerName") or ""
    causes = validate_signer_name(signer, "spec.signerName")
    causes += validate_annotations(spec.get("unverifiedUserAnnotations"), "spec.unverifiedUserAnnotations")
    for key in ("podName", "serviceAccountName", "nodeName"):
        causes += check_string(f"spec.{key}", spec.get(key) or "", names.check_dns_subdomain)
    for key in ("podUID", "serviceAccountUID", "nodeUID"):
        uid = spec.get(key) or ""
        if not uid:
            causes.append(invalid(f"spec.{key}", uid, "must not be empty"))
        elif len(uid.encode()) > UID_BYTES_MAX:
            causes.append(too_long(f"spec.{key}", UID_BYTES_MAX))
    lifetime_s = spec.get("maxExpirationSeconds", _OWN_EXPIRATION_S_MAX)
    shortest_s, longest_s = get_lifetime_limits(signer)
    if not shortest_s <= lifetime_s <= longest_s:
        message = f"must be in the range [{shortest_s}, {longest_s}]"
        causes.append(invalid("spec.maxExpirationSeconds", lifetime_s, message))
    return causes + _validate_stub_request(spec.get("stubPKCS10Request") or "", "spec.stubPKCS10Request")


def get_lifetime_limits(signer: str) -> tuple[int, int]:
    """Returns the shortest and the longest lifetime of a signer's certificates, in seconds."""
    domain = signer.partition("/")[0]
    is_own = domain == "kubernetes.io" or domain.endswith(".kubernetes.io")
    return _EXPIRATION_S_MIN, _OWN_EXPIRATION_S_MAX if is_own else _EXPIRATION_S_MAX


def _validate_stub_request(text: str, path: str) -> list[Cause]:
    """Validates the request that proves that the kubelet of the pod has the key. Its other fields can be empty."""
    if not text:
        return [required(path)]
    try:
        der = base64.b64decode(text)
        if len(der) > REQUEST_BYTES_MAX:
            return [too_long(path, REQUEST_BYTES_MAX)]
        request = x509.load_der_x509_csr(der)
        key = request.public_key()
    except (ValueError, x509.InvalidVersion, UnsupportedAlgorithm):
        return [invalid(path, _OMITTED, "must be a valid PKCS#10 CSR")]
    match key:
        case ed25519.Ed25519PublicKey():
            pass
        case ec.EllipticCurvePublicKey():
            if key.curve.name not in ("secp256r1", "secp384r1", "secp521r1"):
                message = "elliptic public keys must use curve P256, P384, or P521"
                return [invalid(path, f"curve {key.curve.name}", message)]
        case rsa.RSAPublicKey():
            if key.key_size not in (3072, 4096):
                message = "RSA keys must have modulus size 3072 or 4096"
                return [invalid(path, f"{key.key_size}-bit modulus", message)]
        case _:
            message = "unknown public key type; supported types are Ed25519, ECDSA, and RSA"
            return [invalid(path, _OMITTED, message)]
    return [] if request.is_signature_valid else [invalid(path, _OMITTED, "invalid signature")]
