"""Starts a TLS server on loopback with its own CA. Tests use it as a webhook or an extension apiserver.

async with tls_server(handler, folder, names=("hook.default.svc",)) as server:
    server.url, server.port, server.ca_bundle
"""

import base64
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from cryptography import x509

from k8sfromscratch.component_base.http.messages import Handler
from k8sfromscratch.component_base.http.server import serve
from k8sfromscratch.component_base.tls import pki
from k8sfromscratch.component_base.tls.contexts import TlsFiles

_GRACE_S = 0.1


@dataclass(frozen=True, slots=True)
class TlsServer:
    """A running server. `ca_bundle` is its CA in the format of API objects: a PEM certificate in base64."""

    host: str
    port: int
    ca_bundle: str

    @property
    def url(self) -> str:
        return f"https://{self.host}:{self.port}"


def issue_certificates(names: Sequence[str], host: str) -> tuple[x509.Certificate, x509.Certificate, pki.PrivateKey]:
    """Returns the certificate of a new CA, and the certificate and key of a server."""
    now = datetime.now(UTC)
    authority_key, key = pki.make_key(), pki.make_key()
    authority = pki.issue(pki.Spec("test-ca", usages=(), ca=True), authority_key, None, now)
    spec = pki.Spec("test-server", dns_names=tuple(names), ip_addresses=(host,), usages=("server",))
    certificate = pki.issue(spec, key, pki.Authority(authority, authority_key), now)
    return authority, certificate, key


@asynccontextmanager
async def tls_server(
    handler: Handler,
    folder: Path,
    *,
    names: Sequence[str] = ("localhost",),
    host: str = "127.0.0.1",
    client_ca_file: str = "",
) -> AsyncIterator[TlsServer]:
    """Runs the server while the block runs. `folder` is for its certificate."""
    folder.mkdir(parents=True, exist_ok=True)
    authority, certificate, key = issue_certificates(names, host)
    files = TlsFiles(str(folder / "tls.crt"), str(folder / "tls.key"))
    Path(files.cert_file).write_bytes(pki.certificate_pem(certificate))
    Path(files.key_file).write_bytes(pki.key_pem(key))
    server = await serve(handler, host=host, port=0, tls=files, client_ca_file=client_ca_file)
    try:
        yield TlsServer(host, server.port, base64.b64encode(pki.certificate_pem(authority)).decode())
    finally:
        await server.close(_GRACE_S)
