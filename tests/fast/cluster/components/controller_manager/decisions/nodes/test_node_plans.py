"""Nodes: health, taints, eviction of pods, and pod CIDRs."""

import itertools
from ipaddress import ip_network

import pytest
from hypothesis import given
from hypothesis import strategies as st

from k8sfromscratch.components.controller_manager.decisions.nodes import (
    node_ipam,
    node_lifecycle,
    pod_gc,
    taint_eviction,
    taints,
)
from k8sfromscratch.components.controller_manager.decisions.nodes.node_lifecycle import Monitoring, Zones, ZoneState
from k8sfromscratch.core.plan import Delete, Emit, Patch, Together, Update
from k8sfromscratch.core.pods.tolerations import find_tolerations

OPTIONS = Monitoring()


def lease(renewed):
    return {"metadata": {"name": "n1"}, "spec": {"renewTime": renewed}}


def plan(make, node, *, silent_s=0.0, pods=(), others=(), after_s=0.0):
    health = node_lifecycle.Health("", "", make.later(after_s - silent_s), make.later(after_s))
    return node_lifecycle.plan(node, health, pods, Zones([node, *others]), make.later(after_s), OPTIONS)


def test_health_changes_only_with_a_new_heartbeat_or_lease(make):
    node = make.node()
    first = node_lifecycle.observe(None, node, lease("t1"), make.now)
    assert first.probed_at == make.now
    silent = node_lifecycle.observe(first, node, lease("t1"), make.later(30))
    assert silent.probed_at == make.now
    assert node_lifecycle.observe(silent, node, lease("t2"), make.later(40)).probed_at == make.later(40)
    assert node_lifecycle.observe(
        silent, make.changed(node, conditions=[]), lease("t1"), make.later(50)
    ).probed_at == make.later(50)


def test_a_pause_of_the_controller_does_not_count_as_silence_of_the_node(make):
    first = node_lifecycle.observe(None, make.node(), lease("t1"), make.now)
    after_pause = node_lifecycle.observe(first, make.node(), lease("t1"), make.later(3600))
    assert after_pause.probed_at == make.later(3600 - node_lifecycle.GAP_MAX_S)


def test_the_grace_period_of_a_silent_new_node_starts_at_its_creation(make):
    assert node_lifecycle.observe(None, make.node(ready=None), None, make.now).probed_at == make.later(-1000)


@pytest.mark.parametrize(("silent_s", "next_s"), [(0, 20), (10, 15), (22, 5), (30, 5)])
def test_a_healthy_node_needs_no_steps_and_no_check_before_half_of_the_grace_period(make, silent_s, next_s):
    result = plan(make, make.node(), silent_s=silent_s)
    assert result.steps == () and result.requeue_after_s == next_s


def test_the_next_check_is_at_the_end_of_the_grace_period(make):
    assert plan(make, make.node(), silent_s=48).requeue_after_s == 2


def test_conditions_of_a_silent_node_become_unknown(make):
    (update,) = plan(make, make.node(), silent_s=51).steps
    assert isinstance(update, Update) and update.subresource == "status"
    conditions = {c["type"]: c for c in update.object["status"]["conditions"]}
    assert (conditions["Ready"]["status"], conditions["Ready"]["reason"]) == ("Unknown", "NodeStatusUnknown")
    assert conditions["Ready"]["message"] == "Kubelet stopped posting node status."
    assert conditions["Ready"]["lastTransitionTime"] == make.at(0)
    assert conditions["DiskPressure"]["reason"] == "NodeStatusNeverUpdated"
    assert update.done.reason == "NodeNotReady"


def test_an_unknown_node_gets_taints_and_its_pods_become_unready(make):
    pods = [make.pod("a", ready=True), make.pod("b", ready=False)]
    taint, together = plan(make, make.node(ready="Unknown"), silent_s=10, pods=pods, others=[make.node("n2")]).steps
    assert isinstance(taint, Patch) and isinstance(together, Together)
    assert taint.patch["spec"]["taints"] == [
        {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule", "timeAdded": make.at(0)},
        {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "timeAdded": make.at(0)},
    ]
    (mark,) = together.steps
    assert (
        mark.name == "a" and mark.subresource == "status" and mark.patch["status"]["conditions"][0]["status"] == "False"
    )
    assert mark.done.reason == "NodeNotReady"


def test_a_recovered_node_keeps_only_taints_of_others(make):
    mine = [
        {"key": taints.UNREACHABLE, "effect": effect, "timeAdded": make.at(-90)}
        for effect in ("NoSchedule", "NoExecute")
    ]
    theirs = {"key": "team", "value": "a", "effect": "NoSchedule"}
    (patch,) = plan(make, make.node(taints=[*mine, theirs])).steps
    assert patch.patch["spec"]["taints"] == [theirs]


def test_the_unreachable_taint_replaces_the_not_ready_taint(make):
    node = make.node(
        ready="Unknown", taints=[{"key": taints.NOT_READY, "effect": "NoExecute", "timeAdded": make.at(-5)}]
    )
    node["status"]["conditions"] += [
        {"type": t, "status": "Unknown"} for t in ("MemoryPressure", "DiskPressure", "PIDPressure")
    ]
    (patch,) = plan(make, node, others=[make.node("n2")]).steps
    assert [(t["key"], t["effect"]) for t in patch.patch["spec"]["taints"]] == [
        (taints.UNREACHABLE, "NoSchedule"),
        (taints.UNREACHABLE, "NoExecute"),
    ]


def test_conditions_and_cordon_cause_no_schedule_taints(make):
    node = make.node(unschedulable=True)
    node["status"]["conditions"].append({"type": "DiskPressure", "status": "True"})
    (patch,) = plan(make, node).steps
    assert [t["key"] for t in patch.patch["spec"]["taints"]] == [
        "node.kubernetes.io/disk-pressure",
        "node.kubernetes.io/unschedulable",
    ]
    assert {t["effect"] for t in patch.patch["spec"]["taints"]} == {"NoSchedule"}


def test_no_pods_are_evicted_if_all_nodes_are_unreachable(make):
    lost = [
        make.node(
            f"n{i}",
            ready="Unknown",
            taints=[{"key": taints.UNREACHABLE, "effect": "NoExecute", "timeAdded": make.at(-5)}],
        )
        for i in range(3)
    ]
    (patch,) = plan(make, lost[0], others=lost[1:]).steps
    assert [t["effect"] for t in patch.patch["spec"]["taints"]] == ["NoSchedule"]


@pytest.mark.parametrize("time", ["9000-01-01T00:00:00Z", "9999-12-31T23:59:59Z"])
def test_a_taint_from_the_future_does_not_delay_other_nodes(make, time):
    other = make.node("n2", ready="False", taints=[{"key": taints.NOT_READY, "effect": "NoExecute", "timeAdded": time}])
    ready = [make.node(f"ok{i}") for i in range(5)]
    assert (
        node_lifecycle.eviction_allowed_in_s(make.node(ready="Unknown"), Zones([other, *ready]), make.now, OPTIONS) == 0
    )


def test_nodes_of_a_zone_get_taints_one_after_another(make):
    earlier = make.node(
        "n2", ready="Unknown", taints=[{"key": taints.UNREACHABLE, "effect": "NoExecute", "timeAdded": make.at(-4)}]
    )
    ready = [make.node(f"ok{i}") for i in range(5)]
    result = plan(make, make.node(ready="Unknown"), others=[earlier, *ready])
    (patch,) = result.steps
    assert [t["effect"] for t in patch.patch["spec"]["taints"]] == ["NoSchedule"]
    assert (
        node_lifecycle.eviction_allowed_in_s(make.node(ready="Unknown"), Zones([earlier, *ready]), make.now, OPTIONS)
        == 6
    )


@pytest.mark.parametrize(
    ("ready", "lost", "state"),
    [
        (3, 0, ZoneState.NORMAL),
        (1, 2, ZoneState.NORMAL),
        (2, 3, ZoneState.PARTIAL_DISRUPTION),
        (0, 1, ZoneState.FULL_DISRUPTION),
        (4, 3, ZoneState.NORMAL),
    ],
)
def test_states_of_zones(make, ready, lost, state):
    nodes = [make.node(f"r{i}") for i in range(ready)] + [make.node(f"l{i}", ready="Unknown") for i in range(lost)]
    assert node_lifecycle.judge_zone(Zones(nodes).find(nodes[0]), OPTIONS) is state


UNREACHABLE = {"key": taints.UNREACHABLE, "effect": "NoExecute"}


@pytest.mark.parametrize(
    ("toleration", "tolerated"),
    [
        ({"key": taints.UNREACHABLE, "operator": "Exists", "effect": "NoExecute"}, True),
        ({"key": taints.UNREACHABLE, "operator": "Exists"}, True),
        ({"operator": "Exists"}, True),
        ({"key": taints.UNREACHABLE}, True),
        ({"key": taints.UNREACHABLE, "value": "x"}, False),
        ({"key": taints.NOT_READY, "operator": "Exists"}, False),
        ({"key": taints.UNREACHABLE, "operator": "Exists", "effect": "NoSchedule"}, False),
        ({"value": ""}, True),
        ({"key": taints.UNREACHABLE, "operator": "Unknown"}, False),
    ],
)
def test_tolerations(toleration, tolerated):
    assert bool(find_tolerations([toleration], UNREACHABLE)) is tolerated


@pytest.mark.parametrize(
    ("tolerations", "left_s"),
    [
        ([], 0),
        ([{"key": taints.UNREACHABLE, "operator": "Exists", "tolerationSeconds": 300}], 200),
        ([{"key": taints.UNREACHABLE, "operator": "Exists", "tolerationSeconds": 50}], 0),
        ([{"operator": "Exists"}], None),
        ([{"key": "other", "operator": "Exists"}], 0),
    ],
)
def test_eviction_by_taint(make, tolerations, left_s):
    pod = make.pod("a", age_s=5000)
    pod["spec"]["tolerations"] = tolerations
    node = make.node(taints=[{**UNREACHABLE, "timeAdded": make.at(-4000)}])
    result = taint_eviction.plan(pod, node, make.later(-100), make.now)
    if left_s == 0:
        note, reason, delete = result.steps
        assert isinstance(note, Emit) and note.reason == "TaintManagerEviction"
        assert reason.patch["status"]["conditions"][-1]["reason"] == "DeletionByTaintManager"
        assert isinstance(delete, Delete) and delete.uid == pod["metadata"]["uid"] and delete.grace_period_s is None
    else:
        assert result.steps == () and result.requeue_after_s == left_s


def test_a_taint_without_a_time_counts_from_its_first_observation(make):
    pod = make.pod("a")
    pod["spec"]["tolerations"] = [{"operator": "Exists", "tolerationSeconds": 60}]
    node = make.node(taints=[dict(UNREACHABLE)])
    assert taint_eviction.plan(pod, node, make.later(-20), make.now).requeue_after_s == 40


def test_the_longest_toleration_does_not_delay_the_eviction_for_another_taint(make):
    pod = make.pod("a")
    pod["spec"]["tolerations"] = [{"key": UNREACHABLE["key"], "operator": "Exists", "tolerationSeconds": 2**63 - 1}]
    node = make.node(taints=[dict(UNREACHABLE), {"key": "other", "effect": "NoExecute"}])
    assert isinstance(taint_eviction.plan(pod, node, make.now, make.now).steps[-1], Delete)


def test_pods_that_the_garbage_collector_deletes(make):
    live, gone = make.node("n1"), "lost"
    out = make.node("out", ready="Unknown", taints=[{"key": taints.OUT_OF_SERVICE, "effect": "NoExecute"}])
    pods = [
        make.pod("fine"),
        make.pod("orphan", node=gone),
        make.pod("unscheduled-going", node="", deletionTimestamp=make.at(0)),
        make.pod("unscheduled", node=""),
        make.pod("stuck", node="out", deletionTimestamp=make.at(0)),
        make.pod("on-out", node="out"),
        make.pod("old-done", phase="Succeeded", age_s=900),
        make.pod("new-done", phase="Failed", age_s=100),
    ]
    result = pod_gc.plan(pods, {"n1": live, "out": out}, {gone}, make.now, terminated_threshold=1)
    (patches,), (deletions,) = result.steps, result.conclude(("one patch has failed",))
    deleted = {s.name: s.grace_period_s for s in deletions.steps if isinstance(s, Delete)}
    assert deleted == {"orphan": 0, "unscheduled-going": 0, "stuck": 0, "old-done": None}
    patched = {s.name: s.patch["status"]["phase"] for s in patches.steps if isinstance(s, Patch)}
    assert patched == {"orphan": "Failed", "unscheduled-going": "Failed", "stuck": "Failed"}
    assert [s.name for s in patches.steps if "conditions" in s.patch["status"]] == ["orphan"], "a disruption"


def test_evicted_pods_are_collected_first(make):
    old, evicted = make.pod("old", phase="Succeeded", age_s=900), make.pod("evicted", phase="Failed", age_s=100)
    evicted["status"]["reason"] = "Evicted"
    (deletions,) = pod_gc.plan([old, evicted], {}, (), make.now, terminated_threshold=1).conclude(())
    assert [step.name for step in deletions.steps] == ["evicted"]


def cidrs(result):
    return {s.name: s.patch["spec"]["podCIDR"] for s in result.steps if isinstance(s, Patch)}


def assign(nodes, pools, reserved=()):
    free = [node_ipam.FreeRanges(pool, reserved) for pool in pools]
    for ranges, node in itertools.product(free, nodes):
        ranges.replace(None, node)
    return node_ipam.plan(nodes, free)


CIDRS = [
    *(f"10.0.{number}.0/24" for number in range(8)),
    "10.0.2.0/23",
    "10.0.5.128/25",
    "10.0.0.0/8",
    "10.9.0.0/24",
    "fd00::/64",
]


@given(st.lists(st.tuples(st.integers(0, 5), st.sampled_from([None, *CIDRS])), max_size=20))
def test_free_ranges_follow_the_nodes(changes):
    pool, reserved = node_ipam.Pool(ip_network("10.0.0.0/21"), 24), ip_network("10.0.6.0/25")
    free, nodes = node_ipam.FreeRanges(pool, [reserved]), {}
    for name, cidr in changes:
        old, nodes[name] = nodes.get(name), cidr and {"spec": {"podCIDR": cidr}}
        free.replace(old, nodes[name])
        used = [reserved, *(ip_network(node["spec"]["podCIDR"]) for node in nodes.values() if node)]
        assert list(free) == [each for each in pool.cidr.subnets(3) if not any(map(each.overlaps, used))]


def test_each_node_gets_its_own_range(make):
    pool = node_ipam.Pool(ip_network("10.244.0.0/16"), 24)
    has = make.node("has", podCIDR="10.244.1.0/24", podCIDRs=["10.244.1.0/24"])
    result = assign([make.node("b", age_s=10) if i else make.node("a", age_s=20) for i in range(2)] + [has], [pool])
    assert result.steps[0].name == "a"
    result = assign([make.node("a"), make.node("b"), has], [pool])
    assert cidrs(result) == {"a": "10.244.0.0/24", "b": "10.244.2.0/24"}
    assert assign([has], [pool]).steps == ()


def test_service_ranges_are_excluded_and_an_exhausted_range_is_reported(make):
    pool = node_ipam.Pool(ip_network("10.0.0.0/22"), 24)
    result = assign([make.node(f"n{i}") for i in range(4)], [pool], [ip_network("10.0.1.0/25")])
    assert cidrs(result) == {"n0": "10.0.0.0/24", "n1": "10.0.2.0/24", "n2": "10.0.3.0/24"}
    assert [s.reason for s in result.steps if isinstance(s, Emit)] == ["CIDRNotAvailable"]


def test_dual_stack_ranges(make):
    pools = [node_ipam.Pool(ip_network("10.244.0.0/16"), 24), node_ipam.Pool(ip_network("fd00::/48"), 64)]
    (patch,) = assign([make.node("a")], pools).steps
    assert patch.patch["spec"] == {"podCIDR": "10.244.0.0/24", "podCIDRs": ["10.244.0.0/24", "fd00::/64"]}


def test_an_invalid_mask_size_is_rejected():
    with pytest.raises(ValueError, match="node mask size 12 must be between 16"):
        node_ipam.Pool(ip_network("10.244.0.0/16"), 12)
