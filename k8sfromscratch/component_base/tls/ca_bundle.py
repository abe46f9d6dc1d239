"""Connects to a server whose certificate is verified with a CA bundle, such as the `caBundle` of a webhook.

OpenSSL treats a certificate as self-signed if it has its issuer's subject and no key identifier. It then never checks
the signature, and Python cannot override the verdict. Go checks the signature, and Knative's library creates such
certificates for webhooks. `CaBundle` therefore has two contexts, each of which verifies the server completely:

    usual           OpenSSL verifies the certificate.
    same subject    `same_subject` verifies it as the last step of the handshake. It accepts only such certificates.

If one context rejects a certificate that is a case for the other one, `connect` connects again.
"""

import ssl
from collections.abc import Awaitable, Callable
from datetime import UTC, datetime
from typing import Any, TypeVar

from k8sfromscratch.component_base.tls.contexts import ReloadingContext, TlsFiles, client_context, load_pair

T = TypeVar("T")

_SELF_SIGNED = 18
"""OpenSSL's code X509_V_ERR_DEPTH_ZERO_SELF_SIGNED."""


class CaBundle:
    """Trusts the CAs in `pem`, or the system's CAs if it is empty. `files` is the client's certificate.

    The constructor raises TlsError.
    """

    def __init__(self, pem: bytes, files: TlsFiles | None = None) -> None:
        paths = (files.cert_file, files.key_file) if files else ()
        self._usual = ReloadingContext(lambda: client_context(ca_data=pem, files=files), paths)
        self._same_subject = ReloadingContext(lambda: _create_same_subject_context(pem, files), paths) if pem else None
        self._is_same_subject_first = False
        """Whether the last server needed the second context. It saves a failed handshake for each request."""

    async def connect(self, attempt: Callable[[ssl.SSLContext], Awaitable[T]]) -> T:
        """Returns the result of `attempt`, which connects with the context. Calls it again only after a failed handshake."""
        if self._same_subject is None:
            return await attempt(self._usual)
        if self._is_same_subject_first:
            try:
                return await attempt(self._same_subject)
            except OSError as error:
                if _find_rejection(error) is None:
                    raise
            self._is_same_subject_first = False
        try:
            return await attempt(self._usual)
        except OSError as error:
            if getattr(_find_rejection(error), "verify_code", None) != _SELF_SIGNED:
                raise
        result = await attempt(self._same_subject)
        self._is_same_subject_first = True
        return result


def _find_rejection(error: OSError) -> ssl.SSLCertVerificationError | None:
    """Returns the error of the handshake if it has rejected the certificate. aiohttp wraps this error."""
    cause = getattr(error, "certificate_error", error)
    return cause if isinstance(cause, ssl.SSLCertVerificationError) else None


class _VerifiedConnection(ssl.SSLObject):
    """A connection whose handshake fails unless `same_subject` accepts the server."""

    def do_handshake(self) -> None:
        super().do_handshake()
        from k8sfromscratch.component_base.tls.same_subject import find_problem

        assert isinstance(self.context, _SameSubjectContext)
        certificate = self.getpeercert(binary_form=True) or b""
        problem = find_problem(certificate, self.context.pem, self.server_hostname or "", datetime.now(UTC))
        if problem:
            raise ssl.SSLCertVerificationError(ssl.SSL_ERROR_SSL, f"certificate verify failed: {problem}")


class _SameSubjectContext(ssl.SSLContext):
    """A context for asyncio in which `_VerifiedConnection` replaces OpenSSL's verification."""

    sslobject_class = _VerifiedConnection
    pem: bytes

    def wrap_socket(self, *arguments: Any, **named: Any) -> ssl.SSLSocket:
        raise TypeError("this context verifies only connections of asyncio")


def _create_same_subject_context(pem: bytes, files: TlsFiles | None) -> ssl.SSLContext:
    context = _SameSubjectContext(ssl.PROTOCOL_TLS_CLIENT)
    context.pem = pem
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.options |= ssl.OP_NO_RENEGOTIATION  # the server could otherwise replace its certificate
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    if files is not None:
        load_pair(context, files)
    return context
