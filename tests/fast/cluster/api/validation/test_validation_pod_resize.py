"""Tests what `kubectl patch --subresource=resize` can change, and the messages of rejections."""

import copy
from typing import Any

import pytest

from k8sfromscratch.api.defaults import set_defaults
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.api.schema.decode import check
from k8sfromscratch.api.validation import validate_create, validate_update

SMALL = {"requests": {"cpu": "100m", "memory": "64Mi"}, "limits": {"cpu": "200m"}}


def make_pod(resources: Any = SMALL, **spec: Any) -> dict[str, Any]:
    init = [
        {"name": "i", "image": "x", "resources": {"requests": {"cpu": "100m"}}},
        {"name": "s", "image": "x", "restartPolicy": "Always", "resources": {"requests": {"cpu": "100m"}}},
    ]
    body = {"containers": [{"name": "c", "image": "x", "resources": resources}], "initContainers": init, **spec}
    obj, _ = check(PODS, {"metadata": {"name": "p", "namespace": "default"}, "spec": copy.deepcopy(body)})
    set_defaults(PODS, obj)
    return obj


def resize(new: dict[str, Any], old: dict[str, Any]) -> list[tuple[str, str]]:
    return [(cause.field, cause.message) for cause in validate_update(PODS, new, old, "resize")]


def test_requests_and_limits_of_cpu_and_memory_can_change() -> None:
    larger = {"requests": {"cpu": "200m", "memory": "32Mi"}, "limits": {"cpu": "1", "memory": "1Gi"}}
    assert resize(make_pod(larger), make_pod()) == []
    old = make_pod()
    new = copy.deepcopy(old)
    for container in new["spec"]["initContainers"]:
        container["resources"]["requests"]["cpu"] = "300m"
    assert resize(new, old) == []


@pytest.mark.parametrize(
    ("resources", "field", "message"),
    [
        ({**SMALL, "limits": {}}, "spec.containers[0].resources.limits", "resource limits cannot be removed"),
        (
            {**SMALL, "requests": {"cpu": "100m"}},
            "spec.containers[0].resources.requests",
            "resource requests cannot be removed",
        ),
        (
            {**SMALL, "requests": {**SMALL["requests"], "ephemeral-storage": "1Gi"}},
            "spec",
            "only cpu and memory resources are mutable",
        ),
    ],
)
def test_other_changes_of_resources_are_rejected(resources: Any, field: str, message: str) -> None:
    assert resize(make_pod(resources), make_pod()) == [(field, f"Forbidden: {message}")]


def test_the_quality_of_service_cannot_change() -> None:
    old = make_pod(
        {"requests": {"cpu": "1", "memory": "1Gi"}, "limits": {"cpu": "2", "memory": "1Gi"}}, initContainers=[]
    )
    old["status"] = {"qosClass": "Burstable"}
    new = copy.deepcopy(old)
    new["spec"]["containers"][0]["resources"]["requests"]["cpu"] = "2"
    assert resize(new, old) == [
        ("spec", 'Invalid value: "Burstable": Pod QOS Class may not change as a result of resizing')
    ]


def test_containers_cannot_be_renamed_or_added() -> None:
    old = make_pod()
    renamed, added = copy.deepcopy(old), copy.deepcopy(old)
    renamed["spec"]["containers"][0]["name"] = "d"
    assert ("spec.containers[0].name", "Forbidden: containers may not be renamed or reordered on resize") in resize(
        renamed, old
    )
    added["spec"]["containers"].append({**old["spec"]["containers"][0], "name": "d"})
    assert resize(added, old) == [("spec.containers", "Forbidden: containers may not be added or removed on resize")]


def test_init_containers_are_resized_only_without_a_restart() -> None:
    old = make_pod()
    old["spec"]["initContainers"][0]["resizePolicy"] = [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}]
    new = copy.deepcopy(old)
    new["spec"]["initContainers"][0]["resources"]["requests"]["cpu"] = "1"
    message = "non-sidecar init containers with a resize policy of RestartContainer cannot be resized"
    assert resize(new, old) == [("spec.initContainers[0]", f"Forbidden: {message}")]


def test_static_pods_windows_pods_and_old_kubelets_do_not_support_resizes() -> None:
    old = make_pod()
    static = {**old, "metadata": {**old["metadata"], "annotations": {"kubernetes.io/config.mirror": "x"}}}
    assert resize(static, static) == [("[]", "Forbidden: static pods cannot be resized")]
    windows = make_pod(os={"name": "windows"})
    assert resize(windows, windows) == [("[]", "Forbidden: windows pods cannot be resized")]
    for reported, expected in (({}, ["Forbidden: Pod running on node without support for resize"]), (SMALL, [])):
        running = {"name": "c", "state": {"running": {}}, **({"resources": reported} if reported else {})}
        assert [m for _, m in resize(old, {**old, "status": {"containerStatuses": [running]}})] == expected


def test_resources_of_the_pod_can_change_but_cannot_be_removed() -> None:
    old = make_pod(resources={"requests": {"cpu": "1", "memory": "1Gi"}})
    new = make_pod(resources={"requests": {"cpu": "2", "memory": "1Gi"}})
    old["spec"]["resources"] = {"requests": {"cpu": "1"}}
    new["spec"]["resources"] = {"requests": {"cpu": "2"}}
    old["spec"]["containers"], new["spec"]["containers"] = (
        make_pod()["spec"]["containers"],
        make_pod()["spec"]["containers"],
    )
    assert resize(new, old) == []
    del new["spec"]["resources"]
    assert resize(new, old) == [("spec.resources", "Forbidden: pod-level resources cannot be removed")]


def test_resize_policies_are_validated() -> None:
    def list_messages(*policies: dict[str, str], **spec: Any) -> list[str]:
        pod = make_pod(**spec)
        pod["spec"]["containers"][0]["resizePolicy"] = list(policies)
        return [cause.message for cause in validate_create(PODS, pod)]

    restart = {"resourceName": "cpu", "restartPolicy": "RestartContainer"}
    assert list_messages(restart, {"resourceName": "memory", "restartPolicy": "NotRequired"}) == []
    assert list_messages(restart, restart) == ['Duplicate value: "cpu"']
    assert list_messages({"resourceName": "gpu", "restartPolicy": "Later"}) == [
        'Unsupported value: "gpu": supported values: "cpu", "memory"',
        'Unsupported value: "Later": supported values: "NotRequired", "RestartContainer"',
    ]
    assert list_messages(restart, restartPolicy="Never") == [
        "Invalid value: \"RestartContainer\": must be 'NotRequired' when `restartPolicy` is 'Never'"
    ]
