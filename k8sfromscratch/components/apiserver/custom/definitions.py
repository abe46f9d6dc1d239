"""Adds the resources of CustomResourceDefinitions to the catalog, and removes them, while the server runs.

    feed ── a definition has changed ──► update_catalog() ──► catalog: routes, discovery, OpenAPI
                                                          └─► a new cache, which the feed fills

Each apiserver does this for itself. A definition is served as soon as it has the condition Established, which
`custom.controller` sets.

If the spec of a definition changes, it gets a new cache, because the objects must be read according to the new schema.
Watches of the old cache end, and the clients list the objects again.
"""

import logging
from collections.abc import Callable
from dataclasses import replace
from typing import TYPE_CHECKING

import orjson

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS
from k8sfromscratch.common.records import record
from k8sfromscratch.components.apiserver.admission.webhook_client import WebhookClient
from k8sfromscratch.components.apiserver.decisions.condition_types import ESTABLISHED, TERMINATING
from k8sfromscratch.components.apiserver.store import keys
from k8sfromscratch.components.apiserver.store.cache import ResourceCache
from k8sfromscratch.components.apiserver.store.catalog import Catalog, Served
from k8sfromscratch.components.apiserver.store.feed import Feed

if TYPE_CHECKING:
    from k8sfromscratch.components.apiserver.custom.conversion import WebhookConversion
    from k8sfromscratch.components.apiserver.decisions.custom_version import CustomVersion

log = logging.getLogger(__name__)


@record
class _ServedDefinition:
    """A definition in the catalog.

    `spec` and `status` contain the encoded fields that the catalog depends on. A new `spec` needs a new cache, but a new
    `status` does not.
    """

    spec: bytes
    status: bytes
    directory: str
    cache: ResourceCache
    stored: "CustomVersion"
    conversion: "WebhookConversion | None"


class CustomDefinitions:
    def __init__(self, catalog: Catalog, feed: Feed, webhooks: WebhookClient, new_uid: Callable[[], str]) -> None:
        """`new_uid` returns the uid of a conversion request."""
        self._webhooks, self._new_uid = webhooks, new_uid
        self._catalog = catalog
        self._feed = feed
        self._definitions = catalog.get(CUSTOM_RESOURCE_DEFINITIONS).cache
        self._served: dict[str, _ServedDefinition] = {}
        self._revisions: dict[str, int] = {}
        feed.on_definitions = self.update_catalog

    def update_catalog(self) -> None:
        """Applies all changed definitions in the cache to the catalog."""
        entries = {entry.key: entry for entry in self._definitions.entries()}
        for name in [name for name in self._revisions if name not in entries]:
            del self._revisions[name]
            self._drop(name)
        for name, entry in entries.items():
            if self._revisions.get(name) != entry.revision:
                self._revisions[name] = entry.revision
                try:
                    self._apply(name, entry.shared())
                except Exception:
                    # The feed of all resources calls this method. It must continue in spite of a faulty definition.
                    log.exception("CustomResourceDefinition %s cannot be served", name)
                    self._drop(name)

    def _apply(self, name: str, definition: Object) -> None:
        if is_condition_true(definition, ESTABLISHED):
            self._put(name, definition)
        else:
            self._drop(name)

    def find_storage(self, name: str) -> Served | None:
        """Returns the storage version of an established definition, even if this version is not served."""
        known = self._served.get(name)
        if known is None:
            return None
        stored = known.stored
        return Served(stored.resource, stored.resource, known.directory, known.cache, stored, known.conversion)

    def _put(self, name: str, definition: Object) -> None:
        spec = orjson.dumps([definition["metadata"]["uid"], definition["spec"]])
        status = orjson.dumps([definition["status"].get("acceptedNames"), is_condition_true(definition, TERMINATING)])
        before = self._served.get(name)
        if before is not None and (before.spec, before.status) == (spec, status):
            return
        from k8sfromscratch.components.apiserver.custom.conversion import WebhookConversion
        from k8sfromscratch.components.apiserver.decisions.custom_version import (
            build_field_reader,
            is_converted_by_webhook,
            parse_versions,
        )

        versions, stored = parse_versions(definition)
        served = [version for version in versions if version.is_served]
        if before is not None and before.spec == spec:
            self._served[name] = replace(before, status=status, stored=stored)
            self._catalog.put_custom(before.directory, before.cache, served, before.conversion)
            return
        self._drop(name)
        directory = keys.directory(stored.resource, built_in=False)
        conversion = (
            WebhookConversion(definition, versions, stored, self._webhooks, self._new_uid)
            if is_converted_by_webhook(definition)
            else None
        )
        read_stored = stored.read_stored if conversion is None else conversion.read_stored
        cache = ResourceCache(build_field_reader(definition), read_stored=read_stored)
        self._served[name] = _ServedDefinition(spec, status, directory, cache, stored, conversion)
        self._catalog.put_custom(directory, cache, served, conversion)
        self._feed.start_filling(directory)

    def _drop(self, name: str) -> None:
        known = self._served.pop(name, None)
        if known is not None:
            self._feed.stop_filling(known.directory)
            self._catalog.drop_custom(known.directory)
            known.cache.end()
