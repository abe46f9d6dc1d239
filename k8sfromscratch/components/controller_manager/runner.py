"""Runs one controller: plans the keys of changed objects, and executes the plans.

informers ──changes──► WorkQueue ──key──► worker ──► are own writes in the caches? ──► controller.plan ──► Executor
                           ▲
                           ├── with a growing delay, or after `retry_after_s`: planning or a step failed
                           ├── after `requeue_after_s`: the plan requested it (with `is_routine`, through a timer for each key)
                           └── when the cache reports the written object: own writes were missing

A Job with 1,000 pods is triggered thousands of times, and each plan reads all its pods. To keep this work linear, a key
with many inputs pauses after each plan. The changes during the pause need only one plan. A key with several inputs also
pauses in proportion to the time that its writes took. A busy apiserver thus gets a few updates of a status or of
endpoints, instead of one for each pod.

Namespaces take turns in the queue, and one more worker runs than a namespace may use. So a tenant with many keys or a
slow server does not delay the others. After a long plan, all other tasks run before any controller starts the next one
(`long_work`). A leader therefore renews its lease on time, however long the queues are.

No failure ends the controller. The runner logs and counts it, and retries the key, or restarts the task.
No plan can make the runner spin: every requested delay ends in the future, and the queue lets other tasks run
between two plans.

A controller reads one object 500 times at once, and then 50 times a second on average. Beyond that, the object's next
update waits.
"""

import asyncio
import logging
import math
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.client import Client, EventRecorder, Informer, TransportError, WorkQueue
from k8sfromscratch.client.read_count import ReadCount
from k8sfromscratch.component_base.clock import Env, Timer
from k8sfromscratch.component_base.long_work import Pace, set_owner
from k8sfromscratch.component_base.supervision import Supervisor
from k8sfromscratch.components.controller_manager.controller import Controller, KeysOf
from k8sfromscratch.components.controller_manager.executor import Executor, PlanFailed
from k8sfromscratch.components.controller_manager.metrics import QueueFigures, WorkQueueMetrics
from k8sfromscratch.components.controller_manager.read_your_writes import Place, ReadYourWrites
from k8sfromscratch.core.plan import Emit, Plan, Write

log = logging.getLogger(__name__)

BLOCKED_RECHECK_S = 5.0
"""Delay before a key with missing writes is checked again if no watch event arrives."""

REQUEUE_MIN_S = 0.01
"""Shortest delay that a plan can request. A much shorter one could end before the clock has advanced."""

SEVERAL_INPUTS = 20
PAUSE_IN_WRITES = 10
"""The pause of a key with several inputs, as a multiple of the time of one write. An idle apiserver causes almost no pause."""
PAUSE_MAX_S = 1.0
"""Upstream's Job controller collects the changes of pods for this time. Only longer work causes a longer pause."""
MANY_INPUTS = 100
PAUSE_PER_INPUT_S = 100e-6
"""More than a plan needs for each input, so that a key of any size uses only a part of the processor."""

READS_FREE, READS_PER_S = 500, 50
"""One object can name thousands of owners or metrics. A key pauses after a plan with more reads, to keep to this rate."""

STALL_S = 300.0
"""A controller is unhealthy if it cannot begin any work for this time. One request can take 60 s."""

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
        self.queue = WorkQueue(
            env, name=controller.name, namespace_of=controller.namespace_of, workers_per_namespace=workers
        )
        self._client, self._env, self._recorder = client, env, recorder
        self._workers = 1 if controller.serial else workers + 1
        self._writes = ReadYourWrites(controller.informers, env.clock.monotonic)
        self._blocked: dict[Place, dict[str, Callable[[], None]]] = {}
        """A written object -> the keys that wait until the cache contains it, and what continues each of them."""
        self._blocked_by: dict[str, Place] = {}
        self._routine: dict[str, Timer] = {}
        """Timers of the next periodic check, by key."""
        self._added_at: dict[str, float] = {}
        self._started_at: dict[str, float] = {}
        self._created_s = env.clock.monotonic()
        self._figures = metrics.queues[controller.name] = QueueFigures(self.queue.__len__, self._running_s)

    async def run(self) -> None:
        """Runs until canceled."""
        for informer in self.controller.informers:
            await informer.wait_synced()
        pace = Pace()
        for informer in dict.fromkeys(self.controller.informers):
            keys_of = [trigger.keys_of for trigger in self.controller.triggers if trigger.informer is informer]
            if pace.is_due():  # a new handler receives all objects
                await pace.pause()
            informer.add_handler(partial(self._on_change, informer, keys_of))
        for key in self.controller.first_keys:
            self.enqueue(key)
        async with Supervisor(self._env, self.controller.name) as tasks:
            for number in range(self._workers):
                tasks.start(f"worker {number}", partial(self._work, pace))
            tasks.start("events", self._recorder.run)
            if self.controller.background is not None:
                tasks.start("background", partial(self.controller.background, self.enqueue))
            await tasks.wait()

    def find_stall(self) -> str | None:
        """Returns what the controller has been waiting for too long, or None. This is its health check."""
        empty = {informer.resource.group_resource for informer in self.controller.informers if not informer.synced}
        if empty and self._env.clock.monotonic() - self._created_s > STALL_S:
            return f"cannot list {', '.join(sorted(empty))}"
        running_s = self._running_s()
        if len(running_s) == self._workers and min(running_s) > STALL_S:
            return f"no worker has finished a key for {min(running_s):.0f} s"
        return None

    def enqueue(self, key: str) -> None:
        if key not in self._added_at:
            self._added_at[key] = self._env.clock.monotonic()
        self._figures.adds += 1
        self.queue.add(key)

    def _running_s(self) -> list[float]:
        now = self._env.clock.monotonic()
        return [now - since for since in self._started_at.values()]

    def _on_change(self, informer: Informer, triggers: list[KeysOf], old: Object | None, new: Object | None) -> None:
        for keys_of in triggers:
            for key in keys_of(old, new):
                self.enqueue(key)
        if self._blocked:
            for resume in self._blocked.get((informer.resource.plural, key_of(new or old or {})), {}).values():
                resume()

    async def _work(self, pace: Pace) -> None:
        while True:
            key = await self.queue.get()
            started = self._env.clock.monotonic()
            self._started_at[key], write_s, inputs = started, 0.0, 0
            self._figures.waits_s.observe(started - self._added_at.pop(key, started))
            reads = ReadCount()
            try:
                if await self._wait_for_writes(key):
                    set_owner(self.controller.namespace_of(key))
                    if pace.is_due():
                        await pace.pause()
                    write_s = await self._reconcile(key)
                inputs = self.controller.count_inputs(key)
            finally:
                del self._started_at[key]
                work_s = self._env.clock.monotonic() - started
                self._figures.work_s.observe(work_s)
                pause_s = max(_find_pause_s(inputs, work_s, write_s), (reads.value - READS_FREE) / READS_PER_S)
                self.queue.done(key, pause_s=pause_s)

    async def _wait_for_writes(self, key: str) -> bool:
        """Returns True when the caches contain the writes that the key's plan depends on.

        The only worker of a serial controller waits. Other workers return False, and the key is queued again later.
        """
        self._unblock(key)
        while (place := self._writes.find_missing(SHARED if self.controller.serial else key)) is not None:
            if not self.controller.serial:
                self._block(key, place, partial(self.enqueue, key))
                self.queue.add_after(key, BLOCKED_RECHECK_S)
                return False
            arrived = asyncio.Event()
            self._block(key, place, arrived.set)
            with suppress(TimeoutError):
                async with asyncio.timeout(BLOCKED_RECHECK_S):
                    await arrived.wait()
            self._unblock(key)
        self._writes.forget_shown()
        return True

    def _block(self, key: str, place: Place, resume: Callable[[], None]) -> None:
        self._blocked.setdefault(place, {})[key] = resume
        self._blocked_by[key] = place

    def _unblock(self, key: str) -> None:
        place = self._blocked_by.pop(key, None)
        if place is not None:
            del self._blocked[place][key]
            if not self._blocked[place]:
                del self._blocked[place]

    async def _reconcile(self, key: str) -> float:
        """Plans the key and executes the plan. Returns the time for each successful write, or 0 if there was none."""
        started, writes = self._env.clock.monotonic(), 0

        def note(write: Write, answer: Object) -> None:
            nonlocal writes
            writes += 1
            self._writes.note(SHARED if self.controller.serial else key, write, answer)

        try:
            plan = await self.controller.plan(key, self._env.clock.now())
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
        return (self._env.clock.monotonic() - started) / writes if writes else 0.0

    def _requeue(self, key: str, plan: Plan) -> None:
        if key in self._routine:
            self._routine.pop(key).cancel()
        requested_s = math.inf if plan.requeue_after_s is None else plan.requeue_after_s
        if requested_s <= 0 or math.isnan(requested_s):
            # The next plan may see the same state and be due again, so the delay grows as after a failure.
            self.queue.add_rate_limited(key)
            return
        self.queue.forget(key)
        if requested_s == math.inf and plan.conclude is None and all(isinstance(step, Emit) for step in plan.steps):
            self.queue.cancel_delay(key)
        if requested_s == math.inf:
            return
        delay_s = max(requested_s, REQUEUE_MIN_S)
        if plan.is_routine:
            self._routine[key] = self._env.clock.call_later(delay_s, partial(self.enqueue, key), is_routine=True)
        else:
            self.queue.add_after(key, delay_s)

    def _retry(self, key: str) -> None:
        self._figures.retries += 1
        delay_s = self.controller.retry_after_s
        if delay_s is None or delay_s < REQUEUE_MIN_S:
            self.queue.add_rate_limited(key)
        else:
            self.queue.add_after(key, delay_s)


def _find_pause_s(inputs: int, work_s: float, write_s: float) -> float:
    """Returns the pause after the plan of a key with so many inputs. It took `work_s`, and `write_s` for each write."""
    return max(
        min(inputs * PAUSE_PER_INPUT_S, max(PAUSE_MAX_S, work_s)) if inputs >= MANY_INPUTS else 0.0,
        min(write_s * PAUSE_IN_WRITES, PAUSE_MAX_S) if inputs >= SEVERAL_INPUTS else 0.0,
    )
