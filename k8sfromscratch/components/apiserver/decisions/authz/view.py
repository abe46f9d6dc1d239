"""The interface through which authorizers read cached objects and their changes.

Authorizers keep their own indexes, such as bindings by subject. Before a decision, they compare the counter `changes`.
If it has changed, they get the changed objects from `delta` instead of rebuilding the index.
"""

from collections.abc import Iterable, Sequence
from typing import Protocol

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.common.records import record


@record
class Delta:
    """The objects that have changed since a mark.

    `changed` contains keys (`namespace/name` or `name`) with the object, or with None if it was deleted. If a key
    occurs twice, the later entry applies. If `reset` is true, `changed` contains all objects and replaces the previous
    ones. The next delta begins at `mark`. `changed` can be read once: it decodes one object at a time, because all pods
    of a large cluster would need gigabytes.
    """

    mark: object
    reset: bool
    changed: Iterable[tuple[str, Object | None]]


class CachedView(Protocol):
    """A `core.view.View` that also returns changes."""

    def get(self, resource: Resource, name: str, namespace: str | None = None) -> Object | None: ...

    def list(self, resource: Resource, namespace: str | None = None) -> Sequence[Object]: ...

    def changes(self, resource: Resource) -> int:
        """Returns a counter. If it is unchanged, the contents are unchanged."""
        ...

    def delta(self, resource: Resource, mark: object | None) -> Delta:
        """Returns the changes since `mark`, or all objects if `mark` is None or too old."""
        ...
