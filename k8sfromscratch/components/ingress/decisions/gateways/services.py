"""Plans a Service of type LoadBalancer for each Gateway. It gives the Gateway its own address.

All Gateways share the pods of nginx. Two Gateways can therefore use the same port only if nginx listens at a different
one for each. The Service contains this assignment, so that all replicas know it:

    client ──► 192.0.2.201:80, Service of the Gateway ──► pod:20001, nginx ──► rules of this Gateway
"""

import hashlib
from collections.abc import Iterable, Mapping
from typing import Any

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.components.ingress.decisions.gateways.routing import GatewayState

MANAGED_BY = "gateway.k8sfromscratch.io"
LABELS = {"app.kubernetes.io/managed-by": MANAGED_BY}
OWN_PREFIX = "k8sfromscratch.io/"
"""Only controllers set these annotations, such as the one with the pool of the address."""
OWNER = f"{OWN_PREFIX}gateway"
"""Annotation with `NAMESPACE/NAME` of the Gateway."""
GATEWAY_NAME = "gateway.networking.k8s.io/gateway-name"
LABEL_MAX = 63
FIRST_PORT, LAST_PORT = 20000, 32000
NAME_PART_MAX = 44


def name_service(key: str) -> str:
    """Returns the name of the Service for the Gateway `NAMESPACE/NAME`."""
    readable = key.replace("/", "-").replace(".", "-")[:NAME_PART_MAX].rstrip("-")
    return f"gateway-{readable}-{hashlib.sha256(key.encode()).hexdigest()[:8]}"


def read_ports(service: Mapping[str, Any] | None) -> dict[int, int]:
    """Returns the ports of a Gateway's Service: port for clients -> port of nginx."""
    return {port["port"]: port["targetPort"] for port in spec_of(service or {}).get("ports") or ()}


def requested_address(gateway: Object) -> str:
    """Returns the IP address that the Gateway requests, or ""."""
    wanted = [item.get("value") or "" for item in gateway["spec"].get("addresses") or ()]
    return wanted[0] if len(wanted) == 1 else ""


def plan_services(
    gateways: Mapping[str, GatewayState], services: Iterable[Object], selector: Mapping[str, str]
) -> tuple[list[Object], list[str]]:
    """Returns the Services to create or update, and the names of those to delete. Those to update have a uid.

    `services` are all Services with LABELS in the namespace of nginx's pods. `selector` selects these pods. If nginx
    has no free port for a listener, the listener gets none until another Gateway releases one.
    """
    present = {service["metadata"]["name"]: service for service in services}
    used = {number for service in present.values() for number in read_ports(service).values()}
    free = iter([number for number in range(FIRST_PORT, LAST_PORT) if number not in used])
    wanted: dict[str, Object] = {}
    for key, state in gateways.items():
        if state.ports:
            name = name_service(key)
            known = read_ports(present.get(name))
            ports = {port: known.get(port) or next(free, 0) for port in sorted(state.ports)}
            if ports := {port: number for port, number in ports.items() if number}:
                wanted[name] = _build_service(name, key, state.gateway, ports, selector)
    updated = {name: _merge(present[name], service) if name in present else service for name, service in wanted.items()}
    changed = [service for name, service in updated.items() if service != present.get(name)]
    return changed, [name for name in present if name not in wanted]


def _build_service(
    name: str, key: str, gateway: Object, ports: Mapping[int, int], selector: Mapping[str, str]
) -> Object:
    infrastructure = gateway["spec"].get("infrastructure") or {}
    labels = {**(infrastructure.get("labels") or {}), **LABELS}
    if len(gateway["metadata"]["name"]) <= LABEL_MAX:
        labels[GATEWAY_NAME] = gateway["metadata"]["name"]
    spec: Object = {
        "type": "LoadBalancer",
        "externalTrafficPolicy": "Local",
        "ipFamilyPolicy": "PreferDualStack",
        "selector": dict(selector),
        "ports": [
            {"name": f"port-{port}", "port": port, "targetPort": number, "protocol": "TCP"}
            for port, number in ports.items()
        ],
    }
    if address := requested_address(gateway):
        spec["loadBalancerIP"] = address
    requested = infrastructure.get("annotations") or {}
    annotations = {name: value for name, value in requested.items() if not name.startswith(OWN_PREFIX)}
    annotations[OWNER] = key
    return {"metadata": {"name": name, "labels": labels, "annotations": annotations}, "spec": spec}


def _merge(present: Object, wanted: Object) -> Object:
    """Returns the present Service with the wanted values. It keeps those that others have set, such as node ports."""
    meta, spec = present["metadata"], present["spec"]
    known = {port["port"]: port for port in spec.get("ports") or ()}
    ports = [{**known.get(port["port"], {}), **port} for port in wanted["spec"]["ports"]]
    annotations = {**(meta.get("annotations") or {}), **wanted["metadata"]["annotations"]}
    kept = {key: value for key, value in spec.items() if key != "loadBalancerIP"}
    return {
        **present,
        "metadata": {**meta, "labels": wanted["metadata"]["labels"], "annotations": annotations},
        "spec": {**kept, **wanted["spec"], "ports": ports},
    }
