"""The console combines concurrent edits. `release/console/test_edit_pairs.py` compares the results with kubectl's."""

import pytest
import yaml

from k8sfromscratch.api.schema.decode import find_definition
from k8sfromscratch.tools.console.merge import merge

CONTAINER = find_definition("io.k8s.api.core.v1.Container")


@pytest.mark.parametrize(
    ("original", "edited", "latest", "merged", "conflicts"),
    [
        ("image: a", "image: b", "{image: a, env: [name: A]}", "{image: b, env: [name: A]}", []),
        ("image: a", "image: b", "image: b", "image: b", []),
        ("image: a", "image: b", "image: c", "image: b", ["image"]),
        ("image: a", "{}", "image: c", "{}", ["image"]),
        (
            "env: [name: A]",
            "env: [name: A, name: B]",
            "env: [name: C, name: A]",
            "env: [name: C, name: A, name: B]",
            [],
        ),
        (
            "env: [name: A]",
            "env: [{name: A, value: b}]",
            "env: [name: C]",
            "env: [{name: A, value: b}, name: C]",
            ["env[A]"],
        ),
        # Another client has changed the order.
        ("env: [name: A, name: B]", "env: [name: A, name: B, name: C]", "env: [name: B, name: A]", "", ["env"]),
        # These lists are one value: one has no merge key, and in the other it is not unique.
        ("args: [a]", "args: [a, b]", "args: [c, a]", "", ["args"]),
        (
            "ports: [containerPort: 53]",
            "ports: [containerPort: 53, {containerPort: 53, protocol: UDP}]",
            "ports: [containerPort: 53, containerPort: 80]",
            "",
            ["ports"],
        ),
        ("{a: 1, b: null}", "{a: true, b: null}", "{a: 1, b: null}", "", []),
    ],
)
def test_merge(original: str, edited: str, latest: str, merged: str, conflicts: list[str]) -> None:
    """An empty `merged` stands for the edited object."""
    result, found = merge(yaml.safe_load(original), yaml.safe_load(edited), yaml.safe_load(latest), CONTAINER)
    assert yaml.safe_dump(result) == yaml.safe_dump(yaml.safe_load(merged or edited))
    assert [conflict.field for conflict in found] == conflicts
