"""Certificate that a server finds in a folder, or creates there (upstream's flag `--cert-dir`).

    DIR/apiserver.crt   the server's certificate and the CA that signed it
    DIR/apiserver.key   its private key

Clients can use the certificate file as their CA file. The CA's key is not stored, so the CA signs nothing else.
"""

import logging
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path

from k8sfromscratch.component_base.errors import TlsError
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles

log = logging.getLogger(__name__)

VALIDITY = timedelta(days=365)


def find_or_create_certificate(folder: Path, name: str, spec: pki.Spec, now: datetime) -> TlsFiles:
    """Returns the files `name`.crt and `name`.key. Creates them for `spec` if both are missing. Raises TlsError if one
    of them is missing, or if they cannot be written.
    """
    cert, key = folder / f"{name}.crt", folder / f"{name}.key"
    files = TlsFiles(str(cert), str(key))
    try:
        missing = [path for path in (cert, key) if not path.exists()]
        if not missing:
            return files
        if len(missing) == 1:
            raise TlsError(f"{missing[0]} does not exist: a certificate and its key must be supplied as a pair")
        _create(cert, key, spec, now)
    except OSError as error:
        raise TlsError(
            f"a certificate cannot be created in {folder}: {error.strerror}; set --cert-dir or --tls-cert-file"
        ) from error
    log.info("created a self-signed certificate: %s", cert)
    return files


def _create(cert: Path, key: Path, spec: pki.Spec, now: datetime) -> None:
    ca_key, own_key = pki.make_key(), pki.make_key()
    ca_spec = pki.Spec(f"{spec.common_name}-ca@{int(now.timestamp())}", usages=(), ca=True, validity=VALIDITY)
    ca = pki.issue(ca_spec, ca_key, None, now)
    own = pki.issue(replace(spec, validity=VALIDITY), own_key, pki.Authority(ca, ca_key), now)
    pki.write(key, pki.key_pem(own_key), pki.KEY_MODE)
    pki.write(cert, pki.certificate_pem(own) + pki.certificate_pem(ca), pki.CERT_MODE)
