"""Updates of objects with invalid values that an earlier release has stored."""

import copy

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.registry import PODS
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


def test_an_update_cannot_add_an_invalid_value() -> None:
    old = build_stored_pod()
    new = copy.deepcopy(old)
    new["spec"]["containers"][0]["image"] = ""
    assert [cause.field for cause in validate_update(PODS, new, old)] == ["spec.containers[0].image"]
