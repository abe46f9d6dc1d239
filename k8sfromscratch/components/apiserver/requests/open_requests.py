"""Ends watches and streams whose credentials have expired or are revoked, or whose users have lost the right for them.

    request ─► its credential ─► group of the requests with this credential ─► one check every CHECK_S

`decisions.authn.credentials` decides what happens to a request. `Response.end` ends a watch normally, and the
budget's account closes a connection, or one stream of HTTP/2. The events of a watch do not pass through this module.

The checks read only the caches, so they continue while etcd or an OIDC issuer is unavailable. Requests of users in the
same process have no credentials, and are not checked.

A service account's token counts for another minute after its expiry. A token is revoked in these cases: the account,
pod, Secret or node of a token is deleted; a bootstrap token is deleted or expires; the apiserver no longer accepts the
issuer, the key or the claims of an OIDC token. A watch of a node or of the Ingress controller ends within about a
minute after they no longer need its object. A client that does not read the end loses its connection, or its stream of
HTTP/2, 5 s later. An outage of an OIDC issuer ends no request. CAs, keys of service accounts and static tokens change
only with a restart, which ends all requests.
"""

import asyncio
import logging
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable
from functools import partial

from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES
from k8sfromscratch.component_base.http.messages import Connection, Request, Response, Upgrade
from k8sfromscratch.component_base.long_work import Pace
from k8sfromscratch.components.apiserver.decisions.authn.credentials import (
    Credential,
    CredentialCheck,
    Standing,
    choose_action,
)
from k8sfromscratch.components.apiserver.decisions.authn.revocation import USERS, read_entries
from k8sfromscratch.components.apiserver.requests.access import AccessControl, Authenticator
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.store.catalog import CacheView
from k8sfromscratch.core.identity.access import UserInfo

log = logging.getLogger(__name__)

TICK_S = 1.0
"""The longest time until the revocation of a node causes a check."""
CHECK_S = 5.0
"""The time between two checks of a credential."""
RIGHTS_S = 60.0
"""The time between two checks of the rights of all requests. They also follow each change of a role or a binding.

The rights of nodes and of the Ingress controller depend on objects such as pods, which change too often for that.
"""

_RBAC = (ROLES, ROLE_BINDINGS, CLUSTER_ROLES, CLUSTER_ROLE_BINDINGS)


class _OpenRequest:
    __slots__ = ("credential", "end", "ending_since_s", "info", "request")

    def __init__(self, request: Request, info: RequestInfo, credential: Credential) -> None:
        self.request = request
        self.info = info
        self.credential = credential
        self.end: Callable[[], None] | None = None
        """Ends a watch normally."""
        self.ending_since_s: float | None = None
        """The time of the first one of the checks that have failed in a row."""


class _Group:
    """The open requests that have the same credential."""

    __slots__ = ("check", "credential", "has_ending", "requests")

    def __init__(self, credential: Credential) -> None:
        self.credential = credential
        self.requests: dict[_OpenRequest, None] = {}
        self.check: CredentialCheck | None = None
        """The first check creates it, because most uploads end before that."""
        self.has_ending = False
        """Whether a request has failed the last check, so that the next one must close or keep it."""


class OpenRequests:
    """The requests that can last long, by their credentials."""

    def __init__(self, authenticator: Authenticator | None, access: AccessControl, view: CacheView) -> None:
        self._authenticator = authenticator
        self._access = access
        self._view = view
        self._groups: dict[Credential, _Group] = {}
        """A group exists only while it has a request."""
        self._has_requests = asyncio.Event()

    async def follow_upload(self, request: Request, info: RequestInfo) -> None:
        """Receives the body of an authenticated request, and checks the request meanwhile. Raises ApiError."""
        opened = self._add(request, info)
        try:
            await request.read_body()
        finally:
            self._remove(opened)

    async def follow(
        self, request: Request, info: RequestInfo, respond: Callable[[], Awaitable[Response | Upgrade]]
    ) -> Response | Upgrade:
        """Returns the response to an authenticated request, and checks the request until this response has ended."""
        opened = self._add(request, info)
        try:
            response = await respond()
        except BaseException:
            self._remove(opened)
            raise
        if opened is None:
            return response
        remove = partial(self._remove, opened)
        if isinstance(response, Upgrade):
            return Upgrade(_FollowedUpgrade(response, remove).run)
        if isinstance(response.body, bytes):
            remove()
        else:
            opened.end = response.end if info.verb == "watch" else None
            response.body = _FollowedChunks(response.body, remove)
        return response

    def _add(self, request: Request, info: RequestInfo) -> _OpenRequest | None:
        if self._authenticator is None or isinstance(request.direct_user, UserInfo):
            return None
        credential = self._authenticator.read_credential(request, self._view)
        group = self._groups.setdefault(credential, _Group(credential))
        opened = _OpenRequest(request, info, group.credential)  # the requests share one copy of the token
        group.requests[opened] = None
        self._has_requests.set()
        return opened

    def _remove(self, opened: _OpenRequest | None) -> None:
        if opened is not None:
            requests = self._groups[opened.credential].requests
            del requests[opened]
            if not requests:
                del self._groups[opened.credential]

    async def run(self) -> None:
        """Checks the open requests until canceled. Start it when the caches are filled."""
        loop = asyncio.get_running_loop()
        check_at_s = rights_at_s = loop.time()
        checked_revocations: tuple[dict[str, str], dict[str, str]] = ({}, {})
        checked_rbac: list[int] = []
        while True:
            if not self._groups:
                self._has_requests.clear()
                await self._has_requests.wait()
            await asyncio.sleep(TICK_S)
            now_s = loop.time()
            revocations = (read_entries(self._view), read_entries(self._view, USERS))
            if now_s < check_at_s and revocations == checked_revocations:
                continue
            rbac = [self._view.changes(resource) for resource in _RBAC]
            are_rights_due = now_s >= rights_at_s or rbac != checked_rbac
            if are_rights_due:
                rights_at_s = now_s + RIGHTS_S
            check_at_s = now_s + CHECK_S
            checked_revocations = revocations
            checked_rbac = rbac
            await self._check_groups(are_rights_due=are_rights_due)

    async def _check_groups(self, *, are_rights_due: bool) -> None:
        assert self._authenticator is not None
        pace = Pace()
        for group in list(self._groups.values()):
            if group.check is None:
                group.check = self._authenticator.create_check(group.credential, self._view)
            requests = group.requests
            standing = group.check()
            if are_rights_due or standing.validity != "valid" or group.has_ending:
                for opened in list(requests):
                    if opened in requests:  # it can have ended during a pause
                        self._check_request(opened, standing)
                    if pace.is_due():
                        await pace.pause()
                group.has_ending = any(opened.ending_since_s is not None for opened in requests)
            if pace.is_due():
                await pace.pause()

    def _check_request(self, opened: _OpenRequest, standing: Standing) -> None:
        request, info = opened.request, opened.info
        now_s = asyncio.get_running_loop().time()
        since_s = now_s if opened.ending_since_s is None else opened.ending_since_s
        has_right = standing.user is not None and self._access.is_still_allowed(request, info, standing.user)
        action = choose_action(
            standing.validity, has_right=has_right, is_watch=info.verb == "watch", ending_for_s=now_s - since_s
        )
        opened.ending_since_s = None if action == "keep" else since_s
        if action == "keep":
            return
        log.debug(
            "ending %s from %s: credential %s, allowed: %s", request.path, request.remote, standing.validity, has_right
        )
        if opened.end is not None:
            opened.end()
        if action == "close" and request.account is not None:
            request.account.evict("its credential has expired or is revoked, or its user has lost the right")


class _FollowedChunks:
    """A response body that calls `on_closed` once: when the server closes it, or drops it before it is sent.

    The server must keep this object while it sends the chunks, which it does to call `aclose`.
    """

    def __init__(self, chunks: AsyncIterator[bytes], on_closed: Callable[[], None]) -> None:
        self._chunks = chunks
        self._on_closed = weakref.finalize(self, on_closed)

    def __aiter__(self) -> AsyncIterator[bytes]:
        return self._chunks  # so a loop over the chunks has no further cost

    def __anext__(self) -> Awaitable[bytes]:
        return anext(self._chunks)

    async def aclose(self) -> None:
        self._on_closed()
        close = getattr(self._chunks, "aclose", None)
        if close is not None:
            await close()


class _FollowedUpgrade:
    """An upgrade that calls `on_closed` once: when it has run, or when the server drops it before that."""

    def __init__(self, upgrade: Upgrade, on_closed: Callable[[], None]) -> None:
        self._upgrade = upgrade
        self._on_closed = weakref.finalize(self, on_closed)

    async def run(self, connection: Connection) -> None:
        try:
            await self._upgrade.run(connection)
        finally:
            self._on_closed()
