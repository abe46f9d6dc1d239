"""Checks the host of Vagrant's machines, and does with virsh what vagrant-libvirt cannot. Functions raise ProvisioningError."""

import os
import re
from ipaddress import ip_network
from pathlib import Path
from xml.etree import ElementTree

from k8sfromscratch.provisioning.errors import CommandFailed, MissingTool, SpecError
from k8sfromscratch.provisioning.providers.libvirt import box
from k8sfromscratch.provisioning.providers.libvirt.host import describe_unreachable, start_daemon
from k8sfromscratch.provisioning.providers.pools import MachineSpec
from k8sfromscratch.provisioning.providers.spec import ClusterSpec
from k8sfromscratch.provisioning.shell import require_programs, run

VIRTUALBOX_RANGE = "192.168.56.0/21"
VIRTUALBOX_RANGES_FILE = Path("/etc/vbox/networks.conf")


def virsh(spec: ClusterSpec, *words: str) -> str:
    return run(["virsh", "--connect", spec.libvirt_uri, *words], env={**os.environ, "LC_ALL": "C"})


def power_off(spec: ClusterSpec, domain: str) -> None:
    try:
        virsh(spec, "destroy", domain)
    except CommandFailed:
        if virsh(spec, "domstate", domain).strip() != "shut off":
            raise


def check_libvirt(spec: ClusterSpec) -> None:
    require_programs({"virsh": "libvirt-clients libvirt-daemon-system"})
    start_daemon(spec.libvirt_uri)
    try:
        virsh(spec, "uri")
    except CommandFailed as error:
        raise MissingTool(describe_unreachable(spec.libvirt_uri, str(error).rpartition("error: ")[2])) from error


def check_own_box(name: str, vagrant_home: Path) -> None:
    """Vagrant reports a box that it cannot download before it creates anything, but it cannot name `make box`."""
    if not name.startswith(box.PREFIX):
        return
    if not (folder := vagrant_home / "boxes" / name).exists():
        raise SpecError(f"box: {vagrant_home} has no box {name}: `make box` builds one and prints its name")
    if closed := [parent for parent in folder.resolve().parents if not parent.stat().st_mode & 0o011]:
        raise SpecError(
            f"QEMU runs as another user, and cannot read the box's kernel below {closed[0]}: run `chmod o+x"
            f" {closed[0]}`, or set VAGRANT_HOME to another directory and repeat `make box`"
        )


def check_virtualbox(spec: ClusterSpec, ranges_file: Path = VIRTUALBOX_RANGES_FILE) -> None:
    lines = ranges_file.read_text().splitlines() if ranges_file.exists() else [f"* {VIRTUALBOX_RANGE}"]
    try:
        allowed = [ip_network(word, strict=False) for line in lines if line[:1] == "*" for word in line[1:].split()]
    except ValueError as error:
        raise SpecError(f"{ranges_file}: {error}") from error
    if not all(any(machine.address in network for network in allowed) for machine in spec.machines):
        raise SpecError(
            f"machine_cidr: VirtualBox allows only {', '.join(map(str, allowed))}: choose a part of it, such as"
            f" 192.168.56.0/24, or add the line `* {spec.machine_cidr}` to {ranges_file}"
        )
    if any(
        machine.extra_disks or machine.disk_gb != ClusterSpec.model_fields["disk_gb"].default
        for machine in spec.machines
    ):
        raise SpecError("disk_gb and extra_disks are not supported with VirtualBox, only with libvirt")


def grow_disks(spec: ClusterSpec, machine: MachineSpec, domain: str) -> MachineSpec:
    """Grows the disks of a running domain. Returns the machine with the processors and memory that it really has."""
    definition = ElementTree.fromstring(virsh(spec, "dumpxml", domain))
    sizes_gb = {name: disk.size_gb for name, disk in machine.extra_disks.items()}
    for number, disk in enumerate(definition.findall("devices/disk[@device='disk']")):
        size_bytes = (sizes_gb.get(disk.findtext("serial", ""), 0) if number else machine.disk_gb) << 30
        device = disk.findall("target")[0].attrib["dev"]
        if int(re.findall(r"Capacity: +(\d+)", virsh(spec, "domblkinfo", domain, device))[0]) < size_bytes:
            virsh(spec, "blockresize", domain, device, f"{size_bytes}B")
    cpus = int(definition.findtext("vcpu", ""))
    memory_kb = int(definition.findtext("memory", ""))
    return machine.model_copy(update={"cpus": cpus, "memory_mb": memory_kb >> 10})
