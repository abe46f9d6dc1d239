"""The ranking for a pod template selects exactly the node that a comparison of all nodes selects."""

from collections.abc import Iterator
from typing import Any

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from k8sfromscratch.components.scheduler.decisions import ranking, scores
from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, compare_all_nodes, node_rows, schedule
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.topology_spread import default_constraints
from tests.support.cluster.scheduler.objects import Objects
from tests.support.effort import choose

ZONE, HOSTNAME = "topology.kubernetes.io/zone", "kubernetes.io/hostname"
DISKS = {"nvme": 50, "ssd": 5}
SSD = [{"weight": 5, "preference": {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}}]


@pytest.fixture(scope="module", autouse=True)
def rank_at_once() -> Iterator[None]:
    """Enables the ranking for the first pod of a template."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ranking, "PLAIN_FIRST", 0)
        yield


def pod_specs(objects) -> dict[str, dict[str, Any]]:
    return {
        "small": {"cpu": "500m"},
        "large": {"cpu": "1500m", "memory": "20Gi"},
        "without requests": {},
        "tolerant": {"cpu": "500m", "tolerations": [{"operator": "Exists"}]},
        "prefers ssd": {
            "cpu": "500m",
            "affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": SSD}},
        },
        "needs ssd": {"cpu": "500m", "nodeSelector": {"disk": "ssd"}},
        "soft zones": {"cpu": "500m", "topologySpreadConstraints": [objects.spread("web", "ScheduleAnyway")]},
        "soft nodes": {
            "topologySpreadConstraints": [
                objects.spread("web", "ScheduleAnyway", key) for key in (HOSTNAME, ZONE, "rack")
            ]
        },
        "hard zones": {"cpu": "500m", "topologySpreadConstraints": [objects.spread("web")]},
        "apart": {"affinity": objects.apart("db")},
        "near": {"affinity": objects.near("web")},
        "port": {"containers": [{"name": "c", "image": "app:v1", "ports": [{"containerPort": 80, "hostPort": 80}]}]},
    }


node_changes = st.fixed_dictionaries(
    {
        "cpu": st.sampled_from(("2", "4")),
        "zone": st.sampled_from(("", "a", "b", "c")),
        "labels": st.sampled_from(({}, {}, {"disk": "ssd"}, {"rack": "1"}, {HOSTNAME: "same"})),
        "taints": st.sampled_from(
            ([], [], [{"key": "k", "effect": "NoSchedule"}], [{"key": "k", "effect": "PreferNoSchedule"}])
        ),
        "unschedulable": st.sampled_from((False, False, False, True)),
    }
)
KINDS = (
    "small",
    "large",
    "without requests",
    "tolerant",
    "prefers ssd",
    "needs ssd",
    "soft zones",
    "soft nodes",
    "hard zones",
    "apart",
    "near",
    "port",
)
events = st.one_of(
    st.tuples(
        st.just("schedule"),
        st.sampled_from(KINDS),
        st.sampled_from(("web", "db")),
        st.integers(1, 8),
        st.integers(0, 1000),
    ),
    st.tuples(st.just("delete pod"), st.integers(0, 1000)),
    st.tuples(st.just("set node"), st.integers(0, 11), node_changes, st.booleans()),
    st.tuples(st.just("remove node"), st.integers(0, 11)),
)


@settings(max_examples=choose(40, search=300))
@given(st.lists(node_changes, min_size=1, max_size=10), st.lists(events, max_size=25))
def test_the_ranking_selects_the_node_that_a_comparison_of_all_selects(objects: Objects, nodes, history):
    specs = pod_specs(objects)
    cluster = ClusterState()

    def set_node(number: int, change: dict, has_image: bool = False) -> None:
        node = objects.node(f"n{number}", **change)
        node["status"]["images"] = [{"names": ["app:v1"], "sizeBytes": 900_000_000}] if has_image else []
        cluster.set_node(node)

    for number, change in enumerate(nodes):
        set_node(number, change)
    for serial, (event, *details) in enumerate(history):
        if event == "schedule":
            kind, app, count, pick = details
            for number in range(count):
                pod = objects.pod(f"p{serial}-{number}", app=app, **specs[kind])
                options = {
                    "tie": lambda n, pick=pick + number: pick % n,
                    "soft_spread": (
                        () if pod.spread or pick % 3 == 0 else default_constraints({"matchLabels": {"app": app}})
                    ),
                    "preferred": f"n{pick}" if pick < 12 else "",
                }
                expected = compare_all_nodes(pod, cluster, **options)
                found = schedule(pod, cluster, **options)
                if not isinstance(expected, Placed):
                    assert not isinstance(found, Placed) and found.message() == expected.message()
                    break
                assert found == expected
                cluster.add_pod(pod, expected.node)
        elif event == "delete pod" and cluster.pod_row:
            cluster.remove_pod(list(cluster.pod_row)[details[0] % len(cluster.pod_row)])
        elif event == "set node":
            set_node(*details)
        elif event == "remove node":
            cluster.remove_node(f"n{details[0]}")


def web_pods(objects, count: int):
    return [objects.pod(f"p{number}", "100m", app="web") for number in range(count)]


def zoned_cluster(objects, nodes: int) -> ClusterState:
    return objects.cluster(*(objects.node(f"n{number}", zone=f"z{number % 3}") for number in range(nodes)))


def test_the_next_pods_do_not_score_all_nodes_again(objects: Objects, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = zoned_cluster(objects, 300)
    soft_spread = default_constraints({"matchLabels": {"app": "web"}})
    scored: list[int] = []
    fit_score = scores.fit_score

    def counted(pod, cluster, rows):
        values = fit_score(pod, cluster, rows)
        scored.append(len(values))
        return values

    monkeypatch.setattr(scores, "fit_score", counted)
    for pod in web_pods(objects, 100):
        result = schedule(pod, cluster, tie=lambda n: n // 2, soft_spread=soft_spread)
        assert isinstance(result, Placed)
        cluster.add_pod(pod, result.node)
    assert scored == [300, 1], "all nodes once, then one of the nodes with one pod"


@pytest.mark.parametrize(("kinds_max", "is_ranked"), [(3, True), (2, False)])
def test_no_ranking_is_used_if_there_are_too_many_kinds_of_nodes(
    objects: Objects, monkeypatch: pytest.MonkeyPatch, kinds_max, is_ranked
):
    monkeypatch.setattr(ranking, "KINDS_MAX", kinds_max)
    cluster = zoned_cluster(objects, 6)
    soft_spread = default_constraints({"matchLabels": {"app": "web"}})
    pod = web_pods(objects, 1)[0]
    found = ranking.find_ranking(pod, cluster, lambda: node_rows(pod, cluster), soft_spread)
    assert (found is not None) == is_ranked
    assert schedule(pod, cluster, tie=lambda n: n - 1, soft_spread=soft_spread) == Placed("n5", 6)


def place_two(objects, cluster: ClusterState, **spec: Any) -> list[str]:
    """Returns the nodes of two pods. The first one fills its node."""
    soft_spread = default_constraints({"matchLabels": {"app": "web"}})
    nodes = []
    for number in range(2):
        pod = objects.pod(f"new{number}", app="web", **spec)
        result = schedule(pod, cluster, tie=lambda n: 0, soft_spread=soft_spread)
        assert result == compare_all_nodes(pod, cluster, tie=lambda n: 0, soft_spread=soft_spread)
        assert isinstance(result, Placed)
        cluster.add_pod(pod, result.node)
        nodes.append(result.node)
    return nodes


def test_full_nodes_do_not_count_for_the_weight_of_a_constraint(objects: Objects) -> None:
    running_and_free = {"n0": ("a", 0, 1), "n1": ("b", 3, 2), "n2": ("a", 1, 1), "n3": ("a", 4, 8)}
    cluster = objects.cluster(
        *(
            objects.node(name, zone=zone, pods=str(running + free))
            for name, (zone, running, free) in running_and_free.items()
        )
    )
    for name, (_, running, _) in running_and_free.items():
        for number in range(running):
            cluster.add_pod(objects.pod(f"{name}-{number}", app="web"), name)
    assert place_two(objects, cluster) == ["n0", "n1"], "with the weights of four nodes, the second is n2"


def test_preferences_are_normalized_by_the_best_feasible_node(objects: Objects) -> None:
    terms = [
        {"weight": weight, "preference": {"matchExpressions": [{"key": "disk", "operator": "In", "values": [disk]}]}}
        for disk, weight in DISKS.items()
    ]
    cluster = objects.cluster(
        objects.node("n0", pods="1", labels={"disk": "nvme"}),
        objects.node("n1", labels={"disk": "ssd"}),
        objects.node("n2", labels={"disk": "tape"}),
    )
    cluster.add_pod(objects.pod("other", "3"), "n1")
    affinity = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": terms}}
    assert place_two(objects, cluster, cpu="500m", affinity=affinity) == [
        "n0",
        "n1",
    ], "beside n0, the preference for n1 hardly counts"
