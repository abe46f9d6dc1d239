"""The cost of a scheduling decision does not depend on the number of nodes."""

from functools import partial

import pytest

from k8sfromscratch.components.scheduler.decisions.algorithm import Placed
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.nominations import Nominations, Refused
from k8sfromscratch.components.scheduler.decisions.queue import Queue
from k8sfromscratch.components.scheduler.decisions.topology_spread import default_constraints
from tests.support.checks.instructions import count_instructions
from tests.support.cluster.scheduler.objects import Objects
from tests.support.effort import choose

FEW = choose(200, search=500)
MANY = choose(500, search=5000)
IMAGES = [{"names": ["app:v1"], "sizeBytes": 300_000_000}]


@pytest.fixture(scope="module")
def clusters(objects: Objects) -> dict[int, ClusterState]:
    """Returns clusters whose nodes are full, have the image, and run pods with host ports, affinity and anti-affinity.

    The last ten nodes have free resources.
    """
    made = {}
    for size in (FEW, MANY):
        cluster = made[size] = ClusterState()
        for number in range(size):
            is_full = number < size - 10
            node = objects.node(f"n{number}", zone=f"z{number % 3}", labels={"room": "none" if is_full else "some"})
            node["status"]["images"] = IMAGES
            cluster.set_node(node)
            port = {"name": "c", "image": "agent:v1", "ports": [{"containerPort": 80, "hostPort": 80}]}
            cluster.add_pod(
                objects.pod(f"agent{number}", app="agent", containers=[port], affinity=objects.apart("agent")),
                f"n{number}",
            )
            if is_full:
                cluster.add_pod(objects.pod(f"low{number}", "4", app="low", affinity=objects.near("low")), f"n{number}")
    return made


DECISIONS = {
    "placed": ({"cpu": "1"}, Placed),
    "placed near others": ({"cpu": "1", "affinity": "near"}, Placed),
    "placed apart from others": ({"cpu": "1", "affinity": "apart"}, Placed),
    "placed evenly": ({"cpu": "1", "spread": True}, Placed),
    "too large": ({"cpu": "5"}, Refused),
    "no such node": ({"nodeSelector": {"disk": "tape"}}, Refused),
    "port taken": (
        {"containers": [{"name": "c", "image": "i", "ports": [{"containerPort": 80, "hostPort": 80}]}]},
        Refused,
    ),
    "too close": ({"app": "agent"}, Refused),
    "preempts": ({"cpu": "4", "priority": 10, "nodeSelector": {"room": "none"}}, Refused),
    "preempts by trying": (
        {"cpu": "4", "priority": 10, "affinity": "apart", "nodeSelector": {"room": "none"}},
        Refused,
    ),
}
"""The last one needs more time than all others together."""


def _decide(queue: Queue) -> None:
    queue.move("pod-assigned", 1.0)
    queue.pop(1.0)
    queue.next_wake()
    queue.pending()


@pytest.mark.parametrize("name", choose(list(DECISIONS)[:-1], search=list(DECISIONS)))
def test_a_decision_costs_the_same_on_more_nodes(objects: Objects, clusters: dict[int, ClusterState], name):
    given, expected = DECISIONS[name]
    given = {"app": "web", **given}
    if given.pop("spread", False):
        given["topologySpreadConstraints"] = [objects.spread("web")]
    if given.get("affinity"):
        given["affinity"] = objects.near("low") if given["affinity"] == "near" else objects.apart("web")
    spent = {}
    for size, cluster in clusters.items():
        nominations = Nominations(cluster)
        soft = default_constraints({"matchLabels": {"app": "web"}})
        pods = [objects.pod(f"{name}-{number}", **given) for number in range(2)]
        results = []
        spent[size] = count_instructions(
            lambda: results.extend(nominations.decide(pod, tie=lambda n: 0, soft_spread=soft) for pod in pods)  # noqa: B023
        )
        assert all(isinstance(result, expected) for result in results), results
        assert all(result.eviction is not None for result in results if name.startswith("preempts"))
        for pod in pods:
            nominations.remove(pod.key)
    assert spent[MANY] <= spent[FEW] * 1.1 + 100


def test_an_event_does_not_process_pods_that_it_cannot_help(objects: Objects) -> None:
    spent = {}
    for size in (FEW, MANY):
        queue = Queue()
        for number in range(size):
            queue.add(objects.pod(f"p{number}"), 0.0)
        while (waiting := queue.pop(0.0)) is not None:
            queue.failed(waiting.pod.key, frozenset({"NodeResourcesFit"}), 0.0)
        queue.add(objects.pod("next"), 1.0)
        spent[size] = count_instructions(partial(_decide, queue))
    assert spent[MANY] <= spent[FEW] + 100, "the garbage collector can add a few instructions to either"


def test_the_reasons_of_a_pod_with_thousands_of_resources_are_limited(objects: Objects) -> None:
    cluster, wanted = ClusterState(), {f"example.com/r{number}": "1" for number in range(2000)}
    cluster.set_node(objects.node("plain"))
    nearly = objects.node("nearly")
    nearly["status"]["allocatable"] |= wanted | {"example.com/r1999": "0"}
    cluster.set_node(nearly)
    pod = objects.pod("p", containers=[{"name": "c", "image": "i", "resources": {"requests": wanted}}])
    result = Nominations(cluster).decide(pod, tie=lambda count: 0)
    assert isinstance(result, Refused)
    assert result.message().count("1 Insufficient example.com/") == 100
    assert "2 node(s) lacked further resources. preemption" in result.message()
