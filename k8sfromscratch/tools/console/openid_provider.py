"""Requests to an OpenID provider: discovery, the authorization code flow with PKCE, refresh, and revocation.

    provider = await discover(settings)            reads the endpoints
    begun = provider.begin(redirect_uri)           begun.url is the page of the provider at which the user signs in
    tokens = await provider.redeem(begun, query)   exchanges the code in the query, with which the provider sent the user
                                                   back, for an ID token
    tokens = await provider.refresh(tokens)        gets another ID token before this one expires
    await provider.revoke(tokens)

The signature of the ID token is not verified here, because the token comes directly from the provider over TLS (Core
§3.1.3.7). The apiserver verifies it in each request.

Sources: OpenID Connect Core 1.0 §3.1 and §12, Discovery 1.0; RFC 6749, 7009 (revocation), 7636 (PKCE), 9207 (`iss`).
"""

import asyncio
import base64
import logging
import secrets
import ssl
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from typing import Any
from urllib.parse import parse_qsl, quote, urlencode

import aiohttp
import jwt
import orjson
from oauthlib.oauth2 import OAuth2Error, WebApplicationClient

from k8sfromscratch.component_base.clock import Clock, SystemClock
from k8sfromscratch.component_base.tls.contexts import client_context

log = logging.getLogger(__name__)

DISCOVERY_PATH = "/.well-known/openid-configuration"
DEFAULT_SCOPES = ("profile", "email", "groups", "offline_access")
"""Scopes that the console requests if the provider supports them. `offline_access` allows to refresh the ID token."""
VERIFIER_LENGTH = 64
TIMEOUT_S = 10.0
RESPONSE_BYTES_MAX = 1024 * 1024
LEEWAY_S_MAX = 10.0
"""A token counts as expired this long before its end, so that it is still valid when a request arrives."""


class ProviderError(Exception):
    """The provider has refused a request, or its answer is invalid. The message names the provider."""


class ProviderUnreachable(ProviderError):
    """The provider does not answer, so that the same request can succeed later."""


@dataclass(frozen=True, slots=True)
class ProviderSettings:
    issuer_url: str
    client_id: str
    client_secret: str = field(default="", repr=False)
    scopes: Sequence[str] = ()
    """Requested besides `openid`. If empty, those of DEFAULT_SCOPES that the provider supports."""
    ca_file: str = ""


@dataclass(frozen=True, slots=True)
class BegunSignIn:
    """What the console must remember until the provider sends the user back."""

    url: str = field(repr=False)
    redirect_uri: str
    state: str = field(repr=False)
    nonce: str = field(repr=False)
    verifier: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Tokens:
    id_token: str = field(repr=False)
    refresh_token: str = field(repr=False)
    """Empty if the provider has issued none."""
    claims: Mapping[str, Any] = field(repr=False)
    refresh_at_s: float
    """The time of `Clock.boottime` from which a new ID token should be requested."""
    expires_at_s: float


class Provider:
    """An OpenID provider and this console as its client. `discover` creates it."""

    def __init__(
        self, settings: ProviderSettings, document: Mapping[str, Any], tls: ssl.SSLContext, clock: Clock
    ) -> None:
        self.issuer_url = settings.issuer_url
        self.client_id = settings.client_id
        self._settings, self._document, self._tls, self._clock = settings, document, tls, clock
        self._client = WebApplicationClient(settings.client_id)
        supported = document.get("scopes_supported") or ()
        self._scopes = ["openid", *(settings.scopes or [scope for scope in DEFAULT_SCOPES if scope in supported])]

    def describe(self) -> dict[str, str]:
        """Returns what the page shows: the provider's URL, and that of its page to sign out, or an empty string.

        The user's session at the provider continues when the console's ends (RP-Initiated Logout 1.0 §2).
        """
        url = str(self._document.get("end_session_endpoint") or "")
        query = urlencode({"client_id": self.client_id})
        return {"url": self.issuer_url, "signOutUrl": f"{url}?{query}" if url.startswith("https://") else ""}

    def begin(self, redirect_uri: str) -> BegunSignIn:
        """Starts a sign-in that ends with a request of the browser to `redirect_uri`."""
        state, nonce = secrets.token_urlsafe(32), secrets.token_urlsafe(32)
        verifier = self._client.create_code_verifier(VERIFIER_LENGTH)
        # Providers issue a refresh token only to users who agree to it (Core §11).
        prompt = {"prompt": "consent"} if "offline_access" in self._scopes else {}
        url = self._client.prepare_request_uri(
            self._document["authorization_endpoint"],
            redirect_uri=redirect_uri,
            scope=self._scopes,
            state=state,
            code_challenge=self._client.create_code_challenge(verifier, "S256"),
            code_challenge_method="S256",
            nonce=nonce,
            **prompt,
        )
        return BegunSignIn(url, redirect_uri, state, nonce, verifier)

    async def redeem(self, begun: BegunSignIn, query: str) -> Tokens:
        """Exchanges the code in the query of the provider's redirect for tokens. Raises ProviderError."""
        answer = dict(parse_qsl(query.removeprefix("?")))
        if not secrets.compare_digest(answer.get("state", "").encode(), begun.state.encode()):
            raise ProviderError("this answer of the provider belongs to another sign-in: sign in again")
        has_issuer = self._document.get("authorization_response_iss_parameter_supported") is True
        if answer.get("iss", "" if has_issuer else self.issuer_url) != self.issuer_url:
            raise ProviderError(f"this answer is not from {self.issuer_url}: sign in again")
        if "error" in answer:
            raise ProviderError(f"{self.issuer_url} refuses the sign-in: {_describe(answer)}")
        if not answer.get("code"):
            raise ProviderError(f"the answer of {self.issuer_url} contains no code")
        body = self._client.prepare_request_body(
            code=answer["code"], redirect_uri=begun.redirect_uri, code_verifier=begun.verifier
        )
        tokens = await self._request_tokens(body)
        if tokens.claims.get("nonce") != begun.nonce:
            raise ProviderError(f"the ID token of {self.issuer_url} belongs to another sign-in: sign in again")
        return tokens

    async def refresh(self, tokens: Tokens) -> Tokens:
        """Returns new tokens of the same user. Raises ProviderError."""
        body = self._client.prepare_refresh_body(refresh_token=tokens.refresh_token, client_id=self.client_id)
        renewed = await self._request_tokens(body, tokens.refresh_token)
        if renewed.claims["sub"] != tokens.claims["sub"]:
            raise ProviderError(f"{self.issuer_url} has returned the token of another user")
        return renewed

    async def revoke(self, tokens: Tokens) -> None:
        """Revokes the refresh token if the provider supports it. Raises ProviderError."""
        url = self._document.get("revocation_endpoint")
        if url and tokens.refresh_token:
            body = urlencode({"token": tokens.refresh_token, "token_type_hint": "refresh_token"})
            await self._post(str(url), f"{body}&{urlencode({'client_id': self.client_id})}")

    async def _request_tokens(self, body: str, refresh_token: str = "") -> Tokens:
        """`refresh_token` remains valid if the provider issues no other one. Raises ProviderError."""
        content, now = await self._post(self._document["token_endpoint"], body)
        try:
            answer = self._client.parse_request_body_response(content)
            claims = self._read_claims(str(answer.get("id_token") or ""))
        except OAuth2Error as error:
            reason = _describe({"error": error.error, "error_description": error.description or ""})
            raise ProviderError(f"{self.issuer_url} refuses the sign-in: {reason}") from error
        except (jwt.PyJWTError, ValueError, TypeError) as error:
            raise ProviderError(f"{self.issuer_url} has returned no valid ID token: {error}") from error
        # A Date header has no fractions of a second, so that the time may be almost 1 s later.
        lifetime_s = float(claims["exp"]) - now.timestamp() - 1
        if lifetime_s <= 0:
            raise ProviderError(
                f"{self.issuer_url} has returned an ID token that has expired: check the provider's clock"
            )
        received_s = self._clock.boottime()
        return Tokens(
            str(answer["id_token"]),
            str(answer.get("refresh_token") or refresh_token),
            claims,
            refresh_at_s=received_s + lifetime_s * 0.75,
            expires_at_s=received_s + lifetime_s - min(LEEWAY_S_MAX, lifetime_s / 10),
        )

    def _read_claims(self, id_token: str) -> Mapping[str, Any]:
        """Checks for whom the token is (Core §3.1.3.7). Raises PyJWTError, ValueError."""
        claims = jwt.decode(
            id_token,
            issuer=self.issuer_url,
            audience=self.client_id,
            options={
                "verify_signature": False,
                "verify_iss": True,
                "verify_aud": True,
                "require": ["iss", "aud", "sub", "exp", "iat"],
            },
        )
        if claims.get("azp", self.client_id) != self.client_id:
            raise ValueError(f"it was issued to {claims['azp']!r}")
        return claims

    async def _post(self, url: str, body: str) -> tuple[str, datetime]:
        """Returns the response and the provider's time. Raises ProviderUnreachable."""
        headers = {"Content-Type": "application/x-www-form-urlencoded", "Accept": "application/json"}
        secret = self._settings.client_secret
        if secret and "client_secret_basic" in self._document.get(
            "token_endpoint_auth_methods_supported", ("client_secret_basic",)
        ):
            # RFC 6749 §2.3.1 encodes both parts before HTTP does.
            pair = f"{quote(self.client_id, '')}:{quote(secret, '')}"
            headers["Authorization"] = f"Basic {base64.b64encode(pair.encode()).decode()}"
        elif secret:
            body += "&" + urlencode({"client_secret": secret})
        status, content, date = await _request(self._tls, "POST", url, headers, body.encode())
        if status >= 500:
            raise ProviderUnreachable(f"{url} returned status {status}")
        return content.decode(errors="replace"), date


async def discover(settings: ProviderSettings, clock: Clock = SystemClock()) -> Provider:
    """Reads the provider's discovery document. Raises ProviderError, and TlsError if the CA cannot be used."""
    issuer_url = settings.issuer_url
    if not issuer_url.startswith("https://"):
        raise ProviderError(f"{issuer_url!r} is no https URL")
    tls = client_context(ca_file=settings.ca_file)
    url = issuer_url.rstrip("/") + DISCOVERY_PATH
    status, content, _ = await _request(tls, "GET", url)
    if status != 200:
        raise ProviderError(f"{url} returned status {status}: check the issuer URL")
    try:
        document = orjson.loads(content)
        issuer, methods = document["issuer"], document.get("code_challenge_methods_supported", ("S256",))
        endpoints = [document[name] for name in ("authorization_endpoint", "token_endpoint")]
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        raise ProviderError(f"{url} is no discovery document of an OpenID provider") from error
    if issuer != issuer_url:
        raise ProviderError(f"{url} names the issuer {issuer!r}: use exactly this URL, here and for the apiserver")
    if not all(str(endpoint).startswith("https://") for endpoint in endpoints):
        raise ProviderError(f"{url} names an endpoint without https")
    if "S256" not in methods:
        raise ProviderError(f"{issuer_url} does not support PKCE with S256")
    return Provider(settings, document, tls, clock)


async def _request(
    tls: ssl.SSLContext, method: str, url: str, headers: Mapping[str, str] | None = None, body: bytes | None = None
) -> tuple[int, bytes, datetime]:
    """Returns the status, the body, and the server's time. Raises ProviderUnreachable, and ProviderError for a body that is too large."""
    connector, timeout = aiohttp.TCPConnector(ssl=tls), aiohttp.ClientTimeout(total=None)
    try:
        async with (
            asyncio.timeout(TIMEOUT_S),
            aiohttp.ClientSession(connector=connector, timeout=timeout, trust_env=True) as session,
            session.request(method, url, headers=headers, data=body, allow_redirects=False) as response,
        ):
            content = b""
            async for chunk in response.content.iter_any():
                content += chunk
                if len(content) > RESPONSE_BYTES_MAX:
                    raise ProviderError(f"the response of {url} is larger than {RESPONSE_BYTES_MAX} bytes")
            return response.status, content, parse_date(response.headers.get("Date", ""))
    except TimeoutError as error:
        raise ProviderUnreachable(f"{url} does not answer within {TIMEOUT_S:g} s") from error
    except (aiohttp.ClientError, OSError) as error:
        raise ProviderUnreachable(f"{url} cannot be reached: {error or type(error).__name__}") from error


def parse_date(text: str) -> datetime:
    """Returns the time of a Date header, or that of this machine if the header is missing."""
    try:
        return parsedate_to_datetime(text).astimezone(UTC)
    except ValueError:
        return datetime.now(UTC)


def _describe(answer: Mapping[str, str]) -> str:
    """Returns the error code of a response and its description (RFC 6749 §4.1.2.1)."""
    return ": ".join(part for part in (answer["error"], answer.get("error_description", "")) if part)
