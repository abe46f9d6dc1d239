"""Encodes private keys in the form that all clients can read."""

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.types import PrivateKeyTypes


def encode_key(key: PrivateKeyTypes) -> bytes:
    """Returns PEM: SEC 1 for an elliptic-curve key, and PKCS #8 for others. Java's fabric8 takes all PKCS #8 for RSA."""
    formats = serialization.PrivateFormat
    form = formats.TraditionalOpenSSL if isinstance(key, ec.EllipticCurvePrivateKey) else formats.PKCS8
    return key.private_bytes(serialization.Encoding.PEM, form, serialization.NoEncryption())
