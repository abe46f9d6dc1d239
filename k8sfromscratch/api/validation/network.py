"""Validates services, endpoints, ingresses and network policies.

Source: ValidateService and related functions in pkg/apis/core/validation, networking/validation, discovery/validation.
"""

import ipaddress
from collections.abc import Iterator, Sequence
from typing import Any

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, annotations_of, spec_of
from k8sfromscratch.api.validation.containers import PROTOCOLS, validate_port_number, validate_port_reference
from k8sfromscratch.api.validation.field import (
    check_enum,
    check_immutable,
    check_optional_enum,
    check_optional_string,
    check_required_string,
    check_string,
    duplicate,
    find_duplicates,
    forbidden,
    invalid,
    iterate_items,
    required,
    too_many,
)
from k8sfromscratch.api.validation.metadata import validate_labels
from k8sfromscratch.api.validation.selectors import validate_label_selector

SLICE_ENDPOINTS_MAX = 1000
SLICE_ADDRESSES_MAX = 100
SLICE_PORTS_MAX = 20_000
SESSION_TIMEOUT_S_MAX = 86_400

_LINK_LOCAL_MULTICAST = (ipaddress.ip_network("224.0.0.0/24"), ipaddress.ip_network("ff02::/16"))
_MULTICAST_DETAIL = "may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)"
_TYPES = ("ClusterIP", "ExternalName", "LoadBalancer", "NodePort")


def validate_service(obj: Object) -> list[Cause]:
    return _validate_service_spec(obj) + _check_host_bits(obj)


def _validate_service_spec(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    kind = spec.get("type", "")
    causes = check_enum("spec.type", kind, _TYPES)
    causes += _validate_service_ports(spec, kind) + validate_labels(spec.get("selector"), "spec.selector")
    causes += check_enum("spec.sessionAffinity", spec.get("sessionAffinity"), ("ClientIP", "None"))
    timeout = ((spec.get("sessionAffinityConfig") or {}).get("clientIP") or {}).get("timeoutSeconds")
    if timeout is not None and not 0 < timeout <= SESSION_TIMEOUT_S_MAX:
        path = "spec.sessionAffinityConfig.clientIP.timeoutSeconds"
        causes.append(invalid(path, timeout, f"must be greater than 0 and less than {SESSION_TIMEOUT_S_MAX}"))
    causes += _validate_cluster_ips(spec, kind)
    if kind == "ExternalName":
        name = spec.get("externalName") or ""
        causes += (
            check_string("spec.externalName", name.removesuffix("."), names.check_dns_subdomain)
            if name
            else [required("spec.externalName")]
        )
    for index, ip in enumerate(spec.get("externalIPs") or ()):
        causes += _validate_reachable_address(f"spec.externalIPs[{index}]", ip)
    if spec.get("loadBalancerSourceRanges") and kind != "LoadBalancer":
        causes.append(forbidden("spec.LoadBalancerSourceRanges", "may only be used when `type` is 'LoadBalancer'"))
    for index, block in enumerate(spec.get("loadBalancerSourceRanges") or ()):
        causes += check_string(f"spec.loadBalancerSourceRanges[{index}]", block.strip(), names.check_cidr)
    causes += _validate_external_traffic(spec, kind) + _validate_load_balancer(spec, kind)
    causes += check_optional_enum("spec.internalTrafficPolicy", spec.get("internalTrafficPolicy"), ("Cluster", "Local"))
    for index, family in enumerate(spec.get("ipFamilies") or ()):
        causes += check_optional_enum(f"spec.ipFamilies[{index}]", family, ("IPv4", "IPv6"))
    distributions = ("PreferClose", "PreferSameNode", "PreferSameZone")
    causes += check_optional_enum("spec.trafficDistribution", spec.get("trafficDistribution"), distributions)
    return causes + check_optional_enum(
        "spec.ipFamilyPolicy", spec.get("ipFamilyPolicy"), ("PreferDualStack", "RequireDualStack", "SingleStack")
    )


def _validate_load_balancer(spec: Object, kind: str) -> list[Cause]:
    if kind == "LoadBalancer":
        return check_optional_string(
            "spec.loadBalancerClass", spec.get("loadBalancerClass"), names.check_qualified_name
        )
    return [
        forbidden(f"spec.{key}", "may only be used when `type` is 'LoadBalancer'")
        for key in ("allocateLoadBalancerNodePorts", "loadBalancerClass")
        if key in spec
    ]


def _validate_app_protocol(port: Object, path: str) -> list[Cause]:
    return check_optional_string(f"{path}.appProtocol", port.get("appProtocol"), names.check_qualified_name)


def _validate_external_traffic(spec: Object, kind: str) -> list[Cause]:
    policy, port = spec.get("externalTrafficPolicy"), spec.get("healthCheckNodePort")
    external = kind in ("NodePort", "LoadBalancer") or (kind == "ClusterIP" and bool(spec.get("externalIPs")))
    causes: list[Cause] = []
    if policy and not external:
        causes.append(
            invalid("spec.externalTrafficPolicy", policy, "may only be set for externally-accessible services")
        )
    else:
        causes += check_optional_enum("spec.externalTrafficPolicy", policy or None, ("Cluster", "Local"))
    if port and not (kind == "LoadBalancer" and policy == "Local"):
        detail = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'"
        causes.append(invalid("spec.healthCheckNodePort", port, detail))
    return causes


def _validate_reachable_address(path: str, address: str) -> list[Cause]:
    """Rejects addresses that belong to a different machine for each client.

    Otherwise, a Service could redirect its clients to their own local ports.
    """
    causes = check_string(path, address, names.check_ip_address)
    if causes:
        return causes
    ip = ipaddress.ip_address(address)
    for is_rejected, detail in (
        (ip.is_unspecified, f"may not be unspecified ({ip})"),
        (ip.is_loopback, "may not be in the loopback range (127.0.0.0/8, ::1/128)"),
        (ip.is_link_local, "may not be in the link-local range (169.254.0.0/16, fe80::/10)"),
        (any(ip in block for block in _LINK_LOCAL_MULTICAST if block.version == ip.version), _MULTICAST_DETAIL),
    ):
        if is_rejected:
            causes.append(invalid(path, address, detail))
    return causes


def _validate_service_ports(spec: Object, kind: str) -> list[Cause]:
    ports = spec.get("ports") or []
    headless = spec.get("clusterIP") == "None"
    if not ports:
        return [] if headless or kind == "ExternalName" else [required("spec.ports")]
    causes: list[Cause] = []
    seen: set[tuple[Any, Any]] = set()
    seen_node_ports: set[tuple[Any, Any]] = set()
    for at, port in iterate_items(spec, "ports", "spec"):
        if len(ports) > 1 or port.get("name"):
            causes += check_required_string(f"{at}.name", port.get("name"), names.check_dns_label)
        causes += validate_port_number(f"{at}.port", port.get("port", 0))
        causes += check_enum(f"{at}.protocol", port.get("protocol"), PROTOCOLS)
        causes += validate_port_reference(f"{at}.targetPort", port.get("targetPort") or port.get("port") or 0)
        causes += _validate_app_protocol(port, at)
        key = (port.get("protocol"), port.get("port"))
        if key in seen:
            causes.append(duplicate(at, {name: port[name] for name in ("protocol", "port") if name in port}))
        seen.add(key)
        if port.get("nodePort"):
            if kind == "ClusterIP":
                causes.append(forbidden(f"{at}.nodePort", "may not be used when `type` is 'ClusterIP'"))
            causes += validate_port_number(f"{at}.nodePort", port["nodePort"])
            node_key = (port.get("protocol"), port["nodePort"])
            if node_key in seen_node_ports:
                causes.append(duplicate(f"{at}.nodePort", port["nodePort"]))
            seen_node_ports.add(node_key)
    return causes + find_duplicates(
        (f"{at}.name", port.get("name", "")) for at, port in iterate_items(spec, "ports", "spec")
    )


def _validate_cluster_ips(spec: Object, kind: str) -> list[Cause]:
    ips = spec.get("clusterIPs") or ([spec["clusterIP"]] if spec.get("clusterIP") else [])
    families = spec.get("ipFamilies") or ()
    if kind == "ExternalName":
        given = {"clusterIPs": ips, "ipFamilies": families, "ipFamilyPolicy": spec.get("ipFamilyPolicy")}
        return [forbidden(f"spec.{name}", "may not be set for ExternalName services") for name in given if given[name]]
    causes = find_duplicates((f"spec.ipFamilies[{index}]", family) for index, family in enumerate(families))
    if not ips:
        return causes
    if not spec.get("clusterIP"):
        causes.append(invalid("spec.clusterIPs", ips, "must be empty when `clusterIP` is not specified"))
    elif spec["clusterIP"] != ips[0]:
        causes.append(invalid("spec.clusterIPs", ips, "first value must match `clusterIP`"))
    if ips[0] == "None":
        if kind in ("NodePort", "LoadBalancer"):
            causes.append(invalid("spec.clusterIPs[0]", "None", f"may not be set to 'None' for {kind} services"))
        return causes + (
            [invalid("spec.clusterIPs", ips, "'None' must be the first and only value")] if len(ips) > 1 else []
        )
    invalid_ips = [
        cause
        for index, ip in enumerate(ips)
        for cause in check_string(f"spec.clusterIPs[{index}]", ip, names.check_ip_address)
    ]
    return causes + (invalid_ips or _validate_cluster_ip_families(ips, families))


def _validate_cluster_ip_families(ips: Sequence[str], families: Sequence[str]) -> list[Cause]:
    """`ips` are valid addresses. A Service has at most one of each family, in the order of `ipFamilies`."""
    causes = [invalid("spec.clusterIPs", ips, "may only hold up to 2 values")] if len(ips) > 2 else []
    found = [f"IPv{ipaddress.ip_address(ip).version}" for ip in ips]
    if len(set(found)) < len(found):
        causes.append(invalid("spec.clusterIPs", ips, "may specify no more than one IP for each IP family"))
    for index, (ip, actual, family) in enumerate(zip(ips, found, families, strict=False)):
        if actual != family:
            detail = f"expected an {family} value as indicated by `ipFamilies[{index}]`"
            causes.append(invalid(f"spec.clusterIPs[{index}]", ip, detail))
    return causes


def validate_service_update(new: Object, old: Object) -> list[Cause]:
    """Validates an update. Cluster IPs and IP families cannot change, except if the type is or was ExternalName. The
    second ones can be added and removed. Headless Services can change their families.
    """
    causes = _validate_service_spec(new) + _check_host_bits(new, old)
    new_spec, old_spec = spec_of(new), spec_of(old)
    if "ExternalName" not in (new_spec.get("type"), old_spec.get("type")):
        first, first_before = (
            spec.get("clusterIP") or next(iter(spec.get("clusterIPs") or ()), "") for spec in (new_spec, old_spec)
        )
        if first and first_before and first != first_before:
            causes.append(
                invalid("spec.clusterIPs[0]", new_spec.get("clusterIPs") or [first], "may not change once set")
            )
        is_headless = new_spec.get("clusterIP") == old_spec.get("clusterIP") == "None"
        for field, start in (("clusterIPs", 1), *([] if is_headless else [("ipFamilies", 0)])):
            pairs = zip(new_spec.get(field) or (), old_spec.get(field) or (), strict=False)
            causes += [
                invalid(f"spec.{field}[{index}]", new_spec[field], "may not change once set")
                for index, (now, before) in enumerate(pairs)
                if index >= start and now != before
            ]
    if new_spec.get("type") == old_spec.get("type") == "LoadBalancer":
        if (name := new_spec.get("loadBalancerClass")) != old_spec.get("loadBalancerClass"):
            causes.append(invalid("spec.loadBalancerClass", name, "may not change once set"))
        port, port_before = new_spec.get("healthCheckNodePort"), old_spec.get("healthCheckNodePort")
        if new_spec.get("externalTrafficPolicy") == "Local" and port_before and port != port_before:
            causes.append(forbidden("spec.healthCheckNodePort", "field is immutable"))
    return causes


# -- endpoints


def validate_endpoints(obj: Object) -> list[Cause]:
    causes: list[Cause] = []
    for at, subset in iterate_items(obj, "subsets", ""):
        if not subset.get("addresses") and not subset.get("notReadyAddresses"):
            causes.append(required(at, "must specify `addresses` or `notReadyAddresses`"))
        for key in ("addresses", "notReadyAddresses"):
            for at_address, address in iterate_items(subset, key, at):
                causes += _validate_reachable_address(f"{at_address}.ip", address.get("ip", ""))
                if address.get("hostname"):
                    causes += check_string(f"{at_address}.hostname", address["hostname"], names.check_dns_label)
                if address.get("nodeName"):
                    causes += check_string(f"{at_address}.nodeName", address["nodeName"], names.check_dns_subdomain)
        ports = subset.get("ports") or []
        for at_port, port in iterate_items(subset, "ports", at):
            if len(ports) > 1 or port.get("name"):
                causes += check_required_string(f"{at_port}.name", port.get("name"), names.check_dns_label)
            causes += validate_port_number(f"{at_port}.port", port.get("port", 0)) + check_enum(
                f"{at_port}.protocol", port.get("protocol"), PROTOCOLS
            )
            causes += _validate_app_protocol(port, at_port)
    return causes


def validate_endpoint_slice(obj: Object) -> list[Cause]:
    kind = obj.get("addressType", "")
    causes = check_enum("addressType", kind, ("FQDN", "IPv4", "IPv6"))
    count = len(obj.get("endpoints") or ())
    if count > SLICE_ENDPOINTS_MAX:
        return [*causes, too_many("endpoints", count, SLICE_ENDPOINTS_MAX)]
    for at, endpoint in iterate_items(obj, "endpoints", ""):
        addresses = endpoint.get("addresses") or []
        if not addresses:
            causes.append(required(f"{at}.addresses", "must contain at least 1 address"))
        elif len(addresses) > SLICE_ADDRESSES_MAX:
            causes.append(too_many(f"{at}.addresses", len(addresses), SLICE_ADDRESSES_MAX))
        for index, address in enumerate(addresses):
            causes += _validate_slice_address(f"{at}.addresses[{index}]", address, kind)
        if endpoint.get("hostname"):
            causes += check_string(f"{at}.hostname", endpoint["hostname"], names.check_dns_label)
        if endpoint.get("nodeName"):
            causes += check_string(f"{at}.nodeName", endpoint["nodeName"], names.check_dns_subdomain)
        if "hints" in endpoint:
            causes += _validate_hints(endpoint["hints"], f"{at}.hints")
    count = len(obj.get("ports") or ())
    if count > SLICE_PORTS_MAX:
        return [*causes, too_many("ports", count, SLICE_PORTS_MAX)]
    for at, port in iterate_items(obj, "ports", ""):
        if port.get("name"):
            causes += check_string(f"{at}.name", port["name"], names.check_dns_label)
        causes += check_enum(f"{at}.protocol", port.get("protocol"), PROTOCOLS) + _validate_app_protocol(port, at)
    unnamed = [at for at, port in iterate_items(obj, "ports", "") if not port.get("name")]
    causes += [duplicate(f"{at}.name", "") for at in unnamed[1:]]
    return causes + find_duplicates(
        (f"{at}.name", port.get("name", "")) for at, port in iterate_items(obj, "ports", "")
    )


def _validate_hints(hints: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    for key, check in (("forZones", names.check_label_value), ("forNodes", names.check_dns_subdomain)):
        named = [(f"{at}.name", hint.get("name", "")) for at, hint in iterate_items(hints, key, path)]
        causes += [cause for at, name in named for cause in check_string(at, name, check)] + find_duplicates(named)
    return causes


def _validate_slice_address(path: str, address: str, kind: str) -> list[Cause]:
    if kind == "FQDN":
        return check_string(path, address, names.check_dns_subdomain)
    causes = _validate_reachable_address(path, address)
    if kind in ("IPv4", "IPv6") and not names.check_ip_address(address) and (":" in address) != (kind == "IPv6"):
        causes.append(invalid(path, address, f"must be an {kind} address"))
    return causes


def validate_endpoint_slice_update(new: Object, old: Object) -> list[Cause]:
    return validate_endpoint_slice(new) + check_immutable("addressType", new.get("addressType"), old.get("addressType"))


# -- ingresses and network policies


def validate_ingress(obj: Object) -> list[Cause]:
    causes = _validate_ingress_spec(obj)
    annotated = annotations_of(obj).get("kubernetes.io/ingress.class")
    if annotated is not None and spec_of(obj).get("ingressClassName", annotated) != annotated:
        detail = "must match `ingressClassName` when both are specified"
        causes.append(invalid("annotations.kubernetes.io/ingress.class", annotated, detail))
    return causes


def validate_ingress_update(new: Object, old: Object) -> list[Cause]:
    """Validates an update. Only a new Ingress needs equal classes in its annotation and its spec."""
    return _validate_ingress_spec(new)


def _validate_ingress_spec(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes: list[Cause] = []
    if not spec.get("rules") and "defaultBackend" not in spec:
        causes.append(invalid("spec", spec, "either `defaultBackend` or `rules` must be specified"))
    if "defaultBackend" in spec:
        causes += _validate_backend(spec["defaultBackend"], "spec.defaultBackend")
    for at, rule in iterate_items(spec, "rules", "spec"):
        host = rule.get("host") or ""
        if host:
            if not names.check_ip_address(host):
                causes.append(invalid(f"{at}.host", host, "must be a DNS name, not an IP address"))
            causes += check_string(
                f"{at}.host", host, names.check_wildcard_dns_subdomain if "*" in host else names.check_dns_subdomain
            )
        http = rule.get("http")
        if http is not None and not http.get("paths"):
            causes.append(required(f"{at}.http.paths"))
        for at_path, path in iterate_items(http or {}, "paths", f"{at}.http"):
            causes += _validate_ingress_path(path, at_path)
    for at, tls in iterate_items(spec, "tls", "spec"):
        causes += check_optional_string(f"{at}.secretName", tls.get("secretName") or None, names.check_dns_subdomain)
        for index, host in enumerate(tls.get("hosts") or ()):
            causes += check_string(
                f"{at}.hosts[{index}]",
                host,
                names.check_wildcard_dns_subdomain if "*" in host else names.check_dns_subdomain,
            )
    if spec.get("ingressClassName") is not None:
        causes += check_string("spec.ingressClassName", spec["ingressClassName"], names.check_dns_subdomain)
    return causes


def _validate_ingress_path(path: Object, at: str) -> list[Cause]:
    kind, value = path.get("pathType", ""), path.get("path") or ""
    causes: list[Cause] = []
    if not kind:
        causes.append(required(f"{at}.pathType", "pathType must be specified"))
    else:
        causes += check_optional_enum(f"{at}.pathType", kind, ("Exact", "ImplementationSpecific", "Prefix"))
    if (kind in ("Exact", "Prefix") or value) and not value.startswith("/"):
        causes.append(invalid(f"{at}.path", value, "must be an absolute path"))
    if kind in ("Exact", "Prefix"):
        causes += [
            invalid(f"{at}.path", value, f"cannot end with '{part}'") for part in ("/..", "/.") if value.endswith(part)
        ]
        causes += [
            invalid(f"{at}.path", value, f"must not contain '{part}'")
            for part in ("//", "/./", "/../", "%2f", "%2F")
            if part in value
        ]
    return causes + _validate_backend(path.get("backend") or {}, f"{at}.backend")


def _validate_backend(backend: Object, path: str) -> list[Cause]:
    if "service" in backend and "resource" in backend:
        return [invalid(path, "", "cannot set both resource and service backends")]
    if "resource" in backend:
        return _validate_typed_reference(backend["resource"], f"{path}.resource")
    service = backend.get("service")
    if service is None:
        return [invalid(path, "", "resource or service backend is required")]
    causes = check_required_string(f"{path}.service.name", service.get("name"), names.check_dns_label)
    port = service.get("port") or {}
    if port.get("name") and port.get("number"):
        causes.append(invalid(path, "", "cannot set both port name & port number"))
    elif port.get("name"):
        causes += check_string(f"{path}.service.port.name", port["name"], names.check_port_name)
    elif port.get("number"):
        causes += validate_port_number(f"{path}.service.port.number", port["number"])
    else:
        causes.append(required(path, "port name or number is required"))
    return causes


def _validate_typed_reference(reference: Object, path: str) -> list[Cause]:
    causes = check_optional_string(f"{path}.apiGroup", reference.get("apiGroup"), names.check_dns_subdomain)
    for key in ("kind", "name"):
        causes += check_required_string(f"{path}.{key}", reference.get(key), names.check_path_segment)
    return causes


def validate_ingress_class(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = check_required_string("spec.controller", spec.get("controller"), names.check_domain_prefixed_path)
    if "parameters" in spec:
        parameters, at = spec["parameters"], "spec.parameters"
        causes += _validate_typed_reference(parameters, at)
        causes += check_optional_enum(f"{at}.scope", parameters.get("scope"), ("Cluster", "Namespace"))
        causes += check_optional_string(f"{at}.namespace", parameters.get("namespace"), names.check_dns_label)
        if parameters.get("scope") == "Namespace" and "namespace" not in parameters:
            causes.append(required(f"{at}.namespace", "`parameters.scope` is set to 'Namespace'"))
        elif parameters.get("scope") == "Cluster" and "namespace" in parameters:
            causes.append(forbidden(f"{at}.namespace", "`parameters.scope` is set to 'Cluster'"))
    return causes


def validate_ingress_class_update(new: Object, old: Object) -> list[Cause]:
    return validate_ingress_class(new) + check_immutable(
        "spec.controller", spec_of(new).get("controller"), spec_of(old).get("controller")
    )


def validate_network_policy(obj: Object) -> list[Cause]:
    return _validate_policy_spec(obj) + _check_host_bits(obj)


def validate_network_policy_update(new: Object, old: Object) -> list[Cause]:
    return _validate_policy_spec(new) + _check_host_bits(new, old)


def _check_host_bits(obj: Object, old: Object | None = None) -> list[Cause]:
    """Rejects address ranges with host bits.

    Earlier releases accepted them, so updates can keep those of the old object.
    """
    old_blocks = {block for _, block in _iterate_blocks(old or {})}
    return [
        cause
        for path, block in _iterate_blocks(obj)
        if block not in old_blocks and not names.check_cidr(block)
        for cause in check_string(path, block, names.check_cidr_without_host_bits)
    ]


def _iterate_blocks(obj: Object) -> Iterator[tuple[str, str]]:
    """Yields the address ranges of a Service or a NetworkPolicy with their paths."""
    spec = spec_of(obj)
    for index, block in enumerate(spec.get("loadBalancerSourceRanges") or ()):
        yield f"spec.loadBalancerSourceRanges[{index}]", block.strip()
    for key, peers in (("ingress", "from"), ("egress", "to")):
        for at, rule in iterate_items(spec, key, "spec"):
            for at_peer, peer in iterate_items(rule, peers, at):
                block = peer.get("ipBlock") or {}
                yield f"{at_peer}.ipBlock.cidr", block.get("cidr") or ""
                for index, excepted in enumerate(block.get("except") or ()):
                    yield f"{at_peer}.ipBlock.except[{index}]", excepted


def _validate_policy_spec(obj: Object) -> list[Cause]:
    spec = spec_of(obj)
    causes = validate_label_selector(spec.get("podSelector"), "spec.podSelector")
    for key, peers in (("ingress", "from"), ("egress", "to")):
        for at, rule in iterate_items(spec, key, "spec"):
            for at_port, port in iterate_items(rule, "ports", at):
                causes += check_optional_enum(f"{at_port}.protocol", port.get("protocol"), PROTOCOLS)
                if "port" in port:
                    causes += validate_port_reference(f"{at_port}.port", port["port"])
                if "endPort" in port:
                    causes += _validate_end_port(port, f"{at_port}.endPort")
            for at_peer, peer in iterate_items(rule, peers, at):
                causes += _validate_peer(peer, at_peer)
    if len(spec.get("policyTypes") or ()) > 2:
        causes.append(invalid("spec.policyTypes", spec["policyTypes"], "may not specify more than two policyTypes"))
    for index, kind in enumerate(spec.get("policyTypes") or ()):
        causes += check_optional_enum(f"spec.policyTypes[{index}]", kind, ("Egress", "Ingress"))
    return causes


def _validate_end_port(port: Object, path: str) -> list[Cause]:
    first, last = port.get("port"), port["endPort"]
    if first is None:
        return [invalid(path, last, "may not be specified when `port` is not specified")]
    if isinstance(first, str):
        return [invalid(path, last, "may not be specified when `port` is non-numeric")]
    too_low = [invalid(path, last, "must be greater than or equal to `port`")] if last < first else []
    return too_low + validate_port_number(path, last)


def _is_strict_subset(block: str, other: str) -> bool:
    inner, outer = ipaddress.ip_network(block, strict=False), ipaddress.ip_network(other, strict=False)
    return inner.version == outer.version and inner.prefixlen > outer.prefixlen and inner.network_address in outer


def _validate_peer(peer: Object, path: str) -> list[Cause]:
    if "ipBlock" in peer:
        if len(peer) > 1:
            return [forbidden(path, "may not specify both ipBlock and another peer")]
        block = peer["ipBlock"]
        causes = check_required_string(f"{path}.ipBlock.cidr", block.get("cidr"), names.check_cidr)
        for index, excepted in enumerate(block.get("except") or ()):
            at = f"{path}.ipBlock.except[{index}]"
            faults = check_string(at, excepted, names.check_cidr)
            if not faults and not causes and not _is_strict_subset(excepted, block["cidr"]):
                faults.append(invalid(at, excepted, "must be a strict subset of `cidr`"))
            causes += faults
        return causes
    if not peer:
        return [required(path, "must specify a peer")]
    causes = validate_label_selector(peer.get("podSelector"), f"{path}.podSelector")
    return causes + validate_label_selector(peer.get("namespaceSelector"), f"{path}.namespaceSelector")
