"""What the providers libvirt and Vagrant share: the room that machines need on their host, and their first commands."""

from collections.abc import Iterator, Sequence

from k8sfromscratch.provisioning.model.decisions.local_volumes import DIRECTORY
from k8sfromscratch.provisioning.providers.libvirt.host import TEMPLATES
from k8sfromscratch.provisioning.providers.pools import MachineSpec

HOST_MEMORY_MB = 512
"""What the host's own system needs at least."""


def build_start_script(machine: MachineSpec) -> str:
    """Returns the shell script that sets the machine's clock, grows its file systems, and mounts its disk for local volumes."""
    names = [name for name, disk in machine.extra_disks.items() if disk.use == "local-volumes"]
    return TEMPLATES.get_template("started.sh.j2").render(volume_disks=names, directory=DIRECTORY)


def list_shortages(host: str, machines: Sequence[MachineSpec], memory_mb: int, disk_bytes: int | None) -> Iterator[str]:
    """Yields warnings. `memory_mb` and `disk_bytes` are what the host has for these machines; None is unknown."""
    if (needed_mb := sum(machine.memory_mb for machine in machines)) > (room_mb := max(memory_mb - HOST_MEMORY_MB, 0)):
        yield f"{host} has {room_mb} MB of memory for machines with {needed_mb} MB: it will swap or end one when they use it"
    needed_gb = sum(
        machine.disk_gb + sum(disk.size_gb for disk in machine.extra_disks.values()) for machine in machines
    )
    if disk_bytes is not None and needed_gb << 30 > disk_bytes:
        yield f"{host} has {disk_bytes >> 30} GB for disks that can grow to {needed_gb} GB: machines pause when it is full"
