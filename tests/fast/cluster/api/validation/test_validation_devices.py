"""Validation of claims, device classes and resource slices, with upstream's messages."""

import copy

import pytest
import yaml

from k8sfromscratch.api import registry as r
from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.errors import Invalid
from k8sfromscratch.api.validation import validate_create, validate_update
from k8sfromscratch.components.apiserver.admission.decisions.plugins.device_selectors import DeviceSelectors
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import UserInfo
from tests.support.fakes.views import MemoryView

HINT = "must be the name of a request in the claim or the name of a request and a subrequest separated by '/'"
ONE_NODE_FIELD = "exactly one of `nodeName`, `nodeSelector`, `allNodes`, `perDeviceNodeSelection` is required"
POOL = "driver: d.example.com, pool: {name: p, resourceSliceCount: 1}"


def build(resource, spec):
    obj = {"metadata": {"name": "x"}, "spec": yaml.safe_load(spec)}
    if resource.namespaced:
        obj["metadata"]["namespace"] = "default"
    set_defaults(resource, obj)
    return obj


def list_faults(causes):
    return [f"{cause.field}: {cause.message}" for cause in causes]


@pytest.mark.parametrize(
    ("spec", "faults"),
    [
        ("{devices: {requests: [{name: a, exactly: {deviceClassName: c}}]}}", []),
        (
            "{devices: {requests: [{name: a, firstAvailable: [{name: b, deviceClassName: c}]}],"
            " config: [{requests: [a/b], opaque: {driver: d, parameters: {}}}]}}",
            [],
        ),
        (
            "{devices: {requests: [{name: a}, {name: a, exactly: {allocationMode: All, count: 1}}]}}",
            [
                'spec.devices.requests[1]: Duplicate value: "a"',
                "spec.devices.requests[0]: Required value: exactly one of `exactly` or `firstAvailable` is required",
                "spec.devices.requests[1].exactly.deviceClassName: Required value",
                "spec.devices.requests[1].exactly.count: Invalid value: 1: must not be specified when allocationMode is"
                " 'All'",
            ],
        ),
        (
            "{devices: {requests: [{name: a, exactly: {deviceClassName: c, count: -1, selectors: [{}]}}], constraints:"
            " [{requests: [b], matchAttribute: d/e}], config: [{}]}}",
            [
                "spec.devices.requests[0].exactly.selectors[0].cel: Required value",
                "spec.devices.requests[0].exactly.count: Invalid value: -1: must be greater than zero",
                f'spec.devices.constraints[0].requests[0]: Invalid value: "b": {HINT}',
                "spec.devices.config[0].opaque: Required value",
            ],
        ),
    ],
)
def test_claims(spec, faults):
    assert list_faults(validate_create(r.RESOURCE_CLAIMS, build(r.RESOURCE_CLAIMS, spec))) == faults
    template = build(r.RESOURCE_CLAIM_TEMPLATES, f"{{spec: {spec}}}")
    assert list_faults(validate_create(r.RESOURCE_CLAIM_TEMPLATES, template)) == [f"spec.{fault}" for fault in faults]


def test_the_spec_of_a_claim_does_not_change():
    old = build(r.RESOURCE_CLAIMS, "{devices: {requests: [{name: a, exactly: {deviceClassName: c}}]}}")
    new = build(r.RESOURCE_CLAIMS, "{devices: {requests: [{name: b, exactly: {deviceClassName: c}}]}}")
    for obj in (old, new):
        obj["metadata"] |= {"uid": "u", "resourceVersion": "1"}
    assert validate_update(r.RESOURCE_CLAIMS, old, old) == []
    (fault,) = list_faults(validate_update(r.RESOURCE_CLAIMS, new, old))
    assert fault.startswith("spec: Invalid value") and fault.endswith("field is immutable")


@pytest.mark.parametrize(
    ("status", "old_status", "field"),
    [
        ("{allocation: {devices: {results: [{request: a, device: d}]}}, reservedFor: [{uid: u}]}", "{}", None),
        ("{reservedFor: [{uid: u}]}", "{}", "status.reservedFor"),
        ("{allocation: {devices: {results: [{request: b}]}}}", "{}", "status.allocation.devices.results[0].request"),
        ("{allocation: {devices: {}}}", "{allocation: {devices: {results: []}}}", "status.allocation"),
        ("{}", "{allocation: {devices: {}}}", None),
        ("{allocation: {devices: {}}, reservedFor: [{uid: u}, {uid: u}]}", "{}", "status.reservedFor[1].uid"),
    ],
)
def test_the_status_of_a_claim(status, old_status, field):
    old = build(r.RESOURCE_CLAIMS, "{devices: {requests: [{name: a, exactly: {deviceClassName: c}}]}}")
    old["metadata"] |= {"uid": "u", "resourceVersion": "1"}
    new = {**copy.deepcopy(old), "status": yaml.safe_load(status)}
    causes = validate_update(r.RESOURCE_CLAIMS, new, {**old, "status": yaml.safe_load(old_status)}, "status")
    assert [cause.field for cause in causes] == ([field] if field else [])


@pytest.mark.parametrize(
    ("spec", "faults"),
    [
        (f"{{{POOL}, nodeName: n, devices: [{{name: a, attributes: {{b: {{version: 1.2.3}}}}}}]}}", []),
        (f"{{{POOL}, perDeviceNodeSelection: true, devices: [{{name: a, allNodes: true}}]}}", []),
        (f"{{{POOL}}}", [f"spec: Required value: {ONE_NODE_FIELD}"]),
        (
            f"{{{POOL}, nodeName: n, allNodes: true}}",
            [f'spec: Invalid value: "{{`nodeName`, `allNodes`}}": {ONE_NODE_FIELD}, but multiple fields are set'],
        ),
        (
            "{driver: d, pool: {name: p}, allNodes: true, devices: [{name: a, attributes: {b: {version: v1}, c: {}}}, {name: a}]}",
            [
                "spec.pool.resourceSliceCount: Invalid value: 0: must be greater than zero",
                'spec.devices[1]: Duplicate value: "a"',
                'spec.devices[0].attributes[b].version: Invalid value: "v1": must be a string compatible with semver.org'
                " spec 2.0.0",
                'spec.devices[0].attributes[c]: Invalid value: "": exactly one value must be specified',
            ],
        ),
    ],
)
def test_slices(spec, faults):
    assert list_faults(validate_create(r.RESOURCE_SLICES, build(r.RESOURCE_SLICES, spec))) == faults


def admit(resource, spec, namespace):
    obj = build(resource, spec)
    request = AdmissionRequest("CREATE", resource, "", namespace, "x", UserInfo("ann"), obj, None)
    labels = {"resource.kubernetes.io/admin-access": "true"}
    admins = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "admins", "labels": labels}}
    DeviceSelectors().validate(request, MemoryView(admins))


def test_only_some_namespaces_have_admin_access():
    spec = "{devices: {requests: [{name: a, exactly: {deviceClassName: c, adminAccess: true}}]}}"
    for resource, text in ((r.RESOURCE_CLAIMS, spec), (r.RESOURCE_CLAIM_TEMPLATES, f"{{spec: {spec}}}")):
        admit(resource, text, "admins")
        with pytest.raises(Invalid, match="adminAccess: Forbidden: admin access to devices requires the"):
            admit(resource, text, "default")


def test_selectors_must_compile():
    admit(r.DEVICE_CLASSES, '{selectors: [{cel: {expression: device.driver == "a"}}]}', "")
    with pytest.raises(Invalid, match=r"spec\.selectors\[0\]\.cel\.expression.*undefined field 'name'"):
        admit(r.DEVICE_CLASSES, "{selectors: [{cel: {expression: device.name}}]}", "")
    with pytest.raises(Invalid, match="must evaluate to bool"):
        admit(r.DEVICE_CLASSES, "{selectors: [{cel: {expression: device.driver}}]}", "")


@pytest.mark.parametrize(("name", "is_valid"), [("example.com/gpu", True), ("cpu", False), ("example.com/a b", False)])
def test_names_of_extended_resources(name, is_valid):
    fault = f'spec.extendedResourceName: Invalid value: "{name}": must be a valid extended resource name'
    device_class = build(r.DEVICE_CLASSES, f"{{extendedResourceName: {name}}}")
    assert list_faults(validate_create(r.DEVICE_CLASSES, device_class)) == ([] if is_valid else [fault])


@pytest.mark.parametrize(
    ("fields", "invalid"),
    [
        ("sharedCounters: [{name: a, counters: {memory: {value: '1'}}}]", []),
        ("sharedCounters: [{name: a}]", ["spec.sharedCounters[0].counters"]),
        (
            "devices: [{name: a, consumesCounters: [{}]}]",
            ["spec.devices[0].consumesCounters[0].counterSet", "spec.devices[0].consumesCounters[0].counters"],
        ),
        (
            "devices: [{name: a, capacity: {m: {value: '8', requestPolicy: {validRange: {min: '1', step: '0'}}}}}]",
            ["spec.devices[0].capacity[m].requestPolicy.validRange.step"],
        ),
    ],
)
def test_slices_have_the_counters_and_steps_that_the_scheduler_needs(fields, invalid):
    found = validate_create(r.RESOURCE_SLICES, build(r.RESOURCE_SLICES, f"{{{POOL}, nodeName: a, {fields}}}"))
    assert [cause.field for cause in found] == invalid
