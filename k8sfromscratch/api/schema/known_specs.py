"""Remembers how a function has completed specs, so that it processes equal ones only once.

    {"containers":[{"name":"c","args":[]}]} ─► function ─► {"containers":[{"name":"c","resources":{}}]}      20 to 30 µs
    {"containers":[{"name":"c","args":[]}]} ─► find ─────► {"containers":[{"name":"c","resources":{}}]}      4 µs

Most writes contain a known spec: the pods of a ReplicaSet have equal ones, and a change of the metadata or the status
sends the present spec again. `result_cache` does the same for functions whose result the caller does not change.
"""

from typing import Any

import orjson

from k8sfromscratch.common.bounded_cache import BoundedCache, shrink
from k8sfromscratch.common.result_cache import BYTES_MAX

TOTAL_BYTES_MAX = 2 * 1024**2
"""The memory of one `KnownSpecs`. This is enough for a thousand pod templates."""


class KnownSpecs:
    def __init__(self) -> None:
        self._completed = BoundedCache[bytes, bytes](TOTAL_BYTES_MAX)

    def find(self, key: bytes) -> Any:
        """Returns the completed spec as a new object, which the caller may change. Returns None for an unknown spec."""
        completed = self._completed.get(key)
        return None if completed is None else orjson.loads(completed)

    def store(self, key: bytes, completed: Any) -> None:
        """Stores the result for the spec with this key, unless it is empty or too long."""
        if not 0 < len(key) <= BYTES_MAX:
            return
        encoded = orjson.dumps(completed)
        self._completed.put(shrink(key), shrink(encoded), len(encoded))


def encode_spec(obj: Any) -> bytes:
    """Returns the key of an object's spec. It is empty without a spec, and for one that JSON cannot represent."""
    spec = obj.get("spec") if isinstance(obj, dict) else None
    try:
        return orjson.dumps(spec) if spec else b""
    except orjson.JSONEncodeError:
        return b""


def has_same_spec(obj: Any, other: Any) -> bool:
    """Compares the specs as JSON, in which `true` differs from 1. Returns False without a spec."""
    return encode_spec(obj) == encode_spec(other) != b""
