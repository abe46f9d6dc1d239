"""Snapshots of libvirt's machines. They are files of the control host, so they also outlive a host of the machines.

    SNAPSHOT/volumes/MACHINE.qcow2, MACHINE.NAME.qcow2     the disks
                     disk-TAG, vmlinuz-TAG, initrd-TAG     their images, each once
             memory/MACHINE.memory, MACHINE.seed           what a machine that ran needs to continue
                    MACHINE.origin                         its host and the hash of its definition

The memory fits only the same domain on the same host, so it is not exported. Without it, a machine boots from its disks.
A saved layer names its image without a directory, so that it works in the pool of any lab.

After `restore`, machines with their memory continue at that point with the present time, and no pod restarts. `save`
also resumes suspended machines. After an interruption, another `save` or `kfs cluster start` resumes them. A machine
that boots from its disks has everything that was written before `save` began.
"""

import logging
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path, PurePosixPath

from k8sfromscratch.linux.durable_files import new_file
from k8sfromscratch.provisioning.artifacts.cache_lock import cache_lock
from k8sfromscratch.provisioning.errors import CommandFailed, ProvisioningError
from k8sfromscratch.provisioning.providers.base import MemoryStore, Part
from k8sfromscratch.provisioning.providers.libvirt.domain import Domain, hash_definition
from k8sfromscratch.provisioning.providers.libvirt.image import inspect_disk
from k8sfromscratch.provisioning.providers.libvirt.site import IMAGE_VOLUME, MACHINE_VOLUME, Site, list_disks
from k8sfromscratch.provisioning.providers.libvirt.storage import read_in_chunks
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import run

log = logging.getLogger(__name__)

VOLUMES = "volumes"
MEMORY = "memory"


class LibvirtStore(MemoryStore):
    def __init__(
        self, spec: ClusterSpec, get_site: Callable[[str], Site], register: Callable[[MachineSpec], Site]
    ) -> None:
        """`get_site` gets a URI. `register` adds a machine to the lab's record, and prepares its host."""
        self._spec = spec
        self._get_site = get_site
        self._register = register

    def get_architecture(self) -> str:
        """QEMU can emulate any processor. Both `save` and `restore` begin here, so this also checks all hosts."""
        for machine in self._spec.machines:
            self._get_site(machine.libvirt_uri).check(machine)
        return ",".join(sorted({machine.architecture for machine in self._spec.machines}))

    def _get_domain(self, machine: str) -> Domain:
        return self._get_site(self._spec.machine(machine).libvirt_uri).get_domain(machine)

    def is_suspended(self, machine: str) -> bool:
        return self._get_domain(machine).read_state() == "suspended"

    def pause(self, machine: str) -> None:
        self._get_domain(machine).pause()

    def save(self, machine: str, directory: Path) -> None:
        described = self._spec.machine(machine)
        site = self._register(described)
        folder = directory / VOLUMES
        if foreign := site.list_foreign_disks(described):
            raise ProvisioningError(
                f"a snapshot would lack the disk {foreign[0]} of {machine}: detach or merge it with virsh"
            )
        if self.is_suspended(machine):
            with site.lock:
                _save_memory(site, machine, directory / MEMORY)
        with cache_lock(VOLUMES, directory), site.lock:
            image = [PurePosixPath(path).name for path in site.find_image(machine).values()]
            for volume in (*image, *list_disks(described)):
                if not (folder / volume).exists():
                    with new_file(folder / volume) as file:
                        site.pool.download(volume, file)
        run(["qemu-img", "rebase", "-u", "-f", "qcow2", "-F", "qcow2", "-b", image[0], folder / f"{machine}.qcow2"])

    def check(self, directory: Path) -> None:
        for machine in self._spec.machines:
            self._list_files(machine, directory)

    def _list_files(self, machine: MachineSpec, directory: Path) -> list[Path]:
        """Raises ProvisioningError if a disk is missing, or refers to a file of the host."""
        first, *others = (directory / VOLUMES / volume for volume in list_disks(machine))
        match inspect_disk(first, "qcow2").other_files:
            case [image] if IMAGE_VOLUME.fullmatch(image):
                if not any(inspect_disk(file, "qcow2").other_files for file in (first.with_name(image), *others)):
                    return [*first.parent.glob(f"*-{image.partition('-')[2]}"), *others, first]
        raise ProvisioningError(f"the snapshot is damaged: the disks of {machine.name} refer to files outside of it")

    def restore(self, machine: str, directory: Path) -> None:
        site = self._register(described := self._spec.machine(machine))
        with site.lock:
            for file in self._list_files(described, directory):
                if MACHINE_VOLUME.fullmatch(file.name):
                    site.pool.remove_volume(file.name)
                site.pool.upload(file.name, file)
            if (directory / MEMORY / f"{machine}.origin").exists():
                _load_memory(site, described, directory / MEMORY)

    def export_parts(self, directory: Path) -> Iterator[Part]:
        return ((file.name, read_in_chunks(file)) for file in sorted((directory / VOLUMES).iterdir()))

    def import_part(self, directory: Path, name: str, chunks: Iterable[bytes]) -> None:
        if not (IMAGE_VOLUME.fullmatch(name) or MACHINE_VOLUME.fullmatch(name)):
            raise ProvisioningError(f"the snapshot is damaged: {name!r} is no volume of a lab")
        with new_file(directory / VOLUMES / name) as file, file.open("wb") as stream:
            stream.writelines(chunks)

    def delete(self, directory: Path) -> None:
        """Everything is in the directory."""


def _save_memory(site: Site, machine: str, folder: Path) -> None:
    domain = site.get_domain(machine)
    volume = f"{machine}.memory"
    try:
        _remove_unlisted(site, volume)  # of an interrupted command
        domain.save_memory(site.locate(volume))
        site.pool.refresh()
        for name in (volume, f"{machine}.seed"):
            with new_file(folder / name) as file:
                site.pool.download(name, file)
    finally:
        _remove_unlisted(site, volume)
    (folder / f"{machine}.origin").write_text(f"{site.host.uri} {domain.read_digest()}")


def _remove_unlisted(site: Site, volume: str) -> None:
    site.pool.refresh()
    site.pool.remove_volume(volume)


def _load_memory(site: Site, machine: MachineSpec, folder: Path) -> None:
    domain = site.get_domain(machine.name)
    volume = f"{machine.name}.memory"
    seed = f"{machine.name}.seed"
    site.pool.upload(seed, folder / seed)
    xml = site.build_definition(machine)
    if (folder / f"{machine.name}.origin").read_text() != f"{site.host.uri} {hash_definition(xml)}":
        log.warning("%s boots from its disks, because its name, host or hardware has changed", machine.name)
        return
    try:
        site.pool.upload(volume, folder / volume)
        domain.load_memory(site.locate(volume))
    except CommandFailed as error:
        log.warning("%s boots from its disks, because its memory cannot be loaded: %s", machine.name, error)
    finally:
        site.pool.remove_volume(volume)
    domain.define(xml)
