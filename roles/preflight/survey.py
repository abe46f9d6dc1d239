"""Reads all machines and the control host once in each run, and ends the deployment if it would damage the cluster.

    read the machines in parallel ─► read the control host's keys ─► `guards` ─► PyinfraError for all hosts

This happens before any role asks for a certificate, so a refused run creates no key. It also happens with `--dry`.
Masters are read even if `--limit` excludes them, because only they know the cluster.
"""

import threading
from functools import cache
from pathlib import Path

import gevent
from pyinfra.api.exceptions import ConnectError, PyinfraError
from pyinfra.api.host import Host
from pyinfra.context import ctx_host, host, inventory, state

from k8sfromscratch.lab.connector import LabConnector
from k8sfromscratch.provisioning.dry_run import ABSENCE
from k8sfromscratch.provisioning.own_connector import unreachable as reasons
from k8sfromscratch.roles.lib.cluster import is_absent, is_unreachable, node_of
from k8sfromscratch.roles.lib.remote import StepFailed
from k8sfromscratch.roles.lib.settings import read_setting
from k8sfromscratch.roles.pki import read_last_deployment
from k8sfromscratch.roles.pki.copies import take_newer_keys
from k8sfromscratch.roles.pki.directory import locate, read_keys
from k8sfromscratch.roles.pki.identity import list_rotated_fingerprints, read_fingerprints
from k8sfromscratch.roles.preflight.guards import ControlHost, Machine, find_problems
from k8sfromscratch.roles.preflight.installation import SETTINGS, Installation, ReadInstallation
from k8sfromscratch.roles.preflight.requirements import NO_SUDO, NOT_ROOT

LIST_NODES_S = 15
"""An apiserver whose etcd has no quorum does not respond. The host's `patience` multiplies this time."""
UNREACHABLE = "the host could not be reached"
_LOCK = threading.Lock()


def guard_cluster() -> str:
    """Raises PyinfraError with all problems. The first host's call does the work, and the others wait for it.

    Returns the reason if this host could not be read, otherwise "". Such a host is unchecked and must not be changed.
    """
    with _LOCK:
        problems, unread = _survey()
    if problems:
        raise PyinfraError("\n  - ".join(("preflight: the deployment stops before any change:", *problems)))
    return unread.get(host.name, "")


@cache
def _survey() -> tuple[list[str], dict[str, str]]:
    """Returns the problems, and by host the reasons why machines could not be read."""
    first = [each for each in inventory if "masters" in each.groups or state.is_host_in_limit(each)]
    found = _read_all(first)
    if not any(isinstance(each, Installation) and each.has_etcd_data for each in found.values()):
        # Only the excluded workers can still show that a cluster exists.
        found |= _read_all([each for each in inventory if each not in found])
    machines = [
        Machine(
            node_of(each),
            "masters" in each.groups,
            found.get(each, "--limit excludes it"),
            not state.is_host_in_limit(each),
        )
        for each in inventory
    ]
    unread = {each.name: reason for each, reason in found.items() if isinstance(reason, str)}
    if any(each.data.get(ABSENCE) == "start" for each in inventory.get_group("masters")):
        return [], unread  # a dry run does not start the masters, and the guards need their state
    return find_problems(machines, _read_control_host()), unread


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
        machine.connect(reason="to check the cluster", show_errors=False, raise_exceptions=True)
    except ConnectError as error:
        return str(error)
    try:
        return _read_connected(machine)
    finally:
        machine.disconnect()


def _read_connected(machine: Host) -> Installation | str:
    timeout_s = LIST_NODES_S * (getattr(machine.data, "patience", None) or 1)
    with ctx_host.use(machine):
        found = machine.get_fact(ReadInstallation, timeout_s=timeout_s, _ignore_errors=True)
    if not isinstance(found, Installation):
        return NO_SUDO
    if found.uid != 0:
        return NOT_ROOT.format(uid=found.uid)
    try:
        if "masters" in machine.groups and found.keys:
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
    return ControlHost(str(directory), keys, settings, masters, nodes, has_kubeconfig, rotated_keys=rotated)
