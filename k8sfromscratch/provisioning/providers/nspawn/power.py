"""Cuts the power of an nspawn machine. A machine shares the host's kernel, which outlives its processes.

    1. the cable goes down       otherwise the kernel would close the connections of the killed processes
    2. the disk is shut down     otherwise it would write all cached data when it unmounts the file system
    3. all processes are killed

The images of volumes are files on that disk, so their file systems lose their cached data too. A machine without its
own disk loses nothing, and neither does the shared directory: these file systems belong to the host.
"""

import fcntl
import json
import os
import struct
from contextlib import suppress
from pathlib import Path

from k8sfromscratch.provisioning.providers.nspawn import cgroups, disk
from k8sfromscratch.provisioning.shell import attempt, run

MARKER = "power-cut"
"""File in a machine's directory, from a cut until the next start."""
_FS_IOC_SHUTDOWN = 0x8004587D
_NO_LOG_FLUSH = struct.pack("I", 2)


def name_cable(full_name: str) -> str:
    """Returns a name of the host's end of a machine's network interface. A long one is only an alternative name."""
    return f"vb-{full_name}"


def cut(full_name: str, machine: Path, pid: int) -> None:
    """`machine` is the machine's directory, and `pid` its systemd-nspawn. The machine may be paused or still booting."""
    attempt(["ip", "link", "set", name_cable(full_name), "down"])  # missing in the first moments of a boot
    with suppress(FileNotFoundError, ProcessLookupError):  # the disk is not mounted yet, or no longer
        _shut_down_disk(machine, Path(f"/proc/{pid}/root", *machine.resolve().parts[1:]))
    cgroups.remove(full_name)


def wait_for_disk(machine: Path) -> None:
    """Waits until the kernel has released a disk that was shut down. An earlier mount would get the dead file system."""
    if (machine / MARKER).exists():
        disk.wait_released(machine / disk.FILE)
        (machine / MARKER).unlink()


def _shut_down_disk(machine: Path, inside: Path) -> None:
    """`inside` is the machine's directory with the mounts of its process."""
    descriptor = os.open(inside / disk.MOUNT_POINT, os.O_RDONLY | os.O_DIRECTORY)
    try:
        device = os.fstat(descriptor).st_dev
        if not disk.is_device_of(machine / disk.FILE, device):
            return
        devices = {device}
        with suppress(OSError):  # an overlay reports another device for its files
            devices.add((inside / "root/etc/machine-id").lstat().st_dev)
        (machine / MARKER).touch()
        fcntl.ioctl(descriptor, _FS_IOC_SHUTDOWN, _NO_LOG_FLUSH)
    finally:
        os.close(descriptor)
    _detach_loop_devices(devices)


def _detach_loop_devices(devices: set[int]) -> None:
    """Detaches those that a machine has attached to its files with `losetup`. They would keep its disk in use."""
    numbers = {f"{os.major(device)}:{os.minor(device)}" for device in devices}
    listed = run(["losetup", "--list", "--json", "--output=NAME,AUTOCLEAR,BACK-MAJ:MIN"])
    for loop in json.loads(listed or "{}").get("loopdevices", ()):
        if (loop["back-maj:min"] or "").strip() in numbers and not loop["autoclear"]:
            run(["losetup", "--detach", loop["name"]])
