"""Eviction: thresholds, conditions, the order of pods, storage limits, and the cleanup of images."""

from datetime import UTC, datetime, timedelta

import pytest

from k8sfromscratch.components.kubelet.decisions.admission import NodePolicy, find_rejection
from k8sfromscratch.components.kubelet.decisions.eviction import PodUsage, build_eviction, rank_pods
from k8sfromscratch.components.kubelet.decisions.signals import Observation, Pressure, list_unresolved
from k8sfromscratch.components.kubelet.decisions.thresholds import (
    DEFAULT_HARD,
    Amount,
    Threshold,
    build_thresholds,
    parse_minimums,
)
from k8sfromscratch.components.kubelet.images.decisions.garbage import GarbageLimits, ImageGarbage, describe_failure
from k8sfromscratch.components.kubelet.pressure.decisions.storage_limits import (
    PodStorage,
    find_excess,
    has_storage_limits,
)
from k8sfromscratch.core.containers.runtime_state import Ending
from tests.support.fakes.pod_machine import PodMachine, make_pod

START = datetime(2026, 1, 1, tzinfo=UTC)
MI, GI = 1 << 20, 1 << 30


def at(seconds: float) -> datetime:
    return START + timedelta(seconds=seconds)


def memory(available: int) -> dict[str, Observation]:
    return {"memory.available": Observation(available, GI)}


def app(name: str = "app", **amounts: str) -> dict:
    """`memory="1Gi"` is a request, `limit_memory` a limit. Underscores in names become dashes."""
    requests = {k.replace("_", "-"): v for k, v in amounts.items() if not k.startswith("limit_")}
    limits = {k.removeprefix("limit_").replace("_", "-"): v for k, v in amounts.items() if k.startswith("limit_")}
    return {"name": name, "resources": {"requests": requests, "limits": limits}}


def usage(name: str, used: int, *containers: dict, resource: str = "memory", **spec) -> PodUsage:
    pod = make_pod(*(containers or ("app",)), **spec)
    pod["metadata"] = {**pod["metadata"], "name": name}
    return PodUsage(pod, {resource: used}, {"app": {resource: used}})


# Thresholds


def test_only_the_hard_threshold_of_memory_also_applies_to_the_limit_of_all_pods():
    thresholds = build_thresholds("memory.available<100Mi", "memory.available<500Mi", {"memory.available": "0s"})
    pressure, signal = Pressure(thresholds), "allocatableMemory.available"
    assert pressure.observe(memory(GI) | {signal: Observation(100 * MI, GI)}, at(0)) == []
    due = pressure.observe(memory(GI) | {signal: Observation(99 * MI, GI)}, at(1))
    assert (due, pressure.conditions) == ([Threshold(signal, Amount(100 * MI))], ("MemoryPressure",))


def test_thresholds_of_all_flags():
    found = build_thresholds(
        "memory.available<100Mi,nodefs.available<10%,nodefs.inodesFree<0%",
        "memory.available<500Mi",
        {"memory.available": "1m30s"},
        {"memory.available": "50Mi", "nodefs.available": "5%"},
    )
    assert found == (
        Threshold("memory.available", Amount(100 * MI), Amount(50 * MI)),
        Threshold("nodefs.available", Amount(share=0.1), Amount(share=0.05)),
        Threshold("memory.available", Amount(500 * MI), Amount(50 * MI), 90),
    )
    assert len(parse_minimums(DEFAULT_HARD)) == 5


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        (("cpu<1",), "expected SIGNAL<AMOUNT"),
        (("memory.available<-1",), "is negative"),
        (("memory.available<0",), "must be positive"),
        (("memory.available<x",), "amount 'x'"),
        (("", "memory.available<1Gi"), "grace period must be specified for the soft eviction threshold"),
        (("", "", {"cpu": "1s"}), "unsupported eviction signal cpu"),
    ],
)
def test_invalid_thresholds_are_rejected(values, problem):
    with pytest.raises(ValueError, match=problem):
        build_thresholds(*values)


# Conditions


def test_a_condition_stays_for_the_transition_period():
    pressure = Pressure(build_thresholds("memory.available<100Mi"), transition_s=300)
    assert (pressure.observe(memory(100 * MI), at(0)), pressure.conditions) == ([], ())
    assert [t.signal for t in pressure.observe(memory(100 * MI - 1), at(10))] == ["memory.available"]
    assert pressure.conditions == ("MemoryPressure",)
    assert (pressure.observe(memory(GI), at(309)), pressure.conditions) == ([], ("MemoryPressure",))
    assert (pressure.observe(memory(GI), at(310)), pressure.conditions) == ([], ())


def test_a_soft_threshold_must_be_met_for_its_whole_grace_period():
    thresholds = build_thresholds("", "memory.available<500Mi", {"memory.available": "30s"})
    pressure = Pressure(thresholds, transition_s=0)
    assert pressure.observe(memory(400 * MI), at(0)) == []
    assert pressure.conditions == ("MemoryPressure",)
    assert pressure.observe(memory(600 * MI), at(20)) == []
    assert pressure.conditions == ()
    assert pressure.observe(memory(400 * MI), at(30)) == []
    assert pressure.observe(memory(400 * MI), at(59)) == []
    assert pressure.observe(memory(400 * MI), at(60)) == list(thresholds)


def test_an_eviction_continues_until_the_minimum_reclaim_is_available():
    pressure = Pressure(build_thresholds("memory.available<100Mi", reclaim={"memory.available": "100Mi"}))
    assert pressure.observe(memory(150 * MI), at(0)) == []
    assert pressure.observe(memory(99 * MI), at(10))
    assert pressure.observe(memory(150 * MI), at(20))
    assert pressure.observe(memory(200 * MI), at(30)) == []
    assert pressure.observe(memory(150 * MI), at(40)) == []


def test_a_cleanup_resolves_only_some_thresholds():
    """Two signals of one disk have different thresholds, and an eviction must name the one that is still met."""
    thresholds = build_thresholds("nodefs.available<10%,imagefs.available<15%")
    disk = dict.fromkeys(("nodefs.available", "imagefs.available"), Observation(12, 100))
    assert list_unresolved(thresholds, disk) == [thresholds[1]]


def test_memory_is_reclaimed_before_the_disk_and_unknown_capacities_are_ignored():
    pressure = Pressure(build_thresholds("imagefs.inodesFree<5%,nodefs.available<10%,memory.available<10%"))
    scarce = {signal: Observation(0, 100) for signal in ("nodefs.available", "memory.available")}
    due = pressure.observe({**scarce, "imagefs.inodesFree": Observation(0, 0)}, at(0))
    assert [threshold.signal for threshold in due] == ["memory.available", "nodefs.available"]
    assert pressure.conditions == ("MemoryPressure", "DiskPressure")


# Ranking


def test_the_order_of_evictions():
    above_low = usage("above-low", 300, app(memory="200"), priority=1)
    above_high = usage("above-high", 900, app(memory="100"), priority=5)
    above_most = usage("above-most", 350, app(memory="200"), priority=1)
    below = usage("below", 5000, app(memory="6000"), priority=0)
    best_effort = usage("best-effort", 10, priority=2)
    system = usage("system", 9000, priority=2_000_000_000)
    static = usage("static", 9000)
    static.pod["metadata"]["annotations"] = {"kubernetes.io/config.source": "file"}
    ranked = rank_pods([below, system, above_high, static, above_low, best_effort, above_most], "memory")
    names = [each.pod["metadata"]["name"] for each in ranked]
    assert names == ["above-most", "above-low", "best-effort", "above-high", "below"]


def test_processes_have_no_requests():
    pods = [usage("few", 1, resource="pids"), usage("many", 9, resource="pids"), usage("high", 99, priority=1)]
    assert [each.pod["metadata"]["name"] for each in rank_pods(pods, "pids")] == ["many", "few", "high"]


def test_the_message_of_an_eviction():
    threshold, found = build_thresholds("memory.available<100Mi")[0], memory(60 * MI)
    assert build_eviction(usage("p", 300 * MI, app(memory="200Mi")), threshold, found) == Ending(
        "Evicted",
        "The node was low on resource: memory. Threshold quantity: 100Mi, available: 60Mi. Container app was using"
        " 300Mi, request is 200Mi, has larger consumption of memory. ",
        grace_s=1.0,
        is_disruption=True,
    )
    soft = build_thresholds("", "memory.available<10%", {"memory.available": "1s"})[0]
    assert build_eviction(usage("p", 1, app(memory="2")), soft, found, 20) == Ending(
        "Evicted",
        "The node was low on resource: memory. Threshold quantity: 107374182, available: 60Mi. ",
        grace_s=20,
        is_disruption=True,
    )


def test_an_evicted_pod_fails_after_a_short_grace_period():
    machine = PodMachine(make_pod("app"))
    machine.settle()
    machine.ending = Ending("Evicted", "low", grace_s=5, is_disruption=True)
    assert machine.settle() == ["stop app 5s", "stop sandbox s0"]
    status = machine.status()
    assert (status["phase"], status["reason"], status["message"]) == ("Failed", "Evicted", "low")
    condition = next(c for c in status["conditions"] if c["type"] == "DisruptionTarget")
    assert (condition["status"], condition["reason"], condition["message"]) == ("True", "TerminationByKubelet", "low")


# Admission


@pytest.mark.parametrize(
    ("pod", "conditions", "is_accepted"),
    [
        (make_pod(), (), True),
        (make_pod(), ("MemoryPressure",), False),
        (make_pod(app(memory="1Mi")), ("MemoryPressure",), True),
        (make_pod(tolerations=[{"operator": "Exists", "effect": "NoSchedule"}]), ("MemoryPressure",), True),
        (make_pod(app(memory="1Mi")), ("MemoryPressure", "DiskPressure"), False),
        (make_pod(priority=2_000_001_000), ("DiskPressure",), True),
    ],
)
def test_a_node_under_pressure_refuses_pods(pod, conditions, is_accepted):
    node = {"metadata": {"name": "n1"}, "spec": {}, "status": {"allocatable": {"memory": "1Gi", "pods": "9"}}}
    message = f"Pod was rejected: The node had condition: [{' '.join(conditions)}]. "
    wanted = None if is_accepted else Ending("Evicted", message, rejected=True)
    assert find_rejection(pod, node, [], NodePolicy(), conditions) == wanted


# Storage


@pytest.mark.parametrize(
    ("containers", "volumes", "used", "message"),
    [
        ([app(limit_ephemeral_storage="1Gi")], [], PodStorage({"app": GI}), ""),
        (
            [app(limit_ephemeral_storage="1Gi")],
            [],
            PodStorage({"app": GI}, {"data": 1}),
            "Pod ephemeral local storage usage exceeds the total limit of containers 1Gi. ",
        ),
        (
            [app(limit_ephemeral_storage="1Gi"), app("other", limit_ephemeral_storage="1Gi")],
            [],
            PodStorage({"app": GI + 1, "other": 0}),
            'Container app exceeded its local ephemeral storage limit "1Gi". ',
        ),
        (
            [app()],
            [{"name": "data", "emptyDir": {"sizeLimit": "10Mi"}}],
            PodStorage({}, {"data": 10 * MI + 1}),
            'Usage of EmptyDir volume "data" exceeds the limit "10Mi". ',
        ),
    ],
)
def test_pods_that_exceed_their_storage_limits(containers, volumes, used, message):
    pod = make_pod(*containers, volumes=volumes)
    assert has_storage_limits(pod)
    assert find_excess(pod, used) == (Ending("Evicted", message, grace_s=1.0) if message else None)


def test_the_kernel_enforces_the_limit_of_a_volume_in_memory():
    volume = {"name": "data", "emptyDir": {"sizeLimit": "10Mi", "medium": "Memory"}}
    assert not has_storage_limits(make_pod(volumes=[volume]))


# Images


def test_the_image_that_was_unused_for_the_longest_time_is_deleted_first():
    garbage = ImageGarbage(GarbageLimits(age_min_s=120))
    sizes = [("used", 1), ("recent", 2), ("old", 3), ("never", 4)]
    garbage.observe(sizes, {"used", "recent", "old"}, at(0))
    garbage.observe(sizes, {"used", "recent"}, at(60))
    garbage.observe([*sizes, ("new", 5)], {"used"}, at(100))
    assert garbage.list_unused(at(119)) == []
    assert [image.id for image in garbage.list_unused(at(120))] == ["never", "old", "recent"]


def test_images_are_deleted_until_the_low_threshold():
    garbage = ImageGarbage(GarbageLimits(85, 80))
    assert garbage.find_excess_bytes(16, 100) == 0
    assert garbage.find_excess_bytes(15, 100) == 5
    assert ImageGarbage(GarbageLimits(100, 80)).find_excess_bytes(0, 100) == 0
    assert "(90% of 10.0 GiB used)" in describe_failure(GI, 10 * GI, 5)
