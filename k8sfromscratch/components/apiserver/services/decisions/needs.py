"""Determines which cluster IPs and node ports a Service has, needs, and keeps in an update.

type            cluster IP                      node ports
ClusterIP       one per IP family, or "None"    none
NodePort        one per IP family               one per port
LoadBalancer    one per IP family               one per port, unless allocateLoadBalancerNodePorts is false
ExternalName    none                            none

`ipFamilyPolicy` selects the families. The API changes the number of a Service's addresses only if the policy, the
families or the cluster IPs in the request demand it, so that a Service stays the same if the cluster becomes dual-stack.
"""

from collections.abc import Callable, Sequence
from dataclasses import field
from functools import partial
from ipaddress import ip_address

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.families import name_family

HEADLESS = "None"
_NODE_PORT_TYPES = ("NodePort", "LoadBalancer")


@record
class Needs:
    """The cluster IPs and node ports that a Service has."""

    addresses: frozenset[str] = frozenset()
    ports: frozenset[int] = frozenset()


@record
class Wanted:
    """The addresses and ports that a Service needs.

    `addresses` contains (family, requested address or ""). `ports` contains (function that stores the port, requested
    port or 0).
    """

    addresses: list[tuple[str, str]] = field(default_factory=list)
    ports: list[tuple[Callable[[int], None], int]] = field(default_factory=list)


def read_allocated(service: Object) -> Needs:
    """Returns the addresses and ports that a stored Service has."""
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        return Needs()
    addresses = [*(spec.get("clusterIPs") or []), spec.get("clusterIP") or ""]
    ports = _list_node_ports(spec)
    if spec.get("healthCheckNodePort"):
        ports.add(spec["healthCheckNodePort"])
    return Needs(frozenset(normalize_address(a) for a in addresses if a and a != HEADLESS), frozenset(ports))


def normalize_address(address: str) -> str:
    """Returns the spelling that the address has as the name of an IPAddress. Returns an invalid address unchanged."""
    try:
        return str(ip_address(address))
    except ValueError:
        return address


def compute_wanted(service: Object, families: Sequence[str], old: Object | None = None) -> Wanted:
    """Returns what a Service needs before it is written.

    `families` are the cluster's IP families, the default one first. `old` is the stored Service in an update.
    """
    spec = service["spec"]
    if spec.get("type") == "ExternalName":
        for key in ("clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy"):
            spec.pop(key, None)
        return Wanted()
    given = list(spec.get("clusterIPs") or ([spec["clusterIP"]] if spec.get("clusterIP") else []))
    if given[:1] == [HEADLESS]:
        if _keeps_preferred(spec, old):
            pass
        elif spec.get("selector") or spec.get("ipFamilyPolicy") == "SingleStack":
            _set_families(spec, _select_families(spec, given[1:], families))
        else:
            # Its endpoints can have any family, also one that the cluster does not have.
            named = spec.get("ipFamilies") or list(families[:1])
            spec["ipFamilies"] = [*named, *(family for family in ("IPv4", "IPv6") if family not in named)]
            spec.setdefault("ipFamilyPolicy", "RequireDualStack")
        spec["clusterIP"], spec["clusterIPs"] = HEADLESS, [HEADLESS]
        return Wanted()
    selected = [*spec["ipFamilies"]] if _keeps_preferred(spec, old) else _select_families(spec, given, families)
    _set_families(spec, selected)
    addresses = [(family, given[index] if index < len(given) else "") for index, family in enumerate(selected)]
    return Wanted(addresses, _wanted_ports(spec, is_new=old is None))


def find_family_error(
    service: Object, families: Sequence[str], old: Object | None = None
) -> tuple[str, str | Sequence[str], str] | None:
    """Checks the IP families of a Service. Returns the field, its value and the error, or None.

    `old` is the stored Service in an update.
    """
    spec = service["spec"]
    if spec.get("type") == "ExternalName" or _keeps_preferred(spec, old):
        return None
    named, given = spec.get("ipFamilies") or (), spec.get("clusterIPs") or [spec.get("clusterIP")]
    is_free = given[0] == HEADLESS and not spec.get("selector")
    policy = spec.get("ipFamilyPolicy") or ("RequireDualStack" if is_free else "SingleStack")
    for values, before, what in (
        (given, _read_spec(old).get("clusterIPs") or (), "cluster IP"),
        (named, _read_spec(old).get("ipFamilies") or (), "IP family"),
    ):
        plural = "IP families" if what == "IP family" else "cluster IPs"
        if policy == "SingleStack" and len(values) > 1:
            reason = f"must be 'RequireDualStack' or 'PreferDualStack' when multiple {plural} are specified"
            return "spec.ipFamilyPolicy", policy, reason
        if policy != "SingleStack" and 0 < len(values) < len(before):
            return "spec.ipFamilyPolicy", policy, f"must be 'SingleStack' to release the secondary {what}"
    # A headless Service without a selector gets its endpoints from a user. They can have any family.
    if is_free:
        return None
    if policy == "RequireDualStack" and len(families) < 2:
        return "spec.ipFamilyPolicy", policy, "this cluster is not configured for dual-stack services"
    for index, family in enumerate(named):
        if family not in families:
            return f"spec.ipFamilies[{index}]", family, "not configured on this cluster"
    for index, address in enumerate(given):
        if address and address != HEADLESS and name_family(address) not in families:
            return f"spec.clusterIPs[{index}]", given, f"{name_family(address)} is not configured on this cluster"
    return None


def find_port_error(service: Object, old: Object | None) -> tuple[str, int, str] | None:
    """Finds a new node port that the same Service uses for another purpose. Returns the field, its value and the error."""
    spec, before = service["spec"], _read_spec(old)
    if spec.get("type") not in _NODE_PORT_TYPES:
        return None
    health_port, old_health_port = spec.get("healthCheckNodePort"), before.get("healthCheckNodePort")
    stored, reason = _list_node_ports(before), "provided port is already allocated"
    if health_port and health_port != old_health_port and health_port in _list_node_ports(spec):
        return "spec.healthCheckNodePort", health_port, reason
    owners: dict[int, int] = {}
    for index, port in enumerate(spec.get("ports") or ()):
        if not (number := port.get("nodePort")) or number in stored:
            continue
        if number == old_health_port or (old is None and owners.setdefault(number, port["port"]) != port["port"]):
            return f"spec.ports[{index}].nodePort", number, reason
    return None


def set_addresses(service: Object, addresses: Sequence[str], families: Sequence[str]) -> None:
    if addresses:
        service["spec"] |= {"clusterIP": addresses[0], "clusterIPs": list(addresses), "ipFamilies": list(families)}


def keep_allocated(service: Object, old: Object) -> None:
    """Copies allocated values that an update omits from the old Service.

    Removes values that its new type does not have.
    """
    spec, before = dict(service["spec"]), old["spec"]
    if spec.get("type") != "ExternalName" and before.get("type") != "ExternalName":
        for key in ("clusterIP", "clusterIPs", "ipFamilyPolicy"):
            if not spec.get(key) and before.get(key):
                spec[key] = before[key]
        if spec.get("clusterIP") != before.get("clusterIP") and spec.get("clusterIPs") == before.get("clusterIPs"):
            spec["clusterIPs"] = [spec["clusterIP"]]
        if spec.get("ipFamilyPolicy") == "SingleStack":
            # A request that changes only the policy releases the second address.
            for key in ("clusterIPs", "ipFamilies"):
                if len(spec.get(key) or ()) > 1 and spec[key] == before.get(key):
                    spec[key] = spec[key][:1]
    if needs_node_ports(spec) and needs_node_ports(before):
        # The name identifies a port. A node port that the request assigns to another port has moved.
        used = _list_node_ports(spec)
        kept = {
            p.get("name", ""): p.get("nodePort") for p in before.get("ports") or () if p.get("nodePort") not in used
        }
        spec["ports"] = [_with_node_port(port, kept.get(port.get("name", ""))) for port in spec.get("ports") or ()]
    if _has_health_check(spec) and not spec.get("healthCheckNodePort") and before.get("healthCheckNodePort"):
        spec["healthCheckNodePort"] = before["healthCheckNodePort"]
    _drop_fields_of_former_type(spec, before)
    if spec.get("type") != "LoadBalancer" and status_of(service).get("loadBalancer"):
        service["status"] = {**service["status"], "loadBalancer": {}}
    service["spec"] = spec


def _drop_fields_of_former_type(spec: Object, before: Object) -> None:
    """Removes unchanged fields that are not valid for the new type. Validation rejects changed ones."""
    loses_node_ports = before.get("type") in _NODE_PORT_TYPES and spec.get("type") not in _NODE_PORT_TYPES
    if loses_node_ports and spec.get("ports") and _list_node_ports(spec) <= _list_node_ports(before):
        spec["ports"] = [{key: value for key, value in port.items() if key != "nodePort"} for port in spec["ports"]]
    if not _has_health_check(spec):
        _drop_unchanged(spec, before, "healthCheckNodePort")
    if spec.get("type") == "ExternalName" and before.get("type") != "ExternalName":
        _drop_unchanged(spec, before, "clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy")
    if _is_external(before) and not _is_external(spec):
        _drop_unchanged(spec, before, "externalTrafficPolicy")
    if spec.get("type") != "LoadBalancer":
        _drop_unchanged(spec, before, "allocateLoadBalancerNodePorts", "loadBalancerClass")


def _list_node_ports(spec: Object) -> set[int]:
    return {port["nodePort"] for port in spec.get("ports") or () if port.get("nodePort")}


def _has_health_check(spec: Object) -> bool:
    return spec.get("type") == "LoadBalancer" and spec.get("externalTrafficPolicy") == "Local"


def _is_external(spec: Object) -> bool:
    return spec.get("type") in _NODE_PORT_TYPES or (spec.get("type") == "ClusterIP" and bool(spec.get("externalIPs")))


def _drop_unchanged(spec: Object, before: Object, *keys: str) -> None:
    for key in keys:
        if key in spec and spec[key] == before.get(key):
            del spec[key]


def needs_node_ports(spec: Object) -> bool:
    if spec.get("type") == "LoadBalancer":
        return spec.get("allocateLoadBalancerNodePorts") is not False
    return spec.get("type") == "NodePort"


def _with_node_port(port: Object, before: int | None) -> Object:
    return {**port, "nodePort": before} if before and not port.get("nodePort") else dict(port)


def _wanted_ports(spec: Object, *, is_new: bool) -> list[tuple[Callable[[int], None], int]]:
    """Returns the node ports that the Service needs. Only in a new Service do the protocols of a port share one."""
    found: list[tuple[Callable[[int], None], int]] = []
    spec["ports"] = [dict(port) for port in spec.get("ports") or []]
    if not spec["ports"]:
        del spec["ports"]
        return found
    needed = needs_node_ports(spec)
    groups: dict[int, list[Object]] = {}
    for index, port in enumerate(spec["ports"]):
        if needed or port.get("nodePort"):
            groups.setdefault(port["port"] if is_new else index, []).append(port)
    for ports in groups.values():
        given = [port["nodePort"] for port in ports if port.get("nodePort")]
        found += [(partial(_fill_node_ports, ports), number) for number in given or [0]]
    if _has_health_check(spec):
        found.append((partial(_write, spec, "healthCheckNodePort"), spec.get("healthCheckNodePort") or 0))
    return found


def _fill_node_ports(ports: Sequence[Object], value: int) -> None:
    for port in ports:
        port["nodePort"] = port.get("nodePort") or value


def _write(target: Object, key: str, value: int) -> None:
    target[key] = value


def _read_spec(service: Object | None) -> Object:
    return service["spec"] if service is not None else {}


def _keeps_preferred(spec: Object, old: Object | None) -> bool:
    """Returns whether an update leaves the families of a Service with the policy PreferDualStack as they are. Then it
    gets no address of another family, and keeps one that the cluster no longer has.
    """
    before = _read_spec(old)
    return (
        spec.get("ipFamilyPolicy") == before.get("ipFamilyPolicy") == "PreferDualStack"
        and bool(spec.get("clusterIPs"))
        and all(spec.get(key) == before.get(key) for key in ("clusterIPs", "ipFamilies"))
    )


def _select_families(spec: Object, given: Sequence[str], families: Sequence[str]) -> list[str]:
    named = list(spec.get("ipFamilies") or []) or [name_family(address) for address in given] or [families[0]]
    policy = spec.get("ipFamilyPolicy") or "SingleStack"
    if policy == "SingleStack":
        return named[:1]
    return list(dict.fromkeys([*named, *families])) if len(families) > 1 else named


def _set_families(spec: Object, selected: Sequence[str]) -> None:
    spec["ipFamilies"] = list(selected)
    spec.setdefault("ipFamilyPolicy", "SingleStack")
