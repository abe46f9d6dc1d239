"""Finds the cached objects that select given labels, such as the Services of a pod, without reading the others."""

from collections.abc import Callable, Iterable, Mapping

from k8sfromscratch.api.objects import Object, key_of, spec_of
from k8sfromscratch.api.selectors.indexes import SelectorIndex
from k8sfromscratch.api.selectors.labels import normalize, parse_object
from k8sfromscratch.client.informer import Informer

SelectorsOf = Callable[[Object], Iterable[Object]]
"""Returns the selectors of an object, each a metav1.LabelSelector or a map of labels."""


def read_spec_selector(obj: Object) -> Iterable[Object]:
    """Returns `spec.selector` unless it is missing or empty. A Service or a workload then selects nothing."""
    selector = spec_of(obj).get("selector")
    return (selector,) if selector else ()


class Selecting:
    """An index of the selectors in an informer's cache. Create it before adding a handler that uses it."""

    def __init__(
        self, informer: Informer, selectors_of: SelectorsOf = read_spec_selector, *, is_global: bool = False
    ) -> None:
        """If `is_global`, the objects select cluster-scoped objects, whose namespace is the empty string."""
        self._store, self._selectors_of, self._is_global = informer.store, selectors_of, is_global
        self._index = SelectorIndex[str]()
        informer.add_handler(self._on_change)

    def find_keys(self, namespace: str, labels: Mapping[str, str]) -> list[str]:
        """Returns the keys of the objects that select an object with this namespace and these labels."""
        return self._index.find(namespace, labels)

    def find(self, namespace: str, labels: Mapping[str, str]) -> list[Object]:
        return [obj for key in self.find_keys(namespace, labels) if (obj := self._store.get(key)) is not None]

    def _on_change(self, old: Object | None, new: Object | None) -> None:
        if new is None:
            self._index.remove(key_of(old or {}))
            return
        stated = [*self._selectors_of(new)]
        if old is None or stated != [*self._selectors_of(old)]:
            selectors = [parsed for each in stated if (parsed := parse_object(normalize(each))) is not None]
            self._index.put(key_of(new), ["" if self._is_global else new["metadata"].get("namespace", "")], selectors)
