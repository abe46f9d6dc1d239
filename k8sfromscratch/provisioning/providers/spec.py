"""Configuration of the lab: a validated value that the inventory, the providers and the roles read.

`providers.loader` reads it from a cluster file. An invalid value is rejected here with the name of its field, before any
machine is changed. The provider checks later whether the address ranges overlap with networks of this host
(`network.check_ranges`).
"""

from collections.abc import Iterator
from typing import Annotated, Any

from pydantic import Field, ValidationInfo, field_validator, model_validator

from k8sfromscratch.provisioning.model.cluster_file import ClusterFile
from k8sfromscratch.provisioning.model.decisions.collisions import Kind, Use
from k8sfromscratch.provisioning.model.ip_families import select_versions
from k8sfromscratch.provisioning.model.sections.section import NO_VARIABLE, is_stored
from k8sfromscratch.provisioning.model.settings import check_ranges
from k8sfromscratch.provisioning.providers import host_ports
from k8sfromscratch.provisioning.providers.machine_settings import MachineSettings
from k8sfromscratch.provisioning.providers.pools import MachineSpec

BALANCER_ADDRESSES = 200, 250


class ClusterSpec(MachineSettings):
    """The settings of every cluster, and those of the lab's machines."""

    load_balancer_addresses: str = Field(
        "auto",
        description=(
            "addresses of Services of type LoadBalancer, such as `192.0.2.200-192.0.2.250`; by default (auto) .200"
            " to .250 of `machine_cidr`, and the IPv6 addresses with the same digits; empty if you install another load balancer"
        ),
    )
    shared_directory: Annotated[str, Field(pattern=r"^(/[^:]*)?$"), NO_VARIABLE] = Field(
        "",
        description="host directory that nspawn machines have as /mnt/shared; by default `shared` in the lab's state",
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

    @field_validator("ports", mode="before", json_schema_input_type=str | list[str])
    @classmethod
    def _check_ports(cls, ports: Any) -> str:
        entries = ports if isinstance(ports, list) else [ports]
        if not all(isinstance(entry, str) for entry in entries):
            raise ValueError('each port must be a text in quotes, such as "8080:30080"')
        host_ports.parse_ports(text := ",".join(entries))
        return text

    @field_validator("load_balancer_addresses")
    @classmethod
    def _check_load_balancer_addresses(cls, ranges: str) -> str:
        return ranges if ranges == "auto" else check_ranges(ranges)

    @model_validator(mode="after")
    def _check_machines(self, info: ValidationInfo) -> "ClusterSpec":
        self._check_default_balancers()
        if not is_stored(info):
            self.check_machines({machine.name: str(machine.address) for machine in self.possible_machines})
        if (virtual := self.api_virtual_address) and not self.machine_cidr[0] < virtual < self.machine_cidr[-1]:
            raise ValueError(
                f"api_virtual_address {virtual} must be a free address of machine_cidr, such as {self.machine_cidr[0] + 10}"
            )
        if self.has_ipv6:
            self._require(f"ip_families {self.ip_families}", lambda traits: traits.supports_ipv6)
        if self.shared_directory:
            self._require("shared_directory", lambda traits: traits.supports_shared_directory)
        self._check_published_ports()
        return self

    def list_address_uses(self) -> Iterator[Use]:
        yield Use(Kind.NETWORK, "machine_cidr", str(self.machine_cidr))
        if self.traits.has_management_network:
            yield Use(Kind.SEPARATE, "management_cidr", str(self.management_cidr))
        if self.has_ipv6:
            yield Use(Kind.NETWORK, "the machines' IPv6 addresses", str(self.machine_cidr_ipv6))
        yield from super().list_address_uses()
        yield Use(Kind.HOST, "the gateway", str(self.gateway))
        if self.has_ipv6:
            yield Use(Kind.HOST, "the gateway", str(self.gateway_ipv6))
            for machine in self.machines:
                yield Use(Kind.HOST, f"the address of {machine.name}", str(self.map_to_ipv6(machine.address)))

    def _check_default_balancers(self) -> None:
        first, last = (self.machine_cidr.network_address + number for number in BALANCER_ADDRESSES)
        used = (self.gateway, *(machine.address for machine in self.possible_machines))
        is_free = last in self.machine_cidr and not any(first <= address <= last for address in used)
        if self.load_balancer_addresses == "auto" and not is_free:
            raise ValueError(f"set load_balancer_addresses: {first} to {last} are not free addresses of machine_cidr")

    def _check_published_ports(self) -> None:
        if self.ports or self.first_host_port:
            self._require("ports" if self.ports else "first_host_port", lambda traits: traits.publishes_ports)
        if self.traits.publishes_ports:
            for machine in self.possible_machines:
                host_ports.get_ssh_port(self.own_ports_from, self.machine_cidr, machine.address)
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
    def load_balancer_ranges(self) -> str:
        """Addresses of Services of type LoadBalancer, in the format of `check_ranges`."""
        if self.load_balancer_addresses != "auto":
            return self.load_balancer_addresses
        if not self.kube_proxy:
            return ""
        first, last = (self.machine_cidr.network_address + number for number in BALANCER_ADDRESSES)
        pools = f"{first}-{last}", f"{self.map_to_ipv6(first)}-{self.map_to_ipv6(last)}"
        return ",".join(select_versions(self.ip_families, *pools))

    def node_addresses(self, machine: MachineSpec) -> list[str]:
        """Returns the addresses of a machine that Kubernetes uses, one of each IP family."""
        return select_versions(self.ip_families, str(machine.address), str(self.map_to_ipv6(machine.address)))


def parse_spec(file: ClusterFile) -> ClusterSpec:
    """Validates a lab's file. Raises SpecError with the line or the variable of each error."""
    return file.parse(ClusterSpec, file.directories)
