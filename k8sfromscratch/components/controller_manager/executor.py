"""Executes the steps of a plan as requests to the apiserver.

Only this module writes objects for the controllers. It passes each write and the response to `written`, so that the
runner can wait until its caches contain the write.
"""

import asyncio
import logging
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from k8sfromscratch.api.errors import ApiError
from k8sfromscratch.api.objects import Object, is_deleting, metadata_of
from k8sfromscratch.client import Client, EventRecorder
from k8sfromscratch.client.transport import TransportError
from k8sfromscratch.core import objects
from k8sfromscratch.core.plan import (
    Confirm,
    Create,
    Delete,
    DeleteCollection,
    Emit,
    Patch,
    Plan,
    Step,
    Together,
    Update,
    Write,
)

log = logging.getLogger(__name__)

PARALLEL_WRITES_MAX = 50
"""Maximum number of concurrent requests of a `Together`. It hides the latency, and the apiserver can still serve other
clients.
"""

Written = Callable[[Write, Object], None]


class PlanFailed(Exception):
    """At least one step failed. Each cause is an ApiError or a TransportError."""

    def __init__(self, causes: list[Exception]) -> None:
        super().__init__("; ".join(str(cause) for cause in causes))
        self.causes = causes

    @property
    def is_conflict(self) -> bool:
        """True if the objects were changed or deleted in the meantime. This is normal and not an error."""
        return all(
            isinstance(cause, ApiError) and cause.status_reason in ("Conflict", "NotFound") for cause in self.causes
        )


class _Stop(Exception):
    """Ends the plan without an error, because its remaining steps are no longer useful."""


@dataclass(frozen=True)
class Executor:
    """Executes plans with one client."""

    client: Client
    recorder: EventRecorder
    written: Written
    count_creation: Callable[[Object, bool], None] | None = None
    """Receives each object to create, and whether that succeeded."""

    async def run(self, plan: Plan) -> None:
        """Executes the plan. Raises PlanFailed after the last steps from `plan.conclude` were executed, too."""
        causes: list[Exception] = []
        try:
            await self._run(plan, causes)
        finally:
            causes.clear()  # their tracebacks refer to this list, and the cycle would keep the written objects

    async def _run(self, plan: Plan, causes: list[Exception]) -> None:
        try:
            for step in plan.steps:
                await self._step(step, causes)
                if causes:
                    break
        except _Stop as stop:
            log.debug("%s", stop)
        if plan.conclude is not None:
            for step in plan.conclude(tuple(str(cause) for cause in causes)):
                before = len(causes)
                await self._step(step, causes)
                if len(causes) > before:
                    break
        if causes:
            raise PlanFailed(causes.copy())

    async def _step(self, step: Step, causes: list[Exception]) -> None:
        """Executes one step. Adds failures to `causes`. Raises _Stop to end the plan's steps."""
        match step:
            case Emit():
                self.recorder.event(step.about, step.type, step.reason, step.message)
            case Confirm():
                await self._confirm(step, causes)
            case Together():
                await self._together(step, causes)
            case _:
                await self._write(step, causes)

    async def _confirm(self, step: Confirm, causes: list[Exception]) -> None:
        try:
            live = await self.client.get(step.resource, step.name, step.namespace)
        except (ApiError, TransportError) as error:
            causes.append(error)
            return
        if objects.uid(live) != step.uid or is_deleting(live):
            raise _Stop(
                f"{step.resource.group_resource} {step.namespace}/{step.name} was deleted, the cache is not up to date"
            )

    async def _together(self, step: Together, causes: list[Exception]) -> None:
        async def write_next(batch: Iterator[Write]) -> bool:
            is_useful = True
            for write in batch:
                try:
                    await self._write(write, causes)
                except _Stop:
                    is_useful = False
            return is_useful

        start, size = 0, 1 if step.slow_start else len(step.steps)
        while writes := step.steps[start : start + size]:
            batch = iter(writes)  # a few tasks share it, so that 100,000 steps do not need as many tasks
            async with asyncio.TaskGroup() as group:
                tasks = [group.create_task(write_next(batch)) for _ in writes[:PARALLEL_WRITES_MAX]]
            if not all(task.result() for task in tasks):
                raise _Stop("the namespace is being terminated")
            if causes:
                return
            start, size = start + size, size * 2

    async def _write(self, step: Write, causes: list[Exception]) -> None:
        try:
            answer = await self._request(step)
        except ApiError as error:
            if error.status_reason in step.ignore:
                return
            if isinstance(step, Create) and _is_namespace_terminating(error):
                raise _Stop(str(error)) from error
            # An object that still has the name, such as the predecessor of a StatefulSet's pod, needs only a retry.
            self._note(step.failed if error.status_reason != "AlreadyExists" else None, error=str(error))
            causes.append(error)
            return
        except TransportError as error:
            self._note(step.failed, error=str(error))
            causes.append(error)
            return
        self.written(step, answer)
        name = step.name if isinstance(step, Delete) else metadata_of(answer).get("name", "")
        self._note(step.done, name=name)
        if isinstance(step, Update) and step.then is not None:
            await self._write(step.then(answer), causes)

    async def _request(self, step: Write) -> Object:
        match step:
            case Create():
                return await self._create(step)
            case Update():
                return await self.client.update(step.resource, step.object, subresource=step.subresource)
            case Patch():
                return await self.client.patch(
                    step.resource,
                    step.name,
                    step.patch,
                    step.namespace,
                    patch_type=step.patch_type,
                    subresource=step.subresource,
                )
            case Delete():
                return await self.client.delete(
                    step.resource,
                    step.name,
                    step.namespace,
                    uid=step.uid,
                    resource_version=step.resource_version,
                    grace_period_s=step.grace_period_s,
                    propagation_policy=step.propagation_policy,
                )
            case DeleteCollection():
                return await self.client.delete_collection(
                    step.resource, step.namespace, propagation_policy="Background"
                )

    async def _create(self, step: Create) -> Object:
        count = self.count_creation or (lambda obj, is_successful: None)
        wanted = step.object
        try:
            created = await self.client.create(step.resource, wanted)
        except (ApiError, TransportError):
            count(wanted, False)
            raise
        count(wanted, True)
        return created

    def _note(self, note: Emit | None, *, name: str = "", error: str = "") -> None:
        if note is not None:
            filled = note.filled(name=name, error=error)
            self.recorder.event(filled.about, filled.type, filled.reason, filled.message)


def _is_namespace_terminating(error: ApiError) -> bool:
    """Returns whether the apiserver rejected an object because its namespace is being deleted.

    A retry would fail, too.
    """
    return any(cause.get("reason") == "NamespaceTerminating" for cause in error.details.get("causes") or ())
