"""Checks the data of every inventory, and completes those of a plain one, which may only list masters and workers.

    the inventory's data ─► ClusterSettings (checks, defaults) ─► build_host_data ─┐
    each machine ─► `identity` (node name, addresses, sudo) ───────────────────────┴─► host.data ─► HostData

Values in the inventory have precedence. The inventories of the lab and of cluster files are already complete. The
cluster's directory remembers the identities, so that `--limit` can exclude a machine that is down.
"""

import json
import re
from contextlib import suppress
from dataclasses import asdict
from ipaddress import IPv4Address
from pathlib import Path

from pydantic import ValidationError
from pyinfra.api import Host, State
from pyinfra.api.exceptions import ConnectError
from pyinfra.context import ctx_host, inventory
from pyinfra.facts.server import Hostname

from k8sfromscratch.core.network.families import is_ip
from k8sfromscratch.provisioning.cluster.deployment import run_on_all
from k8sfromscratch.provisioning.connections.shell import Presence
from k8sfromscratch.provisioning.dry_run import is_dry_run
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.model.ip_families import select_versions
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.sections.addresses import check_host, resolve_machine
from k8sfromscratch.provisioning.model.settings import ClusterSettings, describe_problem
from k8sfromscratch.provisioning.operations.connection import connect_excluded, find_presence
from k8sfromscratch.provisioning.operations.identity import Identity, Login, ReadLogin, select_identities
from k8sfromscratch.provisioning.paths import CLUSTERS_DIR
from k8sfromscratch.provisioning.permissions import ensure_private_directory

CLUSTER_NAME = "kubernetes"
IDENTITIES = "machines.json"

_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


def load_inventory(state: State) -> dict[Host, tuple[HostData, ClusterSettings]]:
    """Returns the checked data of all hosts, also of those that `--limit` excludes. Raises SpecError."""
    try:
        if not _list_masters():
            raise ValueError('the group `masters` is missing: add a line such as masters = ["192.0.2.11"]')
        settings = {host: _read_settings(host) for host in state.inventory}
        _complete(settings)
        return {host: (_read_data(host), settings[host]) for host in settings}
    except (ValueError, OSError) as error:
        raise SpecError(f"inventory: {error}") from error


def _complete(settings: dict[Host, ClusterSettings]) -> None:
    plain = [host for host in settings if host.data.get("api_service_address") is None]
    for host in settings:
        if host not in plain:
            _follow_overrides(host, settings[host])
    if unknown := [host for host in settings if host in plain or not host.data.get("node_address")]:
        identities = _identify(unknown)
        for host, identity in identities.items():
            _set_identity(host, identity, settings[host] if host in plain else None)
        _check_nodes()
        for host in plain:
            settings[host].check_machines({other.data.node_name: other.data.node_address for other in inventory})
            _set_cluster_data(host, settings[host])
        _remember(identities)


def _list_masters() -> list[Host]:
    return [host for host in inventory if "masters" in host.groups]


def _read_settings(machine: Host) -> ClusterSettings:
    try:
        return load_settings(machine.data.dict())
    except ValueError as error:
        raise ValueError(f"data of {machine.name}: {error}") from None


def _read_data(machine: Host) -> HostData:
    try:
        return HostData.model_validate(
            {name: value for name, value in machine.data.dict().items() if value is not None}
        )
    except ValidationError as error:
        raise ValueError(f"data of {machine.name}: {'; '.join(map(describe_problem, error.errors()))}") from None


def _follow_overrides(machine: Host, settings: ClusterSettings) -> None:
    """A complete inventory has derived its data before pyinfra has added `--data` and the user's group data."""
    data = machine.data
    overrides = inventory.override_data
    if data.get("node_ips") and [":" in ip for ip in data.node_ips] != select_versions(
        settings.ip_families, False, True
    ):
        raise ValueError("ip_families decides the addresses of the nodes: set it in the cluster's file")
    if overrides.keys() & ClusterSettings.model_fields.keys():
        settings.check_machines({host.data.node_name: host.data.node_address for host in inventory})
    derived = {"dns_address": settings.dns_address, "api_service_address": settings.api_service_address}
    if overrides.get("api_virtual_address") and data.api_address == _list_masters()[0].data.node_address:
        derived["api_address"] = str(settings.api_virtual_address)
    derived = {name: overrides.get(name, value) for name, value in derived.items()}
    for name, value in (settings.dump_for_hosts() | derived).items():
        setattr(data, name, value)


def _get_cluster_name() -> str:
    name = str(_list_masters()[0].data.get("cluster_name") or CLUSTER_NAME)
    if not _LABEL.fullmatch(name):
        raise ValueError(f"cluster_name {name!r} may contain only lowercase letters, digits and hyphens")
    return name


def _get_directory() -> Path:
    directory = _list_masters()[0].data.get("directory")
    return Path(directory).expanduser().absolute() if directory else CLUSTERS_DIR / _get_cluster_name()


def _identify(machines: list[Host]) -> dict[Host, Identity]:
    remembered = _read_remembered()
    # The preflight connects to excluded masters anyway.
    skipped = [
        machine
        for machine in machines
        if find_presence(machine) is not Presence.ACTIVE
        and (
            find_presence(machine) is not Presence.EXCLUDED
            or (machine.name in remembered and "masters" not in machine.groups)
        )
    ]
    results = run_on_all(_read_login, [machine for machine in machines if machine not in skipped])
    logins = {machine.name: login for machine, login in results.items() if login}
    found = remembered | select_identities(logins, remembered)
    return {machine: found.get(machine.name, Identity()) for machine in machines}


def _read_login(machine: Host) -> tuple[str, Login] | None:
    try:
        connect_excluded(machine)
        with ctx_host.use(machine):
            name = machine.get_fact(Hostname, _sudo=False, _ignore_errors=True)
            login = machine.get_fact(ReadLogin, _sudo=False, _ignore_errors=True)
    except ConnectError:
        return None
    return (name, login) if name and login else None


def _set_identity(machine: Host, identity: Identity, settings: ClusterSettings | None) -> None:
    data = machine.data
    data.node_name = data.get("node_name") or identity.name
    data.node_address = str(data.get("node_address") or identity.address)
    if not data.node_name or not data.node_address:
        raise ValueError(
            f"the node name and the address of {machine.name} are unknown, because it cannot be reached or has no IPv4"
            " address: check `ssh` to it, or set its data node_name and node_address"
        )
    if not is_ip(data.node_address):
        data.node_dns_name = check_host(data.node_address)
        data.node_address = resolve_machine(data.node_dns_name)
    if not _LABEL.fullmatch(data.node_name):
        raise ValueError(f"{data.node_name!r} is not a valid name of a node: set the data node_name of {machine.name}")
    if settings and not data.get("node_ips"):
        if settings.has_ipv6 and not identity.address_ipv6:
            raise ValueError(f"{machine.name} has no IPv6 address: add one, or set its data node_ips")
        data.node_ips = select_versions(settings.ip_families, data.node_address, identity.address_ipv6)
    if identity.needs_sudo and data.get("_sudo") is None:
        data._sudo = True


def _check_nodes() -> None:
    for key in ("node_name", "node_address"):
        seen: dict[str, str] = {}
        for host in inventory:
            first = seen.setdefault(host.data.get(key), host.name)
            if first != host.name:
                raise ValueError(
                    f"{first} and {host.name} both have the {key} {host.data.get(key)}: list each machine once, or set"
                    f" the data {key}"
                )


def _set_cluster_data(machine: Host, settings: ClusterSettings) -> None:
    first_address = IPv4Address(_list_masters()[0].data.node_address)
    checked = settings.dump_for_hosts().keys() - HostData.model_fields.keys()
    for name, value in settings.build_host_data(_get_cluster_name(), first_address, _get_directory()).items():
        if name in checked or machine.data.get(name) in (None, ""):
            setattr(machine.data, name, value)


def _read_remembered() -> dict[str, Identity]:
    with suppress(FileNotFoundError, ValueError):  # an interrupted run can leave an incomplete file
        return {
            name: Identity(**fields) for name, fields in json.loads((_get_directory() / IDENTITIES).read_text()).items()
        }
    return {}


def _remember(identities: dict[Host, Identity]) -> None:
    before = _read_remembered()
    after = before | {host.name: identity for host, identity in identities.items() if identity.name}
    if after != before and not is_dry_run():
        ensure_private_directory(_get_directory())
        (_get_directory() / IDENTITIES).write_text(
            json.dumps({name: asdict(identity) for name, identity in after.items()})
        )
