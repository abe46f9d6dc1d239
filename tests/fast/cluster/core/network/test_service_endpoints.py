"""The proxy and the ingress controller choose the same endpoints. Source: pkg/proxy/topology.go."""

import pytest

from k8sfromscratch.components.ingress.decisions.ingresses.cluster import find_endpoints
from k8sfromscratch.core.network.service_ports import build_service_ports

SERVICE = {
    "metadata": {"namespace": "default", "name": "web"},
    "spec": {"clusterIP": "10.96.0.50", "ports": [{"name": "http", "port": 80, "protocol": "TCP"}]},
}


@pytest.mark.parametrize(
    ("conditions", "chosen"),
    [
        pytest.param([{}, {"ready": False}], [0], id="ready is the default"),
        pytest.param([{}, {"ready": True, "terminating": True}], [0, 1], id="publishNotReadyAddresses"),
        pytest.param([{}, {"ready": False, "terminating": True}], [0], id="ready before draining"),
        pytest.param([{"ready": False, "terminating": True}], [0], id="serving is the default"),
        pytest.param([{"ready": False, "serving": True}], [], id="not terminating"),
        pytest.param([{"ready": False, "serving": False, "terminating": True}], [], id="not serving"),
    ],
)
def test_the_conditions_of_endpoints(conditions: list[dict], chosen: list[int]) -> None:
    endpoint_slice = {
        "addressType": "IPv4",
        "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
        "ports": [{"name": "http", "port": 8080}],
        "endpoints": [{"addresses": [f"10.244.1.{n}"], "conditions": each} for n, each in enumerate(conditions)],
    }
    wanted = [f"10.244.1.{n}" for n in chosen]
    port = build_service_ports([SERVICE], [endpoint_slice], "a")["default/web:http"]
    assert [endpoint.ip for endpoint in port.cluster_endpoints] == wanted
    assert find_endpoints([endpoint_slice], "http") == tuple(f"{ip}:8080" for ip in wanted)
