"""The entries of a watch cache in the order of their keys, which is the order of lists.

A list takes slices of these sequences. Visiting each entry for its size would add a tenth to its time.
"""

from array import array
from bisect import bisect_left
from collections.abc import Iterable

from k8sfromscratch.components.apiserver.store.entries import Entry


class SortedEntries:
    """An object has the same index in `keys`, `entries` and `sizes_bytes`."""

    def __init__(self, entries: Iterable[Entry] = ()) -> None:
        self.entries = sorted(entries, key=lambda entry: entry.key)
        self.keys = [entry.key for entry in self.entries]
        self.sizes_bytes = array("L", map(Entry.measure, self.entries))

    def put(self, entry: Entry) -> None:
        index = bisect_left(self.keys, entry.key)
        if index < len(self.keys) and self.keys[index] == entry.key:
            self.entries[index] = entry
            self.sizes_bytes[index] = len(entry.raw)
        else:
            self.keys.insert(index, entry.key)
            self.entries.insert(index, entry)
            self.sizes_bytes.insert(index, len(entry.raw))

    def delete(self, key: str) -> None:
        """The object must exist."""
        index = bisect_left(self.keys, key)
        del self.keys[index], self.entries[index], self.sizes_bytes[index]

    def find_range(self, namespace: str | None) -> slice:
        """Returns the indexes of the objects of one namespace, or of all."""
        if namespace is None:
            return slice(0, len(self.keys))
        start = bisect_left(self.keys, f"{namespace}/")
        return slice(start, bisect_left(self.keys, f"{namespace}0", start))  # "0" follows "/"
