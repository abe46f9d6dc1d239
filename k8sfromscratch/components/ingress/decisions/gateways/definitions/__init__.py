"""Definitions (CRDs) of the Gateway API, with the fields, defaults and limits of its release BUNDLE.

The cluster gets them from the start, so that users can create Gateways without installing anything. Upstream's published
definitions replace them without conflicts.
"""

from typing import Any

from k8sfromscratch.components.ingress.decisions.gateways.definitions.gateways import (
    class_spec,
    gateway_spec,
    gateway_status,
    grant_spec,
)
from k8sfromscratch.components.ingress.decisions.gateways.definitions.routes import (
    grpc_rules,
    http_rules,
    parent_refs,
    route_status,
    stream_rules,
    tls_hostnames,
)
from k8sfromscratch.components.ingress.decisions.gateways.definitions.schemas import (
    GROUP,
    Schema,
    conditions,
    hostnames,
    items,
    table,
    text,
    wait_for_controller,
)

BUNDLE = "v1.6.1"
ONLY_V1 = ("GRPCRoute", "TLSRoute")


def column(title: str, path: str, kind: str = "string", **more: int) -> Schema:
    return {"name": title, "jsonPath": path, "type": kind, **more}


AGE = column("Age", ".metadata.creationTimestamp", "date")


def definition(
    kind: str, meaning: str, spec: Schema, status: Schema | None, columns: list[Schema], **names: Any
) -> Schema:
    """Returns a definition with the version v1, and v1beta1 for kinds that have it."""
    plural = f"{kind.lower()}es" if kind.endswith("s") else f"{kind.lower()}s"
    fields = {"apiVersion": text(), "kind": text(), "metadata": {"type": "object"}, "spec": spec}
    schema = {"description": meaning, **table("spec", **fields, **({"status": status} if status else {}))}
    # Stored ReferenceGrants have the old version, as in upstream's definition.
    stored = "v1beta1" if kind == "ReferenceGrant" else "v1"
    versions = [
        {
            "name": version,
            "served": True,
            "storage": version == stored,
            "additionalPrinterColumns": columns,
            "schema": {"openAPIV3Schema": schema},
            "subresources": {"status": {}} if status else {},
        }
        for version in (("v1",) if kind in ONLY_V1 else ("v1", "v1beta1"))
    ]
    annotations = {
        "api-approved.kubernetes.io": "unapproved, compatible with the published definition",
        f"{GROUP}/bundle-version": BUNDLE,
        f"{GROUP}/channel": "standard",
        "k8sfromscratch.io/replaceable": "true",
    }
    named = {"kind": kind, "listKind": f"{kind}List", "plural": plural, "singular": kind.lower()}
    scope = "Cluster" if kind == "GatewayClass" else "Namespaced"
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{GROUP}", "annotations": annotations},
        "spec": {
            "group": GROUP,
            "names": {**named, "categories": ["gateway-api"], **names},
            "scope": scope,
            "versions": versions,
        },
    }


def build_definitions() -> list[Schema]:
    """Returns the definitions of all kinds that the Ingress add-on serves."""
    routes = table("", parentRefs=parent_refs(), hostnames=hostnames())["properties"]
    route_columns = [column("Hostnames", ".spec.hostnames"), AGE]
    accepted = column("Accepted", '.status.conditions[?(@.type=="Accepted")].status')
    programmed = column("Programmed", '.status.conditions[?(@.type=="Programmed")].status')
    class_status = table(
        conditions=conditions("Accepted"), supportedFeatures=items(table("name", name=text()), 64, key="name")
    )
    return [
        definition(
            "GatewayClass",
            "A class of Gateways, and the controller that serves them.",
            class_spec(),
            {**class_status, "default": {"conditions": wait_for_controller(["Accepted"])}},
            [
                column("Controller", ".spec.controllerName"),
                accepted,
                AGE,
                column("Description", ".spec.description", priority=1),
            ],
            shortNames=["gc"],
        ),
        definition(
            "Gateway",
            "Addresses, ports and certificates at which applications can be reached.",
            gateway_spec(),
            {**gateway_status(), "default": {"conditions": wait_for_controller(["Accepted", "Programmed"])}},
            [
                column("Class", ".spec.gatewayClassName"),
                column("Address", ".status.addresses[*].value"),
                programmed,
                AGE,
            ],
            shortNames=["gtw"],
        ),
        definition(
            "HTTPRoute",
            "Rules that select the backends for HTTP requests to Gateways.",
            table(**routes, rules=http_rules()),
            route_status(),
            route_columns,
        ),
        definition(
            "GRPCRoute",
            "Rules that select the backends for gRPC calls to Gateways.",
            table(**routes, rules=grpc_rules()),
            route_status(),
            route_columns,
        ),
        definition(
            "TLSRoute",
            "Backends for TLS connections to Gateways, by the host name that clients request.",
            table("hostnames rules", parentRefs=parent_refs(), hostnames=tls_hostnames(), rules=stream_rules()),
            route_status(),
            [AGE],
        ),
        definition(
            "ReferenceGrant",
            "Permits objects of other namespaces to refer to objects of this one.",
            grant_spec(),
            None,
            [AGE],
            shortNames=["refgrant"],
        ),
    ]
