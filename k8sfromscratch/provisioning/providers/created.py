"""Keeps the description with which each machine was created or last resized, and compares it with the cluster file.

A machine that has left the file is found with it. Each machine has its own file, so parallel starts need no lock. The file
of a deleted machine remains until a new machine replaces it: only the provider knows which machines exist.
"""

from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from pydantic import ValidationError

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import ProvisioningError, SpecError
from k8sfromscratch.provisioning.permissions import ensure_private_directory, write_private
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.traits import Traits

FOLDER = "created"
SIZES = ("cpus", "memory_mb", "disk_gb")
FIXED = ("libvirt_uri", "firmware", "architecture")


def load(directory: Path, name: str) -> MachineSpec | None:
    """Returns None if the machine has no file. Raises ProvisioningError if the file is damaged."""
    file = directory / FOLDER / f"{name}.json"
    try:
        return MachineSpec.model_validate_json(file.read_bytes())
    except FileNotFoundError:
        return None
    except ValidationError:
        raise ProvisioningError(
            f"{file} is damaged: make sure that the cluster file describes {name}, and delete it",
            code=Code.STATE_DAMAGED,
        ) from None


def save(directory: Path, machine: MachineSpec) -> None:
    ensure_private_directory(directory / FOLDER)
    write_private(directory / FOLDER / f"{machine.name}.json", machine.model_dump_json())


def list_sizes(machine: MachineSpec) -> dict[str, int]:
    disks = {f"extra_disks.{name}.size_gb": disk.size_gb for name, disk in machine.extra_disks.items()}
    return {field: getattr(machine, field) for field in SIZES} | disks


def describe_resize(old: MachineSpec, new: MachineSpec) -> str:
    """Returns a text such as `memory_mb from 2048 to 4096`. It is empty if the sizes are equal."""
    before = list_sizes(old)
    after = list_sizes(new)
    changed = [field for field in before | after if before.get(field) != after.get(field)]
    return ", ".join(f"{field} from {before.get(field, 0)} to {after.get(field, 0)}" for field in changed)


def check(existing: Mapping[str, MachineSpec], wanted: Sequence[MachineSpec], traits: Traits) -> None:
    """Raises SpecError if the existing machines cannot become the wanted ones."""
    for new in wanted:
        if new.name in existing:
            for problem in _list_problems(existing[new.name], new, traits):
                raise SpecError(
                    f"the machine {new.name} {problem}. To replace machines, add a pool and remove theirs",
                    code=Code.IMMUTABLE_SETTING,
                )
    owners = {machine.address: machine.name for machine in existing.values()}
    for new in wanted:
        if (owner := owners.get(new.address, new.name)) != new.name:
            raise SpecError(
                f"the machine {new.name} would get {new.address}, which {owner} still has: set pools.{new.pool}.addresses"
            )


def _list_problems(old: MachineSpec, new: MachineSpec, traits: Traits) -> Iterator[str]:
    pool = f"pools.{new.pool}"
    if old.address != new.address:
        yield f"has the address {old.address}, which cannot become {new.address}: name it in {pool}.addresses"
    fixed = FIXED if traits.is_resizable else SIZES
    for field in fixed:
        if field in traits.pool_fields and (value := getattr(old, field)) != getattr(new, field):
            yield f"has {field} {value}, which cannot become {getattr(new, field)}: set it in {pool}.{field}"
    sizes = list_sizes(new)
    if traits.is_resizable:
        for field, size_gb in list_sizes(old).items():
            if field.endswith("_gb") and sizes.get(field, 0) < size_gb:
                yield f"has a disk of {size_gb} GB, which cannot shrink or be removed: set {pool}.{field} to {size_gb} or more"
    for name, disk in new.extra_disks.items():
        if name in old.extra_disks:
            if disk.use != (use := old.extra_disks[name].use):
                yield f"would lose the data of its disk {name}: set {pool}.extra_disks.{name}.use to {use}"
        elif disk.use == "local-volumes":
            yield f"exists, and the new disk {name} would hide its volumes: remove it from {pool}.extra_disks"
        elif not traits.adds_disks:
            yield f"exists, and this provider cannot add the disk {name} to it: remove it from {pool}.extra_disks"
