"""Controller for the status of ValidatingAdmissionPolicies: warnings about expressions with wrong types."""

from datetime import datetime
from typing import TYPE_CHECKING

from k8sfromscratch.api import registry
from k8sfromscratch.api.errors import NotFound
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import VALIDATING_ADMISSION_POLICIES
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.client import Client
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, own_key
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Patch, Plan

if TYPE_CHECKING:
    from k8sfromscratch.core.cel import CelType

_OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"


def policy_status_controller(context: Context) -> Controller:
    policies = context.informer(VALIDATING_ADMISSION_POLICIES)

    async def plan(key: str, now: datetime) -> Plan:
        policy = policies.store.get(key)
        if policy is None:
            return NOTHING
        generation = policy["metadata"].get("generation", 0)
        if generation <= status_of(policy).get("observedGeneration", 0):
            return NOTHING
        warnings = await _find_warnings(context.client, policy)
        status = {"observedGeneration": generation, "typeChecking": {"expressionWarnings": warnings or None}}
        patch = {"metadata": {"uid": objects.uid(policy)}, "status": status}
        return Plan((Patch(VALIDATING_ADMISSION_POLICIES, None, key, patch, subresource="status"),))

    return Controller("validatingadmissionpolicy-status-controller", plan, (Trigger(policies, own_key),))


async def _find_warnings(client: Client, policy: Object) -> list[Object]:
    # Most clusters have no policies, and CEL takes time and memory to load.
    from k8sfromscratch.core.admission import type_checking
    from k8sfromscratch.core.cel import DYN
    from k8sfromscratch.core.cel.openapi import convert_node

    kinds: list[tuple[str, CelType]] = []
    for group, version, plural in type_checking.list_matched(policy):
        kind = await _find_kind(client, group, version, plural)
        node = await _find_schema(client, group, version, kind) if kind else None
        if node is not None:
            kinds.append((f"{group}/{version}, Kind={kind}", convert_node(node, kind)))
    params = policy["spec"].get("paramKind") or {}
    group, _, version = params.get("apiVersion", "").rpartition("/")
    node = await _find_schema(client, group, version, params["kind"]) if params else None
    return type_checking.find_warnings(policy, kinds, DYN if node is None else convert_node(node, params["kind"]))


async def _find_kind(client: Client, group: str, version: str, plural: str) -> str:
    """Returns the kind of a resource, or an empty text if the apiserver does not serve the resource."""
    built_in = registry.find(group, version, plural)
    if built_in is not None:
        return built_in.kind
    document = await _read(client, f"/apis/{group}/{version}")
    return next((entry["kind"] for entry in document.get("resources") or () if entry["name"] == plural), "")


async def _find_schema(client: Client, group: str, version: str, kind: str) -> SchemaNode | None:
    """Returns the schema of a kind. Reads those of custom resources from the apiserver."""
    try:
        return schema.field_schema((f"{group}/{version}" if group else version, kind))
    except KeyError:
        document = await _read(client, f"/openapi/v3/apis/{group}/{version}")
    wanted = {"group": group, "version": version, "kind": kind}
    for definition in (document.get("components") or {}).get("schemas", {}).values():
        if wanted in definition.get("x-kubernetes-group-version-kind", ()):
            properties = {**definition.get("properties", {}), "metadata": {"$ref": _OBJECT_META}}
            return SchemaNode({**definition, "properties": properties}, schema.find_definition)
    return None


async def _read(client: Client, path: str) -> Object:
    """Returns a document of the apiserver. Returns an empty one if it does not exist."""
    try:
        return await client.get_document(path)
    except NotFound:
        return {}
