"""Runs the checks of the deployment that follows a restore, while the cluster is still unchanged.

The roles check machines, settings, manifests and built files while pyinfra collects their operations. A rehearsal
collects the operations of the whole deployment and discards them, so it includes each check that a role has. It skips
the guards of the data, keys and code that the restore replaces, and uses temporary keys (`is_rehearsal`).
"""

from collections.abc import Mapping
from dataclasses import replace

from pyinfra.context import host, inventory, state

from k8sfromscratch.core.lifecycle.departures import plan_replacements
from k8sfromscratch.core.lifecycle.topology import Node, Refused
from k8sfromscratch.roles.cluster import cluster
from k8sfromscratch.roles.lib.cluster import node_of
from k8sfromscratch.roles.preflight import get_problems
from k8sfromscratch.roles.preflight.survey import get_survey


def rehearse_deployment() -> None:
    """Raises PyinfraError if a role would end the deployment of all machines. `list_obstacles` has the other problems."""
    for each in inventory:
        each.data.is_rehearsal = True
    state.check_for_changes = False  # operations must not read a cluster that may be broken
    first = len(host.op_hash_order)
    cluster()
    for operation in host.op_hash_order[first:]:
        state.ops[inventory.get_host(host.name)].pop(operation, None)
    del host.op_hash_order[first:]


def list_obstacles(restored_nodes: Mapping[str, str]) -> list[str]:
    """Returns why the deployment would stop. `restored_nodes` are the addresses of the nodes in the restored data."""
    obstacles = [f"{node_of(each).name}: {problem}" for each in inventory for problem in get_problems(each)]
    nodes = tuple(Node(name, frozenset({address})) for name, address in restored_nodes.items())
    try:
        plan_replacements(replace(get_survey().topology, nodes=nodes, volumes={}))
    except Refused as refused:
        causes = (problem.partition(": ")[0] for problem in refused.args)
        obstacles += [f"{cause}: start the listed machines, and power off those that they replace" for cause in causes]
    return obstacles
