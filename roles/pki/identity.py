"""The keys that identify a cluster: four CAs, the key that signs tokens, and the key that encrypts Secrets.

They are created once. A deployment with other keys would lock out all users and nodes, and make all Secrets unreadable.
The preflight therefore compares fingerprints of the files on the machines with those of the control host. No private
key leaves a machine for this.
"""

import hashlib
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

AUTHORITIES = {
    "ca": "kubernetes-ca",
    "etcd/ca": "etcd-ca",
    "front-proxy-ca": "front-proxy-ca",
    "signer-ca": "kubernetes-signer-ca",
}
"""Name of the files → common name."""
CERTIFICATES = tuple(f"{name}.crt" for name in AUTHORITIES)
SHIPPED_KEYS = ("signer-ca.key", "sa.key")
"""Private keys that the masters have, too."""
ENCRYPTION_KEY = "encryption.secret"
IDENTITY = (*CERTIFICATES, *(f"{name}.key" for name in AUTHORITIES), "sa.key", ENCRYPTION_KEY)


def read_fingerprints(directory: Path) -> dict[str, str]:
    """Returns the fingerprint of each file of `IDENTITY` that exists in the directory. Raises OSError."""
    found = {}
    for name in IDENTITY:
        if (directory / name).exists():
            text = (directory / name).read_text(errors="replace")
            found[name] = fingerprint_certificates(text) if name in CERTIFICATES else _fingerprint_secret(text)
    return found


def fingerprint_certificates(pem: str) -> str:
    """Returns a hash of the public keys, which stay the same when a CA is renewed. Returns "" if the text contains no
    certificate.
    """
    try:
        keys = [certificate.public_key() for certificate in x509.load_pem_x509_certificates(pem.encode())]
    except ValueError:
        return ""
    encoded = (key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo) for key in keys)
    return hashlib.sha256(b"".join(encoded)).hexdigest()


def _fingerprint_secret(text: str) -> str:
    """Returns what `tr -d '[:space:]' | sha256sum` prints on a machine."""
    return hashlib.sha256("".join(text.split()).encode()).hexdigest()
