"""The simulated disk of a member. A crash keeps all synced records and a random number of the following ones."""

from dataclasses import dataclass, field
from random import Random

from k8sfromscratch.components.etcd.raft.node import Start
from k8sfromscratch.components.etcd.raft.types import ConfState, Entry, HardState, Snapshot


@dataclass(slots=True)
class LogFrame:
    """One frame of the log. It survives a crash completely or not at all."""

    entries: tuple[Entry, ...] = ()
    hard_state: HardState | None = None
    snapshot: Snapshot | None = None


@dataclass(slots=True)
class Disk:
    start: Start
    """The state at the beginning of the log."""
    records: list[LogFrame] = field(default_factory=list)
    synced: int = 0
    checkpoint: Snapshot | None = None
    """The file of the state machine, which is replaced atomically."""

    def write(self, record: LogFrame) -> int:
        """Writes a record and returns the position to sync up to."""
        self.records.append(record)
        return len(self.records)

    def sync(self, position: int) -> None:
        self.synced = max(self.synced, position)

    def crash(self, random: Random) -> None:
        survive = random.randint(self.synced, len(self.records))
        del self.records[survive:]
        self.synced = survive

    def recover(self) -> Start:
        """Returns the state that a member finds after a restart."""
        start, state, entries = self.start, self.start.hard_state, list(self.start.entries)
        offset, offset_term = start.offset, start.offset_term
        for record in self.records:
            if record.snapshot is not None:
                entries, offset, offset_term = [], record.snapshot.index, record.snapshot.term
            if record.entries:
                del entries[record.entries[0].index - offset - 1 :]
                entries.extend(record.entries)
            state = record.hard_state or state
        saved = self.checkpoint
        for record in self.records:
            if record.snapshot is not None and (saved is None or saved.index < record.snapshot.index):
                saved = record.snapshot  # its state was saved with it
        applied, conf = (saved.index, saved.conf_state) if saved is not None else (start.applied, start.conf_state)
        return Start(conf, state, entries, offset, offset_term, applied)

    def compact(self, snapshot: Snapshot) -> None:
        """Removes the log up to the checkpoint."""
        assert self.synced == len(self.records), "the log can only be compacted when all records are synced"
        found = self.recover()
        entries = [entry for entry in found.entries if entry.index > snapshot.index]
        self.start = Start(ConfState(), found.hard_state, entries, snapshot.index, snapshot.term)
        self.records, self.synced = [], 0
