"""Load that the pods of a workload share."""

from typing import Any

import pytest

from k8sfromscratch.api.errors import BadRequest
from k8sfromscratch.components.kubelet.simulated.decisions.load import LOAD_CPU, share_load_m


def build(uid: str, owner: str = "", *, load: str = "", is_ready: bool = True) -> dict[str, Any]:
    metadata: dict[str, Any] = {"name": uid, "uid": uid}
    if owner:
        metadata["ownerReferences"] = [{"uid": owner, "controller": True}]
    if load:
        metadata["annotations"] = {LOAD_CPU: load}
    return {
        "metadata": metadata,
        "status": {"conditions": [{"type": "Ready", "status": "True" if is_ready else "False"}]},
    }


def test_ready_pods_share_the_load_of_their_deployment() -> None:
    """Both ReplicaSets of a rollout have a copy of the annotation, and the old one may have an old value."""
    workloads = [build("web", load="1"), build("new", "web", load="1"), build("old", "web", load="5")]
    pods = [build("a", "new"), build("b", "old"), build("c", "new", is_ready=False), build("d", "other"), build("e")]
    assert share_load_m(pods, workloads) == {"a": 500, "b": 500, "c": 0}


def test_each_stateful_set_has_its_own_load() -> None:
    workloads = [build("db", load="300m"), build("cache", load="100m"), build("idle")]
    pods = [build("a", "db"), build("b", "db"), build("c", "cache"), build("d", "idle")]
    assert share_load_m(pods, workloads) == {"a": 150, "b": 150, "c": 100}


def test_an_invalid_load_is_an_error() -> None:
    with pytest.raises(BadRequest, match=r"simulated-load-cpu of 'web': 'much' is not a quantity"):
        share_load_m([build("a", "web")], [build("web", load="much")])
