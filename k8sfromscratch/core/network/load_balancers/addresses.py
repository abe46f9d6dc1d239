"""Determines which load balancer addresses a node may announce, and the answers of health check node ports.

A node may announce an address if packets that arrive there reach an endpoint:

    externalTrafficPolicy   nodes that may announce the address
    Cluster                 all
    Local                   those with a ready endpoint of the Service. If no node has one, those with an endpoint that
                            still serves while it terminates.

A node whose last pod terminates therefore hands the address over while the pod still serves.

Nodes with the label `node.kubernetes.io/exclude-from-external-load-balancers`, and nodes that are being deleted,
announce nothing. `announcer` selects one of the others.
"""

from collections.abc import Iterable, Mapping

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, is_deleting, key_of, labels_of, status_of
from k8sfromscratch.common.records import record
from k8sfromscratch.core.network.families import get_version, read_addresses
from k8sfromscratch.core.network.service_ports import ServicePort

ASSIGNED = "k8sfromscratch.io/AddressAssigned"
"""The condition of a Service whose addresses are from our pools. Only such Services are announced."""
CLASS = "k8sfromscratch.io/layer2"
"""The `loadBalancerClass` that our controller accepts. It also handles Services without a class."""
EXCLUDED = "node.kubernetes.io/exclude-from-external-load-balancers"


@record
class HealthCheck:
    """The answer on the health check node port of a Service."""

    namespace: str
    name: str
    local_endpoints: int


def addresses_of(service: Object) -> list[str]:
    """Returns the addresses in the Service's status in their canonical spelling. Omits other texts."""
    ingress = (status_of(service).get("loadBalancer") or {}).get("ingress") or ()
    return [*read_addresses(item.get("ip") or "" for item in ingress)]


def is_assigned(service: Object) -> bool:
    """Returns whether our controller has assigned the Service's addresses."""
    return is_condition_true(service, ASSIGNED)


def find_announceable(
    services: Iterable[Object], ports: Mapping[int, Mapping[str, ServicePort]], node: Object | None
) -> dict[str, Object]:
    """Returns the addresses that this node may announce, with their Services.

    `ports` contains the Service ports of each IP family, 4 and 6.
    """
    if node is None or is_deleting(node) or EXCLUDED in labels_of(node):
        return {}
    reachable = {
        (port.name.partition(":")[0], version)
        for version, family_ports in ports.items()
        for port in family_ports.values()
        if not port.external_local or port.ready_local or (port.external_endpoints and not port.has_ready)
    }
    return {
        address: service
        for service in services
        if is_assigned(service)
        for address in addresses_of(service)
        if (key_of(service), get_version(address)) in reachable
    }


def find_health_checks(
    services: Iterable[Object], ports: Mapping[int, Mapping[str, ServicePort]]
) -> dict[int, HealthCheck]:
    """Returns the health checks of this node, by port number. A pod with addresses of both families counts once."""
    endpoints: dict[tuple[str, int], set[str]] = {}
    for version, family_ports in ports.items():
        for port in family_ports.values():
            endpoints.setdefault((port.name.partition(":")[0], version), set()).update(port.ready_local)
    checks = {}
    for service in services:
        number = service["spec"].get("healthCheckNodePort")
        if number and service["spec"].get("externalTrafficPolicy") == "Local":
            namespace, name = service["metadata"]["namespace"], service["metadata"]["name"]
            counts = [len(endpoints.get((f"{namespace}/{name}", version), ())) for version in ports]
            checks[int(number)] = HealthCheck(namespace, name, max(counts))
    return checks
