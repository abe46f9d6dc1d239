"""The choice of nodes for volumes that must move."""

import pytest

from k8sfromscratch.components.kubelet.decisions.thresholds import DEFAULT_HARD
from k8sfromscratch.core.volumes.provisioning import build_node_affinity
from k8sfromscratch.provisioning.model.decisions.local_volumes import SPARE_BYTES, LocalVolume, Space, Storage
from k8sfromscratch.provisioning.preflight.decisions.placement import place_volumes
from k8sfromscratch.provisioning.preflight.decisions.thresholds import subtract_thresholds

A, B = (LocalVolume(name, "leaving", f"default/{name}") for name in "ab")
ROOMS = {"small": Space(SPARE_BYTES + 15, 100), "large": Space(SPARE_BYTES + 20, 10)}
TERM = {"topologyKey": "size", "labelSelector": {"matchLabels": {"app": "x"}}}
APART = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}
BUSY = [{"name": "main", "resources": {"requests": {"cpu": "3"}}, "ports": [{"hostPort": 80}]}]
USUAL = Space(10)


def build_node(name: str) -> dict:
    labels = {"size": name, "kubernetes.io/hostname": name}
    return {"metadata": {"name": name, "labels": labels}, "status": {"allocatable": {"cpu": "4", "pods": "9"}}}


def build_pod(name: str, claims: str, node: str = "leaving", **spec: object) -> dict:
    owner = {"uid": name[0], "controller": True}
    metadata = {"name": name, "namespace": "default", "labels": {"app": name[0]}, "ownerReferences": [owner]}
    volumes = [{"persistentVolumeClaim": {"claimName": claim}} for claim in claims]
    return {"metadata": metadata, "spec": {"nodeName": node, "volumes": volumes, "containers": [], **spec}}


def place(*pods: dict, need: Space = USUAL, **objects: list[dict]) -> list[str]:
    usual = {"nodes": [*map(build_node, ROOMS)], "pods": pods, "namespaces": [], "persistentvolumes": []}
    targets, obstacles = place_volumes({A: need, B: need}, usual | objects, ROOMS)
    return [(targets | obstacles)[volume] for volume in (A, B)]


def test_each_volume_gets_the_node_with_the_most_room() -> None:
    assert place() == ["large", "small"]
    assert place(need=Space(1, inodes=11)) == ["small", "small"]


def test_the_volumes_of_a_pod_stay_together() -> None:
    assert place(build_pod("x", "ab")) == ["large", "large"]
    assert all("512 MiB are needed" in reason for reason in place(build_pod("x", "ab"), need=Space(11)))


def test_a_volume_follows_the_other_volumes_of_its_pod() -> None:
    spec = {"claimRef": {"namespace": "default", "name": "c"}, "nodeAffinity": build_node_affinity(build_node("small"))}
    other = {"metadata": {"name": "c"}, "spec": spec}
    assert place(build_pod("x", "ac"), persistentvolumes=[other]) == ["small", "large"]


def test_the_pods_must_be_able_to_follow() -> None:
    first, second = place(
        build_pod("x", "a", nodeSelector={"size": "small"}), build_pod("y", "b", nodeSelector={"a": "b"})
    )
    assert first == "small" and "large: didn't match Pod's node affinity/selector" in second


@pytest.mark.parametrize(("field", "reason"), [("resources", "Insufficient cpu"), ("ports", "free ports")])
def test_the_other_pods_of_a_node_count_also_after_a_move(field: str, reason: str) -> None:
    containers = [{"name": "main", field: BUSY[0][field]}]
    pods = [build_pod(name, name, containers=containers) for name in "ab"]
    first, second = place(*pods, build_pod("z", "", "large", containers=containers), need=Space(1))
    assert first == "small" and second.count(reason) == 2


def test_a_node_that_has_not_joined_accepts_any_requests() -> None:
    nodes = [{"metadata": {"name": name}} for name in ROOMS]
    assert place(build_pod("x", "ab", containers=BUSY), nodes=nodes) == ["large", "large"]


def test_replicas_get_different_nodes() -> None:
    assert place(build_pod("x0", "a"), build_pod("x1", "b"), need=Space(1)) == ["large", "small"]
    replicas = build_pod("x0", "a", affinity=APART), build_pod("x1", "b", affinity=APART), build_pod("x2", "c", "large")
    first, second = place(*replicas, need=Space(1))
    assert first == "small" and "anti-affinity" in second


@pytest.mark.parametrize(
    ("shared_with", "soft", "free"),
    [
        (("nodefs", "imagefs"), "", (350, 45)),
        (("nodefs",), "", (400, 45)),
        (("nodefs",), "nodefs.available<450", (50, 45)),
        ((), "nodefs.available<450", (500, 50)),
    ],
)
def test_only_the_thresholds_of_the_volumes_file_system_count(
    shared_with: tuple[str, ...], soft: str, free: tuple[int, int]
) -> None:
    found = subtract_thresholds(Storage(500, {}, 1000, 50, 100, {}, shared_with), (DEFAULT_HARD, soft))
    assert (found.free_bytes, found.free_inodes) == free
