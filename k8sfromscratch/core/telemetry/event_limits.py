"""Limits similar events about one object, with the values of upstream's event correlator (client-go, tools/record).

    10 events with the same reason in 10 minutes, but other messages   combined into one event with the latest message
    25 events about one object with the same reason                    dropped; one more is accepted every 5 minutes

Upstream counts the 25 events for all reasons together. An autoscaler without metrics then hides its later successes.

Without these limits, a Deployment with 1,000 pods has 1,000 events, and each is one write to etcd.
"""

from collections.abc import Hashable
from dataclasses import field

from k8sfromscratch.common.bounded_cache import RecentCache
from k8sfromscratch.common.records import mutable_record

SIMILAR_MAX = 10
SIMILAR_S = 600.0
BURST = 25
REFILL_S = 300.0
REMEMBERED_MAX = 4096
"""Number of events whose repetitions are recognized. This is the size of upstream's cache."""
REMEMBERED_BYTES_MAX = 512 * REMEMBERED_MAX
COMBINED = "(combined from similar events): "
"""Prefix of the message of a combined event."""


@mutable_record
class _Similar:
    seen_s: float
    messages: set[str] = field(default_factory=set)


@mutable_record
class _Budget:
    filled_s: float
    left: float = BURST


class EventLimits:
    """All times are in seconds of a clock that never goes back."""

    def __init__(self) -> None:
        self._similar = RecentCache[Hashable, _Similar](REMEMBERED_MAX, REMEMBERED_BYTES_MAX)
        self._budgets = RecentCache[Hashable, _Budget](REMEMBERED_MAX, REMEMBERED_BYTES_MAX)

    def forget_expired(self, now_s: float) -> None:
        """Removes the entries that no longer affect a decision, such as those of deleted objects."""
        self._similar.drop_if(lambda similar: now_s - similar.seen_s > SIMILAR_S)
        self._budgets.drop_if(lambda budget: budget.left + (now_s - budget.filled_s) / REFILL_S >= BURST)

    def must_combine(self, reason: Hashable, message: str, now_s: float) -> bool:
        """Returns whether an event is combined with earlier ones. `reason` identifies the object, type and reason."""
        similar = self._similar.get(reason)
        if similar is None or now_s - similar.seen_s > SIMILAR_S:
            similar = _Similar(now_s)
        similar.seen_s = now_s
        if len(similar.messages) < SIMILAR_MAX - 1:
            similar.messages.add(message)
        self._similar.put(reason, similar, sum(map(len, similar.messages)))
        return message not in similar.messages

    def accept(self, reason: Hashable, now_s: float) -> bool:
        """Returns whether an event is written. `reason` is the same as for `must_combine`."""
        budget = self._budgets.get(reason) or _Budget(now_s)
        self._budgets.put(reason, budget)
        budget.left = min(BURST, budget.left + (now_s - budget.filled_s) / REFILL_S)
        budget.filled_s = now_s
        if budget.left < 1:
            return False
        budget.left -= 1
        return True
