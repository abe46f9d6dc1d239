"""The API's objects show why a new application would not run, and which tests are still possible."""

import json
from datetime import UTC, datetime
from types import SimpleNamespace
from typing import Any

import pytest

from k8sfromscratch.api.pods.problems import NO_SCHEDULER, describe_problem
from k8sfromscratch.api.volume_fields import DEFAULT_CLASS, LOCAL_PROVISIONER
from k8sfromscratch.core.on_demand import WAITING
from k8sfromscratch.machine_tool import application_objects, objects
from k8sfromscratch.provisioning.check.decisions.addons import judge_addons, judge_edits
from k8sfromscratch.provisioning.check.decisions.applications import (
    judge_applications,
    judge_placement,
    judge_workloads,
)
from k8sfromscratch.provisioning.check.decisions.pod_test_plan import WAITS, list_skipped_addons
from k8sfromscratch.provisioning.model.decisions.addon_pods import AddonPods
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects

CREATED = datetime(2026, 1, 1, tzinfo=UTC)
READY = {"conditions": [{"type": "Ready", "status": "True"}]}
PULL_ERROR = 'Failed to pull image "web": x509: certificate signed by unknown authority'
NOTHING_WRONG: dict[str, Any] = {"missing": [], "edited": [], "unavailable": {}, "replaceable": []}


def build_node(name: str, taint: str = "", *, is_declared: bool = False, **spec: Any) -> dict[str, Any]:
    declared = json.dumps({"taints": [f"{taint}:NoSchedule"] * is_declared})
    taints = [{"key": taint, "effect": "NoSchedule"}] * bool(taint)
    metadata = {"name": name, "annotations": {objects.DECLARED: declared}}
    return {"metadata": metadata, "spec": {"taints": taints, **spec}, "status": READY}


def build_pod(node: str = "a", **container: Any) -> dict[str, Any]:
    metadata = {"name": "coredns-1", "generateName": "coredns-", "namespace": "kube-system", "uid": "1"}
    return {
        "metadata": metadata | {"creationTimestamp": "2026-01-01T00:00:00Z"},
        "spec": {"nodeName": node},
        "status": {"containerStatuses": [{"name": "main", **container}]},
    }


def build_workload(name: str, **metadata: Any) -> dict[str, Any]:
    return {
        "kind": "Deployment",
        "metadata": {"name": name, "namespace": "kube-system", "generation": 1, **metadata},
        "spec": {"replicas": 1, "selector": {}, "template": {"spec": {}}},
        "status": {"observedGeneration": 1, "updatedReplicas": 1},
    }


def build_class(provisioner: str, is_default: str = "true") -> dict[str, Any]:
    return {"metadata": {"name": "first", "annotations": {DEFAULT_CLASS[0]: is_default}}, "provisioner": provisioner}


def warn(*reports: tuple[str, str]) -> list[dict[str, Any]]:
    return [{"involvedObject": {"uid": "1"}, "reason": reason, "message": message} for reason, message in reports]


def wait(reason: str) -> dict[str, Any]:
    return {"waiting": {"reason": reason}}


@pytest.mark.parametrize(
    ("pod", "warnings", "words"),
    [
        (build_pod(""), [], NO_SCHEDULER),
        (build_pod(state=wait("ContainerCreating")), warn(("FailedCreatePodSandBox", "x" * 900 + " no IP")), "no IP"),
        (build_pod(state=wait("ContainerCreating")), warn(("FailedScheduling", "full")), "no component reports"),
        (
            build_pod(state=wait("ImagePullBackOff")),
            warn(("Failed", PULL_ERROR), ("Failed", "Error: ErrImagePull"), ("Failed", "Error: ImagePullBackOff")),
            PULL_ERROR,
        ),
        (
            build_pod(
                state=wait("CrashLoopBackOff"), lastState={"terminated": {"exitCode": 137, "reason": "OOMKilled"}}
            ),
            warn(("BackOff", "Back-off restarting")),
            "137, OOMKilled",
        ),
    ],
)
def test_a_pod_is_explained_by_its_cause(pod: dict[str, Any], warnings: list[dict[str, Any]], words: str) -> None:
    assert words in describe_problem(pod, warnings)


@pytest.mark.parametrize(
    ("nodes", "expected"),
    [
        ([build_node("a", "gpu", is_declared=True)], []),
        ([build_node("a", "node.kubernetes.io/disk-pressure")], []),
        ([build_node("a", objects.MASTER_ROLE)], [False]),
        ([build_node("a", unschedulable=True), build_node("b")], [True]),
        ([build_node("a", unschedulable=True), build_node("b", "forgotten")], [False, False]),
    ],
)
def test_a_cordon_or_taint_is_a_failure_if_no_node_is_left(nodes: list[dict[str, Any]], expected: list[bool]) -> None:
    assert [finding.is_warning for finding in judge_placement(nodes, ())] == expected


def test_a_cluster_with_our_provisioner_needs_a_default_class() -> None:
    (finding,) = judge_applications(ApplicationObjects(storage_classes=[build_class(LOCAL_PROVISIONER, "false")]))
    assert "kubectl annotate --overwrite storageclass first" in finding.remedy


def test_a_pending_pod_of_a_user_is_a_warning_with_the_error_of_the_registry() -> None:
    pods = [build_pod(state=wait("ImagePullBackOff"))] * 2
    found = ApplicationObjects(pending_pods=pods, warnings=warn(("Failed", PULL_ERROR)))
    assert [*judge_workloads(found, CREATED.timestamp() + 1)] == []
    (finding,) = judge_workloads(found, CREATED.timestamp() + 100)
    assert finding.is_warning and PULL_ERROR in finding.cause


@pytest.mark.parametrize(
    ("state", "reasons", "count"),
    [
        ({"terminated": {"exitCode": 255, "reason": "Unknown"}}, ["FailedMount"], 1),
        ({"running": {}}, ["FailedMount"], 0),
        (wait("CrashLoopBackOff"), ["FailedMount", "BackOff"], 0),
    ],
)
def test_a_pod_that_cannot_start_again_is_a_warning(state: dict[str, Any], reasons: list[str], count: int) -> None:
    subject = {"uid": "1", "namespace": "kube-system", "name": "coredns-1"}
    events = [{"involvedObject": subject, "reason": reason, "message": "of another node"} for reason in reasons]
    pod = build_pod(state=state)
    pod["status"]["phase"] = "Running"
    lists = {"/events?": events, "coredns-1%2Cstatus.phase%3DRunning": [pod]}
    reader = SimpleNamespace(list_items=lambda path: next((lists[part] for part in lists if part in path), []))
    findings = judge_workloads(ApplicationObjects(**application_objects.read(reader, [])), CREATED.timestamp() + 100)
    assert ["FailedMount: of another node" in finding.cause for finding in findings] == [True] * count


@pytest.mark.parametrize("ready", [0, 1])
def test_a_quota_that_leaves_a_deployment_without_pods_is_a_failure(ready: int) -> None:
    failure = {"type": "ReplicaFailure", "status": "True", "message": "exceeded quota: small"}
    deployment = {"metadata": {"name": "web"}, "status": {"readyReplicas": ready, "conditions": [failure]}}
    (finding,) = judge_workloads(ApplicationObjects(refused_deployments=[deployment]), 0)
    assert "exceeded quota" in finding.cause and finding.is_warning == bool(ready)


def test_many_warnings_hide_no_failure() -> None:
    failure = {"type": "ReplicaFailure", "status": "True", "message": "exceeded quota: small"}
    statuses = [{"readyReplicas": ready, "conditions": [failure]} for ready in (*[1] * 20, 0)]
    deployments = [{"metadata": {"name": "web"}, "status": status} for status in statuses]
    findings = judge_workloads(ApplicationObjects(refused_deployments=deployments), 0)
    assert not all(finding.is_warning for finding in findings)


@pytest.mark.parametrize(("broken", "count"), [((), 1), (("b",), 1), (("a",), 0)])
def test_only_the_failure_of_its_own_node_hides_that_of_an_addon(broken: tuple[str, ...], count: int) -> None:
    addons = AddonPods([build_workload("coredns")], [build_pod(state=wait("ImagePullBackOff"))], [], [], ["a", "b"])
    found = NOTHING_WRONG | {"edited": ["deployment/coredns -n kube-system"]}
    findings = [*judge_addons(found, addons, warn(("Failed", PULL_ERROR)), broken)]
    assert [PULL_ERROR in finding.cause and "BackOff" not in finding.cause for finding in findings] == [True] * count
    assert len([*judge_edits(found, findings)]) == 1 - count


@pytest.mark.parametrize(
    ("provisioner", "volumes", "reason"),
    [
        (LOCAL_PROVISIONER, [], WAITS),
        ("csi.example.com", [], None),
        (
            "csi.example.com",
            [{"metadata": {}, "spec": {"storageClassName": "first"}}],
            "a claim could bind one of your volumes",
        ),
    ],
)
def test_the_claim_starts_no_addon_and_binds_no_volume_of_a_user(
    provisioner: str, volumes: list[dict[str, Any]], reason: str | None
) -> None:
    addons = AddonPods([build_workload("local-path-provisioner", annotations={WAITING: "1"})], [], [], [], ["a"])
    applications = ApplicationObjects(storage_classes=[build_class(provisioner)], available_volumes=volumes)
    assert list_skipped_addons(NOTHING_WRONG, applications, addons, ["a"], {}).get("volumes") == reason


def test_a_broken_addon_skips_only_its_own_test() -> None:
    addons = AddonPods([build_workload("coredns")], [build_pod() | {"status": READY}], [], [], ["a"])
    found = NOTHING_WRONG | {"unavailable": {"v1beta1.metrics.k8s.io": ""}}
    skipped = list_skipped_addons(found, ApplicationObjects(), addons, ["a"], {})
    assert "metrics" in skipped and "DNS" not in skipped
