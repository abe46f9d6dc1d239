"""Field ownership: updates metadata.managedFields and applies server-side apply requests (KEP-555).

    update   The manager becomes the only owner of the fields that it changes.
    apply    The manager sends all fields that it wants to own, and the apiserver merges them into the object. Fields that
             it sent the last time but not now are removed, unless another manager owns them. A change of another
             manager's field is a conflict. With force, the manager takes the field over instead.

Managers are identified by name, operation (Apply or Update), subresource and, for updates, API version.

An entry names its fields in the API version of its manager. If versions have different fields, the caller converts the
objects and passes the `Changes` of each version.

Source: apimachinery/pkg/util/managedfields, structured-merge-diff's merge.Updater.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from k8sfromscratch.api.errors import BadRequest, Conflict
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.core.patch.field_tree import (
    LEAF,
    SELF,
    Tree,
    difference,
    format_path,
    intersection,
    is_tree,
    list_paths,
    union,
)
from k8sfromscratch.core.patch.structured_merge import build_field_tree, compare, merge, prune

BEFORE_FIRST_APPLY = "before-first-apply"
ANCIENT_CHANGES = "ancient-changes"
UPDATE_MANAGERS_MAX = 10
"""The maximum number of Update entries. The fields of older entries are merged into one. The value is upstream's."""

_UNOWNED: Tree = {
    "f:apiVersion": LEAF,
    "f:kind": LEAF,
    "f:metadata": {
        SELF: LEAF,
        "f:name": LEAF,
        "f:namespace": LEAF,
        "f:creationTimestamp": LEAF,
        "f:selfLink": LEAF,
        "f:uid": LEAF,
        "f:generation": LEAF,
        "f:managedFields": LEAF,
        "f:resourceVersion": LEAF,
        "f:deletionTimestamp": LEAF,
        "f:deletionGracePeriodSeconds": LEAF,
    },
}
"""Fields that no manager owns: those that the apiserver writes, and those that identify the object."""


class Manager(NamedTuple):
    """A client that owns fields. `operation` is Apply or Update."""

    name: str
    operation: str
    api_version: str
    subresource: str = ""


class Ownership(NamedTuple):
    """The fields of one manager: an entry of metadata.managedFields."""

    manager: Manager
    fields: Tree
    time: str = ""


Changes = tuple[Tree | None, Tree | None]
"""(added or changed fields, removed fields)"""


class ConvertedApply(NamedTuple):
    """The merged and pruned object of an apply, and its changes in the API versions of other managers."""

    result: Object
    changes: Mapping[str, Changes]


def read(value: Any) -> list[Ownership]:
    """Parses the metadata.managedFields of a stored object, or of one that `check` accepts."""
    entries = []
    for item in value or []:
        fields = item.get("fieldsV1")
        if fields:
            manager = Manager(
                item.get("manager", ""), item["operation"], item.get("apiVersion", ""), item.get("subresource", "")
            )
            entries.append(Ownership(manager, fields, item.get("time", "")))
    return entries


def write(entries: Sequence[Ownership]) -> list[Object]:
    """Formats and sorts the entries for metadata.managedFields."""
    return [
        _format_entry(entry)
        for entry in sorted(
            entries,
            key=lambda e: (e.manager.operation, e.time, e.manager.name, e.manager.api_version, e.manager.subresource),
        )
    ]


def find_changes(old: Object, new: Object, schema: SchemaNode | None) -> Changes:
    """Compares two objects of one API version."""
    changed, removed = compare(_remove_type(old), _remove_type(new), schema)
    return _remove_unowned(changed), removed


def find_applier(entries: Sequence[Ownership], manager: Manager) -> Ownership | None:
    """Returns the entry of the manager's last apply, in any API version."""
    return next(
        (entry for entry in entries if entry.manager._replace(api_version=manager.api_version) == manager), None
    )


def update_owners(
    old: Object,
    new: Object,
    entries: Sequence[Ownership],
    manager: Manager,
    schema: SchemaNode | None,
    now: str,
    changes: Mapping[str, Changes] | None = None,
) -> list[Ownership]:
    """Returns the new owners after an update by `manager`. For a new object, `old` is empty.

    `changes` contains the changes in other API versions.
    """
    changed, removed = find_changes(old, new, schema)
    touched = _unite(changed, removed)
    if touched is None:
        return list(entries)
    touched_in = {version: _unite(*pair) for version, pair in changes.items()} if changes else {}
    result, mine = [], None
    for entry in entries:
        if entry.manager == manager:
            mine = entry
            continue
        left = _subtract(entry.fields, touched_in.get(entry.manager.api_version, touched))
        if left is not None:
            result.append(entry if left == entry.fields else entry._replace(fields=left))
    fields = _unite(mine.fields if mine else None, changed)
    left = difference(fields, removed) if fields is not None and removed is not None else fields
    if left is not None:
        result.append(mine if mine is not None and left == mine.fields else Ownership(manager, left, now))
    return _merge_oldest(result)


def apply(
    live: Object,
    applied: Object,
    entries: Sequence[Ownership],
    manager: Manager,
    schema: SchemaNode | None,
    now: str,
    *,
    force: bool,
    conflict_free: Tree | None = None,
    converted: ConvertedApply | None = None,
) -> tuple[Object, list[Ownership]]:
    """Applies a server-side apply request. Returns the new object and its owners. Raises Conflict.

    If the object does not exist, `live` is empty. A change of the fields in `conflict_free` is not a conflict.
    """
    if live and not entries:
        # The object has no managedFields. Give all of its fields to a placeholder, so that changes of them are
        # conflicts.
        whole = _remove_unowned(build_field_tree(_remove_type(live), schema))
        entries = (
            [Ownership(Manager(BEFORE_FIRST_APPLY, "Update", manager.api_version), whole, now)]
            if whole is not None
            else []
        )
    mine = find_applier(entries, manager)
    others = [entry for entry in entries if entry is not mine]
    wanted = _remove_unowned(build_field_tree(_remove_type(applied), schema))
    result = merge(live, applied, schema) if converted is None else converted.result
    if mine is not None and converted is None:
        kept = union(wanted or {SELF: LEAF}, *(entry.fields for entry in others))
        result = prune(result, mine.fields, kept, schema)
    changes = find_changes(live, result, schema)
    owners: list[Ownership] = []
    conflicts: list[tuple[Ownership, Tree]] = []
    for entry in others:
        changed, removed = changes if converted is None else converted.changes.get(entry.manager.api_version, changes)
        taken = None if changed is None else intersection(entry.fields, changed)
        if not force and (conflicting := _subtract(taken, conflict_free)) is not None:
            conflicts.append((entry, conflicting))
        if (left := _subtract(_subtract(entry.fields, taken), removed)) is not None:
            owners.append(entry._replace(fields=left))
    if conflicts:
        raise _build_conflict(conflicts)
    if wanted is not None:
        unchanged = mine is not None and mine == (manager, wanted, mine.time)
        owners.append(mine if mine is not None and unchanged else Ownership(manager, wanted, now))
    return result, owners


def check(value: Any) -> None:
    """Raises BadRequest if a client's metadata.managedFields is malformed."""
    for index, item in enumerate(value or []):
        if item.get("operation") not in ("Apply", "Update"):
            raise BadRequest(
                f"metadata.managedFields[{index}].operation: Invalid value: {item.get('operation')!r}: must be `Apply`"
                " or `Update`"
            )
        if item.get("fieldsType") != "FieldsV1" or not is_tree(item.get("fieldsV1") or {}):
            raise BadRequest(
                f"metadata.managedFields[{index}].fieldsType: Invalid value: {item.get('fieldsType')!r}: must be"
                " `FieldsV1`"
            )


def _remove_type(obj: Mapping[str, Any]) -> Object:
    return {key: value for key, value in obj.items() if key not in ("apiVersion", "kind")}


def _remove_unowned(tree: Tree | None) -> Tree | None:
    return None if tree is None else difference(tree, _UNOWNED)


def _subtract(fields: Tree | None, taken: Tree | None) -> Tree | None:
    return fields if fields is None or taken is None else difference(fields, taken)


def _unite(a: Tree | None, b: Tree | None) -> Tree | None:
    if a is None or b is None:
        return a if b is None else b
    return union(a, b)


def _merge_oldest(entries: list[Ownership]) -> list[Ownership]:
    """Merges the oldest Update entries into one if there are too many."""
    if len(entries) <= UPDATE_MANAGERS_MAX:
        return entries
    updates = sorted(
        (entry for entry in entries if entry.manager.operation == "Update" and not entry.manager.subresource),
        key=lambda entry: entry.time,
    )
    surplus = updates[: len(updates) - UPDATE_MANAGERS_MAX + 1] if len(updates) > UPDATE_MANAGERS_MAX else []
    if not surplus:
        return entries
    merged = union(*(entry.fields for entry in surplus))
    newest = surplus[-1]
    ancient = Ownership(newest.manager._replace(name=ANCIENT_CHANGES), merged, newest.time)
    merged_ids = set(map(id, surplus))
    return [ancient, *(entry for entry in entries if id(entry) not in merged_ids)]


def _format_entry(entry: Ownership) -> Object:
    manager = entry.manager
    item: Object = {
        "apiVersion": manager.api_version,
        "fieldsType": "FieldsV1",
        "fieldsV1": entry.fields,
        "manager": manager.name,
        "operation": manager.operation,
    }
    if manager.subresource:
        item["subresource"] = manager.subresource
    if entry.time:
        item["time"] = entry.time
    return item


def _build_conflict(conflicts: Sequence[tuple[Ownership, Tree]]) -> Conflict:
    conflicting_fields = [
        (_format_manager(entry), format_path(path))
        for entry, common in conflicts
        for path in sorted(list_paths(common))
    ]
    causes = [
        {"reason": "FieldManagerConflict", "message": f"conflict with {manager}", "field": field}
        for manager, field in conflicting_fields
    ]
    if len(conflicting_fields) == 1:
        message = f"Apply failed with 1 conflict: conflict with {conflicting_fields[0][0]}: {conflicting_fields[0][1]}"
    else:
        by_manager: dict[str, list[str]] = {}
        for manager, field in conflicting_fields:
            by_manager.setdefault(manager, []).append(field)
        texts = [
            f"conflicts with {manager}:" + "".join(f"\n- {field}" for field in fields)
            for manager, fields in sorted(by_manager.items())
        ]
        message = f"Apply failed with {len(conflicting_fields)} conflicts: " + "\n".join(texts)
    return Conflict(message, details={"causes": causes})


def _format_manager(entry: Ownership) -> str:
    manager = entry.manager
    if manager.operation == "Apply":
        return f'"{manager.name}"'
    subresource = f' with subresource "{manager.subresource}"' if manager.subresource else ""
    at = f" at {entry.time}" if entry.time else ""
    return f'"{manager.name}"{subresource} using {manager.api_version}{at}'
