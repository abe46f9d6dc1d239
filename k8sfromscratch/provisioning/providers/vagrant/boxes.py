"""Selects the box of each machine of Vagrant, and builds our own (`provisioning.providers.libvirt.box`) if the user names no box.

The name of our box changes with the project's code, so an existing machine keeps the box with which it was created.

QEMU runs as another user and starts the box's kernel directly. It cannot enter most home directories, in which Vagrant
keeps its boxes. The kernel and the initrd therefore have copies beside libvirt's disks.

If the user names our box, QEMU needs access to the directory of the boxes (`~/.vagrant.d` or `VAGRANT_HOME`) instead.
After `vagrant destroy`, `.venv/bin/kfs cluster box --remove` removes all our boxes. It needs `make libvirt-python`. By
default, VirtualBox allows only a `machine_cidr` in 192.168.56.0/21. An existing machine cannot get another disk.
"""

import json
import os
from pathlib import Path
from urllib.parse import urlsplit

from k8sfromscratch.linux.durable_files import open_replacement
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.providers.vagrant import machines as vagrant
from k8sfromscratch.provisioning.providers.vagrant.provider import VagrantProvider
from k8sfromscratch.provisioning.shell import require_programs

BOOT_FILES = {"kernel": "vmlinuz", "initrd": "initrd.img"}
"""The file in our box for each setting of vagrant-libvirt."""
BUILD_PROGRAMS = {"mke2fs": "e2fsprogs", "qemu-img": "qemu-utils"}
NAME_ANOTHER = "name a box with Debian in `box` or LAB_BOX"


def find_earlier_box(provider: VagrantProvider, machine: str) -> str | None:
    """Returns the box that Vagrant has noted for an existing machine, unless the user names a box."""
    if provider.spec.box or machine not in provider.list_existing():
        return None
    for file in (vagrant.dotfile(provider.variables) / "machines" / machine).glob("*/box_meta"):
        return str(json.loads(file.read_text())["name"])
    return None


def locate_boot_files(spec: ClusterSpec, name: str) -> dict[str, Path]:
    """Returns the path of the copy for each of BOOT_FILES. A box that the user has named has no copies."""
    if spec.box or not name.startswith(box.PREFIX):
        return {}
    return {setting: Path(spec.libvirt_images, f"{name}.{file}") for setting, file in BOOT_FILES.items()}


def require_named_box(provider: VagrantProvider) -> None:
    """Raises SpecError if a machine would get our box, which works only with libvirt."""
    if not provider.spec.box and not all(
        find_earlier_box(provider, machine.name) for machine in provider.spec.machines
    ):
        raise SpecError(f"box: the default box works only with libvirt: {NAME_ANOTHER}")


def ensure_default(provider: VagrantProvider, vagrant_home: Path) -> None:
    """Adds our box to Vagrant if a machine needs it, and copies the files with which the machines boot. Raises ProvisioningError."""
    spec = provider.spec
    current = box.name(spec.debian)
    for name in {find_earlier_box(provider, machine.name) or current for machine in spec.machines}:
        if not (copies := locate_boot_files(spec, name)):
            continue
        if urlsplit(spec.libvirt_uri).hostname:
            raise SpecError(f"box: libvirt at {spec.libvirt_uri} cannot read the default box's kernel: {NAME_ANOTHER}")
        folder = vagrant_home / "boxes" / name
        if name == current and not _find_file(folder, "box.img"):
            _build(provider, vagrant_home)
        for setting, copy in copies.items():
            if not copy.exists():
                _copy(folder, BOOT_FILES[setting], copy)


def _find_file(folder: Path, name: str) -> Path | None:
    """The folders below that of a box depend on Vagrant's release."""
    return next(folder.rglob(name), None)


def _build(provider: VagrantProvider, vagrant_home: Path) -> None:
    if os.geteuid() != 0:
        raise SpecError(f"box: only root can build the default box: run `sudo vagrant up`, or {NAME_ANOTHER}")
    require_programs(BUILD_PROGRAMS)
    print("Building the box of the machines. The first time, this takes some minutes.", flush=True)
    box.add({**provider.variables, "VAGRANT_HOME": str(vagrant_home)}, provider.spec.debian)


def _copy(folder: Path, name: str, copy: Path) -> None:
    if (source := _find_file(folder, name)) is None:
        raise SpecError(f"box: {folder} was removed, but machines need it: `vagrant destroy` removes them")
    try:
        copy.parent.mkdir(parents=True, exist_ok=True)
        with open_replacement(copy, 0o644) as stream:
            stream.write(source.read_bytes())
    except OSError as error:
        raise SpecError(
            f"box: the kernel cannot be copied to {copy.parent} ({error.strerror}): run the command as root, or set"
            " `libvirt_images` to a directory that you can write and QEMU can read"
        ) from error
