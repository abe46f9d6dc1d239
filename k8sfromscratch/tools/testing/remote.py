"""The operations of `AsyncCluster` for a cluster that runs elsewhere, and whose masters can fail."""

import asyncio
import socket
from datetime import UTC, datetime, timedelta
from pathlib import Path

from k8sfromscratch.api.errors import InternalError, ServiceUnavailable, Timeout, TooManyRequests
from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import Client, TransportError
from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.client.resources import Resources
from k8sfromscratch.embedded.python_api.errors import NotInTime, UnknownResource
from k8sfromscratch.embedded.python_api.operations import AsyncCluster, Condition

UNAVAILABLE = (TransportError, InternalError, ServiceUnavailable, Timeout, TooManyRequests)
"""The errors of an apiserver that is down, starts, or waits for etcd's election."""
RETRY_S = 0.5
ADVANCE_MAX = timedelta(minutes=15)
"""Enough for the evictions after the loss of a node. A test that skips hours would seem to hang."""


class RemoteCluster(AsyncCluster):
    def __init__(self, kubeconfig: Path, timeout_factor: float) -> None:
        """Sets the attributes of the base class, whose own constructor needs an embedded cluster."""
        self.kubeconfig = kubeconfig
        self.timeout_factor = timeout_factor
        self._open(None)

    def _open(self, context: str | None) -> None:
        access = load_kubeconfig(self.kubeconfig, context=context)
        self.server = access.server
        self.transport = transport_for(access)
        self.client = self._client = Client(self.transport)
        self._resources = Resources(self._client, UnknownResource)

    async def reconnect(self, context: str | None) -> None:
        """Uses another context of the kubeconfig, or the current one. A connection to a silent machine would hang."""
        await self.close()
        self._open(context)

    async def close(self) -> None:
        await self._client.close()

    async def wait_for(
        self, target: str, condition: Condition = "exists", *, namespace: str = "default", timeout_s: float = 30.0
    ) -> Object:
        loop = asyncio.get_running_loop()
        left_s = limit_s = timeout_s * self.timeout_factor
        deadline_s = loop.time() + limit_s
        while True:
            try:
                return await super().wait_for(target, condition, namespace=namespace, timeout_s=left_s)
            except UNAVAILABLE as error:
                await asyncio.sleep(RETRY_S)
                if (left_s := round(deadline_s - loop.time())) <= 0:
                    raise NotInTime(f"{target} cannot be read after {limit_s:g} s: {error}") from None

    async def advance(self, *, days: float = 0, hours: float = 0, minutes: float = 0, seconds: float = 0) -> datetime:
        duration = timedelta(days=days, hours=hours, minutes=minutes, seconds=seconds)
        if not timedelta(0) <= duration <= ADVANCE_MAX:
            raise ValueError(
                f"machines have real clocks, so `advance` waits, for at most {ADVANCE_MAX} and not {duration}: run this"
                " test without --kfs-cluster"
            )
        await asyncio.sleep(duration.total_seconds())
        return datetime.now(UTC)

    async def _find_own_address(self) -> str:
        """Asks the kernel for the source address of packets to a master. This sends nothing."""
        master = (await self.get("endpointslice/kubernetes"))["endpoints"][0]["addresses"][0]
        with socket.socket(socket.AF_INET6 if ":" in master else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((master, 443))
            return str(probe.getsockname()[0])
