"""Reads the keys of service account tokens from files and publishes them as a JWKS (RFC 7517).

The key ID (`kid`) is the hash of the public key that upstream uses. Tokens therefore stay valid when a cluster changes
between upstream's apiserver and this one.
"""

import base64
import hashlib
from collections.abc import Iterable
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from k8sfromscratch.common.records import record

PrivateKey = ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
PublicKey = ec.EllipticCurvePublicKey | rsa.RSAPublicKey

_ECDSA_BY_CURVE = {"secp256r1": "ES256", "secp384r1": "ES384", "secp521r1": "ES512"}


class KeyFileError(Exception):
    """A key file is unreadable or invalid. The message contains its path."""


@record
class VerificationKey:
    key: PublicKey
    kid: str
    algorithm: str

    @classmethod
    def of(cls, key: PublicKey) -> "VerificationKey":
        der = key.public_bytes(serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo)
        kid = base64.urlsafe_b64encode(hashlib.sha256(der).digest()).rstrip(b"=").decode()
        return cls(key, kid, "RS256" if isinstance(key, rsa.RSAPublicKey) else _ECDSA_BY_CURVE[key.curve.name])

    def jwk(self) -> dict[str, Any]:
        from jwt.algorithms import ECAlgorithm, RSAAlgorithm

        own = (
            RSAAlgorithm.to_jwk(self.key, as_dict=True)
            if isinstance(self.key, rsa.RSAPublicKey)
            else ECAlgorithm.to_jwk(self.key, as_dict=True)
        )
        own.pop("key_ops", None)
        return {"use": "sig", **own, "kid": self.kid, "alg": self.algorithm}


@record
class SigningKey:
    key: PrivateKey
    public: VerificationKey

    @classmethod
    def of(cls, key: PrivateKey) -> "SigningKey":
        return cls(key, VerificationKey.of(key.public_key()))


def jwks(keys: Iterable[VerificationKey]) -> dict[str, Any]:
    return {"keys": [key.jwk() for key in {key.kid: key for key in keys}.values()]}


def read_signing_key(path: str) -> SigningKey:
    """Reads --service-account-signing-key-file. Raises KeyFileError."""
    try:
        key = serialization.load_pem_private_key(_read(path), password=None)
    except (ValueError, TypeError) as error:
        raise KeyFileError(f"{path} is not an unencrypted PEM private key") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey):
        raise KeyFileError(f"{path}: only RSA and EC keys are supported")
    return SigningKey.of(key)


def read_verification_keys(path: str) -> list[VerificationKey]:
    """Reads a file of --service-account-key-file: PEM blocks with public keys, private keys or certificates.

    Ignores other blocks, such as `EC PARAMETERS`, which openssl writes before a key. Raises KeyFileError.
    """
    keys: list[VerificationKey] = []
    for block in _pem_blocks(_read(path)):
        label = block.partition(b"\n")[0]
        try:
            if b" PRIVATE KEY" in label:
                private: Any = serialization.load_pem_private_key(block, password=None)
                public = private.public_key()
            elif b" PUBLIC KEY" in label:
                public = serialization.load_pem_public_key(block)
            elif b" CERTIFICATE-" in label:
                public = x509.load_pem_x509_certificate(block).public_key()
            else:
                continue
        except (ValueError, TypeError) as error:
            raise KeyFileError(f"{path} contains an invalid PEM key: {error}") from error
        if not isinstance(public, ec.EllipticCurvePublicKey | rsa.RSAPublicKey):
            raise KeyFileError(f"{path}: only RSA and EC keys are supported")
        keys.append(VerificationKey.of(public))
    if not keys:
        raise KeyFileError(f"{path} contains no PEM key")
    return keys


def _pem_blocks(data: bytes) -> list[bytes]:
    blocks = []
    for part in data.split(b"-----BEGIN ")[1:]:
        label = part.split(b"-----", 1)[0]
        end = b"-----END " + label + b"-----"
        blocks.append(b"-----BEGIN " + part.split(end, 1)[0] + end + b"\n")
    return blocks


def _read(path: str) -> bytes:
    try:
        return Path(path).read_bytes()
    except OSError as error:
        raise KeyFileError(f"{path} cannot be read: {error.strerror}") from error
