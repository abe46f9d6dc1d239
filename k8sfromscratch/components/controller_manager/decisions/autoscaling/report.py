"""Collects what one plan reports: the conditions of the autoscaler, and events.

AbleToScale       the controller can read and change the target's scale, and whether recent proposals delay the change
ScalingActive     metrics are available, and the target was not scaled to zero by a user
ScalingLimited    a bound or a policy changed the proposal
ScaledToZero      the autoscaler removed the last pod, so it may create new ones
"""

from collections.abc import Sequence
from datetime import datetime

from k8sfromscratch.api.conditions import conditions_of, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.registry import HORIZONTAL_POD_AUTOSCALERS
from k8sfromscratch.api.times import format_time
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Emit, Step, Update

SCALED_TO_ZERO = "ScaledToZero"


class Report:
    def __init__(self, autoscaler: Object, now: datetime) -> None:
        self.events: list[Step] = []
        self._autoscaler, self._now = autoscaler, now
        self._conditions = conditions_of(autoscaler)

    def set(self, condition: str, is_true: bool, reason: str, message: str) -> None:
        wanted = {
            "type": condition,
            "status": "True" if is_true else "False",
            "lastTransitionTime": format_time(self._now),
            "reason": reason,
            "message": message,
        }
        self._conditions = with_condition(self._conditions, wanted)

    def warn(self, reason: str, message: str) -> None:
        self.events.append(Emit(self._autoscaler, "Warning", reason, message))

    def build_update(
        self,
        current: int | None = None,
        desired: int | None = None,
        metrics: Sequence[Object] = (),
        *,
        has_scaled: bool = False,
    ) -> tuple[Step, ...]:
        """Returns the update of the status, or nothing if the status does not change.

        Without `current`, only the conditions change. Without `desired`, the desired size stays.
        """
        present = status_of(self._autoscaler)
        status = {**present, "conditions": self._conditions}
        if current is not None:
            status["currentReplicas"] = current
            status["desiredReplicas"] = present.get("desiredReplicas", 0) if desired is None else desired
            status["observedGeneration"] = self._autoscaler["metadata"].get("generation", 0)
            status.pop("currentMetrics", None)
            if metrics:
                status["currentMetrics"] = list(metrics)
        if has_scaled:
            status["lastScaleTime"] = format_time(self._now)
        if status == present:
            return ()
        failed = Emit(self._autoscaler, "Warning", "FailedUpdateStatus", "{error}")
        updated = objects.copy_with(self._autoscaler, status=status)
        return (Update(HORIZONTAL_POD_AUTOSCALERS, updated, subresource="status", failed=failed),)


def was_scaled_to_zero(autoscaler: Object) -> bool:
    """Returns whether the autoscaler removed the last pod, and not a user."""
    return is_condition_true(autoscaler, SCALED_TO_ZERO)
