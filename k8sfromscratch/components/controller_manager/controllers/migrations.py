"""Controller for StorageVersionMigrations."""

from collections.abc import Iterable
from datetime import datetime

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, STORAGE_VERSION_MIGRATIONS
from k8sfromscratch.components.controller_manager.controller import Context, Controller, Trigger, index_by
from k8sfromscratch.components.controller_manager.decisions import storage_version_migration as migrating
from k8sfromscratch.components.controller_manager.discovery import discover
from k8sfromscratch.core.plan import NOTHING, Plan


def storage_version_migrator_controller(context: Context) -> Controller:
    """Keys are resources such as `widgets.example.com`, because only one migration of a resource runs at a time."""
    migrations = context.informer(STORAGE_VERSION_MIGRATIONS)
    definitions = context.informer(CUSTOM_RESOURCE_DEFINITIONS)
    find_migrations = index_by(migrations, "resource", lambda migration: (migrating.group_resource(migration),))

    def keys_of(old: Object | None, new: Object | None) -> Iterable[str]:
        return [migrating.group_resource(obj) for obj in (new or old,) if obj is not None]

    async def plan(key: str, now: datetime) -> Plan:
        migration = migrating.find_next(find_migrations(key), key)
        if migration is None:
            return NOTHING
        definition = definitions.store.get(key)
        if not is_condition_true(migration, migrating.RUNNING):
            return migrating.plan_start(migration, definition, now)
        served = await discover(context.client)
        resource = next((r for r in served.resources if r.group_resource == key), None)
        if resource is None or not {"list", "patch"} <= set(resource.verbs or ()):
            return migrating.plan_missing(migration, now)
        listed = await context.metadata_client.list(resource)
        return migrating.plan_rewrite(migration, resource, listed["items"], definition, now)

    return Controller("storage-version-migrator-controller", plan, (Trigger(migrations, keys_of),), (definitions,))
