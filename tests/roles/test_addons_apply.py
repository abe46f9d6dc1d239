"""Decisions of apply.py for an object, from its manifest and its state in the cluster."""

from typing import Any

import pytest
import yaml

from k8sfromscratch.roles.addons.apply import ANNOTATION, LAST_APPLIED, method_for, missing_pods
from k8sfromscratch.roles.addons.gateway_api import build_definitions
from k8sfromscratch.roles.lib.files import render

DIGEST = "0123"


def live(**annotations: str) -> dict[str, Any]:
    return {"metadata": {"name": "flannel", "annotations": annotations}}


OURS, OLDER, A_USERS = live(**{ANNOTATION: DIGEST}), live(**{ANNOTATION: "older"}), live()


@pytest.mark.parametrize(("there", "method"), [(None, "POST"), (OURS, None), (OLDER, "PATCH"), (A_USERS, "PATCH")])
def test_an_object_is_created_or_updated_to_its_manifest(there: dict[str, Any] | None, method: str | None) -> None:
    assert method_for({"metadata": {"name": "flannel"}}, DIGEST, there) == method


@pytest.mark.parametrize(("there", "method"), [(None, None), (OURS, "DELETE"), (OLDER, "DELETE"), (A_USERS, None)])
def test_an_object_of_an_earlier_release_is_deleted_and_a_users_object_remains(
    there: dict[str, Any] | None, method: str | None
) -> None:
    manifests = list(yaml.safe_load_all(render("manifests/removed.yaml.j2")))
    assert {manifest["kind"] for manifest in manifests} == {"ClusterRole", "ClusterRoleBinding"}
    assert [method_for(manifest, DIGEST, there) for manifest in manifests] == [method, method]


def test_a_user_can_replace_the_metrics_api() -> None:
    manifests = list(yaml.safe_load_all(render("manifests/metrics.yaml.j2")))
    names = ["v1.metrics.k8s.io", "v1beta1.metrics.k8s.io", "system:aggregated-metrics-reader"]
    assert [manifest["metadata"]["name"] for manifest in manifests] == names
    assert [method_for(manifests[0], DIGEST, there) for there in (None, OURS, OLDER, A_USERS)] == [
        "POST",
        None,
        "PATCH",
        None,
    ]


def test_a_user_can_replace_the_definitions_of_the_gateway_api() -> None:
    """`kubectl apply` adds an annotation and keeps the hash. `kubectl apply --server-side` removes the hash."""
    applied = live(**{ANNOTATION: "older", LAST_APPLIED: "{}"})
    for manifest in build_definitions():
        assert [method_for(manifest, DIGEST, there) for there in (None, OLDER)] == ["POST", "PATCH"]
        assert [method_for(manifest, DIGEST, there) for there in (applied, A_USERS)] == [None, None]


@pytest.mark.parametrize(("manager", "method"), [("kubectl", "PATCH"), ("kubectl-edit", None)])
def test_an_edited_corefile_remains(manager: str, method: str | None) -> None:
    manifests = yaml.safe_load_all(
        render("manifests/dns.yaml.j2", image="", cluster_domain="", dns_address="", corefile="a\nb")
    )
    (manifest,) = (each for each in manifests if each["kind"] == "ConfigMap")
    assert manifest["data"]["Corefile"] == "a\nb\n"
    older = live(**{ANNOTATION: "older"})
    older["metadata"]["managedFields"] = [{"manager": manager, "fieldsV1": {"f:data": {"f:Corefile": {}}}}]
    assert method_for(manifest, DIGEST, older) == method


@pytest.mark.parametrize(
    ("kind", "status", "problem"),
    [
        ("Deployment", {}, "Deployment/dns: the controller manager has not processed it yet"),
        ("Deployment", {"observedGeneration": 2}, "Deployment/dns: 0 of 2 pods are available"),
        (
            "Deployment",
            {"observedGeneration": 2, "updatedReplicas": 1, "availableReplicas": 2},
            "Deployment/dns: 1 of 2 pods are available",
        ),
        ("Deployment", {"observedGeneration": 2, "updatedReplicas": 2, "availableReplicas": 2}, None),
        (
            "DaemonSet",
            {"observedGeneration": 2, "desiredNumberScheduled": 3, "updatedNumberScheduled": 3, "numberAvailable": 1},
            "DaemonSet/dns: 1 of 3 pods are available",
        ),
        ("DaemonSet", {"observedGeneration": 2}, None),
        ("ConfigMap", {}, None),
    ],
)
def test_missing_pods_of_an_addon_are_reported(kind: str, status: dict[str, int], problem: str | None) -> None:
    workload = {"kind": kind, "metadata": {"name": "dns", "generation": 2}, "spec": {"replicas": 2}, "status": status}
    assert missing_pods(workload) == problem
