"""Converts objects between the stored version and the other served versions of a resource.

These built-in kinds have several versions (`catalog.STORED_AS`):

    Event                      v1 (stored)                     events.k8s.io/v1
    HorizontalPodAutoscaler    autoscaling/v2 (stored)         autoscaling/v1
    ResourceClaim and others   resource.k8s.io/v1 (stored)     v1beta2, v1beta1 (`api.schema.beta_versions`)

The versions of a custom resource differ in the apiVersion, and in the pruning and default values of their schemas. etcd
can contain objects of an earlier storage version.

If a webhook converts the objects of a custom resource, these functions return them unchanged. `Served.convert_entries`
and `objects.Store` call the webhook.
"""

from collections.abc import Callable
from typing import Any

import orjson

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.encoding.protobuf_encode import encode_content
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.null_fields import drop_nulls, with_nulls
from k8sfromscratch.components.apiserver.store.catalog import Served
from k8sfromscratch.components.apiserver.store.entries import Entry
from k8sfromscratch.core.patch.values import copy_object


def convert_json(served: Served, raw: bytes) -> bytes:
    """Converts the JSON of a stored object to the served version.

    If a webhook converts the resource, the caller must already have called it: the object does not change here.
    """
    if served.resource is served.stored:
        return raw
    return orjson.dumps(with_nulls(convert_to_served(served, drop_nulls(orjson.loads(raw)))))


async def convert_version(served: Served, obj: Object) -> Object:
    """Converts an object from any version to the served version. Raises ApiError."""
    if served.conversion is not None:
        return await served.conversion.convert(obj, served.resource.api_version)
    return convert_to_served(served, obj)


def encode_protobuf(served: Served, entry: Entry) -> bytes:
    """Returns the protobuf message of a built-in object in the served version, without the envelope."""
    if served.resource is served.stored:
        return entry.protobuf()
    return encode_content(convert_to_served(served, entry.decode()))


def convert_to_served(served: Served, obj: Object) -> Object:
    if served.conversion is not None:
        return obj
    if served.resource is served.stored and (served.custom is None or obj["apiVersion"] == served.resource.api_version):
        return obj
    if served.custom is not None:
        # `from_stored` changes its argument, but the caller still needs the original for comparisons.
        return served.custom.from_stored(copy_object(obj))
    converted = _TO_SERVED[served.resource.api_version](obj)
    return _complete(served.resource, converted)


def convert_to_stored(served: Served, obj: Object) -> Object:
    if served.resource is served.stored:
        return obj
    if served.custom is not None:
        return {**obj, "apiVersion": served.stored.api_version}
    converted = _complete(served.stored, _TO_STORED[served.resource.api_version](obj))
    set_defaults(served.stored, converted)  # fields that the other version lacks
    return converted


def convert_applied_to_stored(served: Served, applied: Object) -> Object:
    """Converts the configuration of a server-side apply to the stored version.

    The result contains only fields that the client has sent, because it owns these fields afterwards.
    """
    converted = _TO_STORED[served.resource.api_version](applied)
    sent = {key: value for key, value in converted.items() if value or key in applied}
    return {**sent, "apiVersion": served.stored.api_version, "kind": served.stored.kind}


def _complete(resource: Resource, converted: Object) -> Object:
    """Adds the fields that objects of this version always have, and removes empty optional fields."""
    obj = {**converted, "apiVersion": resource.api_version, "kind": resource.kind}
    checked = schema.find_schema(resource).check(obj, complete=True)
    return obj if checked.problems else checked.value


_EVENT_FIELDS = {
    "involvedObject": "regarding",
    "message": "note",
    "source": "deprecatedSource",
    "firstTimestamp": "deprecatedFirstTimestamp",
    "lastTimestamp": "deprecatedLastTimestamp",
    "count": "deprecatedCount",
    "reportingComponent": "reportingController",
}


def _rename_fields(obj: Object, names: dict[str, str]) -> Object:
    return {names.get(key, key): value for key, value in obj.items()}


def _event_to_events_k8s_io(obj: Object) -> Object:
    return _rename_fields(obj, _EVENT_FIELDS)


def _event_to_core(obj: Object) -> Object:
    return _rename_fields(obj, {new: old for old, new in _EVENT_FIELDS.items()})


_PREFIX = "autoscaling.alpha.kubernetes.io/"
_METRICS, _BEHAVIOR = f"{_PREFIX}metrics", f"{_PREFIX}behavior"
_CONDITIONS, _CURRENT_METRICS = f"{_PREFIX}conditions", f"{_PREFIX}current-metrics"
"""Annotations that contain what autoscaling/v1 has no fields for."""


def _hpa_to_v1(obj: Object) -> Object:
    """Writes the target CPU utilization to the field of v1, and everything that v1 has no field for to annotations."""
    spec = dict(spec_of(obj))
    metadata = dict(obj["metadata"])
    others = []
    for metric in spec.pop("metrics", None) or []:
        utilization = (metric.get("resource") or {}).get("target", {}).get("averageUtilization")
        if metric.get("type") == "Resource" and metric["resource"].get("name") == "cpu" and utilization is not None:
            spec["targetCPUUtilizationPercentage"] = utilization
        else:
            others.append(metric)
    status = dict(status_of(obj))
    other_values = []
    for metric in status.pop("currentMetrics", None) or []:
        current = (metric.get("resource") or {}).get("current", {}).get("averageUtilization")
        if current is not None and metric["resource"].get("name") == "cpu":
            status["currentCPUUtilizationPercentage"] = current
        else:
            other_values.append(metric)
    carried = {
        _METRICS: others,
        _BEHAVIOR: spec.pop("behavior", None),
        _CONDITIONS: status.pop("conditions", None),
        _CURRENT_METRICS: other_values,
    }
    annotations = {name: orjson.dumps(value).decode() for name, value in carried.items() if value}
    if annotations:
        metadata["annotations"] = {**(metadata.get("annotations") or {}), **annotations}
    return {**obj, "metadata": metadata, "spec": spec, "status": status}


def _hpa_to_v2(obj: Object) -> Object:
    spec = dict(spec_of(obj))
    metadata = dict(obj["metadata"])
    metrics = []
    utilization = spec.pop("targetCPUUtilizationPercentage", None)
    if utilization is not None:
        metrics.append(
            {
                "type": "Resource",
                "resource": {"name": "cpu", "target": {"type": "Utilization", "averageUtilization": utilization}},
            }
        )
    annotations = metadata.get("annotations") or {}
    others = _read_json(annotations.get(_METRICS))
    metrics += [metric for metric in others if isinstance(metric, dict)] if isinstance(others, list) else []
    if metrics:
        spec["metrics"] = metrics
    if isinstance(behavior := _read_json(annotations.get(_BEHAVIOR)), dict):
        spec["behavior"] = behavior
    if any(name.startswith(_PREFIX) for name in annotations):
        metadata["annotations"] = {key: text for key, text in annotations.items() if not key.startswith(_PREFIX)}
    status = dict(status_of(obj))
    status.pop("currentCPUUtilizationPercentage", None)
    return {**obj, "metadata": metadata, "spec": spec, "status": status}


def _read_json(text: str | None) -> Any:
    try:
        return orjson.loads(text or "null")
    except orjson.JSONDecodeError:
        return None


def _devices_to_v1beta1(obj: Object) -> Object:
    return _convert_devices(obj, _wrap_device, _flatten_request)


def _devices_to_v1(obj: Object) -> Object:
    return _convert_devices(obj, _unwrap_device, _nest_request)


def _convert_devices(obj: Object, device: Callable[[Object], Object], request: Callable[[Object], Object]) -> Object:
    """Converts the devices of a ResourceSlice, or the requests of a ResourceClaim or ResourceClaimTemplate."""
    spec = spec_of(obj)
    if "spec" in spec:
        return {**obj, "spec": _convert_devices(spec, device, request)}
    devices = spec.get("devices")
    if isinstance(devices, list):
        return {**obj, "spec": {**spec, "devices": [device(entry) for entry in devices]}}
    if devices and devices.get("requests"):
        requests = [request(entry) for entry in devices["requests"]]
        return {**obj, "spec": {**spec, "devices": {**devices, "requests": requests}}}
    return obj


def _wrap_device(device: Object) -> Object:
    return {"name": device["name"], "basic": {key: value for key, value in device.items() if key != "name"}}


def _unwrap_device(device: Object) -> Object:
    return {**{key: value for key, value in device.items() if key != "basic"}, **(device.get("basic") or {})}


def _flatten_request(request: Object) -> Object:
    return {**{key: value for key, value in request.items() if key != "exactly"}, **(request.get("exactly") or {})}


def _nest_request(request: Object) -> Object:
    kept = {key: value for key, value in request.items() if key in ("name", "firstAvailable")}
    exactly = {key: value for key, value in request.items() if key not in kept}
    return {**kept, "exactly": exactly} if exactly else kept


_TO_SERVED: dict[str, Callable[[Object], Object]] = {
    "events.k8s.io/v1": _event_to_events_k8s_io,
    "autoscaling/v1": _hpa_to_v1,
    "resource.k8s.io/v1beta1": _devices_to_v1beta1,
    "resource.k8s.io/v1beta2": dict,
}
_TO_STORED: dict[str, Callable[[Object], Object]] = {
    "events.k8s.io/v1": _event_to_core,
    "autoscaling/v1": _hpa_to_v2,
    "resource.k8s.io/v1beta1": _devices_to_v1,
    "resource.k8s.io/v1beta2": dict,
}
