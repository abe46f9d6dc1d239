"""Helpers that several tests share. Subject: api, validation kinds."""

import copy
from typing import Any

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.schema.decode import check
from k8sfromscratch.api.validation import validate_create, validate_update

TEMPLATE = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "a", "image": "b"}]}}
SELECTOR = {"matchLabels": {"app": "web"}}
NEVER = {**TEMPLATE, "spec": {**TEMPLATE["spec"], "restartPolicy": "Never"}}


def build_object(resource: Resource, obj: dict[str, Any]) -> dict[str, Any]:
    metadata = {"name": "x", **({"namespace": "default"} if resource.namespaced else {}), **obj.get("metadata", {})}
    checked, warnings = check(resource, {**copy.deepcopy(obj), "metadata": metadata})
    assert warnings == []
    set_defaults(resource, checked)
    return checked


def find_faults(resource: Resource, obj: dict[str, Any]) -> list[tuple[str, str]]:
    return [(cause.field, cause.message) for cause in validate_create(resource, build_object(resource, obj))]


def find_update_faults(resource: Resource, new: dict[str, Any], old: dict[str, Any]) -> list[tuple[str, str]]:
    return [
        (cause.field, cause.message)
        for cause in validate_update(resource, build_object(resource, new), build_object(resource, old))
    ]
