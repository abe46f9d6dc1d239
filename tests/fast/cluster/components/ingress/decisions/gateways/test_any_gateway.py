"""No object that the apiserver accepts stops the controller: random objects with the fields of the definitions."""

import random
from typing import Any

import pytest

from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.components.ingress.decisions.gateways.listeners import Sources
from k8sfromscratch.components.ingress.decisions.gateways.nginx_servers import build_extension
from k8sfromscratch.components.ingress.decisions.gateways.routing import build_gateway_routing
from k8sfromscratch.components.ingress.decisions.gateways.services import plan_services
from k8sfromscratch.components.ingress.decisions.gateways.statuses import (
    build_class_status,
    build_gateway_status,
    build_route_status,
)
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.core.network.ingress.references import CONTROLLER
from tests.support.effort import choose

Table = dict[str, Any]
NOW = "2026-01-01T00:00:00Z"
TEXTS = {
    "namespace": ("default", "other"),
    "hostname": ("a.test", "*.b.test", "*.test"),
    "hostnames": ("a.test", "*.b.test", "c.example"),
    "protocol": ("HTTP", "HTTPS", "TCP"),
    "kind": ("Gateway", "HTTPRoute", "Service", "Secret"),
    "group": ("", "gateway.networking.k8s.io"),
    "controllerName": (CONTROLLER, "other.test/controller"),
    "request": ("1s", "1h2m3s4ms", "0s"),
    "backendRequest": ("500ms",),
    "lastTransitionTime": (NOW,),
}
"""Field -> its values. Others have one of VALUES."""
VALUES = ("a", "/a", "/", "(", "a'\"\\\n{}$x;")


class Generator:
    """Generates values for schemas, with all required fields and some of the others."""

    def __init__(self, seed: int) -> None:
        self._random = random.Random(seed)

    def build(self, schema: Table, name: str = "") -> Any:
        choose = self._random.choice
        if "enum" in schema:
            return choose(schema["enum"])
        match schema["type"]:
            case "object" if "properties" in schema:
                required = schema.get("required", ())
                fields = schema["properties"].items()
                return {
                    key: self.build(found, key) for key, found in fields if key in required or choose((True, False))
                }
            case "object":
                return {choose(("a", "b")): self.build(schema["additionalProperties"])}
            case "array":
                least = schema.get("minItems", 0)
                return [self.build(schema["items"], name) for _ in range(choose((least, least + 1, least + 2)))]
            case "integer":
                return choose((schema.get("minimum", 0), 80))
            case "boolean":
                return choose((True, False))
        return choose(TEXTS.get(name, VALUES))


@pytest.mark.parametrize("seed", range(choose(10, search=30)))
def test_any_object_gets_a_status(seed: int) -> None:
    generator = Generator(seed)
    schemas = {item["spec"]["names"]["kind"]: item["spec"]["versions"][0]["schema"] for item in build_definitions()}

    def build(kind: str, name: str) -> Table:
        fields = schemas[kind]["openAPIV3Schema"]["properties"]
        metadata = {"namespace": "default", "name": name, "uid": name, "generation": 1}
        found = {key: generator.build(fields[key]) for key in ("spec", "status") if key in fields}
        return {"kind": kind, "metadata": metadata, **found}

    pair = {"data": {"tls.crt": b"certificate", "tls.key": b"key"}}
    cluster = ObjectLookup(lambda *_: {"spec": {"ports": [{"port": 80}]}}, lambda *_: [], lambda *_: pair)
    sources = Sources(cluster, [build("ReferenceGrant", "a")], lambda _: {})
    routes = [build(kind, name) for kind in ("HTTPRoute", "GRPCRoute", "TLSRoute") for name in "abc"]
    for index, found in enumerate(routes):
        found["spec"].setdefault("parentRefs", []).append({"name": "ab"[index % 2]})
    routing = build_gateway_routing([build("Gateway", name) for name in "ab"], routes, sources)
    services, _ = plan_services(routing.gateways, [], {"app": "nginx"})
    build_extension(routing.gateways.values(), lambda _: services[0] if services else None)
    build_class_status(build("GatewayClass", "a"), NOW)
    for state in routing.gateways.values():
        assert len(build_gateway_status(state, None, "", NOW)["conditions"]) == 2
    assert len(routing.routes) == len(routes)
    for route, parents in routing.routes:
        assert build_route_status(route, parents, NOW)["parents"]
