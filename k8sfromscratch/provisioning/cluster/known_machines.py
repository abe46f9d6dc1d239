"""The machines that deployments from this control host have installed, and how SSH reaches them.

A machine that has left the inventory must still be cleaned, and may have etcd's data. The file PKI_DIRECTORY.machines.json
lists it until it is removed. The file contains no password. The keys have a list too (`model.decisions.machine_list`),
which adds the machines of other administrators. SSH reaches those as it reaches the first master. If both lists are
missing, the certificates show the machines. All functions raise StepFailed.
"""

import json
from collections.abc import Iterable, Iterator
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any

from cryptography import x509

from k8sfromscratch.core.lifecycle.keys import KeySet
from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import StepFailed
from k8sfromscratch.provisioning.migrations import rename_fields
from k8sfromscratch.provisioning.model.decisions.machine_list import read_machine_list
from k8sfromscratch.provisioning.model.decisions.revocations import list_removed_nodes
from k8sfromscratch.provisioning.model.host_data import HostData
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private


@dataclass(frozen=True)
class KnownMachine:
    name: str
    address: str
    was_master: bool
    connector: str = "own"
    access: dict[str, Any] = field(default_factory=dict)
    """Host data for SSH and sudo."""


def _locate(data: HostData) -> Path:
    return data.pki_directory.with_name(f"{data.pki_directory.name}.machines.json")


def read_known_machines(data: HostData, first_master: KnownMachine, keys: KeySet | None) -> list[KnownMachine]:
    files = keys.files if keys else {}
    shared = {(entry.name, entry.address): entry for entry in read_machine_list(files)}
    removed = {name for name in list_removed_nodes(files) if shared and f"kubelet-server-{name}.key" not in files}
    own = _read_own_list(data, first_master) if _locate(data).exists() or not shared else []
    known = {(machine.name, machine.address): machine for machine in own if machine.name not in removed}
    for key, entry in shared.items():
        found = known.get(key) or _build_like(first_master, *key, was_master=False)
        known[key] = replace(found, was_master=entry.was_master)  # another administrator may have changed its role
    return list(known.values())


def _build_like(model: KnownMachine, name: str, address: str, *, was_master: bool) -> KnownMachine:
    return KnownMachine(name, address, was_master, model.connector, model.access | {"ssh_hostname": address})


def _read_own_list(data: HostData, first_master: KnownMachine) -> list[KnownMachine]:
    file = _locate(data)
    try:
        if not data.pki_directory.exists():
            return []  # the file belongs to the keys of an earlier cluster
        if not file.exists():
            return list(_read_certificates(data.pki_directory, first_master)) if data.admin_kubeconfig.exists() else []
        machines = [KnownMachine(**fields) for fields in json.loads(file.read_text())]
        return [replace(machine, access=rename_fields(machine.access)) for machine in machines]
    except (ValueError, TypeError, AttributeError) as error:
        raise StepFailed(f"{file} is damaged ({error}): delete it") from None
    except OSError as error:
        raise StepFailed(
            f"the cluster's keys cannot be read: {error}: deploy as their owner", code=Code.KEYS_DAMAGED
        ) from error


def _read_certificates(directory: Path, model: KnownMachine) -> Iterator[KnownMachine]:
    for file in sorted(directory.glob("kubelet-server-*.crt")):
        try:
            certificate = x509.load_pem_x509_certificate(file.read_bytes())
            names = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        except (ValueError, x509.ExtensionNotFound):
            continue  # the deployment replaces it
        name = file.stem.removeprefix("kubelet-server-")
        for address in names.get_values_for_type(x509.IPAddress):
            if address.version == 4 and not str(address).startswith("127."):
                was_master = (directory / f"etcd/peer-{name}.crt").exists()
                yield _build_like(model, name, str(address), was_master=was_master)


def write_known_machines(
    data: HostData, known: Iterable[KnownMachine], deployed: Iterable[KnownMachine] = ()
) -> list[KnownMachine]:
    """Returns the new list. `deployed` replace their earlier entries, but keep the mark of a master."""
    machines = {(machine.name, machine.address): machine for machine in known}
    for machine in deployed:
        earlier = machines.get((machine.name, machine.address), machine)
        machines[machine.name, machine.address] = replace(machine, was_master=machine.was_master or earlier.was_master)
    file = _locate(data)
    text = json.dumps([asdict(machine) for machine in machines.values()], indent=1, default=str) + "\n"
    try:
        if not file.exists() or file.read_text() != text:
            ensure_private_directory(data.pki_directory)
            write_private(file, text)
    except OSError as error:
        raise StepFailed(f"{file} cannot be written: {error}") from error
    return list(machines.values())
