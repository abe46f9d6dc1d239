"""Helpers that several tests share. Subject: proxy, dual stack."""

from typing import Any

from k8sfromscratch.core.network.families import get_version
from tests.support.runtimes.pod_networks import (
    Place,
)

SERVER, CLIENT, DISTANT = Place("server", 1, 11), Place("client", 1, 12), Place("distant", 2, 13)
CLUSTER_IPS, BALANCER_IPS, EXTERNAL_IPS = (
    ("10.96.0.10", "fd00:10:96::10"),
    ("192.0.2.200", "fd00:2::200"),
    ("198.51.100.7", "2001:db8::7"),
)
NODE_PORT = 30080


def build_objects(**spec: Any) -> tuple[dict[str, Any], list[dict[str, Any]]]:
    service = {
        "metadata": {"namespace": "default", "name": "web"},
        "spec": {
            "type": "LoadBalancer",
            "clusterIPs": [*CLUSTER_IPS],
            "externalIPs": [*EXTERNAL_IPS],
            "ports": [{"port": 80, "protocol": "TCP", "nodePort": NODE_PORT}],
            **spec,
        },
        "status": {"loadBalancer": {"ingress": [{"ip": address} for address in BALANCER_IPS]}},
    }
    slices = [
        {
            "addressType": f"IPv{get_version(address)}",
            "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
            "ports": [{"port": 8080, "protocol": "TCP"}],
            "endpoints": [{"addresses": [address], "conditions": {"ready": True}, "nodeName": "node-1"}],
        }
        for address in SERVER.addresses
    ]
    return service, slices
