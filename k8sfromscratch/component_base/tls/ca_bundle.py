"""Connects to a server whose certificate is verified with a CA bundle, such as the `caBundle` of a webhook.

OpenSSL rejects some certificates that Go accepts, and Python cannot override the verdict:

- one that has its issuer's subject and no key identifier, as Knative's library creates it for webhooks;
- one whose CA follows another CA with the same subject in the bundle, as during a rotation;
- one that is for any purpose, or has an unusual key usage.

`CaBundle` therefore has two contexts, each of which verifies the server completely:

    usual     OpenSSL verifies the certificate.
    direct    `direct_issuer` verifies it as the last step of the handshake. It knows no intermediate CAs.

If one context rejects a certificate that is a case for the other one, `connect` connects again.
"""

import re
import ssl
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import Any, TypeVar

from k8sfromscratch.component_base.tls.contexts import ReloadingContext, TlsError, TlsFiles, client_context, load_pair

T = TypeVar("T")

_DISPUTED = frozenset({7, 18, 26})
"""OpenSSL's codes X509_V_ERR_CERT_SIGNATURE_FAILURE, DEPTH_ZERO_SELF_SIGNED and INVALID_PURPOSE."""
_CERTIFICATE = re.compile(
    rb"^-----BEGIN CERTIFICATE-----[\sA-Za-z0-9+/=]+-----END CERTIFICATE-----(?=\s|$)", re.MULTILINE
)


class CaBundle:
    """Trusts the CAs in `pem`, or the system's CAs if it is empty. `files` is the client's certificate.

    The constructor raises TlsError.
    """

    def __init__(self, pem: bytes, files: TlsFiles | None = None) -> None:
        paths = (files.cert_file, files.key_file) if files else ()
        pem = pem and _select_certificates(pem)
        self._usual = ReloadingContext(lambda: _create_usual_context(pem, files), paths)
        self._direct = ReloadingContext(lambda: _create_direct_context(pem, files), paths) if pem else None
        self._is_direct_first = False
        """Whether the last server needed the second context. It saves a failed handshake for each request."""

    async def connect(self, attempt: Callable[[ssl.SSLContext], Awaitable[T]]) -> T:
        """Returns the result of `attempt`, which connects with the context. Calls it again only after a failed handshake."""
        if self._direct is None:
            return await attempt(self._usual)
        if self._is_direct_first:
            try:
                return await attempt(self._direct)
            except OSError as error:
                if _find_rejection(error) is None:
                    raise
            self._is_direct_first = False
        try:
            return await attempt(self._usual)
        except OSError as error:
            if getattr(_find_rejection(error), "verify_code", None) not in _DISPUTED:
                raise
        result = await attempt(self._direct)
        self._is_direct_first = True
        return result


def _select_certificates(pem: bytes) -> bytes:
    """Returns the readable certificates. Go skips everything else, while Python would reject the whole bundle."""
    probe = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    readable = []
    for block in _CERTIFICATE.findall(pem):
        with suppress(ssl.SSLError):
            probe.load_verify_locations(cadata=block.decode())
            readable.append(block + b"\n")
    if not readable:
        raise TlsError("the inline CA certificate cannot be read: it contains no certificate in PEM format")
    return b"".join(readable)


def _create_usual_context(pem: bytes, files: TlsFiles | None) -> ssl.SSLContext:
    context = client_context(ca_data=pem, files=files)
    context.hostname_checks_common_name = False  # as in Go
    return context


def _find_rejection(error: OSError) -> ssl.SSLCertVerificationError | None:
    """Returns the error of the handshake if it has rejected the certificate. aiohttp wraps this error."""
    cause = getattr(error, "certificate_error", error)
    return cause if isinstance(cause, ssl.SSLCertVerificationError) else None


class _VerifiedConnection(ssl.SSLObject):
    """A connection whose handshake fails unless `direct_issuer` accepts the server."""

    def do_handshake(self) -> None:
        super().do_handshake()
        from k8sfromscratch.component_base.tls.direct_issuer import find_problem

        assert isinstance(self.context, _DirectContext)
        certificate = self.getpeercert(binary_form=True) or b""
        problem = find_problem(certificate, self.context.pem, self.server_hostname or "", datetime.now(UTC))
        if problem:
            raise ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, f"certificate verify failed: {problem}")


class _DirectContext(ssl.SSLContext):
    """A context for asyncio in which `_VerifiedConnection` replaces OpenSSL's verification."""

    sslobject_class = _VerifiedConnection
    pem: bytes

    def wrap_socket(self, *arguments: Any, **named: Any) -> ssl.SSLSocket:
        raise TypeError("this context verifies only connections of asyncio")


def _create_direct_context(pem: bytes, files: TlsFiles | None) -> ssl.SSLContext:
    context = _DirectContext(ssl.PROTOCOL_TLS_CLIENT)
    context.pem = pem
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.options |= ssl.OP_NO_RENEGOTIATION  # the server could otherwise replace its certificate
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if files is not None:
        load_pair(context, files)
    return context
