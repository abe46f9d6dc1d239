"""Lets users change from client-side to server-side apply: `kubectl apply --server-side` after `kubectl apply`.

A client-side apply stores its manifest in an annotation of the object. The fields that it sets belong to an Update
entry in managedFields. The first server-side apply of a changed manifest would therefore conflict with the user's own
changes. The apiserver avoids this for the manager `kubectl`:

    conflicts    A field does not cause a conflict if its value is still the one in the annotation.
    annotation   If the object has the annotation, a server-side apply updates it. A later client-side apply then
                 compares its manifest with the one that was applied last.

Clients disable this with another manager name.

Source: apimachinery/pkg/util/managedfields, lastAppliedManager and lastAppliedUpdater.
"""

import orjson

from k8sfromscratch.api.encoding import json_body
from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.api.objects import Object, annotations_of
from k8sfromscratch.api.schema.node import SchemaNode
from k8sfromscratch.api.validation.metadata import ANNOTATIONS_BYTES_MAX
from k8sfromscratch.core.patch.field_tree import Tree, difference
from k8sfromscratch.core.patch.structured_merge import build_field_tree, compare

ANNOTATION = "kubectl.kubernetes.io/last-applied-configuration"
MANAGER = "kubectl"


def find_unchanged_fields(live: Object, schema: SchemaNode | None) -> Tree | None:
    """Returns the fields that the last client-side apply has set and that have not changed since.

    Returns None if there are no such fields or if the object has no annotation of a client-side apply.
    """
    manifest = _read_annotation(live)
    if manifest is None:
        return None
    left: Tree | None = build_field_tree(manifest, schema)
    for differing in compare(manifest, live, schema):
        if left is not None and differing is not None:
            left = difference(left, differing)
    return left


def update_annotation(obj: Object, applied: Object) -> Object:
    """Returns the object with `applied` in its annotation, if it has the annotation.

    Removes the annotation if the annotations would exceed their maximum size.
    """
    annotations = annotations_of(obj)
    if not annotations.get(ANNOTATION):
        return obj
    metadata = {key: value for key, value in applied["metadata"].items() if key != "managedFields"}
    metadata["annotations"] = {
        key: value for key, value in (metadata.get("annotations") or {}).items() if key != ANNOTATION
    }
    kept = {
        **annotations,
        ANNOTATION: orjson.dumps({**applied, "metadata": metadata}, option=orjson.OPT_SORT_KEYS).decode() + "\n",
    }
    if sum(len(key.encode()) + len(value.encode()) for key, value in kept.items()) > ANNOTATIONS_BYTES_MAX:
        del kept[ANNOTATION]
    return {**obj, "metadata": {**obj["metadata"], "annotations": kept}}


def _read_annotation(live: Object) -> Object | None:
    """Returns the manifest in the annotation, or None if it is missing, invalid, or of another API version."""
    text = annotations_of(live).get(ANNOTATION)
    if not text:
        return None
    try:
        value, _ = json_body.parse(text.encode())
    except BadRequest:
        return None
    return value if isinstance(value, dict) and value.get("apiVersion") == live["apiVersion"] else None
