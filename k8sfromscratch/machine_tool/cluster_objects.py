"""Reads the API's objects for a diagnosis, and compares the add-ons with their manifests.

`read` runs on a master. `kfs status` calls the functions that need only a `Reader`.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import annotations_of, key_of, spec_of, status_of
from k8sfromscratch.core import heavy_writer
from k8sfromscratch.machine_tool import application_objects, hand_changes, nodes, objects, volumes
from k8sfromscratch.machine_tool.api import Object, Reader, connect
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.waiting import TIMEOUT_FACTOR

REPLACEABLE_KINDS = ("Deployment", "DaemonSet", "Service", "ConfigMap", "Role", "RoleBinding")
"""Endings of the kinds whose objects a user can delete and deploy again, without a loss of data."""
LOGS_MAX = 4
LOG_S = 3 * TIMEOUT_FACTOR
"""The kubelet of a crashing pod may not respond."""


def read(namespaces: Sequence[str]) -> dict[str, Any]:
    """Returns the result of `list_addons`, and:

    missing, edited    objects of the add-ons, as arguments of kubectl
    moving             the volumes that an interrupted command has left
    heavy_writers      the Events that name the users that fill etcd
    replaceable        those of `edited` that a user may change
    leases             those of kube-system
    last_lines         `namespace/name` of an add-on's pod that crashes → the last line of its log
    applications       the result of `application_objects.read`
    """
    api = connect()
    found = list_addons(api, namespaces)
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
        "moving": list(volumes.read_moves(api)),
        "has_disrupted_workloads": nodes.has_disrupted_workloads(api),
        "heavy_writers": list_heavy_writers(api),
        "replaceable": [_describe(manifest) for manifest in wanted if objects.REPLACEABLE in annotations_of(manifest)],
        "leases": list_leases(api),
        "last_lines": _read_last_lines(found["pods"]),
        "applications": application_objects.read(api, found["pods"]),
    }


def _read_last_lines(pods: Sequence[Object]) -> dict[str, str]:
    crashing = [
        (pod, container["name"])
        for pod in pods
        for container in status_of(pod).get("containerStatuses") or ()
        if container.get("restartCount") and not container.get("ready")
    ]
    lines = {}
    for pod, container in crashing[:LOGS_MAX]:
        path = f"/api/v1/namespaces/{pod['metadata']['namespace']}/pods/{pod['metadata']['name']}/log"
        with suppress(ToolError, OSError):
            lines[key_of(pod)] = connect(LOG_S).request_text("GET", f"{path}?container={container}&tailLines=1") or ""
    return lines


def list_addons(reader: Reader, namespaces: Sequence[str]) -> dict[str, Any]:
    """Returns the result of `nodes.list_workloads`, and:

    drained        the nodes that an interrupted command has left
    unavailable    the name of an APIService → the reason
    """
    found = nodes.list_workloads(namespaces, reader)
    cordoned = [node for node in found["nodes"] if spec_of(node).get("unschedulable")]
    unavailable = {
        key_of(service): condition.get("message", "")
        for service in reader.list_items("/apis/apiregistration.k8s.io/v1/apiservices")
        if (condition := condition_of(service, "Available")) and condition.get("status") == "False"
    }
    drained = [key_of(node) for node in cordoned if nodes.CORDONED in annotations_of(node)]
    return {**found, "drained": drained, "unavailable": unavailable}


def list_heavy_writers(reader: Reader) -> list[Object]:
    return reader.list_items(
        f"/api/v1/namespaces/{heavy_writer.NAMESPACE}/events?fieldSelector={heavy_writer.SELECTOR}"
    )


def list_leases(reader: Reader) -> list[Object]:
    return reader.list_items("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases")


def _describe(manifest: Object) -> str:
    namespace = manifest["metadata"].get("namespace")
    return f"{manifest['kind'].lower()}/{manifest['metadata']['name']}" + (f" -n {namespace}" if namespace else "")


def is_edited(manifest: Object, live: Object) -> bool:
    """The replicas belong to the user, and fields that only the live object has may be defaults."""
    return manifest["kind"].endswith(REPLACEABLE_KINDS) and bool(hand_changes.list_lost_fields(manifest, live))
