"""TLS contexts for client and peer connections. Renewed certificate files are loaded without a restart.

Before each handshake, incoming or outgoing, the member checks whether the certificate files have changed. A new
certificate is therefore in use at once, as in upstream etcd, and open connections keep the old one. If the new files
are not valid, the member logs that once and keeps the previous certificate. CA files are read only at the start.
"""

import logging
import ssl
from collections.abc import Callable

from k8sfromscratch.component_base.tls.contexts import (
    CertificateReload,
    TlsError,
    TlsFiles,
    client_context,
    server_context,
)
from k8sfromscratch.components.etcd.config import EtcdFlags

log = logging.getLogger(__name__)

ClientTls = Callable[[], ssl.SSLContext | None]
"""Returns the context for the next connection to another member, or None without TLS."""

_SERVED = ("http/1.1", "h2")
"""In the order of preference. Only gRPC is served with HTTP/2, and its clients do not offer HTTP/1.1. curl and probes
offer both.
"""


class Certificates:
    def __init__(self, flags: EtcdFlags) -> None:
        """Raises TlsError."""
        self.client_server = self.peer_server = None
        if flags.cert_file:
            files = TlsFiles(flags.cert_file, flags.key_file)
            ca = flags.trusted_ca_file if flags.client_cert_auth else ""
            self.client_server = create_server_context(files, client_ca_file=ca, require_client=flags.client_cert_auth)
        own = TlsFiles(flags.peer_cert_file, flags.peer_key_file) if flags.peer_cert_file else None
        if own is not None:
            required = flags.peer_client_cert_auth or bool(flags.peer_cert_allowed_cn)
            ca = flags.peer_trusted_ca_file if required else ""
            self.peer_server = create_server_context(own, client_ca_file=ca, require_client=required)
        self.peer_client: ClientTls = lambda: None
        if own is not None or flags.peer_trusted_ca_file:
            self.peer_client = create_client_context(own, ca_file=flags.peer_trusted_ca_file)


def create_server_context(files: TlsFiles, *, client_ca_file: str, require_client: bool) -> ssl.SSLContext:
    """Creates the context of a port. Raises TlsError.

    Python binds a connection to its context before the handshake. To use the latest certificate, the callback for the
    client's on_hello switches to a second context, which holds the current files. Assigning the same context again
    would have no effect, so two contexts are needed.
    """
    listening, current = (
        server_context(files, client_ca_file=client_ca_file, require_client=require_client, alpn=_SERVED)
        for _ in range(2)
    )
    reload = CertificateReload(current, files)

    def on_hello(connection: ssl.SSLObject, name: str | None, context: ssl.SSLContext) -> None:
        _reload_if_changed(reload)
        connection.context = current

    listening.sni_callback = on_hello
    return listening


def create_client_context(files: TlsFiles | None, *, ca_file: str) -> ClientTls:
    """Creates the context for connections to other members. Raises TlsError."""
    context = client_context(ca_file=ca_file, files=files, alpn=("h2",))
    reload = CertificateReload(context, files) if files is not None else None

    def get_context() -> ssl.SSLContext:
        if reload is not None:
            _reload_if_changed(reload)
        return context

    return get_context


def _reload_if_changed(reload: CertificateReload) -> None:
    try:
        if reload.reload_if_changed():
            log.info("now using the new certificate %s", reload.files.cert_file)
    except TlsError as error:
        log.error("keeping the previous certificate: %s", error)
