"""Prevents privilege escalation: users cannot grant rights that they do not have.

To write a Role, a user needs all of its rights in that namespace. To write a binding, the user needs all rights of the
role. The verbs `escalate` (for roles) and `bind` (for the role of a binding) replace these rights. Upstream does this
check in the storage of these resources. Here it is an admission plugin, which is always enabled with RBAC.
"""

from collections.abc import Sequence
from typing import Any, cast

from k8sfromscratch.api.errors import forbidden
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.decisions.authz.chain import MASTERS_GROUP, AuthorizerChain
from k8sfromscratch.components.apiserver.decisions.authz.rbac import RBAC_GROUP, RbacAuthorizer, find_role_key
from k8sfromscratch.components.apiserver.decisions.authz.rules import Rule, find_uncovered
from k8sfromscratch.components.apiserver.decisions.authz.view import CachedView
from k8sfromscratch.core.admission.types import AdmissionRequest, Plugin
from k8sfromscratch.core.identity.access import Attributes, UserInfo
from k8sfromscratch.core.view import View

_LISTED_MAX = 20
"""The maximum number of missing rights in an error message."""


class EscalationCheck(Plugin):
    name = "RBACEscalationCheck"

    def __init__(self, chain: AuthorizerChain, rbac: RbacAuthorizer) -> None:
        self._chain, self._rbac = chain, rbac

    def mutate(self, request: AdmissionRequest, view: View) -> None:
        return None

    def validate(self, request: AdmissionRequest, view: View) -> None:
        obj = request.obj
        # The view of the apiserver is a CachedView. The authorizers need one for their indexes.
        cached = cast(CachedView, view)
        if (
            request.resource.group != RBAC_GROUP
            or request.operation not in ("CREATE", "UPDATE")
            or obj is None
            or MASTERS_GROUP in request.user.groups
        ):
            return
        match request.resource.plural:
            case "roles" | "clusterroles":
                self._check_role(request, obj, cached)
            case "rolebindings" | "clusterrolebindings":
                self._check_binding(request, obj, cached)

    def _check_role(self, request: AdmissionRequest, obj: dict[str, Any], view: CachedView) -> None:
        old = request.old or {}
        if request.old is not None and all(
            (obj.get(part) or None) == (old.get(part) or None) for part in ("rules", "aggregationRule")
        ):
            return
        if self._has_right(request.user, "escalate", request.namespace, request.resource.plural, request.name, view):
            return
        wanted = [Rule.of(rule) for rule in obj.get("rules") or ()]
        if obj.get("aggregationRule"):
            # The rules of the aggregated role are not known yet, so the user needs all rights.
            wanted = [Rule(*[frozenset("*")] * 3), Rule(frozenset("*"), urls=frozenset("*"))]
        self._check_rights(request.resource, request.name, request.namespace, request.user, wanted, view)

    def _check_binding(self, request: AdmissionRequest, obj: dict[str, Any], view: CachedView) -> None:
        old = request.old
        if old is not None and all(
            (obj.get(part) or None) == (old.get(part) or None) for part in ("roleRef", "subjects")
        ):
            return
        namespace, role = find_role_key(obj)
        if self._has_right(
            request.user, "bind", request.namespace, "roles" if namespace else "clusterroles", role, view
        ):
            return
        rules = self._rbac.find_role_rules((namespace, role), view)
        if rules is None:
            kind = "role" if namespace else "clusterrole"
            raise forbidden(
                request.resource.plural,
                request.name,
                RBAC_GROUP,
                f'{kind}.{RBAC_GROUP} "{role}" not found, so its rights cannot be checked',
            )
        self._check_rights(request.resource, request.name, request.namespace, request.user, rules, view)

    def _has_right(self, user: UserInfo, verb: str, namespace: str, resource: str, name: str, view: CachedView) -> bool:
        attributes = Attributes(user, verb, namespace, RBAC_GROUP, "v1", resource, "", name)
        return self._chain.authorize(attributes, view).allowed

    def _check_rights(
        self, resource: Resource, name: str, namespace: str, user: UserInfo, wanted: Sequence[Rule], view: CachedView
    ) -> None:
        held, missing_roles = self._rbac.list_rules(user, namespace, view)
        missing = find_uncovered(held, wanted)
        if not missing:
            return
        listed = [_format_rule(rule) for rule in sorted(missing, key=_format_rule)]
        if len(listed) > _LISTED_MAX:
            listed[_LISTED_MAX:] = [f"and {len(listed) - _LISTED_MAX} more"]
        groups = " ".join(f'"{group}"' for group in user.groups)
        unresolved = f"; resolution errors: [{', '.join(missing_roles)}]" if missing_roles else ""
        reason = (
            f'user "{user.name}" (groups=[{groups}]) is attempting to grant RBAC permissions not currently held:\n'
            + "\n".join(listed)
            + unresolved
        )
        raise forbidden(resource.plural, name, RBAC_GROUP, reason)


def _format_rule(rule: Rule) -> str:
    fields = {
        "APIGroups": rule.groups,
        "Resources": rule.resources,
        "ResourceNames": rule.names,
        "NonResourceURLs": rule.urls,
        "Verbs": rule.verbs,
    }
    parts = [
        f"{name}:[" + ", ".join(f'"{value}"' for value in sorted(values)) + "]"
        for name, values in fields.items()
        if values
    ]
    return "{" + ", ".join(parts) + "}"
