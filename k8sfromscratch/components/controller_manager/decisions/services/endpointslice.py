"""EndpointSlice controller: distributes a Service's endpoints over slices of at most 100 endpoints.

A slice contains endpoints with equal ports. A change updates as few slices as possible. Existing endpoints stay in
their slice. New endpoints go into slices that need an update anyway, then into the fullest slice with enough room, then
into new slices. In this example, one pod of the first slice ends and five pods start:

    100 | 100 | 40      ->      100 (one removed, one added) | 100 | 44

A pod whose node does not exist is not listed, unless the Service publishes addresses that are not ready.

If the Service has a `trafficDistribution`, each ready endpoint gets hints: the zone, and for PreferSameNode also the node
from which kube-proxy should use it. The annotation for Topology Aware Routing has priority (`zone_hints`).
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.annotations import LAST_CHANGE_TRIGGER
from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, spec_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, SERVICES
from k8sfromscratch.components.controller_manager.decisions.services import service_backends, zone_hints
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.service_endpoints import SERVICE_NAME_LABEL
from k8sfromscratch.core.plan import NOTHING, Create, Delete, Emit, Plan, Step, Update

MANAGED_BY = "endpointslice.kubernetes.io/managed-by"
CONTROLLER = "endpointslice-controller.k8s.io"
CLOSE = ("PreferClose", "PreferSameZone", "PreferSameNode")
"""Values of `trafficDistribution` that prefer endpoints of the client's zone. The first is the former name of the
second.
"""

Endpoint = dict[str, Any]
PortsKey = tuple[tuple[str, str, int, str], ...]


def plan(
    service: Object | None,
    pods: Sequence[Object],
    slices: Sequence[Object],
    nodes: Mapping[str, Object],
    now: datetime,
    *,
    max_endpoints: int = 100,
) -> Plan:
    """Returns the changes to a Service's slices. `slices` are those that this controller manages.

    `nodes` contains at least those of the pods. If the Service uses Topology Aware Routing, it must contain all.
    """
    if service is None or spec_of(service).get("type") == "ExternalName" or not spec_of(service).get("selector"):
        # The garbage collector deletes the slices of a deleted Service. If a Service has lost its selector, its slices
        # stay: another controller or a user may manage them now.
        return NOTHING
    backends = service_backends.backends(service, pods)
    steps: list[Step] = []
    if not spec_of(service).get("publishNotReadyAddresses"):
        lost = [pod for pod in backends if _has_missing_node(pod, nodes)]
        steps += [_report_missing_node(service, lost[0])] if lost else []
        backends = [pod for pod in backends if not _has_missing_node(pod, nodes)]
    by_family: dict[str, list[Object]] = {family: [] for family in service_backends.families(service)}
    obsolete: list[Object] = []
    for endpoint_slice in slices:
        # The garbage collector would delete the slice of an earlier Service of that name, with its new endpoints.
        if not is_deleting(endpoint_slice):
            is_own = objects.is_controlled_by(endpoint_slice, service)
            (by_family.get(endpoint_slice.get("addressType", ""), obsolete) if is_own else obsolete).append(
                endpoint_slice
            )
    for family, present in by_family.items():
        steps += _plan_family(service, family, backends, present, nodes, max_endpoints)
    steps += map(delete_slice, obsolete)
    return Plan(tuple(step for step in steps if not (is_deleting(service) and isinstance(step, Create))))


def _has_missing_node(pod: Object, nodes: Mapping[str, Object]) -> bool:
    return "nodeName" in spec_of(pod) and spec_of(pod)["nodeName"] not in nodes


def _report_missing_node(service: Object, pod: Object) -> Emit:
    key, node = key_of(service), spec_of(pod)["nodeName"]
    cause = f"skipping Pod {objects.name(pod)} for Service {key}: Node {node} Not Found"
    text = f"Error updating Endpoint Slices for Service {key}: {cause}"
    return Emit(service, "Warning", "FailedToUpdateEndpointSlices", text)


def _plan_family(
    service: Object,
    family: str,
    backends: Sequence[Object],
    slices: Sequence[Object],
    nodes: Mapping[str, Object],
    max_endpoints: int,
) -> list[Step]:
    """Returns the changes for one address family. Deletes slices with ports that no pod serves any more."""
    groups: dict[PortsKey, dict[str, Endpoint]] = {}
    for pod in backends:
        addresses = service_backends.addresses(pod, family)
        if addresses:
            key = build_ports_key(service_backends.ports(service, pod))
            groups.setdefault(key, {})[objects.uid(pod)] = _build_endpoint(service, pod, addresses[:1], nodes)
    by_ports: dict[PortsKey, list[Object]] = {}
    for endpoint_slice in slices:
        by_ports.setdefault(build_ports_key(endpoint_slice.get("ports") or ()), []).append(endpoint_slice)
    template = {"labels": _labels(service), "annotations": _annotations(service, backends)}
    steps: list[Step] = []
    if zone_hints.is_requested(service):
        ready = {uid: e for group in groups.values() for uid, e in group.items() if e["conditions"]["ready"]}
        steps += _add_zone_hints(service, family, ready, slices, nodes)
    for key, wanted in groups.items():
        steps += _plan_group(service, family, key, wanted, by_ports.pop(key, []), template, max_endpoints)
    leftover = [endpoint_slice for unused in by_ports.values() for endpoint_slice in unused]
    if not groups:
        # A Service without endpoints keeps one empty slice. It shows clients that the controller has processed the
        # Service.
        if leftover:
            keep, *leftover = leftover
            if keep.get("endpoints") or keep.get("ports") or _is_outdated(keep, template):
                steps.append(_update_slice(keep, [], (), template))
        else:
            steps.append(_create_slice(service, family, (), [], template))
    return steps + [delete_slice(endpoint_slice) for endpoint_slice in leftover]


def _add_zone_hints(
    service: Object, family: str, ready: Mapping[str, Endpoint], slices: Sequence[Object], nodes: Mapping[str, Object]
) -> list[Step]:
    """Adds hints to the ready endpoints. Returns an event if this is impossible, or if the slices had no hints."""
    try:
        zones = zone_hints.assign_zones({uid: e.get("zone", "") for uid, e in ready.items()}, nodes.values())
    except zone_hints.NoHints as reason:
        return [Emit(service, "Warning", "TopologyAwareHintsDisabled", f"{reason}, addressType: {family}")]
    for uid, zone in zones.items():
        ready[uid]["hints"] = {"forZones": [{"name": zone}]}
    if any("hints" in endpoint for present in slices for endpoint in present.get("endpoints") or ()):
        return []
    message = f"Topology Aware Hints has been enabled, addressType: {family}"
    return [Emit(service, "Normal", "TopologyAwareHintsEnabled", message)]


def _plan_group(
    service: Object,
    family: str,
    ports: PortsKey,
    wanted: Mapping[str, Endpoint],
    slices: Sequence[Object],
    template: Object,
    max_endpoints: int,
) -> list[Step]:
    """Distributes the endpoints with equal ports over slices. Existing endpoints stay in their slice."""
    new = dict(wanted)
    updated: list[tuple[Object, list[Endpoint]]] = []
    unchanged: list[tuple[Object, list[Endpoint]]] = []
    for endpoint_slice in slices:
        present = endpoint_slice.get("endpoints") or []
        stay = [new.pop(uid) for entry in present if (uid := (entry.get("targetRef") or {}).get("uid", "")) in new]
        changed = (
            len(stay) != len(present)
            or any(a != b for a, b in zip(stay, present, strict=True))
            or _is_outdated(endpoint_slice, template)
        )
        (updated if changed else unchanged).append((endpoint_slice, stay))
    incoming = list(new.values())
    for _, endpoints in sorted(updated, key=lambda pair: len(pair[1]), reverse=True):
        incoming = _fill(endpoints, incoming, max_endpoints)
    # Full slices are created below. The remaining endpoints go into an otherwise unchanged slice if it has enough room.
    remainder = len(incoming) % max_endpoints
    roomy = [pair for pair in unchanged if remainder and len(pair[1]) + remainder <= max_endpoints]
    if roomy:
        fullest = max(roomy, key=lambda pair: len(pair[1]))
        fullest[1].extend(incoming[-remainder:])
        incoming = incoming[:-remainder]
        updated.append(fullest)
    steps: list[Step] = [
        _update_slice(endpoint_slice, endpoints, ports, template) if endpoints else delete_slice(endpoint_slice)
        for endpoint_slice, endpoints in updated
    ]
    chunks = [incoming[start : start + max_endpoints] for start in range(0, len(incoming), max_endpoints)]
    return steps + [_create_slice(service, family, ports, chunk, template) for chunk in chunks]


def _fill(endpoints: list[Endpoint], incoming: list[Endpoint], max_endpoints: int) -> list[Endpoint]:
    room = max(max_endpoints - len(endpoints), 0)
    endpoints.extend(incoming[:room])
    return incoming[room:]


def _build_endpoint(service: Object, pod: Object, addresses: list[str], nodes: Mapping[str, Object]) -> Endpoint:
    """Builds the endpoint of a pod.

    `serving` means that the pod is ready, `terminating` that it is being deleted, and `ready` that it should get new
    connections.
    """
    terminating = is_deleting(pod)
    serving = objects.is_pod_ready(pod)
    ready = bool(spec_of(service).get("publishNotReadyAddresses")) or (serving and not terminating)
    endpoint: Endpoint = {
        "addresses": addresses,
        "conditions": {"ready": ready, "serving": serving, "terminating": terminating},
        "targetRef": service_backends.target_reference(pod),
    }
    if hostname := service_backends.hostname(service, pod):
        endpoint["hostname"] = hostname
    if node_name := spec_of(pod).get("nodeName"):
        endpoint["nodeName"] = node_name
        zone = labels_of(nodes[node_name]).get(zone_hints.ZONE) if node_name in nodes else None
        if zone:
            endpoint["zone"] = zone
    distribution = None if zone_hints.is_requested(service) else spec_of(service).get("trafficDistribution")
    if ready and (hints := _build_hints(distribution, endpoint)):
        endpoint["hints"] = hints
    return endpoint


def _build_hints(distribution: str | None, endpoint: Endpoint) -> Object:
    """Returns the hints for kube-proxy. They are empty if the Service distributes its traffic over the whole cluster."""
    hints: Object = {}
    if distribution in CLOSE and "zone" in endpoint:
        hints["forZones"] = [{"name": endpoint["zone"]}]
    if distribution == "PreferSameNode" and "nodeName" in endpoint:
        hints["forNodes"] = [{"name": endpoint["nodeName"]}]
    return hints


def build_ports_key(ports: Iterable[Mapping[str, Any]]) -> PortsKey:
    return tuple(
        sorted((p.get("name", ""), p.get("protocol", "TCP"), p["port"], p.get("appProtocol", "")) for p in ports)
    )


def _ports(key: PortsKey) -> list[dict[str, Any]]:
    return [
        {"name": name, "protocol": protocol, "port": port, **({"appProtocol": app} if app else {})}
        for name, protocol, port, app in key
    ]


def _labels(service: Object) -> dict[str, str]:
    return {
        **service_backends.service_labels(service),
        SERVICE_NAME_LABEL: objects.name(service),
        MANAGED_BY: CONTROLLER,
    }


def _annotations(service: Object, backends: Sequence[Object]) -> dict[str, str]:
    return {LAST_CHANGE_TRIGGER: service_backends.last_change(service, backends)}


def _is_outdated(endpoint_slice: Object, template: Object) -> bool:
    """Returns whether the labels of the slice have changed. A different trigger time does not justify an update."""
    return labels_of(endpoint_slice) != template["labels"]


def _create_slice(service: Object, family: str, ports: PortsKey, endpoints: list[Endpoint], template: Object) -> Create:
    metadata = {
        "generateName": f"{objects.name(service)}-",
        "namespace": objects.namespace(service),
        "ownerReferences": [objects.controller_reference(SERVICES, service)],
        **template,
    }
    body = {"addressType": family, "endpoints": endpoints, "ports": _ports(ports)}
    return Create(
        ENDPOINT_SLICES,
        {"apiVersion": ENDPOINT_SLICES.api_version, "kind": ENDPOINT_SLICES.kind, "metadata": metadata, **body},
    )


def _update_slice(endpoint_slice: Object, endpoints: list[Endpoint], ports: PortsKey, template: Object) -> Update:
    changed = objects.copy_with(endpoint_slice, endpoints=endpoints, ports=_ports(ports))
    changed["metadata"] |= template
    return Update(ENDPOINT_SLICES, changed)


def delete_slice(endpoint_slice: Object) -> Delete:
    return Delete(
        ENDPOINT_SLICES, objects.namespace(endpoint_slice), objects.name(endpoint_slice), objects.uid(endpoint_slice)
    )
