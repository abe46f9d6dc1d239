"""The diagnosis with only a kubeconfig finds what the API shows, and passes no topic that it cannot see."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from k8sfromscratch.api.times import format_time
from k8sfromscratch.core.heavy_writer import CURRENT_S, HeavyWriter
from k8sfromscratch.core.lifecycle.renewal import EXPIRIES
from k8sfromscratch.provisioning.check.decisions.api_view import ApiView, diagnose_api
from k8sfromscratch.provisioning.model.decisions.findings import TOPICS
from k8sfromscratch.provisioning.model.decisions.observations import ApplicationObjects

NOW_S = datetime(2026, 1, 1, tzinfo=UTC).timestamp()
DAY_S = 86400


def format_offset(offset_s: float) -> str:
    return format_time(datetime.fromtimestamp(NOW_S + offset_s, UTC))


def build_node(ready: str = "True", expiries: str = "") -> dict[str, Any]:
    conditions = [{"type": "Ready", "status": ready}]
    return {"metadata": {"name": "n", "annotations": {EXPIRIES: expiries}}, "status": {"conditions": conditions}}


def build_lease(name: str = "kube-scheduler", holder: str = "m", age_s: int = 1) -> dict[str, Any]:
    spec = {"holderIdentity": holder, "renewTime": format_offset(-age_s), "leaseDurationSeconds": 15}
    return {"metadata": {"name": name}, "spec": spec}


def build_addons(**changes: Any) -> dict[str, Any]:
    lists = ("deployments", "daemonsets", "pods", "persistentvolumeclaims", "drained", "missing", "edited", "moving")
    return {name: [] for name in lists} | {"nodes": [build_node()], "unavailable": {}} | changes


WITHOUT_PODS = {
    "metadata": {"name": "coredns", "namespace": "kube-system", "generation": 1},
    "spec": {"replicas": 2, "selector": {}, "template": {"spec": {}}},
    "status": {"observedGeneration": 1},
}
HEALTHY = ApiView(
    "v1.37.0",
    readiness={"ping": True, "etcd": True},
    leases=[build_lease(), build_lease("of-an-operator", age_s=100)],
    nodes=[build_node()],
    addons=build_addons(),
    applications=ApplicationObjects(),
    serving_certificate=(NOW_S - DAY_S, NOW_S + 59 * DAY_S),
)


def test_only_the_topics_that_the_api_shows_can_pass() -> None:
    diagnosis = diagnose_api(HEALTHY, NOW_S)
    assert diagnosis.findings == ()
    visible = {"certificates", "services", "etcd", "nodes", "add-ons", "admission", "workloads"}
    assert {*TOPICS} - diagnosis.skipped.keys() == visible
    assert "2026-03-01" in diagnosis.notes["certificates"]


@pytest.mark.parametrize(
    ("change", "topic", "is_warning"),
    [
        ({"readiness": {"ping": True, "etcd": False}}, "etcd", False),
        ({"readiness": {"informer-sync": False}}, "services", False),
        ({"leases": [build_lease(age_s=16)]}, "services", False),
        ({"leases": [build_lease(holder="")]}, "services", False),
        ({"nodes": [build_node("Unknown")], "addons": build_addons(deployments=[WITHOUT_PODS])}, "nodes", False),
        ({"addons": build_addons(deployments=[WITHOUT_PODS])}, "add-ons", False),
        ({"addons": build_addons(drained=["n"])}, "deployments", False),
        ({"addons": build_addons(nodes=[build_node() | {"spec": {"unschedulable": True}}])}, "nodes", False),
        ({"applications": ApplicationObjects(lost_claims=[{"metadata": {"name": "data"}}])}, "volumes", False),
        ({"addons": None, "errors": {"add-ons": "pods is forbidden"}}, "add-ons", False),
        ({"client_certificate": (NOW_S - 300 * DAY_S, NOW_S + 12 * DAY_S)}, "certificates", True),
        ({"nodes": [build_node(expiries=json.dumps({"a": format_offset(9 * DAY_S)}))]}, "certificates", True),
        ({"nodes": [build_node(expiries=json.dumps({"a": format_offset(-1)}))]}, "certificates", False),
    ],
)
def test_each_problem_has_one_finding(change: dict[str, Any], topic: str, is_warning: bool) -> None:
    (finding,) = diagnose_api(replace(HEALTHY, **change), NOW_S).findings
    assert (finding.topic, finding.is_warning) == (topic, is_warning)


@pytest.mark.parametrize("text", ["{}", "[1]", '{"a": 1}', '{"a": "soon"}', f'{{"a": "{format_offset(11 * DAY_S)}"}}'])
def test_an_invalid_annotation_and_a_certificate_that_is_not_due_are_no_problem(text: str) -> None:
    assert diagnose_api(replace(HEALTHY, nodes=[build_node(expiries=text)]), NOW_S).findings == ()


def test_the_current_writer_with_the_most_bytes_is_named() -> None:
    def report(user: str, written_bytes: int, age_s: float) -> dict[str, Any]:
        writer = HeavyWriter(user, "configmaps", f"shop/of-\x1b{user}", written_bytes, 0, 0)
        return writer.build_event(datetime.fromtimestamp(NOW_S - age_s, UTC))

    events = [report("earlier", 900, CURRENT_S + 1), report("heavy", 80, 5), report("light", 9, 1), {"metadata": {}}]
    (finding,) = diagnose_api(replace(HEALTHY, heavy_writers=events), NOW_S).findings
    assert (finding.topic, finding.is_warning) == ("etcd", True)
    assert "user heavy " in finding.cause and "configmaps shop/of-heavy" in finding.cause
