"""PodResizeValidator, and the quota that a pod uses while it is resized."""

from typing import Any

import pytest

from k8sfromscratch.api.errors import Forbidden
from k8sfromscratch.api.pods.resources import build_reserved_spec
from k8sfromscratch.api.registry import PODS
from k8sfromscratch.components.apiserver.admission.decisions.plugins.pod_resize import PodResizeValidator
from k8sfromscratch.core.admission.types import AdmissionRequest
from k8sfromscratch.core.identity.access import UserInfo
from k8sfromscratch.core.scheduling.pod import read_pod
from tests.support.fakes.views import MemoryView


def make_node(system: str = "linux") -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": "n", "labels": {"kubernetes.io/os": system}},
        "status": {"allocatable": {"cpu": "2", "memory": "1Gi"}},
    }


def make_pod(cpu: str, generation: int = 1, node: str = "n", **status: Any) -> dict[str, Any]:
    container = {"name": "c", "resources": {"requests": {"cpu": cpu, "memory": "1Gi"}}}
    return {
        "metadata": {"name": "p", "namespace": "d", "generation": generation},
        "spec": {"nodeName": node, "containers": [container]},
        "status": status,
    }


def admit(new: dict[str, Any], *nodes: dict[str, Any], subresource: str = "resize") -> None:
    request = AdmissionRequest("UPDATE", PODS, subresource, "d", "p", UserInfo("ann"), new, make_pod("1"))
    PodResizeValidator().validate(request, MemoryView(*nodes))


@pytest.mark.parametrize(
    ("pod", "nodes", "reason", "message"),
    [
        (
            make_pod("3", 2),
            [make_node()],
            "NodeCapacity",
            "node didn't have enough allocatable resources: cpu, requested: 3000, allocatable: 2000",
        ),
        (
            make_pod("2", 2),
            [make_node("windows")],
            "UnsupportedPlatform",
            'pod resize is only supported on linux nodes, node "n" is "windows"',
        ),
        (make_pod("2", 2), [], None, 'node "n" not found'),
    ],
)
def test_resizes_that_no_node_can_carry_out_are_rejected(pod: Any, nodes: Any, reason: Any, message: str) -> None:
    with pytest.raises(Forbidden) as raised:
        admit(pod, *nodes)
    assert raised.value.message == f'pods "p" is forbidden: {message}'
    assert raised.value.details.get("causes") == ([{"reason": reason}] if reason else None)


def test_other_resizes_and_updates_pass() -> None:
    admit(make_pod("2", 2), make_node())
    admit(make_pod("3", 2, node=""), make_node())
    admit(make_pod("3", 1), make_node())
    admit(make_pod("3", 2), make_node(), subresource="status")


def status_of(applied: str, allocated: str, **more: Any) -> dict[str, Any]:
    memory = {"memory": "1Gi"}
    container = {
        "name": "c",
        "resources": {"requests": {"cpu": applied, **memory}},
        "allocatedResources": {"cpu": allocated, **memory},
    }
    return {"containerStatuses": [container], **more}


def test_the_largest_request_is_reserved_during_a_resize() -> None:
    infeasible = {"conditions": [{"type": "PodResizePending", "status": "True", "reason": "Infeasible"}]}
    unchanged = make_pod("1", **status_of("1", "1"))
    assert build_reserved_spec(unchanged) is unchanged["spec"]
    for pod, cpu_m in (
        (make_pod("2", **status_of("1", "1")), 2000),
        (make_pod("1", **status_of("2", "1")), 2000),
        (make_pod("9", **status_of("1", "1", **infeasible)), 1000),
        (make_pod("2"), 2000),
    ):
        assert read_pod(pod).requests["cpu"] == cpu_m
