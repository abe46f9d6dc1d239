"""Annotates each node with the time for which its kubelet may cache Secrets and ConfigMaps.

The value grows with the number of nodes, so that the kubelets of a large cluster send fewer requests.
"""

import math

from k8sfromscratch.api.objects import Object, annotations_of, is_deleting
from k8sfromscratch.api.registry import NODES
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import NOTHING, Patch, Plan

ANNOTATION = "node.alpha.kubernetes.io/ttl"

RANGES = ((0, 100, 0), (90, 500, 15), (450, 1000, 30), (900, 2000, 60), (1800, 10000, 300), (9000, math.inf, 600))
"""(smallest number of nodes, largest number of nodes, cache time in seconds).

The ranges overlap, so that one node more or less does not change all others.
"""


def ttl_s(count: int, current: str | None) -> int:
    """Returns the current value if its range contains `count`, else the one of the first range that does."""
    fitting = [seconds for smallest, largest, seconds in RANGES if smallest <= count <= largest]
    return next((seconds for seconds in fitting if str(seconds) == current), fitting[0])


def plan(node: Object | None, count: int) -> Plan:
    """Returns the patch that updates the node's annotation. `count` is the number of nodes in the cluster."""
    if node is None or is_deleting(node):
        return NOTHING
    current = annotations_of(node).get(ANNOTATION)
    wanted = str(ttl_s(count, current))
    if wanted == current:
        return NOTHING
    return Plan(
        (
            Patch(
                NODES,
                None,
                objects.name(node),
                {"metadata": {"uid": objects.uid(node), "annotations": {ANNOTATION: wanted}}},
            ),
        )
    )
