"""The choice of nodes for volumes that must move."""

from k8sfromscratch.provisioning.volumes.decisions.local_volumes import SPARE_BYTES, LocalVolume, place_volumes

A, B = (LocalVolume(name, "leaving", f"default/{name}") for name in "ab")
NODES = [{"metadata": {"name": name, "labels": {"size": name}}} for name in ("small", "large")]
FREE = {"small": SPARE_BYTES + 15, "large": SPARE_BYTES + 20}
APART = {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{}]}}


def build_pod(name: str, claims: str, node: str = "leaving", **spec: object) -> dict:
    metadata = {"name": name, "namespace": "default", "ownerReferences": [{"uid": name[0], "controller": True}]}
    volumes = [{"persistentVolumeClaim": {"claimName": each}} for each in claims]
    return {"metadata": metadata, "spec": {"nodeName": node, "volumes": volumes, **spec}}


def place(*pods: dict, size_bytes: int = 10) -> list[str]:
    targets, obstacles = place_volumes({A: size_bytes, B: size_bytes}, [], pods, NODES, FREE)
    return [(targets | obstacles)[each] for each in (A, B)]


def test_each_volume_gets_the_node_with_the_most_room() -> None:
    assert place() == ["large", "small"]


def test_the_volumes_of_a_pod_stay_together() -> None:
    assert place(build_pod("x", "ab")) == ["large", "large"]
    assert place(build_pod("x", "ab"), size_bytes=11) == ["no node that accepts its pods has 512 MiB free"] * 2
    moved = [LocalVolume("b", "small", "default/b")]
    assert place_volumes({A: 1}, moved, [build_pod("x", "ab")], NODES, FREE).targets == {A: "small"}


def test_the_pods_must_be_able_to_follow() -> None:
    selecting = (build_pod(name, name, nodeSelector={"size": size}) for name, size in (("a", "small"), ("b", "huge")))
    assert place(*selecting) == ["small", "no other node accepts its pods"]


def test_replicas_get_different_nodes() -> None:
    assert place(build_pod("x0", "a"), build_pod("x1", "b"), size_bytes=1) == ["large", "small"]
    replicas = build_pod("x0", "a", affinity=APART), build_pod("x1", "b", affinity=APART), build_pod("x2", "c", "large")
    assert place(*replicas, size_bytes=1) == ["small", "no other node accepts its pods"]
