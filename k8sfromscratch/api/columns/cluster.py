"""Formats the rows of nodes, namespaces, configuration, events, RBAC and the API's own objects.

Each public function returns the cells of an object of one kind, in the order of the columns in `api.columns`.
"""

from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any

from k8sfromscratch.api.columns.text import NONE, UNKNOWN, UNSET, format_age, format_duration, format_time_since
from k8sfromscratch.api.conditions import condition_of, conditions_by_type, conditions_of, find_condition
from k8sfromscratch.api.nodes import node_addresses
from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of

_ROLE_LABEL = "node-role.kubernetes.io/"
_OLD_ROLE_LABEL = "kubernetes.io/role"


def format_name_and_age(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], format_age(obj, now)]


def format_name_and_creation(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], obj["metadata"].get("creationTimestamp") or UNKNOWN]


def format_node(obj: Object, now: datetime) -> list[Any]:
    status = status_of(obj)
    info = status.get("nodeInfo") or {}
    addresses = node_addresses(obj)
    return [
        obj["metadata"]["name"],
        _format_node_status(obj),
        ",".join(_list_roles(labels_of(obj))) or NONE,
        format_age(obj, now),
        info.get("kubeletVersion", ""),
        addresses.get("InternalIP", [NONE])[0],
        addresses.get("ExternalIP", [NONE])[0],
        info.get("osImage") or UNKNOWN,
        _format_kernel(info),
        info.get("containerRuntimeVersion") or UNKNOWN,
    ]


def _format_kernel(info: Mapping[str, Any]) -> str:
    """Returns the version of the kernel and the architecture: `6.1.0-47-amd64 (amd64)`."""
    version, architecture = info.get("kernelVersion") or UNKNOWN, info.get("architecture")
    return f"{version} ({architecture})" if architecture else version


def _format_node_status(obj: Object) -> str:
    ready = condition_of(obj, "Ready")
    text = "Unknown" if ready is None else "Ready" if ready.get("status") == "True" else "NotReady"
    return text + (",SchedulingDisabled" if spec_of(obj).get("unschedulable") else "")


def _list_roles(labels: Mapping[str, str]) -> list[str]:
    roles = {key.removeprefix(_ROLE_LABEL) for key in labels if key.startswith(_ROLE_LABEL)} | {
        labels.get(_OLD_ROLE_LABEL, "")
    }
    return sorted(roles - {""})


def format_namespace(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], status_of(obj).get("phase", ""), format_age(obj, now)]


def format_config_map(obj: Object, now: datetime) -> list[Any]:
    return [
        obj["metadata"]["name"],
        len(obj.get("data") or ()) + len(obj.get("binaryData") or ()),
        format_age(obj, now),
    ]


def format_secret(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], obj.get("type", ""), len(obj.get("data") or ()), format_age(obj, now)]


def format_service_account(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], len(obj.get("secrets") or ()), format_age(obj, now)]


def format_lease(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], spec_of(obj).get("holderIdentity", ""), format_age(obj, now)]


def format_priority_class(obj: Object, now: datetime) -> list[Any]:
    return [
        obj["metadata"]["name"],
        obj.get("value", 0),
        bool(obj.get("globalDefault")),
        format_age(obj, now),
        obj.get("preemptionPolicy", ""),
    ]


def format_resource_quota(obj: Object, now: datetime) -> list[Any]:
    status = status_of(obj)
    hard, used = status.get("hard") or {}, status.get("used") or {}
    texts = {name: f"{name}: {used.get(name, '0')}/{hard[name]}" for name in sorted(hard)}
    limits = [text for name, text in texts.items() if name.startswith("limits.")]
    requests = [text for name, text in texts.items() if not name.startswith("limits.")]
    return [obj["metadata"]["name"], ", ".join(requests), ", ".join(limits), format_age(obj, now)]


def format_component_status(obj: Object, now: datetime) -> list[Any]:
    healthy: Mapping[str, str] = find_condition(obj.get("conditions") or (), "Healthy") or {}
    text = {"True": "Healthy", "False": "Unhealthy"}.get(healthy.get("status", ""), "Unknown")
    return [obj["metadata"]["name"], text, healthy.get("message", ""), healthy.get("error", "")]


# -- events


def format_event(obj: Object, now: datetime) -> list[Any]:
    first = format_time_since(obj.get("firstTimestamp") or obj.get("eventTime"), now)
    last = format_time_since(obj["lastTimestamp"], now) if obj.get("lastTimestamp") else first
    count = obj.get("count") or 1
    series = obj.get("series")
    if series:
        last, count = format_time_since(series.get("lastObservedTime"), now), series.get("count", 0)
    involved_object, source = obj.get("involvedObject") or {}, obj.get("source") or {}
    kind = involved_object.get("kind", "").lower()
    return [
        last,
        obj.get("type", ""),
        obj.get("reason", ""),
        f"{kind}/{involved_object['name']}" if involved_object.get("name") else kind,
        involved_object.get("fieldPath", ""),
        _format_event_source(source, obj),
        obj.get("message", "").strip(),
        first,
        count,
        obj["metadata"]["name"],
    ]


def _format_event_source(source: Mapping[str, Any], obj: Object) -> str:
    component = source.get("component") or obj.get("reportingComponent") or ""
    host = source.get("host") or obj.get("reportingInstance") or ""
    return f"{component}, {host}" if host else component


_CORE_NAMES = {
    "regarding": "involvedObject",
    "note": "message",
    "deprecatedSource": "source",
    "deprecatedFirstTimestamp": "firstTimestamp",
    "deprecatedLastTimestamp": "lastTimestamp",
    "deprecatedCount": "count",
    "reportingController": "reportingComponent",
}


def format_event_v1(obj: Object, now: datetime) -> list[Any]:
    """Formats an event of events.k8s.io. This group has other names for the same fields."""
    return format_event({_CORE_NAMES.get(key, key): value for key, value in obj.items()}, now)


# -- RBAC and certificates


def format_role_binding(obj: Object, now: datetime) -> list[Any]:
    ref = obj.get("roleRef") or {}
    subjects = obj.get("subjects") or ()
    users = [subject.get("name", "") for subject in subjects if subject.get("kind") == "User"]
    groups = [subject.get("name", "") for subject in subjects if subject.get("kind") == "Group"]
    accounts = [
        f"{subject.get('namespace', '')}/{subject.get('name', '')}"
        for subject in subjects
        if subject.get("kind") == "ServiceAccount"
    ]
    return [
        obj["metadata"]["name"],
        f"{ref.get('kind', '')}/{ref.get('name', '')}",
        format_age(obj, now),
        ", ".join(users),
        ", ".join(groups),
        ", ".join(accounts),
    ]


def format_certificate_signing_request(obj: Object, now: datetime) -> list[Any]:
    spec, status = spec_of(obj), status_of(obj)
    kinds = conditions_by_type(conditions_of(obj))
    text = "Denied" if "Denied" in kinds else "Approved" if "Approved" in kinds else "Pending"
    text += ",Failed" if "Failed" in kinds else ""
    text += ",Issued" if status.get("certificate") else ""
    wanted = spec.get("expirationSeconds")
    return [
        obj["metadata"]["name"],
        format_age(obj, now),
        spec.get("signerName") or NONE,
        spec.get("username", ""),
        NONE if wanted is None else format_duration(wanted),
        text,
    ]


# -- the API's own objects


def format_webhook_configuration(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], len(obj.get("webhooks") or ()), format_age(obj, now)]


def build_policy_formatter(counted: str) -> Callable[[Object, datetime], list[Any]]:
    """Returns a function that formats admission policies. One column is the number of items in the field `counted`."""

    def format_policy(obj: Object, now: datetime) -> list[Any]:
        spec = spec_of(obj)
        kind = spec.get("paramKind")
        return [
            obj["metadata"]["name"],
            len(spec.get(counted) or ()),
            f"{kind.get('apiVersion', '')}/{kind.get('kind', '')}" if kind else UNSET,
            format_age(obj, now),
        ]

    return format_policy


def format_admission_policy_binding(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    ref = spec.get("paramRef")
    parameters = UNSET
    if ref:
        parameters = f"{ref['namespace']}/{ref.get('name') or '*'}" if ref.get("namespace") else ref.get("name") or "*"
    return [obj["metadata"]["name"], spec.get("policyName", ""), parameters, format_age(obj, now)]


def format_api_service(obj: Object, now: datetime) -> list[Any]:
    service = spec_of(obj).get("service")
    available = condition_of(obj, "Available")
    text = "Unknown"
    if available is not None:
        text = (
            "True"
            if available.get("status") == "True"
            else f"{available.get('status')} ({available.get('reason', '')})"
        )
    return [
        obj["metadata"]["name"],
        f"{service.get('namespace', '')}/{service.get('name', '')}" if service else "Local",
        text,
        format_age(obj, now),
    ]


def format_runtime_class(obj: Object, now: datetime) -> list[Any]:
    return [obj["metadata"]["name"], obj.get("handler", ""), format_age(obj, now)]


def format_flow_schema(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    dangling = condition_of(obj, "Dangling")
    return [
        obj["metadata"]["name"],
        (spec.get("priorityLevelConfiguration") or {}).get("name", ""),
        spec.get("matchingPrecedence", 0),
        (spec.get("distinguisherMethod") or {}).get("type") or NONE,
        format_age(obj, now),
        "?" if dangling is None else dangling.get("status", "?"),
    ]


def format_priority_level_configuration(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    configuration = spec.get("limited") or spec.get("exempt") or {}
    queuing = (configuration.get("limitResponse") or {}).get("queuing") or {}
    counts = [str(queuing.get(key, NONE)) for key in ("queues", "handSize", "queueLengthLimit")]
    return [
        obj["metadata"]["name"],
        spec.get("type", ""),
        str(configuration.get("nominalConcurrencyShares", NONE)),
        *counts,
        format_age(obj, now),
    ]


def format_resource_claim(obj: Object, now: datetime) -> list[Any]:
    status = status_of(obj)
    states = [
        *(["deleted"] if is_deleting(obj) else []),
        *(["allocated"] if status.get("allocation") else []),
        *(["reserved"] if status.get("reservedFor") else []),
    ]
    return [obj["metadata"]["name"], ",".join(states) or "pending", format_age(obj, now)]


def format_resource_slice(obj: Object, now: datetime) -> list[Any]:
    spec = spec_of(obj)
    return [
        obj["metadata"]["name"],
        spec.get("nodeName") or UNSET,
        spec.get("driver", ""),
        (spec.get("pool") or {}).get("name", ""),
        format_age(obj, now),
    ]


def format_custom_resource_definition(obj: Object, now: datetime) -> list[Any]:
    """Formats a CustomResourceDefinition. The column Versions contains only served versions."""
    spec = spec_of(obj)
    names = spec.get("names") or {}
    versions = sorted(
        version.get("name", "") + ("(storage)" if version.get("storage") else "")
        for version in spec.get("versions") or ()
        if version.get("served")
    )
    established = condition_of(obj, "Established")
    return [
        obj["metadata"]["name"],
        spec.get("scope", ""),
        ",".join(versions),
        obj["metadata"].get("creationTimestamp"),
        spec.get("group", ""),
        names.get("kind", ""),
        ",".join(names.get("shortNames") or ()),
        established is not None and established.get("status") == "True",
    ]
