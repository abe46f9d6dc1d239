"""Verifies ID tokens of OpenID Connect issuers with the keys that the issuers publish.

    token ─issuer─► discovery document ─► JWKS ─► signature, time, audience ─► `decisions.authn.claims` ─► user

The apiserver reads the keys when the first token arrives. It reads them again if no known key matches a signature,
because the issuer may have changed its keys.

Sources: OpenID Connect Discovery 1.0, Core 1.0 §3.1.3.7; RFC 7517.
"""

import asyncio
import logging
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import aiohttp
import jwt
import orjson

from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.component_base.tls.ca_bundle import CaBundle
from k8sfromscratch.components.apiserver.decisions.authn.claims import Rejected, user_of
from k8sfromscratch.components.apiserver.decisions.authn.configuration import JwtAuthenticator
from k8sfromscratch.components.apiserver.decisions.authn.credentials import REVOKED, CredentialCheck, Standing
from k8sfromscratch.components.apiserver.identity.tokens import InvalidToken
from k8sfromscratch.core.identity.access import UserInfo

log = logging.getLogger(__name__)

ALGORITHMS = ("RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "PS256", "PS384", "PS512")
_DISCOVERY = "/.well-known/openid-configuration"
_TIMEOUT_S = 10.0
_RESPONSE_BYTES_MAX = 1024 * 1024
_REFRESH_EVERY_S = 1.0
"""The shortest time between two reads of an issuer's keys. It limits the requests that forged tokens can cause."""
_NOT_BEFORE_LEEWAY_S = 300.0
_CACHE_S = 10.0
"""How long the result of a verification is cached."""
_CACHE_BYTES_MAX = 8 * 1024**2
_ONLY_SIGNATURE: Any = {
    "verify_signature": True,
    **{f"verify_{claim}": False for claim in ("aud", "exp", "iat", "iss", "nbf", "sub", "jti")},
}
"""PyJWT checks only the signature. Its other checks use the system's clock instead of `component_base.clock`."""


class _Issuer:
    def __init__(self, configuration: JwtAuthenticator, clock: Clock, algorithms: Sequence[str]) -> None:
        """Verifies tokens of one issuer. Raises TlsError if the issuer's CA bundle is invalid."""
        self._configuration, self._clock, self._algorithms = configuration, clock, tuple(algorithms)
        authority = configuration.issuer.certificate_authority
        self._bundle = CaBundle((authority or "").encode())
        self._jwks_uri = ""
        self._keys: list[jwt.PyJWK] = []
        self._refresh: asyncio.Task[None] | None = None
        self._refreshed_s = float("-inf")
        self.key_changes = 0
        """Increases when the issuer publishes other keys."""
        self._published: object = None

    async def user(self, token: str) -> UserInfo:
        """Verifies a token and returns its user. Raises InvalidToken."""
        claims = self._verify_signature(token)
        if claims is None:
            await self._refresh_keys()
            claims = self._verify_signature(token)
        if claims is None:
            raise InvalidToken("oidc: failed to verify signature: it matches no key of the issuer")
        self._check_times(claims)
        return self._find_user(claims)

    def check_again(self, token: str, *, is_expired: bool) -> Standing:
        """Checks a token that was valid earlier against the present configuration, without a request to the issuer.

        The signature counts only if keys are known, and only until the expiry: issuers then remove old keys routinely.
        """
        try:
            if self._keys and not is_expired and self._verify_signature(token) is None:
                return REVOKED
            return Standing("expired" if is_expired else "valid", self._find_user(_read_claims(token)))
        except InvalidToken:
            return REVOKED

    def _verify_signature(self, token: str) -> Mapping[str, Any] | None:
        """Returns the claims, or None if the signature matches no known key. Raises InvalidToken."""
        header = jwt.get_unverified_header(token)
        if header.get("alg") not in self._algorithms:
            raise InvalidToken(f"oidc: id token signed with unsupported algorithm, expected {list(self._algorithms)}")
        for key in self._keys:
            if header.get("kid") not in (None, "", key.key_id):
                continue
            try:
                return jwt.decode(token, key.key, algorithms=[header["alg"]], options=_ONLY_SIGNATURE)
            except (jwt.PyJWTError, TypeError, ValueError):
                continue
        return None

    def _find_user(self, claims: Mapping[str, Any]) -> UserInfo:
        audiences = claims.get("aud")
        named = audiences if isinstance(audiences, list) else [audiences]
        if not any(audience in named for audience in self._configuration.issuer.audiences):
            raise InvalidToken(f"oidc: expected audience in {self._configuration.issuer.audiences} got {audiences}")
        try:
            return user_of(claims, self._configuration)
        except Rejected as error:
            raise InvalidToken(f"oidc: {error}") from error

    def _check_times(self, claims: Mapping[str, Any]) -> None:
        now_s = self._clock.now().timestamp()
        try:
            if float(claims.get("exp", 0)) <= now_s:
                raise InvalidToken("oidc: token is expired")
            if float(claims.get("nbf") or 0) > now_s + _NOT_BEFORE_LEEWAY_S:
                raise InvalidToken("oidc: token is not valid yet")
        except (TypeError, ValueError) as error:
            raise InvalidToken("oidc: exp and nbf must be numbers") from error

    async def _refresh_keys(self) -> None:
        """Reads the issuer's keys. Concurrent calls share one read. Raises InvalidToken."""
        if self._refresh is None:
            if self._clock.monotonic() - self._refreshed_s < _REFRESH_EVERY_S:
                return
            self._refresh = asyncio.create_task(self._read_keys())
        refresh = self._refresh
        try:
            await asyncio.shield(refresh)
        except (aiohttp.ClientError, OSError, TimeoutError, ValueError, KeyError, TypeError) as error:
            url = self._configuration.issuer.url
            raise InvalidToken(f"oidc: the keys of {url} cannot be read: {error or type(error).__name__}") from error
        finally:
            if refresh.done():
                self._refresh = None

    async def _read_keys(self) -> None:
        try:
            issuer = self._configuration.issuer
            async with (
                asyncio.timeout(_TIMEOUT_S),
                aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=None)) as session,
            ):
                if not self._jwks_uri:
                    url = issuer.discovery_url or issuer.url.rstrip("/") + _DISCOVERY
                    document = await _get_json(session, self._bundle, url)
                    if document["issuer"] != issuer.url:
                        raise ValueError(f"the discovery document names another issuer: {document['issuer']!r}")
                    self._jwks_uri = str(document["jwks_uri"])
                published = await _get_json(session, self._bundle, self._jwks_uri)
            self._keys = [key for each in published["keys"] if (key := _parse_key(each)) is not None]
            if published != self._published:
                self._published = published
                self.key_changes += 1
        finally:
            self._refreshed_s = self._clock.monotonic()


@dataclass(slots=True)
class _CachedUser:
    user: UserInfo
    until_s: float


class OidcAuthenticator:
    """Authenticates tokens of all configured issuers. `configure` can replace the issuers while the apiserver runs."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._issuers: dict[str, _Issuer] = {}
        self._cache = BoundedCache[str, _CachedUser](_CACHE_BYTES_MAX)

    def configure(self, authenticators: Sequence[JwtAuthenticator], algorithms: Sequence[str] = ALGORITHMS) -> None:
        """Replaces the configured issuers. Raises TlsError if the CA bundle of one is invalid."""
        self._issuers = {each.issuer.url: _Issuer(each, self._clock, algorithms) for each in authenticators}
        self._cache = BoundedCache(_CACHE_BYTES_MAX)

    async def authenticate(self, token: str) -> UserInfo | None:
        """Returns the user, or None if the token is not from a configured issuer. Raises InvalidToken."""
        now_s = self._clock.monotonic()
        cached = self._cache.get(token)
        if cached is not None and now_s < cached.until_s:
            return cached.user
        try:
            claims = _read_claims(token)
        except jwt.PyJWTError:
            return None
        url = claims.get("iss")
        issuer = self._issuers.get(url) if isinstance(url, str) else None
        if issuer is None:
            return None
        kept = self._cache
        user = await issuer.user(token)
        left_s = float(claims["exp"]) - self._clock.now().timestamp()
        kept.put(token, _CachedUser(user, now_s + min(_CACHE_S, left_s)))
        return user

    def create_check(self, token: str) -> CredentialCheck:
        """Returns the check of a token that was valid earlier."""
        claims = _read_claims(token)
        url = claims["iss"]
        expires_s = float(claims["exp"])
        checked: tuple[_Issuer, int, bool] | None = None
        standing = REVOKED

        def check() -> Standing:
            nonlocal checked, standing
            issuer = self._issuers.get(url)
            if issuer is None:
                return REVOKED
            is_expired = expires_s <= self._clock.now().timestamp()
            inputs = (issuer, issuer.key_changes, is_expired)
            if inputs != checked:  # a signature and CEL rules are too slow for each check
                standing = issuer.check_again(token, is_expired=is_expired)
                checked = inputs
            return standing

        return check


def _read_claims(token: str) -> Mapping[str, Any]:
    """Returns the claims without verifying them. Raises PyJWTError."""
    return jwt.decode(token, options={"verify_signature": False})


async def _get_json(session: aiohttp.ClientSession, bundle: CaBundle, url: str) -> Any:
    async with await bundle.connect(lambda context: session.get(url, ssl=context)) as answer:
        if answer.status != 200:
            raise ValueError(f"{url} returned status {answer.status}")
        body = await answer.content.read(_RESPONSE_BYTES_MAX + 1)
        while len(body) <= _RESPONSE_BYTES_MAX and (chunk := await answer.content.read(_RESPONSE_BYTES_MAX)):
            body += chunk
    if len(body) > _RESPONSE_BYTES_MAX:
        raise ValueError(f"the response of {url} is larger than {_RESPONSE_BYTES_MAX} bytes")
    return orjson.loads(body)


def _parse_key(published: Mapping[str, Any]) -> jwt.PyJWK | None:
    """Parses a key of a JWKS. Returns None if it is not for signatures or has an unsupported type."""
    if published.get("use") not in (None, "", "sig"):
        return None
    try:
        return jwt.PyJWK.from_dict(dict(published))
    except (jwt.PyJWTError, ValueError, TypeError) as error:
        log.warning("ignored an unsupported key of an OIDC issuer: %s", error)
        return None
