"""Checks that a Service can be intercepted, and finds the pod, the container and the ports that the user means."""

from collections.abc import Sequence
from dataclasses import dataclass

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, status_of
from k8sfromscratch.api.pods.spec import is_terminal, long_running_containers
from k8sfromscratch.core.network.intercept.diversion import find_own_selector


class TargetError(Exception):
    """The Service cannot be intercepted in this way. The message contains the reason."""


@dataclass(frozen=True, slots=True)
class Target:
    """A Service, one of its pods, and for each port of the Service the port of this pod."""

    service: Object
    pod: Object
    pod_ports: dict[int, int]
    addresses: tuple[str, ...] = ()
    """The addresses of all its pods."""


def check_service(service: Object) -> None:
    """Raises TargetError if one pod on any node cannot take the place of the Service's pods."""
    spec = service["spec"]
    if spec.get("type") == "ExternalName" or not find_own_selector(service):
        raise TargetError("it has no selector")
    if spec.get("clusterIP") == "None":
        raise TargetError("it is headless, so its clients connect to the pods directly; use one with a cluster IP")
    for port in spec["ports"]:
        if port["protocol"] != "TCP":
            raise TargetError(f"its port {port['port']} uses {port['protocol']}, and only TCP is supported")
    for policy in ("internalTrafficPolicy", "externalTrafficPolicy"):
        if spec.get(policy) == "Local":
            raise TargetError(f"its {policy} is Local, so only one node would reach the agent")


def build_target(service: Object, pods: Sequence[Object]) -> Target:
    """Chooses the newest of the Service's pods, if possible a ready one. Raises TargetError."""
    living = [pod for pod in pods if not is_deleting(pod) and not is_terminal(pod)]
    if not living:
        raise TargetError("it selects no pod, from which the program could get its variables and files")
    pod = max(living, key=lambda pod: (is_condition_true(pod, "Ready"), pod["metadata"]["creationTimestamp"]))
    numbers = find_named_ports(pod)
    pod_ports = {}
    for port in service["spec"]["ports"]:
        wanted = port["targetPort"]
        if isinstance(wanted, str) and wanted not in numbers:
            raise TargetError(f"its pod {pod['metadata']['name']} has no port named {wanted}")
        pod_ports[port["port"]] = numbers.get(wanted, wanted)
    addresses = tuple(entry["ip"] for each in living for entry in status_of(each).get("podIPs") or ())
    return Target(service, pod, pod_ports, addresses)


def find_named_ports(pod: Object) -> dict[str, int]:
    ports = (port for container in long_running_containers(pod) for port in container.get("ports") or ())
    return {port["name"]: port["containerPort"] for port in ports if port.get("name") and port["protocol"] == "TCP"}


def choose_port(target: Target, local: int, wanted: str, *, needs_http: bool) -> int:
    """Returns the pod's port for the Service's port with the name or number `wanted`. Raises TargetError.

    Without `wanted`, it is the Service's only port, or that with the number `local` in the pod or in the Service.
    """
    ports = target.service["spec"]["ports"]
    if wanted:
        found = [port for port in ports if wanted in (port.get("name"), str(port["port"]))]
    elif len(ports) == 1:
        found = ports
    else:
        found = [port for port in ports if target.pod_ports[port["port"]] == local]
        found = found or [port for port in ports if port["port"] == local]
    if not found:
        listed = ", ".join(
            f"{port['port']} ({port['name']})" if port.get("name") else str(port["port"]) for port in ports
        )
        raise TargetError(f"it has no port {wanted or local}; write --port {local}:PORT with one of {listed}")
    protocol = found[0].get("appProtocol") or found[0].get("name", "").partition("-")[0]
    if needs_http and protocol.removeprefix("kubernetes.io/") in ("grpc", "h2c", "http2", "https", "tls", "wss"):
        raise TargetError(f"its port {found[0]['port']} uses {protocol}, and --header needs HTTP/1 without TLS")
    return target.pod_ports[found[0]["port"]]


def choose_container(pod: Object, pod_port: int, wanted: str) -> Object:
    """Returns the container with the name `wanted`, or the only one, or that which lists the port. Raises TargetError."""
    containers = long_running_containers(pod)
    if wanted:
        found = [container for container in containers if container["name"] == wanted]
    elif len(containers) == 1:
        found = containers
    else:
        found = [each for each in containers if any(p["containerPort"] == pod_port for p in each.get("ports") or ())]
    if len(found) != 1:
        raise TargetError(f"write --container with one of {', '.join(each['name'] for each in containers)}")
    return found[0]
