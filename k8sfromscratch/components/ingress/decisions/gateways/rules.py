"""Converts the rules of routes to tables. `gateway.lua` applies those of HTTPRoutes and GRPCRoutes.

    rule ──► Rule.action: filters, time limits and weighted backends
        └──► Rule.matches: conditions for the path, method, headers and query

A rule with an unsupported value is left out. A reference that cannot be used keeps its share of the requests, which are
answered with 500: other backends must not receive them.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.api.objects import Object
from k8sfromscratch.components.ingress.decisions.gateways.filters import (
    Table,
    Unsupported,
    convert_filters,
    read_duration,
)
from k8sfromscratch.components.ingress.decisions.gateways.listeners import Sources, Unresolved
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import (
    MissingPort,
    find_backends,
    find_port,
    find_servers,
)
from k8sfromscratch.core.network.ingress.references import Reference, describe_missing_grant, is_permitted

EXACT, PREFIX, REGEX = "exact", "prefix", "regex"
PATH_KINDS = {"Exact": EXACT, "PathPrefix": PREFIX, "RegularExpression": REGEX}
GRPC = "grpc"
PROTOCOLS = {"kubernetes.io/h2c": GRPC, "kubernetes.io/ws": ""}
"""`appProtocol` of a Service's port -> scheme of its backends. gRPC's module of nginx sends any HTTP/2 request."""
UNSUPPORTED_PROTOCOLS = ("kubernetes.io/wss",)
STREAM_KINDS = ("TLSRoute",)
"""Kinds of routes for connections instead of requests."""
EXPERIMENTAL = ("retry", "sessionPersistence")


@dataclass(frozen=True, slots=True)
class Match:
    """The conditions of a match. Requests must meet all of them."""

    kind: str
    """EXACT, PREFIX or REGEX."""
    path: str
    """A prefix has no slash at its end, so the one of all paths is empty."""
    method: str = ""
    headers: tuple[tuple[str, str, bool], ...] = ()
    """(name in lower case, value, true if the value is a regular expression)"""
    queries: tuple[tuple[str, str, bool], ...] = ()

    @property
    def rank(self) -> tuple[int, int, int]:
        """Matches with a lower rank come first."""
        return (0 if self.method else 1, -len(self.headers), -len(self.queries))


@dataclass(frozen=True, slots=True)
class Rule:
    matches: tuple[Match, ...]
    action: Table


@dataclass(slots=True)
class Compiled:
    """The rules of a route."""

    rules: list[Rule] = field(default_factory=list)
    backends: dict[str, tuple[str, ...]] = field(default_factory=dict)
    """Name of a backend -> its endpoints, or the addresses for connections."""
    unresolved: Unresolved | None = None
    """The first reference that cannot be used."""
    dropped: list[str] = field(default_factory=list)
    """Why rules were left out."""


def compile_route(route: Object, sources: Sources) -> Compiled:
    """Returns the rules of a route. Those for connections have only weighted backends."""
    compiled = Compiled()
    is_grpc = route["kind"] == "GRPCRoute"
    for number, rule in enumerate(route["spec"].get("rules") or [{}], start=1):
        try:
            matches = tuple(map(_read_grpc_match if is_grpc else _read_http_match, rule.get("matches") or [{}]))
            action = _Action(route, sources, compiled, GRPC if is_grpc else "").build(rule)
        except Unsupported as error:
            compiled.dropped.append(f"rule {rule.get('name') or number}: {error}")
            continue
        compiled.rules.append(Rule(matches, action))
    return compiled


class _Action:
    """Builds the table of one rule."""

    def __init__(self, route: Object, sources: Sources, compiled: Compiled, scheme: str) -> None:
        self._kind, self._namespace = route["kind"], route["metadata"]["namespace"]
        self._sources, self._compiled, self._scheme = sources, compiled, scheme

    def build(self, rule: Mapping[str, Any]) -> Table:
        """Raises Unsupported."""
        if found := [name for name in EXPERIMENTAL if rule.get(name)]:
            raise Unsupported(f"the field {found[0]} is not supported")
        timeouts = {key: read_duration(text) for key, text in (rule.get("timeouts") or {}).items()}
        backends = []
        for ref in rule.get("backendRefs") or ():
            weight = 1 if ref.get("weight") is None else ref["weight"]
            name, scheme = self._find_backend(ref)
            filters = convert_filters(ref.get("filters") or (), self._find_mirror)
            backends.append({"weight": weight, "name": name or None, "scheme": scheme or None, "filters": filters})
        filters = convert_filters(rule.get("filters") or (), self._find_mirror)
        is_plain = not filters and all(item["name"] and not item["scheme"] and not item["filters"] for item in backends)
        return {
            # Requests with such a rule need only an endpoint.
            "is_plain": is_plain and any(item["weight"] for item in backends),
            "filters": filters,
            "timeouts": timeouts,
            "backends": backends,
            "weight": sum(backend["weight"] for backend in backends),
        }

    def _find_mirror(self, ref: Mapping[str, Any]) -> str:
        """Returns the name of the backend, with the prefix `grpc:` if it needs HTTP/2."""
        name, scheme = self._find_backend(ref)
        return f"{scheme}:{name}" if scheme else name

    def _find_backend(self, ref: Mapping[str, Any]) -> tuple[str, str]:
        """Returns the name and the scheme of the backend. Notes the reason and returns "" if it cannot be used."""
        try:
            return self._resolve(ref)
        except Unresolved as error:
            self._compiled.unresolved = self._compiled.unresolved or error
            return "", ""

    def _resolve(self, ref: Mapping[str, Any]) -> tuple[str, str]:
        namespace, name, number = ref.get("namespace") or self._namespace, ref["name"], ref.get("port") or 0
        if ref.get("group") or (ref.get("kind") or "Service") != "Service":
            raise Unresolved("InvalidKind", f"backends of the kind {ref.get('kind')} are not supported")
        reference = Reference(self._kind, self._namespace, "Service", namespace, name)
        if not is_permitted(reference, self._sources.grants):
            raise Unresolved("RefNotPermitted", describe_missing_grant(reference))
        try:
            port = find_port(self._sources.cluster, namespace, name, number)
        except MissingPort as error:
            raise Unresolved("BackendNotFound", f'{error} in the namespace "{namespace}"') from error
        is_stream, protocol = self._kind in STREAM_KINDS, port.get("appProtocol") or ""
        if protocol in UNSUPPORTED_PROTOCOLS and not is_stream:
            raise Unresolved("UnsupportedProtocol", f'the protocol {protocol} of the Service "{name}" is not supported')
        key, find = f"{namespace}.{name}.{number}", find_servers if is_stream else find_backends
        try:
            self._compiled.backends[key] = find(self._sources.cluster, namespace, name, port)
        except MissingPort as error:
            raise Unresolved("BackendNotFound", str(error)) from error
        return key, self._scheme or PROTOCOLS.get(protocol, "")


def _read_http_match(match: Mapping[str, Any]) -> Match:
    path = match.get("path") or {}
    kind, value = PATH_KINDS[path.get("type") or "PathPrefix"], path.get("value") or "/"
    if kind == REGEX:
        value = _read_regex(value)
    return Match(
        kind,
        value.rstrip("/") if kind == PREFIX else value,
        match.get("method") or "",
        _read_values(match.get("headers") or (), is_lower=True),
        _read_values(match.get("queryParams") or (), is_lower=False),
    )


def _read_grpc_match(match: Mapping[str, Any]) -> Match:
    """The path of a gRPC request is `/SERVICE/METHOD`."""
    wanted = match.get("method") or {}
    service, method = wanted.get("service") or "", wanted.get("method") or ""
    headers = _read_values(match.get("headers") or (), is_lower=True)
    if wanted.get("type") == "RegularExpression":
        return Match(REGEX, _read_regex(f"/(?:{service or '[^/]+'})/(?:{method or '[^/]+'})"), "", headers)
    if service and method:
        return Match(EXACT, f"/{service}/{method}", "", headers)
    if method:
        return Match(REGEX, f"^/[^/]+/{re.escape(method)}$", "", headers)
    return Match(PREFIX, f"/{service}" if service else "", "", headers)


def _read_values(items: Iterable[Mapping[str, Any]], *, is_lower: bool) -> tuple[tuple[str, str, bool], ...]:
    """Returns the conditions for headers or parameters. Only the first one with the same name counts."""
    values: dict[str, tuple[str, str, bool]] = {}
    for item in items:
        name = item["name"].lower() if is_lower else item["name"]
        is_regex = item.get("type") == "RegularExpression"
        value = _read_regex(item["value"]) if is_regex else item["value"]
        values.setdefault(name, (name, value, is_regex))
    return tuple(values.values())


def _read_regex(pattern: str) -> str:
    """Returns the expression for a complete text. Raises Unsupported."""
    try:
        re.compile(pattern)
    except (re.error, OverflowError, RecursionError, ValueError) as error:
        raise Unsupported(f'"{pattern}" is not a valid regular expression: {error}') from error
    return f"^(?:{pattern})$"
