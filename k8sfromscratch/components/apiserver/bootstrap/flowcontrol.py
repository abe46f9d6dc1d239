"""Creates and updates the default FlowSchemas and PriorityLevelConfigurations at each start.

Objects in `requests.decisions.defaults` are mandatory or suggested:

    mandatory    always restored. Users can change only `spec.exempt` of the level `exempt`.
    suggested    restored depending on the annotation apf.kubernetes.io/autoupdate-spec:
                 "true"     restored
                 "false"    not changed
                 missing    restored if no user has changed the spec

Source: the post-start hook priority-and-fairness-config-producer (apiserver/pkg/util/flowcontrol/.../ensurer).
"""

import asyncio
from typing import TYPE_CHECKING

from k8sfromscratch.api.errors import AlreadyExists, Conflict, NotFound
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.registry import FLOW_SCHEMAS, PRIORITY_LEVEL_CONFIGURATIONS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.components.apiserver.bootstrap.flow_schema_conditions import conditions_with_dangling
from k8sfromscratch.components.apiserver.requests.decisions.defaults import (
    MANDATORY_LEVELS,
    MANDATORY_SCHEMAS,
    SUGGESTED_LEVELS,
    SUGGESTED_SCHEMAS,
)
from k8sfromscratch.core.patch.values import copy_object

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.server import ApiServer


AUTOUPDATE = "apf.kubernetes.io/autoupdate-spec"

_WANTED = (
    (PRIORITY_LEVEL_CONFIGURATIONS, MANDATORY_LEVELS, True),
    (PRIORITY_LEVEL_CONFIGURATIONS, SUGGESTED_LEVELS, False),
    (FLOW_SCHEMAS, MANDATORY_SCHEMAS, True),
    (FLOW_SCHEMAS, SUGGESTED_SCHEMAS, False),
)
_LEVELS = frozenset({*MANDATORY_LEVELS, *SUGGESTED_LEVELS})


async def ensure_flow_control(server: "ApiServer") -> None:
    """Creates and updates the objects. This is a post-start hook."""
    async with asyncio.TaskGroup() as group:
        for resource, specs, mandatory in _WANTED:
            for name, spec in specs.items():
                group.create_task(_ensure(server, resource, name, spec, mandatory))


async def _ensure(server: "ApiServer", resource: Resource, name: str, spec: Object, mandatory: bool) -> None:
    present = server.view.get(resource, name)
    wanted = reconcile(present, name, copy_object(spec), mandatory=mandatory)
    if wanted is None:
        return
    if present is None and resource == FLOW_SCHEMAS:
        # `flow_schema_conditions` would otherwise need a request for each of them.
        wanted["status"] = {"conditions": conditions_with_dangling(wanted, _LEVELS, server.env.clock.now())}
    try:
        if present is None:
            await server.create_default(resource, {"apiVersion": resource.api_version, "kind": resource.kind, **wanted})
        else:
            await server.loopback.update(resource, wanted)
    except (AlreadyExists, Conflict, NotFound):
        return  # another apiserver or a user has changed it in the meantime; the next start checks it again


def reconcile(present: Object | None, name: str, spec: Object, *, mandatory: bool) -> Object | None:
    """Returns the object to write, or None if `present` is correct."""
    if present is None:
        return {"metadata": {"name": name, "annotations": {AUTOUPDATE: "true"}}, "spec": spec}
    metadata = present["metadata"]
    notes = metadata.get("annotations") or {}
    if mandatory:
        ours = True
        if "exempt" in spec:
            spec["exempt"] = {**spec["exempt"], **(spec_of(present).get("exempt") or {})}
    else:
        ours = {"true": True, "false": False}.get(notes.get(AUTOUPDATE, ""), metadata.get("generation", 1) == 1)
    annotations = {**notes, AUTOUPDATE: "true" if ours else "false"}
    wanted = {
        **present,
        "metadata": {**metadata, "annotations": annotations},
        "spec": spec if ours else present.get("spec"),
    }
    return None if wanted == present else wanted
