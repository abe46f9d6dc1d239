"""Sends audit events to a webhook. A kubeconfig file contains the URL and the credentials of its server.

Events wait in a queue, so that requests do not wait for the webhook. They are sent in batches, as EventLists. A failed
batch is sent again after a pause. After ATTEMPTS failures it is lost.
"""

import asyncio
from collections import deque
from collections.abc import Callable

from k8sfromscratch.client.kubeconfig import load_kubeconfig, transport_for
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.core.backoff import backoff_s

QUEUE_MAX = 10_000
BATCH_MAX = 400
BATCH_WAIT_S = 30.0
"""The defaults of upstream's --audit-webhook-batch-buffer-size, -max-size and -max-wait."""
ATTEMPTS = 5
RETRY_FIRST_S = 10.0
"""The pause after the first failure. It doubles after each further one. The value is the default of upstream's
--audit-webhook-initial-backoff.
"""
RETRY_MAX_S = 80.0
CLOSE_S = 5.0
_HEAD = b'{"kind":"EventList","apiVersion":"audit.k8s.io/v1","metadata":{},"items":['

Lost = Callable[[str, int, Exception], None]
"""Is called when events are lost, with the backend's name, the number of events and the reason."""


class QueueFull(OSError):
    pass


class Webhook:
    """Sends audit events to a webhook. Implements `auditor.Backend`."""

    name = "webhook"

    def __init__(self, kubeconfig: str, lost: Lost) -> None:
        """Reads the kubeconfig file. `lost` is called for each lost batch. Raises KubeconfigError, TlsError."""
        self._transport = transport_for(load_kubeconfig(kubeconfig))
        self._lost = lost
        self._queue: deque[bytes] = deque()
        self._is_due = asyncio.Event()

    def write(self, event: bytes) -> None:
        if len(self._queue) >= QUEUE_MAX:
            raise QueueFull(f"the queue holds {QUEUE_MAX} events that the webhook has not accepted")
        self._queue.append(event)
        if len(self._queue) >= BATCH_MAX:
            self._is_due.set()

    async def run(self) -> None:
        while True:
            try:
                async with asyncio.timeout(BATCH_WAIT_S):
                    await self._is_due.wait()
            except TimeoutError:
                pass  # after this time, send a batch that is not full
            while batch := self._take():
                await self._deliver(batch)

    async def close(self) -> None:
        """Sends the remaining events, without retries."""
        try:
            async with asyncio.timeout(CLOSE_S):
                while batch := self._take():
                    await self._send(batch)
        except (TransportError, TimeoutError) as error:
            self._lost(self.name, len(batch) + len(self._queue), error)
        await self._transport.close()

    def _take(self) -> list[bytes]:
        batch = [self._queue.popleft() for _ in range(min(BATCH_MAX, len(self._queue)))]
        if len(self._queue) < BATCH_MAX:
            self._is_due.clear()
        return batch

    async def _deliver(self, batch: list[bytes]) -> None:
        for attempt in range(ATTEMPTS):
            try:
                return await self._send(batch)
            except TransportError as error:
                if attempt == ATTEMPTS - 1:
                    self._lost(self.name, len(batch), error)
                else:
                    await asyncio.sleep(backoff_s(RETRY_FIRST_S, RETRY_MAX_S, doublings=attempt))

    async def _send(self, batch: list[bytes]) -> None:
        """Sends a batch once. Raises TransportError."""
        reply = await self._transport.request(
            "POST", "", headers={"Content-Type": "application/json"}, body=_HEAD + b",".join(batch) + b"]}"
        )
        if not 200 <= reply.status < 300:
            raise TransportError(f"the webhook returned status {reply.status}")
