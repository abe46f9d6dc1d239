"""Counts pods per topology domain, for affinity and topology spread.

    domain      the nodes with the same value of a topology key, for example one zone; nodes without the key have none
    group       the pods of one namespace with the same labels: a selector matches either all of them or no pod
    selection   the pods that a term or a constraint counts: a label selector and its namespaces

A sum over a domain is computed once from the groups that it selects. Each pod that is added or removed then changes one number of it,
so that a scheduling decision does not count the pods again.

    ids   per node    0  1  0 -1      node 3 has no zone
    sums  per domain  7  2  0         nodes 0 and 2 have 7 selected pods; id -1 reads the last entry, which is always 0
    sums[ids]         7  2  7  0      per node, the number of selected pods in its domain
"""

from collections.abc import Callable, Hashable, Iterable, Mapping
from typing import Any, NamedTuple

import numpy as np
import numpy.typing as npt

from k8sfromscratch.api.selectors.indexes import LabelIndex, SelectorIndex
from k8sfromscratch.api.selectors.labels import matches, parse_object
from k8sfromscratch.common.bounded_cache import BoundedCache, RecentCache
from k8sfromscratch.components.scheduler.decisions.template_cache import KEYS_BYTES_MAX
from k8sfromscratch.core.scheduling.pod import AffinityTerm, Group, ManyLabels

Ints = npt.NDArray[np.int64]
Rows = dict[int, int]
"""Node's row -> number of pods. Rows without pods are absent."""

SUMS_MAX = 512
"""Maximum number of sums to keep; the least recently used one is dropped. 512 sums of 5,000 nodes need 20 MB."""

GROUPS_BYTES_MAX = 1024**2
"""For the groups whose selecting terms are cached, about 4,000. Each Job has its own, so their number grows over time."""


class Domains(NamedTuple):
    """The domain of each row, and the number of domains."""

    ids: Ints
    size: int


_ANY_NAMESPACE = "*"


class Selection(NamedTuple):
    """`accepts` decides. The other fields exclude most groups in advance."""

    accepts: Callable[[Group], bool]
    selector: Mapping[str, Any] | None
    namespaces: Iterable[str] | None
    """None if a selector chooses the namespaces."""


def list_namespaces(term: AffinityTerm) -> Iterable[str] | None:
    """Returns the value for `Selection.namespaces`."""
    return term.namespaces if term.namespace_selector is None else None


class _Selectors(SelectorIndex[Any]):
    """Finds the selections or terms that may count the pods of a group."""

    def add(self, key: Hashable, selector: Mapping[str, Any] | None, namespaces: Iterable[str] | None) -> None:
        parsed = parse_object(selector)
        self.put(key, [_ANY_NAMESPACE] if namespaces is None else namespaces, [] if parsed is None else [parsed])

    def find_for(self, group: Group) -> list[Any]:
        labels = dict(group[1])
        return [*self.find(group[0], labels), *self.find(_ANY_NAMESPACE, labels)]


class SumCache:
    """LRU cache of the number of matching pods in each topology domain."""

    def __init__(self, on_drop: Callable[[Hashable], None] = lambda key: None) -> None:
        """`on_drop` receives the key of a sum that is dropped because the cache is full."""
        self._kept = RecentCache[Hashable, tuple[Ints, Ints]](SUMS_MAX, KEYS_BYTES_MAX, on_drop)

    def get(self, key: Hashable, domains: Domains, count_pods: Callable[[], Iterable[Rows]]) -> Ints:
        """Returns the sums per domain. The caller must not change them."""
        kept = self._kept.use(key)
        if kept is None:
            kept = domains.ids, np.zeros(domains.size + 1, dtype=np.int64)
            for rows in count_pods():
                np.add.at(kept[1], domains.ids[list(rows)], list(rows.values()))
            kept[1][-1] = 0
            self._kept.put(key, kept)
        return kept[1]

    def change(self, key: Hashable, row: int, difference: int) -> None:
        kept = self._kept.get(key)
        if kept is not None and kept[0][row] >= 0:
            kept[1][kept[0][row]] += difference

    def clear(self) -> None:
        self._kept.clear()


class GroupCounts:
    """Pods per node by group, and their sums per domain for each selection in use."""

    def __init__(self) -> None:
        self.rows: dict[Group, Rows] = {}
        self._groups = LabelIndex[Group]()
        self._sums = SumCache(self._forget_selection)
        self._selections: dict[Hashable, Selection] = {}
        self._selectors = _Selectors()
        self._keys_of: dict[Group, list[Hashable]] = {}
        """Cache of the sums that count the pods of a group, since the selections last changed."""

    def change(self, group: Group, row: int, difference: int) -> None:
        rows = self.rows.get(group)
        if rows is None:
            rows = self.rows[group] = {}
            self._groups.put(group, group[0], dict(group[1]))
        keys = self._keys_of.get(group)
        if keys is None:
            found = self._selectors.find_for(group)
            keys = self._keys_of[group] = [key for key in found if self._selections[key].accepts(group)]
        tally(rows, row, difference)
        for key in keys:
            self._sums.change(key, row, difference)
        if not rows:
            del self.rows[group], self._keys_of[group]
            self._groups.remove(group)

    def sums(self, key: Hashable, selection: Selection, domains: Domains) -> Ints:
        """Returns per domain the number of selected pods. `key` identifies selection and domains."""

        def count_pods() -> Iterable[Rows]:
            self._selections[key] = selection
            self._selectors.add(key, selection.selector, selection.namespaces)
            self._keys_of.clear()
            return [self.rows[group] for group in self._find_groups(selection) if selection.accepts(group)]

        return self._sums.get(key, domains, count_pods)

    def forget_sums(self) -> None:
        """Deletes all sums. Must be called when a node's domain or a namespace's labels change."""
        self._sums.clear()
        self._selections, self._selectors, self._keys_of = {}, _Selectors(), {}

    def _find_groups(self, selection: Selection) -> Iterable[Group]:
        selector = parse_object(selection.selector)
        if selector is None or selection.namespaces is None:
            return () if selector is None else self.rows
        return [group for namespace in selection.namespaces for group in self._groups.find(namespace, selector)]

    def _forget_selection(self, key: Hashable) -> None:
        del self._selections[key]
        self._selectors.remove(key)


class TermCounts:
    """The affinity terms of running pods, with the nodes of these pods."""

    def __init__(self) -> None:
        self.rows: dict[tuple[str, int], tuple[AffinityTerm, Rows]] = {}
        """(identity, weight) -> term and pods per row."""
        self._sums, self._selectors = SumCache(), _Selectors()
        self._selecting = BoundedCache[Group, list[tuple[AffinityTerm, Rows]]](GROUPS_BYTES_MAX)
        """Cache of the terms that select a group, since the terms last changed."""

    def change(self, term: AffinityTerm, row: int, difference: int) -> None:
        key = (term.identity, term.weight)
        if key not in self.rows:
            self.rows[key] = term, {}
            self._selectors.add(key, term.selector, list_namespaces(term))
            self._selecting.clear()
        rows = self.rows[key][1]
        tally(rows, row, difference)
        self._sums.change(key, row, difference)
        if not rows:
            del self.rows[key]
            self._selectors.remove(key)
            self._selecting.clear()

    def selecting(
        self, group: Group, accepts: Callable[[AffinityTerm, Group], bool]
    ) -> list[tuple[AffinityTerm, Rows]]:
        found = self._selecting.get(group)
        if found is None:
            entries = (self.rows[key] for key in self._selectors.find_for(group))
            found = [entry for entry in entries if accepts(entry[0], group)]
            self._selecting.put(group, found)
        return found

    def sums(self, term: AffinityTerm, rows: Rows, domains: Domains) -> Ints:
        return self._sums.get((term.identity, term.weight), domains, lambda: (rows,))

    def forget_sums(self) -> None:
        """Deletes all cached results. Must be called when a node's domain or a namespace's labels change."""
        self._sums.clear()
        self._selecting.clear()


def tally(counts: dict[Any, int], key: Hashable, difference: int) -> None:
    """Adds to a count, and removes it if it becomes 0."""
    counts[key] = counts.get(key, 0) + difference
    if not counts[key]:
        del counts[key]


def selects(
    selector: Mapping[str, Any] | None,
    namespaces: frozenset[str],
    namespace_selector: Mapping[str, Any] | None,
    group: Group,
    namespace_labels: Mapping[str, Mapping[str, str]],
) -> bool:
    """Returns whether a term or a constraint selects the pods of a group."""
    namespace, labels = group
    if selector is None:
        return False
    is_in_scope = namespace in namespaces
    if not is_in_scope and namespace_selector is not None:
        is_in_scope = matches(namespace_selector, namespace_labels.get(namespace, {}))
    return is_in_scope and matches(selector, labels.by_key if isinstance(labels, ManyLabels) else dict(labels))
