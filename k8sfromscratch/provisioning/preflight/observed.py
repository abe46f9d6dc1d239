"""Converts what the preflight has read to the `Topology` from which `core.lifecycle` plans changes of the machines.

Only masters describe the cluster. Root on a worker can return any answer, so it counts only for the worker itself.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from k8sfromscratch.provisioning.connections.installation import ApiState, Installation, MasterInstallation
from k8sfromscratch.provisioning.model.decisions import topology
from k8sfromscratch.provisioning.model.decisions.topology import Etcd, EtcdData, Role, Topology
from k8sfromscratch.provisioning.model.host_data import Node


@dataclass(frozen=True)
class Observation:
    """A machine of the inventory, or of an earlier deployment. `found` is its state, or the reason why it was not read."""

    node: Node
    found: Installation | str
    is_excluded: bool = False
    """True if this deployment does not change it, for example because of `--limit`."""
    is_former: bool = False
    was_master: bool = False

    @property
    def key(self) -> tuple[str, str]:
        return self.node.name, self.node.address

    @property
    def may_describe_cluster(self) -> bool:
        """Whether it is a master of the file, or an earlier one whose control plane no deployment has removed yet."""
        return self.node.is_master or self.was_master


def list_installations(machines: Iterable[Observation]) -> list[tuple[Observation, Installation]]:
    return [(machine, machine.found) for machine in machines if isinstance(machine.found, Installation)]


def _list_masters(machines: Iterable[Observation]) -> list[tuple[Observation, MasterInstallation]]:
    return [(machine, machine.found) for machine in machines if isinstance(machine.found, MasterInstallation)]


def find_apiserver(machines: Iterable[Observation]) -> tuple[Observation, ApiState] | None:
    """Returns a master whose apiserver has listed the nodes. It prefers a master of the inventory."""
    responding = [(machine, found.api) for machine, found in _list_masters(machines) if found.api]
    return min(responding, key=lambda pair: (not pair[0].node.is_master, pair[0].is_excluded), default=None)


def build_topology(
    machines: Sequence[Observation], last_nodes: Mapping[str, frozenset[str]], *, may_prune: bool, has_own_etcd: bool
) -> Topology:
    """`last_nodes` are the names and addresses of the last deployment. They count if no apiserver responds."""
    if apiserver := find_apiserver(machines):
        nodes = list(apiserver[1].nodes)
    else:
        has_worked = any(found.has_joined for _, found in list_installations(machines))
        nodes = [topology.Node(name, ips) for name, ips in last_nodes.items() if has_worked]
    volumes = apiserver[1].volumes if apiserver else {}
    return Topology(
        tuple(map(_convert, machines)), _select_etcd(machines), tuple(nodes), may_prune, has_own_etcd, volumes
    )


def _select_etcd(machines: Sequence[Observation]) -> Etcd | None:
    """If masters of the inventory have data, only their cluster counts. Others may still run one from before a restore."""
    installations = sorted(_list_masters(machines), key=lambda pair: not pair[0].node.is_master)
    clusters = {
        found.etcd_data.cluster_id for machine, found in installations if machine.node.is_master and found.has_etcd_data
    }
    views = (found.etcd for _, found in installations if found.etcd)
    return next((view for view in views if not clusters or view.cluster_id in clusters), None)


def _convert(machine: Observation) -> topology.MachineState:
    node = machine.node
    found = machine.found
    role = Role.MASTER if node.is_master else Role.WORKER
    if machine.is_former:
        role = Role.FORMER
    listed = (node.name, node.address, role, frozenset(node.ips), machine.was_master)
    if isinstance(found, str):
        return topology.MachineState(*listed)
    # If the address is not the machine's, the list names a wrong machine, which `requirements` rejects.
    has_address = node.address in found.addresses or not found.addresses
    # Without an identity, data belong only to the member at the machine's own address.
    data = found.etcd_data if isinstance(found, MasterInstallation) else EtcdData(0, 0)
    return topology.MachineState(
        *listed,
        is_read=True,
        is_usable=has_address and not machine.is_excluded,
        own_addresses=frozenset(found.addresses),
        node_name=found.node_name,
        has_control_plane=found.has_control_plane,
        data=data if found.has_etcd_data else None,
        is_etcd_started=found.is_etcd_started,
    )
