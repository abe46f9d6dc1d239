"""The choice of a batch, the room for its pods, and the share of workers that may fail."""

import pytest

from k8sfromscratch.api.objects import Object
from k8sfromscratch.provisioning.disruption.decisions.batches import choose_batch, limit_size, list_limits
from k8sfromscratch.provisioning.disruption.decisions.room import Room
from k8sfromscratch.provisioning.model.decisions.rollout import check_losses, count_tolerated
from k8sfromscratch.provisioning.model.decisions.workloads import Budget, Pod, Workload, Workloads
from k8sfromscratch.provisioning.model.load import load_settings

WEB = {"matchLabels": {"app": "web"}}
HOST = "kubernetes.io/hostname"


def choose(nodes: str, *, kind: str = "Deployment", is_drained: bool = True, budgets=(), **fields) -> str:
    """`nodes` has a letter for each pod. That of a pod that is not ready is a capital."""
    pods = tuple(
        Pod(f"shop/web-{number}", node.lower(), "crashes" * node.isupper(), labels={"app": "web"}, **fields)
        for number, node in enumerate(nodes)
    )
    found = Workloads({f"apps/v1 {kind} shop/web": Workload(pods, len(pods))}, {}, budgets=budgets)
    return "".join(choose_batch("abcdefgh", 8, list_limits(found, is_drained=is_drained)))


@pytest.mark.parametrize(
    ("nodes", "options", "batch"),
    [
        ("a", {}, "abcdefgh"),
        ("bb", {}, "abcdefgh"),
        ("ab", {}, "acdefgh"),
        ("abC", {"is_drained": False}, "acdefgh"),
        ("abc", {"is_drained": False}, "abdefgh"),
        ("aab", {"is_drained": False}, "acdefgh"),
        ("abcdefgh", {}, "ab"),
        ("abcdefgh", {"kind": "DaemonSet"}, "abcdefg"),
        ("abcdefgh", {"claims": ("shop/data",)}, "a"),
        ("abcdefgh", {"claims": ("shop/data",), "budgets": [Budget("shop", WEB, 3)]}, "abc"),
        ("abcdefgh", {"budgets": [Budget("shop", {}, 100)]}, "abcdefg"),
        ("abcdefgh", {"budgets": [Budget("shop", WEB, 0)], "is_drained": False}, "a"),
        ("abcdefgh", {"budgets": [Budget("other", WEB, 0), Budget("shop", None, 0)]}, "ab"),
    ],
)
def test_a_batch_takes_only_the_pods_that_a_workload_can_spare(nodes: str, options: dict, batch: str) -> None:
    assert choose(nodes, **options) == batch


def test_a_node_whose_pods_have_no_room_stays_alone() -> None:
    assert choose_batch("abc", 3, {}, lambda node: node != "a") == ["a"]
    assert choose_batch("abc", 3, {}, lambda node: node != "b") == ["a", "c"]


@pytest.mark.parametrize(
    ("setting", "workers", "sizes"), [("50%", 500, [1, 3, 48, 250]), ("50%", 3, [1] * 4), (5, 99, [1, 3, 5, 5])]
)
def test_batches_grow_up_to_the_setting(setting: int | str, workers: int, sizes: list[int]) -> None:
    assert [limit_size(setting, workers, done) for done in (0, 1, 16, 90)] == sizes


def build_pod(name: str, node: str, cpu: str = "0", **spec: object) -> Object:
    container = {"name": "main", "resources": {"requests": {"cpu": cpu}}}
    metadata = {"name": name, "namespace": "shop", "labels": {"app": "web"}}
    return {"metadata": metadata, "spec": {"nodeName": node, "containers": [container], **spec}}


def build_room(*pods: Object, volumes=(), lost: str = "") -> Room:
    """Four nodes with two processors each."""
    nodes = [
        {"metadata": {"name": name, "labels": {HOST: name}}, "status": {"allocatable": {"cpu": "2", "pods": "9"}}}
        for name in "abcd"
    ]
    objects = {"nodes": nodes, "namespaces": [], "persistentvolumes": volumes, "pods": pods}
    return Room(objects, lambda pod: True, {*lost})


def test_the_pods_of_a_batch_need_room_together() -> None:
    room = build_room(*(build_pod(node, node, "1") for node in "abcd"))
    assert [*map(room.drain, "abc")] == [True, True, False]
    room.begin_batch()
    assert [*map(room.drain, "cda")] == [True, True, False]


def test_a_lost_node_has_no_room() -> None:
    room = build_room(*(build_pod(node, node, "2") for node in "abc"), lost="d")
    assert not room.drain("a")


def test_the_room_follows_the_rules_of_the_scheduler() -> None:
    term = {"labelSelector": WEB, "topologyKey": HOST}
    affinity = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}
    room = build_room(*(build_pod(node, node, affinity=affinity) for node in "abc"))
    assert [*map(room.drain, "abd")] == [True, False, False]


def test_a_pod_that_only_its_node_can_run_needs_no_room() -> None:
    on_a = {
        "required": {"nodeSelectorTerms": [{"matchExpressions": [{"key": HOST, "operator": "In", "values": ["a"]}]}]}
    }
    volume = {
        "metadata": {"name": "pv"},
        "spec": {"claimRef": {"namespace": "shop", "name": "db"}, "nodeAffinity": on_a},
    }
    database = build_pod("db", "a", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "db"}}])
    room = build_room(database, build_pod("pinned", "b", nodeSelector={HOST: "b"}), volumes=[volume])
    assert all(map(room.drain, "abcd"))


@pytest.mark.parametrize(
    ("share", "workers", "count"),
    [("10%", 500, 50), ("10%", 2, 1), ("10%", 1, 0), ("100%", 4, 3), (0, 9, 0), (2, 0, 0)],
)
def test_the_share_that_may_fail_is_rounded_up_but_never_all(share: int | str, workers: int, count: int) -> None:
    assert count_tolerated(share, workers) == count


def test_the_share_also_applies_among_the_restarted_workers() -> None:
    assert check_losses("10%", 100, "ab", restarted="cdef") is None
    assert "the change may be the cause" in str(check_losses("10%", 100, "ab", restarted="abcd"))


@pytest.mark.parametrize("name", ["max_batch_size", "max_failed_workers"])
def test_a_share_is_a_number_or_a_percentage(name: str) -> None:
    assert [getattr(load_settings({name: value}), name) for value in (3, "3", "25 %")] == [3, 3, "25%"]
    for value in (-1, 0.1, True, "101%", "half"):
        with pytest.raises(ValueError, match=f"{name}: a.* number"):
            load_settings({name: value})
