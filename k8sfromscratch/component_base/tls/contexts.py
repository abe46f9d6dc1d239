"""TLS contexts for servers and clients, and reloading of renewed certificates.

A reload changes the context in place. Open connections keep their session, and new connections use the new certificate.
A server reads its CA file only once. `ReloadingContext`, for clients, follows all its files.
"""

import logging
import ssl
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import Any, Self

from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.errors import TlsError as TlsError
from k8sfromscratch.component_base.tls.lenient import create_default_context
from k8sfromscratch.component_base.tls.protocol import TlsProtocol, Version

log = logging.getLogger(__name__)

RELOAD_EVERY_S = 10.0
"""Interval for checking the certificate files. Certificates are renewed long before they expire, so it is not critical.
"""

_VERSIONS: Mapping[Version, ssl.TLSVersion] = {
    "VersionTLS12": ssl.TLSVersion.TLSv1_2,
    "VersionTLS13": ssl.TLSVersion.TLSv1_3,
}


@record
class TlsFiles:
    """Paths of a certificate and its private key, in PEM format."""

    cert_file: str
    key_file: str


_ANY_ANCHOR = ssl.VERIFY_X509_PARTIAL_CHAIN
"""Trusts each certificate of a CA file, also an intermediate CA or the server's own certificate, as Go's programs do.
OpenSSL otherwise requires the root CA. Webhooks often have their own certificate as `caBundle`.
"""


def server_context(
    files: TlsFiles,
    *,
    client_ca_file: str = "",
    require_client: bool = False,
    alpn: tuple[str, ...] = ("http/1.1",),
    protocol: TlsProtocol = TlsProtocol(),
) -> ssl.SSLContext:
    """Creates a server's context. With `client_ca_file`, a client may send a certificate, which must be signed by that
    CA. With `require_client`, it must send one.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = _VERSIONS[protocol.minimum]
    context.set_ciphers(":".join(protocol.ciphers))
    _load_chain(context, files)
    if client_ca_file:
        context.verify_flags |= _ANY_ANCHOR
        _load_ca(context, client_ca_file)
        context.verify_mode = ssl.CERT_REQUIRED if require_client else ssl.CERT_OPTIONAL
    context.set_alpn_protocols(list(alpn))
    return context


def client_context(
    *,
    ca_file: str = "",
    ca_data: bytes = b"",
    files: TlsFiles | None = None,
    insecure: bool = False,
    check_hostname: bool = True,
    alpn: tuple[str, ...] = (),
) -> ssl.SSLContext:
    """Creates a client's context. It trusts the given CA, or the system's CAs if none is given."""
    needs_system_cas = not (ca_file or ca_data or insecure)  # loading them takes up to 0.1 s
    context = create_default_context() if needs_system_cas else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.verify_flags |= _ANY_ANCHOR
    if ca_file:
        _load_ca(context, ca_file)
    if ca_data:
        try:
            context.load_verify_locations(cadata=ca_data.decode())
        except (ssl.SSLError, UnicodeDecodeError) as error:
            raise TlsError(f"the inline CA certificate cannot be read: {error}") from error
    if files is not None:
        _load_chain(context, files)
    if insecure or not check_hostname:
        context.check_hostname = False
    if insecure:
        context.verify_mode = ssl.CERT_NONE
    if alpn:
        context.set_alpn_protocols(list(alpn))
    return context


def load_pair(context: ssl.SSLContext, files: TlsFiles) -> None:
    """Loads a renewed certificate and its key. If that fails, raises TlsError and the context keeps the previous ones."""
    # Tested with a new context first: a key that does not match would leave this one with a new certificate and an old
    # key.
    _load_chain(ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), files)
    _load_chain(context, files)


def _load_chain(context: ssl.SSLContext, files: TlsFiles) -> None:
    for path in (files.cert_file, files.key_file):
        if not Path(path).is_file():
            raise TlsError(f"the file {path} does not exist")
    try:
        context.load_cert_chain(files.cert_file, files.key_file)
    except (ssl.SSLError, OSError) as error:
        raise TlsError(f"certificate {files.cert_file} and key {files.key_file} cannot be used: {error}") from error


class CertificateReload:
    """Reloads the certificate of a context after its files change."""

    def __init__(self, context: ssl.SSLContext, files: TlsFiles) -> None:
        self._context, self.files = context, files
        self._loaded = _stamp((files.cert_file, files.key_file))

    def reload_if_changed(self) -> bool:
        """Loads the files if they have changed. Returns true if they were loaded.

        Raises TlsError if they cannot be used, but only once for each change.
        """
        found = _stamp((self.files.cert_file, self.files.key_file))
        if found == self._loaded:
            return False
        self._loaded = found
        load_pair(self._context, self.files)
        return True


class ReloadingContext(ssl.SSLContext):
    """Context of a client that calls `create` again before a connection if one of the files has changed.

    If `create` raises TlsError, the constructor raises it. Later the context logs it and keeps the previous files.
    """

    def __new__(cls, create: Callable[[], ssl.SSLContext], paths: Iterable[str]) -> Self:
        return super().__new__(cls, ssl.PROTOCOL_TLS_CLIENT)

    def __init__(self, create: Callable[[], ssl.SSLContext], paths: Iterable[str]) -> None:
        self._create, self._paths = create, tuple(filter(None, paths))
        self._loaded = _stamp(self._paths)
        self._current = create()

    def load_current(self) -> ssl.SSLContext:
        """Returns the context with the present files. It is another object after each change."""
        found = _stamp(self._paths)
        if found != self._loaded:
            self._loaded = found
            try:
                self._current = self._create()
            except TlsError as error:
                log.warning("keeping the previous certificates: %s", error)
        return self._current

    def wrap_bio(self, *arguments: Any, **named: Any) -> ssl.SSLObject:
        return self.load_current().wrap_bio(*arguments, **named)

    def wrap_socket(self, *arguments: Any, **named: Any) -> ssl.SSLSocket:
        return self.load_current().wrap_socket(*arguments, **named)


def reloading_client_context(*, ca_file: str = "", files: TlsFiles | None = None, **more: Any) -> ReloadingContext:
    """Does the same as `client_context`, and follows changes of the files."""
    paths = (ca_file, files.cert_file, files.key_file) if files else (ca_file,)
    return ReloadingContext(lambda: client_context(ca_file=ca_file, files=files, **more), paths)


def _stamp(paths: Iterable[str]) -> tuple[tuple[int, int, int] | None, ...]:
    """Returns values that change when a file is written or replaced. The value of a missing file is None."""
    stamps: list[tuple[int, int, int] | None] = []
    for path in paths:
        try:
            found = Path(path).stat()
            stamps.append((found.st_mtime_ns, found.st_ino, found.st_size))
        except OSError:
            stamps.append(None)
    return tuple(stamps)


def _load_ca(context: ssl.SSLContext, path: str) -> None:
    try:
        context.load_verify_locations(cafile=path)
    except (ssl.SSLError, OSError) as error:
        raise TlsError(f"CA certificate {path} cannot be read: {error}") from error
