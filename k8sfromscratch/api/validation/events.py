"""Validates Events. Those of events.k8s.io/v1 have stricter rules than those of v1, which have old clients.

Both are stored as v1. The paths of causes contain the names of v1, except `reportingController`.

Source: pkg/apis/core/validation/events.go.
"""

from k8sfromscratch.api import names
from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, metadata_of
from k8sfromscratch.api.validation.field import check_immutable, check_string, invalid, required

_TEXT_LENGTH_MAX = 128
_MESSAGE_LENGTH_MAX = 1024
_OLD_FIELDS = ("firstTimestamp", "lastTimestamp", "count", "source")
_UNCHANGING = {
    "involvedObject": "involvedObject",
    "reason": "reason",
    "message": "message",
    **{field: field for field in _OLD_FIELDS},
    "type": "type",
    "eventTime": "eventTime",
    "action": "action",
    "related": "related",
    "reportingController": "reportingComponent",
    "reportingInstance": "reportingInstance",
}
"""The fields that an update through events.k8s.io/v1 cannot change, by their name in causes."""


def validate_event(obj: Object, controller_path: str = "reportingComponent") -> list[Cause]:
    """Validates an Event of v1. An Event with `eventTime` is from a new client, and needs more fields."""
    event_namespace = metadata_of(obj).get("namespace") or ""
    object_namespace = (obj.get("involvedObject") or {}).get("namespace") or ""
    # Events about cluster-scoped objects are in the default namespace.
    is_cluster_scoped = not object_namespace and event_namespace in ("", "default", "kube-system")
    causes: list[Cause] = []
    if not is_cluster_scoped and object_namespace != event_namespace:
        causes.append(invalid("involvedObject.namespace", object_namespace, "does not match event.namespace"))
    if not obj.get("eventTime"):
        return causes
    controller = obj.get("reportingComponent") or ""
    if not controller:
        causes.append(required(controller_path))
    causes += check_string(controller_path, controller, names.check_qualified_name)
    for field in ("reportingInstance", "action", "reason"):
        text = obj.get(field) or ""
        if not text:
            causes.append(required(field))
        causes += _check_length(field, text, _TEXT_LENGTH_MAX)
    return causes + _check_length("message", obj.get("message") or "", _MESSAGE_LENGTH_MAX)


def validate_new_event(obj: Object) -> list[Cause]:
    """Validates a new Event of events.k8s.io/v1."""
    causes = validate_event(obj, "reportingController") + _validate_series(obj)
    if not obj.get("eventTime"):
        causes.append(required("eventTime"))
    if obj.get("type") not in ("Normal", "Warning"):
        causes.append(invalid("type", "", f"has invalid value: {obj.get('type') or ''}"))
    return causes + [invalid(field, "", "needs to be unset") for field in _OLD_FIELDS if obj.get(field)]


def validate_new_event_update(new: Object, old: Object) -> list[Cause]:
    """Validates an update through events.k8s.io/v1. Only the series and the metadata can change."""
    causes = validate_event(new, "reportingController")
    if new.get("series") != old.get("series"):
        causes += _validate_series(new)
    for path, field in _UNCHANGING.items():
        causes += check_immutable(path, new.get(field) or None, old.get(field) or None)
    return causes


def _validate_series(obj: Object) -> list[Cause]:
    series = obj.get("series")
    if series is None:
        return []
    causes = [invalid("series.count", "", "should be at least 2")] if series.get("count", 0) < 2 else []
    return causes if series.get("lastObservedTime") else [*causes, required("series.lastObservedTime")]


def _check_length(field: str, text: str, length_max: int) -> list[Cause]:
    return [invalid(field, "", f"can have at most {length_max} characters")] if len(text.encode()) > length_max else []
