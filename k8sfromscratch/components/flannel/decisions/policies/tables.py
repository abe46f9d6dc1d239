"""The tables of a node, and the transactions that write their changes into the kernel.

Checking each packet would cost pods several percent of their throughput. The rules therefore check a connection once and
write their generation into its mark:

    forward    mark is 0x…17 ─► accept                     this generation has allowed the connection
               the rules of the planner                    drop, or continue
               mark := 0x…17

Each change of the rules has a new generation, so that the next packet of each connection is checked again.

The generation is the time of the change in seconds, so it stays unique after a restart. It uses the upper 24 bits of the
mark and repeats after 194 days. The lower bits belong to other programs.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from typing import Any

from k8sfromscratch.components.flannel.decisions.policies.objects import Policy
from k8sfromscratch.components.flannel.decisions.policies.planner import TABLE, LocatedPod, PolicyPlanner
from k8sfromscratch.core.network.nft_table import IPV4, IPV6, Family, Table, create_transaction, update_transaction

GENERATION_MAX = 0xFFFFFF
GENERATION_BITS, OTHER_BITS = 0xFFFFFF00, 0x000000FF
FAMILIES = (IPV4, IPV6)


class PolicyTables:
    """Remembers the tables that the kernel has."""

    def __init__(self, bridge: str) -> None:
        """`bridge` is the interface to which the node's pods are connected."""
        self._bridge = bridge
        self._planners = {family: PolicyPlanner(family, bridge) for family in FAMILIES}
        self._written: dict[Family, Table] = {}
        self._generation = 0

    def build_transaction(
        self,
        policies: Collection[Policy],
        pods: Mapping[str, LocatedPod],
        own: Iterable[str],
        ranges: Iterable[str],
        now_s: float,
    ) -> str:
        """Returns the transaction for nft, or an empty string if nothing has changed.

        `pods` contains the cluster's pods by address, `own` the addresses of this node's pods, and `ranges` the
        address ranges of this node. If the transaction fails, call `forget`.
        """
        own, ranges = list(own), list(ranges)
        planned = {
            family: planner.plan(
                policies,
                {address: pods[address] for address in _select(pods, family)},
                _select(own, family),
                _select(ranges, family),
            )
            for family, planner in self._planners.items()
        }
        if self._written and not any(update_transaction(self._written[f], table) for f, table in planned.items()):
            return ""
        self._generation = max(self._generation + 1, int(now_s))
        before, self._written = self._written, planned
        return "".join(
            update_transaction(before[family], self._add_shortcut(table))
            if before
            else create_transaction(self._add_shortcut(table))
            for family, table in planned.items()
        )

    def has_emptied_chain(self, family: Family, listing: Collection[Mapping[str, Any]]) -> bool:
        """Returns whether a chain has lost all its rules. `listing` has the items of `nft --json list table`."""
        chains = {item["chain"]["name"] for item in listing if "chain" in item}
        empty = chains - {item["rule"]["chain"] for item in listing if "rule" in item}
        return family in self._written and any(self._written[family].chains.get(name) for name in empty)

    def forget(self) -> None:
        """Writes the whole tables in the next transaction."""
        self._written = {}

    def _add_shortcut(self, table: Table) -> Table:
        rules = table.chains["forward"]
        if not rules:
            return table
        mark = f"0x{(self._generation % GENERATION_MAX + 1) << 8:08x}"  # never 0, the mark of new connections
        shortcut = f"ct mark & 0x{GENERATION_BITS:08x} == {mark} accept"
        remember = f"ct mark set ct mark & 0x{OTHER_BITS:08x} | {mark}"
        marked = (f'{side} "{self._bridge}" {remember}' for side in ("iifname", "oifname"))
        return replace(table, chains={**table.chains, "forward": (shortcut, *rules, *marked)})


def build_removal() -> str:
    """Returns the transaction that removes the tables, if they exist."""
    return "".join(
        f"add table {family.keyword} {TABLE}\ndelete table {family.keyword} {TABLE}\n" for family in FAMILIES
    )


def _select(addresses: Iterable[str], family: Family) -> list[str]:
    return [address for address in addresses if (":" in address) == (family.version == 6)]
