"""Reconciles StorageVersionMigrations: rewrites all objects of a resource, so that none has an old stored form.

The stored form is old after a change of a CustomResourceDefinition's storage version, or of the first key of an
encryption configuration. The apiserver converts an object when it writes it, so an empty patch is sufficient.

    created ──► Running ──► Succeeded
                   └──────► Failed

Only one migration of a resource runs at a time, the oldest first. During a migration of custom resources, the
definition has the condition StorageMigrating. After the migration, `status.storedVersions` contains only the storage
version, unless the definition has changed in the meantime.
"""

from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any

from k8sfromscratch.api.conditions import condition_of, conditions_of, is_condition_true, with_condition
from k8sfromscratch.api.objects import Object, spec_of, status_of
from k8sfromscratch.api.registry import CUSTOM_RESOURCE_DEFINITIONS, STORAGE_VERSION_MIGRATIONS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.times import format_time, parse_time
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import Patch, Plan, Step, Together, Update

RUNNING, SUCCEEDED, FAILED = "Running", "Succeeded", "Failed"
STORAGE_MIGRATING = "StorageMigrating"

DISCOVERY_S = 60.0
"""Time after which a resource that the apiserver does not serve counts as missing. It may be about to be added."""
RETRY_S = 10.0


def group_resource(migration: Object) -> str:
    resource = spec_of(migration).get("resource") or {}
    return ".".join(part for part in (resource.get("resource"), resource.get("group")) if part)


def is_terminal(migration: Object) -> bool:
    return is_condition_true(migration, SUCCEEDED) or is_condition_true(migration, FAILED)


def find_next(migrations: Iterable[Object], resource: str) -> Object | None:
    """Returns the migration of this resource that runs, or else the oldest one that has not ended."""
    waiting = [m for m in migrations if group_resource(m) == resource and not is_terminal(m)]
    return min(
        waiting, key=lambda m: (not is_condition_true(m, RUNNING), objects.created_at(m), objects.name(m)), default=None
    )


def plan_start(migration: Object, definition: Object | None, now: datetime) -> Plan:
    """Marks the migration as running, and also the CustomResourceDefinition of its resource, if it has one."""
    steps: tuple[Step, ...] = ()
    if definition is not None:
        message = f"Migration {objects.name(migration)} is running"
        steps = (_mark_definition(definition, "True", "MigrationRunning", message, now),)
    return Plan(
        (*steps, _set_condition(migration, now, (RUNNING, "True", "MigrationRunning", "The migration is running")))
    )


def plan_missing(migration: Object, now: datetime) -> Plan:
    """Plans a migration whose resource the apiserver does not serve: waits for DISCOVERY_S, then fails it."""
    age_s = (now - parse_time(objects.created_at(migration))).total_seconds()
    if age_s < DISCOVERY_S:
        return Plan(requeue_after_s=RETRY_S)
    return Plan((_end(migration, now, "resource not found"),))


def plan_rewrite(
    migration: Object, resource: Resource, listed: Sequence[Object], definition: Object | None, now: datetime
) -> Plan:
    """Rewrites the `listed` objects, of which only the metadata is needed.

    An object that was changed or deleted in the meantime needs no migration.
    """
    rewrites = tuple(
        Patch(
            resource,
            objects.namespace(obj) or None,
            objects.name(obj),
            {"metadata": {"uid": objects.uid(obj), "resourceVersion": obj["metadata"]["resourceVersion"]}},
            ignore=frozenset({"Conflict", "NotFound"}),
        )
        for obj in listed
    )

    def conclude(failures: tuple[str, ...]) -> tuple[Step, ...]:
        error = f"migration encountered unhandled error: {failures[0]}" if failures else ""
        steps = () if definition is None else (_finish_definition(definition, not failures, now),)
        return (*steps, _end(migration, now, error))

    return Plan((Together(rewrites),) if rewrites else (), conclude=conclude)


def _end(migration: Object, now: datetime, error: str) -> Update:
    if error:
        result = (FAILED, "True", "StorageVersionMigrationFailed", error)
    else:
        result = (SUCCEEDED, "True", "StorageVersionMigrationSucceeded", "")
    return _set_condition(migration, now, (RUNNING, "False", "MigrationCompleted", "Migration completed"), result)


def _set_condition(migration: Object, now: datetime, *wanted: tuple[str, str, str, str]) -> Update:
    conditions = list(conditions_of(migration))
    for kind, value, reason, message in wanted:
        conditions = with_condition(conditions, _condition(migration, kind, value, reason, message, now))
    status = {**status_of(migration), "conditions": conditions}
    return Update(STORAGE_VERSION_MIGRATIONS, {**migration, "status": status}, subresource="status")


def _condition(obj: Object, kind: str, status: str, reason: str, message: str, now: datetime) -> Object:
    return {
        "type": kind,
        "status": status,
        "reason": reason,
        "message": message,
        "lastTransitionTime": format_time(now),
        "observedGeneration": obj["metadata"].get("generation", 0),
    }


# Definitions of custom resources


def _finish_definition(definition: Object, is_success: bool, now: datetime) -> Patch:
    """Removes the old versions from `storedVersions` if the definition is the one with which the migration began."""
    began = condition_of(definition, STORAGE_MIGRATING) or {}
    is_unchanged = began.get("observedGeneration") == definition["metadata"].get("generation")
    if not is_success:
        return _mark_definition(definition, "False", "MigrationFailed", "The migration has failed", now)
    message = "The migration has succeeded " + (
        "and the stored versions have been updated"
        if is_unchanged
        else "but the stored versions have not been updated due to a generation mismatch"
    )
    stored = [v["name"] for v in spec_of(definition).get("versions") or () if v.get("storage")]
    changes = {"storedVersions": stored} if is_unchanged else {}
    return _mark_definition(definition, "False", "MigrationSucceeded", message, now, **changes)


def _mark_definition(
    definition: Object, status: str, reason: str, message: str, now: datetime, **changes: Any
) -> Patch:
    condition = _condition(definition, STORAGE_MIGRATING, status, reason, message, now)
    metadata = {"uid": objects.uid(definition), "resourceVersion": definition["metadata"]["resourceVersion"]}
    conditions = with_condition(conditions_of(definition), condition)
    return Patch(
        CUSTOM_RESOURCE_DEFINITIONS,
        None,
        objects.name(definition),
        {"metadata": metadata, "status": {"conditions": conditions, **changes}},
        subresource="status",
    )
