"""Updates metadata.managedFields for a request, and checks the parameters `fieldManager` and `force`.

`core.patch.managed_fields` contains the rules of field ownership.
"""

import json
from collections.abc import Sequence

from k8sfromscratch.api.errors import BadRequest, Cause, invalid_options
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.api.times import format_time
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.apiserver.requests.call import Call
from k8sfromscratch.core.patch import last_applied, managed_fields
from k8sfromscratch.core.patch.managed_fields import Manager, Ownership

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
        owned, manager = _remove_status(call, obj), self._manager(call, "Update")
        self._write(obj, managed_fields.update_owners({}, owned, [], manager, get_schema(call), self._now()))

    def set_for_update(self, call: Call, obj: Object, old: Object) -> None:
        """Writes the managedFields after an update.

        A client can reset them by sending a list with one empty entry. If it sends another changed list, this list is
        the starting point.
        """
        sent, kept = obj["metadata"].get("managedFields"), old["metadata"].get("managedFields")
        if sent == [{}]:
            entries: list[Ownership] = []
        elif sent and sent != kept:
            managed_fields.check(sent)
            entries = managed_fields.read(sent)
        else:
            entries = managed_fields.read(kept)
        self._write(
            obj,
            managed_fields.update_owners(
                old, obj, entries, self._manager(call, "Update"), get_schema(call), self._now()
            ),
        )

    def apply_to_new(self, call: Call, applied: Object) -> list[Ownership]:
        owned = _remove_status(call, applied)
        return managed_fields.apply(
            {}, owned, [], self._manager(call, "Apply"), get_schema(call), self._now(), force=True
        )[1]

    def apply(self, call: Call, live: Object, applied: Object) -> tuple[Object, list[Ownership]]:
        """Applies a server-side apply patch. Returns the merged object and its managedFields. Raises Conflict."""
        applied = _remove_status(call, applied)
        entries = managed_fields.read(live["metadata"].get("managedFields"))
        force = call.request.arg("force") in ("true", "1")
        manager, fields = self._manager(call, "Apply"), get_schema(call)
        if manager.name != last_applied.MANAGER or manager.subresource:
            return managed_fields.apply(live, applied, entries, manager, fields, self._now(), force=force)
        conflict_free = last_applied.find_unchanged_fields(live, fields)
        result, owners = managed_fields.apply(
            live, applied, entries, manager, fields, self._now(), force=force, conflict_free=conflict_free
        )
        return last_applied.update_annotation(result, applied), owners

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
