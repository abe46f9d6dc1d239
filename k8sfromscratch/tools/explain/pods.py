"""Explains the state of a pod, in the order of its life: deletion, scheduling, node, volumes, containers, readiness."""

from k8sfromscratch.api.conditions import condition_of, is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods.problems import SANDBOX_PROBLEMS, describe_reason, find_obstacle, find_warning, is_obstacle
from k8sfromscratch.api.registry import NODES, PODS
from k8sfromscratch.core import objects
from k8sfromscratch.core.pods.needs import is_waiting
from k8sfromscratch.tools.explain.containers import explain_containers
from k8sfromscratch.tools.explain.deletion import explain_deletion
from k8sfromscratch.tools.explain.machines import explain_lost_node, explain_refused_eviction
from k8sfromscratch.tools.explain.placement import place_pod
from k8sfromscratch.tools.explain.types import Explanation, NodeResult, Snapshot, as_sentence

_FAILURES = {
    "Evicted": "Request the memory and storage that the pod needs, so that the kubelet evicts others first.",
    "DeadlineExceeded": "Raise activeDeadlineSeconds, or make the program faster.",
    "Preempting": "Give the pod a PriorityClass, or add a node.",
    "NodeLost": "Check the node.",
}


def explain_pod(pod: Object, snapshot: Snapshot) -> Explanation:
    name, status = objects.name(pod), status_of(pod)
    if is_deleting(pod):
        return explain_deletion(PODS, pod, snapshot)
    if status.get("phase") == "Succeeded":
        return Explanation(f"Pod {name} has completed: all its containers ended with exit code 0.")
    if status.get("phase") == "Failed" and status.get("reason"):
        reason = status["reason"]
        cause = f"Pod {name} failed ({reason}): {as_sentence(status.get('message') or 'no details')}"
        remedy = _FAILURES.get(reason, "Correct the pod or the node, and create the pod again.")
        return Explanation(cause, remedy)
    if not spec_of(pod).get("nodeName"):
        return _explain_unscheduled(pod, snapshot)
    return (
        explain_lost_node(pod, snapshot)
        or _explain_restart(pod, snapshot)
        or explain_containers(pod, snapshot)
        or _explain_start(pod, snapshot)
        or _explain_readiness_gates(pod)
        or _explain_running(pod, snapshot)
    )


def _explain_unscheduled(pod: Object, snapshot: Snapshot) -> Explanation:
    name, spec = objects.name(pod), spec_of(pod)
    if is_waiting(pod):
        return Explanation(f"Pod {name} waits for its needs.", f"Run `kfs why pod/{name}`.")
    if gates := [gate["name"] for gate in spec.get("schedulingGates") or ()]:
        cause = f"Pod {name} waits until its scheduling gates are removed: {', '.join(gates)}."
        return Explanation(cause, "Check the controller that removes these gates.")
    condition = condition_of(pod, "PodScheduled") or {}
    message = str(condition.get("message") or "")
    details = (f"The scheduler reports: {as_sentence(message)}",) if message else ()
    scheduler = spec.get("schedulerName") or "default-scheduler"
    if scheduler != "default-scheduler" and not message:
        cause = f"Pod {name} waits for the scheduler {scheduler}, which has not reported anything."
        return Explanation(cause, f"Start {scheduler}, or remove schedulerName from the pod.")
    if NODES in snapshot.unreadable:
        cause = f"Pod {name} cannot be scheduled: {as_sentence(message or 'the scheduler has not reported a reason')}"
        details = (f"You may not read the nodes: {as_sentence(snapshot.unreadable[NODES])}",)
        return Explanation(cause, "Ask an administrator to run this command.", details)
    placement = place_pod(pod, snapshot)
    if placement.best is None:
        cause = f"Pod {name} cannot be scheduled: {as_sentence(placement.cause)}"
        return Explanation(cause, placement.remedy, details, placement.nodes)
    best = placement.best.node
    if scheduler != "default-scheduler":
        cause = f"Pod {name} cannot be scheduled: {as_sentence(message)}"
        remedy = f"Check the configuration of {scheduler}: with the default one, the node {best} can run the pod."
        return Explanation(cause, remedy, nodes=placement.nodes)
    cause = f"Pod {name} waits for the scheduler, although the node {best} can run it."
    return Explanation(cause, "Wait for some seconds, then check the scheduler.", details, placement.nodes)


def _explain_start(pod: Object, snapshot: Snapshot) -> Explanation | None:
    """Explains why the containers of a scheduled pod do not exist yet."""
    statuses = status_of(pod).get("containerStatuses") or ()
    if any("waiting" not in (status.get("state") or {}) for status in statuses):
        return None
    name, node = objects.name(pod), spec_of(pod)["nodeName"]
    problem = find_warning(pod, _list_warnings(pod, snapshot)) or {}
    if not is_obstacle(problem):
        details = (as_sentence(describe_reason(problem)),) if problem else ()
        return Explanation(f"Pod {name} starts on the node {node}.", "Wait for some seconds.", details)
    return _explain_obstacle(pod, problem)


def _explain_restart(pod: Object, snapshot: Snapshot) -> Explanation | None:
    obstacle = find_obstacle(pod, _list_warnings(pod, snapshot))
    return _explain_obstacle(pod, obstacle) if obstacle else None


def _list_warnings(pod: Object, snapshot: Snapshot) -> list[Object]:
    return [event for event in snapshot.events(pod) if event.get("type") == "Warning"]


def _explain_obstacle(pod: Object, problem: Object) -> Explanation:
    name, node = objects.name(pod), spec_of(pod)["nodeName"]
    message, what = as_sentence(problem.get("message") or ""), "a volume of the pod is not available"
    if problem["reason"] in SANDBOX_PROBLEMS:
        cause = f"Pod {name} cannot start: the node {node} cannot create its network or sandbox."
        return Explanation(cause, "Check the runtime and the network plugin of this node.", (message,))
    remedy = "Check the storage driver and the volume."
    for volume in spec_of(pod).get("volumes") or ():
        for field, kind, name_field in (("configMap", "ConfigMap", "name"), ("secret", "Secret", "secretName")):
            source = (volume.get(field) or {}).get(name_field)
            if source and f'"{source}" not found' in message:
                what, remedy = f"the {kind} {source} does not exist", f"Create the {kind} {source}."
            elif source and "references non-existent" in message and f'"{volume["name"]}"' in message:
                what, remedy = f"the {kind} {source} lacks a key", "Add the key, or correct the volume's items."
    return Explanation(f"Pod {name} cannot start: {what}.", remedy, (message,))


def _explain_readiness_gates(pod: Object) -> Explanation | None:
    gates = [gate["conditionType"] for gate in spec_of(pod).get("readinessGates") or ()]
    missing = [gate for gate in gates if not is_condition_true(pod, gate)]
    if not missing:
        return None
    cause = f"Pod {objects.name(pod)} runs, but waits for its readiness gates: {', '.join(missing)}."
    return Explanation(cause, "Check the controller that sets these conditions.")


def _explain_running(pod: Object, snapshot: Snapshot) -> Explanation:
    name, node = objects.name(pod), spec_of(pod)["nodeName"]
    if not objects.is_pod_ready(pod):
        return Explanation(f"Pod {name} runs on the node {node}, but is not ready yet.", "Wait for some seconds.")
    refusal = explain_refused_eviction(pod, snapshot)
    details = (f"It cannot be evicted now: {refusal}",) if refusal else ()
    nodes = place_pod(pod, snapshot).nodes if NODES in snapshot.objects else ()
    return Explanation(f"Pod {name} is ready on the node {node}{_compare_scores(node, nodes)}.", "", details, nodes)


def _compare_scores(present: str, nodes: tuple[NodeResult, ...]) -> str:
    """Returns what the scheduler would decide about the pod's node now, as the end of a sentence."""
    fitting = [result for result in nodes if not result.plugin]
    score = next((result.score for result in fitting if result.node == present), None)
    if score is None:
        return ", although it would not be scheduled there now" if nodes else ""
    if len(fitting) == 1:
        return ", the only one that can run it"
    best = fitting[0]
    if score == best.score:
        return f", which has the best score of {len(fitting)} nodes"
    return f"; a new pod like this would run on {best.node}"
