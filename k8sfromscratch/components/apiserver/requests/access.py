"""Authenticates and authorizes requests.

Impersonation belongs to the authentication: all later steps see only the impersonated user.
"""

from typing import Protocol

from k8sfromscratch.api.errors import Unauthorized
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.requests.authorization import build_attributes
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.requests.impersonation import find_impersonation
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.components.apiserver.store.catalog import CacheView
from k8sfromscratch.core.apiserver.authz.chain import Authorizer
from k8sfromscratch.core.apiserver.authz.errors import build_forbidden
from k8sfromscratch.core.apiserver.authz.types import Attributes, Decision, UserInfo

_ALLOWED = Decision(True)


class Authenticator(Protocol):
    async def authenticate(self, request: Request, view: CacheView) -> UserInfo:
        """Returns the user of a request. Raises Unauthorized."""
        ...


class AccessControl:
    def __init__(self, authenticator: Authenticator | None, authorizer: Authorizer | None, view: CacheView) -> None:
        """Without an authenticator, only requests from the same process are accepted (`Request.direct_user`).

        Without an authorizer, all authenticated users have all permissions.
        """
        self._authenticator, self._authorizer, self._view = authenticator, authorizer, view

    async def authenticate(self, request: Request, info: RequestInfo) -> UserInfo:
        """Returns the impersonated user if the request has one, else the authenticated user.

        Raises Unauthorized, Forbidden, BadRequest.
        """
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
        """Checks whether the user has the permission for the request. Raises Forbidden."""
        attributes = build_attributes(user, info)
        decision = self.decide(attributes)
        if request.record is not None:
            request.record.authorized(decision)
        if not decision.allowed:
            raise build_forbidden(attributes, decision)

    def authorize_create(self, call: Call) -> None:
        """Checks whether the user also has the right `create`, for example for an update of a missing object. Raises Forbidden."""
        attributes = build_attributes(call.user, call.info)._replace(verb="create")
        decision = self.decide(attributes)
        if not decision.allowed:
            raise build_forbidden(attributes, decision)

    def decide(self, attributes: Attributes) -> Decision:
        """Asks the authorizers. The caller enforces the decision."""
        return _ALLOWED if self._authorizer is None else self._authorizer.authorize(attributes, self._view)
