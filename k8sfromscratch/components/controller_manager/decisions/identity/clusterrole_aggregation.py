"""Aggregated ClusterRoles: copies the rules of all ClusterRoles that the selectors of an `aggregationRule` match.

Each rule is copied once.
"""

from collections.abc import Sequence

from k8sfromscratch.api.objects import Object, is_deleting, labels_of
from k8sfromscratch.api.registry import CLUSTER_ROLES
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Patch, Plan


def plan(role: Object | None, roles: Sequence[Object]) -> Plan:
    """Returns the patch of an aggregated ClusterRole if its rules are outdated. `roles` include the selected ones."""
    if role is None or not role.get("aggregationRule") or is_deleting(role):
        return NOTHING
    rules: list[Object] = []
    for selector in role["aggregationRule"].get("clusterRoleSelectors") or ():
        for selected_role in sorted(roles, key=objects.name):
            if objects.uid(selected_role) != objects.uid(role) and matches(selector, labels_of(selected_role)):
                rules += [rule for rule in selected_role.get("rules") or () if rule not in rules]
    if rules == (role.get("rules") or []):
        return NOTHING
    return Plan(
        (Patch(CLUSTER_ROLES, None, objects.name(role), {"metadata": {"uid": objects.uid(role)}, "rules": rules}),)
    )
