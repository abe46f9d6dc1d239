"""Writes the cluster file of a deployment that `kfs cluster` did not start, so that `kfs cluster` can manage the cluster.

    a lab          its file, LAB_* and --data ─► a copy in its state directory, as `kfs cluster apply` writes it
    other hosts    their data ─► a recorded file with the provider ssh

A recorded file is its own original (`ClusterFile.original`), and each deployment replaces it. It never replaces the copy
of a user's file. `kfs cluster apply` must deploy the same cluster from a recorded file, so the file is converted back to
host data and compared before it is written.

The file contains no password for SSH or sudo. The deployment shows a notice instead if no cluster file can describe the
inventory, for example because it has `@local` or `ssh_password`, or if another cluster has the name.
"""

import hashlib
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import yaml
from pyinfra.api import Host
from pyinfra.connectors.ssh import SSHConnector

from k8sfromscratch.provisioning import decrypted
from k8sfromscratch.provisioning.cluster.own_machines import OwnMachines, parse_machines
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.connections.own_connector import UNSUPPORTED, OwnConnector
from k8sfromscratch.provisioning.errors import ProvisioningError
from k8sfromscratch.provisioning.model.cluster_file import OWN_PROVIDER, RECORDED_HEADER, ClusterFile
from k8sfromscratch.provisioning.model.composition.terraform import SSH_FIELDS, SSH_FILES
from k8sfromscratch.provisioning.model.load import load_settings
from k8sfromscratch.provisioning.model.sections.flags import COMPONENTS
from k8sfromscratch.provisioning.model.settings import ClusterSettings
from k8sfromscratch.provisioning.model.state_directory import IS_MANAGED, LAB_DATA, StateDirectory
from k8sfromscratch.provisioning.notices import notify
from k8sfromscratch.provisioning.permissions import write_private

MACHINE_FIELDS = {"node_labels": "labels", "node_taints": "taints", "programs": "programs"} | {
    name: name for name in (*COMPONENTS, "containerd_config")
}
"""The settings that may differ between hosts, and their fields in a machine's entry."""
OTHER_LOGINS = (*UNSUPPORTED, "_doas", "_su_user")


def record_cluster(hosts: Sequence[Host]) -> None:
    """Records the cluster of all hosts of the inventory, whose data are complete. If it cannot, it shows a notice."""
    first = next(host for host in hosts if "masters" in host.groups)
    if first.data.get(IS_MANAGED):
        return
    try:
        if first.data.get(LAB_DATA):
            _record_lab(first)
        else:
            _record_machines(hosts, first)
    except (ProvisioningError, OSError) as error:
        notify(f"`kfs cluster` cannot manage the cluster with the settings of this deployment: {error}")


def _record_lab(host: Host) -> None:
    state_directory = StateDirectory(Path(host.data.get(LAB_DATA)))
    file = ClusterFile.read(Path(host.data.cluster_file))
    data = host.inventory.override_data
    settings = {name: value for name, value in data.items() if name in ClusterSettings.model_fields}
    file.override(file.saved_overrides | settings, "this deployment").save(state_directory.applied_file)
    state_directory.register(host.data.cluster_name)


def _record_machines(hosts: Sequence[Host], first: Host) -> None:
    name = first.data.cluster_name
    directory = Path(first.data.pki_directory).expanduser().absolute().parent
    state_directory = StateDirectory.find(name)
    other = _find_keys(state_directory)
    if other is not None and other.resolve() != directory.resolve():
        raise ProvisioningError(f"the name {name} belongs to the cluster in {other}", code=Code.NAME_TAKEN)
    if _has_users_file(state_directory):
        return
    if state_directory.is_lab:
        raise ProvisioningError(f"the cluster {name} is a lab, and keeps the lab's settings")
    values = _describe_cluster(hosts, first) | (
        {} if directory == state_directory.path else {"directory": str(directory)}
    )
    if any(decrypted.hide(str(value)) != str(value) for _, value in decrypted.list_leaves(values)):
        raise ProvisioningError("its record would contain encrypted values as plain text: name your file with -f")
    file = ClusterFile(state_directory.applied_file, values=values)
    _compare(parse_machines(file), hosts)
    _save(state_directory.applied_file, values)


def _save(path: Path, values: dict[str, Any]) -> None:
    """Writes a recorded file. If the user has edited the last one, a copy of that stays."""
    earlier = path.read_text(errors="replace") if path.exists() else ""
    if RECORDED_HEADER in earlier and earlier != _add_header(earlier.partition(RECORDED_HEADER)[2].partition("\n")[2]):
        kept = path.with_name(f"edited-{_hash(earlier)}.yaml")
        write_private(kept, earlier)
        notify(f"This deployment ignores your changes in {path}. Move them from {kept} to your inventory or lab.yaml")
    ClusterFile(path, _add_header(yaml.safe_dump(values, sort_keys=False))).save(path)


def _add_header(text: str) -> str:
    return f"{RECORDED_HEADER}{_hash(text)}\n{text}"


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:8]


def _has_users_file(state_directory: StateDirectory) -> bool:
    file = state_directory.applied_file
    return file.exists() and ClusterFile(file).original.resolve() != file.resolve()


def _find_keys(state_directory: StateDirectory) -> Path | None:
    """Returns the directory of the cluster that has this state directory, or None if there is no such cluster."""
    file = (
        ClusterFile.read(state_directory.applied_file)
        if state_directory.applied_file.exists()
        else ClusterFile(state_directory.applied_file)
    )
    if directory := file.values.get("directory"):
        found = file.original.parent / Path(directory).expanduser()
        return found if (found / "pki").exists() else None
    is_used = any((state_directory.path / name).exists() for name in ("pki", "record.json", "up.lock", "process.lock"))
    return state_directory.path if is_used else None


def _describe_cluster(hosts: Sequence[Host], first: Host) -> dict[str, Any]:
    settings = {host: load_settings(_read_data(host)).model_dump(mode="json", exclude_defaults=True) for host in hosts}
    differing = [
        name for name in MACHINE_FIELDS if any(settings[host].get(name) != settings[first].get(name) for host in hosts)
    ]
    values = {name: value for name, value in settings[first].items() if name not in differing}
    # The roles derive a missing api_address.
    if values.get("api_address") == (values.get("api_virtual_address") or _get_address(first)):
        del values["api_address"]
    values |= {
        name: first.data.get(name)
        for name in ("timeout_factor", "node_monitor_grace_period_s", "bundle")
        if first.data.get(name)
    }
    values |= {"name": first.data.cluster_name, "provider": OWN_PROVIDER, "masters": [], "workers": []}
    for host in hosts:
        own = {MACHINE_FIELDS[name]: settings[host][name] for name in differing if name in settings[host]}
        values["masters" if "masters" in host.groups else "workers"].append(_describe_machine(host) | own)
    return values


def _read_data(host: Host) -> dict[str, Any]:
    """An inventory is Python, so it can contain paths."""
    data = host.data.dict()
    return {name: str(value) if isinstance(value, Path) else value for name, value in data.items()}


def _get_address(host: Host) -> str:
    return str(host.data.get("node_dns_name") or host.data.node_address)


def _describe_machine(host: Host) -> dict[str, Any]:
    """Returns the entry of a host. It never has the password for sudo, which KFS_SUDO_PASSWORD provides."""
    data = host.data
    if type(host.connector) not in (SSHConnector, OwnConnector):
        raise ProvisioningError(f"{host.name} is not reached by SSH")
    if login := next(filter(data.get, OTHER_LOGINS), None):
        raise ProvisioningError(
            f"{host.name} has the data {login}, but a cluster file supports only keys of SSH, and sudo"
        )
    ssh = {"host": host.name.rpartition("/")[2], "sudo": bool(data.get("_sudo", host.state.config.SUDO))}
    ssh |= {field: data.get(name) for field, name in SSH_FIELDS.items() if data.get(name)}
    ssh |= {
        field: str(Path(data.get(name)).expanduser().absolute()) for field, name in SSH_FILES.items() if data.get(name)
    }
    entry = {"name": data.node_name, "address": _get_address(host), "ssh": ssh}
    if ipv6 := [address for address in data.get("node_ips") or () if ":" in address]:
        entry["address_ipv6"] = ipv6[0]
    return entry


def _compare(machines: OwnMachines, hosts: Sequence[Host]) -> None:
    """Raises ProvisioningError if the file would result in other data for the roles."""
    recorded = {data["node_name"]: data for _, data in machines.hosts([*machines.masters, *machines.workers], {})}
    for host in hosts:
        data = recorded[host.data.node_name]
        actual = _read_data(host)
        wanted = actual | load_settings(actual).model_dump()
        found = data | load_settings(data).model_dump()
        names = [name for name in found if not name.startswith(("ssh_", "_"))]
        if different := [name for name in names if (wanted.get(name) or None) != (found[name] or None)]:
            raise ProvisioningError(f"a cluster file cannot describe the data {', '.join(different)} of {host.name}")
