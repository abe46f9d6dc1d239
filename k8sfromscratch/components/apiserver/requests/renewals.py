"""Lets the renewals of the nodes' Leases wait for each other, if a cluster has so many nodes that they are frequent.

They are all that an idle cluster does. A single one wakes the apiserver twice and etcd once, and needs its own sync of
etcd's log. A group shares this work. A kubelet allows 10 s for its request, so the delay has no effect.
"""

import asyncio
from collections import deque

from k8sfromscratch.api.registry import LEASE_NAMESPACE
from k8sfromscratch.components.apiserver.requests.info import RequestInfo

GROUP_SIZE = 16
FREQUENT_S = 1.0
"""Renewals wait only if a whole group has arrived within this time. This needs 160 nodes."""
WAIT_MAX_S = 0.2


def is_renewal(info: RequestInfo) -> bool:
    return info.verb == "update" and info.resource == "leases" and info.namespace == LEASE_NAMESPACE


class Renewals:
    def __init__(self) -> None:
        self._arrived_s: deque[float] = deque(maxlen=GROUP_SIZE)
        self._waiting: list[asyncio.Future[None]] = []
        self._timer: asyncio.TimerHandle | None = None

    async def gather(self) -> None:
        """Returns when the group is complete, or after WAIT_MAX_S."""
        loop = asyncio.get_running_loop()
        self._arrived_s.append(loop.time())
        if len(self._arrived_s) < GROUP_SIZE or self._arrived_s[-1] - self._arrived_s[0] > FREQUENT_S:
            return
        turn: asyncio.Future[None] = loop.create_future()
        self._waiting.append(turn)
        if len(self._waiting) == GROUP_SIZE:
            self._release()
        elif self._timer is None:
            self._timer = loop.call_later(WAIT_MAX_S, self._release)
        await turn

    def _release(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        waiting, self._waiting, self._timer = self._waiting, [], None
        for turn in waiting:
            if not turn.done():
                turn.set_result(None)
