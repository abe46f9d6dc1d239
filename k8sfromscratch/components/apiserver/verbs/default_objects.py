"""Creates the default objects of a new cluster without requests.

A new cluster gets 170 roles, flow schemas and other objects. They are constants of this release, so that they need no
authorization, admission and validation. Requests would take most of the apiserver's start. The stored objects are those
that requests would create (tests/fast/cluster/components/apiserver/test_default_objects.py).
"""

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import field_schema
from k8sfromscratch.api.times import format_time
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.apiserver.store.catalog import Catalog
from k8sfromscratch.components.apiserver.store.objects import Store, Write
from k8sfromscratch.components.apiserver.verbs.generation import COUNTS_GENERATION
from k8sfromscratch.core.patch import managed_fields
from k8sfromscratch.core.patch.managed_fields import Manager


class DefaultObjects:
    def __init__(self, catalog: Catalog, store: Store, env: Env, manager: str) -> None:
        """`manager` owns the fields of the objects."""
        self._catalog, self._store, self._env, self._manager = catalog, store, env, manager

    async def create(self, resource: Resource, obj: Object) -> None:
        """Creates an object, which must contain the default values of its fields. Raises AlreadyExists."""
        metadata, now = dict(obj["metadata"]), format_time(self._env.clock.now())
        created = {**obj, "metadata": metadata}
        status = created.pop("status", {})
        manager = Manager(self._manager, "Update", resource.api_version)
        owners = managed_fields.update_owners({}, created, [], manager, field_schema(resource), now)
        metadata |= {"uid": self._env.uid(), "creationTimestamp": now}
        if owners:
            metadata["managedFields"] = managed_fields.write(owners)
        if resource.group_resource in COUNTS_GENERATION:
            metadata["generation"] = 1
        if "status" in resource.subresources:
            created["status"] = status
        served = self._catalog.get(resource)
        key = served.key(metadata["name"], metadata.get("namespace") or "")
        await self._store.create(served, key, lambda: Write(created))
