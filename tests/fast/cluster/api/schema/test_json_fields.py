"""Decoded objects have the fields that Go's JSON encoder writes."""

import pytest

from k8sfromscratch.api import registry
from k8sfromscratch.api.schema import beta_versions
from k8sfromscratch.api.schema import data as schema_data
from k8sfromscratch.api.schema import decode as schema
from k8sfromscratch.api.schema.json_fields import find_kept_fields

_NOT_IN_OBJECTS = ("io.k8s.apimachinery.pkg.version.",)


def complete(resource, obj):
    return schema.check(resource, obj, field_validation="Strict", complete=True)[0]


def test_every_struct_has_a_line() -> None:
    structures = {**schema_data.load_structures(), **beta_versions.load_structures()}
    structs = [name for name, of in structures.items() if "properties" in of]
    assert len(structs) > 400
    for name in structs:
        if not name.startswith(_NOT_IN_OBJECTS):
            find_kept_fields(name)


def test_empty_fields_are_omitted_and_required_ones_are_added() -> None:
    pod = {
        "metadata": {"name": "a", "labels": {}, "annotations": {"a": ""}, "deletionGracePeriodSeconds": 0},
        "spec": {
            "tolerations": [],
            "nodeSelector": {},
            "hostNetwork": False,
            "nodeName": "",
            "priority": 0,
            "containers": [{"name": "c", "args": [], "stdin": False, "env": [{"name": "A", "value": ""}]}],
            "securityContext": {"runAsUser": 0, "supplementalGroups": []},
            "volumes": [{"name": "v", "emptyDir": {}}],
        },
    }
    assert complete(registry.PODS, pod) == {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "a", "annotations": {"a": ""}, "deletionGracePeriodSeconds": 0},
        "spec": {
            "priority": 0,
            "containers": [{"name": "c", "env": [{"name": "A"}], "resources": {}}],
            "securityContext": {"runAsUser": 0},
            "volumes": [{"name": "v", "emptyDir": {}}],
        },
        "status": {},
    }


@pytest.mark.parametrize(
    ("resource", "obj"),
    [
        (registry.DEPLOYMENTS, {"spec": {"replicas": 0}}),
        (registry.CONFIG_MAPS, {"immutable": False}),
        (registry.NETWORK_POLICIES, {"spec": {"podSelector": {}}}),
        (registry.NETWORK_POLICIES, {"spec": {"ingress": [{"from": [{"podSelector": {}}]}]}}),
        (registry.ROLE_BINDINGS, {"roleRef": {"name": "r"}}),
        (registry.PERSISTENT_VOLUME_CLAIMS, {"spec": {"storageClassName": ""}}),
        (registry.POD_DISRUPTION_BUDGETS, {"spec": {"maxUnavailable": 0, "selector": {}}}),
    ],
)
def test_zero_values_with_a_meaning_remain(resource, obj):
    def contains(found, sent):
        if isinstance(sent, dict):
            return all(key in found and contains(found[key], value) for key, value in sent.items())
        if isinstance(sent, list):
            return all(contains(one, other) for one, other in zip(found, sent, strict=True))
        return found == sent

    found = complete(resource, obj)
    assert contains(found, obj)
    assert complete(resource, found) == found


def test_schemas_of_custom_resources_keep_their_limits() -> None:
    limits = {"maxLength": 0, "minimum": 0, "default": "", "additionalProperties": False, "items": {}}
    names = {"plural": "a", "kind": "A"}
    version = {
        "name": "v1",
        "served": False,
        "storage": True,
        "schema": {"openAPIV3Schema": {**limits, "required": []}},
    }
    definition = {"spec": {"group": "g", "scope": "Cluster", "names": names, "versions": [version]}}
    (kept,) = complete(registry.CUSTOM_RESOURCE_DEFINITIONS, definition)["spec"]["versions"]
    assert kept == {**version, "schema": {"openAPIV3Schema": limits}}
