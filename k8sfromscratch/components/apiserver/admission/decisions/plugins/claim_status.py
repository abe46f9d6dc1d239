"""Checks which parts of a ResourceClaim's status a user may change.

The permission for `resourceclaims/status` is not sufficient. These fields need another one in addition (KEP-4817):

    allocation, reservedFor    resourceclaims/binding, in the whole cluster                the scheduler
    devices                    resourceclaims/driver, with the name of each changed driver    drivers

The verbs for drivers have a prefix. `arbitrary-node:update` is sufficient for all claims. `associated-node:update` is
sufficient if the service account's pod runs on the node to which the claim is allocated. The prefix is the same for
`patch`.

Upstream's registry makes these checks, so no flag disables them.
"""

from collections.abc import Iterable, Sequence
from typing import cast

from k8sfromscratch.api import errors
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import RESOURCE_CLAIMS
from k8sfromscratch.api.validation.field import forbidden
from k8sfromscratch.components.apiserver.admission.decisions.plugins.certificates import Authorize
from k8sfromscratch.components.apiserver.decisions.authz.errors import build_forbidden
from k8sfromscratch.components.apiserver.decisions.authz.impersonation import NODE_NAME_EXTRA
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.identity.access import Attributes, UserInfo
from k8sfromscratch.core.identity.service_account_users import split_account_user
from k8sfromscratch.core.view import View

_SAME_NODE, _ALL_NODES = "associated-node:", "arbitrary-node:"


class ClaimStatusRights(Plugin):
    name = "ClaimStatusRights"
    resources = (RESOURCE_CLAIMS,)

    def __init__(self, authorize: Authorize) -> None:
        self._authorize = authorize

    def validate(self, request: AdmissionRequest, view: View) -> None:
        if request.resource != RESOURCE_CLAIMS or request.subresource != "status" or request.obj is None:
            return
        before, after = (status_of(claim or {}) for claim in (request.old, request.obj))
        causes = [
            *self._check_binding(request, view, before, after),
            *self._check_drivers(request, view, before, after),
        ]
        if causes:
            raise errors.invalid(RESOURCE_CLAIMS.kind, request.name, RESOURCE_CLAIMS.group, causes)

    def _check_binding(self, request: AdmissionRequest, view: View, before: Object, after: Object) -> Iterable[Cause]:
        if all((before.get(part) or None) == (after.get(part) or None) for part in ("allocation", "reservedFor")):
            return
        problem = self._find_problem(view, [_describe(request, request.verb, "binding")])
        if problem:
            text = "changing status.allocation or status.reservedFor"
            permission = f'resource="resourceclaims/binding", verb="{request.verb}" permission'
            yield forbidden("status.allocation", f"{text} requires {permission}: {problem}")

    def _check_drivers(self, request: AdmissionRequest, view: View, before: Object, after: Object) -> Iterable[Cause]:
        if not after.get("allocation"):  # a released claim loses the status of all its devices
            return
        node = _find_node(request.user)
        is_near = node is not None and node == _find_allocated_node(after["allocation"])
        verbs = [prefix + request.verb for prefix in ((_SAME_NODE, _ALL_NODES) if is_near else (_ALL_NODES,))]
        for driver in _find_changed_drivers(before, after):
            problem = self._find_problem(
                view, [_describe(request, verb, "driver", request.namespace, driver) for verb in verbs]
            )
            if problem:
                permission = f'resource="resourceclaims/driver", verb="[{" ".join(verbs)}]" permission'
                yield forbidden("status.devices", f"changing status.devices requires {permission}: {problem}")

    def _find_problem(self, view: View, alternatives: Sequence[Attributes]) -> str:
        """Returns why the first permission is missing, or "" if the user has at least one of them."""
        problems = []
        for attributes in alternatives:
            decision = self._authorize(attributes, cast(CachedView, view))
            if decision.allowed:
                return ""
            problems.append(build_forbidden(attributes, decision).message)
        return problems[0]


def _describe(
    request: AdmissionRequest, verb: str, subresource: str, namespace: str = "", name: str = ""
) -> Attributes:
    group, version, plural = RESOURCE_CLAIMS.group, RESOURCE_CLAIMS.version, RESOURCE_CLAIMS.plural
    return Attributes(request.user, verb, namespace, group, version, plural, subresource, name)


def _find_changed_drivers(before: Object, after: Object) -> list[str]:
    """Returns the sorted names of the drivers with a new, changed or missing device in `status.devices`."""
    old, new = (
        {tuple(device.get(part) for part in ("driver", "pool", "device", "shareID")): device for device in devices}
        for devices in (before.get("devices") or (), after.get("devices") or ())
    )
    return sorted({str(key[0]) for key in old.keys() | new.keys() if old.get(key) != new.get(key)})


def _find_node(user: UserInfo) -> str | None:
    """Returns the node of the pod to which the service account's token is bound."""
    nodes = user.extra.get(NODE_NAME_EXTRA, ())
    return nodes[0] if split_account_user(user.name) is not None and len(nodes) == 1 else None


def _find_allocated_node(allocation: Object) -> str:
    """Returns the only node that can use the devices, or "" if the allocation does not name a single one."""
    terms: list[Object] = (allocation.get("nodeSelector") or {}).get("nodeSelectorTerms") or []
    if len(terms) != 1 or terms[0].get("matchExpressions") or len(terms[0].get("matchFields") or ()) != 1:
        return ""
    (field,) = terms[0]["matchFields"]
    is_name = (field.get("key"), field.get("operator"), len(field.get("values") or ())) == ("metadata.name", "In", 1)
    return field["values"][0] if is_name else ""
