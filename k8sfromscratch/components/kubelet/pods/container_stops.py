"""Stops the containers of one pod in separate tasks, since a grace period can be long."""

import asyncio
import logging
from collections.abc import Callable
from datetime import datetime, timedelta

from k8sfromscratch.api.objects import Object, key_of
from k8sfromscratch.api.times import seconds_until
from k8sfromscratch.component_base.clock import Env
from k8sfromscratch.components.kubelet.pods.decisions.actions import StopContainer
from k8sfromscratch.components.kubelet.pods.pod_actions import STEP_RETRY_S, PodActions, StepFailed
from k8sfromscratch.core.containers.runtime_state import PodRuntime

log = logging.getLogger(__name__)


class ContainerStops:
    """The stops of one pod. `on_end` is called after each."""

    def __init__(self, actions: PodActions, env: Env, on_end: Callable[[], None]) -> None:
        self._actions, self._clock, self._on_end = actions, env.clock, on_end
        self.due: dict[str, datetime] = {}
        """The time of the SIGKILL by container id, for containers that are being stopped."""
        self._hooks: dict[str, asyncio.Task[None]] = {}

    def prepare(self, pod: Object, runtime: PodRuntime, action: StopContainer, tasks: asyncio.TaskGroup) -> None:
        """Starts the preStop hook, once for each container."""
        if action.id not in self._hooks:
            self._hooks[action.id] = tasks.create_task(self._actions.prepare_stop(pod, runtime.sandbox, action))

    def begin(self, pod: Object, runtime: PodRuntime, action: StopContainer, tasks: asyncio.TaskGroup) -> None:
        """Stops the container after its hook. Another call for the same container shortens the grace period."""
        self.prepare(pod, runtime, action, tasks)
        due = self.due[action.id] = self._clock.now() + timedelta(seconds=action.grace_s)
        tasks.create_task(self._stop(pod, action, self._hooks[action.id], due))

    def forget_ended(self, runtime: PodRuntime) -> None:
        """Cancels the hooks of containers that have ended."""
        for container_id in self._hooks.keys() - {container.id for container in runtime.alive()}:
            self._hooks.pop(container_id).cancel()

    async def _stop(self, pod: Object, action: StopContainer, hook: asyncio.Task[None], due: datetime) -> None:
        await asyncio.wait([hook], timeout=action.grace_s)
        try:
            await self._actions.stop_container(pod, action, seconds_until(due, self._clock.now()))
        except StepFailed as error:
            log.warning("pod %s: %s", key_of(pod), error)
            await asyncio.sleep(STEP_RETRY_S)
        self.due.pop(action.id, None)
        self._on_end()
