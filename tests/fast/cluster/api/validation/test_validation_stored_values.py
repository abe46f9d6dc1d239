"""Updates of objects with invalid values that an earlier release has stored."""

import copy

import pytest

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import FLOW_SCHEMAS, PODS, PRIORITY_LEVEL_CONFIGURATIONS, RESOURCE_QUOTAS
from k8sfromscratch.api.resource import Resource
from k8sfromscratch.api.validation import validate_create, validate_update


def build_stored_pod() -> Object:
    pod = {
        "metadata": {"name": "a", "namespace": "default", "finalizers": ["example.com/a"]},
        "spec": {"os": {"name": "plan9"}, "containers": [{"name": "c", "image": "i"}]},
    }
    set_defaults(PODS, pod)
    assert [cause.field for cause in validate_create(PODS, pod)] == ["spec.os"]
    return pod


def test_a_client_can_remove_the_finalizer_of_an_invalid_pod() -> None:
    old = build_stored_pod()
    new = copy.deepcopy(old)
    del new["metadata"]["finalizers"]
    assert validate_update(PODS, new, old) == []


def test_a_status_can_keep_an_invalid_address_but_not_get_one() -> None:
    old = {**build_stored_pod(), "status": {"podIPs": [{"ip": "text"}]}}
    assert validate_update(PODS, {**old, "status": {**old["status"], "phase": "Failed"}}, old, "status") == []
    new = {**old, "status": {"podIPs": [{"ip": "other"}]}}
    assert [cause.field for cause in validate_update(PODS, new, old, "status")] == ["status.podIPs[0]"]


@pytest.mark.parametrize(
    ("resource", "spec"),
    [
        (FLOW_SCHEMAS, {"matchingPrecedence": 1}),
        (PRIORITY_LEVEL_CONFIGURATIONS, {"type": "Limited"}),
        (RESOURCE_QUOTAS, {"scopes": ["Terminating", "NotTerminating"]}),
    ],
)
def test_a_client_can_remove_the_finalizer_of_other_invalid_objects(resource: Resource, spec: Object) -> None:
    metadata = {"name": "a", **({"namespace": "default"} if resource.namespaced else {})}
    old = {"metadata": {**metadata, "finalizers": ["example.com/a"]}, "spec": spec}
    assert validate_create(resource, old)
    assert validate_update(resource, {**old, "metadata": metadata}, old) == []


def test_an_update_cannot_add_an_invalid_value() -> None:
    old = build_stored_pod()
    new = copy.deepcopy(old)
    new["spec"]["containers"][0]["image"] = ""
    assert [cause.field for cause in validate_update(PODS, new, old)] == ["spec.containers[0].image"]
