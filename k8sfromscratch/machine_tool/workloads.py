"""Reads how ready the workloads of the cluster are, and stores how ready they were before a command disturbed them.

A workload is the topmost controller of pods that should run all the time, such as a Deployment or an operator's object.
Its key is `APIVERSION KIND NAMESPACE/NAME`. `provisioning.disruption` judges the results.
All functions raise ToolError, and OSError if the apiserver does not respond.
"""

import json
import time
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import annotations_of, controller_of, is_deleting, key_of, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.problems import describe_problem, shorten
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.times import parse_time
from k8sfromscratch.machine_tool.api import Api, Object, connect
from k8sfromscratch.machine_tool.errors import ToolError
from k8sfromscratch.machine_tool.nodes import CONFIG_MAPS, CORDONED, DISRUPTED, is_ready, repeated
from k8sfromscratch.machine_tool.objects import ANNOTATION

CONTROLLERS = {
    "deployments": ("apps/v1", "Deployment"),
    "replicasets": ("apps/v1", "ReplicaSet"),
    "statefulsets": ("apps/v1", "StatefulSet"),
    "daemonsets": ("apps/v1", "DaemonSet"),
    "replicationcontrollers": ("v1", "ReplicationController"),
}
RECORD_KEY = "workloads"
LASTING_REASONS = ("Unschedulable", "ErrImageNeverPull")
"""Waiting does not help a pod in these states."""
PROVING_S = 10
"""A container without a readiness probe is ready at once. Most that cannot work end within this time."""


def read(expected: Sequence[str]) -> dict[str, Any]:
    """Returns the `workloads`, their `budgets`, the `record`, and the ready nodes that a command has `drained`.

    A workload of an operator can have no pod for a moment. It is listed anyway if `expected` or the record has its key.
    """
    api = connect()
    objects = {plural: api.list_items(f"/api/v1/{plural}") for plural in ("nodes", "pods")}
    for plural, (version, _) in CONTROLLERS.items():
        objects[plural] = api.list_items(f"/{'apis' if '/' in version else 'api'}/{version}/{plural}")
    record = parse_record(api.request("GET", f"{CONFIG_MAPS}/{DISRUPTED}") or {})
    workloads = summarize(objects, time.time())
    for key in {*expected, *record} - workloads.keys():
        if _has_owner(api, key):
            workloads[key] = {"pods": []}
    drained = [key_of(node) for node in objects["nodes"] if CORDONED in annotations_of(node) and is_ready(node)]
    budgets = [*map(_describe_budget, api.list_items("/apis/policy/v1/poddisruptionbudgets"))]
    return {"workloads": workloads, "record": record, "drained": drained, "budgets": budgets}


def _describe_budget(budget: Object) -> tuple[str, Object | None, int]:
    allowed = status_of(budget).get("disruptionsAllowed", 0)
    return budget["metadata"]["namespace"], spec_of(budget).get("selector"), allowed


@repeated
def read_record(api: Api) -> dict[str, list[int]]:
    return parse_record(api.request("GET", f"{CONFIG_MAPS}/{DISRUPTED}") or {})


def parse_record(config_map: Object) -> dict[str, list[int]]:
    """Returns the numbers of ready and of missing pods by the workload's key. Raises ToolError."""
    try:
        entries = json.loads(config_map.get("data", {}).get(RECORD_KEY, "{}"))
        return {key: [int(ready), int(missing)] for key, (ready, missing) in entries.items()}
    except (ValueError, TypeError, AttributeError) as error:
        raise ToolError(f"the ConfigMap kube-system/{DISRUPTED} is damaged ({error}): delete it") from error


def build_record(record: Mapping[str, Sequence[int]]) -> Object:
    metadata = {"name": DISRUPTED, "namespace": "kube-system"}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {RECORD_KEY: json.dumps(record)}}


@repeated
def write_record(api: Api, record: Mapping[str, Sequence[int]]) -> None:
    """Replaces the record. An empty one is deleted."""
    if not record:
        api.request("DELETE", f"{CONFIG_MAPS}/{DISRUPTED}")
    elif api.request("PUT", f"{CONFIG_MAPS}/{DISRUPTED}", build_record(record)) is None:
        api.request("POST", CONFIG_MAPS, build_record(record))


def _has_owner(api: Api, key: str) -> bool:
    version, _, rest = key.partition(" ")
    kind, _, path = rest.partition(" ")
    namespace, _, name = path.partition("/")
    if (version, kind) in CONTROLLERS.values():
        return False
    owner = api.get({"apiVersion": version, "kind": kind, "metadata": {"namespace": namespace, "name": name}})
    return owner is not None and not is_deleting(owner)


def summarize(objects: Mapping[str, Sequence[Object]], now_s: float) -> dict[str, dict[str, Any]]:
    """Returns the fields of each `Workload` by its key. `objects` has the `nodes`, the `pods` and the CONTROLLERS."""
    workloads: dict[str, dict[str, Any]] = {}
    parents = {}
    for plural, (version, kind) in CONTROLLERS.items():
        for controller in objects[plural]:
            key = f"{version} {kind} {key_of(controller)}"
            if kind == "ReplicaSet" and controller_of(controller):
                parents[key] = _name_owner(controller)
            elif not is_deleting(controller):
                workloads[key] = _describe_controller(controller, kind)
    ready_nodes = {key_of(node) for node in objects["nodes"] if is_ready(node)}
    for pod in filter(_is_kept_running, objects["pods"]):
        key = _name_owner(pod)
        key = parents.get(key, key)
        if key in workloads or tuple(key.split()[:2]) not in CONTROLLERS.values():
            workloads.setdefault(key, {"pods": []})["pods"].append(_describe_pod(pod, ready_nodes, now_s))
    return workloads


def _is_kept_running(pod: Object) -> bool:
    runs_always = spec_of(pod).get("restartPolicy", "Always") == "Always"
    return runs_always and controller_of(pod) is not None and not is_terminal(pod)


def _name_owner(owned: Object) -> str:
    owner = controller_of(owned) or {}
    return f"{owner['apiVersion']} {owner['kind']} {owned['metadata']['namespace']}/{owner['name']}"


def _describe_controller(controller: Object, kind: str) -> dict[str, Any]:
    if kind == "DaemonSet":
        wanted = status_of(controller).get("desiredNumberScheduled", 0)
    else:
        wanted = spec_of(controller).get("replicas", 1)
    failure = condition_of(controller, "ReplicaFailure") or {}
    return {
        "pods": [],
        "wanted": wanted,
        "is_addon": ANNOTATION in annotations_of(controller),
        "problem": shorten(failure.get("message", "")),
    }


def _describe_pod(pod: Object, ready_nodes: Iterable[str], now_s: float) -> dict[str, Any]:
    node = spec_of(pod).get("nodeName", "")
    namespace = pod["metadata"]["namespace"]
    claims = [volume.get("persistentVolumeClaim") for volume in spec_of(pod).get("volumes", ())]
    if node and node not in ready_nodes:
        problem = f"its node {node} is not ready"
    elif is_deleting(pod):
        problem = "it has not ended"
    else:
        problem = "" if is_ready(pod) else describe_problem(pod)
    containers = status_of(pod).get("containerStatuses", ())
    unproven = list_unproven(pod, now_s)
    if not problem and any(map(_has_ended_early, unproven)):
        problem = "it ends again and again"
    return {
        "name": key_of(pod),
        "node": node,
        "problem": problem,
        "is_stuck": problem.startswith(LASTING_REASONS),
        "is_unproven": bool(unproven),
        "labels": labels_of(pod),
        "is_node_down": bool(node) and node not in ready_nodes,
        "containers": " ".join(container.get("containerID", "") for container in containers).strip(),
        "claims": [f"{namespace}/{claim['claimName']}" for claim in claims if claim],
    }


def list_unproven(pod: Object, now_s: float) -> list[Object]:
    """Returns the statuses of the containers that count as ready only because they have just started."""
    return [container for container in _list_unprobed(pod) if _has_just_started(container, now_s)]


def _list_unprobed(pod: Object) -> list[Object]:
    """Returns the statuses of the containers without a readiness probe."""
    names = {container["name"] for container in spec_of(pod).get("containers", ()) if "readinessProbe" not in container}
    return [container for container in status_of(pod).get("containerStatuses", ()) if container.get("name") in names]


def _has_just_started(container: Object, now_s: float) -> bool:
    started = container.get("state", {}).get("running", {}).get("startedAt")
    return bool(started) and abs(now_s - parse_time(started).timestamp()) < PROVING_S


def _has_ended_early(container: Object) -> bool:
    last = container.get("lastState", {}).get("terminated", {})
    if not (last.get("startedAt") and last.get("finishedAt")):
        return False
    return (parse_time(last["finishedAt"]) - parse_time(last["startedAt"])).total_seconds() < PROVING_S
