"""Devices that the container runtime finds itself, by the Container Device Interface (CDI).

The kubelet converts the devices for containerd before 1.7, which would ignore them.
"""

import re
from collections.abc import Sequence
from pathlib import Path

from k8sfromscratch.core.containers.cdi import apply_cdi_devices
from k8sfromscratch.core.containers.runtime_config import ContainerDevices
from k8sfromscratch.node_interfaces.cri.cdi_files import CDI_DIRECTORIES, read_cdi_files
from k8sfromscratch.node_interfaces.cri.interface import RuntimeVersion

CONTAINERD_MIN = (1, 7)


def supports_cdi(runtime: RuntimeVersion) -> bool:
    numbers = tuple(int(number) for number in re.findall(r"\d+", runtime.version)[:2])
    return runtime.name != "containerd" or numbers >= CONTAINERD_MIN


def resolve_cdi(
    devices: ContainerDevices, runtime: RuntimeVersion, directories: Sequence[str | Path] = CDI_DIRECTORIES
) -> ContainerDevices:
    """Returns the devices in a form that the runtime supports. Raises DevicesUnavailable."""
    if not devices.cdi_devices or supports_cdi(runtime):
        return devices
    return apply_cdi_devices(devices, [*read_cdi_files(directories)])
