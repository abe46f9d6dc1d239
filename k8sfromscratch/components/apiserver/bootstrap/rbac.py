"""Creates and repairs the default RBAC roles and bindings at each start.

Adds missing rules and subjects, and keeps those that users have added. Objects whose annotation
`rbac.authorization.kubernetes.io/autoupdate` is "false" are not changed.

Source: the post-start hook rbac/bootstrap-roles.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING

from k8sfromscratch.api.errors import AlreadyExists, Conflict, NotFound
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.registry import CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client
from k8sfromscratch.components.apiserver.bootstrap.policy import AUTOUPDATE, Item
from k8sfromscratch.components.apiserver.bootstrap.policy_cluster import COMPONENTS, NAMESPACED, PEOPLE, PUBLIC
from k8sfromscratch.components.apiserver.bootstrap.policy_controllers import CONTROLLERS
from k8sfromscratch.components.apiserver.decisions.authz.rules import Rule, covers

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.server import ApiServer

POLICY: tuple[Item, ...] = PEOPLE + PUBLIC + COMPONENTS + CONTROLLERS + NAMESPACED

Create = Callable[[Resource, Object], Awaitable[object]]

_WRITES_AT_ONCE = 16
"""The number of concurrent writes.  etcd syncs concurrent writes to disk together."""


def reconcile(existing: Object | None, wanted: Object) -> Object | None:
    """Returns the object to write, or None if `existing` is correct.

    If the returned binding has another roleRef than `existing`, the caller must delete and create the binding, because a
    roleRef is immutable.
    """
    if existing is None:
        return wanted
    notes = annotations_of(existing)
    if notes.get(AUTOUPDATE) == "false":
        return None
    metadata = dict(existing["metadata"])
    for part in ("labels", "annotations"):
        metadata[part] = {**wanted["metadata"][part], **(metadata.get(part) or {})}
    updated = {**existing, "metadata": metadata}
    if "roleRef" in wanted:
        updated["subjects"] = _with_missing(existing.get("subjects") or [], wanted.get("subjects", []))
        updated["roleRef"] = wanted["roleRef"]
    elif "aggregationRule" in wanted:
        selectors = (existing.get("aggregationRule") or {}).get("clusterRoleSelectors") or []
        updated["aggregationRule"] = {
            "clusterRoleSelectors": _with_missing(selectors, wanted["aggregationRule"]["clusterRoleSelectors"])
        }
    else:
        updated["rules"] = _with_missing_rules(list(existing.get("rules") or ()), wanted["rules"])
    same = all(
        (updated.get(part) or None) == (existing.get(part) or None)
        for part in ("rules", "aggregationRule", "subjects", "roleRef")
    )
    same = same and all(metadata[part] == (existing["metadata"].get(part) or {}) for part in ("labels", "annotations"))
    return None if same else updated


def _with_missing(present: list[Object], wanted: list[Object]) -> list[Object]:
    return [*present, *(item for item in wanted if item not in present)]


def _with_missing_rules(present: list[Object], wanted: list[Object]) -> list[Object]:
    """Adds the wanted rules that the present rules do not cover.

    `covers` is slow, so it is called only for wanted rules without an equal present rule. Usually, all of them exist.
    """
    absent = [rule for rule in wanted if rule not in present]
    held = [Rule.of(rule) for rule in present] if absent else []
    return [*present, *(rule for rule in absent if not covers(held, [Rule.of(rule)]))]


async def bootstrap_roles(server: "ApiServer") -> None:
    """Creates and repairs the default policy. This is a post-start hook and needs the system namespaces."""
    await ensure(server.loopback, POLICY, server.create_default)


async def ensure(client: Client, policy: Sequence[Item], create: Create | None = None) -> int:
    """Creates and repairs the objects of a policy. Returns the number of written objects.

    Without `create`, the client creates missing objects.
    """
    existing: dict[tuple[Resource, str, str], Object] = {}
    for resource in (CLUSTER_ROLES, ROLES, CLUSTER_ROLE_BINDINGS, ROLE_BINDINGS):
        for obj in (await client.list(resource))["items"]:
            existing[resource, obj["metadata"].get("namespace") or "", obj["metadata"]["name"]] = obj
    gate = asyncio.Semaphore(_WRITES_AT_ONCE)

    async def one(resource: Resource, wanted: Object) -> bool:
        key = (resource, wanted["metadata"].get("namespace") or "", wanted["metadata"]["name"])
        async with gate:
            return await _ensure_one(client, create or client.create, resource, existing.get(key), wanted)

    async with asyncio.TaskGroup() as group:
        tasks = [group.create_task(one(resource, wanted)) for resource, wanted in policy]
    return sum(task.result() for task in tasks)


async def _ensure_one(
    client: Client, create: Create, resource: Resource, existing: Object | None, wanted: Object
) -> bool:
    updated = reconcile(existing, wanted)
    if updated is None:
        return False
    metadata = updated["metadata"]
    try:
        if existing is not None and existing.get("roleRef") != updated.get("roleRef"):
            await client.delete(resource, metadata["name"], metadata.get("namespace"), uid=metadata["uid"])
            fresh = {
                key: value for key, value in metadata.items() if key in ("name", "namespace", "labels", "annotations")
            }
            await client.create(resource, {**updated, "metadata": fresh})
        elif existing is None:
            await create(resource, updated)
        else:
            await client.update(resource, updated)
    except (AlreadyExists, Conflict, NotFound):
        return False  # another apiserver or a user has changed it in the meantime; the next start checks it again
    return True
