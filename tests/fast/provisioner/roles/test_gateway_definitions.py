"""Definitions of the Gateway API: the apiserver sets their defaults and rejects invalid objects."""

from collections.abc import Iterator
from typing import Any

import pytest

from k8sfromscratch import Cluster
from k8sfromscratch.api.errors import Invalid
from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.components.ingress.decisions.gateways.definitions.schemas import GROUP
from k8sfromscratch.embedded.python_api import BlockingCluster

HTTP = {"name": "http", "port": 80, "protocol": "HTTP"}
PREFIX = {"path": {"type": "ReplacePrefixMatch", "replacePrefixMatch": "/"}}
REDIRECT = {"type": "RequestRedirect", "requestRedirect": PREFIX}
BACKEND = {"name": "web", "port": 80}


@pytest.fixture(scope="module")
def cluster() -> Iterator[BlockingCluster]:
    with Cluster(nodes=0) as running:
        for definition in build_definitions():
            running.apply(definition)
            running.wait_for(f"crd/{definition['metadata']['name']}", "Established")
        yield running


def create(cluster: BlockingCluster, kind: str, spec: dict[str, Any]) -> dict[str, Any]:
    found = {"apiVersion": f"{GROUP}/v1", "kind": kind, "metadata": {"name": "a"}, "spec": spec}
    cluster.apply(found)
    stored = cluster.get(f"{kind.lower()}/a")
    cluster.delete(f"{kind.lower()}/a")
    return stored


def test_defaults(cluster: BlockingCluster) -> None:
    found = create(cluster, "HTTPRoute", {"parentRefs": [{"name": "a"}], "rules": [{"backendRefs": [BACKEND]}]})
    assert found["spec"]["parentRefs"] == [{"group": GROUP, "kind": "Gateway", "name": "a"}]
    assert found["spec"]["rules"] == [
        {
            "backendRefs": [{"group": "", "kind": "Service", "name": "web", "port": 80, "weight": 1}],
            "matches": [{"path": {"type": "PathPrefix", "value": "/"}}],
        }
    ]
    gateway = create(cluster, "Gateway", {"gatewayClassName": "a", "listeners": [HTTP]})
    assert gateway["spec"]["listeners"] == [{**HTTP, "allowedRoutes": {"namespaces": {"from": "Same"}}}]
    assert [item["status"] for item in gateway["status"]["conditions"]] == ["Unknown", "Unknown"]


@pytest.mark.parametrize(
    ("kind", "spec", "problem"),
    [
        ("HTTPRoute", {"rules": [{"backendRefs": [{"name": "web"}]}]}, "needs a port"),
        ("HTTPRoute", {"rules": [{"matches": [{"path": {"value": "a"}}]}]}, "must begin with /"),
        ("HTTPRoute", {"rules": [{"matches": [{"path": {"value": "/a/../b"}}]}]}, "must not contain /../"),
        ("HTTPRoute", {"rules": [{"filters": [{"type": "URLRewrite"}]}]}, "urlRewrite belongs to URLRewrite"),
        ("HTTPRoute", {"rules": [{"filters": [REDIRECT], "backendRefs": [BACKEND]}]}, "exclude each other"),
        ("HTTPRoute", {"rules": [{"filters": [REDIRECT, REDIRECT]}]}, "may occur only once"),
        (
            "HTTPRoute",
            {"rules": [{"filters": [REDIRECT], "matches": [{"path": {"type": "Exact", "value": "/a"}}]}]},
            "needs exactly one match",
        ),
        ("HTTPRoute", {"rules": [{"matches": [{}] * 64}] * 3}, "at most 128 matches"),
        ("HTTPRoute", {"rules": [{"timeouts": {"request": "1s", "backendRequest": "2s"}}]}, "must not be longer"),
        ("HTTPRoute", {"parentRefs": [{"name": "a"}, {"name": "a", "sectionName": "b"}]}, "or none"),
        ("HTTPRoute", {"parentRefs": [{"name": "a"}, {"name": "a"}]}, "different sectionNames"),
        ("GRPCRoute", {"rules": [{"matches": [{"method": {"service": "a b"}}]}]}, "has invalid characters"),
        ("TLSRoute", {"rules": [{"backendRefs": [BACKEND]}]}, "spec.hostnames"),
        ("TLSRoute", {"hostnames": ["10.0.0.1"], "rules": [{"backendRefs": [BACKEND]}]}, "must not be an IP address"),
        ("TLSRoute", {"hostnames": ["a.test"], "rules": [{"backendRefs": []}]}, "spec.rules"),
        ("TLSRoute", {"hostnames": ["a.test"], "rules": [{"backendRefs": [BACKEND]}] * 2}, "spec.rules"),
        ("Gateway", {"gatewayClassName": "a", "listeners": [HTTP, {**HTTP, "name": "b"}]}, "must differ"),
        ("Gateway", {"gatewayClassName": "a", "listeners": [{**HTTP, "tls": {}}]}, "have no tls"),
        ("Gateway", {"gatewayClassName": "a", "listeners": [HTTP], "addresses": [{"value": "a.test"}]}, "addresses"),
        ("GatewayClass", {"controllerName": "a"}, "controllerName"),
        ("ReferenceGrant", {"from": [], "to": []}, "spec.from"),
    ],
)
def test_invalid_objects_are_rejected(cluster: BlockingCluster, kind: str, spec: dict[str, Any], problem: str) -> None:
    with pytest.raises(Invalid, match=problem):
        create(cluster, kind, spec)


def test_valid_routes_are_accepted(cluster: BlockingCluster) -> None:
    refs = [{"name": "a", "sectionName": "b"}, {"name": "a", "sectionName": "c"}, {"name": "a", "namespace": "other"}]
    rules = [{"filters": [REDIRECT]}, {"backendRefs": [BACKEND], "timeouts": {"request": "0s", "backendRequest": "1s"}}]
    create(cluster, "HTTPRoute", {"parentRefs": refs, "rules": rules})
    matches = [{"method": {"service": "a.B"}}, {"method": {"type": "RegularExpression", "method": "a|b"}}]
    create(cluster, "GRPCRoute", {"rules": [{"matches": matches}, {"backendRefs": [BACKEND]}]})
    create(cluster, "TLSRoute", {"hostnames": ["*.a.test", "b.test"], "rules": [{"backendRefs": [BACKEND]}]})
