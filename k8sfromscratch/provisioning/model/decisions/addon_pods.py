"""Decides whether the pods of the add-ons are in place: available, and with their replicas on different nodes.

A deployment is not responsible for a node that it does not change and that is not Ready. Pods that need such a node do
not count. Otherwise one dead machine would fail each deployment, also the one that removes it.

The scheduler prefers different nodes for replicas, but never moves a pod. Replicas share a node if it was ready first,
or if the cluster has grown. `rollout.addon_pods` reads the objects and evicts the pods.

DNS has two pods, and so has the ingress controller after the first Ingress or Gateway, unless the cluster began on one
small machine. The cluster replaces such a pod 20 s after it has noticed the loss of its node.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal
from k8sfromscratch.api.volume_fields import SELECTED_NODE
from k8sfromscratch.core.pods.tolerations import tolerates

STARTING = ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable", "node.kubernetes.io/network-unavailable")
"""Taints that a controller removes shortly after the node has become Ready."""


@dataclass(frozen=True)
class AddonPods:
    """Objects of the API. `workloads` are the add-ons' Deployments and DaemonSets, with their `kind`."""

    workloads: Sequence[Object]
    pods: Sequence[Object]
    claims: Sequence[Object]
    nodes: Sequence[Object]
    deployed: Collection[str]
    """Names of the nodes that take part in this deployment."""

    def list_problems(self) -> list[str]:
        """Returns what each workload still waits for, such as `Deployment/coredns: 1 of 2 pods are …`."""
        problems = []
        for workload in self.workloads:
            if problem := self.find_problem(workload):
                problems.append(f"{describe(workload)}: {problem}")
        return problems

    def list_crowded(self) -> Iterator[tuple[Object, Object]]:
        """Yields each Deployment with a pod that should move to a free node. A ready pod moves only if all are ready."""
        for workload in self.workloads:
            pods = sorted(self._list_pods(workload), key=_is_ready)
            if len(pods) == spec_of(workload).get("replicas") and self._has_free_node(workload, ()):
                places = [_get_node(pod) for pod in pods]
                if all(places) and places.count(places[0]) > 1:
                    yield workload, pods[0]
                elif all(map(_is_ready, pods)):
                    yield workload, next(pod for pod in pods if places.count(_get_node(pod)) > 1)

    def list_stranded_claims(self, workload: Object) -> list[str]:
        """Returns the workload's claims whose local volumes are on a node that is down, or that has left."""
        volumes = spec_of(spec_of(workload)["template"]).get("volumes", ())
        used = {volume["persistentVolumeClaim"]["claimName"] for volume in volumes if "persistentVolumeClaim" in volume}
        return [
            claim["metadata"]["name"]
            for claim in self.claims
            if claim["metadata"]["namespace"] == workload["metadata"]["namespace"]
            and claim["metadata"]["name"] in used
            and self._is_down(annotations_of(claim).get(SELECTED_NODE, ""))
        ]

    def find_problem(self, workload: Object) -> str:
        status = status_of(workload)
        pods = self._list_pods(workload)
        if status.get("observedGeneration", 0) < workload["metadata"]["generation"]:
            return "the controller manager has not processed it yet"
        living = [pod for pod in pods if not self._is_down(_get_node(pod))]
        if workload["kind"] == "Deployment":
            wanted = spec_of(workload)["replicas"] - (len(pods) - len(living))
            updated = "updatedReplicas"
        else:  # our DaemonSets tolerate all taints
            down = sum(self._is_down(node["metadata"]["name"]) for node in self.nodes)
            wanted = status.get("desiredNumberScheduled", 0) - down
            updated = "updatedNumberScheduled"
        count = min(status.get(updated, 0), sum(map(_is_ready, living)))
        if count < max(wanted, len(living)) and not self.list_stranded_claims(workload):
            waiting = "".join(f"; {_explain(pod)}" for pod in living if not _is_ready(pod))
            return f"{count} of {max(wanted, len(living))} pods are up to date and ready{waiting}"
        if self._has_free_node(workload, STARTING) and not self._has_free_node(workload, ()):
            return "its pods share a node, and the other nodes accept no pods yet"
        return ""

    def _list_pods(self, workload: Object) -> list[Object]:
        labels = spec_of(workload)["selector"].get("matchLabels", {})
        return [
            pod
            for pod in self.pods
            if pod["metadata"]["namespace"] == workload["metadata"]["namespace"]
            and labels.items() <= labels_of(pod).items()
            and pod["metadata"].get("generateName", "").startswith(f"{workload['metadata']['name']}-")
            and not (is_deleting(pod) or is_terminal(pod))
        ]

    def _is_down(self, name: str) -> bool:
        is_ready = any(_is_ready(node) for node in self.nodes if node["metadata"]["name"] == name)
        return bool(name) and name not in self.deployed and not is_ready

    def _has_free_node(self, workload: Object, ignored_taints: Collection[str]) -> bool:
        """Returns whether pods share a node while another node of this deployment would accept one."""
        places = [*filter(None, map(_get_node, self._list_pods(workload)))]
        spec = spec_of(spec_of(workload)["template"])
        return len(set(places)) < len(places) and any(
            node["metadata"]["name"] in {*self.deployed} - {*places} and _accepts(node, spec, ignored_taints)
            for node in self.nodes
        )


def describe(workload: Object) -> str:
    return f"{workload['kind']}/{workload['metadata']['name']}"


def _accepts(node: Object, pod_spec: Object, ignored_taints: Collection[str]) -> bool:
    taints = [
        (taint["key"], taint.get("value", ""), taint["effect"])
        for taint in spec_of(node).get("taints", ())
        if taint["key"] not in ignored_taints
    ]
    return (
        _is_ready(node)
        and not spec_of(node).get("unschedulable")
        and pod_spec.get("nodeSelector", {}).items() <= labels_of(node).items()
        and all(any(tolerates(toleration, taint) for toleration in pod_spec.get("tolerations", ())) for taint in taints)
    )


def _get_node(pod: Object) -> str:
    return str(spec_of(pod).get("nodeName", ""))


def _is_ready(found: Object) -> bool:
    return is_condition_true(found, "Ready")


def _explain(pod: Object) -> str:
    states = (
        container.get("state", {}).get("waiting", {}) for container in status_of(pod).get("containerStatuses", ())
    )
    reason = next((state["reason"] for state in states if "reason" in state), "not ready")
    name = f"{pod['metadata']['namespace']}/{pod['metadata']['name']}"
    return f"{name} on {_get_node(pod)}: {reason}" if _get_node(pod) else f"{name} has no node"
