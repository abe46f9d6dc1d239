"""Formats the rows of services, endpoints, ingresses and network policies. Each function returns an object's cells."""

from collections.abc import Iterable, Mapping
from datetime import datetime
from itertools import islice
from typing import Any

from k8sfromscratch.api.annotations import DEFAULT_INGRESS_CLASS
from k8sfromscratch.api.columns.text import (
    NONE,
    UNKNOWN,
    UNSET,
    format_age,
    format_labels,
    format_selector_cell,
    shorten_list,
)
from k8sfromscratch.api.objects import Object, annotations_of, spec_of, status_of

_SHOWN_MAX = 3


def format_service(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    cluster_ips = spec.get("clusterIPs") or ([spec["clusterIP"]] if spec.get("clusterIP") else [])
    return [
        obj["metadata"]["name"],
        spec.get("type", ""),
        cluster_ips[0] if cluster_ips else NONE,
        _format_external_ip(obj),
        ",".join(_format_service_port(port) for port in spec.get("ports") or ()) or NONE,
        format_age(obj, now),
        format_labels(spec.get("selector")),
    ]


def _format_service_port(port: Mapping[str, Any]) -> str:
    node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
    return f"{port.get('port', 0)}{node_port}/{port.get('protocol', 'TCP')}"


def _format_external_ip(obj: Object) -> str:
    spec = spec_of(obj)
    external_ips = spec.get("externalIPs") or []
    match spec.get("type"):
        case "ClusterIP" | "NodePort":
            return ",".join(external_ips) or NONE
        case "LoadBalancer":
            return ",".join([*_list_load_balancer_addresses(obj), *external_ips]) or "<pending>"
        case "ExternalName":
            return spec.get("externalName", "")
        case _:
            return UNKNOWN


def _list_load_balancer_addresses(obj: Object) -> list[str]:
    ingress: Iterable[Mapping[str, Any]] = (status_of(obj).get("loadBalancer") or {}).get("ingress") or ()
    return sorted({entry.get("ip") or entry.get("hostname") or "" for entry in ingress} - {""})


def format_endpoints(obj: Object, now: datetime) -> list[Any]:
    shown, count = list[str](), 0
    for subset in obj.get("subsets") or ():
        ips = [endpoint.get("ip", "") for endpoint in subset.get("addresses") or ()]
        ports = subset.get("ports") or ()
        pairs = (_format_host_port(ip, port.get("port", 0)) for port in ports for ip in ips) if ports else ips
        shown += islice(pairs, _SHOWN_MAX)  # there can be millions of pairs
        count += len(ips) * max(len(ports), 1)
    return [obj["metadata"]["name"], shorten_list(shown, _SHOWN_MAX, NONE, count=count), format_age(obj, now)]


def _format_host_port(ip: str, port: int) -> str:
    return f"[{ip}]:{port}" if ":" in ip else f"{ip}:{port}"


def format_endpoint_slice(obj: Object, now: datetime) -> list[Any]:
    ports = [str(port.get("port", "*")) for port in obj.get("ports") or ()]
    addresses = [address for endpoint in obj.get("endpoints") or () for address in endpoint.get("addresses") or ()]
    return [
        obj["metadata"]["name"],
        obj.get("addressType", ""),
        shorten_list(ports, _SHOWN_MAX, UNSET),
        shorten_list(addresses, _SHOWN_MAX, UNSET),
        format_age(obj, now),
    ]


def format_ingress(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    hosts = [rule["host"] for rule in spec.get("rules") or () if rule.get("host")]
    return [
        obj["metadata"]["name"],
        spec.get("ingressClassName") or NONE,
        shorten_list(hosts, _SHOWN_MAX, "*"),
        ",".join(_list_load_balancer_addresses(obj)),
        "80, 443" if spec.get("tls") else "80",
        format_age(obj, now),
    ]


def format_ingress_class(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    reference = spec.get("parameters")
    parameters = NONE
    if reference:
        group = f".{reference['apiGroup']}" if reference.get("apiGroup") else ""
        parameters = f"{reference.get('kind', '')}{group}/{reference.get('name', '')}"
    is_default = annotations_of(obj).get(DEFAULT_INGRESS_CLASS) == "true"
    name = obj["metadata"]["name"] + (" (default)" if is_default else "")
    return [name, spec.get("controller", ""), parameters, format_age(obj, now)]


def format_network_policy(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], format_selector_cell(spec_of(obj).get("podSelector")), format_age(obj, now)]


def format_service_cidr(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], ",".join(spec_of(obj).get("cidrs") or ()), format_age(obj, now)]


def format_ip_address(obj: Object, now: datetime) -> list[Any]:
    ref = spec_of(obj).get("parentRef") or {}
    kind = f"{ref.get('resource', '')}{'.' + ref['group'] if ref.get('group') else ''}"
    return [obj["metadata"]["name"], "/".join(part for part in (kind, ref.get("namespace"), ref.get("name")) if part)]
