"""Decides whether a deployment would damage an existing cluster. Each problem states what is wrong and its remedy.

    store      no restore is unfinished, and the data are in the etcd that the settings name
    keys       the control host has the keys that the machines use
    settings   address ranges and the domain stay the same
    data       no empty cluster replaces one that has worked
    changes    no change of the masters loses etcd's quorum, and no two nodes share a name or an address

`observed_cluster` collects the input. The functions have no side effects. A first deployment can be interrupted at any
moment, so a machine may have keys and units although no cluster exists yet. Only `has_joined` proves that a cluster has
worked.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.installation import Installation
from k8sfromscratch.provisioning.model.decisions.departures import plan_changes
from k8sfromscratch.provisioning.model.decisions.findings import advise_on_lost
from k8sfromscratch.provisioning.model.decisions.topology import Plan, Topology
from k8sfromscratch.provisioning.model.fingerprints import IDENTITY
from k8sfromscratch.provisioning.preflight.observed import Observation, build_topology, list_installations

REINSTALL = "reinstall the machine's operating system"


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
    api_address: str = ""
    may_prune: bool = False
    has_own_etcd: bool = True
    may_discard_volumes: bool = False
    is_before_restore: bool = False
    """True if a restore replaces the keys, the data and etcd's members before the deployment."""

    def build_topology(self, machines: Sequence[Observation]) -> Topology:
        found = build_topology(machines, self.nodes, may_prune=self.may_prune, has_own_etcd=self.has_own_etcd)
        return replace(found, may_discard_volumes=self.may_discard_volumes)


def check_store(machines: Sequence[Observation], *, has_own_etcd: bool) -> list[str]:
    """Returns the problems that only a restore solves. This guard comes before the masters' keys are read."""
    problems = []
    for machine, found in list_installations(machine for machine in machines if machine.node.is_master):
        if found.is_restore_unfinished:
            problems.append(
                Code.RESTORE_INTERRUPTED.mark(
                    f"{machine.node.name}: a restore was interrupted: run `kfs cluster restore` again"
                )
            )
        elif has_own_etcd and found.has_external_etcd and not found.has_etcd_data:
            problems.append(
                Code.DATA_AT_RISK.mark(
                    f"{machine.node.name}: the cluster's data are in an external etcd, and ours would be empty. Put"
                    " `external_etcd` back. To move the data, then run `kfs cluster backup create --final`, remove"
                    " it, and run `kfs cluster restore`"
                )
            )
    return problems


def find_problems(machines: Sequence[Observation], control_host: ControlHost, plan: Plan | None = None) -> list[str]:
    """Returns the problems of the first guard that finds any, because later ones would report their consequences.

    `plan` is that of the machines' changes, if the caller has it.
    """
    guards = [_check_keys, _check_settings, _check_new_cluster, _check_api_address]
    if control_host.is_before_restore:
        guards = [_check_settings, _check_api_address]
    for guard in guards:
        if found := list(dict.fromkeys(guard(machines, control_host))):
            return found
    if control_host.is_before_restore:
        return []
    return list(dict.fromkeys((plan or plan_changes(control_host.build_topology(machines))).problems))


def _check_keys(machines: Sequence[Observation], control_host: ControlHost) -> Iterable[str]:
    used = [(machine, found) for machine, found in list_installations(machines) if found.keys or found.has_etcd_data]
    if not used:
        return
    missing = [name for name in IDENTITY if name not in control_host.keys]
    restore = "get the keys with `kfs cluster take-over`, or copy the directory from the computer that has them"
    if missing:
        lacks = "contains no keys" if not control_host.keys else f"lacks {', '.join(missing)}"
        yield Code.KEYS_MISSING.mark(
            f"{control_host.pki_directory} {lacks}, but a cluster is installed on"
            f" {', '.join(machine.node.name for machine, _ in used)}. New keys would lock out its users or make its"
            f" Secrets unreadable: {restore}. To create a new cluster, reinstall the machines, or destroy the lab"
        )
    for machine, found in used:
        keys = [pair for pair in found.keys.items() if pair not in control_host.rotated_keys]
        if differing := [name for name, key in keys if control_host.keys.get(name, key) != key]:
            yield Code.KEYS_DIFFER.mark(
                f"{machine.node.name} has other keys than {control_host.pki_directory} ({', '.join(differing)}):"
                f" {restore}. If the machine belongs to another cluster, remove it from the list, or {REINSTALL}"
            )


def _check_settings(machines: Sequence[Observation], control_host: ControlHost) -> Iterable[str]:
    running = [pair for _, found in list_installations(machines) for pair in found.settings.items()]
    changed = {name: value for name, value in running if value != control_host.settings[name]}
    if "service_cidr" in changed:
        changed.pop("dns_address", None)  # it changes with service_cidr
    for name, value in changed.items():
        yield Code.IMMUTABLE_SETTING.mark(
            f"{name} is {value} in the running cluster and cannot be changed (got {control_host.settings[name]}):"
            " restore it"
        )


def _check_new_cluster(machines: Sequence[Observation], control_host: ControlHost) -> Iterable[str]:
    """A master without data starts a new, empty cluster if no other machine has data."""
    if not control_host.has_own_etcd or any(found.has_etcd_data for _, found in list_installations(machines)):
        return
    masters = [machine for machine in machines if machine.node.is_master]
    if unread := [machine for machine in masters if isinstance(machine.found, str)]:
        for machine in unread:
            yield Code.MASTER_UNREADABLE.mark(
                f"the master {machine.node.name} may contain the cluster's data and keys, but cannot be read:"
                f" {machine.found}. To continue,"
                f" {advise_on_lost(machine.node.name, is_master=True, is_only_master=True)}"
            )
        return
    problem = f"the masters ({', '.join(machine.node.name for machine in masters)}) have no data of etcd"
    restore = "restore the list of masters, or use `kfs cluster restore`"
    if joined := [machine.node.name for machine, found in list_installations(machines) if found.has_joined]:
        yield Code.DATA_AT_RISK.mark(
            f"{problem}, but a cluster has run on {', '.join(joined)}. An empty cluster would replace it:"
            f" {restore}. To create a new cluster, reinstall all machines, or destroy the lab"
        )
        return
    is_same = control_host.masters == {machine.node.name for machine in masters} and all(
        machine.node.address in control_host.nodes.get(machine.node.name, ()) for machine in masters
    )
    is_reinstalled = is_same and all(
        isinstance(machine.found, Installation) or machine.is_former for machine in machines
    )
    if control_host.has_kubeconfig and control_host.masters and not is_reinstalled:
        yield Code.DATA_AT_RISK.mark(
            f"{problem}, but {control_host.pki_directory} belongs to a cluster that may still run on other"
            f" machines: {restore}. To create a new cluster, choose another `cluster` or `directory`, or destroy"
            " the lab"
        )


def _check_api_address(machines: Sequence[Observation], control_host: ControlHost) -> Iterable[str]:
    """Otherwise the address would count as that of an external load balancer."""
    if all(machine.node.address != control_host.api_address for machine in machines if machine.node.is_master):
        for machine in machines:
            if machine.was_master and machine.node.address == control_host.api_address:
                yield Code.API_ADDRESS_OUTDATED.mark(
                    f"api_address {control_host.api_address} belongs to {machine.node.name}, which is no longer a"
                    " master at this address: change or remove api_address"
                )
