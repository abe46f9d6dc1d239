"""Removes connections to stopped endpoints from the kernel's connection table, with the program `conntrack`.

kube-proxy does this after it has changed its rules. `core.network.proxy.conntrack` selects the entries.
"""

from collections.abc import Iterable, Mapping

from k8sfromscratch.core.network.proxy.conntrack import (
    PROTOCOLS,
    Flow,
    delete_command,
    find_stale_flows,
    list_command,
    read_flows,
)
from k8sfromscratch.core.network.proxy.services import ServicePort
from k8sfromscratch.linux.command import run_command


async def remove_stale_flows(
    ports: Mapping[str, ServicePort], removed: Iterable[ServicePort] = (), version: int = 4
) -> list[Flow]:
    """Removes the entries of endpoints that no longer serve, and returns them. Raises CommandError.

    Reads the kernel's current entries, so it also finds those from before a restart. `version` is the IP family of the
    ports, 4 or 6.
    """
    found: list[Flow] = []
    gone = tuple(removed)
    for protocol in PROTOCOLS:
        listing = await run_command(*list_command(protocol, version))
        found += find_stale_flows(read_flows(listing.stdout.decode()), ports, gone)
    for flow in found:
        # Exits with 1 if the entries have expired in the meantime.
        await run_command(*delete_command(flow), check=False)
    return found
