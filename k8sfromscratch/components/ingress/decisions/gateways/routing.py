"""Attaches routes to the listeners of Gateways, and builds the tables from which nginx selects a rule for each request.

    Gateways ──► listeners ─┐                 ┌──► PortTable for each port with HTTP ──► lua_table, `gateway.lua`
    routes ─────────────────┴─► attachments ──┼──► StreamTable for each port with TLS ──► nginx's configuration
                                              └──► conditions of the routes

A request belongs to the listener with the most specific hostname, and there to the route with the most specific one. Then
an exact path precedes a regular expression, and that the longest prefix. Among equal paths, a match with a method comes
first, then the one with more headers, then with more query parameters, and then the one of the oldest route.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.api.objects import Object, key_of, status_of
from k8sfromscratch.components.ingress.decisions.gateways.budget import Budget
from k8sfromscratch.components.ingress.decisions.gateways.conditions import Condition
from k8sfromscratch.components.ingress.decisions.gateways.filters import Table
from k8sfromscratch.components.ingress.decisions.gateways.hostnames import intersect
from k8sfromscratch.components.ingress.decisions.gateways.listeners import (
    TLS,
    Listener,
    Sources,
    check_gateway,
    read_listeners,
)
from k8sfromscratch.components.ingress.decisions.gateways.rules import (
    REGEX,
    STREAM_KINDS,
    Compiled,
    Match,
    compile_route,
)
from k8sfromscratch.components.ingress.decisions.gateways.streams import StreamTable
from k8sfromscratch.core.network.ingress.references import CONTROLLER, GROUP

KIND_OF_PARENTS = "Gateway"


@dataclass(slots=True)
class PortTable:
    """All rules for the requests to one port. `hosts` is: hostname of a listener -> hostname of a route -> kind of path -> path ->
    matches, the first one first.
    """

    port: int
    hosts: dict[str, dict[str, dict[str, dict[str, list[tuple[Match, int]]]]]] = field(default_factory=dict)
    rules: list[Table] = field(default_factory=list)

    def add(self, listener: Listener, hostnames: Iterable[str], compiled: Compiled) -> None:
        first = len(self.rules)
        self.rules += [rule.action for rule in compiled.rules]
        for hostname in hostnames:
            paths = self.hosts.setdefault(listener.hostname, {}).setdefault(hostname, {})
            for number, rule in enumerate(compiled.rules, start=first):
                for match in rule.matches:
                    paths.setdefault(match.kind, {}).setdefault(match.path, []).append((match, number))

    def build(self) -> Table:
        """Returns the table for `gateway.lua`, which counts from 1."""
        return {"port": self.port, "rules": self.rules, "hosts": {k: _build_hosts(v) for k, v in self.hosts.items()}}


@dataclass(slots=True)
class GatewayState:
    """A Gateway of our class with its listeners, and the rules of each port that it serves."""

    gateway: Object
    accepted: Condition
    listeners: list[Listener]
    ports: dict[int, PortTable | StreamTable]


@dataclass(slots=True)
class ParentState:
    """The state of a route at one of its parents."""

    ref: Mapping[str, Any]
    conditions: list[Condition]


@dataclass(slots=True)
class GatewayRouting:
    """The Gateways and routes, with the endpoints of their backends."""

    gateways: dict[str, GatewayState] = field(default_factory=dict)
    """By `NAMESPACE/NAME`."""
    routes: list[tuple[Object, list[ParentState]]] = field(default_factory=list)
    """Routes that have one of our Gateways as a parent, or had one. The list of parents is then empty."""
    backends: dict[str, tuple[str, ...]] = field(default_factory=dict)


def build_gateway_routing(gateways: Iterable[Object], routes: Iterable[Object], sources: Sources) -> GatewayRouting:
    """Returns the routing for these Gateways. Routes without one of them as a parent are ignored."""
    routing, budget = GatewayRouting(), Budget()
    for gateway in gateways:
        listeners = read_listeners(gateway, sources)
        accepted, ports = check_gateway(gateway, listeners), dict[int, PortTable | StreamTable]()
        for listener in listeners:
            if accepted.is_true and listener.is_served:
                new = StreamTable(listener.port) if listener.protocol == TLS else PortTable(listener.port)
                ports.setdefault(listener.port, new).hosts[listener.hostname] = {}
        routing.gateways[key_of(gateway)] = GatewayState(gateway, accepted, listeners, ports)
    for route in sorted(routes, key=_age):
        parents = [(ref, state) for ref in _parent_refs(route) if (state := _find_gateway(routing, route, ref))]
        if parents or _has_own_status(route):
            compiled = compile_route(route, sources)
            if route["kind"] not in STREAM_KINDS:
                routing.backends |= compiled.backends
            states = [ParentState(ref, _attach(route, ref, state, compiled, sources, budget)) for ref, state in parents]
            routing.routes.append((route, states))
    return routing


def _attach(
    route: Object, ref: Mapping[str, Any], state: GatewayState, compiled: Compiled, sources: Sources, budget: Budget
) -> list[Condition]:
    """Adds the route to the listeners that the reference selects. Returns the route's conditions at this parent."""
    accepted, chosen = _select_listeners(route, ref, state, sources)
    if accepted.is_true and not compiled.rules:
        accepted, chosen = Condition("Accepted", False, "UnsupportedValue", "; ".join(compiled.dropped)), []
    key = f"{route['kind']}/{key_of(route)}"
    chosen = [(listener, hostnames) for listener, hostnames in chosen if key not in listener.routes]
    if chosen and (problem := budget.take(route["metadata"]["namespace"], compiled, [names for _, names in chosen])):
        accepted, chosen = Condition("Accepted", False, "UnsupportedValue", problem), []
    for listener, hostnames in chosen:
        listener.routes.add(key)
        if listener.is_served and listener.port in state.ports:
            state.ports[listener.port].add(listener, hostnames, compiled)
    conditions = [accepted]
    if compiled.unresolved is None:
        conditions.append(Condition("ResolvedRefs", True, "ResolvedRefs"))
    else:
        conditions.append(Condition("ResolvedRefs", False, compiled.unresolved.reason, str(compiled.unresolved)))
    if accepted.is_true and compiled.dropped:
        text = f"Dropped Rule: {'; '.join(compiled.dropped)}"
        conditions.append(Condition("PartiallyInvalid", True, "UnsupportedValue", text))
    return conditions


def _select_listeners(
    route: Object, ref: Mapping[str, Any], state: GatewayState, sources: Sources
) -> tuple[Condition, list[tuple[Listener, list[str]]]]:
    """Returns the condition `Accepted`, and the listeners with the hostnames that the route has there."""
    section, port, own = ref.get("sectionName"), ref.get("port"), state.gateway["metadata"]["namespace"]
    named = [found for found in state.listeners if section in (None, found.name) and port in (None, found.port)]
    if not named:
        missing = " ".join([f'"{section}"'] * bool(section) + [f"at port {port}"] * bool(port))
        present = ", ".join(f'"{found.name}" at port {found.port}' for found in state.listeners)
        text = f"the Gateway has no listener {missing}; its listeners are {present}"
        return Condition("Accepted", False, "NoMatchingParent", text), []
    kind, namespace = route["kind"], route["metadata"]["namespace"]
    allowed = [found for found in named if found.allows(kind, namespace, own, sources)]
    if not allowed:
        text = f'the field allowedRoutes of the Gateway\'s listeners permits no {kind} of the namespace "{namespace}"'
        return Condition("Accepted", False, "NotAllowedByListeners", text), []
    wanted = [hostname.lower() for hostname in route["spec"].get("hostnames") or ()]
    chosen = [(found, common) for found in allowed if (common := intersect(found.hostname, wanted))]
    if not chosen:
        text = "the hostnames of the route and of the listeners have no name in common"
        return Condition("Accepted", False, "NoMatchingListenerHostname", text), []
    return Condition("Accepted", True, "Accepted"), chosen


def _parent_refs(route: Object) -> Sequence[Mapping[str, Any]]:
    return route["spec"].get("parentRefs") or ()


def _has_own_status(route: Object) -> bool:
    return any(item["controllerName"] == CONTROLLER for item in status_of(route).get("parents") or ())


def _find_gateway(routing: GatewayRouting, route: Object, ref: Mapping[str, Any]) -> GatewayState | None:
    if (ref.get("group") or GROUP, ref.get("kind") or KIND_OF_PARENTS) != (GROUP, KIND_OF_PARENTS):
        return None
    return routing.gateways.get(f"{ref.get('namespace') or route['metadata']['namespace']}/{ref['name']}")


def _age(obj: Object) -> tuple[str, str]:
    return obj["metadata"].get("creationTimestamp") or "", key_of(obj)


def _build_hosts(hosts: Mapping[str, Mapping[str, Mapping[str, list[tuple[Match, int]]]]]) -> Table:
    built: Table = {}
    for hostname, kinds in hosts.items():
        tables: Table = {kind: {path: _build_matches(found) for path, found in kinds[kind].items()} for kind in kinds}
        if REGEX in tables:  # a list, because each expression must be tried; the longest one is the most specific
            tables[REGEX] = sorted(([path, found] for path, found in tables[REGEX].items()), key=lambda i: -len(i[0]))
        built[hostname] = tables
    return built


def _build_matches(matches: Iterable[tuple[Match, int]]) -> list[Table]:
    return [
        {
            "rule": number + 1,
            "method": match.method or None,
            "headers": [[name.replace("-", "_"), *rest] for name, *rest in match.headers] or None,
            "queries": [list(query) for query in match.queries] or None,
        }
        for match, number in sorted(matches, key=lambda item: item[0].rank)
    ]
