"""Follows a connection to a Service: selector, pods, readiness, target port, endpoints, and external address."""

from collections.abc import Sequence

from k8sfromscratch.api.objects import Object, is_deleting, labels_of, spec_of, status_of
from k8sfromscratch.api.registry import ENDPOINT_SLICES, PODS, SERVICES
from k8sfromscratch.components.controller_manager.decisions.services import service_backends
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.families import format_host
from k8sfromscratch.core.network.service_endpoints import addresses
from k8sfromscratch.tools.explain.deletion import explain_deletion
from k8sfromscratch.tools.explain.pods import explain_pod
from k8sfromscratch.tools.explain.types import Explanation, Snapshot, describe_count


def explain_service(service: Object, snapshot: Snapshot) -> Explanation:
    name, namespace, spec = objects.name(service), objects.namespace(service), spec_of(service)
    if is_deleting(service):
        return explain_deletion(SERVICES, service, snapshot)
    if spec.get("type") == "ExternalName":
        return Explanation(f"Service {name} has no pods: its name is an alias of {spec.get('externalName')}.")
    ports = spec.get("ports") or ()
    reachable = {
        port.get("name") or "": list(addresses(snapshot, namespace, name, port.get("name") or "")) for port in ports
    }
    if not spec.get("selector"):
        if any(reachable.values()):
            return Explanation(f"Service {name} leads to the addresses in its EndpointSlices, which a user maintains.")
        cause = f"Service {name} leads nowhere, because it has neither a selector nor EndpointSlices."
        return Explanation(cause, "Set spec.selector to the labels of the pods, or create an EndpointSlice.")
    pods = snapshot.list(PODS, namespace)
    matching = [pod for pod in pods if service_backends.selects(service, pod)]
    if not matching:
        return _explain_selector(service, pods)
    backends = service_backends.backends(service, pods)
    for port in ports:
        if backends and not any(_serves(service, pod, port) for pod in backends):
            return _explain_target_port(service, port, backends[0])
    ready = [pod for pod in backends if objects.is_pod_ready(pod) or spec.get("publishNotReadyAddresses")]
    if not ready:
        return _explain_unready(service, matching, snapshot)
    if ENDPOINT_SLICES in snapshot.objects and not all(reachable.values()):
        cause = (
            f"Service {name} has {describe_count(len(ready), 'ready pod')}, but their addresses are not published yet."
        )
        return Explanation(cause, "Wait for some seconds, then check kube-controller-manager.")
    if spec.get("type") == "LoadBalancer" and not (status_of(service).get("loadBalancer") or {}).get("ingress"):
        cause = f"Service {name} works inside the cluster, but no load balancer has given it an external address."
        return Explanation(cause, "Install a load balancer controller, or use the type NodePort.")
    total = f" of {len(matching)}" if len(ready) < len(matching) else ""
    path = tuple(
        f"{format_host(spec.get('clusterIP') or '', port['port'])}/{port.get('protocol', 'TCP')} -> "
        + ", ".join(format_host(address, number) for address, number in reachable[port.get("name") or ""])
        for port in ports
    )
    return Explanation(
        f"Service {name} leads to {len(ready)}{total} ready {'pod' if len(ready) == 1 else 'pods'}.", details=path
    )


def _explain_selector(service: Object, pods: Sequence[Object]) -> Explanation:
    """Explains a selector that matches no pod. Names the pod that has most of its labels."""
    selector = spec_of(service)["selector"]
    wanted = ",".join(f"{key}={value}" for key, value in sorted(selector.items()))
    cause = f"Service {objects.name(service)} has no pods, because no pod has the labels {wanted}."

    def similarity(pod: Object) -> tuple[int, int]:
        labels = labels_of(pod)
        return sum(labels.get(key) == value for key, value in selector.items()), len(selector.keys() & labels.keys())

    closest = max(pods, key=similarity, default=None)
    if closest is None or similarity(closest) == (0, 0):
        return Explanation(cause, "Create pods with these labels, or correct spec.selector.")
    present = ",".join(f"{key}={value}" for key, value in sorted(labels_of(closest).items()))
    return Explanation(cause, f"Correct spec.selector: pod {objects.name(closest)} has the labels {present}.")


def _serves(service: Object, pod: Object, port: Object) -> bool:
    return bool(service_backends.ports({"spec": {"ports": [port]}, "metadata": service["metadata"]}, pod))


def _explain_target_port(service: Object, port: Object, pod: Object) -> Explanation:
    target = port.get("targetPort")
    cause = (
        f"Service {objects.name(service)} does not reach its pods on port {port['port']}, because no container port has"
        f" the name {target}."
    )
    names = [
        f"{candidate['name']} ({candidate['containerPort']})"
        for container in spec_of(pod).get("containers") or ()
        for candidate in container.get("ports") or ()
        if candidate.get("name")
    ]
    known = f"one of {', '.join(names)}" if names else "a number, as the pods have no named ports"
    return Explanation(cause, f"Set targetPort to {known}.")


def _explain_unready(service: Object, matching: list[Object], snapshot: Snapshot) -> Explanation:
    """Explains a Service whose pods are not ready by the problem of one of them."""
    count = len(matching)
    subject = "its only pod is" if count == 1 else f"none of its {count} pods is"
    pod = explain_pod(max(matching, key=objects.created_at), snapshot)
    state = f"{subject} {'not ready' if count == 1 else 'ready'}"
    cause = f"Service {objects.name(service)} accepts no connections, because {state}. {pod.cause}"
    return Explanation(cause, pod.remedy or "Wait for some seconds.", pod.details, pod.nodes)
