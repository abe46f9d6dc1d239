"""Explains the state of a node: why it is not ready, runs no new pods, or cannot be drained."""

from k8sfromscratch.api.conditions import condition_of, conditions_by_type, conditions_of
from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, controller_of, is_deleting, key_of, labels_of, spec_of
from k8sfromscratch.api.registry import NODES, POD_DISRUPTION_BUDGETS, PODS
from k8sfromscratch.api.selectors.labels import matches
from k8sfromscratch.components.apiserver.verbs.decisions.disruption import judge_eviction
from k8sfromscratch.core import objects
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, as_sentence, describe_count


def explain_node(node: Object, snapshot: Snapshot) -> Explanation:
    name, ready = objects.name(node), condition_of(node, "Ready") or {"status": "Unknown"}
    if ready["status"] != "True":
        return Explanation(_describe_lost_node(name, ready), _restart_kubelet(name), _conditions(node))
    problems = conditions_by_type(c for c in conditions_of(node) if c.get("status") == "True")
    pressures = [kind for kind in problems if kind != "Ready"]
    if pressures:
        cause = f"Node {name} accepts only some pods, because it has {' and '.join(pressures)}."
        return Explanation(cause, "Free the resource on the machine, or add a node.", _conditions(node))
    if spec_of(node).get("unschedulable"):
        return _explain_cordoned(node, snapshot)
    taints = [taint for taint in spec_of(node).get("taints") or () if taint.get("effect") != "PreferNoSchedule"]
    pods = describe_count(len(_pods_on(node, snapshot)), "pod")
    if taints:
        listed = ", ".join(str(taint["key"]) for taint in taints)
        return Explanation(f"Node {name} is ready, runs {pods}, and accepts only pods that tolerate {listed}.")
    return Explanation(f"Node {name} is ready, runs {pods}, and accepts new ones.")


def explain_lost_node(pod: Object, snapshot: Snapshot) -> Explanation | None:
    """Explains a pod whose node does not exist or does not report. Returns None if the node is ready or unknown."""
    name, node_name = objects.name(pod), spec_of(pod).get("nodeName", "")
    if not node_name or NODES not in snapshot.objects:
        return None
    state = "is in Terminating" if is_deleting(pod) else "does not run"
    node = snapshot.get(NODES, node_name)
    if node is None:
        command = f"kubectl delete pod {name} --namespace={objects.namespace(pod)} --force"
        return Explanation(f"Pod {name} {state}, because its node {node_name} does not exist.", f"Run `{command}`.")
    ready = condition_of(node, "Ready") or {"status": "Unknown"}
    if ready["status"] == "True":
        return None
    text = _describe_lost_node(node_name, ready)
    cause = f"Pod {name} {state if is_deleting(pod) else 'is in an unknown state'}, because {text[0].lower()}{text[1:]}"
    return Explanation(cause, _restart_kubelet(node_name), _conditions(node))


def _describe_lost_node(name: str, ready: Object) -> str:
    if ready["status"] == "Unknown":
        since = f" since {ready['lastTransitionTime']}" if ready.get("lastTransitionTime") else ""
        return f"Node {name} has not reported its state{since}."
    return f"Node {name} is not ready: {as_sentence(ready.get('message') or ready.get('reason') or 'no details')}"


def _restart_kubelet(name: str) -> str:
    return f"Check the machine {name} and its network, and start its kubelet again."


def _explain_cordoned(node: Object, snapshot: Snapshot) -> Explanation:
    """Explains a cordoned node. If budgets protect its pods, `kubectl drain` waits, except for DaemonSets."""
    name = objects.name(node)
    for pod in _pods_on(node, snapshot):
        is_ignored = (controller_of(pod) or {}).get("kind") == "DaemonSet"
        if not is_ignored and (problem := explain_refused_eviction(pod, snapshot)):
            cause = f"Node {name} is cordoned and cannot be drained, because pod {key_of(pod)} cannot be evicted."
            return Explanation(cause, _allow_eviction(pod, snapshot), (problem,))
    return Explanation(f"Node {name} is cordoned, so it runs no new pods.", f"Run `kubectl uncordon {name}`.")


def _allow_eviction(pod: Object, snapshot: Snapshot) -> str:
    namespace = objects.namespace(pod)
    commands = " and ".join(
        f"`kubectl edit pdb {objects.name(budget)} --namespace={namespace}`"
        for budget in snapshot.list(POD_DISRUPTION_BUDGETS, namespace)
        if matches(spec_of(budget).get("selector"), labels_of(pod))
    )
    return f"Add replicas to the workload of this pod, or change its PodDisruptionBudget: {commands}."


def explain_refused_eviction(pod: Object, snapshot: Snapshot) -> str:
    """Returns why the apiserver would refuse to evict the pod now, or an empty string."""
    try:
        judge_eviction(pod, snapshot.list(POD_DISRUPTION_BUDGETS, objects.namespace(pod)))
    except ApiError as error:
        causes = (error.details or {}).get("causes") or [{"message": error.message}]
        return as_sentence(causes[0]["message"])
    return ""


def _pods_on(node: Object, snapshot: Snapshot) -> list[Object]:
    """Returns the node's pods that have not ended."""
    return [
        pod
        for pod in snapshot.list(PODS)
        if spec_of(pod).get("nodeName") == objects.name(node) and objects.is_pod_active(pod)
    ]


def _conditions(node: Object) -> tuple[str, ...]:
    return tuple(
        f"{c.get('type')}={c.get('status')}: {as_sentence(c.get('message') or '')}" for c in conditions_of(node)
    )
