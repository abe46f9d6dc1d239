"""The size that follows from the usage of pods. Each pod requests 100m, and the target is 50 %."""

import pytest

from k8sfromscratch.components.controller_manager.decisions.autoscaling.proposals import (
    InvalidMetric,
    Workload,
    propose,
)
from k8sfromscratch.components.controller_manager.decisions.autoscaling.types import Settings, Tolerances

CASES = {
    # name: (replicas, states of the pods, their usage in m, new size, reported percentage)
    "twice the target doubles the size": (2, "ready ready", (100, 100), 4, 100),
    "the size is rounded up": (3, "ready ready ready", (60, 60, 60), 4, 60),
    "half of the target halves the size": (4, "ready ready ready ready", (25, 25, 25, 25), 2, 25),
    "10 % above the target is tolerated": (2, "ready ready", (55, 55), 2, 55),
    "more than 10 % is not tolerated": (2, "ready ready", (56, 56), 3, 56),
    "10 % below the target is tolerated": (10, " ".join(["ready"] * 10), (45,) * 10, 10, 45),
    "the average counts, not the largest value": (2, "ready ready", (90, 10), 2, 50),
    "no usage leaves no pods": (2, "ready ready", (0, 0), 0, 0),
    # (100 + 100 + 0) / 300 = 66 % → ceil(3 × 66 / 50) = 4, and without the missing pod it would be 6
    "scaling up, a pod without metrics uses nothing": (3, "ready ready ready", (100, 100, None), 4, 100),
    # (10 + 10 + 100) / 300 = 40 % → ceil(3 × 40 / 50) = 3, and without the missing pod it would be 1
    "scaling down, a pod without metrics uses its request": (3, "ready ready ready", (10, 10, None), 3, 10),
    "scaling up, a pending pod uses nothing": (3, "ready ready pending", (100, 100, None), 4, 100),
    "scaling down, a pending pod does not count": (3, "ready ready pending", (10, 10, None), 1, 10),
    "a pod that became ready 5 s ago uses nothing": (3, "ready ready new", (100, 100, 900), 4, 100),
    "a pod that is starting uses nothing": (3, "ready ready starting", (100, 100, 900), 4, 100),
    "a pod that was never ready uses nothing": (3, "ready ready broken", (100, 100, 900), 4, 100),
    "a failed pod does not count": (2, "ready ready failed", (100, 100, None), 4, 100),
    "a deleted pod does not count": (2, "ready ready deleted", (100, 100, 0), 4, 100),
    # 60 / 100 → scale up. With the missing pods, (60 + 0 + 0) / 300 = 20 % would scale down.
    "assumptions cannot reverse the direction": (3, "ready ready ready", (60, None, None), 3, 60),
    # 100 / 50 → scale up. (100 + 0) / 200 = 50 % is the target.
    "the corrected usage is tolerated": (2, "ready ready", (100, None), 2, 100),
}


@pytest.mark.parametrize(("replicas", "states", "usage", "size", "percent"), CASES.values(), ids=CASES)
def test_the_utilization_sets_the_size(autoscaling, cpu, replicas, states, usage, size, percent) -> None:
    proposal = propose(cpu, autoscaling.usage(*usage), workload(autoscaling, replicas, states))
    assert proposal.replicas == size
    assert proposal.status["resource"]["current"]["averageUtilization"] == percent


def workload(autoscaling, replicas, states, tolerances=Tolerances(0.1, 0.1)):
    pods = autoscaling.pods(*states.split())
    return Workload(replicas, replicas, pods, tolerances, Settings(), autoscaling.now)


def test_the_tolerance_can_differ_by_direction(autoscaling, cpu) -> None:
    precise_up = workload(autoscaling, 20, " ".join(["ready"] * 20), Tolerances(down=0.2, up=0.0))
    assert propose(cpu, autoscaling.usage(*[51] * 20), precise_up).replicas == 21
    assert propose(cpu, autoscaling.usage(*[41] * 20), precise_up).replicas == 20
    assert propose(cpu, autoscaling.usage(*[39] * 20), precise_up).replicas == 16


def test_memory_counts_from_the_start_of_a_pod(autoscaling) -> None:
    """Only the use of CPU is higher during the start."""
    target = {"type": "AverageValue", "averageValue": "16Mi"}
    metric = {"type": "Resource", "resource": {"name": "memory", "target": target}}
    proposal = propose(metric, autoscaling.usage(0, 0, memory="32Mi"), workload(autoscaling, 2, "ready starting"))
    assert proposal.replicas == 4
    assert proposal.metric == "memory resource"
    assert proposal.status == {"type": "Resource", "resource": {"name": "memory", "current": {"averageValue": "32Mi"}}}


def test_one_container_can_set_the_size(autoscaling) -> None:
    pod, usage = autoscaling.pod("p0"), autoscaling.usage(100)
    pod["spec"]["containers"].append({"name": "proxy", "resources": {"requests": {"cpu": "1"}}})
    usage["items"][0]["containers"].append({"name": "proxy", "usage": {"cpu": "0"}})
    source = {"name": "cpu", "container": "c", "target": {"type": "Utilization", "averageUtilization": 50}}
    only = Workload(1, 1, [pod], Tolerances(0.1, 0.1), Settings(), autoscaling.now)
    proposal = propose({"type": "ContainerResource", "containerResource": source}, usage, only)
    assert proposal.replicas == 2
    assert proposal.metric == "cpu container resource utilization (percentage of request)"
    current = {"averageUtilization": 100, "averageValue": "100m"}
    assert proposal.status["containerResource"] == {"name": "cpu", "container": "c", "current": current}


def test_the_request_of_the_whole_pod_has_priority(autoscaling, cpu) -> None:
    pod = autoscaling.pod("p0", request=None)
    pod["spec"]["resources"] = {"requests": {"cpu": "200m"}}
    only = Workload(1, 1, [pod], Tolerances(0.1, 0.1), Settings(), autoscaling.now)
    assert propose(cpu, autoscaling.usage(200), only).replicas == 2


def test_sidecars_count_and_other_init_containers_do_not(autoscaling, cpu) -> None:
    pod = autoscaling.pod("p0")
    sidecar = {"name": "s", "restartPolicy": "Always", "resources": {"requests": {"cpu": "100m"}}}
    pod["spec"]["initContainers"] = [{"name": "i"}, sidecar]
    only = Workload(1, 1, [pod], Tolerances(0.1, 0.1), Settings(), autoscaling.now)
    assert propose(cpu, autoscaling.usage(200), only).status["resource"]["current"]["averageUtilization"] == 100


@pytest.mark.parametrize(
    ("pods", "usage", "message"),
    [
        ([], (1,), "no pods returned by selector while calculating replica count"),
        (["pending"], (1,), "did not receive metrics for targeted pods (pods might be unready)"),
        (["ready"], (), "no metrics returned from resource metrics API"),
    ],
)
def test_a_metric_without_values_proposes_nothing(autoscaling, cpu, pods, usage, message) -> None:
    with pytest.raises(InvalidMetric) as caught:
        propose(cpu, autoscaling.usage(*usage), workload(autoscaling, 1, " ".join(pods)))
    assert caught.value.reason == "FailedGetResourceMetric"
    assert str(caught.value).startswith("failed to get cpu utilization: ") and str(caught.value).endswith(message)


def test_a_container_without_a_request_has_no_utilization(autoscaling, cpu) -> None:
    only = Workload(1, 1, [autoscaling.pod("p0", request=None)], Tolerances(0.1, 0.1), Settings(), autoscaling.now)
    with pytest.raises(InvalidMetric, match="missing request for cpu in container c of Pod p0"):
        propose(cpu, autoscaling.usage(100), only)


def test_a_malformed_answer_is_an_unavailable_metric(autoscaling, cpu) -> None:
    answer = autoscaling.usage(100)
    del answer["items"][0]["timestamp"]
    with pytest.raises(InvalidMetric, match="malformed answer"):
        propose(cpu, answer, workload(autoscaling, 1, "ready"))
