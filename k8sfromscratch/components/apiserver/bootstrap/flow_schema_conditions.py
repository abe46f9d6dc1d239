"""Updates the condition `Dangling` of FlowSchemas, which is true if the schema's priority level does not exist.

The apiserver ignores such a schema. `kubectl get flowschemas` shows the condition in the column MISSINGPL.
"""

import asyncio
from collections.abc import Container
from datetime import datetime
from typing import TYPE_CHECKING

from k8sfromscratch.api.conditions import condition_of, conditions_of, with_condition
from k8sfromscratch.api.errors import Conflict, NotFound
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import FLOW_SCHEMAS, PRIORITY_LEVEL_CONFIGURATIONS
from k8sfromscratch.api.times import format_time

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.server import ApiServer

HOOK = "priority-and-fairness-config-consumer"
_WATCHED = (FLOW_SCHEMAS, PRIORITY_LEVEL_CONFIGURATIONS)
_LOOK_AGAIN_S = 3600.0


async def start(server: "ApiServer") -> None:
    """Starts the updates. This is a post-start hook."""
    server.tasks.start("flow schema conditions", lambda: _follow(server))


async def _follow(server: "ApiServer") -> None:
    while True:
        levels = {level["metadata"]["name"] for level in server.view.list(PRIORITY_LEVEL_CONFIGURATIONS)}
        changes = [asyncio.create_task(server.view.wait_for_change(each, _LOOK_AGAIN_S)) for each in _WATCHED]
        try:
            for schema in list(server.view.list(FLOW_SCHEMAS)):
                conditions = conditions_with_dangling(schema, levels, server.env.clock.now())
                if conditions != conditions_of(schema):
                    await _write(server, schema, conditions)
            await asyncio.wait(changes, return_when=asyncio.FIRST_COMPLETED)
        finally:
            for change in changes:
                change.cancel()
            await asyncio.gather(*changes, return_exceptions=True)


async def _write(server: "ApiServer", schema: Object, conditions: list[Object]) -> None:
    metadata = schema["metadata"]
    patch = {"metadata": {"resourceVersion": metadata["resourceVersion"]}, "status": {"conditions": conditions}}
    try:
        await server.loopback.patch(FLOW_SCHEMAS, metadata["name"], patch, subresource="status")
    except (Conflict, NotFound):
        return  # the schema has changed, so `_follow` checks it again


def conditions_with_dangling(schema: Object, levels: Container[str], now: datetime) -> list[Object]:
    """Returns the schema's conditions with a correct condition `Dangling`."""
    name = spec_of(schema).get("priorityLevelConfiguration", {}).get("name", "")
    is_missing = name not in levels
    end = "but there is no such object" if is_missing else "and it exists"
    wanted = {
        "type": "Dangling",
        "status": "True" if is_missing else "False",
        "reason": "NotFound" if is_missing else "Found",
        "message": f'This FlowSchema references the PriorityLevelConfiguration object named "{name}" {end}',
    }
    present = condition_of(schema, "Dangling") or {}
    if all(present.get(key) == value for key, value in wanted.items()):
        return conditions_of(schema)
    return with_condition(conditions_of(schema), {**wanted, "lastTransitionTime": format_time(now)})
