"""The console names each part of an edit that the apiserver has not stored."""

import pytest
import yaml

from k8sfromscratch.api.schema.decode import find_definition
from k8sfromscratch.tools.console.unstored import describe_edit

CONTAINER = find_definition("io.k8s.api.core.v1.Container")


@pytest.mark.parametrize(
    ("schema", "original", "edited", "stored", "notes"),
    [
        (None, "a: 1", "a: 1, b: null", "a: 1", ["b is not stored, because it has no value"]),
        (None, "a: 1", "a: null", "", ["a is not stored, because it has no value"]),
        (None, "a: null", "a: null, b: [null]", "a: null, b: [null]", []),
        (None, "", "a: [{b: 1, c: false}]", "a: [{b: 1, d: 2}]", ["a[0].c is not stored"]),
        (None, "a: [1]", "a: [2]", "a: [2, 3]", ["a is stored as [2,3]"]),
        (None, "a: 0", "a: true", "a: 1", ["a is stored as 1"]),
        (None, "a: 1", "", "a: 1", ["a is not removed"]),
        (None, "a: {b: 1}", "a: null", "", []),
        (None, "status: {a: 1}", "status: {a: 2, b: 2}", "status: {a: 1}", ["The cluster has ignored your change"]),
        (None, "status: {a: 1}", "", "status: {a: 1}", []),
        (None, "metadata: {uid: a}", "metadata: {labels: {}}", "metadata: {uid: a}", []),
        (None, "metadata: {uid: a}", "metadata: {uid: b}", "metadata: {uid: a}", ['metadata.uid is stored as "a"']),
        (CONTAINER, "tty: true", "tty: false, args: [], lifecycle: {}", "", []),
        # Another client has changed the image and added a variable.
        (CONTAINER, "image: a", "image: a, env: [name: A]", "image: b, env: [name: B, name: A]", []),
        (CONTAINER, "", "env: [{name: A, value: a}]", "env: [name: B, name: A]", ["env[A].value is not stored"]),
    ],
)
def test_notes(schema, original, edited, stored, notes):
    objects = [{"metadata": {}} | yaml.safe_load(f"{{{text}}}") for text in (original, edited, stored)]
    found = describe_edit(*objects, schema)
    assert len(found) == len(notes) and all(map(str.startswith, found, notes)), found
