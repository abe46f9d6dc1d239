"""Reads the certificates and passwords in Secrets."""

import base64
import ssl
import tempfile

from k8sfromscratch.api.objects import Object


def decode_secret(secret: Object) -> Object:
    """Keeps only the decoded data of Secrets that Ingresses and Gateways can use. Removes certificates that nginx would reject."""
    data = secret.get("data") or {}
    usable = secret.get("type") in ("kubernetes.io/tls", "Opaque")
    decoded = {key: base64.b64decode(value) for key, value in data.items()} if usable else {}
    if "tls.crt" in decoded and not _is_valid_pair(decoded["tls.crt"], decoded.get("tls.key", b"")):
        del decoded["tls.crt"]
    return {"metadata": secret["metadata"], "data": decoded}


def _refuse_password() -> str:
    """Keeps OpenSSL from asking on the terminal, and from trying to decrypt the key: nginx has no password either."""
    raise ValueError("the key is encrypted")


def _is_valid_pair(certificate: bytes, key: bytes) -> bool:
    """Returns whether OpenSSL can use the certificate with its key."""
    with tempfile.NamedTemporaryFile() as pair:
        pair.write(certificate.rstrip() + b"\n" + key)
        pair.flush()
        try:
            ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).load_cert_chain(pair.name, password=_refuse_password)
            return True
        except (ssl.SSLError, ValueError):
            return False
