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
from k8sfromscratch.api.records import record
from k8sfromscratch.core.network.families import name_family

HEADLESS = "None"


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
    ports = {port["nodePort"] for port in spec.get("ports") or [] if port.get("nodePort")}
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
    return Wanted(addresses, _wanted_ports(spec))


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
        ports = {(p.get("protocol", "TCP"), p["port"]): p.get("nodePort") for p in before.get("ports") or []}
        spec["ports"] = [
            _with_node_port(port, ports.get((port.get("protocol", "TCP"), port["port"])))
            for port in spec.get("ports") or []
        ]
    elif not needs_node_ports(spec) and needs_node_ports(before):
        # Node ports of the former type are released. Validation rejects node ports that the user sets for a ClusterIP
        # Service.
        spec["ports"] = [
            {key: value for key, value in port.items() if key != "nodePort"} for port in spec.get("ports") or []
        ]
    if spec.get("type") != "LoadBalancer" or spec.get("externalTrafficPolicy") != "Local":
        _drop_unchanged(spec, before, "healthCheckNodePort")
    elif not spec.get("healthCheckNodePort") and before.get("healthCheckNodePort"):
        spec["healthCheckNodePort"] = before["healthCheckNodePort"]
    # Fields that are unchanged since the former type, but not valid for the new one, are removed without an error.
    if spec.get("type") == "ExternalName" and before.get("type") != "ExternalName":
        _drop_unchanged(spec, before, "clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy")
    if _is_external(before) and not _is_external(spec):
        _drop_unchanged(spec, before, "externalTrafficPolicy")
    if spec.get("type") != "LoadBalancer":
        _drop_unchanged(spec, before, "allocateLoadBalancerNodePorts", "loadBalancerClass")
        if status_of(service).get("loadBalancer"):
            service["status"] = {**service["status"], "loadBalancer": {}}
    service["spec"] = spec


def _is_external(spec: Object) -> bool:
    return spec.get("type") in ("NodePort", "LoadBalancer") or bool(spec.get("externalIPs"))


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


def _wanted_ports(spec: Object) -> list[tuple[Callable[[int], None], int]]:
    """Returns the node ports that the Service needs. A port with both TCP and UDP has one node port for both."""
    found: list[tuple[Callable[[int], None], int]] = []
    spec["ports"] = [dict(port) for port in spec.get("ports") or []]
    if not spec["ports"]:
        del spec["ports"]
        return found
    needed = needs_node_ports(spec)
    ports_by_number: dict[int, list[Object]] = {}
    for port in spec["ports"]:
        if needed or port.get("nodePort"):
            ports_by_number.setdefault(port["port"], []).append(port)
    for ports in ports_by_number.values():
        given = {port["nodePort"] for port in ports if port.get("nodePort")}
        protocols = [port.get("protocol", "TCP") for port in ports]
        if len(given) <= 1 and len(set(protocols)) == len(protocols):
            found.append((partial(_write_all, ports), next(iter(given), 0)))
        else:
            found += [(partial(_write_all, [port]), port.get("nodePort") or 0) for port in ports]
    if spec.get("type") == "LoadBalancer" and spec.get("externalTrafficPolicy") == "Local":
        found.append((partial(_write, spec, "healthCheckNodePort"), spec.get("healthCheckNodePort") or 0))
    return found


def _write_all(ports: Sequence[Object], value: int) -> None:
    for port in ports:
        port["nodePort"] = value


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
