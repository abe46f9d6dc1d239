"""Helpers that several tests share. Subject: proxy, proxy rules."""

from collections.abc import Iterator
from typing import Any

from k8sfromscratch.components.proxy.decisions.rules import ProxySettings, build_rules
from k8sfromscratch.core.network.nft_table import Table
from k8sfromscratch.core.network.service_ports import build_service_ports

SETTINGS = ProxySettings("10.244.0.0/16", ("192.0.2.10",))
SHORT = {"clientIP": {"timeoutSeconds": 5}}


def service(name: str = "web", **spec: Any) -> dict:
    return {
        "metadata": {"namespace": "default", "name": name},
        "spec": {"clusterIP": "10.96.0.50", "ports": [{"name": "http", "port": 80, "protocol": "TCP"}], **spec},
    }


def endpoint(ip: str, node: str = "a", **conditions: bool) -> dict:
    return {"addresses": [ip], "nodeName": node, "conditions": {"ready": True, **conditions}}


def endpoint_slice(
    *endpoints: dict, name: str = "web", port: int = 8080, protocol: str = "TCP", port_name: str = "http"
) -> dict:
    return {
        "addressType": "IPv4",
        "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": name}},
        "ports": [{"name": port_name, "port": port, "protocol": protocol}],
        "endpoints": list(endpoints),
    }


def cases() -> Iterator[tuple[str, Table]]:
    two = endpoint_slice(endpoint("10.244.0.1", "a"), endpoint("10.244.1.1", "b"))
    node_port = service(type="NodePort", ports=[{"name": "http", "port": 80, "nodePort": 30080}])
    for title, services, slices in (
        ("nothing", [], []),
        ("one", [service()], [two]),
        ("fewer endpoints", [service()], [endpoint_slice(endpoint("10.244.1.1", "b"))]),
        ("none left", [service()], []),
        ("node port", [node_port], [two]),
        (
            "local",
            [
                service(
                    type="NodePort",
                    externalTrafficPolicy="Local",
                    ports=[{"name": "http", "port": 80, "nodePort": 30080}],
                )
            ],
            [two],
        ),
        ("affinity", [service(sessionAffinity="ClientIP", externalIPs=["198.51.100.7"])], [two]),
        ("shorter affinity", [service(sessionAffinity="ClientIP", sessionAffinityConfig=SHORT)], [two]),
        ("many endpoints", [service()], [endpoint_slice(*(endpoint(f"10.244.0.{n}") for n in range(1, 30)))]),
        ("other address", [service(clusterIP="10.96.0.51")], [two]),
        ("balancer", [_balanced()], [two]),
        ("long names", [service("n" * 63)], [endpoint_slice(endpoint("10.244.0.1"), name="n" * 63)]),
    ):
        yield title, build_rules(build_service_ports(services, slices, "a"), SETTINGS)


def _balanced() -> dict:
    balanced = service(
        type="LoadBalancer",
        loadBalancerSourceRanges=["203.0.113.0/24"],
        ports=[{"name": "http", "port": 80, "nodePort": 30081}],
    )
    balanced["status"] = {"loadBalancer": {"ingress": [{"ip": "198.51.100.9"}]}}
    return balanced
