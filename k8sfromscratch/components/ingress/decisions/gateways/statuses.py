"""Builds the statuses of GatewayClasses, Gateways and routes."""

from collections.abc import Mapping, Sequence
from typing import Any

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.components.ingress.decisions.gateways.conditions import Condition, render_conditions
from k8sfromscratch.components.ingress.decisions.gateways.routing import GatewayState, ParentState
from k8sfromscratch.components.ingress.decisions.gateways.services import requested_address
from k8sfromscratch.core.network.ingress.references import CONTROLLER, GROUP
from k8sfromscratch.core.network.load_balancers.addresses import addresses_of

FEATURES = (
    "GRPCRoute",
    "GRPCRouteNamedRouteRule",
    "Gateway",
    "GatewayAddressEmpty",
    "GatewayHTTPListenerIsolation",
    "GatewayHTTPSListenerDetectMisdirectedRequests",
    "GatewayPort8080",
    "GatewayStaticAddresses",
    "HTTPRoute",
    "HTTPRoute303RedirectStatusCode",
    "HTTPRoute307RedirectStatusCode",
    "HTTPRoute308RedirectStatusCode",
    "HTTPRouteBackendProtocolWebSocket",
    "HTTPRouteBackendRequestHeaderModification",
    "HTTPRouteBackendTimeout",
    "HTTPRouteCORS",
    "HTTPRouteDestinationPortMatching",
    "HTTPRouteHostRewrite",
    "HTTPRouteMethodMatching",
    "HTTPRouteNamedRouteRule",
    "HTTPRouteParentRefPort",
    "HTTPRoutePathRedirect",
    "HTTPRoutePathRewrite",
    "HTTPRoutePortRedirect",
    "HTTPRouteQueryParamMatching",
    "HTTPRouteRequestMirror",
    "HTTPRouteRequestMultipleMirrors",
    "HTTPRouteRequestPercentageMirror",
    "HTTPRouteRequestTimeout",
    "HTTPRouteResponseHeaderModification",
    "HTTPRouteSchemeRedirect",
    "ReferenceGrant",
    "TLSRoute",
    "TLSRouteModeMixed",
    "TLSRouteModeTerminate",
)
"""Supported features, with the names of the Gateway API's conformance tests."""


def build_class_status(gateway_class: Object, now: str) -> Object:
    if gateway_class["spec"].get("parametersRef"):
        accepted = Condition("Accepted", False, "InvalidParameters", "parameters are not supported")
    else:
        accepted = Condition("Accepted", True, "Accepted")
    return {
        "conditions": _render([accepted], gateway_class, _conditions(gateway_class), now),
        "supportedFeatures": [{"name": name} for name in FEATURES],
    }


def build_gateway_status(state: GatewayState, service: Object | None, problem: str, now: str) -> Object:
    """`service` is the Service with the Gateway's address. `problem` is the error if nginx rejects the Gateway."""
    gateway = state.gateway
    addresses = [{"type": "IPAddress", "value": address} for address in addresses_of(service or {})]
    programmed = _check_address(state, addresses, problem)
    before = {item["name"]: item for item in status_of(gateway).get("listeners") or ()}
    return {
        "addresses": addresses,
        "conditions": _render([state.accepted, programmed], gateway, _conditions(gateway), now),
        "listeners": [
            {
                "name": listener.name,
                "supportedKinds": [{"group": GROUP, "kind": kind} for kind in listener.kinds],
                "attachedRoutes": len(listener.routes),
                "conditions": _render(
                    listener.conditions(), gateway, (before.get(listener.name) or {}).get("conditions") or (), now
                ),
            }
            for listener in state.listeners
        ],
    }


def build_route_status(route: Object, parents: Sequence[ParentState], now: str) -> Object:
    """Keeps the entries of other controllers."""
    present = status_of(route).get("parents") or []
    own = [item for item in present if item["controllerName"] == CONTROLLER]
    built = []
    for parent in parents:
        before = next((item["conditions"] for item in own if item["parentRef"] == parent.ref), ())
        conditions = _render(parent.conditions, route, before, now)
        built.append({"parentRef": dict(parent.ref), "controllerName": CONTROLLER, "conditions": conditions})
    return {"parents": [item for item in present if item["controllerName"] != CONTROLLER] + built}


def _check_address(state: GatewayState, addresses: Sequence[Mapping[str, Any]], problem: str) -> Condition:
    wanted = state.gateway["spec"].get("addresses") or ()
    if problem:
        return Condition("Programmed", False, "Invalid", problem)
    if not state.ports:
        return Condition("Programmed", False, "Invalid", "the Gateway has no listener that can be served")
    if len(wanted) > 1:
        return Condition("Programmed", False, "AddressNotUsable", "a Gateway can have only one address")
    requested, why = requested_address(state.gateway), "the events of the Gateway's Service contain the reason"
    if requested and requested not in [address["value"] for address in addresses]:
        return Condition("Programmed", False, "AddressNotUsable", why)
    if not addresses:
        return Condition("Programmed", False, "AddressNotAssigned", why)
    return Condition("Programmed", True, "Programmed")


def _conditions(obj: Object) -> Sequence[Mapping[str, Any]]:
    return status_of(obj).get("conditions") or ()


def _render(conditions: Sequence[Condition], obj: Object, present: Sequence[Mapping[str, Any]], now: str) -> list[Any]:
    return render_conditions(conditions, present, obj["metadata"].get("generation") or 0, now)
