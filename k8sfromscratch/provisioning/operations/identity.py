"""Selects the node name and the addresses of machines whose inventory does not contain them.

The address must stay the same in later runs, and the other machines must reach it. The first of these is used:

1. the address of the last run, if the machine still has it;
2. with Vagrant, an address of another device than that of the default route, which is a private network;
3. the address at which SSH has reached the machine;
4. an address of the default route's device, then any other.

Addresses that several machines have (Vagrant's NAT) come last. Those of containers' devices are never used.
"""

from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass

from pyinfra.api import FactBase

from k8sfromscratch.machine_tool.layout import SET_PATH
from k8sfromscratch.provisioning.connections.machine_facts import group_lines
from k8sfromscratch.provisioning.connections.proc_net import PRINT_TABLES, parse_tables

OWN_DEVICES = ("cni", "flannel", "docker", "br-", "virbr", "veth")


@dataclass(frozen=True)
class Login:
    """What a user without special rights sees on a machine. `addresses` are (address, device) of both IP families."""

    uid: int
    ssh_address: str
    default_device: str
    addresses: tuple[tuple[str, str], ...]


@dataclass(frozen=True)
class Identity:
    """Unknown values are empty."""

    name: str = ""
    address: str = ""
    address_ipv6: str = ""
    needs_sudo: bool = False


class ReadLogin(FactBase[Login]):
    """pyinfra's fact NetworkDevices contains neither the default route nor the address of the SSH connection."""

    def command(self) -> str:
        return (
            f'exec 2>/dev/null; {SET_PATH}; id -u; echo "ssh $SSH_CONNECTION"; echo route $(ip -4 route show default);'
            f" ip -o address show scope global; {PRINT_TABLES}; true"
        )

    def process(self, output: list[str]) -> Login:
        tables = parse_tables(group_lines(output))
        uid, ssh, route, *lines = (line.split() for line in output if not line.startswith("proc_"))
        addresses = tuple((words[3].partition("/")[0], words[1]) for words in lines if "temporary" not in words)
        return Login(
            int(uid[0]),
            ssh[3] if len(ssh) > 3 else "",
            route[route.index("dev") + 1] if "dev" in route else tables.default_device,
            addresses or tables.global_addresses,
        )


def select_identities(
    logins: Mapping[str, tuple[str, Login]], remembered: Mapping[str, Identity]
) -> dict[str, Identity]:
    """Returns the identity of each host. `logins` has its host name and its login, by its name in the inventory."""
    counts: Counter[str] = Counter()
    for _, login in logins.values():
        counts.update({address for address, _ in login.addresses})
    shared = {address for address, count in counts.items() if count > 1}
    return {
        name: _select(host_name, login, remembered.get(name, Identity()), shared, name.startswith("@vagrant"))
        for name, (host_name, login) in logins.items()
    }


def _select(host_name: str, login: Login, last: Identity, shared: set[str], is_vagrant: bool) -> Identity:
    def rank(candidate: tuple[str, str]) -> tuple[bool, ...]:
        address, device = candidate
        is_default = device == login.default_device
        is_last = address in (last.address, last.address_ipv6)
        return address not in shared, is_last, is_vagrant and not is_default, address == login.ssh_address, is_default

    usable = [
        (address, device)
        for address, device in login.addresses
        if not device.startswith(OWN_DEVICES) or address == login.ssh_address
    ]
    usable_ipv4 = [(address, device) for address, device in usable if ":" not in address]
    address, chosen_device = max(usable_ipv4, key=rank, default=("", ""))
    usable_ipv6 = [(address, device) for address, device in usable if ":" in address and device == chosen_device]
    ipv6, _ = max(usable_ipv6, key=rank, default=("", ""))
    return Identity(host_name.strip().lower().partition(".")[0], address, ipv6, login.uid != 0)
