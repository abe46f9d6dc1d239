"""Reads and creates many objects without one request after the other for each.

Both functions are shortcuts: the callers handle the remaining objects one at a time, and report their errors.
"""

import threading
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from k8sfromscratch.api.objects import is_deleting
from k8sfromscratch.machine_tool.api import Api, Object
from k8sfromscratch.machine_tool.apply import apply
from k8sfromscratch.machine_tool.errors import ApiFailure
from k8sfromscratch.provisioning.manifests.objects import MANAGER

OBJECTS_MIN = 10
"""Fewer objects of one kind get their own requests."""
LIST_FACTOR = 4
"""A list has at most this many items for each wanted one, because the namespace may have far more objects."""
CONNECTIONS = 8


def read_ahead(api: Api, manifests: Iterable[Object]) -> Callable[[Object], Object | None]:
    """Lists the collections with many of these objects. Returns a replacement for `api.get`."""
    groups = defaultdict(list)
    listed: dict[tuple[str | None, str], Object | None] = {}
    with suppress(ApiFailure, OSError):
        for manifest in manifests:
            groups[api.collection(manifest)].append(manifest)
        for path, group in groups.items():
            if path and len(group) >= OBJECTS_MIN:
                listed |= {(path, name): live for name, live in _list(api, path, group).items()}

    def get(manifest: Object) -> Object | None:
        key = (api.collection(manifest), manifest["metadata"]["name"])
        return listed[key] if key in listed else api.get(manifest)

    return get


def _list(api: Api, path: str, manifests: Sequence[Object]) -> dict[str, Object | None]:
    """Returns the objects by their names, and None for those that do not exist."""
    answer = api.request("GET", f"{path}?limit={LIST_FACTOR * len(manifests)}")
    if answer is None:
        return {}
    kind = {key: manifests[0][key] for key in ("apiVersion", "kind")}  # the items of a list may lack them
    found = {item["metadata"]["name"]: item | kind for item in answer["items"] or ()}
    names = [manifest["metadata"]["name"] for manifest in manifests]
    return {name: found.get(name) for name in names if name in found or not answer["metadata"].get("continue")}


def create(connect: Callable[[], Api], manifests: Sequence[Object]) -> list[Object]:
    """Applies new objects of one kind at the same time. Stops at the first problem, and returns the remaining ones."""
    if len(manifests) < OBJECTS_MIN:
        return list(manifests)
    stopped = threading.Event()
    created: set[int] = set()

    def work(first: int) -> None:
        api = connect()
        for place in range(first, len(manifests), CONNECTIONS):
            written = None
            with suppress(ApiFailure, OSError):
                written = None if stopped.is_set() else apply(api, manifests[place], MANAGER)
            if written is None or is_deleting(written):
                return stopped.set()
            created.add(place)

    with ThreadPoolExecutor(CONNECTIONS) as pool:
        try:
            list(pool.map(work, range(CONNECTIONS)))
        finally:
            stopped.set()  # after an interrupt, the pool would wait for all objects
    return [manifest for place, manifest in enumerate(manifests) if place not in created]
