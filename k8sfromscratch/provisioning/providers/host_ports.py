"""Chooses the ports of this host's loopback address that lead to machines whose own addresses it cannot reach.

A lab has a block of ports. Each port depends only on the configuration, so kubeconfigs stay valid after a restart:

    first_host_port + 1 … 9       the apiservers of master-1 … master-9
    first_host_port + 10          the registry
    first_host_port + 11 … 19     SSH of the masters, whose addresses are .11 … .19
    first_host_port + 21 … 110    SSH of the workers, whose addresses are .101 … .190

The setting `ports` adds further ones.
"""

import re
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

LOOPBACK = "127.0.0.1"
PORT_MAX = 65535
BLOCK_SIZE = 111
REGISTRY_OFFSET = 10
_BLOCKS_FROM = 20000
_BLOCKS = 89
"""The default blocks end below the range of NodePorts (30000), and below the ports of outgoing connections."""
_SSH_OFFSETS = {number: number for number in range(11, 20)} | {number: number - 80 for number in range(101, 191)}
_FORMAT = re.compile(r"(\d{1,5}):(?:([a-z][-a-z0-9]*):)?(\d{1,5})(?:/(tcp|udp))?")


@dataclass(frozen=True)
class HostPort:
    """A port of this host that leads to `machine_port` of a machine."""

    host_port: int
    machine: str
    machine_port: int
    protocol: str = "tcp"

    def __str__(self) -> str:
        """Returns its entry in the setting `ports`."""
        return f"{self.host_port}:{self.machine}:{self.machine_port}/{self.protocol}"


def choose_first_port(machine_cidr: IPv4Network) -> int:
    """Returns the start of the default block. Labs with adjacent address ranges get different blocks."""
    _, second, third, _ = machine_cidr.network_address.packed
    return _BLOCKS_FROM + BLOCK_SIZE * ((second + 17 * third) % _BLOCKS)


def get_ssh_port(first_port: int, machine_cidr: IPv4Network, address: IPv4Address) -> int:
    """Raises ValueError if the block has no port for the address."""
    if offset := _SSH_OFFSETS.get(int(address) - int(machine_cidr.network_address)):
        return first_port + offset
    raise ValueError(f"pools: this provider supports only the addresses .11 to .19 and .101 to .190 (got {address})")


def get_api_port(first_port: int, master: str) -> int:
    return first_port + int(master.partition("-")[2])


def parse_ports(text: str) -> list[HostPort]:
    """Parses `8080:30080,5353:worker-1:53/udp`. The default machine is the first master. Raises ValueError."""
    ports: list[HostPort] = []
    for entry in filter(None, (entry.strip() for entry in text.split(","))):
        match = _FORMAT.fullmatch(entry)
        if match is None or not all(1 <= int(number) <= PORT_MAX for number in (match[1], match[3])):
            raise ValueError(f"{entry!r} is not HOST_PORT:[MACHINE:]PORT[/udp] with ports from 1 to {PORT_MAX}")
        port = HostPort(int(match[1]), match[2] or "master-1", int(match[3]), match[4] or "tcp")
        if any((other.host_port, other.protocol) == (port.host_port, port.protocol) for other in ports):
            raise ValueError(f"the host's port {port.host_port}/{port.protocol} is listed twice")
        ports.append(port)
    return ports
