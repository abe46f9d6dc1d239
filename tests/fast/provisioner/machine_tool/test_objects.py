"""Decisions of the machine tool for an object, from its manifest and its state in the cluster."""

from typing import Any

import pytest
import yaml

from k8sfromscratch.components.ingress.decisions.gateways.definitions import build_definitions
from k8sfromscratch.machine_tool.objects import (
    ANNOTATION,
    LAST_APPLIED,
    MASTER_ROLE,
    build_node_patch,
    choose_action,
)
from k8sfromscratch.provisioning.files import render
from k8sfromscratch.provisioning.model.sections.nodes import format_taint, parse_taints
from k8sfromscratch.roles.addons import build_removal

DIGEST = "0123"


def live(**annotations: str) -> dict[str, Any]:
    return {"metadata": {"name": "flannel", "annotations": annotations}}


OURS, OLDER, A_USERS = live(**{ANNOTATION: DIGEST}), live(**{ANNOTATION: "older"}), live()


@pytest.mark.parametrize(("there", "action"), [(None, "create"), (OURS, None), (OLDER, "update"), (A_USERS, "update")])
def test_an_object_is_created_or_updated_to_its_manifest(there: dict[str, Any] | None, action: str | None) -> None:
    assert choose_action({"metadata": {"name": "flannel"}}, DIGEST, there) == action


@pytest.mark.parametrize(("there", "action"), [(None, None), (OURS, "delete"), (OLDER, "delete"), (A_USERS, None)])
def test_a_removed_object_is_deleted_and_a_users_object_remains(
    there: dict[str, Any] | None, action: str | None
) -> None:
    manifests = yaml.safe_load_all(render("manifests/monitoring-removed.yaml"))
    assert {choose_action(manifest, DIGEST, there) for manifest in manifests} == {action}


def test_a_user_can_replace_the_metrics_api() -> None:
    manifests = list(yaml.safe_load_all(render("manifests/metrics.yaml.j2", has_pod=False)))
    names = ["v1.metrics.k8s.io", "v1beta1.metrics.k8s.io", "system:aggregated-metrics-reader"]
    assert [manifest["metadata"]["name"] for manifest in manifests] == names
    assert [choose_action(manifests[0], DIGEST, there) for there in (None, OURS, OLDER, A_USERS)] == [
        "create",
        None,
        "update",
        None,
    ]


def test_a_user_can_replace_the_definitions_of_the_gateway_api() -> None:
    """`kubectl apply` adds an annotation and keeps the hash. `kubectl apply --server-side` removes the hash."""
    applied = live(**{ANNOTATION: "older", LAST_APPLIED: "{}"})
    for manifest in build_definitions():
        assert [choose_action(manifest, DIGEST, there) for there in (None, OLDER)] == ["create", "update"]
        assert [choose_action(manifest, DIGEST, there) for there in (applied, A_USERS)] == [None, None]


@pytest.mark.parametrize(("manager", "action"), [("kubectl", "update"), ("kubectl-edit", None)])
def test_an_edited_corefile_remains(manager: str, action: str | None) -> None:
    manifests = yaml.safe_load_all(
        render("manifests/dns.yaml.j2", image="", cluster_domain="", dns_address="", corefile="a\nb")
    )
    (manifest,) = (each for each in manifests if each["kind"] == "ConfigMap")
    assert manifest["data"]["Corefile"] == "a\nb\n"
    older = live(**{ANNOTATION: "older"})
    older["metadata"]["managedFields"] = [{"manager": manager, "fieldsV1": {"f:data": {"f:Corefile": {}}}}]
    assert choose_action(manifest, DIGEST, older) == action


def test_an_addon_that_is_turned_off_is_deleted_unless_a_user_has_replaced_it() -> None:
    removals = list(yaml.safe_load_all(build_removal(render("manifests/metrics.yaml.j2", has_pod=False))))
    assert [manifest["kind"] for manifest in removals] == ["ClusterRole", "APIService", "APIService"]
    replaced = live(**{ANNOTATION: "older", LAST_APPLIED: "{}"})
    assert [choose_action(removals[0], DIGEST, there) for there in (OLDER, None, replaced)] == ["delete", None, None]


def node(labels: dict[str, str], *taints: str) -> dict[str, Any]:
    return {"metadata": {"labels": labels}, "spec": {"taints": parse_taints(taints)}}


def follow(manifest: dict[str, Any], there: dict[str, Any]) -> dict[str, Any]:
    """Returns the Node after its patch, and checks that a second patch is not necessary."""
    patch = build_node_patch(manifest, there)
    assert patch is not None
    merged = {key: there["metadata"].get(key, {}) | patch["metadata"][key] for key in ("labels", "annotations")}
    metadata = {key: {k: v for k, v in values.items() if v is not None} for key, values in merged.items()}
    after = {"metadata": metadata, "spec": patch["spec"]}
    assert build_node_patch(manifest, after) is None
    return after


def summarize(there: dict[str, Any]) -> tuple[dict[str, str], list[str]]:
    return there["metadata"]["labels"], [format_taint(taint) for taint in there["spec"]["taints"]]


def test_a_node_follows_its_manifest_and_keeps_the_labels_and_taints_of_others() -> None:
    there = node({"team": "a"}, "repair:NoExecute")
    assert build_node_patch(node({}), there) is None
    there = follow(node({"disk": "ssd", "zone": "1"}, "gpu=a:NoSchedule", "slow:PreferNoSchedule"), there)
    there = follow(node({"zone": "2"}, "gpu=b:NoSchedule"), there)
    assert summarize(there) == ({"team": "a", "zone": "2"}, ["repair:NoExecute", "gpu=b:NoSchedule"])
    there["spec"]["taints"].pop()
    assert summarize(follow(node({"zone": "2"}, "gpu=b:NoSchedule"), there))[1][-1] == "gpu=b:NoSchedule"
    assert summarize(follow(node({}), there)) == ({"team": "a"}, ["repair:NoExecute"])


def test_a_master_loses_its_taint_and_gets_it_back_with_its_manifest() -> None:
    tainted = node({MASTER_ROLE: ""}, f"{MASTER_ROLE}:NoSchedule")
    untainted = node({MASTER_ROLE: ""})
    registered = node({}, f"{MASTER_ROLE}:NoSchedule")
    for before in (registered, follow(tainted, registered)):
        there = follow(untainted, before)
        assert summarize(there) == summarize(untainted)
        assert summarize(follow(tainted, there)) == summarize(tainted)


def test_the_taint_of_a_master_does_not_return_after_a_user_has_removed_it() -> None:
    master = node({MASTER_ROLE: ""}, f"{MASTER_ROLE}:NoSchedule")
    there = follow(master, node({}))
    assert summarize(there) == summarize(master)
    assert summarize(follow(node({}), there)) == ({}, [])
    there["spec"]["taints"] = []
    assert build_node_patch(master, there) is None
