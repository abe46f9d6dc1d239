"""Spans in the JSON form of the OpenTelemetry protocol (OTLP 1.x, ExportTraceServiceRequest)."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

SCOPE = "k8sfromscratch"
INTERNAL, SERVER, CLIENT = 1, 2, 3
"""Kinds of spans."""
_ERROR = 2


class Span(NamedTuple):
    """One step of a trace. Identifiers are hexadecimal digits, times are nanoseconds since 1970."""

    service: str
    name: str
    trace: str
    span: str
    parent: str
    start_ns: int
    end_ns: int
    kind: int = INTERNAL
    attributes: Mapping[str, str | int] = {}
    error: str = ""


def build_export(spans: Iterable[Span]) -> dict[str, Any]:
    """Returns the request that exports spans, grouped by their services."""
    by_service: dict[str, list[dict[str, Any]]] = {}
    for span in spans:
        by_service.setdefault(span.service, []).append(_build_span(span))
    return {
        "resourceSpans": [
            {
                "resource": {"attributes": _build_attributes({"service.name": service})},
                "scopeSpans": [{"scope": {"name": SCOPE}, "spans": members}],
            }
            for service, members in by_service.items()
        ]
    }


def _build_span(span: Span) -> dict[str, Any]:
    return {
        "traceId": span.trace,
        "spanId": span.span,
        **({"parentSpanId": span.parent} if span.parent else {}),
        "name": span.name,
        "kind": span.kind,
        # JSON numbers cannot contain these values exactly.
        "startTimeUnixNano": str(span.start_ns),
        "endTimeUnixNano": str(span.end_ns),
        "attributes": _build_attributes(span.attributes),
        "status": {"code": _ERROR, "message": span.error} if span.error else {},
    }


def _build_attributes(attributes: Mapping[str, str | int]) -> list[dict[str, Any]]:
    return [
        {"key": key, "value": {"intValue": str(value)} if isinstance(value, int) else {"stringValue": value}}
        for key, value in attributes.items()
    ]
