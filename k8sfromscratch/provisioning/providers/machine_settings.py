"""The part of a lab's configuration that describes its machines: their provider, pools, sizes, addresses and hosts.

Addresses follow from the position in a pool, so that adding a machine changes no other address:

    the gateway .1     master .11 …     worker .101 …     further pools .121 …, .131 …, in the order of the file

`provisioning.providers.created` refuses a file that would change the address of an existing machine.
"""

from collections.abc import Callable, Iterable, Mapping
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import TYPE_CHECKING, Annotated, Any, Literal, Self

from pydantic import Field, field_validator, model_validator

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.model.sections.nodes import NodeSettings
from k8sfromscratch.provisioning.model.sections.section import FROM_YAML, NO_VARIABLE, parse_yaml
from k8sfromscratch.provisioning.model.settings import ClusterSettings, check_odd
from k8sfromscratch.provisioning.providers.pools import (
    CHECKSUM,
    ROLES,
    Firmware,
    Image,
    LibvirtUri,
    MachineNetwork,
    MachinePool,
    MachineSpec,
    Name,
    is_url,
    move_counts,
    name_host,
)
from k8sfromscratch.provisioning.providers.traits import DEFAULT_PROVIDER, PROVIDERS, Traits

if TYPE_CHECKING:
    ProviderName = str
else:
    ProviderName = Literal[tuple(PROVIDERS)]

HOST_LABEL = "topology.kubernetes.io/zone"
"""The scheduler spreads the pods of a workload over the values of this label by default."""
FIRST_ADDRESSES = {"master": 11, "worker": 101}
FIRST_POOL_ADDRESS = 121
POOL_ADDRESSES = 10


class MachineSettings(ClusterSettings):
    # Names of network interfaces, 15 characters at most, contain this name.
    name: str = Field(
        "kfs",
        pattern=r"^[a-z][a-z0-9]{0,7}$",
        description="up to 8 small letters or digits, with which all names of the lab on this host begin",
    )
    provider: ProviderName = Field(
        DEFAULT_PROVIDER,
        description=(
            f"what the machines are: {', '.join(PROVIDERS)}. Without it, a user other than Linux's root gets docker or"
            " podman. `vagrant up` ignores it"
        ),
    )
    masters: int = Field(1, ge=1, le=9, description="an odd number up to 9")
    workers: int = Field(2, ge=0, le=90, description="0 to 90")
    debian: Literal["bookworm", "trixie"] = Field(
        "trixie", description="Debian release of new machines: trixie (13) or bookworm (12)"
    )
    machine_cidr: IPv4Network = Field(
        # Outside of the ranges from which Docker, Podman and libvirt choose those of their networks.
        IPv4Network("10.72.1.0/24"),
        description="addresses of the machines: masters from .11, workers from .101, the host .1",
    )
    pools: Annotated[dict[Name, MachinePool], FROM_YAML] = Field(
        {},
        description="sizes, disks, labels and hosts of the pools `master` and `worker`, and further pools of workers",
    )
    memory_mb: int = Field(
        2048, ge=512, le=1 << 20, description="memory of each machine, which its kubelet reports as capacity"
    )
    disk_gb: int = Field(
        10,
        ge=0,
        le=1000,
        description=(
            "disk of each machine, except with docker: a file that grows with its content. A virtual machine's disk has"
            " at least the size of its image. With 0, nspawn machines share the host's disk"
        ),
    )
    cpus: int = Field(
        2, ge=1, le=64, description="processors of each virtual machine; nspawn machines share the host's"
    )
    timeout_factor: int = Field(
        0,
        ge=0,
        le=100,
        description="multiplies most time limits, for a slow host; 0 selects 1 for containers and 6 for virtual machines",
    )
    driver: Literal["kvm", "qemu", "auto"] = Field(
        "auto", description="virtualization of virtual machines; qemu emulates the processor"
    )
    image: Image = Field(
        "", description="file or URL of a cloud image for new machines of libvirt; by default the lab builds an image"
    )
    image_checksum: str = Field("", pattern=CHECKSUM, description="`sha256:…` or `sha512:…` of `image`; a URL needs it")
    firmware: Firmware = Field("bios", description="what starts the boot loader of `image`")
    autostart: bool = Field(False, description="whether libvirt's machines start with their host")
    machine_network: Annotated[MachineNetwork, FROM_YAML] = Field(
        default_factory=MachineNetwork, description="gateway, name servers and IPv6 range of libvirt's machines"
    )
    libvirt_uri: LibvirtUri = Field("qemu:///system", description="the libvirt daemon of pools that name none")
    libvirt_bridge: str = Field(
        "",
        pattern=r"^[A-Za-z0-9._-]{0,15}$",
        description="an existing bridge instead of a network of the lab; libvirt's user session needs one",
    )
    libvirt_images: Annotated[str, Field(pattern=r"^/"), NO_VARIABLE] = Field(
        "/var/lib/libvirt/images", description="directory for disks, readable for the host's QEMU"
    )
    box: str = Field("", description="Vagrant's box for new machines; by default `vagrant up` builds one for libvirt")
    management_cidr: IPv4Network = Field(
        IPv4Network("192.168.121.0/24"), description="network between Vagrant and its machines"
    )

    @model_validator(mode="before")
    @classmethod
    def _move_counts(cls, values: Any) -> Any:
        has_pools = isinstance(values, dict) and "pools" in values
        return move_counts(values | {"pools": parse_yaml(values["pools"])}) if has_pools else values

    @field_validator("masters")
    @classmethod
    def _check_masters(cls, masters: int) -> int:
        check_odd(masters)
        return masters

    @field_validator("disk_gb")
    @classmethod
    def _check_disk_size(cls, disk_gb: int) -> int:
        # The preflight requires 1500 MB, but a lab that exists already cannot change the size.
        if disk_gb == 1:
            raise ValueError("a machine needs at least 2 GB; with 0, machines share the host's disk")
        return disk_gb

    @model_validator(mode="after")
    def _check_pools(self) -> Self:
        for name, pool in self.pools.items():
            if name in ROLES and "count" in pool.model_fields_set:
                raise ValueError(f"pools.{name}.count and {name}s differ: keep one of them")
            if name.removesuffix("s") in ROLES and name not in ROLES and pool.max is not None:
                raise ValueError(f"pools.{name} would be a further pool: that of the {name} is `{name[:-1]}`")
            if name == "master" and pool.max is not None:
                raise ValueError("pools.master.max: only pools of workers can change their size by themselves")
            for field in pool.model_dump(exclude_defaults=True):
                self._require_field(f"pools.{name}.{field}", field)
            if pool.disk_gb and not self.disk_gb:
                raise ValueError(f"pools.{name}.disk_gb cannot be combined with `disk_gb: 0`")
        for field in self.model_dump(include={"autostart", "firmware", "machine_network"}, exclude_defaults=True):
            self._require_field(field, field)
        self._check_addresses()
        self._check_images()
        if len(self.hosts) > 1 and not self.libvirt_bridge:
            raise ValueError("machines on several hosts need one network: set libvirt_bridge to a bridge that each has")
        if len({*map(name_host, self.hosts)}) < len(self.hosts):
            raise ValueError(f"libvirt_uri: use only one URI for each host (got {', '.join(self.hosts)})")
        return self

    def _check_addresses(self) -> None:
        network = self.machine_cidr
        if network.prefixlen > 24 and not (self.libvirt_bridge and "libvirt_uri" in self.traits.pool_fields):
            raise ValueError("machine_cidr: a /24 or larger is needed, because machines have fixed addresses in it")
        if not network[0] < self.gateway < network[-1]:
            raise ValueError(f"machine_network.gateway {self.gateway} is not an address of machine_cidr {network}")
        owners = {self.gateway: "the gateway"}
        for machine in self.possible_machines:
            given = f"pools.{machine.pool}.addresses: {machine.name} would get {machine.address}"
            if not network[0] < machine.address < network[-1]:
                raise ValueError(f"{given}, which is not an address of machine_cidr {network}")
            if (owner := owners.setdefault(machine.address, machine.name)) != machine.name:
                raise ValueError(f"{given}, which {owner} has")
        if self.machine_cidr_ipv6.prefixlen != 64:
            raise ValueError("machine_network.cidr_ipv6 must be a /64")
        if self.gateway_ipv6 not in self.machine_cidr_ipv6 and not self.gateway_ipv6.is_link_local:
            raise ValueError(f"machine_network.gateway_ipv6 {self.gateway_ipv6} is not in {self.machine_cidr_ipv6}")

    def _check_images(self) -> None:
        if self.image_checksum and not self.image:
            raise ValueError("image_checksum needs image")
        architectures: dict[str, str] = {}
        for machine in self.machines:
            if machine.image and architectures.setdefault(machine.image, machine.architecture) != machine.architecture:
                raise ValueError(
                    f"{machine.name} needs an image for {machine.architecture} in pools.{machine.pool}.image"
                )
            if is_url(machine.image) and not machine.image_checksum:
                raise ValueError(f"the image of {machine.name} is a URL, so it needs image_checksum")
            if not machine.image and machine.firmware == "uefi":
                raise ValueError(
                    f"{machine.name} needs a cloud image in `image`: the lab's own is for amd64 without UEFI"
                )

    def _require_field(self, setting: str, field: str) -> None:
        self._require(setting, lambda traits: field in (*traits.pool_fields, *traits.own_fields))

    def _require(self, setting: str, is_supported: Callable[[Traits], bool]) -> None:
        if not is_supported(self.traits):
            others = ", ".join(name for name, traits in PROVIDERS.items() if is_supported(traits))
            raise ValueError(f"{setting} is not supported for {self.provider} machines of the lab, only for {others}")

    @property
    def traits(self) -> Traits:
        return PROVIDERS[self.provider]

    @cached_property
    def machines(self) -> tuple[MachineSpec, ...]:
        """The machines of the lab, masters first."""
        return self._build_machines(self.list_sizes())

    @cached_property
    def possible_machines(self) -> tuple[MachineSpec, ...]:
        """The machines if each pool had the size `max`."""
        largest = {name: pool.max for name, pool in self.pools.items() if pool.max is not None}
        return self._build_machines(self.list_sizes() | largest)

    def list_sizes(self) -> dict[str, int]:
        """Returns the number of machines of each pool, within its `min` and `max`."""
        counts = {"master": self.masters, "worker": self.workers}
        counts |= {name: pool.count for name, pool in self.pools.items() if name not in ROLES}
        for name, pool in self.pools.items():
            if pool.max is not None:
                counts[name] = max(pool.min, min(counts[name], pool.max))
        return counts

    def _build_machines(self, sizes: Mapping[str, int]) -> tuple[MachineSpec, ...]:
        return tuple(self.build_machine(f"{pool}-{n + 1}") for pool, size in sizes.items() for n in range(size))

    @property
    def hosts(self) -> list[str]:
        """The libvirt URIs of the machines."""
        return list(dict.fromkeys(machine.libvirt_uri for machine in self.possible_machines))

    def build_machine(self, name: str) -> MachineSpec:
        """Returns the machine with a name such as `worker-2`, also if its pool now has fewer machines."""
        pool_name, _, number = name.rpartition("-")
        if pool_name not in (*ROLES, *self.pools):
            raise SpecError(f"the machine {name} exists, but its pool is unknown: add it to `pools`, with `count: 0`")
        pool = self.pools.get(pool_name, MachinePool())
        index = int(number) - 1
        addresses = (pool.addresses or [self._find_first_address(pool_name)])[: index + 1]
        hosts = pool.libvirt_uri or (self._list_master_hosts() if pool_name == "master" else [self.libvirt_uri])
        return MachineSpec(
            name=name,
            role="master" if pool_name == "master" else "worker",
            address=addresses[-1] + (index + 1 - len(addresses)),
            cpus=pool.cpus or self.cpus,
            memory_mb=pool.memory_mb or self.memory_mb,
            disk_gb=pool.disk_gb or self.disk_gb,
            extra_disks=pool.extra_disks,
            libvirt_uri=hosts[index % len(hosts)],
            image=self.image if pool.image is None else pool.image,
            image_checksum=self.image_checksum if pool.image is None else pool.image_checksum,
            firmware="uefi" if pool.architecture == "arm64" else pool.firmware or self.firmware,
            architecture=pool.architecture,
        )

    def _find_first_address(self, pool: str) -> IPv4Address:
        further = [name for name in self.pools if name not in ROLES]
        offset = FIRST_ADDRESSES.get(pool) or FIRST_POOL_ADDRESS + POOL_ADDRESSES * further.index(pool)
        return self.machine_cidr.network_address + offset

    def _list_master_hosts(self) -> list[str]:
        """Returns all hosts of the file, so that the loss of one takes as few masters as possible."""
        return list(
            dict.fromkeys((self.libvirt_uri, *(uri for pool in self.pools.values() for uri in pool.libvirt_uri)))
        )

    def machine(self, name: str) -> MachineSpec:
        for machine in self.machines:
            if machine.name == name:
                return machine
        raise SpecError(
            f"the lab has no machine {name!r}; it has {', '.join(machine.name for machine in self.machines)}",
            code=Code.UNKNOWN_MACHINE,
        )

    def surplus(self, names: Iterable[str]) -> list[str]:
        """Returns the machines in `names` that are no longer in the configuration."""
        wanted = {machine.name for machine in self.machines}
        return [name for name in names if name not in wanted]

    def dump_settings(self) -> dict[str, Any]:
        """Adds the labels and taints of the pools to `nodes`, whose own entries override them."""
        settings = super().dump_settings()
        for name in self.surplus(self.nodes) if self.machines != self.possible_machines else ():
            del settings["nodes"][name]
        for machine in self.machines:
            merged = self.merge_node_settings(machine)
            if merged.labels or merged.taints:
                settings["nodes"][machine.name] = merged.model_dump(mode="json")
        return settings

    def merge_node_settings(self, machine: MachineSpec) -> NodeSettings:
        """Returns the machine's entry of `nodes`, with the labels and taints of its pool."""
        pool = self.pools.get(machine.pool, MachinePool())
        own = self.nodes.get(machine.name, NodeSettings())
        labels = ({HOST_LABEL: name_host(machine.libvirt_uri)} if len(self.hosts) > 1 else {}) | pool.labels
        return own.model_copy(update={"labels": labels | own.labels, "taints": [*pool.taints, *own.taints]})

    @property
    def machine_cidr_ipv6(self) -> IPv6Network:
        """IPv6 addresses of the machines. By default they depend on `machine_cidr`, so labs do not overlap."""
        first, second, third, _ = self.machine_cidr.network_address.packed
        return self.machine_network.cidr_ipv6 or IPv6Network(f"fd00:{first}:{second}:{third}::/64")

    def map_to_ipv6(self, address: IPv4Address) -> IPv6Address:
        """Returns the IPv6 address that belongs to an IPv4 address of the lab: 10.72.1.11 → fd00:10:72:1::11.

        The decimal digits stay the same, so that both are easy to recognize.
        """
        offset = int(address) - (int(self.machine_cidr.network_address) & ~0xFF)
        return self.machine_cidr_ipv6[int(str(offset), 16)]

    @property
    def gateway(self) -> IPv4Address:
        """The machines' router. It is this host, unless they are on an existing bridge."""
        return self.machine_network.gateway or self.machine_cidr.network_address + 1

    @property
    def gateway_ipv6(self) -> IPv6Address:
        return self.machine_network.gateway_ipv6 or self.map_to_ipv6(self.gateway)
