"""Adds CDI devices to the configuration of a container, for runtimes without CDI. `core.containers.cdi` describes their files."""

from collections.abc import Sequence
from typing import Any

from grpc import StatusCode

from k8sfromscratch.component_base.grpc.server import Rejected
from k8sfromscratch.core.containers.cdi import apply_cdi_devices, list_cdi_names
from k8sfromscratch.core.containers.device_allocations import DevicesUnavailable
from k8sfromscratch.core.containers.runtime_config import ContainerDevices
from k8sfromscratch.node_interfaces.cri import cri_messages as cri
from k8sfromscratch.node_interfaces.cri.cdi_files import read_cdi_files
from k8sfromscratch.node_interfaces.cri.cri_messages import messages


def add_cdi_devices(config: Any, directories: Sequence[str]) -> None:
    """Replaces the CDI devices of a ContainerConfig by their variables, device files, mounts and groups.

    Raises Rejected if a device is unknown or needs something that is not supported.
    """
    names = list_cdi_names([device.name for device in config.CDI_devices], config.annotations)
    if not names:
        return
    try:
        found = apply_cdi_devices(ContainerDevices(cdi_devices=names), list(read_cdi_files(directories)))
    except DevicesUnavailable as error:
        raise Rejected(StatusCode.UNKNOWN, str(error)) from error
    additions = messages.ContainerConfig(
        envs=[{"key": name, "value": value} for name, value in found.env.items()],
        devices=[
            {"container_path": d.container_path, "host_path": d.host_path, "permissions": d.permissions}
            for d in found.devices
        ],
        mounts=[
            {
                "container_path": mount.container_path,
                "host_path": mount.host_path,
                "readonly": mount.readonly,
                "propagation": cri.MOUNT_PROPAGATIONS[mount.propagation],
            }
            for mount in found.mounts
        ],
        linux={"security_context": {"supplemental_groups": found.groups}},
    )
    config.MergeFrom(additions)
    config.ClearField("CDI_devices")
