"""Controller for aggregated ClusterRoles."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.objects import Object, labels_of
from k8sfromscratch.api.registry import CLUSTER_ROLES
from k8sfromscratch.api.selectors.labels import parse_object
from k8sfromscratch.client.selecting import Selecting
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, find_labeled, own_key
from k8sfromscratch.components.controller_manager.decisions.identity import clusterrole_aggregation
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Plan


def clusterrole_aggregation_controller(context: Context) -> Controller:
    roles = context.informer(CLUSTER_ROLES)
    aggregated = Selecting(roles, _list_selectors)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns the role if it is aggregated, and the roles that select it before or after the change."""
        selecting = (
            key for role in (old, new) if role is not None for key in aggregated.find_keys("", labels_of(role))
        )
        return dict.fromkeys([*(own_key(old, new) if new and new.get("aggregationRule") else ()), *selecting])

    async def plan(key: str, now: datetime) -> Plan:
        role = roles.store.get(key)
        selectors = map(parse_object, _list_selectors(role or {}))
        found = {objects.name(each): each for selector in selectors for each in find_labeled(roles, "", selector)}
        return clusterrole_aggregation.plan(role, [*found.values()])

    return Controller("clusterrole-aggregation-controller", plan, (Trigger(roles, keys_of),))


def _list_selectors(role: Object) -> Iterable[Object]:
    return (role.get("aggregationRule") or {}).get("clusterRoleSelectors") or ()
