"""Indexes that match labels and selectors without comparing all of them.

    SelectorIndex    labels   -> the selectors that match them, such as the Services of a pod
    LabelIndex       selector -> the labels that it matches, such as the pods of a Service

Both use the requirements with the operator In, which include `matchLabels`. Of several, they use the rarest one, because
all objects of an application often share a label. A selector without such a requirement is compared with everything in
its *scope*, which is usually a namespace.
"""

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Generic, TypeVar

from k8sfromscratch.api.selectors.labels import Selector

K = TypeVar("K", bound=Hashable)
Labels = Mapping[str, str]


def format_term(scope: str, name: str, value: str) -> str:
    """Returns the text under which an index stores a label. An index also stores entries under the plain scope."""
    return f"{scope}/{name}={value}"


def list_terms(scope: str, labels: Labels) -> list[str]:
    """Returns all terms under which an object with these labels is stored."""
    return [scope, *[format_term(scope, name, value) for name, value in labels.items()]]


def find_rarest_terms(scope: str, selector: Selector, count: Callable[[str], int]) -> list[str]:
    """Returns terms of which each matching object has exactly one. `count` returns the number of entries of a term."""
    choices = [
        [format_term(scope, requirement.key, value) for value in sorted(requirement.values)]
        for requirement in selector.requirements
        if requirement.operator == "In"
    ]
    return min(choices, key=lambda terms: sum(map(count, terms)), default=[scope])


class _Index(Generic[K]):
    """Keys by term, in the order in which they were added."""

    def __init__(self) -> None:
        self._keys: dict[str, dict[K, None]] = {}

    def _count(self, term: str) -> int:
        return len(self._keys.get(term, ()))

    def _add(self, key: K, terms: Iterable[str]) -> None:
        for term in terms:
            self._keys.setdefault(term, {})[key] = None

    def _discard(self, key: K, terms: Iterable[str]) -> None:
        for term in terms:
            del self._keys[term][key]
            if not self._keys[term]:
                del self._keys[term]

    def _list(self, terms: Iterable[str]) -> dict[K, None]:
        return {key: None for term in terms for key in self._keys.get(term, ())}


class SelectorIndex(_Index[K]):
    """The selectors of keys."""

    def __init__(self) -> None:
        super().__init__()
        self._entries: dict[K, tuple[Sequence[Selector], set[str]]] = {}

    def put(self, key: K, scopes: Iterable[str], selectors: Sequence[Selector]) -> None:
        """Replaces the selectors of a key. Each of them applies in each scope."""
        self.remove(key)
        terms = {term for scope in scopes for each in selectors for term in find_rarest_terms(scope, each, self._count)}
        self._entries[key] = selectors, terms
        self._add(key, terms)

    def remove(self, key: K) -> None:
        if key in self._entries:
            self._discard(key, self._entries.pop(key)[1])

    def find(self, scope: str, labels: Labels) -> list[K]:
        """Returns the keys with a selector that matches the labels."""
        found = self._list(list_terms(scope, labels)) if self._keys else ()
        return [key for key in found if any(selector.matches(labels) for selector in self._entries[key][0])]


class LabelIndex(_Index[K]):
    """The labels of keys."""

    def __init__(self) -> None:
        super().__init__()
        self._entries: dict[K, tuple[str, Labels]] = {}

    def put(self, key: K, scope: str, labels: Labels) -> None:
        if self._entries.get(key) != (scope, labels):
            self.remove(key)
            self._entries[key] = scope, labels
            self._add(key, list_terms(scope, labels))

    def remove(self, key: K) -> None:
        if key in self._entries:
            self._discard(key, list_terms(*self._entries.pop(key)))

    def find(self, scope: str, selector: Selector) -> list[K]:
        """Returns the keys whose labels the selector matches."""
        found = self._list(find_rarest_terms(scope, selector, self._count))
        return [key for key in found if selector.matches(self._entries[key][1])]
