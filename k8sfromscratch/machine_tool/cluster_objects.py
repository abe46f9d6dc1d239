"""Reads the API's objects for a diagnosis, and compares the add-ons with their manifests. Runs on a master."""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.api import heavy_writer
from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import annotations_of, key_of, spec_of
from k8sfromscratch.machine_tool import drift, nodes, objects, volumes
from k8sfromscratch.machine_tool.api import Object, connect

REPLACEABLE_KINDS = ("Deployment", "DaemonSet", "Service", "ConfigMap", "Role", "RoleBinding")
"""Endings of the kinds whose objects a user can delete and deploy again, without a loss of data."""


def read(namespaces: Sequence[str]) -> dict[str, Any]:
    """Returns the result of `nodes.list_workloads`, and:

    missing, edited    objects of the add-ons, as arguments of kubectl
    drained, moving    the nodes and volumes that an interrupted command has left
    unavailable        the name of an APIService → the reason
    heavy_writers      the Events that name the users that fill etcd
    """
    api = connect()
    found = nodes.list_workloads(namespaces)
    wanted = [
        manifest
        for manifest in objects.read_installed()
        if manifest["kind"] != "Node" and not objects.is_removed(manifest)
    ]
    pairs = [(manifest, api.get(manifest)) for manifest in wanted]
    return {
        **found,
        "missing": [_describe(manifest) for manifest, live in pairs if live is None],
        "edited": [_describe(manifest) for manifest, live in pairs if live and is_edited(manifest, live)],
        "drained": list_drained(found["nodes"]),
        "moving": list(volumes.read_moves(api)),
        "unavailable": list_unavailable(api.list_items("/apis/apiregistration.k8s.io/v1/apiservices")),
        "heavy_writers": api.list_items(
            f"/api/v1/namespaces/{heavy_writer.NAMESPACE}/events?fieldSelector={heavy_writer.SELECTOR}"
        ),
    }


def list_drained(node_objects: Sequence[Object]) -> list[str]:
    cordoned = [node for node in node_objects if spec_of(node).get("unschedulable")]
    return [key_of(node) for node in cordoned if nodes.CORDONED in annotations_of(node)]


def list_unavailable(api_services: Sequence[Object]) -> dict[str, str]:
    conditions = {key_of(service): condition_of(service, "Available") or {} for service in api_services}
    return {
        name: condition.get("message", "")
        for name, condition in conditions.items()
        if condition.get("status") == "False"
    }


def _describe(manifest: Object) -> str:
    namespace = manifest["metadata"].get("namespace")
    return f"{manifest['kind'].lower()}/{manifest['metadata']['name']}" + (f" -n {namespace}" if namespace else "")


def is_edited(manifest: Object, live: Object) -> bool:
    """The replicas belong to the user, and fields that only the live object has may be defaults."""
    return manifest["kind"].endswith(REPLACEABLE_KINDS) and not drift.contains(live, manifest)
