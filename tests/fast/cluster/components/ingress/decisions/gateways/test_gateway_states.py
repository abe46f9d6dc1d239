"""Conditions of Gateways, listeners and routes, with the reasons of the Gateway API."""

from collections.abc import Mapping
from typing import Any

import pytest

from k8sfromscratch.components.ingress.decisions.gateways import services
from k8sfromscratch.components.ingress.decisions.gateways.listeners import Sources
from k8sfromscratch.components.ingress.decisions.gateways.lua_table import encode_lua
from k8sfromscratch.components.ingress.decisions.gateways.routing import GatewayRouting, build_gateway_routing
from k8sfromscratch.components.ingress.decisions.gateways.services import plan_services, read_ports
from k8sfromscratch.components.ingress.decisions.gateways.statuses import build_gateway_status, build_route_status
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup
from k8sfromscratch.core.network.ingress.references import CONTROLLER

Table = dict[str, Any]
NOW = "2026-01-01T00:00:00Z"
HTTP = {"name": "http", "port": 80, "protocol": "HTTP"}
PAIR = {"tls.crt": b"certificate", "tls.key": b"key"}
SERVICES = {
    "default/web": {"port": 80},
    "other/web": {"port": 80},
    "default/secure": {"appProtocol": "kubernetes.io/wss"},
}
SECRETS = {"default/tls": PAIR, "other/tls": PAIR, "default/broken": {"tls.key": b"key"}}


def sources(*grants: Table) -> Sources:
    def find_service(namespace: str, name: str) -> Table | None:
        port = SERVICES.get(f"{namespace}/{name}")
        return port and {"spec": {"ports": [{"port": 80, **port}]}}

    cluster = ObjectLookup(
        find_service, lambda *_: [], lambda namespace, name: {"data": SECRETS.get(f"{namespace}/{name}")}
    )
    return Sources(cluster, grants, lambda namespace: {"name": namespace})


def gateway(*listeners: Table, **spec: Any) -> Table:
    metadata = {"namespace": "default", "name": "front", "generation": 3, "uid": "1"}
    return {"kind": "Gateway", "metadata": metadata, "spec": {"listeners": list(listeners or (HTTP,)), **spec}}


def https(name: str = "tls", **tls: Any) -> Table:
    return {"name": name, "port": 443, "protocol": "HTTPS", "tls": {"certificateRefs": [{"name": "tls"}], **tls}}


def tls(**settings: Any) -> Table:
    return {"name": "tls", "port": 443, "protocol": "TLS", "tls": settings}


def route(namespace: str = "default", parent: Table | None = None, **spec: Any) -> Table:
    ref = {"name": "front", "namespace": "default", **(parent or {})}
    rules = [{"backendRefs": [{"name": "web", "port": 80}]}]
    metadata = {"namespace": namespace, "name": "a", "generation": 2}
    return {"kind": "HTTPRoute", "metadata": metadata, "spec": {"parentRefs": [ref], "rules": rules, **spec}}


def grant(kind: str, namespace: str, target: str, name: str | None = None) -> Table:
    """Permits references from objects in `namespace` to those in `other`."""
    source = {"group": "gateway.networking.k8s.io", "kind": kind, "namespace": namespace}
    to = {"group": "", "kind": target, **({"name": name} if name else {})}
    return {"metadata": {"namespace": "other"}, "spec": {"from": [source], "to": [to]}}


def reasons(conditions: list[Mapping[str, Any]]) -> dict[str, str]:
    """Returns the reasons by type. Those of false conditions begin with `!`."""
    return {item["type"]: ("" if item["status"] == "True" else "!") + item["reason"] for item in conditions}


def state_of_listener(found: Table, *grants: Table) -> dict[str, str]:
    routing = build_gateway_routing([found], [], sources(*grants))
    status = build_gateway_status(routing.gateways["default/front"], None, "", NOW)
    return reasons(status["listeners"][-1]["conditions"])


def state_of_route(found: Table, *listeners: Table, grants: tuple[Table, ...] = ()) -> tuple[GatewayRouting, Table]:
    routing = build_gateway_routing([gateway(*listeners)], [found], sources(*grants))
    (item,) = routing.routes
    return routing, reasons(build_route_status(*item, NOW)["parents"][0]["conditions"])


@pytest.mark.parametrize(
    ("listener", "wanted"),
    [
        (HTTP, {"Accepted": "Accepted", "ResolvedRefs": "ResolvedRefs", "Programmed": "Programmed"}),
        ({**HTTP, "protocol": "UDP"}, {"Accepted": "!UnsupportedProtocol", "Programmed": "!Invalid"}),
        ({**HTTP, "hostname": "a; return 200"}, {"Accepted": "!UnsupportedValue"}),
        ({**HTTP, "allowedRoutes": {"kinds": [{"kind": "Other"}]}}, {"ResolvedRefs": "!InvalidRouteKinds"}),
        (https(), {"ResolvedRefs": "ResolvedRefs", "Programmed": "Programmed"}),
        (https(certificateRefs=[{"name": "missing"}]), {"ResolvedRefs": "!InvalidCertificateRef"}),
        (https(certificateRefs=[{"name": "broken"}]), {"ResolvedRefs": "!InvalidCertificateRef"}),
        (https(certificateRefs=[{"name": "tls", "kind": "ConfigMap"}]), {"ResolvedRefs": "!InvalidCertificateRef"}),
        (https(certificateRefs=[{"name": "tls", "namespace": "other"}]), {"ResolvedRefs": "!RefNotPermitted"}),
        ({**https(), "port": 80}, {"Conflicted": "ProtocolConflict", "Programmed": "!Invalid"}),
        (tls(mode="Passthrough"), {"ResolvedRefs": "ResolvedRefs", "Programmed": "Programmed"}),
        (tls(certificateRefs=[{"name": "tls"}]), {"ResolvedRefs": "ResolvedRefs", "Programmed": "Programmed"}),
        (tls(mode="Terminate"), {"ResolvedRefs": "!InvalidCertificateRef", "Programmed": "!Invalid"}),
        ({**tls(mode="Passthrough"), "port": 80}, {"Conflicted": "ProtocolConflict", "Programmed": "!Invalid"}),
    ],
)
def test_conditions_of_listeners(listener, wanted):
    """The Gateway has another listener for HTTP at port 80."""
    found = state_of_listener(gateway(HTTP, listener))
    assert {name: found[name] for name in wanted} == wanted


def test_certificates_of_other_namespaces_need_a_grant():
    found = gateway(https(certificateRefs=[{"name": "tls", "namespace": "other"}]))
    for permitted in (grant("Gateway", "default", "Secret"), grant("Gateway", "default", "Secret", "tls")):
        assert state_of_listener(found, permitted)["ResolvedRefs"] == "ResolvedRefs"
    for useless in (
        grant("HTTPRoute", "default", "Secret"),
        grant("Gateway", "third", "Secret"),
        grant("Gateway", "default", "Service"),
        grant("Gateway", "default", "Secret", "b"),
        {**grant("Gateway", "default", "Secret"), "metadata": {"namespace": "third"}},
    ):
        assert state_of_listener(found, useless)["ResolvedRefs"] == "!RefNotPermitted"


@pytest.mark.parametrize(
    ("spec", "addresses", "wanted"),
    [
        ({}, ["192.0.2.1"], ("Accepted", "Programmed")),
        ({}, [], ("Accepted", "!AddressNotAssigned")),
        ({"addresses": [{"value": "192.0.2.9"}]}, [], ("Accepted", "!AddressNotUsable")),
        ({"addresses": [{"value": "192.0.2.9"}]}, ["192.0.2.1"], ("Accepted", "!AddressNotUsable")),
        ({"addresses": [{"value": "192.0.2.9"}]}, ["192.0.2.9"], ("Accepted", "Programmed")),
        ({"addresses": [{"type": "Hostname", "value": "a.test"}]}, [], ("!UnsupportedAddress", "!Invalid")),
        ({"infrastructure": {"parametersRef": {"name": "x"}}}, [], ("!InvalidParameters", "!Invalid")),
        ({"listeners": [{**HTTP, "protocol": "TCP"}]}, [], ("!ListenersNotValid", "!Invalid")),
        ({"listeners": [HTTP, {**HTTP, "protocol": "TCP"}]}, ["192.0.2.1"], ("ListenersNotValid", "Programmed")),
    ],
)
def test_conditions_of_gateways(spec, addresses, wanted):
    routing = build_gateway_routing([gateway(**spec)], [], sources())
    service = {"status": {"loadBalancer": {"ingress": [{"ip": address} for address in addresses]}}}
    status = build_gateway_status(routing.gateways["default/front"], service, "", NOW)
    found = reasons(status["conditions"])
    assert (found["Accepted"], found["Programmed"]) == wanted
    assert [item["value"] for item in status["addresses"]] == addresses
    assert {item["observedGeneration"] for item in status["conditions"]} == {3}


@pytest.mark.parametrize(
    ("found", "wanted"),
    [
        (route(), {"Accepted": "Accepted", "ResolvedRefs": "ResolvedRefs"}),
        (route(parent={"sectionName": "https"}), {"Accepted": "!NoMatchingParent"}),
        (route(parent={"port": 81}), {"Accepted": "!NoMatchingParent"}),
        (route("other"), {"Accepted": "!NotAllowedByListeners"}),
        (route(hostnames=["b.test"]), {"Accepted": "!NoMatchingListenerHostname"}),
        (route(hostnames=["b.test", "*.a.test"]), {"Accepted": "!NoMatchingListenerHostname"}),
        (route(hostnames=["b.test", "*.test"]), {"Accepted": "Accepted"}),
        (route(rules=[{"backendRefs": [{"name": "x", "port": 80}]}]), {"ResolvedRefs": "!BackendNotFound"}),
        (route(rules=[{"backendRefs": [{"name": "web", "port": 81}]}]), {"ResolvedRefs": "!BackendNotFound"}),
        (route(rules=[{"backendRefs": [{"name": "web", "kind": "Pod"}]}]), {"ResolvedRefs": "!InvalidKind"}),
        (route(rules=[{"backendRefs": [{"name": "secure", "port": 80}]}]), {"ResolvedRefs": "!UnsupportedProtocol"}),
        (
            route(rules=[{"backendRefs": [{"name": "web", "namespace": "other", "port": 80}]}]),
            {"Accepted": "Accepted", "ResolvedRefs": "!RefNotPermitted"},
        ),
        (route(rules=[{"filters": [{"type": "ExtensionRef"}]}]), {"Accepted": "!UnsupportedValue"}),
        (
            route(rules=[{"matches": [{"path": {"type": "RegularExpression", "value": "("}}]}, {}]),
            {"Accepted": "Accepted", "PartiallyInvalid": "UnsupportedValue"},
        ),
    ],
)
def test_conditions_of_routes(found, wanted):
    """The only listener has the hostname `a.test`, and allows routes of its namespace."""
    _, state = state_of_route(found, {**HTTP, "hostname": "a.test"})
    assert {name: state[name] for name in wanted} == wanted


@pytest.mark.parametrize(
    ("found", "wanted", "attached"),
    [
        (route(hostnames=["a.test"]), {"Accepted": "Accepted", "ResolvedRefs": "ResolvedRefs"}, 1),
        (route(hostnames=["*.test", "b.test"]), {"Accepted": "Accepted"}, 1),
        (route(hostnames=["b.test"]), {"Accepted": "!NoMatchingListenerHostname"}, 0),
        (route(hostnames=["a.test"], parent={"sectionName": "http"}), {"Accepted": "!NotAllowedByListeners"}, 0),
        (route(hostnames=["a.test"], parent={"sectionName": "x"}), {"Accepted": "!NoMatchingParent"}, 0),
        (route("other", hostnames=["a.test"]), {"Accepted": "!NotAllowedByListeners"}, 0),
        (
            route(hostnames=["a.test"], rules=[{"backendRefs": [{"name": "x", "port": 80}]}]),
            {"Accepted": "Accepted", "ResolvedRefs": "!BackendNotFound"},
            1,
        ),
        (
            route(hostnames=["a.test"], rules=[{"backendRefs": [{"name": "web", "namespace": "other", "port": 80}]}]),
            {"Accepted": "Accepted", "ResolvedRefs": "!RefNotPermitted"},
            1,
        ),
    ],
)
def test_conditions_of_tls_routes(found, wanted, attached):
    """The Gateway has a listener for HTTP, and one for TLS with the hostname `a.test`."""
    listener = {**tls(mode="Passthrough"), "hostname": "a.test"}
    routing, state = state_of_route({**found, "kind": "TLSRoute"}, HTTP, listener)
    assert {name: state[name] for name in wanted} == wanted
    listeners = build_gateway_status(routing.gateways["default/front"], None, "", NOW)["listeners"]
    assert [item["attachedRoutes"] for item in listeners] == [0, attached]
    assert [kind["kind"] for kind in listeners[1]["supportedKinds"]] == ["TLSRoute"]


def test_tls_routes_need_their_own_grant():
    found = {**route(hostnames=["a.test"]), "kind": "TLSRoute"}
    found["spec"]["rules"][0]["backendRefs"][0]["namespace"] = "other"
    for kind, reason in (("TLSRoute", "ResolvedRefs"), ("HTTPRoute", "!RefNotPermitted")):
        state = state_of_route(found, tls(mode="Passthrough"), grants=(grant(kind, "default", "Service"),))[1]
        assert state["ResolvedRefs"] == reason


@pytest.mark.parametrize(
    ("found", "type_", "message"),
    [
        (
            route(parent={"sectionName": "https", "port": 443}),
            "Accepted",
            'the Gateway has no listener "https" at port 443; its listeners are "http" at port 80',
        ),
        (
            route("other"),
            "Accepted",
            'the field allowedRoutes of the Gateway\'s listeners permits no HTTPRoute of the namespace "other"',
        ),
        (
            route(rules=[{"backendRefs": [{"name": "x", "port": 80}]}]),
            "ResolvedRefs",
            'there is no Service "x" in the namespace "default"',
        ),
        (
            route(rules=[{"backendRefs": [{"name": "web", "namespace": "other", "port": 80}]}]),
            "ResolvedRefs",
            'no ReferenceGrant in the namespace "other" permits the use of the Service "web" by HTTPRoutes of the'
            ' namespace "default"',
        ),
    ],
)
def test_messages_name_what_to_change(found, type_, message):
    routing = build_gateway_routing([gateway()], [found], sources())
    conditions = build_route_status(*routing.routes[0], NOW)["parents"][0]["conditions"]
    assert [item["message"] for item in conditions if item["type"] == type_] == [message]


def test_backends_of_other_namespaces_need_a_grant():
    found = route(rules=[{"backendRefs": [{"name": "web", "namespace": "other", "port": 80}]}])
    _, state = state_of_route(found, grants=(grant("HTTPRoute", "default", "Service", "web"),))
    assert state["ResolvedRefs"] == "ResolvedRefs"


def test_listeners_allow_namespaces():
    def is_accepted(**namespaces: Any) -> bool:
        listener = {**HTTP, "allowedRoutes": {"namespaces": namespaces}}
        return state_of_route(route("other"), listener)[1]["Accepted"] == "Accepted"

    assert is_accepted(**{"from": "All"})
    assert is_accepted(**{"from": "Selector", "selector": {"matchLabels": {"name": "other"}}})
    assert not is_accepted(**{"from": "Selector", "selector": {"matchLabels": {"name": "third"}}})
    invalid = {"matchExpressions": [{"key": "name", "operator": "Like", "values": ["o"]}]}
    assert not is_accepted(**{"from": "Selector", "selector": invalid})


def test_a_route_counts_once_for_each_listener():
    """Also for a listener without a certificate. Other controllers' entries in the status stay."""
    found = route()
    found["spec"]["parentRefs"] = [{"name": "front", "sectionName": "http"}, {"name": "front", "sectionName": "tls"}]
    other = {"parentRef": {"name": "front"}, "controllerName": "other", "conditions": []}
    found["status"] = {"parents": [other, {**other, "controllerName": CONTROLLER}]}
    routing, _ = state_of_route(found, HTTP, https(certificateRefs=[{"name": "missing"}]))
    status = build_gateway_status(routing.gateways["default/front"], None, "", NOW)
    assert [item["attachedRoutes"] for item in status["listeners"]] == [1, 1]
    parents = build_route_status(*routing.routes[0], NOW)["parents"]
    assert [item["controllerName"] for item in parents] == ["other", CONTROLLER, CONTROLLER]


def test_the_status_is_stable():
    """A condition keeps its time until its status changes, so that an unchanged state causes no write."""
    found = gateway()
    first = build_gateway_status(build_gateway_routing([found], [], sources()).gateways["default/front"], None, "", NOW)
    state = build_gateway_routing([{**found, "status": first}], [], sources()).gateways["default/front"]
    later = "2026-01-02T00:00:00Z"
    assert build_gateway_status(state, None, "", later) == first
    rejected = build_gateway_status(state, None, "nginx rejects it", later)["conditions"]
    assert [item["lastTransitionTime"] for item in rejected] == [NOW, NOW]
    service = {"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}
    programmed = build_gateway_status(state, service, "", later)["conditions"]
    assert [item["lastTransitionTime"] for item in programmed] == [NOW, later]


def test_each_port_of_a_gateway_has_its_own_port_of_nginx():
    def plan(present: list[Table], *names: str) -> tuple[list[Table], list[str]]:
        gateways = [gateway(HTTP, https()) for _ in names]
        for found, name in zip(gateways, names, strict=True):
            found["metadata"] = {**found["metadata"], "name": name}
        return plan_services(build_gateway_routing(gateways, [], sources()).gateways, present, {"app": "nginx"})

    first, _ = plan([], "a", "b" * 253)
    numbers = [number for service in first for number in read_ports(service).values()]
    assert len({*numbers}) == 4 and all(len(service["metadata"]["name"]) <= 63 for service in first)
    for service in first:
        service["spec"]["ports"][0]["nodePort"] = 30000
    assert plan(first, "a", "b" * 253) == ([], [])
    added, removed = plan(first, "a", "c")
    assert removed == [first[1]["metadata"]["name"]]
    assert not {*read_ports(added[0]).values()} & {*numbers}


def test_texts_cannot_leave_their_string():
    assert (
        encode_lua({"a": ['"]]\n\\ä', 1, 0.5, True], "b": None}) == '{["a"]={"\\034]]\\010\\092\\195\\164",1,0.5,true}}'
    )


@pytest.mark.parametrize(
    "pattern", ["(", "/a{4294967296}", "(?a)(?u)x", pytest.param("(" * 500 + ")" * 500, id="deep")]
)
def test_a_route_with_an_unusable_expression_is_not_accepted(pattern):
    found = route(rules=[{"matches": [{"path": {"type": "RegularExpression", "value": pattern}}]}])
    assert state_of_route(found)[1]["Accepted"] == "!UnsupportedValue"


def test_large_routes_leave_room_for_those_of_other_namespaces():
    def build_large(namespace: str, name: str) -> Table:
        headers = [{"name": f"h{number}", "value": "x" * 4096} for number in range(12)]
        hostnames = [f"{number}.example" for number in range(16)]
        found = route(namespace, hostnames=hostnames, rules=[{"matches": [{"headers": headers}]}])
        return {**found, "metadata": {"namespace": namespace, "name": name}}

    routes = [build_large(namespace, name) for namespace in "abcd" for name in "123"]
    shared = gateway({**HTTP, "allowedRoutes": {"namespaces": {"from": "All"}}})
    routing = build_gateway_routing([shared], [*routes, route("e")], sources())
    accepted = [parents[0].conditions[0] for _, parents in routing.routes]
    assert "".join("+" if condition.is_true else "-" for condition in accepted) == "++-" * 3 + "+--" + "+"
    assert "this namespace would need more than 2 MiB" in accepted[2].message
    assert "all routes would need more than 6 MiB" in accepted[10].message


def test_gateways_get_the_ports_that_are_left(monkeypatch):
    monkeypatch.setattr(services, "LAST_PORT", services.FIRST_PORT + 3)
    gateways = [{**gateway(HTTP, https()), "metadata": {"namespace": "default", "name": name}} for name in "abc"]
    created, _ = plan_services(build_gateway_routing(gateways, [], sources()).gateways, [], {"app": "nginx"})
    assert [[*read_ports(service)] for service in created] == [[80, 443], [80]]
