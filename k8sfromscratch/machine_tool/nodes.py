"""Lists, drains, locks out and deletes nodes. Runs on a master, with the apiserver of this master.

All changes can be repeated. All functions raise ToolError, and OSError if the apiserver does not respond.
"""

import math
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import wraps
from typing import Any, Concatenate, ParamSpec, TypeVar

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import controller_of, key_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.core import backup_status
from k8sfromscratch.core.lifecycle.volume_copies import RESTORE_FROM, read_copy
from k8sfromscratch.machine_tool.api import ANSWER_S, Api, Object, Reader, connect
from k8sfromscratch.machine_tool.errors import ApiFailure, ToolError
from k8sfromscratch.machine_tool.volumes import read_moves
from k8sfromscratch.machine_tool.waiting import repeat

CORDONED = "k8sfromscratch.io/cordoned"
MASTER = "node-role.kubernetes.io/control-plane"
CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"
REVOKED = "revoked-nodes"
"""`components.apiserver.decisions.authn.revocation` describes the format."""
MANIFESTS_RECORD = "k8sfromscratch-manifests"
"""The ConfigMap that lists the objects of the setting `manifests`."""
DISRUPTED = "disrupted-workloads"
"""`workloads` describes the format."""
REPLACING_KINDS = ("ReplicaSet", "ReplicationController", "StatefulSet")
REPLACEMENT_S = 60.0
"""Longest wait for the replacement of an evicted pod. After it, only disruption budgets protect the application."""
POLL_S = 0.5

P = ParamSpec("P")
T = TypeVar("T")


def repeated(change: Callable[Concatenate[Api, P], T]) -> Callable[P, T]:
    """Passes a client to a command. Repeats it for `ANSWER_S` if the apiserver restarts or a write has a conflict."""

    @wraps(change)
    def run(*arguments: P.args, **keywords: P.kwargs) -> T:
        for attempt in repeat(ANSWER_S, POLL_S):
            try:
                return change(connect(), *arguments, **keywords)
            except (ApiFailure, OSError) as error:
                is_final = isinstance(error, ApiFailure) and error.code != 409 and error.code < 500
                if is_final or attempt.is_last:
                    raise
        raise AssertionError("the last attempt returns or raises")

    return run


def is_ready(found: Object) -> bool:
    return is_condition_true(found, "Ready") and "deletionTimestamp" not in found["metadata"]


def describe(timeout_s: float) -> dict[str, Any]:
    """Returns the fields of `ApiState`, with the `nodes` and the `volumes` that are bound to each name."""
    api = connect(timeout_s)
    nodes = api.list_items("/api/v1/nodes")
    volumes = api.list_items("/api/v1/persistentvolumes")
    found: dict[str, Any] = {"nodes": list(map(_describe_node, nodes)), "volumes": list_bound_volumes(volumes, nodes)}
    found["copies"] = {key_of(volume): (copy.time_s, copy.holder) for volume in volumes if (copy := read_copy(volume))}
    found["has_restores"] = any(read_copy(volume, RESTORE_FROM) for volume in volumes)
    found["has_disrupted_workloads"] = has_disrupted_workloads(api)
    found["has_manifests"] = api.request("GET", f"{CONFIG_MAPS}/{MANIFESTS_RECORD}") is not None
    return found | {"revoked": _read_revocations(api), "moves": read_moves(api)}


def has_disrupted_workloads(api: Api) -> bool:
    return api.request("GET", f"{CONFIG_MAPS}/{DISRUPTED}") is not None


def list_bound_volumes(found: Sequence[Object], nodes: Sequence[Object]) -> dict[str, list[str]]:
    """Returns the PersistentVolumes with their claims, by the name of the node to which they are bound."""
    volumes: dict[str, list[str]] = {}
    for volume in found:
        spec = volume["spec"]
        phase = status_of(volume).get("phase")
        if (phase, spec.get("persistentVolumeReclaimPolicy")) == ("Released", "Delete"):
            continue  # its owner has deleted the claim
        claim = " of the claim {namespace}/{name}".format(**spec["claimRef"]) if phase == "Bound" else ""
        for term in spec.get("nodeAffinity", {}).get("required", {}).get("nodeSelectorTerms", ()):
            for name in select_nodes(term, nodes):
                volumes.setdefault(name, []).append(volume["metadata"]["name"] + claim)
    return volumes


def _describe_node(node: Object) -> dict[str, Any]:
    metadata = node["metadata"]
    addresses = status_of(node).get("addresses", ())
    return {
        "name": metadata["name"],
        "addresses": [address["address"] for address in addresses if address["type"] == "InternalIP"],
        "is_master": MASTER in metadata.get("labels", {}),
        "is_drained": CORDONED in metadata.get("annotations", {}),
    }


def select_nodes(term: Object, nodes: Sequence[Object]) -> list[str]:
    """Returns the names to which the `In` rules of a node selector term bind a volume, also those of deleted nodes."""
    selected = []
    for rule in (*term.get("matchExpressions", ()), *term.get("matchFields", ())):
        if rule["operator"] == "In":
            labels = {node["metadata"]["name"]: node["metadata"].get("labels", {}).get(rule["key"]) for node in nodes}
            names = {name for name, label in labels.items() if label in rule["values"]}
            if rule["key"] in ("kubernetes.io/hostname", "metadata.name"):
                names |= {*rule["values"]} - {*labels.values()}
            selected.append(names)
    return sorted(set.intersection(*selected)) if selected else []


def list_workloads(namespaces: Sequence[str], reader: Reader | None = None) -> dict[str, list[Object]]:
    """Returns the nodes, and the namespaces' Deployments, DaemonSets, pods and claims, by their plurals."""
    api = reader or connect()
    found = {"nodes": api.list_items("/api/v1/nodes")}
    for root, plurals in (("apis/apps", ("deployments", "daemonsets")), ("api", ("pods", "persistentvolumeclaims"))):
        for plural in plurals:
            found[plural] = [
                workload for name in namespaces for workload in api.list_items(f"/{root}/v1/namespaces/{name}/{plural}")
            ]
    return found


@repeated
def evict(api: Api, namespace: str, name: str) -> None:
    _evict(api, namespace, name)


@repeated
def delete_pod(api: Api, namespace: str, name: str) -> None:
    """Unlike an eviction, it ignores disruption budgets. The object stays until its kubelet has ended the pod."""
    api.request("DELETE", f"/api/v1/namespaces/{namespace}/pods/{name}")


def _evict(api: Api, namespace: str, name: str) -> None:
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name, "namespace": namespace}}
    api.request("POST", f"/api/v1/namespaces/{namespace}/pods/{name}/eviction", eviction)


def _cordon(api: Api, name: str) -> None:
    node = api.request("GET", f"/api/v1/nodes/{name}")
    if node and not node["spec"].get("unschedulable"):
        patch = {"metadata": {"annotations": {CORDONED: "true"}}, "spec": {"unschedulable": True}}
        api.request("PATCH", f"/api/v1/nodes/{name}", patch)


@repeated
def uncordon(api: Api, names: Sequence[str]) -> None:
    """Reverts the cordon of `drain`, but not that of a user."""
    for name in names:
        node = api.request("GET", f"/api/v1/nodes/{name}")
        if node and CORDONED in node["metadata"].get("annotations", {}):
            patch = {"metadata": {"annotations": {CORDONED: None}}, "spec": {"unschedulable": None}}
            api.request("PATCH", f"/api/v1/nodes/{name}", patch)


def must_leave(pod: Object) -> bool:
    return (
        (controller_of(pod) or {}).get("kind") != "DaemonSet"
        and "kubernetes.io/config.mirror" not in pod["metadata"].get("annotations", {})
        and not is_terminal(pod)
    )


@repeated
def list_unmanaged_pods(api: Api, names: Sequence[str]) -> list[str]:
    """Returns the pods that a drain would evict, and that no controller would replace."""
    return [
        f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
        for name in names
        for pod in api.list_items(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{name}")
        if must_leave(pod) and controller_of(pod) is None and "deletionTimestamp" not in pod["metadata"]
    ]


@dataclass(frozen=True)
class Replacement:
    """A controller of which a ready pod was evicted. It had `ready` ready pods before."""

    namespace: str
    ready: int
    until_s: float


class Drain:
    """Evicts the pods of a controller one at a time, each after the replacement of the previous one is ready. A Service
    with several pods therefore keeps one, also without a disruption budget.
    """

    def __init__(self, api: Api, names: Sequence[str], only: Sequence[str] | None = None) -> None:
        self._api = api
        self._names = names
        self._only = only
        self._awaited: dict[str, Replacement] = {}
        """By the controller's UID."""
        self._first: dict[str, set[str]] = {}
        """UIDs of the pods that each node had at first. Later pods tolerate the cordon, and would return each time."""

    def advance(self) -> list[str]:
        """Evicts the pods that may leave now. Returns the remaining pods with the reason, empty at the end."""
        self._awaited = {uid: pod for uid, pod in self._awaited.items() if self._is_awaited(uid, pod)}
        remaining = []
        for name in self._names:
            node = self._api.request("GET", f"/api/v1/nodes/{name}")
            if node and is_ready(node):  # otherwise no kubelet would end the pods
                pods = self._api.list_items(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{name}")
                pods = [pod for pod in pods if self._only is None or key_of(pod) in self._only]
                first = self._first.setdefault(name, {pod["metadata"]["uid"] for pod in pods})
                remaining += [self._evict(pod) for pod in pods if pod["metadata"]["uid"] in first and must_leave(pod)]
        return remaining

    @property
    def is_waiting(self) -> bool:
        return bool(self._awaited)

    def _list_pods(self, namespace: str, uid: str) -> list[Object]:
        pods = self._api.list_items(f"/api/v1/namespaces/{namespace}/pods")
        return [pod for pod in pods if (controller_of(pod) or {}).get("uid") == uid]

    def _is_awaited(self, uid: str, replacement: Replacement) -> bool:
        pods = self._list_pods(replacement.namespace, uid)
        has_no_room = any((condition_of(pod, "PodScheduled") or {}).get("reason") == "Unschedulable" for pod in pods)
        is_missing = sum(map(is_ready, pods)) < replacement.ready
        return is_missing and not has_no_room and time.monotonic() < replacement.until_s

    def _evict(self, pod: Object) -> str:
        namespace = pod["metadata"]["namespace"]
        name = pod["metadata"]["name"]
        owner = controller_of(pod) or {}
        if "deletionTimestamp" in pod["metadata"]:
            return f"{namespace}/{name} has not ended"
        if owner.get("uid") in self._awaited:
            return f"{namespace}/{name} waits for the replacement of another pod"
        is_replaced = is_ready(pod) and owner.get("kind") in REPLACING_KINDS
        ready = sum(map(is_ready, self._list_pods(namespace, owner["uid"]))) if is_replaced else 0
        try:
            _evict(self._api, namespace, name)
        except ApiFailure as error:
            return f"{namespace}/{name}: {error.reason}"
        if is_replaced:
            self._awaited[owner["uid"]] = Replacement(namespace, ready, time.monotonic() + REPLACEMENT_S)
        return f"{namespace}/{name} has not ended"


@repeated
def drain(api: Api, names: Sequence[str], timeout_s: float, only: Sequence[str] | None = None) -> None:
    """Cordons the nodes and evicts their pods, or `only` those with these keys.

    If pods remain after the time limit, uncordons the nodes and names them.
    """
    for name in names:
        _cordon(api, name)
    work = Drain(api, names, only)
    for attempt in repeat(timeout_s, POLL_S):
        try:
            remaining = work.advance()
        except (ApiFailure, OSError) as error:
            remaining = [str(error)]
        if not remaining and (attempt.is_last or not work.is_waiting):
            return
    uncordon(names)
    raise ToolError("; ".join(remaining))


def _read_revocations(api: Api) -> dict[str, str]:
    return dict((api.request("GET", f"{CONFIG_MAPS}/{REVOKED}") or {}).get("data", {}))


def _write_revocation(api: Api, name: str, entry: str) -> str:
    if api.request("PATCH", f"{CONFIG_MAPS}/{REVOKED}", {"data": {name: entry}}) is None:
        created = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": REVOKED}, "data": {name: entry}}
        api.request("POST", CONFIG_MAPS, created)
    return entry


@repeated
def revoke(api: Api, name: str, time_s: float) -> str:
    """Rejects the node's certificates from before now, or from before the Unix time if it is later. Returns the entry."""
    moment = time.gmtime(math.floor(max(time_s, time.time())))
    return _write_revocation(api, name, time.strftime("%Y-%m-%dT%H:%M:%SZ", moment))


@repeated
def admit(api: Api, name: str, fingerprint: str) -> str:
    """Accepts one certificate of a revoked name. Returns the entry, or "" if the name is not revoked."""
    entry = _read_revocations(api).get(name, "")
    return entry and _write_revocation(api, name, f"{entry.split()[0]} {fingerprint}")


@repeated
def demote(api: Api, name: str) -> None:
    """Removes the label and the taint of a master."""
    if node := api.request("GET", f"/api/v1/nodes/{name}"):
        taints = [taint for taint in node["spec"].get("taints", ()) if taint["key"] != MASTER]
        metadata = {"labels": {MASTER: None}, "annotations": {backup_status.ANNOTATION: None}}
        metadata["resourceVersion"] = node["metadata"]["resourceVersion"]
        api.request("PATCH", f"/api/v1/nodes/{name}", {"metadata": metadata, "spec": {"taints": taints}})


@repeated
def delete(api: Api, name: str) -> None:
    """Also deletes the remaining pods. The pod collector would first wait 40 s for the node to return."""
    api.request("DELETE", f"/api/v1/nodes/{name}")
    for pod in api.list_items(f"/api/v1/pods?fieldSelector=spec.nodeName%3D{name}"):
        metadata = pod["metadata"]
        options = {"gracePeriodSeconds": 0, "preconditions": {"uid": metadata["uid"]}}
        api.request("DELETE", "/api/v1/namespaces/{namespace}/pods/{name}".format(**metadata), options)
