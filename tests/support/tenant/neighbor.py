"""The second tenant: reads an object and starts pods at a constant rate, and measures how long it waits.

A wait is the processor time that the busiest of the action's components uses meanwhile. On an idle machine, this is about
the elapsed time of a blocked action. Other programs on the machine do not prolong it.

The periods omit the time in which a component waits for a processor. On a busy machine, more pods would otherwise start
during each step of the hostile tenant, and their work would count as that of the step.
"""

import asyncio
import ctypes
import itertools
import math
import time
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from contextlib import aclosing, contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.errors import Gone
from k8sfromscratch.api.registry import PODS, SERVICE_ACCOUNTS
from k8sfromscratch.client import Client
from tests.support.tenant.namespace import NEIGHBOR, POD_SPEC


class Wait(NamedTuple):
    processor_s: float
    elapsed_s: float


Waits = Mapping[str, Sequence[Sequence[float]]]
"""The fields of each `Wait`, by the name of the action."""

PERIODS_S = {"GET": 0.05, "pod start": 1.0}
PAUSE_MIN_S = 0.01
SERVED_BY = {"GET": ("apiserver",), "pod start": ("apiserver", "scheduler", "kubelet")}
ELAPSED_MAX_S = 60.0
"""The apiserver's time limit for a request. It finds an action that waits although no component works."""
SLOWDOWN_MAX, EXTRA_S_MAX = 3, 0.1
"""An action may need SLOWDOWN_MAX times its idle time, plus by default EXTRA_S_MAX."""


def _find_processor_clock(pid: int) -> int:
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise OSError(error, f"the processor time of process {pid} is unknown")
    return clock.value


def _read_queued_s(pid: int) -> float:
    """Returns how long the threads of a process have waited for a processor."""
    queued_ns = 0
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with suppress(FileNotFoundError, ProcessLookupError):  # the thread has ended
            queued_ns += int((thread / "schedstat").read_text().split()[1])
    return queued_ns / 1e9


class Neighbor:
    def __init__(self, client: Client, pids: Mapping[str, int]) -> None:
        """`pids` are the processes of the components."""
        self._pids = list(pids.values())
        self._clocks = {
            action: [time.CLOCK_MONOTONIC, *(_find_processor_clock(pids[name]) for name in names)]
            for action, names in SERVED_BY.items()
        }
        self._client, self._numbers = client, itertools.count()
        self._waits: dict[str, list[Wait]] = {action: [] for action in PERIODS_S}
        self._running: dict[object, tuple[str, list[float]]] = {}

    async def run(self, timeout_factor: float) -> None:
        """Runs until canceled, or until a request fails. `timeout_factor` is a factor for the periods.

        An action starts although the previous one has not ended. A blocked component thus delays as many actions as it
        would for many clients.
        """
        async with asyncio.TaskGroup() as tasks:

            async def repeat(action: Callable[[], Coroutine[None, None, None]], period_s: float) -> None:
                while True:
                    tasks.create_task(action())
                    await self._pause(period_s * timeout_factor)

            tasks.create_task(repeat(self._get, PERIODS_S["GET"]))
            tasks.create_task(repeat(self._start_pod, PERIODS_S["pod start"]))

    async def _pause(self, period_s: float) -> None:
        """Returns when the period has passed for each component, besides its waits for a processor."""
        began_s, before_s, left_s = time.monotonic(), [_read_queued_s(pid) for pid in self._pids], period_s
        while left_s > 0:
            await asyncio.sleep(max(left_s, PAUSE_MIN_S))
            queued_s = max(_read_queued_s(pid) - old_s for pid, old_s in zip(self._pids, before_s, strict=True))
            left_s = period_s + queued_s - (time.monotonic() - began_s)

    async def take_waits(self) -> Waits:
        """Returns the waits since the previous call. Actions that still run count with their present age."""
        waits, self._waits = self._waits, {action: [] for action in PERIODS_S}
        for action, started_s in self._running.values():
            waits[action].append(self._build_wait(action, started_s))
        return {action: [tuple(wait) for wait in found] for action, found in waits.items()}

    def _read_clocks_s(self, action: str) -> list[float]:
        return [time.clock_gettime(clock) for clock in self._clocks[action]]

    def _build_wait(self, action: str, started_s: Sequence[float]) -> Wait:
        elapsed_s, *used_s = (end - start for start, end in zip(started_s, self._read_clocks_s(action), strict=True))
        return Wait(max(used_s), elapsed_s)

    @contextmanager
    def _measure(self, action: str) -> Iterator[None]:
        key = object()
        self._running[key] = action, self._read_clocks_s(action)
        yield
        self._waits[action].append(self._build_wait(*self._running.pop(key)))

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


def find_percentiles(waits: Sequence[Sequence[float]]) -> Wait:
    """Returns the 99th percentile of each field."""
    return Wait(*(sorted(values)[math.ceil(0.99 * len(waits)) - 1] for values in zip(*waits, strict=True)))


def compare_waits(idle: Waits, busy: Waits, extra_s_max: float) -> Iterator[tuple[str, bool]]:
    """Yields a line for each action, and whether the action was too slow while the cluster was busy."""
    for action, waits in busy.items():
        if waits:  # a short run can end within a period
            idle_s, (busy_s, elapsed_s) = find_percentiles(idle[action]).processor_s, find_percentiles(waits)
            limit_s = SLOWDOWN_MAX * idle_s + extra_s_max
            line = (
                f"{busy_s:.3f} s of processor time ({elapsed_s:.3f} s elapsed) in {len(waits)} samples;"
                f" idle: {idle_s:.3f} s; limit: {limit_s:.3f} s"
            )
            is_slow = busy_s > limit_s or elapsed_s > ELAPSED_MAX_S
            yield f"the 99th percentile of the neighbor's {action} is {line}", is_slow
