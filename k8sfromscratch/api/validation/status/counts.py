"""Validates the counts in the status of workloads, and their relations.

Source: the status validations in pkg/apis/apps/validation.
"""

from k8sfromscratch.api.errors import Cause
from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.validation.field import check_not_negative, invalid
from k8sfromscratch.common.records import record


@record
class Counts:
    """The names of a kind's counts. No count can be negative."""

    totals: tuple[str, ...]
    parts: tuple[str, ...] = ()
    """The counts that cannot exceed `replicas`."""
    ready_name: str = "readyReplicas"
    """The name of the ready replicas in upstream's message."""

    def validate(self, new: Object, old: Object) -> list[Cause]:
        status = status_of(new)
        causes = check_not_negative(status, "status", *self.totals, *self.parts)
        limits = [(key, "replicas", "status.replicas") for key in self.parts]
        for key, limit, name in (*limits, ("availableReplicas", "readyReplicas", self.ready_name)):
            if status.get(key, 0) > status.get(limit, 0):
                causes.append(invalid(f"status.{key}", status.get(key, 0), f"cannot be greater than {name}"))
        collisions = status.get("collisionCount", 0)
        if collisions < status_of(old).get("collisionCount", collisions):
            causes.append(invalid("status.collisionCount", collisions, "cannot be decremented"))
        return causes
