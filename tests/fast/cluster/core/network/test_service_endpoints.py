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


@pytest.mark.parametrize(
    ("suspects", "chosen"),
    [
        pytest.param({"node-0"}, [1], id="by its node"),
        pytest.param({"10.244.1.1"}, [0], id="by its address"),
        pytest.param({"node-0", "node-1"}, [0, 1], id="no other one is ready"),
    ],
)
def test_endpoints_on_silent_nodes_are_the_last_choice(suspects: set[str], chosen: list[int]) -> None:
    endpoint_slice = {
        "addressType": "IPv4",
        "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
        "ports": [{"name": "http", "port": 8080}],
        "endpoints": [
            {"addresses": [f"10.244.1.{n}"], "nodeName": f"node-{n}", "conditions": {"ready": n < 2}} for n in range(3)
        ],
    }
    wanted = [f"10.244.1.{n}" for n in chosen]
    port = build_service_ports([SERVICE], [endpoint_slice], "a", suspects=suspects)["default/web:http"]
    assert [endpoint.ip for endpoint in port.cluster_endpoints] == wanted
    assert port.serving == {(ip, 8080) for ip in wanted}, "flows over UDP must leave the silent node too"
    assert find_endpoints([endpoint_slice], "http", suspects) == tuple(f"{ip}:8080" for ip in wanted)
