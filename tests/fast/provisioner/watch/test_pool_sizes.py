"""Pools grow for pods that would fit, shrink if their pods fit elsewhere, and keep their size in `apply`."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

from k8sfromscratch.api.registry import DAEMON_SETS, NODES, POD_DISRUPTION_BUDGETS, PODS, STATEFUL_SETS
from k8sfromscratch.components.kubelet.simulated.kubelet import node_object
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.state_directory import StateDirectory
from k8sfromscratch.provisioning.providers.pool_sizes import keep_sizes
from k8sfromscratch.provisioning.providers.spec import parse_spec
from k8sfromscratch.provisioning.watch.decisions import pools
from k8sfromscratch.provisioning.watch.decisions.sizes import Pool
from k8sfromscratch.tools.explain.types import Snapshot
from tests.support.provisioner.watch.simulation import Killed, simulate

NOW = datetime(2026, 1, 1, tzinfo=UTC)
NEXT = {"metadata": {"name": "big-1", "labels": {"size": "big"}}, "status": {"allocatable": {"memory": "4Gi"}}}


def build_node(name: str) -> dict[str, Any]:
    node = node_object(name, "192.0.2.1", "10.0.0.0/24", NOW)
    node["status"]["allocatable"]["memory"] = "1Gi"
    return node


def build_spec(memory: str, **fields: Any) -> dict[str, Any]:
    return {"containers": [{"name": "c", "image": "i", "resources": {"requests": {"memory": memory}}}], **fields}


def build_pod(name: str, memory: str, kind: str = "ReplicaSet", **fields: Any) -> dict[str, Any]:
    owners = [{"kind": kind, "name": "o", "uid": "o", "controller": True}] if kind else []
    metadata = {"name": name, "namespace": "default", "uid": name, "labels": {"app": "a"}, "ownerReferences": owners}
    return {"metadata": metadata, "spec": build_spec(memory, **fields)}


@pytest.mark.parametrize(
    ("pod", "daemon_memory", "is_added"),
    [
        (build_pod("p", "3Gi"), "1Mi", True),
        (build_pod("p", "1Mi", nodeSelector={"size": "big", "kubernetes.io/os": "linux"}), "1Mi", True),
        (build_pod("p", "5Gi"), "1Mi", False),
        (build_pod("p", "3Gi"), "2Gi", False),
        (build_pod("p", "3Gi", nodeSelector={"size": "small"}), "1Mi", False),
        (build_pod("fits-already", "1Mi"), "1Mi", False),
    ],
)
def test_a_machine_is_added_only_if_it_helps(pod: dict, daemon_memory: str, is_added: bool) -> None:
    daemon_set = {
        "metadata": {"name": "d", "namespace": "x"},
        "spec": {"template": {"spec": build_spec(daemon_memory)}},
    }
    view = Snapshot(NOW, {NODES: [build_node("a")], DAEMON_SETS: [daemon_set]})
    assert (pools.find_fitting_pod(Pool("big", (), False, NEXT), [pod], view) is pod) == is_added


@pytest.mark.parametrize(
    ("memories", "kind", "allowed", "need"),
    [
        (["400Mi", "400Mi"], "ReplicaSet", 1, ""),
        (["600Mi", "600Mi"], "ReplicaSet", 1, "fits on no other node"),
        (["1Mi"], "", 1, "would lose its work"),
        (["1Mi"], "Job", 1, "would lose its work"),
        (["1Mi"], "ReplicaSet", 0, "budget"),
    ],
)
def test_a_machine_stays_for_its_pods(memories: list[str], kind: str, allowed: int, need: str) -> None:
    leaving = [build_pod(f"p{n}", memory, kind, nodeName="b") for n, memory in enumerate(memories)]
    budget = {"metadata": {"name": "b", "namespace": "default"}, "spec": {"selector": {"matchLabels": {"app": "a"}}}}
    budget["status"] = {"disruptionsAllowed": allowed}
    view = Snapshot(NOW, {NODES: [build_node("a"), build_node("b")], PODS: leaving, POD_DISRUPTION_BUDGETS: [budget]})
    found = pools.explain_need("b", leaving, view)
    assert need in found and bool(need) == bool(found)


def test_a_pool_grows_and_shrinks_although_watch_is_killed_after_each_effect(tmp_path: Path) -> None:
    with simulate(tmp_path, masters=1, workers=1) as simulation:
        seen = set()

        def kill_after_each_new_effect() -> None:
            if simulation.effects and simulation.effects[-1] not in seen:
                seen.add(simulation.effects[-1])
                raise Killed

        simulation.interrupt = kill_after_each_new_effect
        simulation.limits = (1, 3)
        simulation.create_stateful_set("db", 5, **build_spec("600Mi"))
        simulation.watch(110)
        assert simulation.list_actions() == ["add worker-2", "add worker-3"]
        assert len(simulation.world.list_running()) == 4
        simulation.world.hosts["worker-2"].has_data = True
        simulation.run(simulation.world.client.patch(STATEFUL_SETS, "db", {"spec": {"replicas": 1}}, "default"))
        simulation.watch(330)
        assert simulation.list_actions()[2:] == ["remove worker-3"]
        assert simulation.listed == ["master-1", "worker-1", "worker-2"] and simulation.is_healthy()


def read(directory: Path, text: str) -> ClusterFile:
    (directory / "mine.yaml").write_text(text)
    return ClusterFile.read(directory / "mine.yaml")


@pytest.mark.parametrize(
    ("text", "workers", "big"),
    [
        ("pools: {worker: {max: 5}, big: {max: 3}}", 4, 2),
        ("pools: {worker: {count: 1, max: 3}, big: {min: 3, max: 3}}", 3, 3),
        ("pools: {big: {count: 1}}", 2, 1),
    ],
)
def test_apply_keeps_the_present_size_within_the_limits(tmp_path: Path, text: str, workers: int, big: int) -> None:
    state_directory = StateDirectory(tmp_path / "state")
    read(tmp_path, "workers: 4\npools: {worker: {max: 5}, big: {count: 2, max: 3}}").save(state_directory.applied_file)
    keep_sizes(read(tmp_path, text), state_directory).save(state_directory.applied_file)
    copy = ClusterFile.read(state_directory.applied_file)
    assert parse_spec(copy).list_sizes() == {"master": 1, "worker": workers, "big": big}
    assert copy.saved_overrides == {}, "`--name` must see later edits of the pools"


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("pools: {a: {min: 1}}", "needs a `max`"),
        ("pools: {a: {min: 3, max: 2}}", "needs a `max`"),
        ("pools: {workers: {max: 3}}", "that of the workers is `worker`"),
        ("pools: {master: {max: 3}}", "only pools of workers"),
        ("pools: {a: {max: 11}, b: {}}", "which a-11 has"),
    ],
)
def test_invalid_limits_are_refused(tmp_path: Path, text: str, problem: str) -> None:
    with pytest.raises(SpecError, match=problem):
        parse_spec(read(tmp_path, text))
