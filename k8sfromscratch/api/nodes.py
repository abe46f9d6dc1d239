"""Reads the addresses of a Node and the ranges of its pods."""

from collections.abc import Mapping
from typing import Any

from k8sfromscratch.api.objects import spec_of, status_of


def node_addresses(node: Mapping[str, Any]) -> dict[str, list[str]]:
    """Returns the node's addresses by type, in the stored order.

    The API requires neither `type` nor `address`. Entries without one of them are ignored.
    """
    addresses: dict[str, list[str]] = {}
    for entry in status_of(node).get("addresses") or ():
        if entry.get("type") and entry.get("address"):
            addresses.setdefault(entry["type"], []).append(entry["address"])
    return addresses


def pod_cidrs(node: Mapping[str, Any]) -> list[str]:
    """Returns the ranges of the node's pods, at most one for each IP family."""
    spec = spec_of(node)
    return list(spec.get("podCIDRs") or filter(None, [spec.get("podCIDR")]))
