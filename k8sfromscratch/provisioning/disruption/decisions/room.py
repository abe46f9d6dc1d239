"""Decides with the scheduler's own rules whether the evicted pods of several nodes fit on the others.

A pod that only its own node can run, because of a local volume or a selector, needs no room: it waits for that node.
Importing this module loads numpy.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import replace

import numpy as np

from k8sfromscratch.api.objects import Object, key_of, labels_of, spec_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.components.scheduler.decisions.algorithm import Placed, Refusal, node_rows, schedule
from k8sfromscratch.components.scheduler.decisions.cluster import ClusterState, Mask
from k8sfromscratch.components.scheduler.decisions.volume_filters import is_reached
from k8sfromscratch.core.pods.requests import pod_requests
from k8sfromscratch.core.scheduling.pod import PodInfo, read_pod
from k8sfromscratch.provisioning.model.decisions.local_volumes import list_claims, name_claim

Objects = Mapping[str, Sequence[Object]]
UNLIMITED = "1P"


def build_cluster(objects: Objects, pods: Sequence[Object]) -> ClusterState:
    """`objects` are the `nodes` and the `namespaces`. A node without a status accepts any requests."""
    cluster = ClusterState()
    for namespace in objects["namespaces"]:
        cluster.set_namespace(key_of(namespace), labels_of(namespace))
    resources = {"pods", *(resource for pod in pods for resource in pod_requests(spec_of(pod)))}
    for node in objects["nodes"]:
        cluster.set_node({"status": {"allocatable": dict.fromkeys(resources, UNLIMITED)}} | node)
    for pod in pods:
        cluster.add_pod(read_pod(pod), spec_of(pod).get("nodeName", ""))
    return cluster


def read_unbound(pod: Object) -> PodInfo:
    """Returns the pod as its controller creates it again, without its volumes and the devices of its present node."""
    info = read_pod(pod | {"spec": spec_of(pod) | {"nodeName": ""}})
    return replace(info, claims={}, resource_claims=(), device_resources=())


class Room:
    """The cluster as it is after the drain of a batch, which grows with each `drain`."""

    def __init__(self, objects: Objects, is_evicted: Callable[[Object], bool], lost: Collection[str]) -> None:
        """`objects` also has the `persistentvolumes` and all `pods`. `lost` nodes may still appear to be ready."""
        pods = [pod for pod in objects["pods"] if not is_terminal(pod)]
        self._cluster = build_cluster(objects, pods)
        self._volumes = {name_claim(volume): volume for volume in objects["persistentvolumes"]}
        self._lost = np.array([name in lost for name in self._cluster.names], dtype=np.bool_)
        self._batch = np.zeros_like(self._lost)
        self._evicted = {key_of(pod): pod for pod in pods if is_evicted(pod)}
        self._moves: list[tuple[PodInfo, str]] = []
        """Each moved pod with its earlier node."""

    def drain(self, node: str) -> bool:
        """Moves the pods of a further node, also those that it has got. Changes nothing if one has no room."""
        cluster = self._cluster
        if (row := cluster.row_of.get(node)) is None:
            return True
        first_move = len(self._moves)
        self._batch[row] = True
        if all(self._move(info, row) for key, info in list(cluster.pods_on[row].items()) if key in self._evicted):
            return True
        self._undo(first_move)
        self._batch[row] = False
        return False

    def begin_batch(self) -> None:
        self._undo(0)
        self._batch[:] = False

    def _undo(self, first_move: int) -> None:
        while len(self._moves) > first_move:
            self._cluster.add_pod(*self._moves.pop())

    def _move(self, present: PodInfo, row: int) -> bool:
        cluster = self._cluster
        pod = self._evicted[present.key]
        info = read_unbound(pod)
        reached = self._reach_volumes(pod)
        elsewhere = node_rows(info, cluster) & reached
        elsewhere[row] = False
        if not elsewhere.any() and spec_of(pod)["nodeName"] == cluster.names[row]:
            return True
        self._moves.append((present, cluster.names[row]))
        cluster.remove_pod(present.key)
        closed = Refusal("", "", self._batch | self._lost | ~reached, resolvable=False)
        result = schedule(info, cluster, tie=lambda count: 0, refused=[closed])
        return isinstance(result, Placed) and cluster.add_pod(info, result.node)

    def _reach_volumes(self, pod: Object) -> Mask:
        rows = np.ones_like(self._lost)
        for claim in list_claims(pod):
            if claim in self._volumes:
                rows &= is_reached(self._volumes[claim], self._cluster)
        return rows
