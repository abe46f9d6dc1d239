"""Controller for aggregated ClusterRoles."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CLUSTER_ROLES
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger
from k8sfromscratch.core import objects
from k8sfromscratch.core.controllers.identity import clusterrole_aggregation
from k8sfromscratch.core.controllers.plan import Plan


def clusterrole_aggregation_controller(context: Context) -> Controller:
    roles = context.informers.get(CLUSTER_ROLES)

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        """Returns all aggregated roles, since each change can affect any of them."""
        return [objects.name(role) for role in roles.store.list() if role.get("aggregationRule")]

    async def plan(key: str, now: datetime) -> Plan:
        return clusterrole_aggregation.plan(roles.store.get(key), roles.store.list())

    return Controller("clusterrole-aggregation-controller", plan, (Trigger(roles, keys_of),))
