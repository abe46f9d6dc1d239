"""Reads all machines and the control host once in each run, and ends the deployment if it would damage the cluster.

    read the machines in parallel ─► read the control host's keys ─► `guards` ─► PyinfraError for all hosts

This happens before any role asks for a certificate, so a refused run creates no key. It also happens with `--dry`.
Masters are read even if `--limit` excludes them, because only they know the cluster. So are the machines that have left
the inventory (`known_machines`). `roles.members` continues from the result, and reads the masters again between its steps.
"""

import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cache, cached_property
from pathlib import Path

import gevent
from pyinfra.api.exceptions import ConnectError, PyinfraError
from pyinfra.api.host import Host
from pyinfra.context import ctx_host, host, inventory, state

from k8sfromscratch.core.lifecycle.departures import plan_changes
from k8sfromscratch.core.lifecycle.topology import Machine as PlannedMachine
from k8sfromscratch.core.lifecycle.topology import Plan, Topology
from k8sfromscratch.lab.connector import LabConnector
from k8sfromscratch.provisioning.connections.own_connector import unreachable as reasons
from k8sfromscratch.provisioning.dry_run import ABSENCE
from k8sfromscratch.roles.lib.cluster import Node, is_absent, is_rehearsal, is_unreachable, node_of
from k8sfromscratch.roles.lib.remote import StepFailed, run_on
from k8sfromscratch.roles.lib.settings import read_setting
from k8sfromscratch.roles.pki import read_last_deployment
from k8sfromscratch.roles.pki.copies import take_newer_keys
from k8sfromscratch.roles.pki.directory import locate, read_keys
from k8sfromscratch.roles.pki.identity import list_rotated_fingerprints, read_fingerprints
from k8sfromscratch.roles.preflight.guards import ControlHost, find_problems
from k8sfromscratch.roles.preflight.installation import SETTINGS, Installation, ReadInstallation, build_command, parse
from k8sfromscratch.roles.preflight.known_machines import KnownMachine, build_host, read_known_machines
from k8sfromscratch.roles.preflight.observed import Machine, find_apiserver
from k8sfromscratch.roles.preflight.requirements import NO_SUDO, NOT_ROOT

UNREACHABLE = "the host could not be reached"
READINGS, PAUSE_S = 4, 3
"""A member that has just started, or has lost its leader, is healthy within these readings."""
_LOCK = threading.Lock()


@dataclass(frozen=True)
class Survey:
    machines: tuple[Machine, ...]
    hosts: Mapping[tuple[str, str], Host]
    """By the name and the address of the machine."""
    known: tuple[KnownMachine, ...]
    control_host: ControlHost
    problems: tuple[str, ...] = ()

    @cached_property
    def topology(self) -> Topology:
        return self.control_host.build_topology(self.machines)

    @cached_property
    def plan(self) -> Plan:
        return plan_changes(self.topology)

    @property
    def revoked(self) -> Mapping[str, str]:
        return found[1].revoked if (found := find_apiserver(self.machines)) else {}

    def find_apiserver(self) -> PlannedMachine | None:
        """Returns a master of the inventory whose apiserver has responded."""
        found = find_apiserver(self.machines)
        return self.topology.machines[self.machines.index(found[0])] if found and found[0].is_master else None

    def _get_found(self, name: str, address: str) -> Installation | str:
        return next(each.found for each in self.machines if (each.node.name, each.node.address) == (name, address))

    def list_units(self, machine: Host) -> frozenset[str]:
        found = self._get_found(node_of(machine).name, node_of(machine).address)
        return found.units if isinstance(found, Installation) else frozenset()

    def explain_unread(self, machine: PlannedMachine) -> str:
        return str(self._get_found(machine.name, machine.address))

    def read_again(self, *, with_nodes: bool) -> "Survey":
        """Returns the present state of the machines that have or get a control plane. Hosts that have failed meanwhile
        count as excluded.
        """

        def update(machine: Machine) -> Machine:
            target, found = self.hosts[machine.node.name, machine.node.address], machine.found
            may_change = isinstance(found, Installation) and (machine.is_master or found.has_control_plane)
            if may_change and not is_absent(target):
                found = _run_reading(target, with_nodes)
            return replace(machine, found=found, is_excluded=not machine.is_former and target not in state.active_hosts)

        known = {(each.name, each.address) for each in read_known_machines()}
        remaining = [
            each for each in self.machines if not each.is_former or (each.node.name, each.node.address) in known
        ]
        reading = [gevent.spawn(update, each) for each in remaining]
        return replace(self, machines=tuple(greenlet.get() for greenlet in reading))


def get_survey() -> Survey:
    """Raises PyinfraError with all problems. The first host's call does the work, and the others wait for it."""
    with _LOCK:
        survey = _survey()
    if survey.problems:
        raise PyinfraError("\n  - ".join(("preflight: the deployment stops before any change:", *survey.problems)))
    return survey


def guard_cluster() -> str:
    """Raises PyinfraError like `get_survey`. Returns the reason if this host could not be read, otherwise "". Such a host
    is unchecked and must not be changed.
    """
    node = node_of(host)
    found = next(each.found for each in get_survey().machines if each.node == node)
    return found if isinstance(found, str) else ""


@cache
def _survey() -> Survey:
    hosts = {(node_of(each).name, node_of(each).address): each for each in inventory}
    try:
        known = read_known_machines()
    except OSError as error:
        raise PyinfraError(f"preflight: the cluster's keys cannot be read: {error}: deploy as their owner") from error
    formers = [each for each in known if (each.name, each.address) not in hosts]
    former_hosts = {(each.name, each.address): build_host(each) for each in formers}
    reading = [gevent.spawn(_read_former, each, former_hosts[each.name, each.address]) for each in formers]
    found = _read_all([each for each in inventory if "masters" in each.groups or state.is_host_in_limit(each)])
    if not any(isinstance(each, Installation) and each.has_etcd_data for each in found.values()):
        # Only the excluded workers can still show that a cluster exists.
        found |= _read_all([each for each in inventory if each not in found])
    control_host, were_masters = _read_control_host(), {(each.name, each.address) for each in known if each.was_master}
    machines = [
        Machine(
            node_of(each),
            "masters" in each.groups,
            found.get(each, "--limit excludes it"),
            not state.is_host_in_limit(each),
            was_master=key in were_masters,
        )
        for key, each in hosts.items()
    ]
    machines += [_check_former(each, read.get(), control_host) for each, read in zip(formers, reading, strict=True)]
    survey = Survey(tuple(machines), hosts | former_hosts, tuple(known), control_host)
    if any(each.data.get(ABSENCE) == "start" for each in inventory.get_group("masters")):
        return survey  # a dry run does not start the masters, and the guards need their state
    return _judge(survey)


def _judge(survey: Survey) -> Survey:
    """Adds the problems. Reads the masters again while a member that is starting could explain them."""
    for remaining in reversed(range(READINGS)):
        problems, topology = tuple(find_problems(survey.machines, survey.control_host)), survey.topology
        is_settled = topology.etcd is not None and all(member.is_healthy for member in topology.etcd.members)
        is_started = any(machine.is_etcd_started for machine in topology.machines)
        if not (remaining and problems and problems == survey.plan.problems and is_started) or is_settled:
            break
        time.sleep(PAUSE_S * _get_patience(host))
        survey = survey.read_again(with_nodes=True)
    return replace(survey, problems=problems)


@contextmanager
def connected(machine: Host) -> Iterator[Host]:
    """Connects for a while to a host that this run does not deploy. Raises ConnectError."""
    if machine.connected:
        yield machine
        return
    machine.connect(reason="to check the cluster", show_errors=False, raise_exceptions=True)
    try:
        yield machine
    finally:
        machine.disconnect()


def _get_patience(machine: Host) -> float:
    return getattr(machine.data, "patience", None) or 1


def _run_reading(machine: Host, with_nodes: bool = True) -> Installation | str:
    try:
        with connected(machine):
            found = parse(run_on(machine, build_command(_get_patience(machine), with_nodes)).stdout.splitlines())
    except (ConnectError, StepFailed) as error:
        return str(error)
    return found if found.uid == 0 else NOT_ROOT.format(uid=found.uid)


def _read_former(former: KnownMachine, machine: Host) -> Installation | str:
    if successor := next((each for each in inventory if node_of(each).address == former.address), None):
        return f"{node_of(successor).name} has its address"
    return _run_reading(machine)


def _check_former(former: KnownMachine, found: Installation | str, control_host: ControlHost) -> Machine:
    """Another machine may have the address by now. It counts as not read, so that no step changes it."""
    if isinstance(found, Installation):
        authority = found.keys.get("ca.crt")
        if listed := [node.name for node in map(node_of, inventory) if node.address in found.addresses]:
            found = f"it is the machine {listed[0]}"
        elif (
            not control_host.is_before_restore
            and authority not in (None, control_host.keys.get("ca.crt"))
            and ("ca.crt", authority) not in control_host.rotated_keys
        ):
            found = "it has the CA of another cluster"
        elif found.node_name not in ("", former.name) or former.address not in found.addresses:
            found = "SSH reaches another machine"
    node = Node(former.name, former.address, (former.address,))
    return Machine(node, False, found, is_former=True, was_master=former.was_master)


def _read_all(hosts: list[Host]) -> dict[Host, Installation | str]:
    reading = {each: gevent.spawn(_read, each) for each in hosts}
    return {each: greenlet.get() for each, greenlet in reading.items()}


def _read(machine: Host) -> Installation | str:
    """Returns the machine's state, or the reason why it cannot be read."""
    if is_absent(machine):
        return Installation() if machine.data.get(ABSENCE) == "create" else "it does not run"
    if state.is_host_in_limit(machine):
        return reasons.get(machine.name, UNREACHABLE) if is_unreachable(machine) else _read_connected(machine)
    if isinstance(machine.connector, LabConnector) and not machine.connector.is_running():
        return "it does not run, and --limit excludes it"  # connecting would create or start it
    try:
        with connected(machine):
            return _read_connected(machine)
    except ConnectError as error:
        return str(error)


def _read_connected(machine: Host) -> Installation | str:
    with ctx_host.use(machine):
        found = machine.get_fact(ReadInstallation, patience=_get_patience(machine), _ignore_errors=True)
    if not isinstance(found, Installation):
        return NO_SUDO
    if found.uid != 0:
        return NOT_ROOT.format(uid=found.uid)
    try:
        if "masters" in machine.groups and found.keys and not is_rehearsal(machine):
            take_newer_keys(machine)
    except StepFailed as error:
        return str(error)
    return found


def _read_control_host() -> ControlHost:
    directory = Path(host.data.pki_directory)
    stored = read_keys(host.data.pki_directory)
    try:
        masters, nodes = read_last_deployment(locate(host.data.pki_directory))
        keys, has_kubeconfig = (
            read_fingerprints(locate(host.data.pki_directory)),
            Path(host.data.admin_kubeconfig).exists(),
        )
    except OSError as error:
        raise PyinfraError(f"preflight: the cluster's keys cannot be read: {error}: deploy as their owner") from error
    rotated = list_rotated_fingerprints(stored.files if stored else {})
    settings = {name: getattr(host.data, name) for name in SETTINGS} | {"cni": read_setting("cni")}
    return ControlHost(
        str(directory),
        keys,
        settings,
        masters,
        nodes,
        has_kubeconfig,
        rotated_keys=rotated,
        api_address=str(host.data.api_address),
        may_prune=getattr(host.data, "prune", None) is True and state.limit_hosts is None,
        has_own_etcd=not getattr(host.data, "external_etcd", None),
        may_discard_volumes=getattr(host.data, "discard_volumes", None) is True,
        is_before_restore=is_rehearsal(),
    )
