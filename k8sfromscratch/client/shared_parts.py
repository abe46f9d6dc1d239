"""Reduces the memory of cached objects: equal parts of them become one Python object.

The pods of a Deployment differ in a few names, addresses and times. A new object therefore uses the parts of its previous
version, and those of the objects that arrived shortly before it:

    web-1, version 7 ──► spec ──► containers[0] ──► env ◄── containers[0] ◄── spec ◄── web-2
    web-1, version 9 ────┘

invariant   readers must not change any part of a cached object, because the change would appear in other objects

Only the table of recent parts has references besides the objects, and its size is limited. Reference counting therefore
frees the parts of deleted objects.
"""

from collections.abc import Iterable
from typing import Any

import orjson

from k8sfromscratch.api.objects import Object
from k8sfromscratch.common.bounded_cache import BoundedCache

RECENT_BYTES_MAX = 2 * 1024**2
"""The JSON of all recent parts. It is enough for several hundred pods, and the pods of one owner arrive together."""
PART_BYTES_MAX = 16 * 1024
"""Larger parts are not remembered, because a few ConfigMaps would displace all others."""
WALKED_BYTES_MAX = 64 * 1024
"""The children of larger parts are not shared, because visiting them would block the event loop."""
DEPTH_MAX = 8
"""Deeper parts are shared only together with their parent. Each level encodes a new part again."""


class SharedParts:
    """Replaces the parts of decoded JSON objects by equal ones that already exist."""

    def __init__(self) -> None:
        self._recent = BoundedCache[int | str, Any](RECENT_BYTES_MAX)
        """Strings by their value, and dicts and lists by the hash of their JSON."""

    def share(self, obj: Object, previous: Object | None) -> None:
        """Replaces the parts of `obj`, which the caller must own. Its JSON stays the same.

        `previous` is the cached version of the same object.
        """
        try:
            self._share_children(obj, previous, DEPTH_MAX)
        except orjson.JSONEncodeError:
            return  # orjson decodes deeper objects than it encodes. The object is complete, and keeps its own parts.

    def _share_children(self, parent: Any, previous: Any, levels: int) -> None:
        children: Iterable[tuple[Any, Any]]
        before: dict[Any, Any]
        if type(parent) is dict:
            children, before = parent.items(), previous if type(previous) is dict else {}
        else:
            children, before = enumerate(parent), dict(enumerate(previous)) if type(previous) is list else {}
        recent = self._recent
        for key, child in children:
            kind, old = type(child), before.get(key)
            if kind is str:
                if (known := old if old == child else recent.get(child)) is not None:
                    parent[key] = known
                elif len(child) <= PART_BYTES_MAX:
                    recent.put(child, child)
            elif kind is dict or kind is list:
                parent[key] = self._share_part(child, old, levels)

    def _share_part(self, part: Any, old: Any, levels: int) -> Any:
        encoded = orjson.dumps(part)
        if part == old and encoded == orjson.dumps(old):  # for Python, 1, 1.0 and true are equal
            return old
        digest = hash(encoded)
        if (known := self._recent.get(digest)) == part:
            return known
        if levels > 1 and len(encoded) <= WALKED_BYTES_MAX:
            self._share_children(part, old, levels - 1)
        if len(encoded) <= PART_BYTES_MAX:
            self._recent.put(digest, part, len(encoded))
        return part
