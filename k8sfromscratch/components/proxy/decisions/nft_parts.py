"""An nftables table that consists of parts, so that a change costs the same in a small and in a large table.

Each part has an owner, for example a Service. Chains and additional sets belong to one part. Several parts can contain the
same element of a declared set or map:

    default/a    hairpins: 10.244.0.5      service-ips: 192.0.2.7 → goto a
    default/b    hairpins: 10.244.0.5      service-ips: 192.0.2.7 → goto b

The element stays until no part contains it. The first owner in the alphabet determines the verdict, so all nodes have
the same one, regardless of the order of the changes.
"""

from collections.abc import Mapping

from k8sfromscratch.core.network.nft_table import Table, update_transaction


class TableParts:
    """Remembers the parts that the kernel has. If a transaction fails, discard this object and write the whole table."""

    def __init__(self, name: str, family: str) -> None:
        self._name, self._family = name, family
        self._parts: dict[str, Table] = {}
        self._verdicts: dict[str, dict[str, dict[str, str]]] = {}
        """Map or set -> key -> owner -> verdict."""

    def replace(self, parts: Mapping[str, Table]) -> str:
        """Replaces the parts of these owners. An empty table removes a part.

        Returns the transaction, or an empty string if nothing has changed.
        """
        before, after = (Table(self._name, family=self._family) for _ in range(2))
        old_parts = {owner: self._parts.pop(owner) for owner in parts if owner in self._parts}
        affected = [*old_parts.values(), *parts.values()]
        self._copy_elements(affected, before)
        for owner, part in old_parts.items():
            before.chains |= part.chains
            before.sets |= part.sets
            self._remove_elements(owner, part)
        for owner, part in parts.items():
            after.chains |= part.chains
            after.sets |= part.sets
            self._add_elements(owner, part)
            if part.chains or part.sets or any(part.elements.values()):
                self._parts[owner] = part
        self._copy_elements(affected, after)
        return update_transaction(before, after)

    def _copy_elements(self, parts: list[Table], target: Table) -> None:
        """Copies the present verdict of each key in the parts to `target`."""
        for part in parts:
            for collection, elements in part.elements.items():
                known, copied = self._verdicts.get(collection, {}), target.elements.setdefault(collection, {})
                for key in elements:
                    if by_owner := known.get(key):
                        copied[key] = by_owner[min(by_owner)]

    def _add_elements(self, owner: str, part: Table) -> None:
        for collection, elements in part.elements.items():
            known = self._verdicts.setdefault(collection, {})
            for key, verdict in elements.items():
                known.setdefault(key, {})[owner] = verdict

    def _remove_elements(self, owner: str, part: Table) -> None:
        for collection, elements in part.elements.items():
            known = self._verdicts[collection]
            for key in elements:
                del known[key][owner]
                if not known[key]:
                    del known[key]
