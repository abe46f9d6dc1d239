"""Which workloads a step disturbs, and when they have returned."""

from typing import Any

import pytest

from k8sfromscratch.machine_tool.workloads import CONTROLLERS, summarize
from k8sfromscratch.provisioning.model.decisions import workloads
from k8sfromscratch.provisioning.model.decisions.workloads import Pod, Readiness, Workload, Workloads

KEY = "apps/v1 StatefulSet default/db"
EPOCH = "1970-01-01T00:00:00Z"


def build(nodes: str, wanted: int | None = 2, record: Readiness | None = None, key: str = KEY) -> Workloads:
    """A letter in upper case is a ready pod on this node, one in lower case a pod that is not, and `-` one without node."""
    pods = tuple(Pod(node, node.lower().strip("-"), "" if node.isupper() else "down") for node in nodes)
    return Workloads({key: Workload(pods, wanted)}, {key: record} if record else {})


def is_on_a(pod: Pod) -> bool:
    return pod.node == "a"


@pytest.mark.parametrize(
    ("before", "after", "is_missing"),
    [
        (build("AB"), build("aB"), True),
        (build("AB"), build("CB"), False),
        (build("Ab"), build("Ab"), False),
        (build("aB"), build("ab"), False),
        (build("AB"), build("B", wanted=1), False),
        (build("ABc", wanted=3), build("Bc"), False),
        (build("AB"), build("ABc", wanted=3), False),
        (build("A", wanted=None), build("", wanted=None), True),
        (build("AB"), Workloads({}, {}), False),
    ],
)
def test_a_workload_must_be_as_ready_as_before(before: Workloads, after: Workloads, is_missing: bool) -> None:
    record = workloads.select_affected(before, is_on_a)
    assert bool(workloads.list_missing(after, record, lambda pod: pod.is_ready)) == is_missing


def summarize_pod(age_s: int, container: dict[str, Any], last_state: dict[str, Any]) -> Workloads:
    ready = {"conditions": [{"type": "Ready", "status": "True"}]}
    owner = {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "controller": True}
    running = {"name": "main", "state": {"running": {"startedAt": EPOCH}}, "lastState": last_state}
    pod = {
        "metadata": {"namespace": "default", "name": "db-0", "ownerReferences": [owner]},
        "spec": {"nodeName": "a", "containers": [{"name": "main", **container}]},
        "status": ready | {"containerStatuses": [running]},
    }
    objects: dict[str, list[Any]] = {plural: [] for plural in CONTROLLERS}
    objects["statefulsets"] = [{"metadata": {"namespace": "default", "name": "db"}}]
    objects |= {"nodes": [{"metadata": {"name": "a"}, "status": ready}], "pods": [pod]}
    return Workloads(workloads.parse_workloads(summarize(objects, age_s)), {})


@pytest.mark.parametrize(
    ("container", "age_s", "is_missing"), [({}, 3, True), ({}, 30, False), ({"readinessProbe": {}}, 3, False)]
)
def test_a_pod_without_a_probe_must_keep_running(container: dict[str, Any], age_s: int, is_missing: bool) -> None:
    found = summarize_pod(age_s, container, {})
    assert bool(workloads.list_unreturned(found, {KEY: Readiness(1, 0)}, lambda pod: pod.is_ready)) == is_missing


def test_no_command_waits_for_a_pod_that_has_crashed_before() -> None:
    found = summarize_pod(3, {}, {"terminated": {"startedAt": EPOCH, "finishedAt": EPOCH}})
    assert workloads.select_affected(found, is_on_a) == {}


@pytest.mark.parametrize(
    ("found", "is_at_risk"),
    [
        (build("Ab"), True),
        (build("Ab", wanted=None), True),
        (build("A-", record=Readiness(2, 0)), True),
        (build("A-"), False),
        (build("AB"), False),
        (build("AA"), False),
        (build("Ab", wanted=1), False),
        (build("Ab", key="apps/v1 DaemonSet default/agent"), False),
    ],
)
def test_the_last_ready_replica_is_protected(found: Workloads, is_at_risk: bool) -> None:
    assert bool(workloads.list_at_risk(found, is_on_a)) == is_at_risk


@pytest.mark.parametrize(
    ("nodes", "is_drained", "is_interrupted"),
    [("A", True, True), ("AA", True, False), ("AA", False, True), ("AB", False, False), ("a", True, False)],
)
def test_a_plan_names_workloads_without_another_replica(nodes: str, is_drained: bool, is_interrupted: bool) -> None:
    names = workloads.list_interrupted(build(nodes), is_on_a, is_drained=is_drained)
    assert names == ["StatefulSet default/db"] * is_interrupted


def test_a_record_keeps_the_state_from_before_the_first_step() -> None:
    better = {KEY: Readiness(2, 0)}
    worse = {KEY: Readiness(1, 1)}
    assert workloads.merge_records(better, worse) == workloads.merge_records(worse, better) == better
