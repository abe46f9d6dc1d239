"""Requests of Loki's push API and of OpenTelemetry's protocol for logs (OTLP 1.x), as JSON values."""

from collections.abc import Sequence
from typing import Any

from k8sfromscratch.components.log_collector.decisions.records import LogEntry, Origin

_LABEL_BYTES_MAX = 2048
"""Loki rejects a stream with a longer value, such as a file's path or the name that a program uses in the journal."""


def build_loki(records: Sequence[LogEntry]) -> dict[str, Any]:
    """Returns the body for /loki/api/v1/push. Records of the same origin are one stream."""
    streams: dict[Origin, list[list[str]]] = {}
    for record in records:
        streams.setdefault(record.origin, []).append([str(record.time_ns), record.text])
    return {"streams": [{"stream": _build_labels(origin), "values": values} for origin, values in streams.items()]}


def _build_labels(origin: Origin) -> dict[str, str]:
    detail = {"pods": "stream", "files": "filename", "journal": "unit"}[origin.job]
    labels = {
        "job": origin.job,
        "node": origin.node,
        "namespace": origin.namespace,
        "pod": origin.pod,
        "container": origin.container,
        "app": origin.app,
        detail: origin.detail,
    }
    return {name: value.encode()[:_LABEL_BYTES_MAX].decode(errors="ignore") for name, value in labels.items() if value}


def build_otlp(records: Sequence[LogEntry]) -> dict[str, Any]:
    """Returns an ExportLogsServiceRequest. The attributes have the names of OpenTelemetry's conventions."""
    by_resource: dict[Origin, list[LogEntry]] = {}
    for record in records:
        by_resource.setdefault(record.origin._replace(detail=""), []).append(record)
    return {
        "resourceLogs": [
            {
                "resource": {"attributes": _build_resource(origin)},
                "scopeLogs": [{"scope": {"name": "k8sfromscratch"}, "logRecords": list(map(_build_log, members))}],
            }
            for origin, members in by_resource.items()
        ]
    }


def _build_resource(origin: Origin) -> list[dict[str, Any]]:
    return _build_attributes(
        {
            "service.name": origin.app or origin.container or origin.job,
            "k8s.node.name": origin.node,
            "k8s.namespace.name": origin.namespace,
            "k8s.pod.name": origin.pod,
            "k8s.pod.uid": origin.uid,
            "k8s.container.name": origin.container,
        }
    )


def _build_log(record: LogEntry) -> dict[str, Any]:
    detail = {"pods": "log.iostream", "files": "log.file.path", "journal": "systemd.unit"}[record.origin.job]
    return {
        "timeUnixNano": str(record.time_ns),
        "body": {"stringValue": record.text},
        "attributes": _build_attributes({detail: record.origin.detail}),
    }


def _build_attributes(attributes: dict[str, str]) -> list[dict[str, Any]]:
    return [{"key": key, "value": {"stringValue": value}} for key, value in attributes.items() if value]
