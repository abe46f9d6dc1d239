"""Pools of equal machines in the cluster file, and the description of one machine.

    masters: 1                   the pool `master`: master-1
    workers: 2                   the pool `worker`: worker-1, worker-2
    pools:
      master: {cpus: 4}
      storage: {count: 2}        more workers: storage-1, storage-2

`provisioning.providers.machine_settings` turns the pools into machines.

The providers support these fields of a pool:

- `count`, `memory_mb`, `labels`, `taints`, `addresses`: all
- `disk_gb`: nspawn, vagrant, libvirt
- `cpus`, `extra_disks`: vagrant, libvirt
- `libvirt_uri`, `image`, `image_checksum`, `firmware`, `architecture`: libvirt

Disks are files that grow with their content, and each `fsync` of a machine reaches the host's disk. `kfs cluster plan`
warns if a host has too little memory or space for all machines.
"""

from collections.abc import Mapping
from ipaddress import IPv4Address, IPv6Address, IPv6Network
from pathlib import PurePosixPath
from typing import Annotated, Any, Literal, Self
from urllib.parse import parse_qs, urlsplit

from pydantic import AfterValidator, BaseModel, ConfigDict, Field, IPvAnyAddress, ValidationInfo, model_validator

from k8sfromscratch.provisioning.model.sections.credentials import Url
from k8sfromscratch.provisioning.model.sections.nodes import Labels, Taints
from k8sfromscratch.provisioning.model.sections.section import FROM_COMMAS, Section, locate_path

Role = Literal["master", "worker"]
ROLES: tuple[Role, ...] = ("master", "worker")
Architecture = Literal["amd64", "arm64"]
Firmware = Literal["bios", "uefi"]
Name = Annotated[str, Field(pattern=r"^[a-z][a-z0-9]{0,14}$")]
"""It has no hyphen, so that the name of a machine or volume can be split."""
CHECKSUM = r"^(sha256:[0-9a-fA-F]{64}|sha512:[0-9a-fA-F]{128})?$"


def is_url(image: str) -> bool:
    return image.startswith(("http://", "https://"))


def _locate_image(image: str, info: ValidationInfo) -> str:
    """The file need not exist, because existing machines have a copy of it."""
    if "://" in image and not is_url(image):
        raise ValueError("an image is a file, or a URL with http or https")
    return image if is_url(image) else locate_path(image, info)


def _check_uri(uri: str) -> str:
    if not urlsplit(uri).scheme or not name_host(uri):
        raise ValueError("a URI of libvirt is needed, such as qemu:///system or qemu+ssh://root@HOST/system")
    return uri


def name_host(uri: str) -> str:
    """Returns a label value for the host of a libvirt URI: its name and port, the name of its socket, or `local`."""
    parts = urlsplit(uri)
    sockets = [PurePosixPath(path).stem for path in parse_qs(parts.query).get("socket", ())]
    words = [str(word) for word in (parts.hostname, parts.port) if word] or sockets or ["local"]
    return "-".join(words).replace(":", "-")[:63].strip("-._")


Image = Annotated[Url, AfterValidator(_locate_image)]
LibvirtUri = Annotated[Url, AfterValidator(_check_uri)]


class ExtraDisk(Section):
    """A further disk of a virtual machine. It is /dev/disk/by-id/virtio-NAME there."""

    size_gb: int = Field(ge=1, le=1 << 16, description="size; it can grow later")
    use: Literal["raw", "local-volumes"] = Field(
        "raw", description="raw stays empty, for example for a CSI driver; local-volumes holds the node's volumes"
    )


class MachinePool(Section):
    """Equal machines. Missing fields have the value of the cluster file's field of the same name."""

    count: int = Field(1, ge=0, le=90, description="number of machines; with `max`, only of a new pool")
    min: int = Field(0, ge=0, le=90, description="`kfs cluster watch` keeps at least so many machines")
    max: int | None = Field(
        None, ge=0, le=90, description="`kfs cluster watch` adds machines up to this number, and removes spare ones"
    )
    cpus: int | None = Field(None, ge=1, le=64, description="processors")
    memory_mb: int | None = Field(None, ge=512, le=1 << 20, description="memory")
    disk_gb: int | None = Field(None, ge=2, le=1000, description="size of the system's disk")
    extra_disks: dict[Name, ExtraDisk] = Field({}, max_length=8, description="further disks by name")
    labels: Labels = Field({}, description="labels of the nodes")
    taints: Taints = Field([], description="taints of the nodes, such as `gpu=true:NoSchedule`")
    addresses: Annotated[list[IPv4Address], FROM_COMMAS] = Field(
        [], description="addresses of the first machines; the others follow the last one"
    )
    libvirt_uri: Annotated[list[LibvirtUri], FROM_COMMAS] = Field(
        [], description="the libvirt daemon, or several that get the machines in turn"
    )
    image: Image | None = Field(None, description="file or URL of a cloud image for new machines")
    image_checksum: str = Field("", pattern=CHECKSUM, description="`sha256:…` or `sha512:…` of the pool's `image`")
    firmware: Firmware | None = Field(None, description="what starts the image's boot loader; arm64 needs uefi")
    architecture: Architecture = Field("amd64", description="type of the processor; arm64 needs an `image`")

    @model_validator(mode="after")
    def _check(self) -> Self:
        if self.min > (self.max or 0):
            raise ValueError("`min` needs a `max` that is at least as large")
        if sum(disk.use == "local-volumes" for disk in self.extra_disks.values()) > 1:
            raise ValueError("only one disk can hold the local volumes")
        if self.image_checksum and not self.image:
            raise ValueError("image_checksum needs the pool's image")
        if self.architecture == "arm64" and self.firmware == "bios":
            raise ValueError("arm64 machines have no BIOS: remove `firmware`")
        return self


class MachineNetwork(Section):
    """The network of libvirt's machines."""

    gateway: IPv4Address | None = Field(None, description="by default the first address of `machine_cidr`")
    name_servers: Annotated[list[IPvAnyAddress], FROM_COMMAS] = Field(
        [], max_length=3, description="by default those of this host"
    )
    cidr_ipv6: IPv6Network | None = Field(
        None, description="a /64 in which each machine has the digits of its IPv4 address: .101 and ::101"
    )
    gateway_ipv6: IPv6Address | None = Field(None, description="by default it has the digits of `gateway`")


class MachineSpec(BaseModel):
    """A machine of the lab. `name` is also the name of its node in the cluster. `MachinePool` describes the fields."""

    model_config = ConfigDict(frozen=True)

    name: str
    role: Role
    address: IPv4Address
    cpus: int
    memory_mb: int
    disk_gb: int
    extra_disks: dict[str, ExtraDisk]
    libvirt_uri: str
    image: str
    image_checksum: str
    firmware: Firmware
    architecture: Architecture

    def __hash__(self) -> int:
        return hash(self.name)

    @property
    def pool(self) -> str:
        return self.name.rpartition("-")[0]


def move_counts(values: Mapping[str, Any]) -> dict[str, Any]:
    """Returns a file's values with `count` of the pools `master` and `worker` in the short forms `masters` and `workers`.

    A count stays if the short form has another value. The values need not be valid.
    """
    moved = dict(values)
    for role in ROLES:
        pool = moved["pools"].get(role) if isinstance(moved.get("pools"), dict) else None
        if (
            isinstance(pool, dict)
            and "count" in pool
            and str(moved.setdefault(f"{role}s", pool["count"])) == str(pool["count"])
        ):
            moved["pools"] = moved["pools"] | {role: {name: value for name, value in pool.items() if name != "count"}}
    return moved
