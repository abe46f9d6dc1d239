"""Checks the listeners of a Gateway: protocols, certificates, conflicts, and the routes that they allow.

A listener that cannot be served reports it in its conditions and does not affect others. If two listeners need the same
port with different protocols, the first one keeps it.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.components.ingress.decisions.gateways.conditions import Condition
from k8sfromscratch.components.ingress.decisions.ingresses.cluster import ObjectLookup, name_file
from k8sfromscratch.components.ingress.decisions.ingresses.routes import HOST
from k8sfromscratch.core.network.ingress.references import GROUP, Reference, describe_missing_grant, is_permitted

HTTP, HTTPS, TLS = "HTTP", "HTTPS", "TLS"
REQUEST_KINDS = ("HTTPRoute", "GRPCRoute")
KINDS = {HTTP: REQUEST_KINDS, HTTPS: REQUEST_KINDS, TLS: ("TLSRoute",)}
"""Supported protocol -> kinds of its routes."""


@dataclass(frozen=True, slots=True)
class Sources:
    """Other objects that Gateways and routes need."""

    cluster: ObjectLookup
    grants: Sequence[Object]
    """All ReferenceGrants."""
    namespace_labels: Callable[[str], Mapping[str, str]]


class Unresolved(Exception):
    """A reference cannot be used. `reason` is the one for the condition `ResolvedRefs`."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


@dataclass(slots=True)
class Listener:
    """A listener and its state. `hostname` is "" for all names."""

    name: str
    port: int
    protocol: str
    hostname: str
    kinds: tuple[str, ...]
    """Kinds of routes that it allows and that we support."""
    namespaces: Mapping[str, Any]
    accepted: Condition
    resolved: Condition
    conflicted: Condition
    is_passthrough: bool = False
    """Whether backends decrypt the connections (TLS mode `Passthrough`)."""
    certificates: dict[str, bytes] = field(default_factory=dict)
    """File name -> certificate with its key."""
    routes: set[str] = field(default_factory=set)
    """`KIND/NAMESPACE/NAME` of the attached routes."""

    @property
    def is_valid(self) -> bool:
        return self.accepted.is_true and not self.conflicted.is_true

    @property
    def is_served(self) -> bool:
        has_keys = self.protocol == HTTP or self.is_passthrough or bool(self.certificates)
        return self.is_valid and has_keys and bool(self.kinds)

    def conditions(self) -> list[Condition]:
        if self.is_served:
            programmed = Condition("Programmed", True, "Programmed")
        else:
            programmed = Condition("Programmed", False, "Invalid", "another condition of the listener has the reason")
        return [self.accepted, programmed, self.resolved, self.conflicted]

    def allows(self, kind: str, namespace: str, own_namespace: str, sources: Sources) -> bool:
        """Returns whether routes of this kind in `namespace` may attach. `own_namespace` is that of the Gateway."""
        allowed = self.namespaces.get("from") or "Same"
        if kind not in self.kinds:
            return False
        if allowed == "Selector":
            try:
                return matches(self.namespaces.get("selector") or {}, sources.namespace_labels(namespace))
            except BadRequest:  # the schema of Gateways does not check the operators of selectors
                return False
        return allowed == "All" or namespace == own_namespace


def read_listeners(gateway: Object, sources: Sources) -> list[Listener]:
    """Returns the Gateway's listeners in their order."""
    protocols: dict[int, str] = {}
    listeners = []
    for item in gateway["spec"].get("listeners") or ():
        listener = _read_listener(gateway, item, sources)
        if listener.accepted.is_true:
            first = protocols.setdefault(listener.port, listener.protocol)
            if first != listener.protocol:
                text = f"another listener uses port {listener.port} with the protocol {first}"
                listener.conflicted = Condition("Conflicted", True, "ProtocolConflict", text)
        listeners.append(listener)
    return listeners


def _read_listener(gateway: Object, item: Mapping[str, Any], sources: Sources) -> Listener:
    protocol, allowed = item["protocol"], item.get("allowedRoutes") or {}
    accepted = _check_support(gateway, item)
    kinds = KINDS.get(protocol, ())
    is_passthrough = protocol == TLS and (item.get("tls") or {}).get("mode") == "Passthrough"
    resolved = Condition("ResolvedRefs", True, "ResolvedRefs")
    if wanted := allowed.get("kinds"):
        names = [kind["kind"] for kind in wanted if (kind.get("group") or GROUP) == GROUP and kind["kind"] in kinds]
        if len(names) < len(wanted):
            resolved = Condition("ResolvedRefs", False, "InvalidRouteKinds", f"supported kinds: {', '.join(kinds)}")
        kinds = tuple(dict.fromkeys(names))
    certificates: dict[str, bytes] = {}
    if protocol in (HTTPS, TLS) and not is_passthrough:
        try:
            certificates = _find_certificates(gateway, item.get("tls") or {}, sources)
        except Unresolved as error:
            resolved = Condition("ResolvedRefs", False, error.reason, str(error))
    return Listener(
        name=item["name"],
        port=item["port"],
        protocol=protocol,
        hostname=(item.get("hostname") or "").lower(),
        kinds=kinds,
        namespaces=allowed.get("namespaces") or {},
        accepted=accepted,
        resolved=resolved,
        conflicted=Condition("Conflicted", False, "NoConflicts"),
        is_passthrough=is_passthrough,
        certificates=certificates,
    )


def _check_support(gateway: Object, item: Mapping[str, Any]) -> Condition:
    protocol, hostname = item["protocol"], item.get("hostname")
    if hostname and not HOST.fullmatch(hostname.lower()):
        return Condition("Accepted", False, "UnsupportedValue", f"the hostname {hostname!r} is not a DNS name")
    if protocol not in KINDS:
        return Condition("Accepted", False, "UnsupportedProtocol", f"the protocol {protocol} is not supported")
    if protocol == HTTPS and ((gateway["spec"].get("tls") or {}).get("frontend")):
        return Condition("Accepted", False, "UnsupportedValue", "checks of client certificates are not supported")
    return Condition("Accepted", True, "Accepted")


def _find_certificates(gateway: Object, tls: Mapping[str, Any], sources: Sources) -> dict[str, bytes]:
    """Raises Unresolved if a certificate is missing."""
    if (tls.get("mode") or "Terminate") != "Terminate":
        raise Unresolved("InvalidCertificateRef", f"the TLS mode {tls['mode']} needs the protocol TLS")
    own, found = gateway["metadata"]["namespace"], {}
    for ref in tls.get("certificateRefs") or ():
        namespace, name = ref.get("namespace") or own, ref["name"]
        if ref.get("group") or (ref.get("kind") or "Secret") != "Secret":
            raise Unresolved("InvalidCertificateRef", f'"{name}" is not a Secret')
        reference = Reference("Gateway", own, "Secret", namespace, name)
        if not is_permitted(reference, sources.grants):
            raise Unresolved("RefNotPermitted", describe_missing_grant(reference))
        data = (sources.cluster.secret(namespace, name) or {}).get("data") or {}
        if not data.get("tls.crt") or not data.get("tls.key"):
            text = f'there is no Secret "{namespace}/{name}" with a valid certificate and its key'
            raise Unresolved("InvalidCertificateRef", text)
        found[name_file(namespace, name, "pem")] = data["tls.crt"].rstrip() + b"\n" + data["tls.key"]
    if not found:
        raise Unresolved("InvalidCertificateRef", "the listener has no certificate")
    return found


def check_gateway(gateway: Object, listeners: Sequence[Listener]) -> Condition:
    """Returns the Gateway's condition `Accepted`. One valid listener is enough."""
    spec, valid = gateway["spec"], sum(listener.is_valid for listener in listeners)
    if (spec.get("infrastructure") or {}).get("parametersRef"):
        return Condition("Accepted", False, "InvalidParameters", "parameters are not supported")
    if {item.get("type") or "IPAddress" for item in spec.get("addresses") or ()} - {"IPAddress"}:
        return Condition("Accepted", False, "UnsupportedAddress", "only addresses of the type IPAddress are supported")
    if valid == len(listeners):
        return Condition("Accepted", True, "Accepted")
    return Condition("Accepted", valid > 0, "ListenersNotValid", f"{valid} of {len(listeners)} listeners are valid")
