"""Finds and changes status conditions by their type.

The API requires neither `type` nor `status`, so clients can store conditions without them. All code that reads
`status.conditions` therefore uses these functions. They ignore conditions without a type and return a missing status as
"".
"""

from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.objects import status_of
from k8sfromscratch.api.times import format_time

Condition = dict[str, Any]


def conditions_of(obj: Mapping[str, Any]) -> list[Condition]:
    """Returns the object's `status.conditions`, or an empty list."""
    return status_of(obj).get("conditions") or []


def conditions_by_type(conditions: Iterable[Condition]) -> dict[str, Condition]:
    """Returns the conditions by type. Each one has at least the keys `type` and `status`."""
    return {c["type"]: {"status": "", **c} for c in conditions if c.get("type")}


def find_condition(conditions: Iterable[Condition], kind: str) -> Condition | None:
    """Returns the first condition of the type `kind`, or None. It has at least the keys `type` and `status`."""
    for condition in conditions:
        if condition.get("type") == kind:
            return {"status": "", **condition}
    return None


def condition_of(obj: Mapping[str, Any], kind: str) -> Condition | None:
    return find_condition(conditions_of(obj), kind)


def is_condition_true(obj: Mapping[str, Any], kind: str) -> bool:
    """Returns whether the object has the condition with status "True"."""
    for condition in conditions_of(obj):  # noqa: SIM110 - a generator takes three times as long
        if condition.get("type") == kind and condition.get("status") == "True":
            return True
    return False


def build_pod_condition(pod: Mapping[str, Any], kind: str, status: str, now: datetime, **texts: str) -> Condition:
    """Returns a pod's condition with the generation that it describes (KEP-5067). `texts` are reason and message."""
    generation = pod["metadata"].get("generation")
    observed = {"observedGeneration": generation} if generation else {}
    return {"type": kind, "status": status, **texts, "lastTransitionTime": format_time(now), **observed}


def with_condition(conditions: Sequence[Condition], wanted: Condition) -> list[Condition]:
    """Replaces the condition of the same type by `wanted`, or appends `wanted`.

    The lastTransitionTime stays if the status does not change. Null times stay too, so that equal conditions compare equal.
    """
    present = find_condition(conditions, wanted["type"])
    if present is None:
        return [*conditions, wanted]
    if present["status"] == wanted["status"] and present.get("lastTransitionTime"):
        wanted = {**wanted, "lastTransitionTime": present["lastTransitionTime"]}
    wanted = {**{key: None for key, value in present.items() if value is None}, **wanted}
    return [wanted if c.get("type") == wanted["type"] else c for c in conditions]


def without_condition(conditions: Iterable[Condition], kind: str) -> list[Condition]:
    return [c for c in conditions if c.get("type") != kind]
