"""The rules of repairs that the simulation does not reach."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from k8sfromscratch.api.times import format_micro_time
from k8sfromscratch.core.node_failures import AGREED, MACHINE_STATE, RUNNING
from k8sfromscratch.provisioning.watch.decisions import repairs
from k8sfromscratch.provisioning.watch.decisions.repairs import TAINT, Machine, Phase, Step

RENEWED_S = 1_800_000_000
NOW_S = RENEWED_S + 15
LEASE = {
    "metadata": {"annotations": {MACHINE_STATE: RUNNING}},
    "spec": {"renewTime": format_micro_time(datetime.fromtimestamp(RENEWED_S, UTC))},
}
NODE = {"metadata": {}, "status": {"conditions": [{"type": "Ready", "status": "Unknown", "reason": AGREED}]}}
DEAD = Machine("worker-1", False, NODE, LEASE)
ABSENT = Machine("worker-2", False)


def explain(machine: Machine, *others: Machine) -> str:
    return repairs.explain_restraint(machine, [machine, ABSENT, *others], NOW_S, 90, "ours")


def test_a_stop_counts_until_the_kubelet_renews_its_lease_again() -> None:
    assert repairs.has_failed(DEAD, NOW_S)
    assert not repairs.has_failed(replace(DEAD, stopped_s=RENEWED_S + 3), NOW_S)
    assert repairs.has_failed(replace(DEAD, stopped_s=RENEWED_S - 60), NOW_S)


def test_a_fresh_lease_outweighs_the_condition() -> None:
    assert not repairs.has_failed(DEAD, RENEWED_S + 2)


def test_a_boot_that_the_user_has_begun_gets_its_time() -> None:
    assert "boots" in explain(replace(DEAD, started_s=NOW_S - 5))
    assert explain(replace(DEAD, started_s=RENEWED_S - 5)) == ""


def test_only_the_cordon_and_the_taint_of_a_user_protect_a_machine() -> None:
    drained = NODE | {"metadata": {"annotations": {"ours": "true"}}, "spec": {"unschedulable": True}}
    assert explain(replace(DEAD, node=drained)) == ""
    tainted = replace(DEAD, node=NODE | {"spec": {"taints": [TAINT | {"value": "nodeshutdown"}]}})
    assert "user" in explain(tainted) and not tainted.is_fenced


def test_no_machine_is_fenced_if_most_have_failed() -> None:
    assert explain(DEAD) == "" and "network" in explain(DEAD, DEAD)


@pytest.mark.parametrize(
    ("pod", "attached_to", "expected"),
    [
        ({}, "", False),
        ({"metadata": {"deletionTimestamp": "x", "deletionGracePeriodSeconds": 30}}, "", False),
        ({"metadata": {"deletionTimestamp": "x", "deletionGracePeriodSeconds": 0}}, "", True),
        ({"spec": {"tolerations": [{"operator": "Exists", "tolerationSeconds": 9}]}}, "", False),
        ({"spec": {"tolerations": [{"operator": "Exists"}]}}, "worker-2", True),
        ({"spec": {"tolerations": [{"operator": "Exists"}]}}, "worker-1", False),
        ({"spec": {"tolerations": [{"operator": "Exists"}], "volumes": [{"ephemeral": {}}]}}, "worker-1", True),
    ],
)
def test_the_taint_stays_for_pods_and_attachments(pod: dict, attached_to: str, expected: bool) -> None:
    attachments = [{"spec": {"nodeName": attached_to}}]
    assert repairs.is_evacuated("worker-1", [{"metadata": {}} | pod], attachments) is expected


def test_an_outage_of_the_api_does_not_fail_a_boot() -> None:
    repair = repairs.begin(DEAD, NOW_S).enter(Phase.BOOT, NOW_S)

    def choose(seen_since_s: float) -> Step:
        return repairs.choose_step(repair, DEAD, NOW_S + 500, is_empty=False, seen_since_s=seen_since_s, boot_s=90)

    assert (choose(NOW_S), choose(NOW_S + 490)) == (Step.FAIL_BOOT, Step.WAIT)


def test_only_a_recent_search_shows_that_a_dead_machine_is_empty() -> None:
    assert [repairs.is_known_empty(DEAD, time_s) for time_s in (None, RENEWED_S - 3600, RENEWED_S - 300)] == [
        False,
        False,
        True,
    ]
