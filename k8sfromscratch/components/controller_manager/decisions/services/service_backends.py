"""Finds the pods of a Service and their port numbers, for the Endpoints and EndpointSlice controllers."""

from collections.abc import Iterable
from typing import Any

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, labels_of, spec_of, status_of
from k8sfromscratch.api.pods.spec import is_terminal, long_running_containers
from k8sfromscratch.core import objects
from k8sfromscratch.core.network.families import name_family

HEADLESS = "service.kubernetes.io/headless"


def is_headless(service: Object) -> bool:
    return spec_of(service).get("clusterIP") == "None"


def selects(service: Object, pod: Object) -> bool:
    """Returns whether the Service's selector matches the pod. A Service without a selector matches no pod."""
    selector = spec_of(service).get("selector") or {}
    labels = labels_of(pod)
    return bool(selector) and all(labels.get(label) == value for label, value in selector.items())


def backends(service: Object, pods: Iterable[Object]) -> list[Object]:
    """Returns the matching pods that have an address and have not finished, sorted by name."""
    running = (p for p in pods if selects(service, p) and status_of(p).get("podIP") and not is_terminal(p))
    return sorted(running, key=objects.name)


def addresses(pod: Object, family: str) -> list[str]:
    """Returns the pod's addresses of the family `IPv4` or `IPv6`."""
    status = status_of(pod)
    every = [entry["ip"] for entry in status.get("podIPs") or ()] or [status["podIP"]]
    return [address for address in every if (":" in address) == (family == "IPv6")]


def families(service: Object) -> list[str]:
    """Returns `spec.ipFamilies`, or the family of the cluster IP if the apiserver has not set this field yet."""
    listed = spec_of(service).get("ipFamilies")
    if listed:
        return list(listed)
    return [name_family(spec_of(service).get("clusterIP") or "")]


def ports(service: Object, pod: Object) -> list[dict[str, Any]]:
    """Returns the Service's ports with the numbers that this pod uses: `name`, `protocol`, `port`, `appProtocol`.

    A target port can be the name of a container port. If no container or sidecar of the pod has this name, the port is
    omitted.
    """
    served = []
    named: dict[tuple[str, str], int] | None = None
    for port in spec_of(service).get("ports") or ():
        number = port.get("targetPort") or port["port"]
        if isinstance(number, str):
            named = _index_ports(pod) if named is None else named
            number = named.get((number, port.get("protocol", "TCP")))
        if number is None:
            continue
        entry = {"name": port.get("name", ""), "protocol": port.get("protocol", "TCP"), "port": number}
        if port.get("appProtocol"):
            entry["appProtocol"] = port["appProtocol"]
        served.append(entry)
    return served


def _index_ports(pod: Object) -> dict[tuple[str, str], int]:
    """Returns the number of the pod's first port with each name and protocol."""
    listed = [port for container in long_running_containers(pod) for port in container.get("ports") or ()]
    return {(port.get("name", ""), port.get("protocol", "TCP")): port["containerPort"] for port in reversed(listed)}


def hostname(service: Object, pod: Object) -> str:
    """Returns the pod's DNS label under the Service, or an empty string if the pod does not request one."""
    spec = spec_of(pod)
    return spec["hostname"] if spec.get("hostname") and spec.get("subdomain") == objects.name(service) else ""


def target_reference(pod: Object) -> dict[str, str]:
    return {"kind": "Pod", "namespace": objects.namespace(pod), "name": objects.name(pod), "uid": objects.uid(pod)}


def last_change(service: Object, pods: Iterable[Object]) -> str:
    """Returns the latest time at which the endpoints may have changed: the Service's creation, or a pod's change of
    readiness.
    """
    moments = [objects.created_at(service)]
    for pod in pods:
        ready = condition_of(pod, "Ready")
        moments.append((ready or {}).get("lastTransitionTime") or objects.created_at(pod))
    return max(moments)


def service_labels(service: Object) -> dict[str, str]:
    """Returns the Service's labels for its endpoints.

    The label for headless Services is set only if the Service is headless.
    """
    labels = {label: value for label, value in labels_of(service).items() if label != HEADLESS}
    return {**labels, HEADLESS: ""} if is_headless(service) else labels
