"""Tests the validation of HorizontalPodAutoscalers."""

import copy
from typing import Any

import pytest

from k8sfromscratch.api.registry import HORIZONTAL_POD_AUTOSCALERS
from k8sfromscratch.api.validation import validate_create, validate_update

UTILIZATION = {"type": "Utilization", "averageUtilization": 50}
VALUE = {"type": "Value", "value": "10"}
POLICY = {"type": "Pods", "value": 1, "periodSeconds": 60}
INGRESS = {"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "name": "web"}


def build(**spec: Any) -> dict[str, Any]:
    target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
    return {
        "metadata": {"name": "web", "namespace": "default", "creationTimestamp": "2026-01-01T00:00:00Z"},
        "spec": {"scaleTargetRef": target, "minReplicas": 1, "maxReplicas": 3, **spec},
    }


def metric(kind: str, source: dict[str, Any]) -> dict[str, Any]:
    return {"metrics": [{"type": kind, kind[0].lower() + kind[1:]: source}]}


def scale_up(**rules: Any) -> dict[str, Any]:
    return {"behavior": {"scaleUp": {"policies": [POLICY], **rules}}}


@pytest.mark.parametrize(
    "spec",
    [
        metric("Resource", {"name": "cpu", "target": UTILIZATION}),
        metric("ContainerResource", {"name": "cpu", "container": "c", "target": UTILIZATION}),
        metric("Pods", {"metric": {"name": "m"}, "target": {"type": "AverageValue", "averageValue": "1k"}}),
        metric("Object", {"metric": {"name": "m"}, "describedObject": INGRESS, "target": VALUE}),
        {"minReplicas": 0, **metric("External", {"metric": {"name": "m"}, "target": VALUE})},
        scale_up(selectPolicy="Disabled", stabilizationWindowSeconds=3600, tolerance="0"),
        {"scaleTargetRef": {"apiVersion": "v1", "kind": "ReplicationController", "name": "web"}},
    ],
)
def test_valid_autoscalers_are_accepted(spec: dict[str, Any]) -> None:
    assert validate_create(HORIZONTAL_POD_AUTOSCALERS, build(**spec)) == []


@pytest.mark.parametrize(
    ("spec", "field", "message"),
    [
        ({"minReplicas": 5}, "maxReplicas", "Invalid value: 3: must be greater than or equal to `minReplicas`"),
        (
            {"minReplicas": 0, **metric("Resource", {"name": "cpu", "target": UTILIZATION})},
            "metrics",
            "Forbidden: must specify at least one Object or External metric to support scaling to zero replicas",
        ),
        (
            {"scaleTargetRef": {"apiVersion": "v1", "kind": "Deployment", "name": "web"}},
            "scaleTargetRef.apiVersion",
            'Invalid value: "v1": apiVersion must specify API group',
        ),
        (
            {"scaleTargetRef": {"apiVersion": "a/b/c", "kind": "Deployment", "name": "web"}},
            "scaleTargetRef.apiVersion",
            'Invalid value: "a/b/c": unexpected GroupVersion string: a/b/c',
        ),
        (
            {"metrics": [{"type": "Magic"}]},
            "metrics[0].type",
            'Unsupported value: "Magic": supported values: "ContainerResource", "External", "Object", "Pods",'
            ' "Resource"',
        ),
        (
            {"metrics": [{"type": "Pods"}]},
            "metrics[0].pods",
            "Required value: must populate information for the given metric source",
        ),
        (
            {"metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": UTILIZATION}, "pods": {}}]},
            "metrics[0].pods",
            "Forbidden: must populate the given metric source only",
        ),
        (
            metric("Resource", {"name": "cpu", "target": {"type": "Utilization"}}),
            "metrics[0].resource.target.averageUtilization",
            "Required value: must set either a target raw value or a target utilization",
        ),
        (
            metric("Resource", {"name": "cpu", "target": {**UTILIZATION, "averageUtilization": 0}}),
            "metrics[0].resource.target.averageUtilization",
            "Invalid value: 0: must be greater than 0",
        ),
        (
            metric("External", {"metric": {"name": "m"}, "target": {"type": "Value", "value": "0"}}),
            "metrics[0].external.target.value",
            'Invalid value: "0": must be positive',
        ),
        (
            scale_up(policies=[]),
            "behavior.scaleUp.policies",
            "Required value: must specify at least one Policy",
        ),
        (
            scale_up(policies=[{**POLICY, "periodSeconds": 1801}]),
            "behavior.scaleUp.policies[0].periodSeconds",
            "Invalid value: 1801: must be less than or equal to 1800",
        ),
        (
            scale_up(selectPolicy="Some"),
            "behavior.scaleUp.selectPolicy",
            'Unsupported value: "Some": supported values: "Disabled", "Max", "Min"',
        ),
        (
            scale_up(tolerance="-1"),
            "behavior.scaleUp.tolerance",
            'Invalid value: "-1": must be greater than or equal to 0',
        ),
    ],
)
def test_invalid_autoscalers_are_rejected(spec: dict[str, Any], field: str, message: str) -> None:
    causes = validate_create(HORIZONTAL_POD_AUTOSCALERS, build(**spec))
    assert [(cause.field, cause.message) for cause in causes] == [(f"spec.{field}", message)]


def test_a_target_that_an_older_release_accepted_remains_valid() -> None:
    old = build(scaleTargetRef={"kind": "Deployment", "name": "web"})
    new = copy.deepcopy(old)
    new["spec"]["maxReplicas"] = 5
    assert validate_update(HORIZONTAL_POD_AUTOSCALERS, new, old) == []
    new["spec"]["scaleTargetRef"]["kind"] = "StatefulSet"
    assert len(validate_update(HORIZONTAL_POD_AUTOSCALERS, new, old)) == 1
