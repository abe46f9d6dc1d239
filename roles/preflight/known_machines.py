"""The machines that deployments from this control host have installed, and how SSH reaches them.

A machine that has left the inventory must still be cleaned, and may have etcd's data. The file PKI_DIRECTORY.machines.json
lists it until it is removed. The file contains no password. A cluster of an earlier release has no such file, so its
certificates show the machines, and SSH reaches them as it reaches the first master.
"""

import json
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from cryptography import x509
from pyinfra.api.exceptions import PyinfraError
from pyinfra.api.host import Host
from pyinfra.api.inventory import Inventory
from pyinfra.connectors.ssh import SSHConnector
from pyinfra.context import host, inventory, state

from k8sfromscratch.provisioning.keys import retire_certificate
from k8sfromscratch.provisioning.permissions import ensure_private_directory
from k8sfromscratch.roles.lib.cluster import node_of
from k8sfromscratch.roles.lib.commands import File
from k8sfromscratch.roles.lib.files import write_on_control_host
from k8sfromscratch.roles.lib.plan import THIS_HOST, announce
from k8sfromscratch.roles.lib.remote import StepFailed
from k8sfromscratch.roles.pki.copies import COPY, list_active_masters, update_copies

ACCESS = (
    *(f"ssh_{name}" for name in ("hostname", "port", "user", "key", "config_file", "allow_agent", "look_for_keys")),
    *("ssh_known_hosts_file", "ssh_strict_host_key_checking", "_sudo", "_doas", "_su_user", "patience"),
)
"""The host data that the file contains."""
PASSWORDS = ("_sudo_password", "ssh_password", "ssh_key_password")
"""A former machine gets those of the first master."""
CERTIFICATES = ("kubelet-{}.crt", "kubelet-server-{}.crt", "apiserver-{}.crt", "etcd/server-{}.crt", "etcd/peer-{}.crt")


@dataclass(frozen=True)
class KnownMachine:
    name: str
    address: str
    was_master: bool
    connector: str = "own"
    access: dict[str, Any] = field(default_factory=dict)


def _get_file() -> Path:
    directory = Path(host.data.pki_directory)
    return directory.with_name(f"{directory.name}.machines.json")


def _get_first_master() -> Host:
    return inventory.get_group("masters")[0]


def _describe(machine: Host) -> KnownMachine:
    node = node_of(machine)
    access = {name: value for name in ACCESS if (value := getattr(machine.data, name, None)) is not None}
    access.setdefault("ssh_hostname", node.address if machine.name.startswith("@") else machine.name)
    connector = "ssh" if type(getattr(machine, "connector", None)) is SSHConnector else "own"
    return KnownMachine(node.name, node.address, "masters" in machine.groups, connector, access)


def read_known_machines() -> list[KnownMachine]:
    """Raises PyinfraError if the file is damaged, and OSError."""
    file = _get_file()
    if not Path(host.data.pki_directory).exists():
        return []  # the file belongs to the keys of an earlier cluster
    if not file.exists():
        return list(_read_certificates()) if Path(host.data.admin_kubeconfig).exists() else []
    try:
        return [KnownMachine(**each) for each in json.loads(file.read_text())]
    except (ValueError, TypeError) as error:
        raise PyinfraError(f"preflight: {file} is damaged ({error}): delete it") from None


def _read_certificates() -> Iterator[KnownMachine]:
    directory, model = Path(host.data.pki_directory), _describe(_get_first_master())
    for file in sorted(directory.glob("kubelet-server-*.crt")):
        try:
            certificate = x509.load_pem_x509_certificate(file.read_bytes())
            names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except (ValueError, x509.ExtensionNotFound):
            continue  # the deployment replaces it
        name = file.stem.removeprefix("kubelet-server-")
        for address in names.get_values_for_type(x509.IPAddress):
            if address.version == 4 and not address.is_loopback:
                was_master = (directory / f"etcd/peer-{name}.crt").exists()
                access = model.access | {"ssh_hostname": str(address)}
                yield KnownMachine(name, str(address), was_master, model.connector, access)


def build_host(machine: KnownMachine) -> Host:
    """Returns a host for a machine that is not in the inventory. It is not connected."""
    first = _get_first_master()
    usable = PASSWORDS if machine.connector == "ssh" else PASSWORDS[:1]
    data = {name: value for name in usable if (value := first.data.get(name))}
    data |= machine.access | {"node_name": machine.name, "node_address": machine.address}
    (built,) = Inventory(([(f"@{machine.connector}/{machine.name}", data)], {}), override_data=inventory.override_data)
    built.init(first.state)
    return built


def _write(machines: Iterable[KnownMachine]) -> None:
    file, text = _get_file(), json.dumps([asdict(each) for each in machines], indent=1, default=str) + "\n"
    try:
        if not file.exists() or file.read_text() != text:
            ensure_private_directory(Path(host.data.pki_directory))
            write_on_control_host(None, None, File(str(file), text))
    except OSError as error:
        raise StepFailed(f"{file} cannot be written: {error}") from error


def remember_machines(known: Iterable[KnownMachine]) -> None:
    """Writes the machines that the preflight has found in the file, and those that this run changes. Raises StepFailed."""
    machines = {(each.name, each.address): each for each in known}
    for each in (_describe(each) for each in inventory if each in state.active_hosts):
        earlier = machines.get((each.name, each.address), each)
        machines[each.name, each.address] = replace(each, was_master=each.was_master or earlier.was_master)
    _write(machines.values())


def _list_unused_certificates(name: str) -> list[str]:
    """Returns the paths in the pki directory that the certificates of a former machine may have."""
    if any(node_of(each).name == name for each in inventory):
        return []
    files = (pattern.format(name) for pattern in CERTIFICATES)
    return [file for file in files if file not in ("apiserver-etcd-client.crt", "apiserver-kubelet-client.crt")]


def announce_retired_keys(name: str) -> None:
    """Adds the files that `forget_machine` changes to the plan."""
    certificates = [Path(host.data.pki_directory, file) for file in _list_unused_certificates(name)]
    for certificate in certificates:
        for file in filter(Path.exists, (certificate, certificate.with_suffix(".key"))):
            announce("delete", str(file), f"the key of {name} is archived", machine=THIS_HOST)
    for master in list_active_masters() if certificates else ():
        announce("update", COPY, "content", machine=node_of(master).name)


def forget_machine(name: str, address: str) -> None:
    """Also retires the certificates of the name, so that a later machine gets other keys, which are not revoked."""
    certificates = _list_unused_certificates(name)
    for file in certificates:
        retire_certificate(Path(host.data.pki_directory), file)
    if certificates:
        update_copies()
    _write(each for each in read_known_machines() if (each.name, each.address) != (name, address))
