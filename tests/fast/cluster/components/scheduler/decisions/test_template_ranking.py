"""Cached results never change a decision: a cluster with a cache decides like a new cluster."""

import copy
from typing import Any

import hypothesis.strategies as st
import pytest
from hypothesis import given, settings

from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, Unschedulable, schedule
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState
from k8sfromscratch.components.scheduler.decisions.topology_spread import default_constraints
from tests.support.cluster.scheduler.objects import Objects
from tests.support.effort import choose

KINDS = ("plain", "large", "selective", "affine", "apart", "spread", "soft", "port", "dearest")


def spec_of(objects, kind: str) -> dict[str, Any]:
    preferred = [
        {"weight": 5, "preference": {"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}}
    ]
    return {
        "large": {"cpu": "3"},
        "selective": {"affinity": {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}},
        "affine": {"affinity": objects.near("plain")},
        "apart": {"affinity": objects.apart("apart")},
        "spread": {"topologySpreadConstraints": [{**objects.spread("spread"), "nodeTaintsPolicy": "Honor"}]},
        "soft": {"topologySpreadConstraints": [objects.spread("soft", "ScheduleAnyway")]},
        "port": {"containers": [{"name": "c", "image": "app:v1", "ports": [{"containerPort": 80, "hostPort": 80}]}]},
        "dearest": {"tolerations": [{"operator": "Exists"}]},
    }.get(kind, {})


def rebuilt(nodes: dict[str, dict], placed: dict[str, tuple[Any, str]]) -> ClusterState:
    cluster = ClusterState()
    for node in nodes.values():
        cluster.set_node(node)
    for pod, node_name in placed.values():
        cluster.add_pod(pod, node_name)
    return cluster


def decided(pod, cluster: ClusterState) -> tuple[set[str], str]:
    """Returns all equally good nodes, or the message."""
    soft = () if pod.spread else default_constraints({"matchLabels": pod.labels})
    counts: list[int] = []
    first = schedule(pod, cluster, tie=lambda n: counts.append(n) or 0, soft_spread=soft)
    if isinstance(first, Unschedulable):
        return set(), first.message()
    others = [
        schedule(pod, cluster, tie=lambda n, pick=pick: pick, soft_spread=soft)
        for pick in range(counts[0] if counts else 1)
    ]
    return {each.node for each in others if isinstance(each, Placed)}, ""


steps = st.lists(
    st.one_of(
        st.tuples(st.just("pods"), st.sampled_from(KINDS), st.integers(1, 4)),
        st.tuples(st.just("end"), st.integers(0, 30), st.just(0)),
        st.tuples(
            st.just("node"),
            st.integers(0, 5),
            st.sampled_from(("gone", "taint", "dislike", "ssd", "cordon", "zone", "plain")),
        ),
    ),
    max_size=25,
)


@settings(max_examples=choose(20, search=150))
@given(steps)
def test_decisions_equal_those_of_a_new_cluster(objects: Objects, history):
    nodes = {f"n{number}": objects.node(f"n{number}", zone=f"z{number % 3}") for number in range(5)}
    placed: dict[str, tuple[Any, str]] = {}
    cluster = rebuilt(nodes, placed)
    serial = 0
    for action, what, detail in history:
        if action == "pods":
            for _ in range(detail):
                serial += 1
                spec = spec_of(objects, what)
                pod = objects.pod(f"p{serial}", **{"cpu": "500m", "app": what, **spec})
                found, message = decided(pod, cluster)
                assert (found, message) == decided(pod, rebuilt(nodes, placed))
                if found:
                    placed[pod.key] = pod, min(found)
                    cluster.add_pod(pod, min(found))
        elif action == "end" and placed:
            key = list(placed)[what % len(placed)]
            del placed[key]
            cluster.remove_pod(key)
        elif action == "node":
            name = f"n{what}"
            if detail == "gone":
                cluster.remove_node(name)
                nodes.pop(name, None)
                placed = {key: entry for key, entry in placed.items() if entry[1] != name}
                continue
            effects = {"taint": "NoSchedule", "dislike": "PreferNoSchedule"}
            spec = (
                {"taints": [{"key": "k", "effect": effects[detail]}]}
                if detail in effects
                else {"unschedulable": detail == "cordon"}
            )
            labels = {"disk": "ssd"} if detail == "ssd" else {}
            nodes[name] = objects.node(name, zone="z9" if detail == "zone" else f"z{what % 3}", labels=labels, **spec)
            cluster.set_node(copy.deepcopy(nodes[name]))


@pytest.mark.parametrize("kind", KINDS)
def test_the_second_pod_of_a_template_recomputes_only_one_node(objects: Objects, kind, monkeypatch: pytest.MonkeyPatch):
    from k8sfromscratch.components.scheduler.decisions import scores

    cluster = objects.cluster(*(objects.node(f"n{number}", zone=f"z{number % 3}") for number in range(20)))
    computed: list[int] = []
    fit_score = scores.fit_score

    def counted(pod, cluster, rows):
        values = fit_score(pod, cluster, rows)
        computed.append(len(values))
        return values

    monkeypatch.setattr(scores, "fit_score", counted)
    for number in range(3):
        pod = objects.pod(
            f"p{number}", **{"cpu": "500m", "app": "plain" if kind == "affine" else kind, **spec_of(objects, kind)}
        )
        result = schedule(pod, cluster, tie=lambda n: 0)
        assert isinstance(result, Placed)
        cluster.add_pod(pod, result.node)
    assert computed == [20, 1, 1]
