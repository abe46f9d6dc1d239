"""Authenticates and authorizes requests.

Impersonation belongs to the authentication: all later steps see only the impersonated user.

While the apiserver starts, it lacks roles and service accounts. It then answers 503 instead of 401 and 403, because
clients repeat only that.
"""

from typing import Protocol

from k8sfromscratch.api.errors import Forbidden, ServiceUnavailable, Unauthorized
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.decisions.authn.credentials import Credential, CredentialCheck
from k8sfromscratch.components.apiserver.decisions.authz.chain import Authorizer
from k8sfromscratch.components.apiserver.decisions.authz.errors import build_forbidden
from k8sfromscratch.components.apiserver.requests.authorization import build_attributes
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.impersonation import find_impersonation
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.store.catalog import CacheView
from k8sfromscratch.core.identity.access import Attributes, Decision, UserInfo

_ALLOWED = Decision(True)
_NEED_CREATE = frozenset({"exec", "attach", "portforward"})
"""These subresources of pods need the right `create`, even if a WebSocket begins with GET."""


def build_starting_error() -> ServiceUnavailable:
    return ServiceUnavailable("the server is starting: its caches are not filled yet", retry_after_s=1)


class Authenticator(Protocol):
    async def authenticate(self, request: Request, view: CacheView) -> UserInfo:
        """Returns the user of a request. Raises Unauthorized."""
        ...

    def read_credential(self, request: Request, view: CacheView) -> Credential:
        """Returns the credential with which a request has just been authenticated."""
        ...

    def create_check(self, credential: Credential, view: CacheView) -> CredentialCheck:
        """Returns a function that finds out whether the credential has expired or is revoked."""
        ...


class AccessControl:
    def __init__(self, authenticator: Authenticator | None, authorizer: Authorizer | None, view: CacheView) -> None:
        """Without an authenticator, only requests from the same process are accepted (`Request.direct_user`).

        Without an authorizer, all authenticated users have all permissions.
        """
        self._authenticator, self._authorizer, self._view = authenticator, authorizer, view
        self.is_starting = True
        """True until the caches are filled and the hooks have created the default roles."""

    async def authenticate(self, request: Request, info: RequestInfo) -> UserInfo:
        """Returns the impersonated user if the request has one, else the authenticated user.

        Raises Unauthorized, Forbidden, BadRequest, ServiceUnavailable.
        """
        was_starting = self.is_starting
        try:
            return await self._find_user(request, info)
        except (Unauthorized, Forbidden) as error:
            if was_starting:
                raise build_starting_error() from error
            raise

    async def _find_user(self, request: Request, info: RequestInfo) -> UserInfo:
        if isinstance(request.direct_user, UserInfo):
            user = request.direct_user
        elif self._authenticator is None:
            raise Unauthorized("Unauthorized")
        else:
            user = await self._authenticator.authenticate(request, self._view)
        if request.record is not None:
            request.record.authenticated(user)
        impersonation = find_impersonation(request, info, user, self.decide)
        if impersonation is None:
            return user
        if request.record is not None:
            request.record.impersonated(impersonation.user, impersonation.constraint)
        return impersonation.user

    def authorize(self, request: Request, info: RequestInfo, user: UserInfo) -> None:
        """Checks whether the user has the permission for the request. Raises Forbidden, ServiceUnavailable."""
        attributes = build_attributes(user, info)
        decision = self.decide(attributes)
        if request.record is not None:
            request.record.authorized(decision)
        if not decision.allowed:
            raise build_starting_error() if self.is_starting else build_forbidden(attributes, decision)

    def authorize_create(self, call: Call) -> None:
        """Checks whether the user also has the right `create`, for example for an update of a missing object. Raises Forbidden."""
        attributes = build_attributes(call.user, call.info)._replace(verb="create")
        decision = self.decide(attributes)
        if not decision.allowed:
            raise build_forbidden(attributes, decision)

    def is_still_allowed(self, request: Request, info: RequestInfo, user: UserInfo) -> bool:
        """Returns whether the authenticated `user` could send an open request again. The audit log gets no entry."""
        try:
            impersonation = find_impersonation(request, info, user, self.decide)
        except Forbidden:
            return False
        attributes = build_attributes(user if impersonation is None else impersonation.user, info)
        needs_create = (info.group, info.resource) == ("", "pods") and info.subresource in _NEED_CREATE
        if needs_create and not self.decide(attributes._replace(verb="create")).allowed:
            return False
        return self.decide(attributes).allowed

    def decide(self, attributes: Attributes) -> Decision:
        """Asks the authorizers. The caller enforces the decision."""
        return _ALLOWED if self._authorizer is None else self._authorizer.authorize(attributes, self._view)
