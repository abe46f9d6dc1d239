"""The kernel's connection table: sets its timeouts, and removes stale entries with the program `conntrack`.

kube-proxy does this after it has changed its rules. `core.network.conntrack` selects the entries.
"""

import math
from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

from k8sfromscratch.core.network.conntrack import (
    PROTOCOLS,
    Flow,
    delete_command,
    find_stale_flows,
    list_command,
    read_flows,
)
from k8sfromscratch.core.network.service_ports import ServicePort
from k8sfromscratch.linux.command import run_command

SETTINGS = Path("/proc/sys/net/netfilter")


def set_tcp_timeout(state: str, timeout_s: float) -> None:
    """Sets how long the kernel keeps an idle entry in a state such as `close_wait`. Raises OSError."""
    path, wanted = SETTINGS / f"nf_conntrack_tcp_timeout_{state}", str(math.ceil(timeout_s))
    if path.read_text().strip() != wanted:
        path.write_text(wanted)


async def remove_stale_flows(
    ports: Mapping[str, ServicePort],
    removed: Iterable[ServicePort] = (),
    version: int = 4,
    node_ips: Collection[str] = (),
) -> list[Flow]:
    """Removes the entries of endpoints that no longer serve, and returns them. Raises CommandError.

    Reads the kernel's current entries, so it also finds those from before a restart. `version` is the IP family of the
    ports, 4 or 6.
    """
    found: list[Flow] = []
    gone = tuple(removed)
    used = {port.protocol.lower() for port in (*ports.values(), *gone)}
    for protocol in (each for each in PROTOCOLS if each.lower() in used):  # each listing reads the whole table
        listing = await run_command(*list_command(protocol, version))
        found += find_stale_flows(read_flows(listing.stdout.decode()), ports, gone, node_ips)
    for flow in found:
        # Exits with 1 if the entries have expired in the meantime.
        await run_command(*delete_command(flow), check=False)
    return found
