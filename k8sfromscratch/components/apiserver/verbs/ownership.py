"""Updates metadata.managedFields for a request, and checks the parameters `fieldManager` and `force`.

The owners are computed before mutating admission, so no manager owns the fields that admission adds.

A conversion webhook can rename fields. If the managers of such an object use other versions than the request, the
webhook converts the object to each of them.

`core.patch.managed_fields` contains the rules of field ownership.
"""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import partial

from k8sfromscratch.api.errors import ApiError, BadRequest, Cause, invalid_options
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.api.times import format_time
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.components.apiserver.store.catalog import Conversion
from k8sfromscratch.components.apiserver.verbs.strategies import preview_default_metadata
from k8sfromscratch.core.patch import last_applied, managed_fields
from k8sfromscratch.core.patch.field_tree import Tree, union
from k8sfromscratch.core.patch.managed_fields import Changes, ConvertedApply, Manager, Ownership
from k8sfromscratch.core.patch.structured_merge import build_field_tree, merge, prune

_APPLY_OPTIONS = "PatchOptions"
_MANAGER_MAX = 128


class Owners:
    def __init__(self, clock: Clock) -> None:
        self._clock = clock

    def set_for_create(self, call: Call, obj: Object) -> None:
        """Writes the managedFields of a new object, unless the object already contains them."""
        if obj["metadata"].get("managedFields"):
            managed_fields.check(obj["metadata"]["managedFields"])
            return
        owned = preview_default_metadata(call.served.stored, _remove_status(call, obj))
        manager = self._manager(call, "Update")
        self._write(obj, managed_fields.update_owners({}, owned, [], manager, get_schema(call), self._now()))

    async def set_for_update(self, call: Call, obj: Object, old: Object) -> None:
        """Writes the managedFields after an update."""
        entries = await call.run(_read_initial_owners, obj, old)
        changes: dict[str, Changes] = {}
        if (conversion := call.served.conversion) is not None:
            with suppress(ApiError):  # an update must succeed without the webhook: match the fields by name
                changes = await _compare_versions(call, conversion, old, obj, entries)
        await call.run(self._update, call, obj, old, entries, changes)

    def _update(
        self, call: Call, obj: Object, old: Object, entries: Sequence[Ownership], changes: Mapping[str, Changes]
    ) -> None:
        manager = self._manager(call, "Update")
        self._write(
            obj, managed_fields.update_owners(old, obj, entries, manager, get_schema(call), self._now(), changes)
        )

    def apply_to_new(self, call: Call, applied: Object) -> list[Ownership]:
        owned = _remove_status(call, applied)
        return managed_fields.apply(
            {}, owned, [], self._manager(call, "Apply"), get_schema(call), self._now(), force=True
        )[1]

    async def apply(self, call: Call, live: Object, applied: Object) -> tuple[Object, list[Ownership]]:
        """Applies a server-side apply patch. Returns the merged object and its managedFields. Raises Conflict."""
        applied = _remove_status(call, applied)
        entries = await call.run(managed_fields.read, live["metadata"].get("managedFields"))
        force = call.request.arg("force") in ("true", "1")
        manager, fields = self._manager(call, "Apply"), get_schema(call)
        conversion, converted = call.served.conversion, None
        if conversion is not None and _list_other_versions(conversion, entries, manager.api_version):
            converted = await _apply_in_versions(call, conversion, live, applied, entries, manager)
        is_kubectl = manager.name == last_applied.MANAGER and not manager.subresource
        conflict_free = await call.run(last_applied.find_unchanged_fields, live, fields) if is_kubectl else None
        apply = partial(managed_fields.apply, force=force, conflict_free=conflict_free, converted=converted)
        result, owners = await call.run(apply, live, applied, entries, manager, fields, self._now())
        return await call.run(last_applied.update_annotation, result, applied) if is_kubectl else result, owners

    def write(self, obj: Object, entries: Sequence[Ownership]) -> None:
        self._write(obj, entries)

    def _manager(self, call: Call, operation: str) -> Manager:
        return Manager(call.field_manager, operation, call.served.stored.api_version, call.info.subresource)

    def _write(self, obj: Object, entries: Sequence[Ownership]) -> None:
        if entries:
            obj["metadata"]["managedFields"] = managed_fields.write(entries)
        else:
            obj["metadata"].pop("managedFields", None)

    def _now(self) -> str:
        return format_time(self._clock.now())


def _read_initial_owners(obj: Object, old: Object) -> list[Ownership]:
    """Returns the owners from which an update starts. Raises BadRequest.

    A client can replace the stored managedFields, or reset them by sending a list with one empty entry.
    """
    sent, kept = obj["metadata"].get("managedFields"), old["metadata"].get("managedFields")
    if sent and sent not in (kept, [{}]):
        managed_fields.check(sent)
    return managed_fields.read(sent or kept)


def restore_malformed_owners(call: Call, admitted: Object, before: list[Object] | None) -> None:
    """Restores the managedFields and adds a warning if mutating admission has made them malformed."""
    try:
        managed_fields.check(admitted["metadata"].get("managedFields"))
    except BadRequest as error:
        call.warnings.append(f"ignored the changes of mutating admission to .metadata.managedFields: {error.message}")
        del admitted["metadata"]["managedFields"]
        if before:
            admitted["metadata"]["managedFields"] = before


def _list_other_versions(conversion: Conversion, entries: Sequence[Ownership], api_version: str) -> list[str]:
    """Returns the versions of the managers, except `api_version` and those that the definition no longer has."""
    return sorted({entry.manager.api_version for entry in entries}.intersection(conversion.schemas) - {api_version})


async def _compare_versions(
    call: Call, conversion: Conversion, old: Object, new: Object, entries: Sequence[Ownership]
) -> dict[str, Changes]:
    """Returns the changes in each other version that a manager uses. Raises ApiError."""
    changes: dict[str, Changes] = {}
    for version in _list_other_versions(conversion, entries, new["apiVersion"]):
        if old != new:
            before, after = await conversion.convert_partial([old, new], version)
            changes[version] = await call.run(managed_fields.find_changes, before, after, conversion.schemas[version])
    return changes


async def _apply_in_versions(
    call: Call, conversion: Conversion, live: Object, applied: Object, entries: Sequence[Ownership], manager: Manager
) -> ConvertedApply:
    """Merges, prunes and compares an object whose managers use several versions. Raises ApiError."""
    last = managed_fields.find_applier(entries, manager)
    others = [entry for entry in entries if entry is not last]
    result = await call.run(merge, live, applied, get_schema(call))
    if last is not None:
        wanted = Ownership(manager, await call.run(build_field_tree, applied, get_schema(call)))
        result = await _prune_in_versions(call, conversion, result, last, [wanted, *others])
    return ConvertedApply(result, await _compare_versions(call, conversion, live, result, others))


async def _prune_in_versions(
    call: Call, conversion: Conversion, merged: Object, last: Ownership, owners: Sequence[Ownership]
) -> Object:
    """Removes the fields of the last apply that have no owner in any version. Raises ApiError.

    In the example, a manager has applied `size` and `color` in v1. It now applies `count`, the name of `size` in v2.

        v1   remove the fields of the last apply     {}
        v2   restore the fields that have owners     {count}
        v1   remove only what is still absent        {size}
    """

    def find_version(entry: Ownership) -> str:
        version = entry.manager.api_version
        return version if version in conversion.schemas else call.served.stored.api_version

    def remove(obj: Object, fields: Tree | None, spared: Object) -> Object:
        """Removes `fields`, or all fields for None, unless they have an owner or occur in `spared`."""
        node = conversion.schemas[obj["apiVersion"]]
        owned = (entry.fields for entry in owners if find_version(entry) == obj["apiVersion"])
        kept = union(build_field_tree(spared, node), *owned)
        result: Object = prune(obj, fields or build_field_tree(obj, node), kept, node)
        return result

    last_version = find_version(last)
    (original,) = await conversion.convert_partial([merged], last_version)
    pruned = await call.run(remove, original, last.fields, {})
    if pruned == original:
        return merged
    for version in _list_other_versions(conversion, owners, last_version):
        (whole,) = await conversion.convert_partial([merged], version)
        (pruned,) = await conversion.convert_partial([pruned], version)
        pruned = await call.run(remove, whole, None, pruned)
    (pruned,) = await conversion.convert_partial([pruned], last_version)
    pruned = await call.run(remove, original, last.fields, pruned)
    return merged if pruned == original else (await conversion.convert_partial([pruned], merged["apiVersion"]))[0]


def _remove_status(call: Call, obj: Object) -> Object:
    """Returns the object without its status, if only the subresource `status` can change and own the status."""
    if call.info.subresource or "status" not in call.served.stored.subresources:
        return obj
    return {key: value for key, value in obj.items() if key != "status"}


def check_manager(call: Call) -> None:
    """Checks the parameter `fieldManager`. Raises Invalid."""
    given = call.request.arg("fieldManager")
    kind = {"create": "CreateOptions", "update": "UpdateOptions"}.get(call.info.verb, _APPLY_OPTIONS)
    if len(given.encode()) > _MANAGER_MAX:
        raise invalid_options(
            kind, Cause("FieldValueTooLong", f"Too long: may not be more than {_MANAGER_MAX} bytes", "fieldManager")
        )
    for index, character in enumerate(given):
        if not character.isprintable():
            shown = (
                f"Invalid value: {json.dumps(given)}: invalid character U+{ord(character):04X} (at position {index})"
            )
            raise invalid_options(kind, Cause("FieldValueInvalid", shown, "fieldManager"))


def check_options(call: Call, *, applying: bool) -> None:
    """Checks the parameters `fieldManager` and `force` of a PATCH. Raises Invalid."""
    check_manager(call)
    given = call.request.arg("fieldManager")
    if applying and not given:
        raise invalid_options(
            _APPLY_OPTIONS, Cause("FieldValueRequired", "Required value: is required for apply patch", "fieldManager")
        )
    if not applying and call.request.arg("force"):
        raise invalid_options(
            _APPLY_OPTIONS, Cause("FieldValueForbidden", "Forbidden: may not be specified for non-apply patch", "force")
        )


def check_applied(applied: Object) -> None:
    if applied["metadata"].get("managedFields"):
        raise BadRequest("metadata.managedFields must be nil")


def get_schema(call: Call) -> SchemaNode:
    """Returns the schema of the stored kind."""
    return schema.field_schema(call.served.stored) if call.served.custom is None else call.served.custom.node
