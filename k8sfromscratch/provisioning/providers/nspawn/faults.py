"""Faults for the machines of an nspawn lab. Each one lasts until the end of its block.

    faults = Faults(provider)
    with faults.partition("worker-1"):
        ...

The host's bridge drops the packets, so a sender gets no error, and the machines' own rules stay as they are. Each fault
has its own nftables table, so faults can overlap. `Provider.stop` cuts the power.
"""

import json
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from k8sfromscratch.provisioning.codes import Code
from k8sfromscratch.provisioning.errors import SpecError
from k8sfromscratch.provisioning.providers import network
from k8sfromscratch.provisioning.providers.base import Provider
from k8sfromscratch.provisioning.providers.nspawn import cgroups, power
from k8sfromscratch.provisioning.providers.nspawn.provider import NspawnProvider
from k8sfromscratch.provisioning.shell import run


class Faults:
    """The methods raise SpecError unless all their machines run."""

    def __init__(self, provider: Provider) -> None:
        if not isinstance(provider, NspawnProvider):
            raise SpecError(
                f"faults are not supported for {provider.spec.provider} machines: set `provider: nspawn`",
                code=Code.WRONG_KIND_OF_CLUSTER,
            )
        self._provider = provider

    def partition(self, machine: str, *others: str) -> AbstractContextManager[None]:
        """Lets these machines reach only each other, also after a restart. This host is on the other side."""
        group = self._list_cables(machine, *others)
        return self._dropping(
            {
                "forward": [f"iifname {group} oifname != {group}", f"iifname != {group} oifname {group}"],
                "input": [f"iifname {group}"],
                "output": [f"oifname {group}"],
            }
        )

    def break_link(self, sender: str, receiver: str, *, is_one_way: bool = False) -> AbstractContextManager[None]:
        """Drops the packets between two machines, or only those of the sender. Both still reach all others."""
        ends = (self._list_cables(sender), self._list_cables(receiver))
        directions = [ends] if is_one_way else [ends, ends[::-1]]
        return self._dropping({"forward": [f"iifname {source} oifname {target}" for source, target in directions]})

    def lose_packets(self, percent: int, machine: str, *others: str) -> AbstractContextManager[None]:
        """Drops a random share of the packets between these machines and any machine, in each direction."""
        if not 0 < percent < 100:
            raise SpecError(f"the share of lost packets must be 1 to 99 percent, not {percent}")
        group = self._list_cables(machine, *others)
        chance = f"numgen random mod 100 < {percent:d}"
        return self._dropping(
            {"forward": [f"iifname {group} {chance}", f"iifname != {group} oifname {group} {chance}"]}
        )

    @contextmanager
    def pause(self, machine: str) -> Iterator[None]:
        """Freezes the processes and drops all packets, which the kernel would still answer. A restart ends the pause."""
        index = self._read_cable(machine)["ifindex"]
        with (
            self._dropping({"prerouting": [f"iif {index}"], "postrouting": [f"oif {index}"]}),
            cgroups.frozen(self._provider.qualify(machine)),
        ):
            yield

    def _read_cable(self, machine: str) -> dict[str, Any]:
        running = [name for name, is_running in self._provider.names().items() if is_running]
        if machine not in running:
            raise SpecError(f"the lab has no running machine {machine!r}: choose from {', '.join(running)}")
        (link,) = json.loads(run(["ip", "-json", "link", "show", power.name_cable(self._provider.qualify(machine))]))
        return dict(link)

    def _list_cables(self, *machines: str) -> str:
        """Returns a set in the syntax of nftables."""
        names = ", ".join(f'"{self._read_cable(machine)["ifname"]}"' for machine in machines)
        return f"{{ {names} }}"

    @contextmanager
    def _dropping(self, matches: Mapping[str, Sequence[str]]) -> Iterator[None]:
        """`matches` selects packets for each hook."""
        table = f"bridge {network.name_fault_tables(network.bridge_name(self._provider.spec))}{uuid.uuid4().hex[:8]}"
        commands = [f"add table {table}"]
        for hook, selected in matches.items():
            commands.append(f"add chain {table} {hook} {{ type filter hook {hook} priority filter; }}")
            commands += [f"add rule {table} {hook} {match} drop" for match in selected]
        run(["nft", "-f", "-"], stdin="\n".join(commands))
        try:
            yield
        finally:
            run(["nft", f"add table {table}; delete table {table}"])  # the lab may have been destroyed
