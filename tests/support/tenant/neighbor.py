"""The second tenant: reads an object and starts pods at a constant rate, and measures how long it waits."""

import asyncio
import itertools
import math
import time
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import aclosing, contextmanager, suppress

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import Gone
from k8sfromscratch.api.registry import PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client
from tests.support.tenant.namespace import NEIGHBOR, POD_SPEC

Waits = Mapping[str, Sequence[float]]
"""Seconds by the name of the action."""

PERIODS_S = {"GET": 0.05, "pod start": 1.0}
SLOWDOWN_MAX, EXTRA_S_MAX = 3, 0.1
"""An action may need SLOWDOWN_MAX times its idle time, plus EXTRA_S_MAX."""


class Neighbor:
    def __init__(self, client: Client) -> None:
        self._client, self._numbers = client, itertools.count()
        self._waits: dict[str, list[float]] = {action: [] for action in PERIODS_S}
        self._running: dict[object, tuple[str, float]] = {}

    async def run(self, patience: float) -> None:
        """Runs until canceled, or until a request fails. `patience` is a factor for the periods.

        An action starts although the previous one has not ended. A blocked component thus delays as many actions as it
        would for many clients.
        """
        async with asyncio.TaskGroup() as tasks:

            async def repeat(action: Callable[[], Coroutine[None, None, None]], period_s: float) -> None:
                while True:
                    tasks.create_task(action())
                    await asyncio.sleep(period_s * patience)

            tasks.create_task(repeat(self._get, PERIODS_S["GET"]))
            tasks.create_task(repeat(self._start_pod, PERIODS_S["pod start"]))

    async def take_waits(self) -> Waits:
        """Returns the waits since the previous call. Actions that still run count with their present age."""
        waits, self._waits = self._waits, {action: [] for action in PERIODS_S}
        for action, started_s in self._running.values():
            waits[action].append(time.monotonic() - started_s)
        return waits

    @contextmanager
    def _measure(self, action: str) -> Iterator[None]:
        key = object()
        self._running[key] = action, time.monotonic()
        yield
        self._waits[action].append(time.monotonic() - self._running.pop(key)[1])

    async def _get(self) -> None:
        with self._measure("GET"):
            await self._client.get(SERVICE_ACCOUNTS, "default", NEIGHBOR.name)

    async def _start_pod(self) -> None:
        name = f"pod-{next(self._numbers)}"
        with self._measure("pod start"):
            pod = {"metadata": {"name": name, "namespace": NEIGHBOR.name}, "spec": POD_SPEC}
            version = (await self._client.create(PODS, pod))["metadata"]["resourceVersion"]
            while not await self._watch_until_ready(name, version):
                version = ""  # the next watch begins with the present state
        await self._client.delete(PODS, name, NEIGHBOR.name)

    async def _watch_until_ready(self, name: str, version: str) -> bool:
        """Returns false if the watch ends before. Very large events of any namespace can displace its next event."""
        selector = f"metadata.name={name}"
        events = self._client.watch(PODS, NEIGHBOR.name, resource_version=version, field_selector=selector)
        with suppress(Gone):
            async with aclosing(events):
                async for event in events:
                    if is_condition_true(event.object, "Ready"):
                        return True
        return False


def find_percentile_s(waits: Sequence[float]) -> float:
    """Returns the 99th percentile."""
    return sorted(waits)[math.ceil(0.99 * len(waits)) - 1]


def compare_waits(idle: Waits, busy: Waits) -> Iterator[tuple[str, bool]]:
    """Yields a line for each action, and whether the action was too slow while the cluster was busy."""
    for action, waits in busy.items():
        if waits:  # a short run can end within a period
            idle_s, busy_s = find_percentile_s(idle[action]), find_percentile_s(waits)
            limit_s = SLOWDOWN_MAX * idle_s + EXTRA_S_MAX
            line = f"{busy_s:.3f} s in {len(waits)} samples; idle: {idle_s:.3f} s; limit: {limit_s:.3f} s"
            yield f"the 99th percentile of the neighbor's {action} is {line}", busy_s > limit_s
