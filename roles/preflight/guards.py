"""Decides whether a deployment would damage an existing cluster. Each problem states what is wrong and its remedy.

    keys       the control host has the keys that the machines use
    settings   address ranges and the domain stay the same
    masters    they are the members of etcd, and none has lost its data
    nodes      each machine keeps its name and its addresses

`survey` collects the input. The functions have no side effects. A first deployment can be interrupted at any moment, so
a machine may have keys and units although no cluster exists yet. Only `has_joined` proves that a cluster has worked.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass

from k8sfromscratch.roles.lib.cluster import Node
from k8sfromscratch.roles.pki.identity import ENCRYPTION_KEY, IDENTITY
from k8sfromscratch.roles.preflight.installation import Installation

REINSTALL = "reinstall the machine's operating system"


@dataclass(frozen=True)
class Machine:
    """A machine of the inventory. `found` is its state, or the reason why it was not read."""

    node: Node
    is_master: bool
    found: Installation | str
    is_excluded: bool = False
    """True if `--limit` excludes it, so that this deployment does not change it."""


@dataclass(frozen=True)
class ControlHost:
    pki_directory: str
    keys: Mapping[str, str]
    """Fingerprints of the files in `pki_directory`."""
    settings: Mapping[str, str]
    masters: frozenset[str]
    """Names of the masters of the last deployment from this directory."""
    nodes: Mapping[str, frozenset[str]]
    """Name → addresses of all machines of that deployment."""
    has_kubeconfig: bool
    """True if a deployment from this directory has reached a working apiserver."""
    rotated_keys: frozenset[tuple[str, str]] = frozenset()
    """Names and fingerprints that machines may have instead of `keys`, because of a rotation."""


def find_problems(machines: Sequence[Machine], control_host: ControlHost) -> list[str]:
    """Returns the problems of the first guard that finds any, because later ones would report their consequences."""
    for guard in (_check_keys, _check_settings, _check_members, _check_etcd_data, _check_nodes):
        if found := list(dict.fromkeys(guard(machines, control_host))):
            return found
    return []


def _list_installations(machines: Iterable[Machine]) -> list[tuple[Machine, Installation]]:
    return [(machine, machine.found) for machine in machines if isinstance(machine.found, Installation)]


def _check_keys(machines: Sequence[Machine], control_host: ControlHost) -> Iterable[str]:
    used = [(machine, found) for machine, found in _list_installations(machines) if found.keys or found.has_etcd_data]
    if not used:
        return
    missing = [name for name in IDENTITY if name not in control_host.keys]
    masters = [machine.found for machine in machines if machine.is_master]
    if all(isinstance(found, Installation) and found.members and ENCRYPTION_KEY not in found.keys for found in masters):
        missing = [name for name in missing if name != ENCRYPTION_KEY]  # release c1b8014 encrypted nothing
    restore = "copy the directory from the checkout that created the cluster, or from a backup"
    if missing:
        lacks = "contains no keys" if not control_host.keys else f"lacks {', '.join(missing)}"
        yield (
            f"{control_host.pki_directory} {lacks}, but a cluster is installed on"
            f" {', '.join(machine.node.name for machine, _ in used)}. New keys would lock out its users or make its"
            f" Secrets unreadable: {restore}. To create a new cluster, reinstall the machines (lab: `make lab-down`)"
        )
    for machine, found in used:
        keys = [pair for pair in found.keys.items() if pair not in control_host.rotated_keys]
        if differing := [name for name, key in keys if control_host.keys.get(name, key) != key]:
            yield (
                f"{machine.node.name} has other keys than {control_host.pki_directory} ({', '.join(differing)}): {restore}. If"
                f" the machine belongs to another cluster, remove it from the list, or {REINSTALL}"
            )


def _check_settings(machines: Sequence[Machine], control_host: ControlHost) -> Iterable[str]:
    running = [pair for _, found in _list_installations(machines) for pair in found.settings.items()]
    changed = {name: value for name, value in running if value != control_host.settings[name]}
    if "service_cidr" in changed:
        changed.pop("dns_address", None)  # it changes with service_cidr
    for name, value in changed.items():
        yield f"{name} is {value} in the running cluster and cannot be changed (got {control_host.settings[name]}): restore it"


def _check_members(machines: Sequence[Machine], _control_host: ControlHost) -> Iterable[str]:
    """A member with data ignores its flags for the initial cluster, so other masters would form a second cluster."""
    masters = {machine.node.name: machine.node.address for machine in machines if machine.is_master}
    for _, found in _list_installations(machines):
        if found.has_etcd_data and found.members and found.members != masters:
            yield (
                f"etcd was created with the masters {_describe(found.members)}, but the list has {_describe(masters)}."
                " Adding, removing, replacing or renaming masters and changing their addresses is not supported:"
                " restore the list, or create a new cluster on reinstalled machines (lab: `make lab-down`)"
            )


def _describe(addresses: Mapping[str, str]) -> str:
    return ", ".join(f"{name} ({address})" for name, address in sorted(addresses.items()))


def _check_etcd_data(machines: Sequence[Machine], control_host: ControlHost) -> Iterable[str]:
    """A master without data starts a new, empty cluster. That is correct only if it has never been a member."""
    masters = [machine for machine in machines if machine.is_master]
    empty = [(machine, found) for machine, found in _list_installations(masters) if not found.has_etcd_data]
    if len(empty) == len(_list_installations(masters)):
        yield from _check_new_cluster(machines, control_host)
        return
    nodes = _list_nodes(machines)
    # Data without a unit are restored from a backup.
    has_worked = any(
        found.has_joined or (found.has_etcd_data and not found.members) for _, found in _list_installations(machines)
    )
    for machine, found in empty:
        name = machine.node.name
        if machine.is_excluded:
            continue
        remedy = "To deploy the other machines, power it off or exclude it with --limit"
        if found.has_joined or (nodes or {}).get(name):
            yield (
                f"the master {name} has lost etcd's data, and replacing a member is not supported: restore its disk."
                f" {remedy}"
            )
        elif nodes is None and has_worked:
            yield (
                f"the master {name} has no data of etcd, and no apiserver confirms that it never had any: start the"
                f" other masters, or restore its disk. {remedy}"
            )


def _check_new_cluster(machines: Sequence[Machine], control_host: ControlHost) -> Iterable[str]:
    """Checks a deployment in which no master that was read has data."""
    masters = [machine for machine in machines if machine.is_master]
    if unread := [machine for machine in masters if isinstance(machine.found, str)]:
        for machine in unread:
            yield (
                f"the master {machine.node.name} may contain the cluster's data and keys, but cannot be read:"
                f" {machine.found}"
            )
        return
    problem = f"the masters ({', '.join(machine.node.name for machine in masters)}) have no data of etcd"
    restore = "restore the list of masters, or restore their /var/lib/etcd from a backup"
    if joined := [machine.node.name for machine, found in _list_installations(machines) if found.has_joined]:
        yield (
            f"{problem}, but a cluster has run on {', '.join(joined)}. An empty cluster would replace it: {restore}."
            " To create a new cluster, reinstall all machines (lab: `make lab-down`)"
        )
        return
    is_same = control_host.masters == {machine.node.name for machine in masters} and all(
        machine.node.address in control_host.nodes.get(machine.node.name, ()) for machine in masters
    )
    is_reinstalled = is_same and len(_list_installations(machines)) == len(machines)
    if control_host.has_kubeconfig and control_host.masters and not is_reinstalled:
        yield (
            f"{problem}, but {control_host.pki_directory} belongs to a cluster that may still run on other machines: {restore}."
            " To create a new cluster, choose another `cluster` or `directory` (lab: `make lab-down`)"
        )


def _list_nodes(machines: Sequence[Machine]) -> Mapping[str, frozenset[str]] | None:
    """Returns the nodes that an apiserver has listed, or None if none has responded."""
    return next((found.nodes for _, found in _list_installations(machines) if found.nodes is not None), None)


def _check_nodes(machines: Sequence[Machine], control_host: ControlHost) -> Iterable[str]:
    """Two nodes with one address, or two machines with one name, break the routes to their pods."""
    nodes, source = _list_nodes(machines), "in the cluster"
    if nodes is None:
        has_worked = any(found.has_joined for _, found in _list_installations(machines))
        nodes, source = control_host.nodes if has_worked else {}, "in the last deployment (no apiserver responds)"
    for machine in machines:
        node, found = machine.node, machine.found
        # If the address is not the machine's, the list names a wrong machine. `requirements` rejects only that one.
        if isinstance(found, Installation) and found.node_name and node.address in found.addresses:
            if (found.node_name, found.node_ips) != (node.name, set(node.ips)):
                yield (
                    f"{node.name} ({_join(node.ips)}) is installed as the node {found.node_name}"
                    f" ({_join(found.node_ips)}). A node cannot change its name or address: restore the list, or"
                    f" {_describe_removal(found.node_name)} and {REINSTALL}"
                )
            continue
        for name, addresses in nodes.items():
            is_moved = name == node.name and addresses and not addresses >= set(node.ips)
            is_taken = name != node.name and addresses & set(node.ips)
            if is_moved or is_taken:
                yield (
                    f"{node.name} ({_join(node.ips)}) has the {'name' if is_moved else 'address'} of the node {name}"
                    f" ({_join(addresses)}) {source}: restore the list, or {_describe_removal(name)}"
                )


def _join(addresses: Iterable[str]) -> str:
    return ", ".join(sorted(addresses))


def _describe_removal(name: str) -> str:
    return f"remove the old node (`kubectl drain {name}`, `kubectl delete node {name}`)"
