"""Counts a ReplicaSet's active and ready pods through an index, without reading each pod.

Each change of a pod triggers its ReplicaSet. If each trigger counted 1,000 pods, the cost of a rollout would grow with
the square of its size. The index of the pod cache returns the number of pods under a value in constant time:

    UID/active          pods that neither ended nor are being deleted
    UID/ready           active pods that are ready
    UID/terminating     pods that are being deleted and have not ended
    UID/labels/JSON     active and terminating pods with exactly these labels

UID is the controller's. If all these pods have exactly the template's labels, then all of them match the selector.
"""

from collections.abc import Callable, Iterable
from typing import NamedTuple

import orjson

from k8sfromscratch.api.objects import Object, controller_of, is_deleting, labels_of, spec_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.core import objects

CONTROLLERS = ("ReplicaSet", "ReplicationController")


class ReplicaCounts(NamedTuple):
    active: int
    fully_labeled: int
    ready: int
    available: int
    terminating: int


def index_values(obj: Object) -> Iterable[str]:
    """Returns the index values of a pod that a ReplicaSet controls, and nothing for any other object."""
    controller = controller_of(obj) if obj.get("kind") == "Pod" else None
    if controller is None or controller["kind"] not in CONTROLLERS or is_terminal(obj):
        return ()
    uid = controller["uid"]
    if is_deleting(obj):
        return [f"{uid}/terminating", _labels_value(uid, labels_of(obj))]
    values = [f"{uid}/active", _labels_value(uid, labels_of(obj))]
    return [*values, f"{uid}/ready"] if objects.is_pod_ready(obj) else values


def read_counts(replica_set: Object, count: Callable[[str], int]) -> ReplicaCounts | None:
    """Returns the counts, or None if the caller must read the pods.

    This is necessary if a pod's labels differ from the template's, or if `minReadySeconds` requires the time of
    readiness.
    """
    uid, spec = objects.uid(replica_set), spec_of(replica_set)
    active, ready, terminating = (count(f"{uid}/{state}") for state in ("active", "ready", "terminating"))
    template_labels = labels_of(spec.get("template") or {})
    if count(_labels_value(uid, template_labels)) != active + terminating or (ready and spec.get("minReadySeconds")):
        return None
    return ReplicaCounts(active, active, ready, ready, terminating)


def _labels_value(uid: str, labels: dict[str, str]) -> str:
    return f"{uid}/labels/{orjson.dumps(labels, option=orjson.OPT_SORT_KEYS).decode()}"
