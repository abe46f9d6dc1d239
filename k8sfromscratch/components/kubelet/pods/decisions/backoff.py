"""Restart backoff of crashing containers: 10 s, doubled after each restart, at most 5 minutes.

The delay starts when the container ends. If a container has not been restarted for twice the maximum, its delay is
reset. Each pod has one `CrashBackoff`. It exists only in memory, so a restart of the kubelet resets it. A delay
belongs to the container's image and resources: if a user repairs one of them, the container starts at once.
"""

from dataclasses import field
from datetime import datetime, timedelta

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.records import mutable_record
from k8sfromscratch.core.backoff import backoff_s

INITIAL_S = 10.0
MAX_S = 300.0


@mutable_record
class _Entry:
    delay_s: float
    last_restart: datetime
    cause: tuple[object, object]
    """The image and the resources with which the container has failed."""


@mutable_record
class CrashBackoff:
    """Restart delays of one pod's containers, by name."""

    initial_s: float = INITIAL_S
    max_s: float = MAX_S
    _entries: dict[str, _Entry] = field(default_factory=dict)

    def until(self, container: Object, ended: datetime, now: datetime) -> datetime | None:
        """Returns when the container may start again, or None if it may start now."""
        entry = self._live_entry(container, now)
        if entry is None:
            return None
        due = ended + timedelta(seconds=entry.delay_s)
        return due if due > now else None

    def delay_s(self, container: Object, now: datetime) -> float:
        entry = self._live_entry(container, now)
        return entry.delay_s if entry else 0.0

    def note_restart(self, container: Object, now: datetime) -> None:
        """Records a restart, which increases the next delay."""
        entry = self._live_entry(container, now)
        delay_s = self.initial_s if entry is None else backoff_s(entry.delay_s, self.max_s)
        self._entries[container["name"]] = _Entry(delay_s, now, _find_cause(container))

    def _live_entry(self, container: Object, now: datetime) -> _Entry | None:
        entry = self._entries.get(container["name"])
        if entry is None or now - entry.last_restart > timedelta(seconds=2 * self.max_s):
            return None
        return entry if entry.cause == _find_cause(container) else None


def _find_cause(container: Object) -> tuple[object, object]:
    return container.get("image"), container.get("resources") or {}
