"""Reads the addresses in a Node's status."""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.objects import status_of


def node_addresses(node: Mapping[str, Any]) -> dict[str, list[str]]:
    """Returns the node's addresses by type, in the stored order.

    The API requires neither `type` nor `address`. Entries without one of them are ignored.
    """
    addresses: dict[str, list[str]] = {}
    for entry in status_of(node).get("addresses") or ():
        if entry.get("type") and entry.get("address"):
            addresses.setdefault(entry["type"], []).append(entry["address"])
    return addresses
