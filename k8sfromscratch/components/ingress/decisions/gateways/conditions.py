"""Conditions in the statuses of the Gateway API, and their transition times."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from k8sfromscratch.api.conditions import find_condition

MESSAGE_MAX = 32768


@dataclass(frozen=True, slots=True)
class Condition:
    """A condition without its times. `reason` is one of the Gateway API."""

    type: str
    is_true: bool
    reason: str
    message: str = ""


def render_conditions(
    conditions: Iterable[Condition], present: Sequence[Mapping[str, Any]], generation: int, now: str
) -> list[dict[str, Any]]:
    """Returns the conditions for a status. A condition whose status stays the same keeps its transition time.

    `present` are the conditions in the current status. `now` is the time in the format of the API.
    """
    rendered = []
    for condition in conditions:
        status = "True" if condition.is_true else "False"
        before = find_condition([dict(item) for item in present], condition.type)
        is_same = before is not None and before["status"] == status
        rendered.append(
            {
                "type": condition.type,
                "status": status,
                "reason": condition.reason,
                "message": condition.message[:MESSAGE_MAX],
                "observedGeneration": generation,
                "lastTransitionTime": before["lastTransitionTime"] if before is not None and is_same else now,
            }
        )
    return rendered
