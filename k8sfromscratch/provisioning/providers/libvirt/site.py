"""The objects of one lab on one libvirt host.

    network LAB-machines     on the bridge LAB-br0, unless the machines use an existing bridge
    pool LAB-machines        disk-TAG, vmlinuz-TAG, initrd-TAG     an image, once for all machines (`image`)
                             MACHINE.qcow2                         a layer over disk-TAG
                             MACHINE.NAME.qcow2                    an extra disk
                             MACHINE.seed                          see `provisioning.providers.seed`
                             MACHINE.memory                        only while `store` copies it
    domain LAB-MACHINE

Objects with these names that another lab has created (`owner`) count as absent, and are never changed.

A machine keeps the image with which it was created, because its layer contains the cluster's data.
"""

import hashlib
import re
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path, PurePosixPath
from urllib.parse import urlsplit

from k8sfromscratch.provisioning.errors import MissingTool, NotReady, SpecError
from k8sfromscratch.provisioning.providers import network
from k8sfromscratch.provisioning.providers.libvirt import box, emulation, guests
from k8sfromscratch.provisioning.providers.libvirt.domain import Domain
from k8sfromscratch.provisioning.providers.libvirt.host import SYSTEM_URI, Host, render
from k8sfromscratch.provisioning.providers.libvirt.image import VmImage
from k8sfromscratch.provisioning.providers.libvirt.kvm import is_kvm_working
from k8sfromscratch.provisioning.providers.libvirt.storage import Pool, derive_uuid
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec

IMAGE_PARTS = ("disk", "vmlinuz", "initrd")
IMAGE_VOLUME = re.compile(r"(disk|vmlinuz|initrd)-[0-9a-f]{12}(\.incomplete)?")
MACHINE_VOLUME = re.compile(r"(?P<machine>[a-z][a-z0-9]*-\d+)(\.seed|(\.[a-z][a-z0-9]*)?\.qcow2)(\.incomplete)?")
MACHINE_BYTES = 1536 << 20
"""Space for the files that a deployed machine adds to its image, with a reserve."""
PLATFORMS = {"amd64": ("x86_64", "q35"), "arm64": ("aarch64", "virt")}
"""libvirt's architecture and machine type."""
PACKAGES = {"amd64": "qemu-system-x86 ovmf", "arm64": "qemu-system-arm qemu-efi-aarch64"}


def list_disks(machine: MachineSpec) -> dict[str, int]:
    """Returns the volumes of a machine's disks with their size in bytes. The system's disk is the first."""
    extra = {f"{machine.name}.{name}.qcow2": disk.size_gb << 30 for name, disk in machine.extra_disks.items()}
    return {f"{machine.name}.qcow2": machine.disk_gb << 30} | extra


def build_mac_address(lab: str, machine: str) -> str:
    """Returns a MAC address with QEMU's prefix."""
    return f"52:54:00:{hashlib.sha256(f'{lab}/{machine}'.encode()).digest()[:3].hex(':')}"


class Site:
    """Methods raise ProvisioningError, and can be repeated after an interruption."""

    def __init__(self, spec: ClusterSpec, uri: str, owner: str) -> None:
        """The site changes only objects with the identifier `owner`."""
        self.spec = spec
        self.host = Host(uri)
        self.owner = owner
        is_of_earlier_release = owner == spec.name
        self.pool = Pool(self.host, f"{spec.name}-machines", None if is_of_earlier_release else derive_uuid(owner))
        self.network = "" if spec.libvirt_bridge else self.pool.name
        self.lock = threading.RLock()
        """Callers hold it while they change volumes, because libvirt cannot refresh a pool at the same time."""
        self._directory = f"{spec.libvirt_images}/{self.pool.name}"

    def get_domain(self, machine: str) -> Domain:
        return Domain(self.host, f"{self.spec.name}-{machine}", self.owner)

    def check(self, machine: MachineSpec) -> None:
        """Raises ProvisioningError if the machine cannot be created here. Changes nothing."""
        self.pool.check(self._directory)
        self.host.refuse_foreign("domain", self.get_domain(machine.name).name, self.owner)
        if self.network:
            self.host.refuse_foreign("network", self.network, self.owner)
        elif self.host.uri == SYSTEM_URI and not Path("/sys/class/net", self.spec.libvirt_bridge).exists():
            raise SpecError(
                f"libvirt_bridge: this host has no bridge {self.spec.libvirt_bridge}: create it, or remove the setting"
            )
        architecture, machine_type = PLATFORMS[machine.architecture]
        drivers = self.host.list_drivers(architecture)
        if not drivers or (machine.firmware == "uefi" and not self.host.has_uefi(architecture, machine_type)):
            raise MissingTool(
                f"libvirt at {self.host.uri} cannot run {machine.name} ({machine.architecture}, {machine.firmware})."
                f" On Debian and Ubuntu, run there: sudo apt-get install {PACKAGES[machine.architecture]}"
            )
        if self.spec.driver not in ("auto", *drivers):
            raise MissingTool(
                f"libvirt at {self.host.uri} has no {self.spec.driver} for {machine.name}: set `driver: auto`"
            )

    def list_warnings(self, machines: Sequence[MachineSpec]) -> Iterator[str]:
        memory_mb = self.host.read_memory_mb(self.owner)
        return guests.list_shortages(self.host.uri, machines, memory_mb, self.pool.read_room_bytes(self._directory))

    def ensure_shared(self) -> None:
        if self.network:
            bridge = network.bridge_name(self.spec)
            xml = render("network", spec=self.spec, owner=self.owner, network=self.network, bridge=bridge)
            self.host.ensure_network(self.network, self.owner, xml).setAutostart(int(self.spec.autostart))
        self.pool.ensure(self._directory).setAutostart(int(self.spec.autostart))

    def locate(self, volume: str) -> str:
        """Returns the path of a volume, which need not exist."""
        return f"{self._directory}/{volume}"

    def has_disk(self, machine: MachineSpec) -> bool:
        return self.pool.find_path(f"{machine.name}.qcow2") is not None

    def create_disk(self, machine: MachineSpec, image: VmImage) -> None:
        parts = zip(IMAGE_PARTS, (image.disk, image.kernel, image.initrd), strict=True)
        files = {f"{part}-{image.tag}": file for part, file in parts if file is not None}
        self._check_space(files)
        for volume, file in files.items():
            self.pool.upload(volume, file)
        backing = self.pool.get_path(f"disk-{image.tag}")
        self.pool.create_volume(f"{machine.name}.qcow2", image.size_bytes, "qcow2", backing)

    def _check_space(self, files: dict[str, Path]) -> None:
        """Without this check, QEMU would pause a machine without a message as soon as its disk cannot grow."""
        existing = self.pool.list_volumes()
        image_bytes = sum(file.stat().st_size for volume, file in files.items() if volume not in existing)
        count = sum(
            machine.libvirt_uri == self.host.uri and not self.has_disk(machine) for machine in self.spec.machines
        )
        needed_bytes = image_bytes + count * MACHINE_BYTES
        free_bytes = self.pool.read_free_bytes()
        if free_bytes < needed_bytes:
            raise NotReady(
                f"libvirt at {self.host.uri}: the storage pool {self.pool.name} in {self.spec.libvirt_images} has"
                f" {free_bytes >> 20} MB free, and {needed_bytes >> 20} MB are needed for the image and {count}"
                " new machines: free some space, or set `libvirt_images` to another directory"
            )

    def find_image(self, machine: str) -> dict[str, str]:
        """Returns the path of each of IMAGE_PARTS that the machine's image has. A cloud image has only a disk."""
        tag = self.pool.read_backing(f"{machine}.qcow2").rpartition("-")[2]
        paths = {part: self.pool.find_path(f"{part}-{tag}") for part in IMAGE_PARTS}
        return {part: path for part, path in paths.items() if path}

    def list_foreign_disks(self, machine: MachineSpec) -> list[str]:
        """Returns the disks that the user has attached, for example by an external snapshot."""
        own = {*list_disks(machine), f"{machine.name}.seed"}
        return sorted(
            path for path in self.get_domain(machine.name).list_disks() if PurePosixPath(path).name not in own
        )

    def define(self, machine: MachineSpec) -> None:
        """Gives a machine that is off its sizes. Its first disk and its seed must exist."""
        for volume, size_bytes in list_disks(machine).items():
            if self.pool.find_path(volume) is None:
                self.pool.create_volume(volume, size_bytes, "qcow2")
            self.pool.grow_volume(volume, size_bytes)
        self.get_domain(machine.name).define(self.build_definition(machine))

    def build_definition(self, machine: MachineSpec) -> str:
        """Returns the XML of a machine whose volumes exist."""
        domain = self.get_domain(machine.name)
        driver = self._select_driver(machine)
        return render(
            "domain",
            spec=self.spec,
            owner=self.owner,
            machine=machine,
            domain=domain.name,
            driver=driver,
            platform=PLATFORMS[machine.architecture],
            image=self.find_image(machine.name),
            kernel_options=box.get_kernel_options(driver),
            slow_features=emulation.SLOW_CPU_FEATURES,
            disks=zip(("", *machine.extra_disks), map(self.pool.get_path, list_disks(machine)), strict=True),
            seed=self.pool.get_path(f"{machine.name}.seed"),
            network=self.network,
            mac_address=build_mac_address(self.spec.name, machine.name),
        )

    def _select_driver(self, machine: MachineSpec) -> str:
        if self.spec.driver != "auto":
            return self.spec.driver
        if "kvm" not in self.host.list_drivers(PLATFORMS[machine.architecture][0]):
            return "qemu"
        is_testable = urlsplit(self.host.uri).hostname is None and machine.architecture == "amd64"
        return "qemu" if is_testable and not is_kvm_working() else "kvm"

    def remove_machine(self, machine: MachineSpec) -> None:
        domain = self.get_domain(machine.name)
        domain.remove()
        self.pool.start()
        for volume in (*list_disks(machine), f"{machine.name}.seed", f"{machine.name}.memory"):
            self.pool.remove_volume(volume)
            self.pool.remove_volume(f"{volume}.incomplete")

    def remove_shared(self) -> None:
        """The pool remains if the user has added volumes to it."""
        self.pool.start()
        for volume in filter(IMAGE_VOLUME.fullmatch, self.pool.list_volumes()):
            self.pool.remove_volume(volume)
        self.pool.remove_if_empty()
        self.host.remove_network(self.pool.name, self.owner)
