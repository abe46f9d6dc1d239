"""The keys that identify a cluster: four CAs, the key that signs tokens, and the key that encrypts Secrets.

Only a rotation replaces them. A deployment with other keys would lock out all users and nodes, and make all Secrets
unreadable. The preflight therefore compares fingerprints of the files on the machines with those of the control host.
"""

import hashlib
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from k8sfromscratch.core.lifecycle.keys import AUTHORITIES, NEXT, PREVIOUS, RETIRED, RETIRING, Files
from k8sfromscratch.core.lifecycle.keys import ENCRYPTION_KEY as ENCRYPTION_KEY

CERTIFICATES = tuple(f"{name}.crt" for name in AUTHORITIES)
SHIPPED_KEYS = ("signer-ca.key", "sa.key")
"""Private keys that the masters have, too."""
IDENTITY = (*CERTIFICATES, *(f"{name}.key" for name in AUTHORITIES), "sa.key", ENCRYPTION_KEY)


def read_fingerprints(directory: Path) -> dict[str, str]:
    """Returns the fingerprint of each file of `IDENTITY` that exists in the directory. Raises OSError."""
    found = {}
    for name in IDENTITY:
        if (directory / name).exists():
            found[name] = _fingerprint(name, (directory / name).read_text(errors="replace"))
    return found


def list_rotated_fingerprints(files: Files) -> frozenset[tuple[str, str]]:
    """Returns the other pairs of name and fingerprint that machines of this cluster may have.

    During a rotation, a file contains the old key, the new key, or both. A worker that has left the cluster and returns
    has a retired CA. A master with retired keys is not accepted, because its data may be encrypted with them.
    """
    found = set()
    for name in (*CERTIFICATES, *SHIPPED_KEYS, ENCRYPTION_KEY):
        own = files.get(name, "")
        for folder in (NEXT, PREVIOUS, RETIRING):
            if folder + name in files:
                other = files[folder + name]
                found |= {(name, _fingerprint(name, text)) for text in (other, own + other, other + own)}
    retired = [text for path, text in files.items() if path.startswith(RETIRED) and path.split("/")[2:] == ["ca.crt"]]
    return frozenset(found | {("ca.crt", fingerprint_certificates(text)) for text in retired})


def fingerprint_certificates(pem: str) -> str:
    """Returns a hash of the public keys, which stay the same when a CA is renewed. Returns "" if the text contains no
    certificate.
    """
    keys = _list_public_keys(pem)
    return hashlib.sha256(b"".join(keys)).hexdigest() if keys else ""


def has_common_authority(first: str, second: str) -> bool:
    """Returns whether two texts in PEM contain the same CA. A renewed CA keeps its public key, so that is compared."""
    return not set(_list_public_keys(first)).isdisjoint(_list_public_keys(second))


def _list_public_keys(pem: str) -> list[bytes]:
    try:
        keys = [certificate.public_key() for certificate in x509.load_pem_x509_certificates(pem.encode())]
    except ValueError:
        return []
    return [key.public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo) for key in keys]


def _fingerprint(name: str, text: str) -> str:
    return fingerprint_certificates(text) if name in CERTIFICATES else _fingerprint_secret(text)


def _fingerprint_secret(text: str) -> str:
    """Returns what `tr -d '[:space:]' | sha256sum` prints on a machine."""
    return hashlib.sha256("".join(text.split()).encode()).hexdigest()
