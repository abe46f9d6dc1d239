"""Decides when the kubelet lists the runtime's containers again: each second after an event, and rarely without one.

    events   ─────────────────x──x───────────────────────────────
    lists    ─|─────────|─────|||||||||||||─────────|─────────|──

An event only starts the polling, because CRI reports a change some time after containerd's event. A subscription that
fails counts as an event. So the kubelet always polls a runtime that sends no events, and one that has restarted.
"""

import asyncio
import logging
from collections.abc import AsyncIterator, Callable
from contextlib import suppress

from k8sfromscratch.core.backoff import pace_s
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure

log = logging.getLogger(__name__)

RELIST_S = 1.0
RELISTS_AFTER_EVENT = 10
QUIET_S = 10.0
"""The longest pause. It limits the delay of a change that has no event."""
REPORTED_S = 0.25
"""The time that containerd gets between a container's end and its new state in CRI."""
SUBSCRIBE_S = RELIST_S * RELISTS_AFTER_EVENT / 2


class RelistTimer:
    def __init__(self, watch_events: Callable[[], AsyncIterator[None]]) -> None:
        self._watch_events = watch_events
        self._event = asyncio.Event()
        self._quiet_relists = 0

    async def run(self) -> None:
        """Receives the events until canceled."""
        while True:
            try:
                async for _ in self._watch_events():
                    self._event.set()
            except RuntimeFailure as error:
                log.debug("the runtime sends no events: %s", error)
            self._event.set()
            await asyncio.sleep(SUBSCRIBE_S)

    async def wait(self, took_s: float = 0) -> None:
        """Returns when the next list is due. `took_s` is the duration of the last one."""
        if self._quiet_relists < RELISTS_AFTER_EVENT:
            await asyncio.sleep(pace_s(RELIST_S, took_s))
        else:
            with suppress(TimeoutError):
                async with asyncio.timeout(QUIET_S):
                    await self._event.wait()
                await asyncio.sleep(REPORTED_S)
        self._quiet_relists = 0 if self._event.is_set() else self._quiet_relists + 1
        self._event.clear()
