"""The Raft log of one member: the entries after its last snapshot, and which of them are stored, committed and applied
(§5.3, §7).

    snapshot      applied      committed                  last
       │             │             │                        │
    ───┴─────────────┴─────────────┴────────┬───────────────┘
       offset                             stable: on this member's disk

    invariant: offset <= applied <= committed <= last, and applied <= stable <= last
    invariant (log matching, §5.3): if two logs have an entry with the same index and term, they are identical up to it

A worked example with follower (f) of figure 7, which was leader in terms 2 and 3 and committed nothing:

    leader    1 1 1 4 4 5 5 6 6 6
    follower  1 1 1 2 2 2 3 3 3 3 3

    1. The leader sends MsgApp(index=10, log_term=6).
    2. The follower has term 3 at index 10. It rejects the message with the hint (index 10, term 3).
    3. The leader's last entry of a term up to 3 has index 3, so it sends the entries after index 3.
    4. Index 3 matches. The follower replaces everything after it. One additional round trip was enough.
"""

from collections.abc import Iterator, Sequence

from k8sfromscratch.components.etcd.raft.types import Entry, Snapshot


class RaftLog:
    def __init__(
        self,
        entries: Sequence[Entry] = (),
        *,
        offset: int = 0,
        offset_term: int = 0,
        committed: int = 0,
        applied: int = 0,
    ) -> None:
        self.offset, self.offset_term = offset, offset_term
        self._entries = list(entries)
        assert not self._entries or self._entries[0].index == offset + 1, "the log's first entry follows its snapshot"
        self.stable = self.last_index
        self.committed = max(committed, offset)
        self.applied = max(applied, offset)
        assert self.applied <= self.committed <= self.last_index, (
            f"applied {self.applied}, committed {self.committed}, last {self.last_index}"
        )
        self.pending_snapshot: Snapshot | None = None
        """A received snapshot that the caller has not saved yet. No entry is applied before it is saved."""

    @property
    def last_index(self) -> int:
        return self.offset + len(self._entries)

    @property
    def last_term(self) -> int:
        return self._entries[-1].term if self._entries else self.offset_term

    def term(self, index: int) -> int | None:
        """Returns the term of the entry, or None if the entry is compacted or does not exist yet."""
        if index == self.offset:
            return self.offset_term
        at = index - self.offset - 1
        return self._entries[at].term if 0 <= at < len(self._entries) else None

    def matches(self, index: int, term: int) -> bool:
        return self.term(index) == term

    def slice(self, low: int, high: int, max_bytes: int) -> list[Entry]:
        """Returns the entries low..high (both included) up to `max_bytes`, but at least one if there is any."""
        found: list[Entry] = []
        size = 0
        for entry in self._entries[max(low - self.offset - 1, 0) : max(high - self.offset, 0)]:
            size += entry.size
            if found and size > max_bytes:
                break
            found.append(entry)
        return found

    def iterate(self, low: int, high: int) -> Iterator[Entry]:
        """Yields the entries low..high (both included). The caller must not change the log until it has finished."""
        return map(self._entries.__getitem__, range(max(low - self.offset - 1, 0), max(high - self.offset, 0)))

    def is_up_to_date(self, index: int, term: int) -> bool:
        """Returns whether a log that ends with this index and term is at least as up to date as this log (§5.4.1).

        The higher last term wins. If the terms are equal, the longer log wins.
        """
        return (term, index) >= (self.last_term, self.last_index)

    # Writing

    def append(self, entries: Sequence[Entry]) -> None:
        """Appends entries. They replace existing entries from the first new index on, which must not be committed."""
        if not entries:
            return
        after = entries[0].index - 1
        assert self.committed <= after <= self.last_index, (
            f"entry {after + 1} would replace a committed one, or leave a gap"
        )
        del self._entries[after - self.offset :]
        self.stable = min(self.stable, after)
        self._entries.extend(entries)

    def maybe_append(self, index: int, term: int, commit: int, entries: Sequence[Entry]) -> int | None:
        """Handles a leader's AppendEntries. Returns the last index that now matches the leader's log, or None if this
        log has no entry (index, term).
        """
        if not self.matches(index, term):
            return None
        last_new = index + len(entries)
        for at, entry in enumerate(entries):
            if not self.matches(entry.index, entry.term):
                self.append(entries[at:])
                break
        self.commit_to(min(commit, last_new))
        return last_new

    def find_conflict_by_term(self, index: int, term: int) -> int:
        """Returns the highest index up to `index` with a term up to `term`: the next index to probe (end of §5.3).

        The search stops at the snapshot, because compacted entries may match.
        """
        index = min(index, self.last_index)
        while index > self.offset and (found := self.term(index)) is not None and found > term:
            index -= 1
        return index

    def commit_to(self, index: int) -> None:
        """Advances the commit index. A lower index has no effect."""
        if index > self.committed:
            assert index <= self.last_index, (
                f"commit {index} is higher than the last index {self.last_index}: was the log lost?"
            )
            self.committed = index

    def maybe_commit(self, index: int, term: int) -> bool:
        """Commits up to `index`, which a quorum has stored, if that entry is of the leader's own term (§5.4.2, figure
        8). Older entries are committed with it. Returns whether the commit index changed.
        """
        if index > self.committed and self.matches(index, term):
            self.commit_to(index)
            return True
        return False

    # What the caller has stored and applied

    def unstable(self) -> list[Entry]:
        return self._entries[self.stable - self.offset :]

    def stable_to(self, index: int, term: int) -> None:
        """Records that the caller has stored entries up to `index`. Ignores entries that were replaced meanwhile."""
        if index > self.stable and self.matches(index, term):
            self.stable = index

    def next_committed(self, max_bytes: int) -> list[Entry]:
        """Returns the entries to apply now: those that are committed and on this member's own disk.

        After a restart, the log is therefore never shorter than the applied state.
        """
        if self.pending_snapshot is not None:
            return []
        return self.slice(self.applied + 1, min(self.committed, self.stable), max_bytes)

    def applied_to(self, index: int) -> None:
        if index > self.applied:
            assert index <= self.committed, "only committed entries can be applied"
            self.applied = index

    def restore(self, snapshot: Snapshot) -> None:
        """Replaces the whole log by a leader's snapshot."""
        self.offset, self.offset_term = snapshot.index, snapshot.term
        self._entries.clear()
        self.stable = self.committed = snapshot.index
        self.pending_snapshot = snapshot

    def saved_snapshot(self, index: int) -> None:
        if self.pending_snapshot is not None and self.pending_snapshot.index == index:
            self.pending_snapshot = None
            self.applied = max(self.applied, index)

    def compact(self, index: int) -> None:
        """Removes entries up to `index`, which must be applied. Members that still need them receive a snapshot."""
        assert index <= self.applied, "only applied entries can be removed"
        term = self.term(index)
        if term is None or index <= self.offset:
            return
        del self._entries[: index - self.offset]
        self.offset, self.offset_term = index, term
