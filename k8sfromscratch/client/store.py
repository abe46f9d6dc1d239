"""Local store of objects with indexes. An informer updates it, and controllers read it.

key         "namespace/name", or "name" for a cluster-scoped object
index       function that maps an object to values; `by_index` returns the objects with a value
invariant   readers share the objects and must not change them
"""

import logging
from collections.abc import Callable, Iterable, Mapping

from k8sfromscratch.api.objects import Object, key_of

log = logging.getLogger(__name__)

Objects = list[Object]
Keys = list[str]
IndexFunction = Callable[[Object], Iterable[str]]
Places = tuple[tuple[str, str], ...]
"""The indexes that contain an object, each with a value."""


def split_key(key: str) -> tuple[str | None, str]:
    """Returns (namespace or None, name)."""
    namespace, slash, name = key.partition("/")
    return (namespace, name) if slash else (None, namespace)


class Store:
    def __init__(self, indexers: Mapping[str, IndexFunction] | None = None) -> None:
        self._objects: dict[str, Object] = {}
        self._indexers: dict[str, IndexFunction] = dict(indexers or {})
        self._indexes: dict[str, dict[str, dict[str, None]]] = {name: {} for name in self._indexers}
        self._places: dict[str, Places] = {}
        self._shared: dict[tuple[str, str], tuple[str, str]] = {}
        """One instance of each place that contains an object. A pod is in ten places, and its siblings in the same."""

    def get(self, key: str) -> Object | None:
        return self._objects.get(key)

    def list(self) -> Objects:
        return [*self._objects.values()]

    def keys(self) -> Keys:
        return [*self._objects]

    def by_index(self, index: str, value: str) -> Objects:
        """Returns the objects that have this value in the index. Raises KeyError if the index does not exist."""
        return [self._objects[key] for key in self._indexes[index].get(value, ())]

    def count(self, index: str, value: str) -> int:
        """Returns the number of objects that `by_index` would return, in constant time."""
        return len(self._indexes[index].get(value, ()))

    def __len__(self) -> int:
        return len(self._objects)

    def set(self, obj: Object) -> Object | None:
        """Stores the object. Returns the previous version, or None."""
        key = key_of(obj)
        old = self._objects.get(key)
        self._objects[key] = obj
        self._index(key, self._find_places(obj))
        return old

    def remove(self, key: str) -> Object | None:
        self._index(key, ())
        return self._objects.pop(key, None)

    def add_indexers(self, indexers: Mapping[str, IndexFunction]) -> None:
        """Adds indexes and fills them with the stored objects. Existing indexes with the same name are kept."""
        added = {name: function for name, function in indexers.items() if name not in self._indexers}
        if added:
            self._indexers |= added
            self._indexes |= {name: {} for name in added}
            for key, obj in self._objects.items():
                self._index(key, self._find_places(obj))

    def _find_places(self, obj: Object) -> Places:
        places: Places = ()
        for name, function in self._indexers.items():
            try:
                if values := function(obj):
                    places += tuple([(name, value) for value in values])
            except Exception:  # `informer` describes the contract
                log.exception("%s: the function of index %s failed", key_of(obj), name)
        return places

    def _index(self, key: str, places: Places) -> None:
        before = self._places.get(key, ())
        if places == before:
            return
        for name, value in dict.fromkeys(before):
            held = self._indexes[name][value]
            del held[key]
            if not held:
                del self._indexes[name][value], self._shared[name, value]
        for name, value in places:
            self._indexes[name].setdefault(value, {})[key] = None
        if places:
            self._places[key] = tuple([self._shared.setdefault(place, place) for place in places])
        else:
            del self._places[key]
