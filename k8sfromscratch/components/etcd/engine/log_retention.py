"""Decides how many log entries are kept for slow members, limited by number and by size.

offset                         filed
  ├── kept for slow members ─────┤── not in the database file yet: always kept

invariant: no entry after `filed` is removed
"""

from k8sfromscratch.components.etcd.raft.log import RaftLog

BYTES_MAX = 64 * 1024 * 1024
"""The size limit of the entries, regardless of their number."""
WHILE_SENDING = 8
"""The factor by which the limits increase during the transfer of a snapshot: its receiver needs the entries after it.
"""


class LogRetention:
    def __init__(self, log: RaftLog, entries_max: int) -> None:
        self._log, self._entries_max = log, entries_max
        self._counted, self._bytes = log.offset, 0
        """The entry up to which `_bytes` counts, starting at the log's offset."""

    def surplus(self, filed: int, *, sending: bool) -> int:
        """Returns the index up to which the log can be removed, or 0. Entries up to `filed` must be applied."""
        log, factor = self._log, WHILE_SENDING if sending else 1
        if self._counted < log.offset:  # a snapshot was installed
            self._counted, self._bytes = log.offset, 0
        self._bytes += sum([len(entry.data) for entry in log.iterate(self._counted + 1, filed)])
        self._counted = max(filed, self._counted)
        end = log.offset
        for entry in log.iterate(log.offset + 1, filed):
            if not self._too_much(filed - end, factor):
                break
            end, self._bytes = entry.index, self._bytes - len(entry.data)
        return end if end > log.offset else 0

    def _too_much(self, entries: int, factor: int) -> bool:
        return entries > factor * self._entries_max or self._bytes > factor * BYTES_MAX
