"""Explanations of pods that depend on settings which the cluster of tests/fast/tools/inspection does not have."""

from datetime import UTC, datetime
from typing import Any

import pytest

from k8sfromscratch.api.pods.problems import describe_problem
from k8sfromscratch.api.registry import EVENTS, NODES, PODS
from k8sfromscratch.tools.explain.pods import explain_pod
from k8sfromscratch.tools.explain.types import Snapshot

NODE = {
    "metadata": {"name": "node-1", "labels": {}},
    "spec": {},
    "status": {"allocatable": {"cpu": "4", "memory": "8Gi", "pods": "110"}, "conditions": []},
}


def test_a_rejection_that_only_the_profile_of_the_pod_makes_is_the_cause() -> None:
    message = "0/1 nodes are available: 1 node(s) didn't match scheduler-enforced node affinity."
    pod: dict[str, Any] = {
        "metadata": {"name": "web", "namespace": "default", "uid": "1"},
        "spec": {"schedulerName": "batch", "containers": [{"name": "a", "image": "b"}]},
        "status": {"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]},
    }
    answer = explain_pod(pod, Snapshot(datetime(2026, 1, 1, tzinfo=UTC), {NODES: [NODE], PODS: [pod]}))
    assert answer.cause == f"Pod web cannot be scheduled: {message}"
    assert answer.remedy == "Check the configuration of batch: with the default one, the node node-1 can run the pod."


def test_a_failed_probe_is_the_cause_also_if_the_container_does_not_start_again() -> None:
    metadata = {"name": "web", "namespace": "default", "uid": "1"}
    container = {"name": "app", "image": "b", "livenessProbe": {"tcpSocket": {"port": 80}}}
    pod: dict[str, Any] = {
        "metadata": metadata,
        "spec": {"nodeName": "node-1", "containers": [container]},
        "status": {
            "phase": "Failed",
            "containerStatuses": [{"name": "app", "state": {"terminated": {"exitCode": 143}}}],
        },
    }
    events = [
        {"metadata": {**metadata, "name": reason}, "involvedObject": metadata, "reason": reason, "message": message}
        for reason, message in (("Unhealthy", "Liveness probe failed: refused"), ("Killing", "Stopping container app"))
    ]
    node = {**NODE, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    answer = explain_pod(pod, Snapshot(datetime(2026, 1, 1, tzinfo=UTC), {NODES: [node], PODS: [pod], EVENTS: events}))
    assert answer.cause == "The liveness probe of the container app fails, so the kubelet has stopped it."


@pytest.mark.parametrize("reason", ["FailedMount", "FailedCreatePodSandBox", "FailedPrepareDynamicResources"])
def test_a_pod_that_does_not_start_shows_the_warning_that_the_check_names(reason: str) -> None:
    metadata = {"name": "web", "namespace": "default", "uid": "1"}
    pod: dict[str, Any] = {"metadata": metadata, "spec": {"nodeName": "node-1", "containers": [{"name": "app"}]}}
    event = {"metadata": metadata, "involvedObject": metadata, "type": "Warning", "reason": reason, "message": "no 7"}
    node = {**NODE, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    answer = explain_pod(pod, Snapshot(datetime(2026, 1, 1, tzinfo=UTC), {NODES: [node], PODS: [pod], EVENTS: [event]}))
    assert describe_problem(pod, [event]) == f"{reason}: no 7"
    assert answer.details[0].lower().endswith("no 7.")


def test_a_pod_that_cannot_mount_its_volume_after_a_reboot_shows_that_and_not_its_exit_code() -> None:
    metadata = {"name": "web", "namespace": "default", "uid": "1"}
    ended = {"name": "app", "state": {"terminated": {"exitCode": 255, "reason": "Unknown"}}}
    pod: dict[str, Any] = {"metadata": metadata, "spec": {"nodeName": "node-1", "containers": [{"name": "app"}]}}
    pod["status"] = {"phase": "Running", "containerStatuses": [ended]}
    event = {
        "metadata": metadata,
        "involvedObject": metadata,
        "type": "Warning",
        "reason": "FailedMount",
        "message": "no",
    }
    node = {**NODE, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    answer = explain_pod(pod, Snapshot(datetime(2026, 1, 1, tzinfo=UTC), {NODES: [node], PODS: [pod], EVENTS: [event]}))
    assert describe_problem(pod, [event]) == "FailedMount: no"
    assert answer.cause == "Pod web cannot start: a volume of the pod is not available."
