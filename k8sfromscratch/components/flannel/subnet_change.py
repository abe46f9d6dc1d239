"""Moves the node's pods to new subnets.

A node that is deleted and registers again can get other `spec.podCIDRs`. Its bridge still has the gateway address of
the old subnet. Then the CNI plugin rejects every new pod, and no other node has a route to the running pods.

    new subnet ──► remove the bridge ──► stop the sandboxes outside of the subnet ──► check again ──► none left: done
                   the CNI plugin         the kubelet creates new ones
                   creates a new one

A sandbox that the runtime creates during the change can get an old address. The second check finds it. flanneld writes
the subnet file only after the change is complete, so that the next start continues an interrupted change.
"""

import asyncio
import logging
from collections.abc import Mapping
from pathlib import Path

from k8sfromscratch.components.flannel.decisions.overlay.subnet import has_changed, is_outside, read_subnet_file
from k8sfromscratch.core.network.overlay_entries import BRIDGE
from k8sfromscratch.linux.iproute import read_addresses, remove_device
from k8sfromscratch.node_interfaces.cri.interface import NotInRuntime

log = logging.getLogger(__name__)

STOPS_AT_ONCE = 10
"""Maximum number of sandboxes to stop concurrently. For each, the runtime stops containers and runs the CNI plugin. A
node can have 110 pods.
"""


async def finish_change(subnets: Mapping[str, str], subnet_file: Path, runtime_endpoint: str) -> bool:
    """Removes the old subnets' bridge and stops the sandboxes outside of the new subnets.

    `subnets` maps the cluster's range of each family to the node's. Returns True if there was nothing to do. After
    False, the caller must call it again. Raises RuntimeFailure if the container runtime does not respond.
    """
    bridge = await read_addresses(BRIDGE)
    settled = read_subnet_file(subnet_file.read_text()) if subnet_file.exists() else []
    if not has_changed(subnets.values(), [*bridge, *settled]):
        return True
    is_old_bridge = has_changed(subnets.values(), bridge)
    if is_old_bridge:
        log.warning(
            "the node's subnet is now %s: removing the bridge %s, which has the address %s",
            ", ".join(subnets.values()),
            BRIDGE,
            ", ".join(bridge),
        )
        await remove_device(BRIDGE)
    stopped = await _stop_sandboxes(subnets, runtime_endpoint)
    return not is_old_bridge and stopped == 0


async def _stop_sandboxes(subnets: Mapping[str, str], runtime_endpoint: str) -> int:
    """Stops all sandboxes with an address outside of the subnets. Returns their number."""
    from k8sfromscratch.node_interfaces.cri.cri import (
        CriRuntime,
    )  # imported here since gRPC would increase flanneld's memory by a sixth

    runtime, semaphore = CriRuntime(runtime_endpoint), asyncio.Semaphore(STOPS_AT_ONCE)

    async def stop_if_outside(sandbox_id: str, pod: str) -> bool:
        async with semaphore:
            try:
                addresses = await runtime.sandbox_ips(sandbox_id)
                if not is_outside(addresses, subnets):
                    return False
                log.warning(
                    "stopping the sandbox of pod %s: its address %s is not in the node's subnet %s",
                    pod,
                    ", ".join(addresses),
                    ", ".join(subnets.values()),
                )
                await runtime.stop_sandbox(sandbox_id)
                return True
            except NotInRuntime:
                return False  # the kubelet has already removed it

    try:
        ready = [
            (sandbox.id, f"{pod.namespace}/{pod.name}")
            for pod, sandbox in await runtime.list_sandboxes()
            if sandbox.ready
        ]
        results = await asyncio.gather(*(stop_if_outside(*sandbox) for sandbox in ready), return_exceptions=True)
    finally:
        await runtime.close()
    for result in results:
        if isinstance(result, BaseException):
            raise result
    return sum(map(bool, results))
