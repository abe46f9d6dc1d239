"""Decides about the values that the apiserver allocates for a Service, and keeps if an update omits them.

An address or a node port that leaves a manifest may stay, because a new Service could get the same one.
"""

from collections.abc import Iterator
from typing import Any

from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.components.apiserver.services.decisions.needs import HEADLESS, needs_node_ports, read_allocated


def is_service(manifest: Object) -> bool:
    return (manifest["apiVersion"], manifest["kind"]) == ("v1", "Service")


def _is_headless(service: Object) -> bool:
    spec = spec_of(service)
    return HEADLESS in (spec.get("clusterIP"), *(spec.get("clusterIPs") or ()))


def needs_address(previous: Object, manifest: Object) -> bool:
    """Returns whether a headless Service becomes an ordinary one. Only a new Service gets an address."""
    has_address = not _is_headless(manifest) and spec_of(manifest).get("type") != "ExternalName"
    return is_service(manifest) and _is_headless(previous) and has_address


def _choose_policy(service: Object) -> str:
    spec = spec_of(service)
    is_free = _is_headless(service) and not spec.get("selector")
    return spec.get("ipFamilyPolicy") or ("RequireDualStack" if is_free else "SingleStack")


def release_allocations(body: Object, previous: Object, manifest: Object) -> Object:
    """Returns the body of an update without the IP families and node ports that a new Service would not get."""
    if not is_service(manifest) or spec_of(manifest).get("type") == "ExternalName":
        return body
    spec = dict(spec_of(body))
    if _choose_policy(previous) != _choose_policy(manifest):
        spec["ipFamilyPolicy"] = _choose_policy(manifest)
    if spec.get("type") == "LoadBalancer" and needs_node_ports(spec_of(previous)) and not needs_node_ports(spec):
        spec["ports"] = _omit_node_ports(spec, set(_list_node_ports(body)) - set(_list_node_ports(manifest)))
    return body | {"spec": spec}


def _list_node_ports(service: Object) -> list[int]:
    return [port["nodePort"] for port in spec_of(service).get("ports") or () if port.get("nodePort")]


def _omit_node_ports(spec: Object, numbers: set[int]) -> list[Object]:
    return [
        {key: value for key, value in port.items() if key != "nodePort" or value not in numbers}
        for port in spec.get("ports") or ()
    ]


def list_allocations(service: Object) -> set[str]:
    """Returns what a live Service holds or a manifest requests, such as `the node port 30080`."""
    allocated = read_allocated({"spec": spec_of(service)})
    addresses = {f"the address {address}" for address in allocated.addresses}
    return addresses | {f"the node port {port}" for port in allocated.ports}


def omit_held(manifest: Object, live: Object) -> Object:
    """Returns the manifest without what the live Service holds, so that a dry run can create it beside that."""
    if not is_service(manifest):
        return manifest
    held = read_allocated(live)
    spec = dict(spec_of(manifest))
    if held.addresses & read_allocated({"spec": spec}).addresses:
        spec.pop("clusterIP", None)
        spec.pop("clusterIPs", None)
    if spec.get("healthCheckNodePort") in held.ports:
        del spec["healthCheckNodePort"]
    return manifest | {"spec": spec | {"ports": _omit_node_ports(spec, set(held.ports))}}


def confuses_helm(previous: Object, manifest: Object) -> bool:
    """Returns whether ports change of which two have one number, as those of DNS do. Helm's patch would mix them up."""
    before = list(_list_ports(spec_of(previous)))
    after = list(_list_ports(spec_of(manifest)))
    numbers = [[port.get("port", port.get("containerPort")) for port in ports] for ports in (*before, *after)]
    may_change = before != after or is_service(manifest)  # a user may have edited the ports of a Service
    return may_change and any(len(set(map(str, found))) < len(found) for found in numbers)


def _list_ports(value: Any) -> Iterator[list[Object]]:
    """Yields the lists of ports of a Service or of containers."""
    if isinstance(value, list):
        for item in value:
            yield from _list_ports(item)
    elif isinstance(value, dict):
        if isinstance(value.get("ports"), list):
            yield [port for port in value["ports"] if isinstance(port, dict)]
        yield from _list_ports(list(value.values()))
