"""Authentication: finds the user of a request by its client certificate, front proxy headers or bearer token.

    front proxy headers ─► client certificate ─► bearer token: static file, service account, bootstrap, OIDC ─► anonymous

The first method that recognizes the credentials decides. A request with invalid credentials fails with 401; it never
becomes an anonymous request. The log contains the reason, the response does not. Every authenticated user is in the
group system:authenticated.

Verified certificates and tokens are cached by their bytes, because verifying a signature for each request is too slow.
`requests.impersonation` evaluates the header Impersonate-User afterwards. `requests.open_requests` checks the credentials
of watches and streams again while they are open.
"""

import base64
import binascii
import logging
from collections.abc import Mapping, Sequence
from dataclasses import field, replace
from functools import partial
from typing import TYPE_CHECKING
from urllib.parse import unquote

from k8sfromscratch.api.errors import Unauthorized
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.decisions.authn.credentials import (
    REVOKED,
    Credential,
    CredentialCheck,
    Standing,
)
from k8sfromscratch.components.apiserver.decisions.authn.revocation import is_revoked
from k8sfromscratch.components.apiserver.identity.client_certificates import ClientCertificates, VerifiedCertificate
from k8sfromscratch.components.apiserver.identity.shared_secrets import authenticate_bootstrap_token, is_bootstrap_token
from k8sfromscratch.components.apiserver.identity.tokens import InvalidToken, TokenVerifier
from k8sfromscratch.components.apiserver.requests.front_proxy import FrontProxy
from k8sfromscratch.core.identity.access import ANONYMOUS, UserInfo
from k8sfromscratch.core.protocols.streams.websocket_handshake import BEARER_PROTOCOL
from k8sfromscratch.core.view import View

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.identity.oidc import OidcAuthenticator

log = logging.getLogger(__name__)

AUTHENTICATED = "system:authenticated"


@mutable_record
class Authenticator:
    clock: Clock
    certificates: ClientCertificates = field(default_factory=ClientCertificates)
    front_proxy: FrontProxy | None = None
    static_tokens: Mapping[str, UserInfo] = field(default_factory=dict)
    service_accounts: TokenVerifier | None = None
    bootstrap_tokens: bool = False
    oidc: "OidcAuthenticator | None" = None
    anonymous: bool = True
    anonymous_paths: frozenset[str] = frozenset()
    """The paths that accept requests without credentials. If it is empty, all paths do."""

    async def authenticate(self, request: Request, view: View) -> UserInfo:
        """Returns the user of a request. Raises Unauthorized if its credentials are invalid or missing."""
        if request.peer_certificate is not None:
            user = self._authenticate_certificate(request, request.peer_certificate, view)
            if user is not None:
                return user
        token = bearer_token(request.headers)
        if token is not None:
            try:
                found = await self.authenticate_token(token, view)
            except InvalidToken as error:
                log.warning("invalid bearer token from %s: %s", request.remote, error)
                raise Unauthorized("Unauthorized") from error
            if found is None:
                log.warning("unknown bearer token from %s", request.remote)
                raise Unauthorized("Unauthorized")
            return found[0]
        if request.peer_certificate is None and self._allows_anonymous(request.path):
            return ANONYMOUS
        raise Unauthorized("Unauthorized")

    async def authenticate_token(
        self, token: str, view: View, audiences: Sequence[str] = ()
    ) -> tuple[UserInfo, tuple[str, ...]] | None:
        """Returns the user of a token and the members of `audiences` for which the token is valid.

        Tokens without audiences, such as static ones, are valid for the API's own audiences. Returns None if no method
        recognizes the token. Raises InvalidToken.
        """
        own = self.service_accounts.api_audiences if self.service_accounts is not None else ()
        for_api = tuple(audience for audience in audiences if audience in own) if audiences else own
        user = self.static_tokens.get(token)
        if user is None and self.service_accounts is not None:
            found = self.service_accounts.authenticate(token, view, self.clock.now(), audiences)
            if found is not None:
                return found
        if user is None and self.bootstrap_tokens:
            user = authenticate_bootstrap_token(token, view, self.clock.now())
        if user is None and self.oidc is not None:
            user = await self.oidc.authenticate(token)
            if user is not None:
                user = _add_authenticated(user)
        if user is None:
            return None
        if audiences and not for_api:
            raise InvalidToken(f"the token is for the API, not for {list(audiences)}")
        return user, for_api

    def _authenticate_certificate(self, request: Request, der: bytes, view: View) -> UserInfo | None:
        certificate = self.certificates.verify(der, self.clock.now())
        if certificate is None:
            log.warning("a client certificate from %s has expired", request.remote)
            return None
        if is_revoked(certificate.common_name, certificate.not_before, certificate.fingerprint, view):
            log.warning("the client certificate of %s from %s is revoked", certificate.common_name, request.remote)
            return None
        return self._find_certificate_user(certificate, request)

    def _find_certificate_user(self, certificate: VerifiedCertificate, request: Request) -> UserInfo | None:
        if self.front_proxy is not None and certificate.is_front_proxy:
            user = _read_proxy_user(self.front_proxy, certificate, request)
            if user is not None:
                return user
        return certificate.user

    def _allows_anonymous(self, path: str) -> bool:
        return self.anonymous and (not self.anonymous_paths or path in self.anonymous_paths)

    # -- later checks of open requests

    def read_credential(self, request: Request, view: View) -> Credential:
        """Returns the credential with which a request has just been authenticated."""
        der = request.peer_certificate
        if der is not None:
            certificate = self.certificates.find(der)
            user = self._find_certificate_user(certificate, request)
            is_valid = self._check_certificate(certificate, user, view).validity == "valid"
            if (user is not None and is_valid) or bearer_token(request.headers) is None:
                return Credential(certificate=der, user=user)
        token = bearer_token(request.headers)
        return Credential(anonymous_path=request.path) if token is None else Credential(token=token)

    def create_check(self, credential: Credential, view: View) -> CredentialCheck:
        """Returns a function that finds out whether the credential has expired or is revoked."""
        if credential.certificate is not None:
            certificate = self.certificates.find(credential.certificate)
            return partial(self._check_certificate, certificate, credential.user, view)
        token = credential.token
        if token is None:
            return partial(self._check_anonymous, credential.anonymous_path)
        if token in self.static_tokens:
            return partial(Standing, "valid", self.static_tokens[token])  # the file is read only at the start
        if self.service_accounts is not None and (check := self.service_accounts.create_check(token, view, self.clock)):
            return check
        if is_bootstrap_token(token):
            return partial(self._check_bootstrap_token, token, view)
        assert self.oidc is not None, "no other method can have accepted the token"
        return partial(_check_oidc_token, self.oidc.create_check(token))

    def _check_certificate(self, certificate: VerifiedCertificate, user: UserInfo | None, view: View) -> Standing:
        if is_revoked(certificate.common_name, certificate.not_before, certificate.fingerprint, view):
            return Standing("node revoked")
        return Standing("expired" if self.clock.now().timestamp() > certificate.expires else "valid", user)

    def _check_anonymous(self, path: str) -> Standing:
        return Standing("valid", ANONYMOUS) if self._allows_anonymous(path) else REVOKED

    def _check_bootstrap_token(self, token: str, view: View) -> Standing:
        """An expired token counts as revoked, because a controller deletes its Secret anyway."""
        try:
            user = authenticate_bootstrap_token(token, view, self.clock.now())
        except InvalidToken:
            return REVOKED
        return REVOKED if user is None else Standing("valid", user)


def _check_oidc_token(check: CredentialCheck) -> Standing:
    standing = check()
    return standing if standing.user is None else Standing(standing.validity, _add_authenticated(standing.user))


def _add_authenticated(user: UserInfo) -> UserInfo:
    return replace(user, groups=(*user.groups, AUTHENTICATED))


def bearer_token(headers: Mapping[str, str]) -> str | None:
    """Returns the token of the header `Authorization: Bearer …`.

    Browsers cannot set this header for a WebSocket. They send the token as a subprotocol instead.
    """
    scheme, _, token = headers.get("authorization", "").strip().partition(" ")
    if scheme.lower() == "bearer" and token.strip():
        return token.strip()
    if "websocket" in headers.get("upgrade", "").lower():
        for protocol in headers.get("sec-websocket-protocol", "").split(","):
            encoded = protocol.strip()
            if encoded.startswith(BEARER_PROTOCOL):
                return _decode_protocol_token(encoded.removeprefix(BEARER_PROTOCOL))
    return None


def _decode_protocol_token(text: str) -> str:
    try:
        return base64.urlsafe_b64decode(text + "=" * (-len(text) % 4)).decode()
    except (binascii.Error, UnicodeDecodeError, ValueError) as error:
        raise Unauthorized("Unauthorized") from error


def _read_proxy_user(proxy: FrontProxy, certificate: VerifiedCertificate, request: Request) -> UserInfo | None:
    """Returns the user that the front proxy names in its headers, or None if it names no user.

    Raises Unauthorized if the proxy's certificate is not in --requestheader-allowed-names.
    """
    headers = request.headers
    name = _first_value(headers, proxy.username_headers)
    if not name:
        return None
    if proxy.allowed_names and certificate.common_name not in proxy.allowed_names:
        log.warning("%r is not in --requestheader-allowed-names", certificate.common_name)
        raise Unauthorized("Unauthorized")
    groups = [group for header in proxy.group_headers for group in request.header_values(header) if group]
    if AUTHENTICATED not in groups and name != ANONYMOUS.name:
        groups.append(AUTHENTICATED)
    extra = {
        unquote(header.removeprefix(prefix)): tuple(request.header_values(header))
        for prefix in proxy.extra_prefixes
        for header in headers
        if header.startswith(prefix)
    }
    return UserInfo(name, tuple(groups), _first_value(headers, proxy.uid_headers), extra)


def _first_value(headers: Mapping[str, str], names: Sequence[str]) -> str:
    return next((headers[name] for name in names if headers.get(name)), "")
