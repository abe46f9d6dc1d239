"""EndpointSlice mirroring: copies Endpoints that users write themselves into EndpointSlices.

A Service without a selector gets its endpoints from a user, for example the address of a database outside the cluster.
kube-proxy and DNS read only EndpointSlices, so the controller creates one slice for each address family and each set of
ports.

It ignores Endpoints of Services with a selector, Endpoints without a Service, Endpoints with the label skip-mirror, and
Endpoints that contain a leader election record.
"""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.api.annotations import LAST_CHANGE_TRIGGER
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, labels_of, spec_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, ENDPOINTS
from k8sfromscratch.components.controller_manager.decisions.services.endpointslice import (
    MANAGED_BY,
    build_ports_key,
    delete_slice,
)
from k8sfromscratch.components.controller_manager.decisions.services.subsets import pack_subsets
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.families import name_family
from k8sfromscratch.core.network.service_endpoints import SERVICE_NAME_LABEL
from k8sfromscratch.core.plan import Create, Plan, Step, Update

CONTROLLER = "endpointslicemirroring-controller.k8s.io"
SKIP_MIRROR = "endpointslice.kubernetes.io/skip-mirror"
LEADER = "control-plane.alpha.kubernetes.io/leader"
ADDRESSES_MAX = 1000
"""Maximum number of addresses in a slice. Upstream uses the same value."""

_READINESS = (("addresses", True), ("notReadyAddresses", False))
_NOT_COPIED = (LAST_CHANGE_TRIGGER, "kubectl.kubernetes.io/last-applied-configuration")

Key = tuple[str, tuple[tuple[str, str, int, str], ...]]
"""An address family, and the ports with name, protocol, number and application protocol."""


def plan(service: Object | None, custom_endpoints: Object | None, slices: Sequence[Object]) -> Plan:
    """Returns the changes to the mirrored slices.

    `custom_endpoints` is the Endpoints object with the Service's name. `slices` are the Service's slices that this
    controller manages.
    """
    present = [endpoint_slice for endpoint_slice in slices if not is_deleting(endpoint_slice)]
    if service is None or custom_endpoints is None or not _is_mirrored(service, custom_endpoints):
        return Plan(tuple(delete_slice(endpoint_slice) for endpoint_slice in present))
    wanted = _build_endpoints_by_key(custom_endpoints)
    template = {
        "labels": _labels(service, custom_endpoints),
        "annotations": {k: v for k, v in annotations_of(custom_endpoints).items() if k not in _NOT_COPIED},
    }
    steps: list[Step] = []
    for endpoint_slice in present:
        is_own = objects.is_controlled_by(endpoint_slice, custom_endpoints)
        endpoints = wanted.pop(_key(endpoint_slice), None) if is_own else None
        if endpoints is None:
            steps.append(delete_slice(endpoint_slice))
        elif (
            (endpoint_slice.get("endpoints") or []) != endpoints
            or labels_of(endpoint_slice) != template["labels"]
            or annotations_of(endpoint_slice) != template["annotations"]
        ):
            changed = objects.copy_with(endpoint_slice, endpoints=endpoints)
            changed["metadata"] |= template
            steps.append(Update(ENDPOINT_SLICES, changed))
    if not is_deleting(custom_endpoints):
        steps[:0] = [_create_slice(custom_endpoints, key, endpoints, template) for key, endpoints in wanted.items()]
    return Plan(tuple(steps))


def _is_mirrored(service: Object, custom_endpoints: Object) -> bool:
    if spec_of(service).get("selector"):
        return False
    return labels_of(custom_endpoints).get(SKIP_MIRROR) != "true" and LEADER not in annotations_of(custom_endpoints)


def _build_endpoints_by_key(custom_endpoints: Object) -> dict[Key, list[dict[str, Any]]]:
    found: dict[Key, list[dict[str, Any]]] = {}
    entries = (
        (address, ready, subset.get("ports") or ())
        for subset in custom_endpoints.get("subsets") or ()
        for field, ready in _READINESS
        for address in subset.get(field) or ()
    )
    for subset in pack_subsets(entries):
        ports = build_ports_key(subset.get("ports") or ())
        for field, ready in _READINESS:
            for address in subset.get(field) or ():
                endpoints = found.setdefault((name_family(address["ip"]), ports), [])
                if len(endpoints) < ADDRESSES_MAX:
                    endpoints.append(_build_endpoint(address, ready))
    return found


def _build_endpoint(address: Object, ready: bool) -> dict[str, Any]:
    optional = {key: address[key] for key in ("hostname", "nodeName", "targetRef") if address.get(key)}
    return {"addresses": [address["ip"]], "conditions": {"ready": ready}, **optional}


def _key(endpoint_slice: Object) -> Key:
    return endpoint_slice.get("addressType", ""), build_ports_key(endpoint_slice.get("ports") or ())


def _labels(service: Object, custom_endpoints: Object) -> dict[str, str]:
    return {**labels_of(custom_endpoints), SERVICE_NAME_LABEL: objects.name(service), MANAGED_BY: CONTROLLER}


def _create_slice(custom_endpoints: Object, key: Key, endpoints: list[dict[str, Any]], template: Object) -> Create:
    family, ports = key
    body = {
        "apiVersion": ENDPOINT_SLICES.api_version,
        "kind": ENDPOINT_SLICES.kind,
        "metadata": {
            "generateName": f"{objects.name(custom_endpoints)}-",
            "namespace": objects.namespace(custom_endpoints),
            "ownerReferences": [objects.controller_reference(ENDPOINTS, custom_endpoints)],
            **template,
        },
        "addressType": family,
        "endpoints": endpoints,
        "ports": [
            {"name": name, "protocol": protocol, "port": port, **({"appProtocol": app} if app else {})}
            for name, protocol, port, app in ports
        ],
    }
    return Create(ENDPOINT_SLICES, body)
