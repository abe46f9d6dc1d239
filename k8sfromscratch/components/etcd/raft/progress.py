"""Replication progress: what a leader knows about another member's log, and how much it may send to that member.

    PROBE ──(an append was accepted)──► REPLICATE ──(rejected, unreachable)──► PROBE
      └──(needed entries are compacted)──► SNAPSHOT ──(restored, or failed)──► PROBE

PROBE sends one message per round trip until an index matches in both logs. REPLICATE sends messages without waiting
for responses, up to the limits of the window. SNAPSHOT sends nothing.

    invariant: match < next; entries up to `match` are on that member's disk
"""

from collections import deque
from dataclasses import dataclass, field
from enum import IntEnum


class ProgressState(IntEnum):
    PROBE = 0
    REPLICATE = 1
    SNAPSHOT = 2


@dataclass(slots=True)
class Progress:
    next: int
    max_inflight: int
    max_inflight_bytes: int
    match: int = 0
    state: ProgressState = ProgressState.PROBE
    probe_sent: bool = False
    """In PROBE: a message is unanswered. The next one follows after its response or after a heartbeat response."""
    pending_snapshot: int = 0
    recent_active: bool = False
    """Whether the member has responded since the last quorum check."""
    learner: bool = False
    _inflight: deque[tuple[int, int]] = field(default_factory=deque)
    """(last index, bytes) of the unanswered appends."""
    _inflight_bytes: int = 0

    def become_probe(self) -> None:
        after_snapshot = self.pending_snapshot if self.state == ProgressState.SNAPSHOT else 0
        self.next = max(self.match, after_snapshot) + 1
        self._become(ProgressState.PROBE)

    def become_replicate(self) -> None:
        self.next = self.match + 1
        self._become(ProgressState.REPLICATE)

    def become_snapshot(self, index: int) -> None:
        self._become(ProgressState.SNAPSHOT)
        self.pending_snapshot = index

    def _become(self, state: ProgressState) -> None:
        self.state, self.probe_sent, self.pending_snapshot = state, False, 0
        self._inflight.clear()
        self._inflight_bytes = 0

    @property
    def is_paused(self) -> bool:
        match self.state:
            case ProgressState.PROBE:
                return self.probe_sent
            case ProgressState.REPLICATE:
                return self.is_window_full
            case ProgressState.SNAPSHOT:
                return True

    @property
    def is_window_full(self) -> bool:
        return len(self._inflight) >= self.max_inflight or self._inflight_bytes >= self.max_inflight_bytes

    def sent(self, last: int, size_bytes: int) -> None:
        """Records an append with entries up to `last` (next - 1 if it was empty)."""
        if self.state == ProgressState.PROBE:
            self.probe_sent = True
        elif last >= self.next:
            self.next = last + 1
            self._inflight.append((last, size_bytes))
            self._inflight_bytes += size_bytes

    def maybe_update(self, index: int) -> bool:
        """Records that the member has stored everything up to `index`. Returns whether `match` increased."""
        self.next = max(self.next, index + 1)
        if index <= self.match:
            return False
        self.match, self.probe_sent = index, False
        return True

    def free_to(self, index: int) -> None:
        while self._inflight and self._inflight[0][0] <= index:
            self._inflight_bytes -= self._inflight.popleft()[1]

    def free_first(self) -> None:
        """Removes the oldest unanswered append from the window, because its response may be lost."""
        if self._inflight:
            self._inflight_bytes -= self._inflight.popleft()[1]

    def maybe_decrease(self, rejected: int, hint: int) -> bool:
        """Moves `next` back after a rejected append. The logs may match at `hint`. Returns False if the response is
        outdated.
        """
        if self.state == ProgressState.REPLICATE:
            if rejected <= self.match:
                return False
            self.next = self.match + 1
            return True
        if self.next - 1 != rejected:
            return False
        self.next = max(min(rejected, hint + 1), self.match + 1)
        self.probe_sent = False
        return True
