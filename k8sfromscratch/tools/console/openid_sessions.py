"""Sessions of users that have signed in with an OpenID provider.

    page                        gateway                                    provider
    POST …/openid/begin    ──►  attempt, url
    opens the url          ─────────────────────────────────────────────►  the user signs in
    /console/callback?code=…  ◄──────────────────────────────────────────  redirects the browser
    POST …/openid/finish   ──►  exchanges the code, and checks the token with the apiserver
    Authorization: Bearer T ──► replaces the session's token T by the ID token, which it renews before it expires

The ID token and the refresh token never leave this process. Scripts are easier to attack, so the page keeps only T.

Each step is tied to the tab in which the sign-in began: only this tab knows the secret `attempt`. Other websites can
therefore not sign the user in as somebody else, and a code is worthless without the tab. An attempt works once.
"""

import asyncio
import logging
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, replace

import orjson

from k8sfromscratch.api.errors import BadRequest, ServiceUnavailable, Unauthorized
from k8sfromscratch.client.transport import Transport, TransportError
from k8sfromscratch.common.bounded_cache import RecentCache
from k8sfromscratch.component_base.clock import Clock, SystemClock
from k8sfromscratch.tools.console.openid_provider import (
    BegunSignIn,
    Provider,
    ProviderError,
    ProviderUnreachable,
    Tokens,
    parse_date,
)

log = logging.getLogger(__name__)

ATTEMPTS_MAX = 100
"""Other users of the machine can begin sign-ins too. The oldest one is forgotten first."""
SESSIONS_MAX = 1000
RETRY_S = 10.0
"""The time between two requests for new tokens if the provider does not answer."""
SKEW_S_MIN = 5.0
"""The cluster's clock may differ from the provider's by this time without an effect."""
REVIEW_PATH = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
REVIEW = orjson.dumps({"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"})


@dataclass(slots=True)
class _Session:
    tokens: Tokens
    refresh_at_s: float
    renewal: asyncio.Task[None] | None = None


class OpenIdSessions:
    """`transport` sends requests to the apiserver without credentials of its own."""

    def __init__(self, provider: Provider, transport: Transport, clock: Clock = SystemClock()) -> None:
        self.provider = provider
        self._transport, self._clock = transport, clock
        self._attempts = RecentCache[str, BegunSignIn](ATTEMPTS_MAX)
        self._sessions = RecentCache[str, _Session](SESSIONS_MAX)

    def begin(self, redirect_uri: str) -> dict[str, str]:
        """Returns the secret of a new attempt, and the URL at which the user signs in."""
        attempt, begun = secrets.token_urlsafe(32), self.provider.begin(redirect_uri)
        self._attempts.put(attempt, begun, len(redirect_uri))
        return {"attempt": attempt, "url": begun.url}

    async def finish(self, attempt: str, query: str) -> str:
        """Returns the token of a new session. `query` is that of the provider's redirect. Raises ApiError."""
        begun = self._attempts.pop(attempt)
        if begun is None:
            raise BadRequest("this sign-in did not begin in this tab, or has already ended: sign in again")
        try:
            tokens = await self.provider.redeem(begun, query)
        except ProviderUnreachable as error:
            raise ServiceUnavailable(f"the OpenID provider does not answer: {error}") from error
        except ProviderError as error:
            raise BadRequest(str(error)) from error
        await self._check_with_cluster(tokens)
        token = secrets.token_urlsafe(32)
        self._sessions.put(token, _Session(tokens, tokens.refresh_at_s))
        return token

    async def get_id_token(self, token: str) -> str | None:
        """Returns the ID token of a session, or None if `token` is not that of a session. Raises ApiError if the ID token
        has expired and cannot be renewed.
        """
        session = self._sessions.get(token)
        if session is None:
            return None
        now_s = self._clock.boottime()
        if session.tokens.refresh_token and session.renewal is None and now_s >= session.refresh_at_s:
            session.renewal = asyncio.create_task(self._renew(session), name="renewal of an ID token")
        # A request waits for new tokens only if the present one has expired.
        if session.renewal is not None and now_s >= session.tokens.expires_at_s:
            await asyncio.shield(session.renewal)
        if self._clock.boottime() < session.tokens.expires_at_s:
            return session.tokens.id_token
        if session.tokens.refresh_token:
            raise ServiceUnavailable(f"your sign-in cannot be renewed: {self.provider.issuer_url} does not answer")
        self._sessions.pop(token)
        raise Unauthorized(f"your sign-in with {self.provider.issuer_url} has expired: sign in again")

    async def end(self, token: str) -> None:
        """Forgets the session, and revokes its refresh token."""
        session = self._sessions.pop(token)
        if session is None:
            return
        if session.renewal is not None:
            await session.renewal
        try:
            await self.provider.revoke(session.tokens)
        except ProviderError as error:
            log.warning("the refresh token of a user who has signed out remains valid: %s", error)

    async def close(self) -> None:
        """Ends the renewals that still run, and closes the transport."""
        renewals = [session.renewal for session in self._sessions.values() if session.renewal is not None]
        for renewal in renewals:
            renewal.cancel()
        await asyncio.gather(*renewals, return_exceptions=True)
        await self._transport.close()

    async def _renew(self, session: _Session) -> None:
        """Replaces the session's tokens. Removes the refresh token if the provider no longer accepts it."""
        try:
            session.tokens = await self.provider.refresh(session.tokens)
            session.refresh_at_s = session.tokens.refresh_at_s
        except ProviderUnreachable as error:
            log.warning("the ID token of a user cannot be renewed yet: %s", error)
            session.refresh_at_s = self._clock.boottime() + RETRY_S
        except ProviderError as error:
            log.warning("the ID token of a user cannot be renewed: %s", error)
            session.tokens = replace(session.tokens, refresh_token="")
        finally:
            session.renewal = None

    async def _check_with_cluster(self, tokens: Tokens) -> None:
        """Raises Unauthorized with the probable reason if the apiserver rejects the ID token, and ServiceUnavailable."""
        headers = {"Authorization": f"Bearer {tokens.id_token}", "Content-Type": "application/json"}
        try:
            reply = await self._transport.request("POST", REVIEW_PATH, headers=headers, body=REVIEW)
        except TransportError as error:
            raise ServiceUnavailable(f"the apiserver does not answer: {error}") from error
        if reply.status == 401:
            raise Unauthorized(self._explain_rejection(tokens.claims, reply.headers.get("date", "")))

    def _explain_rejection(self, claims: Mapping[str, float], date: str) -> str:
        issuer_url, client_id = self.provider.issuer_url, self.provider.client_id
        now_s = parse_date(date).timestamp()
        ahead_s = now_s - claims["iat"]
        if now_s >= claims["exp"] or ahead_s < -SKEW_S_MIN:
            direction = "ahead of" if ahead_s > 0 else "behind"
            return (
                f"the cluster rejects your ID token, because its clock is {abs(ahead_s):.0f} s {direction} that of"
                f" {issuer_url}: synchronize both clocks"
            )
        return (
            f"the cluster rejects your ID token of {issuer_url}: the apiserver must accept this issuer with the audience"
            f" {client_id!r}, and the token must contain the claim with your name. The apiserver's log contains the reason"
        )
