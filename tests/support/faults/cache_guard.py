"""Detects changes of the objects in compact informers. They share parts, so a change would corrupt other objects too."""

from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

import orjson

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.client.shared_parts import SharedParts


@contextmanager
def guard_cached_objects() -> Iterator[None]:
    """Raises AssertionError at the end of the block if any version of a cached object differs from what the server sent."""
    share = SharedParts.share
    seen: list[tuple[Object, str]] = []

    def remember(self: SharedParts, obj: Object, previous: Object | None) -> None:
        seen.append((obj, orjson.dumps(obj).decode()))
        share(self, obj, previous)

    with patch.object(SharedParts, "share", remember):
        yield
    for obj, sent in seen:
        found = orjson.dumps(obj).decode()
        assert found == sent, f"a reader has changed the cached {obj['kind']} {key_of(obj)}:\n{sent}\n{found}"
