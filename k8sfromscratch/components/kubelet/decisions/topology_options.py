"""Options of the kubelet's topology manager (`--topology-manager-policy-options`)."""

from collections.abc import Mapping

from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.cpu_options import parse_boolean

CLOSEST, NODES = "prefer-closest-numa-nodes", "max-allowable-numa-nodes"
NODES_MAX = 8
"""Upstream's default. The number of possible hints doubles with each NUMA node."""


@record
class TopologyOptions:
    """With `prefers_closest`, a container that needs several NUMA nodes gets those with the shortest distances."""

    prefers_closest: bool = False
    nodes_max: int = NODES_MAX


def parse_topology_options(options: Mapping[str, str]) -> TopologyOptions:
    """Raises ValueError for unknown options and invalid values."""
    for name in options.keys() - {CLOSEST, NODES}:
        raise ValueError(f'unknown Topology Manager Policy option: "{name}"')
    text = options.get(NODES, str(NODES_MAX))
    if not text.isdecimal() or int(text) < NODES_MAX:
        raise ValueError(f'bad value for option "{NODES}": {text!r} is not a number from {NODES_MAX}')
    return TopologyOptions(parse_boolean(CLOSEST, options.get(CLOSEST, "false")), int(text))
