"""Endpoints controller: maintains the Endpoints object of each Service for clients that do not read EndpointSlices.

A subset lists ready and unready addresses separately (`subsets`). Terminating pods are
excluded. An object contains at most 1,000 addresses; an annotation marks an object from which addresses were dropped.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.annotations import LAST_CHANGE_TRIGGER
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, labels_of, spec_of
from k8sfromscratch.api.registry import ENDPOINTS
from k8sfromscratch.components.controller_manager.decisions.services import service_backends
from k8sfromscratch.components.controller_manager.decisions.services.subsets import pack_subsets
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Create, Delete, Plan, Update

MANAGED_BY = "endpoints.kubernetes.io/managed-by"
CONTROLLER = "endpoint-controller"
OVER_CAPACITY = "endpoints.kubernetes.io/over-capacity"
MAX_ADDRESSES = 1000


def plan(service: Object | None, pods: Sequence[Object], current: Object | None, now: datetime) -> Plan:
    """Returns the next step for a Service.

    `current` is the existing Endpoints object with the Service's name, or None.
    """
    if service is None:
        # Users may write Endpoints before their Service.
        is_managed = current is not None and labels_of(current).get(MANAGED_BY) == CONTROLLER
        return plan_deletion(current) if is_managed else NOTHING
    if spec_of(service).get("type") == "ExternalName" or not spec_of(service).get("selector"):
        return NOTHING
    publish = bool(spec_of(service).get("publishNotReadyAddresses"))
    backends = [pod for pod in service_backends.backends(service, pods) if publish or not is_deleting(pod)]
    subsets, truncated = _build_subsets(service, backends, publish)
    labels = {**service_backends.service_labels(service), MANAGED_BY: CONTROLLER}
    annotations = {LAST_CHANGE_TRIGGER: service_backends.last_change(service, backends)}
    if truncated:
        annotations[OVER_CAPACITY] = "truncated"
    if current is None:
        metadata = {
            "name": objects.name(service),
            "namespace": objects.namespace(service),
            "labels": labels,
            "annotations": annotations,
        }
        return Plan(
            (Create(ENDPOINTS, {"apiVersion": "v1", "kind": "Endpoints", "metadata": metadata, "subsets": subsets}),)
        )
    if (
        (current.get("subsets") or []) == subsets
        and labels_of(current) == labels
        and (OVER_CAPACITY in annotations_of(current)) == truncated
    ):
        return NOTHING
    changed = objects.copy_with(current, subsets=subsets)
    others = {k: v for k, v in annotations_of(current).items() if k not in (OVER_CAPACITY, LAST_CHANGE_TRIGGER)}
    changed["metadata"] |= {"labels": labels, "annotations": {**others, **annotations}}
    return Plan((Update(ENDPOINTS, changed),))


def plan_deletion(current: Object | None) -> Plan:
    """Deletes the Endpoints of a deleted Service, even if a user has written them."""
    if current is None:
        return NOTHING
    return Plan((Delete(ENDPOINTS, objects.namespace(current), objects.name(current), objects.uid(current)),))


def _build_subsets(service: Object, backends: Sequence[Object], publish: bool) -> tuple[list[dict[str, Any]], bool]:
    """Returns the subsets of the Endpoints object, and true if there were more than MAX_ADDRESSES pods."""
    family = service_backends.families(service)[0]
    needs_no_port = service_backends.is_headless(service) and not spec_of(service).get("ports")
    entries = []
    for pod in sorted(backends, key=lambda pod: not objects.is_pod_ready(pod))[:MAX_ADDRESSES]:
        addresses = service_backends.addresses(pod, family)
        ports = [{key: value for key, value in port.items() if value} for port in service_backends.ports(service, pod)]
        if addresses and (ports or needs_no_port):
            entries.append((_build_address(service, pod, addresses[0]), publish or objects.is_pod_ready(pod), ports))
    return pack_subsets(entries), len(backends) > MAX_ADDRESSES


def _build_address(service: Object, pod: Object, address: str) -> dict[str, Any]:
    entry: dict[str, Any] = {"ip": address, "targetRef": service_backends.target_reference(pod)}
    if hostname := service_backends.hostname(service, pod):
        entry["hostname"] = hostname
    if node_name := spec_of(pod).get("nodeName"):
        entry["nodeName"] = node_name
    return entry
