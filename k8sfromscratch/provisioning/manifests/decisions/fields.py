"""Computes which fields leave an object when its manifest changes, with the apiserver's own defaults and merge rules.

Server-side apply and Helm remove the fields that have left a manifest. But they keep the *stale defaults*: those that the
apiserver has derived from the earlier manifest, and would not derive from the present one.

    earlier manifest           stale default                     present manifest
    (no strategy)              strategy.rollingUpdate            strategy: {type: Recreate}
    serviceAccountName: web    serviceAccount: web               (no account)
    image: web:latest          imagePullPolicy: Always           image: web:1.0
    (no egress)                policyTypes: [Ingress]            egress: […]

Sets of fields are trees in the format of managedFields (`core.patch.field_tree`). `manifests.updates` lets the apiserver
judge each result in a dry run.
"""

import json
import re
from collections.abc import Collection, Iterable, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.schema import decode
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.core.patch.field_tree import SELF, Tree, difference, intersection, union
from k8sfromscratch.core.patch.structured_merge import build_field_tree, compare, merge, prune

_IDENTITY: Tree = {"f:apiVersion": {}, "f:kind": {}, "f:metadata": {"f:name": {}, "f:namespace": {}}}


def find_schema(manifest: Object) -> SchemaNode | None:
    """Returns None for a custom resource. Each of its lists then counts as one field."""
    kind = (manifest["apiVersion"], manifest["kind"])
    return decode.field_schema(kind) if decode.find_definition_name(*kind) else None


def _clean(manifest: Object) -> Object:
    """Returns the manifest without its status and its nulls, which the apiserver ignores."""
    return decode.remove_nulls(find_schema(manifest), {key: manifest[key] for key in manifest if key != "status"})


def list_fields(manifest: Object) -> Tree:
    """Returns the fields that a manager owns after it has applied the manifest."""
    return difference(build_field_tree(_clean(manifest), find_schema(manifest)), _IDENTITY) or {}


def combine(earlier: Object, later: Object) -> Object:
    """Returns a manifest with the fields of both."""
    return merge(_clean(earlier), _clean(later), find_schema(later))


def _add_defaults(manifest: Object) -> Object:
    if find_schema(manifest) is None:
        return manifest
    kind = (manifest["apiVersion"], manifest["kind"])
    try:
        complete, _ = decode.check(kind, deepcopy(_clean(manifest)), field_validation="Ignore")
    except BadRequest:
        return manifest  # the apiserver reports the fault
    set_defaults(kind, complete)
    return complete


def _unite(trees: Iterable[Tree | None]) -> Tree:
    found = [tree for tree in trees if tree]
    return union(*found) if found else {}


def select_fields(live: Object, fields: Tree) -> Object:
    """Returns a manifest with the live values of the fields."""
    return _select(live, _unite([fields, _IDENTITY]), find_schema(live))


def _select(value: Any, fields: Tree, schema: SchemaNode | None) -> Any:
    children = {element: child for element, child in fields.items() if element != SELF}
    if isinstance(value, dict) and (children or (schema is not None and schema.map_type != "atomic")):
        names = [name for name in value if f"f:{name}" in children]
        return {name: _select(value[name], children[f"f:{name}"], schema and schema.child(name)) for name in names}
    if not (isinstance(value, list) and children):
        return value
    selected = []
    for item in value:
        for element, child in children.items():
            key = json.loads(element[2:])
            if element.startswith("v:") and item == key:
                selected.append(item)
            elif element.startswith("k:") and _has_key(item, key):
                key_fields: Tree = {f"f:{name}": {} for name in key}
                selected.append(_select(item, key_fields | child, schema and schema.items))
    return selected


def _has_key(item: Any, key: Object) -> bool:
    return isinstance(item, dict) and all(item.get(name) == value for name, value in key.items())


def list_entries(live: Object) -> list[Object]:
    """Returns the entries of managedFields."""
    return list(live["metadata"].get("managedFields", ()))


def _read_fields(entry: Object) -> Tree:
    """The keys of a Secret's `stringData` are stored in `data`."""
    fields = entry.get("fieldsV1") or {}
    return _unite([fields, {"f:data": fields["f:stringData"]} if fields.get("f:stringData") else None])


def read_owned(live: Object, manager: str) -> Tree:
    """Returns the fields of a manager. The result is empty if it has not written the object."""
    return _unite(_read_fields(entry) for entry in list_entries(live) if entry.get("manager") == manager)


def read_applied(live: Object, manager: str) -> Object:
    """Returns the manager's last manifest, without the fields that others have changed since."""
    return select_fields(live, read_owned(live, manager))


def assign_fields(live: Object, manager: str, fields: Tree, former: str = "") -> list[Object]:
    """Returns managedFields in which the manager has also applied the fields, and `former` owns nothing."""
    entries = [entry for entry in list_entries(live) if not former or entry.get("manager") != former]
    applied = [entry for entry in entries if (entry.get("manager"), entry["operation"]) == (manager, "Apply")]
    own = {"manager": manager, "operation": "Apply", "apiVersion": live["apiVersion"], "fieldsType": "FieldsV1"}
    own_fields = _unite([fields, *(entry.get("fieldsV1") for entry in applied)])
    return [*(entry for entry in entries if entry not in applied), own | {"fieldsV1": own_fields}]


@dataclass(frozen=True)
class Transition:
    """The way of a live object from its `previous` manifest to `manifest`. Fields of other managers than `managers` stay."""

    live: Object
    previous: Object
    manifest: Object
    managers: Collection[str]

    @cached_property
    def stale_defaults(self) -> Tree:
        """Is empty if they would leave anyway, for example with their container."""
        schema = find_schema(self.manifest)
        before = _add_defaults(self.previous)
        defaults, _ = compare(_clean(self.previous), before, schema)
        differing = _unite(compare(before, _add_defaults(self.manifest), schema))
        stale = intersection(defaults, differing) if defaults and differing else None
        return stale if stale and self._merge(stale) != self._merge({}) else {}

    def predict(self) -> Object:
        """Returns the body of an update. The apiserver adds the defaults of the present manifest to it."""
        return self._merge(self.stale_defaults)

    def read_leaving(self) -> Object:
        """Returns the manifest that Helm must take for the previous one, so that its patch has the predicted result.

        It has the stale defaults. Its values are the live ones, because Helm never reads a live custom resource.
        """
        declared = _unite([list_fields(self.previous), self.stale_defaults, list_fields(self.manifest)])
        return select_fields(self.live, declared)

    def _merge(self, stale: Tree) -> Object:
        schema = find_schema(self.manifest)
        others = [entry for entry in list_entries(self.live) if entry.get("manager") not in self.managers]
        kept = _unite([_IDENTITY, list_fields(self.manifest), *map(_read_fields, others)])
        merged = merge(self.live, _clean(self.manifest), schema)
        return deepcopy(prune(merged, _unite([list_fields(self.previous), stale]), kept, schema))


def remove_rejected(body: Object, manifest: Object, paths: Sequence[str]) -> Object:
    """Returns the body without the fields of its spec that the apiserver rejects and that the manifest does not have.

    Another client has set them, and they contradict the manifest. A path is such as `spec.volumes[0].emptyDir`.
    """
    result = deepcopy(body)
    for path in paths:
        steps = [int(step) if step.isdecimal() else step for step in re.findall(r"[^.\[\]]+", path)]
        if path.startswith("spec.") and _follow(manifest, steps) is None:
            parent = _follow(result, steps[:-1])
            if isinstance(parent, dict):
                parent.pop(steps[-1], None)
    return result


def _follow(value: Any, steps: Sequence[str | int]) -> Any:
    try:
        for step in steps:
            value = value[step]
    except (LookupError, TypeError):
        return None
    return value
