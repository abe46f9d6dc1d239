"""Caches the results of filters and scores for a pod template, and updates only what has changed since (KEP-5598).

The pods of a ReplicaSet have different names, but otherwise they are almost equal. Between two of them, usually only
one node changes: the node that got the first pod. So the second decision computes the results of one node instead of
all.

    by_node   results that depend only on node objects (labels, taints, images): valid until a node object changes
    by_row    results that also depend on the pods of the same node: updated for the nodes whose pods have changed

Results that depend on pods of other nodes (affinity, topology spread) are in `domain_counts`.
"""

from collections.abc import Callable, Hashable, Sequence
from typing import Any, TypeAlias, TypeVar

import numpy as np
import numpy.typing as npt

from k8sfromscratch.common.bounded_cache import RecentCache

T = TypeVar("T")
Rows: TypeAlias = slice | npt.NDArray[np.int64]
"""The rows to compute: a slice for all nodes, or an array of rows."""

TEMPLATES_MAX = 128
"""Maximum number of cached templates. Each needs about 0.2 MB for 5,000 nodes."""
KEYS_BYTES_MAX = 4 * 1024**2
"""For the keys of each cache of the scheduler. They contain parts of pods, which can be as large as a request."""
CHANGES_MAX = 1024
"""After more changes than this, computing all nodes again is about as fast."""


class TemplateCache:
    """LRU cache of the results of filters and scores, by pod template and name of the filter or score."""

    def __init__(self) -> None:
        self._templates = RecentCache[Hashable, dict[Any, Any]](TEMPLATES_MAX, KEYS_BYTES_MAX)
        self._changes: list[int] = []
        """The rows whose pods changed, in order."""
        self._dropped = 0
        """Number of changes that are no longer in `_changes`."""

    @property
    def changes(self) -> int:
        """The number of changes so far, for `rows_changed_since`."""
        return self._dropped + len(self._changes)

    def rows_changed_since(self, seen: int) -> Sequence[int] | None:
        """Returns the rows whose pods changed after the first `seen` changes, or None if they are no longer known."""
        return self._changes[seen - self._dropped :] if seen >= self._dropped else None

    def row_changed(self, row: int) -> None:
        self._changes.append(row)
        if len(self._changes) > 2 * CHANGES_MAX:
            del self._changes[:CHANGES_MAX]
            self._dropped += CHANGES_MAX

    def nodes_changed(self) -> None:
        self._templates.clear()

    def by_node(self, template: Hashable, name: Any, compute: Callable[[], T]) -> T:
        """Returns the cached result of `compute`. The caller must not change it."""
        results = self._results(template)
        if name not in results:
            results[name] = compute()
        found: T = results[name]
        return found

    def by_row(
        self, template: Hashable, name: str, size: int, compute: Callable[[Rows], npt.NDArray[Any]]
    ) -> npt.NDArray[Any]:
        """Returns one value per row, of `size` rows. The caller must not change the array."""
        results = self._results(template)
        values, seen = results.get(name, (None, 0))
        changed = self.rows_changed_since(seen)
        if values is None or changed is None:
            values = compute(slice(0, size))
        elif changed:
            rows = np.array(changed, dtype=np.int64)
            values[rows] = compute(rows)
        results[name] = values, self.changes
        return values

    def _results(self, template: Hashable) -> dict[Any, Any]:
        results = self._templates.use(template)
        if results is None:
            results = {}
            self._templates.put(template, results)
        return results
