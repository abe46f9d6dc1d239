"""The handle of a running embedded cluster: its addresses, its client, and control over time, faults and nodes."""

import asyncio
from pathlib import Path

from k8sfromscratch.client import Client
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.clock import Clock
from k8sfromscratch.components.kubelet.pods.disconnected import DisconnectedNodes
from k8sfromscratch.embedded.activity import Activity
from k8sfromscratch.embedded.clock import AdjustableClock
from k8sfromscratch.embedded.injector import FaultInjector
from k8sfromscratch.storage.interface import Storage


@record
class Running:
    server: str
    kubeconfig: Path
    client: Client
    """Client of a cluster administrator. It calls the apiserver directly, without the network."""
    storage: Storage
    clock: Clock
    activity: Activity
    disconnected: DisconnectedNodes
    injector: FaultInjector

    async def advance(self, seconds: float) -> None:
        """Advances the cluster's clock. If it follows the event loop, waits until the time has passed."""
        if isinstance(self.clock, AdjustableClock):
            await self.clock.advance(seconds, self.activity.wait_quiet)
        else:
            await asyncio.sleep(seconds)
