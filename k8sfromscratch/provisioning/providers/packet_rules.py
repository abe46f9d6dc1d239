"""The rules of nftables with which `faults` drops packets. A sender gets no error. Nothing here has side effects.

`BridgeRules`    on this host's bridge. The machines' own rules stay as they are, and a restart changes nothing.
`MachineRules`   on the network interface of each machine, before all its other rules. They need no right on the
                 machine's host, which can be another computer. SSH still works, because it must remove them.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

HOST = ""
"""Stands for this host in `Rules`."""
Rules = Mapping[str, Mapping[str, list[str]]]
"""The rules of each hook, for this host or for each machine."""


@dataclass(frozen=True)
class Interface:
    """A network interface. For `BridgeRules`, it is the host's end of a machine's cable."""

    name: str
    index: int
    mac_address: str
    address: str


def _build_set(elements: Iterable[str]) -> str:
    return f"{{ {', '.join(elements)} }}"


def _build_chance(percent: int) -> str:
    return f"numgen random mod 100 < {percent:d}"


@dataclass(frozen=True)
class BridgeRules:
    interfaces: Mapping[str, Interface]
    """Those of all running machines."""

    def partition(self, machines: Collection[str]) -> Rules:
        group = self._list_cables(machines)
        forward = [f"iifname {group} oifname != {group} drop", f"iifname != {group} oifname {group} drop"]
        return {HOST: {"forward": forward, "input": [f"iifname {group} drop"], "output": [f"oifname {group} drop"]}}

    def break_links(self, links: Iterable[tuple[str, str]]) -> Rules:
        """`links` contains senders with their receivers."""
        ends = [(self._list_cables([sender]), self._list_cables([receiver])) for sender, receiver in links]
        return {HOST: {"forward": [f"iifname {source} oifname {target} drop" for source, target in ends]}}

    def lose_packets(self, percent: int, machines: Collection[str]) -> Rules:
        group = self._list_cables(machines)
        drop = f"{_build_chance(percent)} drop"
        return {HOST: {"forward": [f"iifname {group} {drop}", f"iifname != {group} oifname {group} {drop}"]}}

    def silence(self, machine: str) -> Rules:
        """A machine gets another index at each start, so these rules do not outlast a restart."""
        index = self.interfaces[machine].index
        return {HOST: {"prerouting": [f"iif {index} drop"], "postrouting": [f"oif {index} drop"]}}

    def _list_cables(self, machines: Iterable[str]) -> str:
        return _build_set(f'"{self.interfaces[machine].name}"' for machine in machines)


@dataclass(frozen=True)
class MachineRules:
    """Each receiver drops the packets. It recognizes their senders by the MAC address, which also covers their pods."""

    interfaces: Mapping[str, Interface]
    """Those of all running machines."""

    def partition(self, machines: Collection[str]) -> Rules:
        senders = self._match_senders(machines)
        rules = {machine: self._on_arrival(machine, f"{senders} drop") for machine in self.interfaces}
        for machine in machines:
            interface = self.interfaces[machine]
            rules[machine] = self._on_arrival(machine, f"{senders} accept", *self._keep_only_ssh(machine))
            # This host has no such rules, and would believe the announcements of a load balancer's address.
            announcements = [f"arp saddr ip != {interface.address} drop", "ip6 daddr ff02::1 drop"]
            rules[machine][f'egress device "{interface.name}"'] = announcements
        return rules

    def break_links(self, links: Iterable[tuple[str, str]]) -> Rules:
        """`links` contains senders with their receivers."""
        return {
            receiver: self._on_arrival(receiver, f"{self._match_senders([sender])} drop") for sender, receiver in links
        }

    def lose_packets(self, percent: int, machines: Collection[str]) -> Rules:
        rules = {}
        for machine in self.interfaces:
            senders = self._match_senders(self.interfaces if machine in machines else machines)
            rules[machine] = self._on_arrival(machine, f"{senders} {_build_chance(percent)} drop")
        return rules

    def silence(self, machine: str) -> Rules:
        return {machine: self._on_arrival(machine, *self._keep_only_ssh(machine))}

    def _keep_only_ssh(self, machine: str) -> list[str]:
        address = self.interfaces[machine].address
        return [f"ip daddr {address} tcp dport 22 accept", f"arp daddr ip {address} accept", "drop"]

    def _match_senders(self, machines: Iterable[str]) -> str:
        return f"ether saddr {_build_set(self.interfaces[machine].mac_address for machine in machines)}"

    def _on_arrival(self, machine: str, *rules: str) -> dict[str, list[str]]:
        return {f'ingress device "{self.interfaces[machine].name}"': list(rules)}


def build_table(table: str, hooks: Mapping[str, list[str]]) -> str:
    """Returns the input for `nft -f`. `table` begins with its family."""
    commands = [f"add table {table}"]
    for hook, rules in hooks.items():
        chain = f"{table} on_{hook.split()[0]}"
        commands.append(f"add chain {chain} {{ type filter hook {hook} priority filter; }}")
        commands += [f"add rule {chain} {rule}" for rule in rules]
    return "\n".join(commands) + "\n"


def build_removal(table: str) -> str:
    """Returns a command of nft that also succeeds if a restart or the removal of the lab has deleted the table."""
    return f"add table {table}; delete table {table}"
