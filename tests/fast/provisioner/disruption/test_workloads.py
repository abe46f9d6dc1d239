"""Which workloads a step disturbs, and when they have returned."""

import pytest

from k8sfromscratch.provisioning.disruption.decisions import workloads
from k8sfromscratch.provisioning.disruption.decisions.workloads import Pod, Readiness, Workload, Workloads

KEY = "apps/v1 StatefulSet default/db"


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
