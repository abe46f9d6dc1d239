"""Configuration of the lab: a validated value that the inventory, the providers and the roles read.

It comes from a cluster file, by default `inventories/lab.yaml`. An environment variable `LAB_<FIELD>` overrides a field (LAB_WORKERS=3). An
invalid value is rejected here with the name of its field, before any machine is changed. The provider checks later
whether the address ranges overlap with networks of this host (`network.check_ranges`).
"""

import os
from collections.abc import Callable, Iterable, Mapping, Sequence
from difflib import get_close_matches
from functools import cached_property
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from pydantic import BaseModel, ConfigDict, Field, ValidationError, field_validator, model_validator

from k8sfromscratch.lab import host_ports
from k8sfromscratch.lab.traits import DEFAULT_PROVIDER, PROVIDERS, Traits
from k8sfromscratch.provisioning.cluster.cluster_file import ClusterFile
from k8sfromscratch.provisioning.cluster.ip_families import select_versions
from k8sfromscratch.provisioning.cluster.settings import ClusterSettings, check_odd, check_ranges, describe_problem
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.paths import ROOT, paths_relative_to

if TYPE_CHECKING:
    ProviderName = str
else:
    ProviderName = Literal[tuple(PROVIDERS)]

SPEC_FILE = ROOT / "inventories" / "lab.yaml"
FILE_VARIABLE = "KFS_LAB_FILE"
"""Names another file than SPEC_FILE."""

TYPO_SIMILARITY = 0.8
"""Similarity of two names, from 0 to 1, at which one is a mistyped other one."""

Role = Literal["master", "worker"]


class Machine(BaseModel):
    """A machine of the lab. `name` is also the name of its node in the cluster."""

    model_config = ConfigDict(frozen=True)

    name: str
    role: Role
    address: IPv4Address

    @property
    def address_ipv6(self) -> IPv6Address:
        """The address of the machine in a lab with IPv6."""
        return map_to_ipv6(self.address)


def map_to_ipv6(address: IPv4Address) -> IPv6Address:
    """Returns the IPv6 address that belongs to an IPv4 address of the lab: 10.89.0.11 → fd00:10:89::11.

    The decimal digits stay the same, so that both are easy to recognize.
    """
    first, second, third, last = str(address).split(".")
    return IPv6Address(f"fd00:{first}:{second}:{third}::{last}")


class ClusterSpec(ClusterSettings):
    """The settings of every cluster, and those of the lab's machines."""

    # Names of network interfaces, 15 characters at most, contain this name.
    name: str = Field(
        "kfs", pattern=r"^[a-z][a-z0-9]{0,7}$", description="prefix of everything that the lab creates on the host"
    )
    provider: ProviderName = Field(
        DEFAULT_PROVIDER, description=f"what the machines are: {', '.join(PROVIDERS)}; `vagrant up` ignores it"
    )
    masters: int = Field(1, ge=1, le=9, description="an odd number up to 9")
    workers: int = Field(2, ge=0, le=90, description="0 to 90")
    debian: Literal["bookworm", "trixie"] = Field(
        "bookworm", description="Debian release of new machines: bookworm (12), or trixie (13) for nspawn and docker"
    )
    machine_cidr: IPv4Network = Field(
        IPv4Network("10.89.0.0/24"),
        description="addresses of the machines: masters from .11, workers from .101, the host .1",
    )
    load_balancer_addresses: str = Field(
        "auto",
        description=(
            "addresses of Services of type LoadBalancer, such as `192.0.2.200-192.0.2.250`; by default (auto) .200"
            " to .250 of `machine_cidr`, and the IPv6 addresses with the same digits; empty if you install another load balancer"
        ),
    )
    shared_directory: str = Field(
        "",
        pattern=r"^(/[^:]*)?$",
        description="directory of this host that all nspawn machines have as /mnt/shared; by default .lab/shared",
    )
    ports: str = Field(
        "",
        description=(
            "ports of this host's loopback address that lead to docker machines, as `HOST_PORT:[MACHINE:]PORT[/udp]`;"
            " by default to master-1"
        ),
    )
    first_host_port: int = Field(
        0,
        ge=0,
        le=host_ports.PORT_MAX - host_ports.BLOCK_SIZE,
        description=(
            f"first of {host_ports.BLOCK_SIZE} ports of this host for the API and SSH of docker machines; with 0, it"
            " depends on `machine_cidr`"
        ),
    )
    memory_mb: int = Field(
        2048, ge=512, le=1 << 20, description="memory of each machine, which its kubelet reports as capacity"
    )
    disk_gb: int = Field(
        10,
        ge=0,
        le=1000,
        description=(
            "disk of each nspawn machine: a file that grows with its content, on a loop device; with 0, machines share"
            " the host's disk"
        ),
    )
    cpus: int = Field(
        2, ge=1, le=64, description="processors of each virtual machine; nspawn machines share the host's"
    )
    driver: Literal["kvm", "qemu", "auto"] = Field(
        "auto", description="virtualization of virtual machines; qemu emulates the processor"
    )
    image: str = Field(
        "", description="file of a cloud image with cloud-init for virtual machines; by default the lab builds an image"
    )
    libvirt_uri: str = Field("qemu:///system", description="the libvirt daemon")
    libvirt_bridge: str = Field(
        "",
        pattern=r"^[A-Za-z0-9._-]{0,15}$",
        description="an existing bridge instead of a network of the lab; libvirt's user session needs one",
    )
    libvirt_images: str = Field(
        "/var/lib/libvirt/images", pattern=r"^/", description="directory for disks, readable for the host's QEMU"
    )
    box: str = Field("debian/bookworm64", description="Vagrant's box; `make box` builds another one")
    management_cidr: IPv4Network = Field(
        IPv4Network("192.168.121.0/24"), description="network between Vagrant and its machines"
    )

    @field_validator("masters")
    @classmethod
    def _check_masters(cls, masters: int) -> int:
        check_odd(masters)
        return masters

    @field_validator("machine_cidr")
    @classmethod
    def _check_machine_cidr(cls, network: IPv4Network) -> IPv4Network:
        if network.prefixlen > 24:
            raise ValueError("a /24 or larger is needed, because machines have fixed addresses in it")
        return network

    @field_validator("ports", mode="before", json_schema_input_type=str | list[str])
    @classmethod
    def _check_ports(cls, ports: Any) -> str:
        entries = ports if isinstance(ports, list) else [ports]
        if not all(isinstance(entry, str) for entry in entries):
            raise ValueError('each port must be a text in quotes, such as "8080:30080"')
        host_ports.parse_ports(text := ",".join(entries))
        return text

    @field_validator("disk_gb")
    @classmethod
    def _check_disk_size(cls, disk_gb: int) -> int:
        # The preflight requires 1500 MB, but a lab that exists already cannot change the size.
        if disk_gb == 1:
            raise ValueError("a machine needs at least 2 GB; with 0, machines share the host's disk")
        return disk_gb

    @field_validator("load_balancer_addresses")
    @classmethod
    def _check_load_balancer_addresses(cls, ranges: str) -> str:
        return ranges if ranges == "auto" else check_ranges(ranges)

    @model_validator(mode="after")
    def _check_machines(self) -> "ClusterSpec":
        for name, network in (("pod_cidr", self.pod_cidr), ("service_cidr", self.service_cidr)):
            if self.machine_cidr.overlaps(network):
                raise ValueError(f"machine_cidr {self.machine_cidr} and {name} {network} overlap")
        self.check_machines({machine.name: str(machine.address) for machine in self.machines})
        if (virtual := self.api_virtual_address) and (
            virtual not in self.machine_cidr or virtual <= self.gateway or virtual == self.machine_cidr[-1]
        ):
            raise ValueError(
                f"api_virtual_address {virtual} must be a free address of machine_cidr, such as {self.machine_cidr[10]}"
            )
        if self.has_ipv6:
            self._require(f"ip_families {self.ip_families}", lambda traits: traits.supports_ipv6)
            for name, taken in (("pod_cidr_ipv6", self.pod_cidr_ipv6), ("service_cidr_ipv6", self.service_cidr_ipv6)):
                if taken.overlaps(self.machine_cidr_ipv6):
                    raise ValueError(f"{name} {taken} contains the machines' IPv6 addresses {self.machine_cidr_ipv6}")
        if self.shared_directory:
            self._require("shared_directory", lambda traits: traits.supports_shared_directory)
        self._require(f"debian {self.debian}", lambda traits: self.debian in traits.debian_releases)
        self._check_published_ports()
        return self

    def _require(self, setting: str, is_supported: Callable[[Traits], bool]) -> None:
        if not is_supported(self.traits):
            others = ", ".join(name for name, traits in PROVIDERS.items() if is_supported(traits))
            raise ValueError(f"{setting} is not supported for {self.provider} machines of the lab, only for {others}")

    def _check_published_ports(self) -> None:
        if self.ports or self.first_host_port:
            self._require("ports" if self.ports else "first_host_port", lambda traits: traits.publishes_ports)
        for port in self.published_ports:
            if port.machine not in (machine.name for machine in self.machines):
                raise ValueError(f"ports: the lab has no machine {port.machine!r}")
            if 0 <= port.host_port - self.own_ports_from < host_ports.BLOCK_SIZE:
                raise ValueError(
                    f"ports: {port.host_port} is one of the {host_ports.BLOCK_SIZE} ports from {self.own_ports_from},"
                    " which the lab needs for the API and SSH"
                )

    @property
    def published_ports(self) -> list[host_ports.HostPort]:
        return host_ports.parse_ports(self.ports)

    @property
    def own_ports_from(self) -> int:
        """The first port of this host in the block for the API and SSH."""
        return self.first_host_port or host_ports.choose_first_port(self.machine_cidr)

    @property
    def traits(self) -> Traits:
        return PROVIDERS[self.provider]

    @cached_property
    def machines(self) -> tuple[Machine, ...]:
        """The machines of the lab, masters first."""
        counts = {"master": self.masters, "worker": self.workers}
        return tuple(self.build_machine(f"{role}-{n + 1}") for role, count in counts.items() for n in range(count))

    def build_machine(self, name: str) -> Machine:
        """Returns the machine with a name such as `worker-2`, also if it has left the configuration.

        Masters have addresses from .11 and workers from .101, so that adding a machine changes no other address.
        """
        role: Role = "master" if name.startswith("master-") else "worker"
        offset = int(name.rpartition("-")[2]) + (10 if role == "master" else 100)
        return Machine(name=name, role=role, address=self.machine_cidr.network_address + offset)

    def machine(self, name: str) -> Machine:
        for machine in self.machines:
            if machine.name == name:
                return machine
        raise SpecError(
            f"the lab has no machine {name!r}; it has {', '.join(machine.name for machine in self.machines)}"
        )

    def surplus(self, names: Iterable[str]) -> list[str]:
        """Returns the machines in `names` that are no longer in the configuration."""
        wanted = {machine.name for machine in self.machines}
        return [name for name in names if name not in wanted]

    @property
    def machine_cidr_ipv6(self) -> IPv6Network:
        """IPv6 addresses of the machines and this host. They depend on `machine_cidr`, so labs do not overlap."""
        return IPv6Network((map_to_ipv6(self.machine_cidr.network_address), 64), strict=False)

    @property
    def gateway(self) -> IPv4Address:
        """Address of this host on the machines' bridge."""
        return self.machine_cidr.network_address + 1

    @property
    def gateway_ipv6(self) -> IPv6Address:
        """IPv6 address of this host on the machines' bridge."""
        return map_to_ipv6(self.gateway)

    @property
    def load_balancer_ranges(self) -> str:
        """Addresses of Services of type LoadBalancer, in the format of `check_ranges`."""
        if self.load_balancer_addresses != "auto":
            return self.load_balancer_addresses
        first, last = (self.machine_cidr.network_address + number for number in (200, 250))
        pools = f"{first}-{last}", f"{map_to_ipv6(first)}-{map_to_ipv6(last)}"
        return ",".join(select_versions(self.ip_families, *pools))

    def node_addresses(self, machine: Machine) -> list[str]:
        """Returns the addresses of a machine that Kubernetes uses, one of each IP family."""
        return select_versions(self.ip_families, str(machine.address), str(machine.address_ipv6))


def load_spec(
    file: Path | None = None,
    environ: Mapping[str, str] = os.environ,
    fixed_fields: Mapping[str, str] | None = None,
    overrides: Mapping[str, Any] | None = None,
) -> ClusterSpec:
    """Reads the configuration file. `LAB_*` variables override its values, then pyinfra's `--data` in `overrides`,
    and then `fixed_fields`.

    Has no side effects. Raises SpecError with a message for each invalid value.
    """
    if file is None and environ.get(FILE_VARIABLE):
        return parse_spec(ClusterFile.read(Path(environ[FILE_VARIABLE])), environ, fixed_fields, (), overrides)
    file = file or SPEC_FILE
    source = ClusterFile.read(file) if file.exists() else ClusterFile(file)
    return parse_spec(source, environ, fixed_fields, (Path(), file.parent), overrides)


def parse_spec(
    file: ClusterFile,
    environ: Mapping[str, str],
    fixed_fields: Mapping[str, str] | None = None,
    directories: Sequence[Path] = (),
    overrides: Mapping[str, Any] | None = None,
) -> ClusterSpec:
    """Does the work of `load_spec`. Paths are relative to `directories`, by default to the file."""
    _check_names(environ)
    values = dict(file.values)
    origin = {str(field): file.locate({"loc": (field,)}) for field in values}
    for field in ClusterSpec.model_fields:
        variable = f"LAB_{field.upper()}"
        if variable in environ:
            values[field] = environ[variable]
            origin[field] = variable
        if overrides and field in overrides:
            if field not in ClusterSettings.model_fields or field == "ip_families":
                raise SpecError(f"--data {field}: the inventory needs it to list the machines: set {variable} instead")
            values[field] = overrides[field]
            origin[field] = "--data"
        if fixed_fields and field in fixed_fields:
            values[field] = fixed_fields[field]
            origin[field] = "the existing lab"

    def describe(problem: Any) -> str:
        overridden = [field for field in values if values[field] is not file.values.get(field)]
        is_in_file = problem["loc"][0] not in overridden if problem["loc"] else not overridden
        if is_in_file:
            return file.explain(problem, ClusterSpec.model_fields)
        field = ".".join(map(str, problem["loc"]))
        source = f" (got {problem['input']!r}, from {origin.get(field, 'the defaults')})" if field else ""
        return f"cluster spec: {describe_problem(problem)}{source}"

    try:
        with paths_relative_to(*(directories or [file.original.parent])):
            return ClusterSpec.model_validate(values)
    except ValidationError as error:
        raise SpecError("\n".join(map(describe, error.errors()))) from error


def _check_names(environ: Mapping[str, str]) -> None:
    """Raises SpecError for a variable such as LAB_MEMORY, which is almost that of a field. Others belong to other tools."""
    known = [f"LAB_{field.upper()}" for field in ClusterSpec.model_fields]
    for name in environ:
        if (
            name.startswith("LAB_")
            and name not in known
            and (close := get_close_matches(name, known, 1, TYPO_SIMILARITY))
        ):
            raise SpecError(f"the variable {name} has no effect: do you mean {close[0]}?")
