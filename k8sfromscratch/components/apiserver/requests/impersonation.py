"""Reads the headers with which a user sends a request as another user, for example `kubectl --as ann --as-group devs`.

    Impersonate-User: ann      Impersonate-Group: devs      Impersonate-Uid: 42      Impersonate-Extra-Reason: drill

Impersonate-Group and Impersonate-Extra-* can occur several times. Commas do not separate values. `decisions.authz`
decides whether the user has the permissions. The request then has only the rights of the impersonated user.
"""

from collections.abc import Callable
from urllib.parse import unquote

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.component_base.http.messages import Request
from k8sfromscratch.components.apiserver.decisions.authz.errors import build_forbidden
from k8sfromscratch.components.apiserver.decisions.authz.impersonation import Denial, Impersonation, impersonate
from k8sfromscratch.components.apiserver.requests.authorization import build_attributes
from k8sfromscratch.components.apiserver.requests.info import RequestInfo
from k8sfromscratch.core.identity.access import Attributes, Decision, UserInfo

_PREFIX = "impersonate-"
_EXTRA = "impersonate-extra-"


def find_impersonation(
    request: Request, info: RequestInfo, user: UserInfo, authorize: Callable[[Attributes], Decision]
) -> Impersonation | None:
    """Returns the user whom the authenticated `user` impersonates, or None if the request has no such headers.

    Raises Forbidden or BadRequest.
    """
    sent = {name: value for name, value in request.headers.items() if name.startswith(_PREFIX)}
    if not sent:
        return None
    name = sent.get("impersonate-user", "")
    if not name:
        raise BadRequest(f"requested {sorted(sent)} without impersonating a user")
    groups = tuple(group for group in request.header_values("impersonate-group") if group)
    extra = {
        unquote(key.removeprefix(_EXTRA)): tuple(request.header_values(key)) for key in sent if key.startswith(_EXTRA)
    }
    wanted = UserInfo(name, groups, sent.get("impersonate-uid", ""), extra)
    result = impersonate(wanted, build_attributes(user, info), authorize)
    if isinstance(result, Denial):
        raise build_forbidden(result.attributes, result.decision)
    return result
