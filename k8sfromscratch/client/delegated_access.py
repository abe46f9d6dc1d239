"""Delegated authentication and authorization: a component's server sends its clients' credentials and requests to the
apiserver for review.

    client certificate or bearer token ─► TokenReview ─► user ─► SubjectAccessReview ─► allowed or not

Results are cached for a short time (`Lifetimes`). If the result is not cached and the apiserver does not respond, the
request fails, so no request is allowed without a review. The kubelet's server and the secure ports of the scheduler and
the controller manager use this module.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Generic, TypeVar

from cryptography import x509
from cryptography.x509.oid import NameOID

from k8sfromscratch.api.errors import ApiError, Forbidden, InternalError, Unauthorized
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import SUBJECT_ACCESS_REVIEWS, TOKEN_REVIEWS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client.rest import Client
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.common.bounded_cache import BoundedCache
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.core.identity.access import ANONYMOUS, UserInfo

K = TypeVar("K")
V = TypeVar("V")

MASTERS = "system:masters"
AUTHENTICATED = "system:authenticated"

REVIEW_TIMEOUT_S = 10.0
"""Upstream's time limit for one review. Prometheus also stops a scrape after 10 s."""
ANSWERS_BYTES_MAX = 1024**2
"""Limit of each cache. A full cache is cleared."""


@record
class Lifetimes:
    """How long a result is cached. The defaults are those of upstream's scheduler and controller manager."""

    token_s: float = 10.0
    allowed_s: float = 10.0
    denied_s: float = 10.0


class DelegatedAccess:
    """Authenticates clients and authorizes their requests. If `tokens` is False, bearer tokens are ignored."""

    def __init__(self, client: Client, env: Env, *, tokens: bool = True, lifetimes: Lifetimes = Lifetimes()) -> None:
        self._client, self._tokens, self._lifetimes = client, tokens, lifetimes
        self._users = _Answers[str, UserInfo](env)
        self._problems = _Answers[tuple[Any, ...], str](env)

    async def authenticate(self, request: Request) -> UserInfo | None:
        """Returns the user, or None for a request without credentials. Raises Unauthorized, or InternalError if the
        apiserver does not respond.
        """
        if request.peer_certificate is not None:
            return user_of(request.peer_certificate)
        scheme, _, token = request.headers.get("authorization", "").partition(" ")
        if not self._tokens or scheme.lower() != "bearer" or not token:
            return None
        user = self._users.get(token)
        if user is None:
            body = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
            status = status_of(await self._ask(TOKEN_REVIEWS, body))
            if not status.get("authenticated"):
                raise Unauthorized(status.get("error") or "the token is not valid")
            found = status.get("user") or {}
            user = UserInfo(found.get("username", ""), tuple(found.get("groups") or ()), found.get("uid", ""))
            self._users.put(token, user, self._lifetimes.token_s)
        return user

    async def problem(self, user: UserInfo, **attributes: Mapping[str, str]) -> str:
        """Returns why the user may not send the request, or "" if it is allowed. `attributes` is `resourceAttributes`
        or `nonResourceAttributes` of a SubjectAccessReview. Raises InternalError if the apiserver does not respond.
        """
        key = (user.name, user.groups, *((kind, *sorted(values.items())) for kind, values in attributes.items()))
        problem = self._problems.get(key)
        if problem is None:
            spec = {"user": user.name, "groups": list(user.groups), "uid": user.uid, **attributes}
            body = {"apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview", "spec": spec}
            status = status_of(await self._ask(SUBJECT_ACCESS_REVIEWS, body))
            problem = "" if status.get("allowed") else status.get("reason") or "not allowed by the apiserver"
            self._problems.put(key, problem, self._lifetimes.denied_s if problem else self._lifetimes.allowed_s)
        return problem

    async def _ask(self, resource: Resource, body: Object) -> Object:
        try:
            async with asyncio.timeout(REVIEW_TIMEOUT_S):
                return await self._client.create(resource, body)
        except (ApiError, TransportError, TimeoutError) as error:
            problem = str(error) or f"no answer in {REVIEW_TIMEOUT_S} s"
            raise InternalError(
                f"access cannot be checked, because the apiserver did not answer a {resource.kind}: {problem}"
            ) from error


def path_guard(access: DelegatedAccess) -> Callable[[Request], Awaitable[None]]:
    """Returns a check for a server whose permissions refer to paths (`nonResourceURLs` in RBAC).

    The check raises Unauthorized, Forbidden, or InternalError if the apiserver does not respond. A client without
    credentials is system:anonymous.
    """

    async def check(request: Request) -> None:
        user = await access.authenticate(request) or ANONYMOUS
        verb = request.method.lower()
        if MASTERS not in user.groups and await access.problem(
            user, nonResourceAttributes={"path": request.path, "verb": verb}
        ):
            raise Forbidden(f'forbidden: User "{user.name}" cannot {verb} path "{request.path}"')
        if request.account is not None and user is not ANONYMOUS:
            request.account.identify(user.owner)

    return check


def user_of(certificate_der: bytes) -> UserInfo:
    """Returns the user in a client certificate that TLS has verified: common name and organizations. Raises
    Unauthorized if the certificate has no common name.
    """
    subject = x509.load_der_x509_certificate(certificate_der).subject
    names = [str(a.value) for a in subject.get_attributes_for_oid(NameOID.COMMON_NAME)]
    if not names:
        raise Unauthorized("the client certificate has no common name")
    groups = tuple(str(a.value) for a in subject.get_attributes_for_oid(NameOID.ORGANIZATION_NAME))
    # If a certificate has several common names, the last one counts. The apiserver and the signer use the same rule.
    return UserInfo(names[-1], (*groups, AUTHENTICATED))


class _Answers(Generic[K, V]):
    """Cache of review results. Each entry has its own time to live."""

    def __init__(self, env: Env) -> None:
        self._clock = env.clock
        self._known = BoundedCache[K, tuple[float, V]](ANSWERS_BYTES_MAX)

    def get(self, key: K) -> V | None:
        until_s, answer = self._known.get(key, (0.0, None))
        return answer if self._clock.monotonic() < until_s else None

    def put(self, key: K, answer: V, lasts_s: float) -> None:
        self._known.put(key, (self._clock.monotonic() + lasts_s, answer))
