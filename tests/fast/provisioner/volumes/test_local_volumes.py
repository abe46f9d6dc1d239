"""The choice of nodes for volumes that must move, and the recovery of interrupted moves."""

import pytest

from k8sfromscratch.provisioning.codes import Code, find_codes
from k8sfromscratch.provisioning.volumes.decisions.local_volumes import (
    SPARE_BYTES,
    InterruptedMove,
    LocalVolume,
    MoveFiles,
    check_loss,
    place_volumes,
    plan_recovery,
)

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


def build_move(bound_to: str | None) -> InterruptedMove:
    return InterruptedMove({}, A, "target", bound_to)


@pytest.mark.parametrize(
    ("bound_to", "places", "needs_update", "has_files", "has_loss"),
    [
        ("target", {"on_source", "on_target"}, False, True, False),
        ("target", {"on_source", "uploaded"}, True, True, False),
        ("leaving", {"on_source", "on_target", "uploaded"}, True, True, False),
        (None, {"on_source"}, True, True, False),
        (None, {"uploaded"}, False, True, False),
        ("target", {"uploaded"}, False, True, False),
        ("leaving", {"uploaded"}, False, True, True),
        ("leaving", {"on_target"}, False, False, True),
        ("target", set(), False, False, True),
    ],
)
def test_an_interrupted_move_continues_with_the_newest_files(
    bound_to: str | None, places: set[str], needs_update: bool, has_files: bool, has_loss: bool
) -> None:
    files = MoveFiles(*(place in places for place in MoveFiles._fields))
    recovery = plan_recovery(build_move(bound_to), files)
    assert (recovery.needs_update, recovery.has_files, bool(recovery.loss)) == (needs_update, has_files, has_loss)


@pytest.mark.parametrize(
    ("listed", "may_discard", "codes"),
    [([], True, []), ([], False, [Code.VOLUME_AT_RISK]), (["leaving"], True, [Code.VOLUME_AT_RISK])],
)
def test_a_loss_needs_consent_and_a_source_that_has_left(listed: list[str], may_discard: bool, codes: list) -> None:
    problem = check_loss(build_move("leaving"), "a loss", listed, may_discard=may_discard)
    assert find_codes(problem or "") == codes
