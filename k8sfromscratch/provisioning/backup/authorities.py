"""Recognizes a cluster by its CA."""

from cryptography import x509


def has_common_authority(first: str, second: str) -> bool:
    """Returns whether two texts in PEM contain the same CA. A renewed CA keeps its public key, so that is compared."""
    try:
        ours, theirs = (x509.load_pem_x509_certificates(text.encode()) for text in (first, second))
    except ValueError:
        return False
    return any(own.public_key() == other.public_key() for own in ours for other in theirs)
