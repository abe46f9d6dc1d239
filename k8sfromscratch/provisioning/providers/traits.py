"""The table of all providers, with the traits of their machines that the configuration must know.

To add a provider, write a subclass of `providers.base.Provider` in a new folder, and list it here. The table has only
the paths of the classes, because the providers import the configuration, and some need more Python packages.
"""

from dataclasses import dataclass, replace

_POOL_FIELDS = ("count", "min", "max", "memory_mb", "labels", "taints", "addresses")
_VM_POOL_FIELDS = (*_POOL_FIELDS, "cpus", "disk_gb", "extra_disks")


@dataclass(frozen=True)
class Traits:
    provider_class: str
    """The module and the class, below `provisioning.providers`."""
    fixed_fields: tuple[str, ...] = ()
    """Fields of the configuration that cannot change while the machines exist, besides those in `provisioning.providers.fixed_fields`."""
    pool_fields: tuple[str, ...] = _POOL_FIELDS
    """The supported fields of a pool."""
    own_fields: tuple[str, ...] = ()
    """Further fields of the configuration that describe the machines. A snapshot keeps them."""
    is_resizable: bool = False
    adds_disks: bool = False
    """Whether an existing machine can get another disk."""
    supports_ipv6: bool = False
    supports_shared_directory: bool = False
    publishes_ports: bool = False
    """Whether this host reaches the machines only through ports of its loopback address (`provisioning.providers.host_ports`)."""
    has_management_network: bool = False
    uses_vagrants_directory: bool = False
    """Whether the cluster of the lab's file keeps its state in `.vagrant` instead of `.lab`."""


_DOCKER = Traits(
    "docker.provider:DockerProvider",
    fixed_fields=("memory_mb", "first_host_port"),
    own_fields=("ports",),
    publishes_ports=True,
)
PROVIDERS = {
    "nspawn": Traits(
        "nspawn.provider:NspawnProvider",
        fixed_fields=("shared_directory", "memory_mb", "disk_gb"),
        pool_fields=(*_POOL_FIELDS, "disk_gb"),
        supports_ipv6=True,
        supports_shared_directory=True,
    ),
    "docker": _DOCKER,
    "podman": replace(_DOCKER, provider_class="docker.podman:PodmanProvider"),
    "libvirt": Traits(
        "libvirt.provider:LibvirtProvider",
        fixed_fields=("libvirt_uri", "libvirt_bridge"),
        pool_fields=(*_VM_POOL_FIELDS, "libvirt_uri", "image", "image_checksum", "firmware", "architecture"),
        own_fields=(
            *("cpus", "memory_mb", "disk_gb", "image", "image_checksum", "firmware"),
            *("machine_network", "autostart", "driver", "libvirt_images"),
        ),
        is_resizable=True,
        adds_disks=True,
        supports_ipv6=True,
    ),
    "vagrant": Traits(
        "vagrant.provider:VagrantProvider",
        pool_fields=_VM_POOL_FIELDS,
        is_resizable=True,
        has_management_network=True,
        uses_vagrants_directory=True,
    ),
}
DEFAULT_PROVIDER = "nspawn"
"""That of a copy without the field. For the user's file, `loader` chooses one."""
