"""Nominations: resources that preemption frees are reserved for the pod that requested them."""

from k8sfromscratch.components.scheduler.decisions.algorithm import Placed
from k8sfromscratch.components.scheduler.decisions.nominations import Nominations, Refused
from tests.support.cluster.scheduler.objects import Objects


def first(count: int) -> int:
    return 0


def full_cluster(objects, nodes: int):
    """Each node is full and runs one pod with low priority."""
    cluster = objects.cluster(*(objects.node(f"n{number}") for number in range(nodes)))
    for number in range(nodes):
        cluster.add_pod(objects.pod(f"low{number}", "4"), f"n{number}")
    return cluster


def evicted(nominations, pod):
    result = nominations.decide(pod, tie=first)
    assert isinstance(result, Refused) and result.eviction is not None
    return result.eviction


def test_each_pod_evicts_pods_on_a_different_node(objects: Objects) -> None:
    cluster = full_cluster(objects, 3)
    nominations = Nominations(cluster)
    urgent = [objects.pod(f"high{number}", "3", priority=10) for number in range(3)]
    evictions = [evicted(nominations, pod) for pod in urgent]
    assert {eviction.node for eviction in evictions} == {"n0", "n1", "n2"}
    assert sorted(victim.name for eviction in evictions for victim in eviction.victims) == ["low0", "low1", "low2"]
    for pod, eviction in zip(urgent, evictions, strict=True):
        again = nominations.decide(pod, tie=first)
        assert isinstance(again, Refused) and again.eviction is None, "it waits for its victims"
        cluster.remove_pod(eviction.victims[0].key)
        assert nominations.decide(pod, tie=first) == Placed(eviction.node, 1)
        cluster.add_pod(pod, eviction.node)


def test_reserved_resources_are_not_available_for_the_same_or_a_lower_priority(objects: Objects) -> None:
    cluster = full_cluster(objects, 1)
    nominations = Nominations(cluster)
    victims = evicted(nominations, objects.pod("high", "3", priority=10)).victims
    cluster.remove_pod(victims[0].key)
    for priority in (0, 10):
        assert isinstance(nominations.decide(objects.pod("late", "2", priority=priority), tie=first), Refused)
    assert nominations.decide(objects.pod("small", "1", priority=0), tie=first) == Placed("n0", 1)
    assert nominations.decide(objects.pod("higher", "4", priority=11), tie=first) == Placed("n0", 1)
    assert nominations.node_of("default/high") == "n0", "a decision leaves other nominations as they were"


def test_a_pod_with_higher_priority_gets_the_reserved_resources(objects: Objects) -> None:
    nominations = Nominations(full_cluster(objects, 1))
    assert [victim.name for victim in evicted(nominations, objects.pod("high", "4", priority=10)).victims] == ["low0"]
    assert evicted(nominations, objects.pod("higher", "4", priority=11)).victims == (), (
        "its victim is being deleted already"
    )
    assert (nominations.node_of("default/high"), nominations.node_of("default/higher")) == ("", "n0")


def test_affinity_ignores_nominated_pods(objects: Objects) -> None:
    cluster = objects.cluster(objects.node("n0", zone="a"), objects.node("n1", zone="b"))
    nominations = Nominations(cluster)
    nominations.add(objects.pod("db", "1", app="db", priority=10), "n0")
    near_db = objects.pod("web", affinity=objects.near("db"))
    result = nominations.decide(near_db, tie=first)
    assert isinstance(result, Refused)
    assert result.failure.message() == "0/2 nodes are available: 2 node(s) didn't match pod affinity rules."
    assert "default/db" in cluster.pod_row


def test_a_nomination_counts_after_its_node_was_added(objects: Objects) -> None:
    """After a restart, the scheduler may see the pod before the node."""
    cluster = objects.cluster()
    nominations = Nominations(cluster)
    nominations.add(objects.pod("high", "3", priority=10), "n0")
    cluster.set_node(objects.node("n0"))
    nominations.node_added("n0")
    assert isinstance(nominations.decide(objects.pod("low", "2"), tie=first), Refused)


def test_the_message_explains_why_no_pod_is_evicted(objects: Objects) -> None:
    cluster = objects.cluster(*map(objects.node, ("equal", "mixed", "rival")), objects.node("small", cpu="1"))
    for name, node, cpu, priority in (("a", "equal", "4", 5), ("b", "mixed", "2", 5), ("c", "mixed", "1", 0)):
        cluster.add_pod(objects.pod(name, cpu, priority=priority), node)
    cluster.add_pod(objects.pod("d", app="db", priority=5), "rival")
    cluster.add_pod(objects.pod("e", "4", priority=0), "rival")

    def explain(**spec) -> str:
        pod = objects.pod("new", "3", priority=5, affinity=objects.apart("db"), **spec)
        result = Nominations(cluster).decide(pod, tie=first)
        assert isinstance(result, Refused)
        return result.message().removeprefix("0/4 nodes are available: 4 Insufficient cpu. preemption: ")

    assert explain() == (
        "0/4 nodes are available: 1 Insufficient cpu, 1 No preemption victims found for incoming pod, 1 Preemption is"
        " not helpful for scheduling, 1 node(s) didn't match pod anti-affinity rules."
    )
    assert explain(preemptionPolicy="Never") == "not eligible due to preemptionPolicy=Never."
    assert len(cluster.pod_row) == 5
