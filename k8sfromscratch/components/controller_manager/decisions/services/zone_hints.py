"""Topology Aware Routing (KEP-2433): assigns a Service's endpoints to zones in proportion to the zones' processors.

kube-proxy sends the connections of a node only to the endpoints that are assigned to its zone. The method assumes that
each processor sends the same traffic. An endpoint stays in its own zone unless another one has too few:

    zone   processors   share of 6 endpoints   running there   assigned
    a      8            4                      2               a a b b
    b      4            2                      4               b b

If an endpoint would get more than 120% of its share, no endpoint is assigned, and all nodes use all endpoints.
"""

from collections.abc import Iterable, Mapping
from fractions import Fraction
from math import ceil

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, annotations_of, labels_of, status_of
from k8sfromscratch.api.quantity import parse_milli

MODE = "service.kubernetes.io/topology-mode"
FORMER_MODE = "service.kubernetes.io/topology-aware-hints"
ZONE = "topology.kubernetes.io/zone"
LOAD_MAX = Fraction(6, 5)
_CONTROL_PLANE = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")


class NoHints(Exception):
    """The endpoints cannot be assigned safely. The message is for an event of the Service."""


def is_requested(service: Object) -> bool:
    """Returns whether the Service's annotation requests hints. If it has both annotations, the former one decides."""
    annotations = annotations_of(service)
    return annotations.get(FORMER_MODE, annotations.get(MODE)) in ("Auto", "auto")


def read_capacity(node: Object) -> tuple[str, int] | None:
    """Returns the node's zone and its allocatable thousandths of processors. Returns None if the node does not count,
    because it is not ready or belongs to the control plane.
    """
    labels = labels_of(node)
    if not is_condition_true(node, "Ready") or any(label in labels for label in _CONTROL_PLANE):
        return None
    return labels.get(ZONE, ""), parse_milli((status_of(node).get("allocatable") or {}).get("cpu", "0"))


def assign_zones(zones: Mapping[str, str], nodes: Iterable[Object]) -> dict[str, str]:
    """Returns the zone that each endpoint serves. `zones` contains the zone in which each ready endpoint runs, or an
    empty string. Raises NoHints.
    """
    shares = _compute_shares(nodes, len(zones))
    minimums = {zone: max(ceil(share / LOAD_MAX), 1) for zone, share in shares.items()}
    if sum(minimums.values()) > len(zones):
        raise NoHints(f"Insufficient number of endpoints ({len(zones)} endpoints, {len(shares)} zones)")
    if not all(zones.values()):
        raise NoHints("One or more endpoints do not have a zone specified")
    assigned: dict[str, list[str]] = {zone: [] for zone in sorted({*shares, *zones.values()})}
    for endpoint in sorted(zones):
        assigned[zones[endpoint]].append(endpoint)

    def find_surplus(zone: str) -> Fraction:
        return len(assigned[zone]) - shares.get(zone, Fraction(0))

    while givers := [zone for zone in assigned if len(assigned[zone]) > minimums.get(zone, 0)]:
        giver = max(givers, key=find_surplus)
        overloaded = [zone for zone in shares if len(assigned[zone]) < minimums[zone]]
        receiver = min(overloaded or shares, key=find_surplus)
        if not overloaded and giver in shares and (find_surplus(giver) < 1 or find_surplus(receiver) > -1):
            break
        assigned[receiver].append(assigned[giver].pop())
    return {endpoint: zone for zone, endpoints in assigned.items() for endpoint in endpoints}


def _compute_shares(nodes: Iterable[Object], count: int) -> dict[str, Fraction]:
    """Divides `count` endpoints among the zones. Raises NoHints."""
    processors: dict[str, int] = {}
    for zone, cpu_milli in filter(None, map(read_capacity, nodes)):
        if not zone or cpu_milli <= 0:
            raise NoHints("Insufficient Node information: allocatable CPU or zone not specified on one or more nodes")
        processors[zone] = processors.get(zone, 0) + cpu_milli
    if len(processors) < 2:
        raise NoHints("Nodes only ready in one zone")
    total = sum(processors.values())
    return {zone: Fraction(count * processors[zone], total) for zone in sorted(processors)}
