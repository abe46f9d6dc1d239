"""Which pods preemption evicts, if several evictions help."""

from collections.abc import Mapping

from k8sfromscratch.components.scheduler.decisions.algorithm import Unschedulable, schedule
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.disruption_budgets import read_budget
from k8sfromscratch.components.scheduler.decisions.preemption import NOT_STARTED, Eviction, preempt
from k8sfromscratch.core.scheduling.pod import PodInfo
from tests.support.cluster.scheduler.objects import Objects


def evict(cluster: ClusterState, pod: PodInfo, started: Mapping[str, str] | None = None) -> Eviction:
    failure = schedule(pod, cluster, tie=lambda n: 0)
    assert isinstance(failure, Unschedulable)
    eviction = preempt(
        pod, cluster, failure, tie=lambda n: 0, started_at=lambda other: (started or {}).get(other.name, NOT_STARTED)
    )
    assert eviction is not None
    return eviction


def names(eviction: Eviction) -> set[str]:
    return {victim.name for victim in eviction.victims}


def add_budget(cluster: ClusterState, app: str, allowed: int, disrupted: Mapping[str, str] | None = None) -> None:
    budget = {
        "spec": {"selector": {"matchLabels": {"app": app}} if app else {}},
        "status": {"disruptionsAllowed": allowed, "disruptedPods": disrupted},
    }
    cluster.set_budget("default", f"budget-{app}", read_budget(budget))


def test_pods_with_a_budget_are_evicted_last(objects: Objects) -> None:
    cluster = objects.cluster(objects.node("a", cpu="4"))
    for name, app, priority in (("db-0", "db", 0), ("db-1", "db", 0), ("web-0", "web", 5), ("web-1", "web", 5)):
        cluster.add_pod(objects.pod(name, "1", app=app, priority=priority), "a")
    assert names(evict(cluster, objects.pod("urgent", "2", priority=10))) == {"db-0", "db-1"}
    add_budget(cluster, "db", allowed=0)
    eviction = evict(cluster, objects.pod("urgent", "2", priority=10))
    assert (names(eviction), eviction.violations) == ({"web-0", "web-1"}, 0)
    add_budget(cluster, "db", allowed=1)
    assert names(evict(cluster, objects.pod("urgent", "2", priority=10))) == {"db-0", "web-1"}
    eviction = evict(cluster, objects.pod("urgent", "4", priority=10))
    assert (len(eviction.victims), eviction.violations) == (4, 1), "there is no other way"
    add_budget(cluster, "db", allowed=0, disrupted={"db-0": "2026-01-01T00:00:00Z", "db-1": "2026-01-01T00:00:00Z"})
    assert names(evict(cluster, objects.pod("urgent", "2", priority=10))) == {"db-0", "db-1"}


def test_a_node_without_a_violated_budget_is_better(objects: Objects) -> None:
    cluster = objects.cluster(objects.node("a"), objects.node("b"))
    cluster.add_pod(objects.pod("db", "4", app="db", priority=0), "a")
    cluster.add_pod(objects.pod("web", "4", app="web", priority=5), "b")
    assert evict(cluster, objects.pod("urgent", "4", priority=10)).node == "a"
    add_budget(cluster, "db", allowed=0)
    assert evict(cluster, objects.pod("urgent", "4", priority=10)).node == "b"
    cluster.set_budget("default", "budget-db", None)
    assert not cluster.budgets
    add_budget(cluster, "", allowed=0)
    assert evict(cluster, objects.pod("urgent", "4", priority=10)).node == "a", "an empty selector protects no pod"


def test_few_victims_are_better_than_a_low_sum_of_priorities(objects: Objects) -> None:
    cluster = objects.cluster(objects.node("a"), objects.node("b"))
    for number, priority in enumerate((5, 1, 1, 1)):
        cluster.add_pod(objects.pod(f"a{number}", "1", priority=priority), "a")
    for number, priority in enumerate((5, 4)):
        cluster.add_pod(objects.pod(f"b{number}", "2", priority=priority), "b")
    assert evict(cluster, objects.pod("urgent", "4", priority=10)).node == "b"


def test_pods_that_started_late_are_evicted_first(objects: Objects) -> None:
    cluster = objects.cluster(objects.node("a"), objects.node("b"))
    for name, node in (("a0", "a"), ("a1", "a"), ("b0", "b"), ("b1", "b")):
        cluster.add_pod(objects.pod(name, "2"), node)
    started = {"a0": "2026-01-01T00:00:00Z", "a1": "2026-01-04T00:00:00Z", "b0": "2026-01-05T00:00:00Z"}
    assert names(
        evict(cluster, objects.pod("urgent", "2", priority=10), {**started, "b1": "2026-01-02T00:00:00Z"})
    ) == {"b0"}
    assert evict(cluster, objects.pod("urgent", "4", priority=10), started).node == "b"
