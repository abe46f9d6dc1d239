"""The addresses that a node may announce, and the answers of health check node ports."""

import pytest

from k8sfromscratch.core.network.load_balancers.addresses import (
    ASSIGNED,
    EXCLUDED,
    HealthCheck,
    find_announceable,
    find_health_checks,
)
from k8sfromscratch.core.network.service_ports import build_service_ports

NODE = {"metadata": {"name": "a"}}


def service(policy, name="web", annotations=(), condition=ASSIGNED):
    return {
        "metadata": {"namespace": "default", "name": name, "annotations": dict(annotations)},
        "spec": {
            "type": "LoadBalancer",
            "clusterIP": "10.96.0.50",
            "externalTrafficPolicy": policy,
            "healthCheckNodePort": 31000 if policy == "Local" else None,
            "ports": [{"name": name, "port": port, "protocol": "TCP"} for name, port in (("http", 80), ("https", 443))],
        },
        "status": {
            "conditions": [{"type": condition, "status": "True"}],
            "loadBalancer": {"ingress": [{"ip": "192.0.2.10", "ipMode": "VIP"}]},
        },
    }


def slice_on(*nodes, ready=True):
    return {
        "addressType": "IPv4",
        "metadata": {"namespace": "default", "labels": {"kubernetes.io/service-name": "web"}},
        "ports": [{"name": "http", "port": 8080}, {"name": "https", "port": 8443}],
        "endpoints": [
            {"addresses": [f"10.244.0.{number}"], "nodeName": node, "conditions": {"ready": ready}}
            for number, node in enumerate(nodes)
        ],
    }


def announceable(one, *slices, node=NODE):
    return [*find_announceable([one], {4: build_service_ports([one], slices, "a")}, node)]


def test_other_texts_in_the_status_are_not_announced():
    status = {"loadBalancer": {"ingress": [{"ip": "text"}, {"hostname": "a.example"}, {"ip": "192.0.2.10"}]}}
    assert announceable({**service("Cluster"), "status": service("Cluster")["status"] | status}, slice_on("b")) == [
        "192.0.2.10"
    ]


def test_every_node_may_announce_an_address_with_the_policy_cluster():
    assert announceable(service("Cluster"), slice_on("b")) == ["192.0.2.10"]


def test_only_nodes_with_an_endpoint_may_announce_an_address_with_the_policy_local():
    assert announceable(service("Local"), slice_on("b")) == []
    assert announceable(service("Local"), slice_on("a", "b")) == ["192.0.2.10"]


def test_a_node_with_only_terminating_endpoints_hands_the_address_over():
    terminating = slice_on("a")
    terminating["endpoints"][0]["conditions"] = {"ready": False, "serving": True, "terminating": True}
    assert announceable(service("Local"), terminating) == ["192.0.2.10"]
    assert announceable(service("Local"), terminating, slice_on("b")) == []


def test_addresses_of_other_load_balancers_are_not_announced():
    assert announceable(service("Cluster", condition="Other"), slice_on("a")) == []


@pytest.mark.parametrize(
    "node",
    [None, {"metadata": {"labels": {EXCLUDED: ""}}}, {"metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}}],
)
def test_excluded_nodes_announce_nothing(node):
    assert announceable(service("Cluster"), slice_on("a"), node=node) == []


def test_health_checks_count_each_ready_pod_of_the_node_once():
    one = service("Local")
    ports = {4: build_service_ports([one], [slice_on("a", "a", "b")], "a"), 6: {}}
    assert find_health_checks([one], ports) == {31000: HealthCheck("default", "web", 2)}
    unready = {4: build_service_ports([one], [slice_on("a", ready=False)], "a")}
    assert find_health_checks([one], unready) == {31000: HealthCheck("default", "web", 0)}
    assert find_health_checks([service("Cluster")], ports) == {}
