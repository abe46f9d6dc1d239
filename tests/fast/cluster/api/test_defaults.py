"""Compares default values with those of upstream, which defaults.yaml contains."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from k8sfromscratch.api.defaults import DEFAULTS, set_defaults
from k8sfromscratch.api.schema.decode import check, find_schema

CASES: list[dict[str, Any]] = list(yaml.safe_load_all((Path(__file__).parent / "defaults.yaml").read_text()))


def complete(given: dict[str, Any]) -> dict[str, Any]:
    kind = (given["apiVersion"], given["kind"])
    obj, warnings = check(kind, given)
    assert warnings == []
    set_defaults(kind, obj)
    return obj


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_defaults_are_equal_to_upstreams(case: dict[str, Any]) -> None:
    obj = complete(case["given"])
    assert {key: value for key, value in obj.items() if key not in ("apiVersion", "kind")} == case["expected"]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case["name"])
def test_setting_defaults_again_changes_nothing(case: dict[str, Any]) -> None:
    once = complete(case["given"])
    assert complete(once) == once


@pytest.mark.parametrize("kind", sorted(DEFAULTS), ids=lambda kind: kind[1])
def test_defaults_are_valid(kind: tuple[str, str]) -> None:
    obj: dict[str, Any] = {"metadata": {"name": "x"}}
    set_defaults(kind, obj)
    checked = find_schema(kind).check(obj)
    assert (checked.value, checked.unknown, checked.problems) == (obj, (), ())


@pytest.mark.parametrize(
    ("image", "policy"),
    [
        ("nginx", "Always"),
        ("nginx:latest", "Always"),
        ("nginx:1", "IfNotPresent"),
        ("host:5000/nginx", "Always"),
        ("host:5000/nginx:1", "IfNotPresent"),
        ("nginx@sha256:00", "IfNotPresent"),
        ("nginx:latest@sha256:00", "Always"),
        ("host.example/Nginx", "IfNotPresent"),
        ("ko://example.com/cmd/app", "IfNotPresent"),
    ],
)
def test_the_tag_of_an_image_determines_its_pull_policy(image: str, policy: str) -> None:
    obj = complete({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "a", "image": image}]}})
    assert obj["spec"]["containers"][0]["imagePullPolicy"] == policy
