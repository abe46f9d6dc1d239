"""Node taints: computes the taints for a node's conditions."""

from collections.abc import Mapping
from datetime import datetime
from typing import Any

from k8sfromscratch.api.conditions import condition_of, conditions_by_type, conditions_of
from k8sfromscratch.api.objects import Object, spec_of
from k8sfromscratch.api.times import format_time

Taint = dict[str, Any]

NOT_READY = "node.kubernetes.io/not-ready"
UNREACHABLE = "node.kubernetes.io/unreachable"
OUT_OF_SERVICE = "node.kubernetes.io/out-of-service"
UNSCHEDULABLE = "node.kubernetes.io/unschedulable"

_BY_CONDITION: Mapping[tuple[str, str], str] = {
    ("Ready", "False"): NOT_READY,
    ("Ready", "Unknown"): UNREACHABLE,
    ("MemoryPressure", "True"): "node.kubernetes.io/memory-pressure",
    ("DiskPressure", "True"): "node.kubernetes.io/disk-pressure",
    ("PIDPressure", "True"): "node.kubernetes.io/pid-pressure",
    ("NetworkUnavailable", "True"): "node.kubernetes.io/network-unavailable",
}
_NO_SCHEDULE_KEYS = frozenset({*_BY_CONDITION.values(), UNSCHEDULABLE})
_NO_EXECUTE_KEYS = (NOT_READY, UNREACHABLE)


def taints_of(node: Object) -> list[Taint]:
    return spec_of(node).get("taints") or []


def ready_taint(node: Object) -> str | None:
    """Returns the taint key for the node's Ready condition, or None if the condition is True or missing."""
    ready = condition_of(node, "Ready")
    return _BY_CONDITION.get(("Ready", ready["status"])) if ready is not None else None


def desired_taints(node: Object, *, evict: bool | None, now: datetime) -> list[Taint]:
    """Returns all taints that the node should have.

    Adds and removes the taints that this controller manages, and keeps all others and their order. `evict` applies to
    the NoExecute taint of a node that is not ready: True adds it, False removes it, None keeps its state.
    """
    keys = {_BY_CONDITION.get((kind, c["status"])) for kind, c in conditions_by_type(conditions_of(node)).items()} - {
        None
    }
    if spec_of(node).get("unschedulable"):
        keys.add(UNSCHEDULABLE)
    managed = {(key, "NoSchedule") for key in keys}
    present = {(taint["key"], taint["effect"]) for taint in taints_of(node)}
    ready_key = ready_taint(node)
    if ready_key is not None and (
        evict or (evict is None and any((key, "NoExecute") in present for key in _NO_EXECUTE_KEYS))
    ):
        managed.add((ready_key, "NoExecute"))
    kept = [taint for taint in taints_of(node) if not _is_managed(taint) or (taint["key"], taint["effect"]) in managed]
    added = sorted(managed - present, key=lambda pair: (pair[1] == "NoExecute", pair[0]))
    return kept + [
        {"key": key, "effect": effect, "timeAdded": format_time(now)} for key, effect in added if key is not None
    ]


def _is_managed(taint: Taint) -> bool:
    keys = (
        _NO_EXECUTE_KEYS
        if taint["effect"] == "NoExecute"
        else _NO_SCHEDULE_KEYS
        if taint["effect"] == "NoSchedule"
        else ()
    )
    return taint["key"] in keys


def no_execute_taints(node: Object) -> list[Taint]:
    return [taint for taint in taints_of(node) if taint["effect"] == "NoExecute"]


def evicting_since(node: Object) -> str | None:
    """Returns when the node got the NoExecute taint for not being ready, or None."""
    return max(
        (t.get("timeAdded") or "" for t in no_execute_taints(node) if t["key"] in _NO_EXECUTE_KEYS), default=None
    )


def has_out_of_service(node: Object) -> bool:
    return any(taint["key"] == OUT_OF_SERVICE for taint in taints_of(node))
