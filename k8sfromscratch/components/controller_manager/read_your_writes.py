"""Prevents a controller from planning with a cache that does not contain its own writes yet.

Suppose a ReplicaSet has created three pods. If it is planned again before the pod cache contains them, it creates three
more. So the runner records each write, and plans the key again only after the cache contains it. Upstream counts
expected events for this purpose ("expectations"). This module looks for the write itself:

    created or changed at version 17    the cache has reached version 17 or a later one
    deleted, uid u                      the cache does not contain u, or u has a deletionTimestamp

Versions are numbers that increase over all objects of a store (KEP-5504), and a watch reports them in order.
"""

from collections import OrderedDict
from collections.abc import Callable, Iterable

from k8sfromscratch.api.objects import Object, is_deleting, key_of
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Informer
from k8sfromscratch.common.records import record
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Delete, DeleteCollection, Write

FORGOTTEN_AFTER_S = 300.0
"""Maximum time to wait for a write. The cache never shows an object that was created and deleted while the watch was
interrupted. The value of upstream's ExpectationsTimeout.
"""

Place = tuple[str, str]
"""The plural of a resource, and the key of an object."""


@record
class _Expected:
    """A write that the cache must contain."""

    resource: Resource
    key: str
    uid: str
    version: int | None
    """None for a deletion."""
    until: float


class ReadYourWrites:
    """Writes of a controller that its caches do not contain yet, by key."""

    def __init__(self, informers: Iterable[Informer], monotonic: Callable[[], float]) -> None:
        self._informers = {informer.resource: informer for informer in informers}
        self._expected: OrderedDict[str, list[_Expected]] = OrderedDict()
        self._monotonic = monotonic

    def note(self, key: str, write: Write, answer: Object) -> None:
        """Records a write. `answer` is the apiserver's response: the stored object, or a Status after a deletion."""
        if write.resource not in self._informers or isinstance(write, DeleteCollection):
            return
        until = self._monotonic() + FORGOTTEN_AFTER_S
        if isinstance(write, Delete):
            if write.uid is not None:
                name = f"{write.namespace}/{write.name}" if write.namespace else write.name
                self._expected.setdefault(key, []).append(_Expected(write.resource, name, write.uid, None, until))
            return
        version = int(answer["metadata"]["resourceVersion"])
        expected = _Expected(write.resource, key_of(answer), objects.uid(answer), version, until)
        self._expected.setdefault(key, []).append(expected)

    def find_missing(self, key: str) -> Place | None:
        """Returns the object of the key's last write that the caches lack, or None if they contain all of them."""
        waiting = self._expected.get(key)
        if waiting is None:
            return None
        now = self._monotonic()
        while waiting:
            if waiting[-1].until > now and not self._shows(waiting[-1]):
                return waiting[-1].resource.plural, waiting[-1].key
            waiting.pop()
        del self._expected[key]
        return None

    def forget_shown(self) -> None:
        """Forgets the oldest writes if the caches contain them. The key of a deleted object may never be planned again."""
        while self._expected and self.find_missing(next(iter(self._expected))) is None:
            pass

    def _shows(self, expected: _Expected) -> bool:
        informer = self._informers[expected.resource]
        present = informer.store.get(expected.key)
        if expected.version is None:
            return present is None or objects.uid(present) != expected.uid or is_deleting(present)
        return int(informer.resource_version or 0) >= expected.version
