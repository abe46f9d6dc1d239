"""Watches that exist only while a controller's key depends on an object, for resources without a shared cache.

There is one watch for each resource and namespace. A cluster that does not use the controller has no such watch.
"""

import asyncio
from collections.abc import Callable, Iterable
from functools import partial

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.client import Client, Informer
from k8sfromscratch.client.informer import Transform
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.core import objects

Place = tuple[Resource, str]
"""A resource and a namespace. An empty one stands for all."""
ANY = "*"
"""The name that follows all objects of a place."""


class WatchesOnDemand:
    """`transform` selects the parts of the objects that the caches keep."""

    def __init__(self, client: Client, env: Env, transform: Transform) -> None:
        self._client, self._env, self._transform = client, env, transform
        self._places: dict[str, list[tuple[Place, str]]] = {}
        """The places and names that each key follows."""
        self._names: dict[Place, dict[str, dict[str, None]]] = {}
        """For each place, the names of the followed objects, and the keys that follow each."""
        self._running: dict[Place, tuple[Informer, asyncio.Task[None]]] = {}
        self._changed = asyncio.Event()

    def follow(self, key: str, namespace: str, wanted: Iterable[tuple[Resource, str]]) -> None:
        """Replaces the objects, each a resource and a name, whose changes enqueue the key.

        The key is also enqueued when a new cache is filled.
        """
        before, after = (
            self._places.pop(key, []),
            [((resource, namespace), name) for resource, name in dict.fromkeys(wanted)],
        )
        for place, name in before:
            del self._names[place][name][key]
            if not self._names[place][name]:
                del self._names[place][name]
            if not self._names[place]:
                del self._names[place]
        for place, name in after:
            self._names.setdefault(place, {}).setdefault(name, {})[key] = None
        if after:
            self._places[key] = after
        if any((place in self._names) != (place in self._running) for place, _ in (*before, *after)):
            self._changed.set()

    def find_cache(self, resource: Resource, namespace: str) -> Informer | None:
        """Returns the cache of a followed resource, or None if it is not filled yet."""
        informer, _ = self._running.get((resource, namespace), (None, None))
        return informer if informer is not None and informer.synced else None

    async def run(self, enqueue: Callable[[str], None]) -> None:
        """Starts and ends the watches, until canceled."""
        self._running.clear()  # the watches of a failed run have ended with it
        self._changed.set()
        async with Supervisor(self._env, "watches on demand") as tasks:
            while True:
                await self._changed.wait()
                self._changed.clear()
                for place in [place for place in self._running if place not in self._names]:
                    self._running.pop(place)[1].cancel()
                for place in [place for place in self._names if place not in self._running]:
                    resource, namespace = place
                    informer = Informer(
                        self._client, resource, self._env, namespace=namespace or None, transform=self._transform
                    )
                    informer.add_handler(partial(self._notify, place, enqueue))
                    task = tasks.start(resource.group_resource, partial(self._watch, place, informer, enqueue))
                    self._running[place] = informer, task

    def _notify(self, place: Place, enqueue: Callable[[str], None], old: Object | None, new: Object | None) -> None:
        for name in (objects.name(new or old or {}), ANY):
            for key in self._names.get(place, {}).get(name, ()):
                enqueue(key)

    async def _watch(self, place: Place, informer: Informer, enqueue: Callable[[str], None]) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(informer.run())
            await informer.wait_synced()
            for key in {key: None for keys in self._names.get(place, {}).values() for key in keys}:
                enqueue(key)


def keep_identity(obj: Object) -> Object:
    """Returns only the metadata that identifies a version. Annotations can contain the values of a Secret."""
    fields = ("name", "namespace", "uid", "resourceVersion", "generation", "deletionTimestamp")
    return {"metadata": {field: obj["metadata"][field] for field in fields if field in obj["metadata"]}}
