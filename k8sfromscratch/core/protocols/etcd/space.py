"""Decides when etcd needs an early compaction or a defragmentation, and when its alarm NOSPACE can be cleared.

    0                                                        92 %      quota
    ├── objects ──┼── history ──┼── free pages ──┤             │         │
    ├───────── used_bytes ──────┤◄─────────── room ───────────►│
    ├────────────── file_bytes ──────────────────┤

A write turns the earlier version of its object into history. A compaction turns history into free pages, which later
writes use again. Only a defragmentation shrinks the file.

The history may be as large as the room. An early compaction keeps the newer half of that size.
`components.apiserver.decisions.write_shares` divides the room between the writers.
"""

import math
from collections import deque
from collections.abc import Collection, Sequence
from typing import NamedTuple

USERS_LIMIT = 0.92
"""The part of the quota that users can fill. The rest is for the cluster's leases, and for errors of the estimate."""
CLUSTER_LIMIT = 0.98
STEP = 0.01
"""The smallest part of the quota that is worth a compaction or a defragmentation."""
_ALARM_END = 0.96
"""Below CLUSTER_LIMIT, so that leases find room after the alarm."""
_HALF_FULL = 0.4
"""A little less than half of USERS_LIMIT."""
_NEARLY_FULL = 0.75
_UNEXPLAINED = 0.05
"""A nearly full store is compacted after it has grown by this part. The apiserver does not see all history: some is
older than its start, and other programs can write to etcd."""
_BLOCKED = 0.85
_BLOCKED_PERIOD_S = 5.0
"""While writes find no room in a store above _BLOCKED, it is compacted this often, even without known history."""
_FILE_SLACK = 0.05
"""Most writes fit into free pages, so the file may exceed a limit by this part of the quota."""
_QUICK_COPY_BYTES = 256 * 1024**2
"""Upstream's etcd answers no request while it copies its data. This size takes a few seconds."""
_URGENT_FILE = 0.85
"""With a larger file, the apiserver rejects the writes of growing users, so even a long copy is better."""
_STEPS_IN_ROOM = 6
"""The pages that a step of a compaction frees are available only some steps later, and seldom have the right size."""
_COMMIT_LAG_S = 1.0
"""etcd measures only what it has committed to its file. It commits every 0.1 s, and later under load."""


class MemberSize(NamedTuple):
    member_id: int
    file_bytes: int
    used_bytes: int
    quota_bytes: int
    """0 if the member does not report it."""
    is_file_limited: bool = False
    """True for upstream's etcd, whose quota limits the file. The quota of ours limits the used pages."""


class StoreSize(NamedTuple):
    members: Sequence[MemberSize]
    """The members that have responded. There is at least one."""
    revision: int
    has_space_alarm: bool = False
    has_corruption_alarm: bool = False
    is_complete: bool = True
    """Whether all members have responded."""

    @property
    def quota_bytes(self) -> int:
        """The smallest quota, because the alarm of one member stops all. 0 if no member reports its quota."""
        return min((member.quota_bytes for member in self.members if member.quota_bytes), default=0)

    @property
    def used_bytes(self) -> int:
        return max(member.used_bytes for member in self.members)

    @property
    def occupied_bytes(self) -> int:
        """How much of the quota the fullest member needs."""
        files = [member.file_bytes for member in self.members if member.is_file_limited]
        return max(self.used_bytes, max(files, default=0) - int(_FILE_SLACK * self.quota_bytes))


def select_fragmented(size: StoreSize, outdated: Collection[int] = ()) -> MemberSize | None:
    """Returns the member to defragment next, or None. All apiservers select the same one.

    While a member is down, the others must keep serving. This no longer matters when the alarm stops all writes.

    Upstream's etcd counts its free pages only with a write, so not during the alarm. The members in `outdated` may have
    more free pages than they report.
    """
    if size.has_corruption_alarm or not (size.is_complete or size.has_space_alarm):
        return None
    for member in sorted(size.members):
        is_unknown = size.has_space_alarm and member.is_file_limited and member.member_id in outdated
        if _is_fragmented(member, size.has_space_alarm) or (is_unknown and not _has_room(member)):
            return member
    return None


def _is_fragmented(member: MemberSize, has_alarm: bool) -> bool:
    """Returns whether a defragmentation would at least double the distance between the file and the quota."""
    quota_bytes = member.quota_bytes or (member.file_bytes if has_alarm else 0)
    free_bytes = member.file_bytes - member.used_bytes
    if not quota_bytes or free_bytes < max(quota_bytes - member.file_bytes, STEP * quota_bytes):
        return False
    return member.used_bytes <= _QUICK_COPY_BYTES or member.file_bytes >= _URGENT_FILE * quota_bytes


def can_clear_alarm(size: StoreSize) -> bool:
    """Returns whether the alarm NOSPACE is active although all members have room.

    If a member is down or has an unknown quota, it counts as having room. Otherwise it raises the alarm again.
    """
    if not size.has_space_alarm or size.has_corruption_alarm:
        return False
    return all(_has_room(member) for member in size.members if member.quota_bytes)


def _has_room(member: MemberSize) -> bool:
    limited_bytes = member.file_bytes if member.is_file_limited else member.used_bytes
    return limited_bytes <= _ALARM_END * member.quota_bytes


class _Sample(NamedTuple):
    time_s: float
    offset_bytes: int
    """The measured size, less all bytes that were written until then."""


class _Mark(NamedTuple):
    revision: int
    changed_bytes: int
    """The value of `Usage._changed_bytes` at this revision."""


class Usage:
    """Estimates the size of the store between two measurements, and follows the size of its history.

    It receives the changes of all apiservers. The estimate is a measurement plus the bytes that were written since.
    A measurement lacks the latest writes, so the largest estimate of the last second counts:

        time    written   measured   estimates     occupied_bytes
        0.0 s    0 MB     10 MB      10            10 MB
        0.3 s    9 MB     16 MB      19, 16        19 MB

    A compaction lets the file of upstream's etcd grow at first: it copies each object that shares a page with a deleted
    version. For such a store, new objects count as history too, and a compaction has steps whose copies fit.
    """

    def __init__(self) -> None:
        self.quota_bytes = 0
        """0 until a measurement contains it."""
        self.has_alarm = False
        self.is_file_limited = False
        self.gaps_bytes = 0
        """The part of `occupied_bytes` that is free pages."""
        self._written_bytes = 0
        self._changed_bytes = 0
        """The size of all history that has ever arisen."""
        self._samples: deque[_Sample] = deque()
        self._offset_bytes = 0
        self._marks: deque[_Mark] = deque(maxlen=int(2 / STEP))
        """One for each STEP of history. Creations and deletions can each fill the quota once."""
        self._compacted = _Mark(0, 0)
        self._compacted_s = -math.inf
        self._smallest_bytes = 0
        """The smallest measurement since the store has last shrunk, or 0 before."""
        self._is_compacted = False
        self._file_bytes = 0

    @property
    def occupied_bytes(self) -> int:
        return self._offset_bytes + self._written_bytes

    @property
    def history_bytes(self) -> int:
        """The history since the last early compaction. A periodic one may have deleted a part of it."""
        return self._changed_bytes - self._compacted.changed_bytes

    @property
    def has_history(self) -> bool:
        """Whether a compaction could make room."""
        return self.history_bytes >= STEP * self.quota_bytes

    @property
    def can_compact_early(self) -> bool:
        """Whether the history can soon be as large as the room."""
        return self.occupied_bytes >= _HALF_FULL * self.quota_bytes > 0

    def add_change(self, revision: int, written_bytes: int, replaced_bytes: int) -> None:
        self._written_bytes += written_bytes
        self._changed_bytes += max(written_bytes, replaced_bytes) if self.is_file_limited else replaced_bytes
        last = self._marks[-1] if self._marks else self._compacted
        if self._changed_bytes - last.changed_bytes >= STEP * self.quota_bytes > 0:
            self._marks.append(_Mark(revision, self._changed_bytes))

    def add_measurement(self, size: StoreSize, now_s: float) -> None:
        self.quota_bytes = size.quota_bytes
        self.has_alarm = size.has_space_alarm
        self.gaps_bytes = size.occupied_bytes - size.used_bytes
        self.is_file_limited = any(member.is_file_limited for member in size.members)
        file_bytes = sum(member.file_bytes for member in size.members)
        has_shrunk = self._is_compacted or file_bytes < self._file_bytes
        self._is_compacted = False
        self._file_bytes = file_bytes
        if has_shrunk:
            self._smallest_bytes = size.occupied_bytes
            self._samples.clear()
        self._smallest_bytes = min(self._smallest_bytes, size.occupied_bytes)
        self._samples.append(_Sample(now_s, size.occupied_bytes - self._written_bytes))
        while len(self._samples) > 1 and self._samples[1].time_s <= now_s - _COMMIT_LAG_S:
            self._samples.popleft()
        self._offset_bytes = max(sample.offset_bytes for sample in self._samples)

    def select_revision(self, latest: int, now_s: float, *, is_demanded: bool) -> int:
        """Returns the revision to compact now, or 0. `is_demanded` means that a write has found no room."""
        quota_bytes = self.quota_bytes
        if latest <= self._compacted.revision or not (quota_bytes or self.has_alarm):
            return 0
        is_tight = is_demanded or self.occupied_bytes >= _NEARLY_FULL * quota_bytes
        has_grown = self.occupied_bytes - self._smallest_bytes >= _UNEXPLAINED * quota_bytes
        is_due = self.occupied_bytes >= _BLOCKED * quota_bytes and now_s - self._compacted_s >= _BLOCKED_PERIOD_S
        if self.has_alarm or (is_demanded and (self.has_history or is_due)) or (is_tight and has_grown):
            return latest
        room_bytes = max(USERS_LIMIT * quota_bytes - self.occupied_bytes, STEP * quota_bytes)
        if self.history_bytes < room_bytes:
            return 0
        old = (mark.revision for mark in self._marks if self._changed_bytes - mark.changed_bytes >= room_bytes / 2)
        return max(old, default=latest)

    def list_steps(self, revision: int) -> list[int]:
        """Returns the revisions to compact one after the other. The last one is `revision`."""
        if self.has_alarm or not self.is_file_limited:
            return [revision]
        step_bytes = (self.quota_bytes - self.occupied_bytes) / _STEPS_IN_ROOM
        steps = [self._compacted]
        for mark in self._marks:
            if mark.revision < revision and mark.changed_bytes - steps[-1].changed_bytes >= step_bytes:
                steps.append(mark)
        return [*(mark.revision for mark in steps[1:]), revision]

    def add_compaction(self, revision: int, now_s: float) -> None:
        self._compacted_s = now_s
        changed_bytes = self._compacted.changed_bytes
        while self._marks and self._marks[0].revision <= revision:
            changed_bytes = self._marks.popleft().changed_bytes
        self._compacted = _Mark(revision, changed_bytes)
        self._is_compacted = True
