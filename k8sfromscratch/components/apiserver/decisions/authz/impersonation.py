"""Impersonation: decides whether a user can send a request as another user.

There are five modes. The first one that allows the request applies:

    mode               impersonated user                            needed permissions
    associated-node    the node on which the service account runs   impersonate:associated-node, on nodes
    arbitrary-node     system:node:NAME                             impersonate:arbitrary-node, on nodes
    serviceaccount     system:serviceaccount:NAMESPACE:NAME         impersonate:serviceaccount, on serviceaccounts
    user-info          all other users                              impersonate:user-info, on users, groups, uids, userextras
    (legacy)           all users                                    impersonate, on the same resources

The first four modes are *constrained* (KEP-5284): they also need the permission for the request itself, with a verb such
as `impersonate-on:user-info:list` on `pods`. In the first three, the request can name only a user, because the groups of
nodes and service accounts are fixed.

Source: apiserver/pkg/endpoints/filters/impersonation.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import replace

from k8sfromscratch.api import names
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.decisions.authz.node import NODE_USER_PREFIX, NODES_GROUP
from k8sfromscratch.core.identity.access import ANONYMOUS, Attributes, Decision, UserInfo
from k8sfromscratch.core.identity.service_account_users import build_account_groups, split_account_user

AUTHENTICATION = "authentication.k8s.io"
AUTHENTICATED, UNAUTHENTICATED = "system:authenticated", "system:unauthenticated"
PRIVILEGED = "system:masters"
NODE_NAME_EXTRA = "authentication.kubernetes.io/node-name"
"""Extra value of a service account token: the node on which its pod runs."""

_EXTRA_PATH = re.compile(r"[A-Za-z0-9/\-._~%!$&'()*+,;=:]+")


@record
class Impersonation:
    """The impersonated user, and the verb that allowed it: `impersonate:user-info`, or empty for the legacy mode."""

    user: UserInfo
    constraint: str


@record
class Denial:
    """The impersonation is denied. `decision` contains the reason of the first check that failed."""

    attributes: Attributes
    decision: Decision


def impersonate(
    wanted: UserInfo, request: Attributes, authorize: Callable[[Attributes], Decision]
) -> Impersonation | Denial:
    """Decides about a request that `request.user` sends as `wanted`, the user that its headers describe."""
    first: Denial | None = None
    for mode in (*_list_constrained_modes(wanted, request.user), ""):
        denial = _find_denial(mode, wanted, request, authorize)
        if denial is None:
            return Impersonation(_complete_groups(mode, wanted), f"impersonate:{mode}" if mode else "")
        first = first or denial
    assert first is not None, "the legacy mode applies to all users"
    return first


def _list_constrained_modes(wanted: UserInfo, requester: UserInfo) -> Iterator[str]:
    """Yields the modes that apply to this user."""
    has_only_name = not (wanted.groups or wanted.uid or wanted.extra)
    node = _node_name(wanted.name)
    if node:
        runs_on = requester.extra.get(NODE_NAME_EXTRA, ())
        if has_only_name and split_account_user(requester.name) and runs_on == (node,):
            yield "associated-node"
        if has_only_name:
            yield "arbitrary-node"
    elif split_account_user(wanted.name):
        if has_only_name:
            yield "serviceaccount"
    else:
        yield "user-info"


def _find_denial(
    mode: str, wanted: UserInfo, request: Attributes, authorize: Callable[[Attributes], Decision]
) -> Denial | None:
    """Returns the first check of the mode that fails, or None."""
    for attributes, problem in _list_checks(mode, wanted, request):
        decision = Decision(False, problem) if problem else authorize(attributes)
        if not decision.allowed:
            return Denial(attributes, decision)
    return None


def _list_checks(mode: str, wanted: UserInfo, request: Attributes) -> Iterator[tuple[Attributes, str]]:
    """Yields the permissions that the requester needs, each with a problem that no permission solves."""
    verb, group = (f"impersonate:{mode}", AUTHENTICATION) if mode else ("impersonate", "")
    if mode:
        yield request._replace(verb=f"impersonate-on:{mode}:{request.verb}"), ""

    def build(resource: str, name: str, api_group: str = AUTHENTICATION, **fields: str) -> Attributes:
        return Attributes(request.user, verb, group=api_group, version="v1", resource=resource, name=name, **fields)

    account, node = split_account_user(wanted.name), _node_name(wanted.name)
    if account:
        yield build("serviceaccounts", account[1], group, namespace=account[0]), ""
    elif mode and node:
        # The permission for the associated node applies to each node on which the service account runs.
        yield build("nodes", "*" if mode == "associated-node" else node), ""
    else:
        yield build("users", wanted.name, group), ""
    if wanted.uid:
        yield build("uids", wanted.uid), ""
    for name in wanted.groups:
        is_privileged = bool(mode) and name == PRIVILEGED
        yield (
            build("groups", name, group),
            f"impersonating the {PRIVILEGED} group is not allowed" if is_privileged else "",
        )
    for key, values in wanted.extra.items():
        problem = _find_extra_problem(key) if mode else ""
        for value in values:
            yield build("userextras", value, subresource=key), problem


def _find_extra_problem(key: str) -> str:
    domain, _, path = key.partition("/")
    if names.check_dns_subdomain(domain) or not _EXTRA_PATH.fullmatch(path):
        return f'impersonating an invalid key in extra is not allowed: "{key}" must be a domain-prefixed path'
    return ""


def _complete_groups(mode: str, wanted: UserInfo) -> UserInfo:
    """Adds the groups that the user always has."""
    groups, account = list(wanted.groups), split_account_user(wanted.name)
    if account and not groups:
        groups = list(build_account_groups(account[0]))
    if mode in ("associated-node", "arbitrary-node"):
        groups = [NODES_GROUP]
    if AUTHENTICATED not in groups and UNAUTHENTICATED not in groups:
        groups.append(UNAUTHENTICATED if wanted.name == ANONYMOUS.name else AUTHENTICATED)
    return replace(wanted, groups=tuple(groups))


def _node_name(user: str) -> str:
    """Returns the name of the node, or an empty string if the user is not a node."""
    name = user.removeprefix(NODE_USER_PREFIX)
    return "" if name == user or names.check_dns_subdomain(name) else name
