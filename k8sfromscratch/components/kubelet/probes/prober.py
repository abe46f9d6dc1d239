"""Runs the probes of one container, with one task for each probe. `decisions.probes` counts the results.

If the container's health changes, the prober calls `changed`, so that the pod's worker plans again.
"""

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Iterable
from datetime import timedelta

from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.probes.decisions.probes import KINDS, HealthTally, Kind, Probe
from k8sfromscratch.components.kubelet.probes.handlers import Handlers, Target
from k8sfromscratch.core.containers.runtime_state import Container, Health

log = logging.getLogger(__name__)

ATTEMPTS_MAX = 3
"""A probe that has an error instead of a result is repeated at once. The number is upstream's."""


class Prober:
    """Runs the probes of one container."""

    def __init__(
        self,
        target: Target,
        running: Container,
        handlers: Handlers,
        env: Env,
        *,
        known: Health | None,
        changed: Callable[[], None],
        warn: Callable[[str, str], None],
    ) -> None:
        """`known` is the container's health in the API.

        `warn` is called with the reason and the message of an event after each probe with a failure or a warning.
        """
        self._target = target
        self._running = running
        self._handlers = handlers
        self._env = env
        self._on_change = changed
        self._warn = warn
        self._tally = HealthTally.of(target.container, known)
        self._tasks: dict[Kind, asyncio.Task[None]] = {}
        self.results: Counter[tuple[Kind, bool]] = Counter()
        """Number of results by kind and success, for metrics."""
        self._startup_done = asyncio.Event()
        self._note_startup()

    @property
    def container_name(self) -> str:
        return self._running.name

    @property
    def health(self) -> Health:
        return self._tally.health()

    def start(self, tasks: asyncio.TaskGroup) -> None:
        self._tasks = {
            kind: tasks.create_task(self._repeat(tally.probe)) for kind, tally in self._tally.tallies.items()
        }

    def stop(self, kinds: Iterable[Kind] = KINDS) -> None:
        """Stops these probes. Their last results remain part of `health`."""
        for kind in kinds:
            if kind in self._tasks:
                self._tasks.pop(kind).cancel()

    async def _repeat(self, probe: Probe) -> None:
        started = self._running.started_at or self._running.created_at
        wait_s = (started + timedelta(seconds=probe.initial_delay_s) - self._env.clock.now()).total_seconds()
        await asyncio.sleep(max(wait_s, 0.0))
        if probe.kind != "startup":
            await self._startup_done.wait()
        while self._tally.asks(probe.kind):
            await self._run_probe(probe)
            if probe.kind != "readiness" and self._tally.tallies[probe.kind].failed_for_good:
                return  # the kubelet restarts the container
            if self._tally.asks(probe.kind):
                await asyncio.sleep(probe.period_s)

    async def _run_probe(self, probe: Probe) -> None:
        for _ in range(ATTEMPTS_MAX):
            answer = await self._handlers.run(probe.handler, probe.action, self._target, probe.timeout_s)
            if answer is None or not answer.is_error:
                break
        if answer is None:
            return
        if answer.is_error:
            problem = f"{probe.kind.capitalize()} probe errored and resulted in unknown state: {answer.message}"
            self._warn("Unhealthy", problem)
            return
        if not answer.success:
            self._warn("Unhealthy", f"{probe.kind.capitalize()} probe failed: {answer.message}")
        elif answer.warning:
            self._warn("ProbeWarning", f"{probe.kind.capitalize()} probe warning: {answer.warning}")
        self.results[probe.kind, answer.success] += 1
        before = self._tally.health()
        self._tally.note(probe.kind, answer.success, answer.message)
        self._note_startup()
        if self._tally.health() != before:
            log.info("container %s: %s", self._target.container_id[:12], self._tally.health())
            self._on_change()

    def _note_startup(self) -> None:
        if not self._tally.asks("startup"):
            self._startup_done.set()
