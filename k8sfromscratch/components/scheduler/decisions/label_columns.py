"""The labels of all nodes, as one array of small integers for each key. A selector needs one comparison per value.

    zone    ids       0  1  0 -1      one for each row; -1 if the node does not have the key
            values    "a", "b"        the text of each id

A column exists while a node has its key. If no node has a value any more, the next new value gets its id.
"""

from collections.abc import Mapping

import numpy as np

from k8sfromscratch.components.scheduler.decisions.domain_counts import Ints, tally


class LabelColumn:
    """The values of one label key on all nodes."""

    def __init__(self, size: int) -> None:
        self.ids: Ints = np.full(size, -1, dtype=np.int64)
        self.values: list[str] = []
        self.id_of: dict[str, int] = {}
        self._nodes_with: dict[int, int] = {}
        self._free: list[int] = []

    def put(self, row: int, value: str | None) -> None:
        """Changes or removes the value of a node."""
        old = int(self.ids[row])
        if old >= 0:
            tally(self._nodes_with, old, -1)
            if old not in self._nodes_with:
                del self.id_of[self.values[old]]
                self._free.append(old)
        self.ids[row] = -1 if value is None else self._add(value)

    def _add(self, value: str) -> int:
        if value not in self.id_of:
            number = self.id_of[value] = self._free.pop() if self._free else len(self.values)
            self.values[number : number + 1] = [value]
        tally(self._nodes_with, self.id_of[value], 1)
        return self.id_of[value]


def replace_labels(
    columns: dict[str, LabelColumn], size: int, row: int, before: Mapping[str, str], after: Mapping[str, str]
) -> None:
    """Changes the labels of a node. `size` is the length of a new column."""
    for key in {**before, **after}:
        if key not in columns:
            columns[key] = LabelColumn(size)
        columns[key].put(row, after.get(key))
        if not columns[key].id_of:
            del columns[key]
