"""Computes the steps that make the copy of a volume equal to its source. `machine_tool.volume_patch` does them.

    source: a/ a/rows (blocks 0, 1, 2)      copy: a/ a/rows (blocks 0, 1*) a/old

    remove a/old ─► write the blocks 1 and 2 of a/rows ─► resize it ─► set its metadata ─► and those of a/

Each change of a folder's contents changes its time, so the metadata come last.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

Step = dict[str, Any]
"""Has the `action` and the `name` of its file. A `write` gets its `data` from the source afterwards."""


@dataclass(frozen=True, slots=True)
class Entry:
    name: str
    """The path in the volume. That of the volume's own directory is empty."""
    kind: int
    """The bits of the file's type, such as S_IFDIR."""
    first_name: str = ""
    """An earlier entry of which this one is a hard link. The other fields are empty then."""
    metadata: tuple[int, int, int, int, list[tuple[str, str]]] | None = None
    """The mode, the user, the group, the time in nanoseconds, and the extended attributes."""
    target: str = ""
    device: int = 0
    size_bytes: int = 0
    blocks: tuple[tuple[int, str], ...] = ()
    """The offset and the hash of each block that has other bytes than zeros."""

    @property
    def shape(self) -> dict[str, Any]:
        """What cannot change in an existing file."""
        return {"kind": self.kind, "first_name": self.first_name, "target": self.target, "device": self.device}


def list_steps(source: Sequence[Entry], copy: Sequence[Entry]) -> list[Step]:
    """In both lists, a folder precedes its contents, and a file its hard links."""
    present = {entry.name: entry for entry in copy}
    kept: dict[str, Entry] = {}
    for entry in source:
        old = present.get(entry.name)
        if old and old.shape == entry.shape and (not entry.first_name or entry.first_name in kept):
            kept[entry.name] = old
    steps: list[Step] = [{"action": "remove", "name": old.name} for old in reversed(copy) if old.name not in kept]
    for entry in source:
        steps += _list_content_steps(entry, kept.get(entry.name))
    touched = {name for step in steps for name in (step["name"], step["name"].rpartition("/")[0])}
    for entry in reversed(source):
        if entry.metadata and (entry.name in touched or entry.metadata != kept[entry.name].metadata):
            steps.append({"action": "set metadata", "name": entry.name, "metadata": entry.metadata})
    return steps


def _list_content_steps(entry: Entry, old: Entry | None) -> Iterator[Step]:
    if old is None:
        yield {"action": "create", "name": entry.name, **entry.shape}
        old = Entry(entry.name, entry.kind)
    for offset in sorted({offset for offset, _ in {*entry.blocks} ^ {*old.blocks}}):
        if offset < entry.size_bytes:
            yield {"action": "write", "name": entry.name, "offset": offset}
    if entry.size_bytes != old.size_bytes:
        yield {"action": "resize", "name": entry.name, "size_bytes": entry.size_bytes}
