"""Ingresses and Gateways get addresses on simulated nodes, for which tools such as Argo CD wait."""

from collections.abc import Iterator

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.embedded.python_api import BlockingCluster

TIMEOUT_S = 120
GATEWAY_API = "gateway.networking.k8s.io/v1"


@pytest.fixture
def cluster() -> Iterator[BlockingCluster]:
    with Cluster() as running:
        yield running


def read_addresses(obj: Object) -> list[str]:
    status = obj.get("status", {})
    listed = status.get("addresses") or status.get("loadBalancer", {}).get("ingress") or ()
    return [each.get("ip") or each["value"] for each in listed]


def test_ingresses_of_our_class_get_the_address_of_the_controller(cluster: BlockingCluster) -> None:
    assert "ingress-nginx-controller" not in str(cluster.list("services", namespace="kube-system"))
    backend = {"defaultBackend": {"service": {"name": "web", "port": {"number": 80}}}}
    for name, spec in {
        "other": {"ingressClassName": "other"},
        "plain": {},
        "ours": {"ingressClassName": "nginx"},
    }.items():
        metadata = {"name": name}
        cluster.apply(
            {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "spec": backend | spec}
        )
    for name in ("plain", "ours"):
        ingress = cluster.wait_for(f"ingress/{name}", lambda each: bool(read_addresses(each)), timeout_s=TIMEOUT_S)
        service = cluster.get("service/ingress-nginx-controller", namespace="kube-system")
        assert read_addresses(ingress) == read_addresses(service)
    assert read_addresses(cluster.get("ingress/other")) == [], "a controller outside of the cluster may serve it"


def test_a_gateway_gets_an_address_and_accepts_its_route(cluster: BlockingCluster) -> None:
    for definition in build_definitions():
        cluster.apply(definition)
        cluster.wait_for(f"crd/{definition['metadata']['name']}", "Established", timeout_s=TIMEOUT_S)
    specs = {
        "Gateway": {"gatewayClassName": "nginx", "listeners": [{"name": "http", "port": 80, "protocol": "HTTP"}]},
        "HTTPRoute": {
            "parentRefs": [{"name": "web"}],
            "rules": [{"backendRefs": [{"name": "kubernetes", "port": 443}]}],
        },
    }
    for kind, spec in specs.items():
        cluster.apply({"apiVersion": GATEWAY_API, "kind": kind, "metadata": {"name": "web"}, "spec": spec})
    gateway = cluster.wait_for("gateway/web", "Programmed", timeout_s=TIMEOUT_S)
    assert [address.rpartition(".")[0] for address in read_addresses(gateway)] == ["198.51.100"]
    route = cluster.wait_for("httproute/web", lambda each: bool(each.get("status")), timeout_s=TIMEOUT_S)
    assert {each["status"] for each in route["status"]["parents"][0]["conditions"]} == {"True"}
