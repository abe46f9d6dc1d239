"""Runs one controller: plans the keys of changed objects, and executes the plans.

informers ──changes──► WorkQueue ──key──► worker ──► are own writes in the caches? ──► controller.plan ──► Executor
                           ▲
                           ├── with a growing delay, or after `retry_after_s`: planning or a step failed
                           ├── after `requeue_after_s`: the plan requested it (with `is_routine`, through a timer for each key)
                           └── at the next change of a cache: own writes were missing

A Job with 1,000 pods is triggered thousands of times, and each plan reads all its pods. To keep this work linear, a key
with many inputs pauses after each plan. The changes during the pause need only one plan.

No failure ends the controller. The runner logs and counts it, and retries the key. No plan can make the runner spin:
every requested delay ends in the future, and the queue lets other tasks run between two plans.
"""

import asyncio
import logging
import math
from collections.abc import Callable
from functools import partial

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object
from k8sfromscratch.client import Client, EventRecorder, TransportError, WorkQueue
from k8sfromscratch.component_base.clock import Env, Timer
from k8sfromscratch.components.controller_manager.controller import Controller, Trigger
from k8sfromscratch.components.controller_manager.executor import Executor, PlanFailed
from k8sfromscratch.components.controller_manager.metrics import WorkQueueMetrics
from k8sfromscratch.components.controller_manager.read_your_writes import ReadYourWrites
from k8sfromscratch.core.controllers.plan import Plan

log = logging.getLogger(__name__)

BLOCKED_RECHECK_S = 5.0
"""Delay before a key with missing writes is checked again if no watch event arrives."""

REQUEUE_MIN_S = 0.01
"""Shortest delay that a plan can request. A much shorter one could end before the clock has advanced."""

MANY_INPUTS = 100
PAUSE_PER_INPUT_S = 100e-6
PAUSE_MAX_S = 1.0
"""Upstream's Job controller collects the changes of pods for this time."""

SHARED = ""
"""The key under which the writes of a serial controller are recorded, since each plan waits for all of them."""


class Runner:
    """Runs one controller with its queue and workers."""

    def __init__(
        self,
        controller: Controller,
        client: Client,
        env: Env,
        recorder: EventRecorder,
        metrics: WorkQueueMetrics,
        *,
        workers: int = 1,
    ) -> None:
        self.controller = controller
        self.queue = WorkQueue(env, name=controller.name)
        self._client, self._env, self._recorder, self._metrics = client, env, recorder, metrics
        self._workers = 1 if controller.serial else workers
        self._writes = ReadYourWrites(controller.informers, env.clock.monotonic)
        self._blocked: dict[str, None] = {}
        self._routine: dict[str, Timer] = {}
        """Timers of the next periodic check, by key."""
        self._added_at: dict[str, float] = {}
        self._started_at: dict[str, float] = {}
        metrics.unfinished.labels(controller.name).set_function(lambda: sum(self._running_s()))
        metrics.longest.labels(controller.name).set_function(lambda: max(self._running_s(), default=0.0))
        metrics.depth.labels(controller.name).set_function(lambda: len(self.queue))

    async def run(self) -> None:
        """Runs until canceled."""
        for informer in self.controller.informers:
            await informer.wait_synced()
        for trigger in self.controller.triggers:
            trigger.informer.add_handler(self._handler(trigger))
        for informer in self.controller.reads:
            informer.add_handler(self._unblock)
        for key in self.controller.first_keys:
            self.enqueue(key)
        async with asyncio.TaskGroup() as group:
            for number in range(self._workers):
                group.create_task(self._work(), name=f"{self.controller.name} worker {number}")
            group.create_task(self._recorder.run(), name=f"{self.controller.name} events")
            if self.controller.background is not None:
                group.create_task(self.controller.background(self.enqueue), name=f"{self.controller.name} background")

    def enqueue(self, key: str) -> None:
        self._added_at.setdefault(key, self._env.clock.monotonic())
        self._metrics.adds.labels(self.controller.name).inc()
        self.queue.add(key)

    def _running_s(self) -> list[float]:
        now = self._env.clock.monotonic()
        return [now - since for since in self._started_at.values()]

    def _handler(self, trigger: Trigger) -> Callable[[Object | None, Object | None], None]:
        def on_change(old: Object | None, new: Object | None) -> None:
            for key in trigger.keys_of(old, new):
                self.enqueue(key)
            self._unblock(old, new)

        return on_change

    def _unblock(self, old: Object | None, new: Object | None) -> None:
        blocked, self._blocked = self._blocked, {}
        for key in blocked:
            self.enqueue(key)

    async def _work(self) -> None:
        while True:
            key = await self.queue.get()
            name, started = self.controller.name, self._env.clock.monotonic()
            self._started_at[key] = started
            self._metrics.queue_duration.labels(name).observe(started - self._added_at.pop(key, started))
            try:
                await self._reconcile(key)
            finally:
                del self._started_at[key]
                self._metrics.work_duration.labels(name).observe(self._env.clock.monotonic() - started)
                self._release(key)

    def _release(self, key: str) -> None:
        """Allows the next plan of the key: immediately, or after its pause."""
        inputs = self.controller.count_inputs(key)
        if inputs < MANY_INPUTS:
            self.queue.done(key)
        else:
            self._env.clock.call_later(min(inputs * PAUSE_PER_INPUT_S, PAUSE_MAX_S), partial(self.queue.done, key))

    async def _reconcile(self, key: str) -> None:
        writes_key = SHARED if self.controller.serial else key
        if not self._writes.settled(writes_key):
            self._blocked[key] = None
            self.queue.add_after(key, BLOCKED_RECHECK_S)
            return
        try:
            plan = await self.controller.plan(key, self._env.clock.now())
            note = partial(self._writes.note, writes_key)
            await Executor(self._client, self._recorder, note, self.controller.count_creation).run(plan)
        except (PlanFailed, ApiError, TransportError) as error:
            is_conflict = isinstance(error, PlanFailed) and error.is_conflict
            log.log(logging.DEBUG if is_conflict else logging.WARNING, "%s: %s: %s", self.controller.name, key, error)
            self._retry(key)
        except Exception:
            # A bug in one plan must not stop the others. The retry can succeed, since the bug may depend on the state.
            log.exception("%s: planning %s failed", self.controller.name, key)
            self._retry(key)
        else:
            self._requeue(key, plan)

    def _requeue(self, key: str, plan: Plan) -> None:
        if key in self._routine:
            self._routine.pop(key).cancel()
        requested_s = math.inf if plan.requeue_after_s is None else plan.requeue_after_s
        if requested_s <= 0 or math.isnan(requested_s):
            # The next plan may see the same state and be due again, so the delay grows as after a failure.
            self.queue.add_rate_limited(key)
            return
        self.queue.forget(key)
        if requested_s == math.inf:
            return
        delay_s = max(requested_s, REQUEUE_MIN_S)
        if plan.is_routine:
            self._routine[key] = self._env.clock.call_later(delay_s, partial(self.enqueue, key), is_routine=True)
        else:
            self.queue.add_after(key, delay_s)

    def _retry(self, key: str) -> None:
        self._metrics.retries.labels(self.controller.name).inc()
        delay_s = self.controller.retry_after_s
        if delay_s is None or delay_s < REQUEUE_MIN_S:
            self.queue.add_rate_limited(key)
        else:
            self.queue.add_after(key, delay_s)
