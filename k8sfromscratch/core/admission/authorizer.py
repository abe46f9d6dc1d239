"""The CEL variable `authorizer`: expressions of policies and webhooks check the permissions of the request's user.

    authorizer.group('apps').resource('deployments').namespace('x').check('create').allowed()
    authorizer.path('/healthz').check('get').reason()
    authorizer.serviceAccount('default', 'builder').group('').resource('pods').check('list').allowed()
    authorizer.requestResource.check('approve').allowed()         the resource of the request

The caller passes the function that decides, so this module does no I/O. The authorizers never fail, so `errored()` is
always false.

Source: apiserver/pkg/cel/library/authz.go.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.names import check_dns_label, check_dns_subdomain
from k8sfromscratch.api.registry import NAMESPACES
from k8sfromscratch.api.selectors import fields
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.cel import BOOL, STRING, CelEvaluationError, Overload, opaque
from k8sfromscratch.core.cel.values import Opaque
from k8sfromscratch.core.identity.access import Attributes, Decision, UserInfo
from k8sfromscratch.core.identity.service_account_users import build_account_groups

Authorize = Callable[[Attributes], Decision]
"""Decides whether a user may do something, like the apiserver decides about requests."""

AUTHORIZER = opaque("kubernetes.authorization.Authorizer")
PATH_CHECK = opaque("kubernetes.authorization.PathCheck")
GROUP_CHECK = opaque("kubernetes.authorization.GroupCheck")
RESOURCE_CHECK = opaque("kubernetes.authorization.ResourceCheck")
DECISION = opaque("kubernetes.authorization.Decision")

VARIABLES = {"authorizer": AUTHORIZER, "authorizer.requestResource": RESOURCE_CHECK}
CHECK_COST = 350_000
"""The cost of one check. It is high, so that an expression can contain only two of them."""


@dataclass(frozen=True, slots=True)
class _Authorizer(Opaque):
    authorize: Authorize
    user: UserInfo
    cel_type = AUTHORIZER


@dataclass(frozen=True, slots=True)
class _GroupCheck(Opaque):
    authorizer: _Authorizer
    group: str
    cel_type = GROUP_CHECK


@dataclass(frozen=True, slots=True)
class _Check(Opaque):
    """The attributes of a future check. They have no verb yet."""

    authorize: Authorize
    attributes: Attributes

    def decide(self, verb: str) -> "_Decision":
        return _Decision(self.authorize(self.attributes._replace(verb=verb)))


@dataclass(frozen=True, slots=True)
class _PathCheck(_Check):
    cel_type = PATH_CHECK


@dataclass(frozen=True, slots=True)
class _ResourceCheck(_Check):
    cel_type = RESOURCE_CHECK

    def narrow(self, attribute: str, value: str) -> "_ResourceCheck":
        return replace(self, attributes=Attributes(**{**self.attributes._asdict(), attribute: value}))


@dataclass(frozen=True, slots=True)
class _Decision(Opaque):
    decision: Decision
    cel_type = DECISION


def build_values(request: AdmissionRequest, authorize: Authorize) -> Mapping[str, Any]:
    """Returns the values of VARIABLES for a request."""
    authorizer = _Authorizer(authorize, request.user)
    resource = request.requested or request.resource
    # The path of a Namespace contains its own name as the namespace.
    is_namespace = request.resource == NAMESPACES and request.operation != "CREATE"
    attributes = Attributes(
        request.user,
        "",
        request.name if is_namespace else request.namespace,
        resource.group,
        "*",
        resource.plural,
        request.subresource,
        request.name,
    )
    return {"authorizer": authorizer, "authorizer.requestResource": _ResourceCheck(authorize, attributes)}


def _select_path(authorizer: _Authorizer, path: str) -> _PathCheck:
    if not path.strip():
        raise CelEvaluationError("path must not be empty")
    return _PathCheck(authorizer.authorize, Attributes(authorizer.user, "", path=path))


def _select_account(authorizer: _Authorizer, namespace: str, name: str) -> _Authorizer:
    if check_dns_subdomain(name):
        raise CelEvaluationError("Invalid service account name")
    if check_dns_label(namespace):
        raise CelEvaluationError("Invalid service account namespace")
    account = UserInfo(f"system:serviceaccount:{namespace}:{name}", build_account_groups(namespace))
    return _Authorizer(authorizer.authorize, account)


def _select_resource(check: _GroupCheck, resource: str) -> _ResourceCheck:
    if not resource.strip():
        raise CelEvaluationError("resource must not be empty")
    attributes = Attributes(check.authorizer.user, "", group=check.group, version="*", resource=resource)
    return _ResourceCheck(check.authorizer.authorize, attributes)


def _select_fields(check: _ResourceCheck, selector: str) -> _ResourceCheck:
    """Adds a field selector. An invalid one is ignored, so that the check covers all objects."""
    try:
        fields.parse(selector)
    except BadRequest:
        selector = ""
    return check.narrow("field_selector", selector)


def _find_selector_cost(_: _ResourceCheck, selector: str) -> int:
    """Returns the cost of parsing a selector. Every second character can begin a requirement, which costs 50 units."""
    return 10 + len(selector) // 10 + (len(selector) + 1) // 2 * 50


FUNCTIONS = (
    Overload("path", (AUTHORIZER, STRING), PATH_CHECK, _select_path, member=True),
    Overload("group", (AUTHORIZER, STRING), GROUP_CHECK, _GroupCheck, member=True),
    Overload("serviceAccount", (AUTHORIZER, STRING, STRING), AUTHORIZER, _select_account, member=True),
    Overload("resource", (GROUP_CHECK, STRING), RESOURCE_CHECK, _select_resource, member=True),
    *(
        Overload(
            name,
            (RESOURCE_CHECK, STRING),
            RESOURCE_CHECK,
            lambda check, value, name=name: check.narrow(name, value),
            member=True,
        )
        for name in ("subresource", "namespace", "name")
    ),
    Overload(
        "fieldSelector",
        (RESOURCE_CHECK, STRING),
        RESOURCE_CHECK,
        _select_fields,
        member=True,
        cost=_find_selector_cost,
    ),
    # No authorizer of the apiserver uses label selectors.
    Overload(
        "labelSelector",
        (RESOURCE_CHECK, STRING),
        RESOURCE_CHECK,
        lambda check, _: check,
        member=True,
        cost=_find_selector_cost,
    ),
    *(
        Overload(
            "check",
            (checked, STRING),
            DECISION,
            lambda check, verb: check.decide(verb),
            member=True,
            cost=lambda _, __: CHECK_COST - 1,
        )
        for checked in (PATH_CHECK, RESOURCE_CHECK)
    ),
    Overload("allowed", (DECISION,), BOOL, lambda made: made.decision.allowed, member=True),
    Overload("reason", (DECISION,), STRING, lambda made: made.decision.reason, member=True),
    Overload("errored", (DECISION,), BOOL, lambda _: False, member=True),
    Overload("error", (DECISION,), STRING, lambda _: "", member=True),
)
