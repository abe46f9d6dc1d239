"""Manages one pod: observes it, plans, reports its status and executes actions, until the pod no longer exists.

    API ─► update() ─┐                        ┌─► PodReporter: status, final deletion
    PLEG ─► poke() ──┼─► wake ─► _sync() ─────┼─► PodActions: create, start, remove; canceled if the pod must end
    probes, timers ──┘   observe, then plan   └─► ContainerStops: hooks and signals, in separate tasks

`decisions.plan` decides about the actions. The worker stores only what it cannot observe: restart delays, failed steps
and their next attempts, and containers that are being stopped. So after an unexpected exception, `pods` can replace it
by a new worker.
"""

import asyncio
import logging
from contextlib import AbstractContextManager
from dataclasses import replace
from datetime import datetime, timedelta

from k8sfromscratch.api.conditions import is_condition_true
from k8sfromscratch.api.objects import Object, key_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.pods.static_pods import is_static_pod
from k8sfromscratch.common.records import record
from k8sfromscratch.component_base.long_work import measure_json, run_sized, set_owner
from k8sfromscratch.components.kubelet.decisions.resize import (
    RESIZE_IN_PROGRESS,
    describe_resize,
    desired_resources,
    is_resizing,
    list_outdated,
)
from k8sfromscratch.components.kubelet.dra.drivers import ClaimFailed
from k8sfromscratch.components.kubelet.log_links import LogLinks
from k8sfromscratch.components.kubelet.pods.container_probes import ContainerProbes
from k8sfromscratch.components.kubelet.pods.container_stops import ContainerStops
from k8sfromscratch.components.kubelet.pods.context import Context
from k8sfromscratch.components.kubelet.pods.decisions.actions import (
    Action,
    CreateSandbox,
    Notice,
    RemoveContainer,
    RemoveSandbox,
    ResizeContainer,
    StartContainer,
    StopContainer,
    StopSandbox,
)
from k8sfromscratch.components.kubelet.pods.decisions.backoff import CrashBackoff
from k8sfromscratch.components.kubelet.pods.decisions.plan import Plan, Situation, must_end, plan
from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.pods.decisions.status import build_pod_status, with_own_status
from k8sfromscratch.components.kubelet.pods.pod_actions import STEP_RETRY_S, PodActions, StepFailed
from k8sfromscratch.components.kubelet.pods.pod_network import wait_for_network
from k8sfromscratch.components.kubelet.pods.pod_observer import PodObserver
from k8sfromscratch.components.kubelet.pods.pod_reporter import PodReporter
from k8sfromscratch.components.kubelet.sources.objects import FRESH_S, REFRESH_S
from k8sfromscratch.core.backoff import backoff_s
from k8sfromscratch.core.containers.container_config import log_directory
from k8sfromscratch.core.containers.runtime_state import Ending, PodRuntime, Waiting
from k8sfromscratch.linux import cgroups
from k8sfromscratch.node_interfaces.cri.interface import RuntimeFailure

log = logging.getLogger(__name__)


STEP_RETRY_FIRST_S = 0.5
"""Delay after the first failure of a step. It is short, because a file often creates a pod before its ConfigMap."""
STEP_RETRY_MAX_S = 60.0
SANDBOX_STEP, RESIZE_STEP = "", "resize:"
"""Names of steps in `_failures`: the sandbox, and the prefix of resized containers. Other steps have the container's
name.
"""


@record
class _Failure:
    until: datetime
    delay_s: float
    waiting: Waiting | None


class PodWorker:
    """Manages one pod."""

    def __init__(self, context: Context, pod: Object, *, gone: bool = False) -> None:
        """`gone` is true if the API does not contain the pod. Then `pod` contains at least its metadata."""
        self._context = context
        self._pod = pod
        self._gone = gone
        self._is_judged = False
        self._uid = str(pod["metadata"]["uid"])
        self._actions = PodActions(context)
        self._observer = PodObserver(context, self._uid)
        self._links = LogLinks(context.log_links)
        self._reporter = PodReporter(context)
        self._status: Object | None = None
        """The last status that this worker has built."""
        self._is_static = is_static_pod(pod)
        if not self._is_static:
            self._reporter.update(pod)
        self.probes = ContainerProbes(context, self.poke)
        self._backoff = CrashBackoff()
        self._failures: dict[str, _Failure] = {}
        self._notices: tuple[Notice, ...] = ()
        """Those of the last plan, which have their events."""
        self._stops = ContainerStops(self._actions, context.env, self.poke)
        self._stopped: set[str] = set()
        self._resize_errors: dict[str, str] = {}
        self._limits: cgroups.GroupLimits | None = None
        """The limits of the pod's cgroup, or None if this worker has not set them yet."""
        self._applied_to_pod: Object | None = None
        self._outdated: frozenset[str] = frozenset()
        """The containers that must restart for a new limit of the pod. The runtime does not record inherited limits."""
        self._is_resizing = is_condition_true(pod, RESIZE_IN_PROGRESS)
        self._ending: Ending | None = None
        self._ending_since: datetime | None = None
        self._volumes_due = context.env.clock.now()
        self._refresh: asyncio.Task[None] | None = None
        self._since_s = context.env.clock.monotonic()
        self._is_starting = not gone and status_of(pod).get("phase", "Pending") == "Pending"
        """Whether the pod is new and has not run yet. `_since_s` is the time when the worker was created."""
        self._wake = asyncio.Event()
        self._must_observe = True
        """False if only a new status in the API has started the next pass. It then asks the runtime nothing."""
        self._must_end = asyncio.Event()
        if gone or must_end(pod):
            self._must_end.set()
        self.is_released = False
        """Whether the pod has ended, and the node has removed its volumes and its cgroup. Memory volumes use memory."""
        self.finished = False
        self.runtime = PodRuntime()
        """The state as last observed."""

    @property
    def pod(self) -> Object:
        return self._pod

    @property
    def gone(self) -> bool:
        return self._gone

    def update(self, pod: Object | None) -> None:
        """Sets the pod as the API returned it, or None if it was deleted."""
        if pod is None or pod["spec"] != self._pod["spec"] or must_end(pod):
            self._must_observe = True
        if pod is None:
            self._gone = True
        else:
            self._forget_failures_of_old_images(pod)
            if any(pod["metadata"].get(key) != self._pod["metadata"].get(key) for key in ("labels", "annotations")):
                # Files of the downward API can contain them.
                self._volumes_due = self._context.env.clock.now()
            self._pod = pod
            self._reporter.update(pod)
        if self._gone or must_end(self._pod):
            self._must_end.set()
        self._wake.set()

    def _forget_failures_of_old_images(self, new: Object) -> None:
        """A container with another image must not wait until the pull of its old image would be tried again."""
        images = {container["name"]: container.get("image") for container in spec.all_containers(self._pod)}
        for container in spec.all_containers(new):
            if container.get("image") != images.get(container["name"]):
                self._failures.pop(container["name"], None)

    def update_mirror(self, mirror: Object) -> None:
        """Sets the mirror pod, through which the kubelet reports the status of a static pod."""
        status = status_of(mirror)
        if status.get("startTime"):
            self._pod = {**self._pod, "status": status}
            if status["startTime"] != (self._status or {}).get("startTime"):
                self._status = None  # the mirror has the times from before the kubelet's restart
        self._reporter.update(mirror)
        self._wake.set()

    @property
    def is_active(self) -> bool:
        """Whether the pod has not ended and must not end."""
        return not self._must_end.is_set() and self._ending is None

    def end(self, ending: Ending) -> None:
        """Ends the pod, for example to evict it."""
        if self._ending is None:
            self._ending = ending
            self._must_end.set()
            self.poke()

    def poke(self) -> None:
        """Starts the next pass. Must be called when the runtime's state or a probe's result has changed."""
        self._must_observe = True
        self._wake.set()

    async def run(self) -> None:
        """Runs until the node has released all resources of the pod.

        Raises ExceptionGroup after an unexpected exception.
        """
        async with asyncio.TaskGroup() as tasks:
            reporting = tasks.create_task(self._reporter.run())
            while not self.finished:
                self._wake.clear()
                operation = self._name_pass()
                with self._context.measurements.measure_worker(operation), self._trace(operation):
                    pause_s = await self._sync_or_wait(tasks)
                if not self.finished and pause_s > 0:
                    await self._sleep(pause_s)
            self.probes.stop_all()
            reporting.cancel()

    def _name_pass(self) -> str:
        """Returns the label `operation_type` of metrics for the next pass."""
        return "kill" if self._must_end.is_set() else "sync" if self._is_judged else "create"

    def _trace(self, operation: str) -> AbstractContextManager[None]:
        """Records the next pass as a span with the name and attributes of upstream."""
        metadata = self._pod["metadata"]
        attributes = {
            "k8s.pod.uid": self._uid,
            "k8s.pod.name": metadata["name"],
            "k8s.namespace.name": metadata["namespace"],
            "k8s.pod.update_type": operation,
        }
        return self._context.tracer.trace("syncTerminatingPod" if operation == "kill" else "syncPod", attributes)

    async def _sleep(self, pause_s: float) -> None:
        try:
            async with asyncio.timeout(pause_s):
                await self._wake.wait()
        except TimeoutError:
            self._must_observe = True

    async def _sync_or_wait(self, tasks: asyncio.TaskGroup) -> float:
        try:
            return await self._sync(tasks)
        except (RuntimeFailure, ClaimFailed, OSError) as error:
            log.warning("pod %s: %s", key_of(self._pod), error)
            self._context.admission.skip(self._uid)
            self._must_observe = True
            return STEP_RETRY_S

    async def _sync(self, tasks: asyncio.TaskGroup) -> float:
        """Observes the pod, plans, and executes the plan once. Returns the seconds until the next pass.

        Returns 0 if the state must be observed again at once.
        """
        now = self._context.env.clock.now()
        if self._must_observe:
            self._must_observe = False
            self.runtime = await self._observer.observe(self._pod)
        self._links.follow(self._pod, self.runtime.containers)
        self._stops.forget_ended(self.runtime)
        if self._must_end.is_set():
            self._context.admission.skip(self._uid)
        elif not self._is_judged:
            await self._pass_admission()
        if self._gone:
            self.probes.stop_all()
        else:
            self.probes.follow(self._pod, self.runtime, tasks, ending=self._ending is not None or must_end(self._pod))
        situation = self._situation()
        if not self._must_end.is_set() and self._ending is None:
            await self._context.admission.resize(self._pod)
            if self.runtime.sandbox is not None:
                await self._resize_pod(self._allocated(), now)
        if self._outdated:
            self._outdated &= {container.id for container in self.runtime.alive()}
            situation = replace(situation, outdated=self._outdated)
        set_owner(self._pod["metadata"]["namespace"])
        step = await run_sized(measure_json(self._pod), plan, self._allocated(), situation, self._backoff, now)
        self._note_ending(step, now)
        self._record_notices(step)
        if not self._gone:
            await self._report(step, situation)
        self._must_observe |= bool(step.actions)
        acted = await self._act(step, tasks, now)
        if step.ended and not acted:
            await self._clean_up()
        if acted:
            return 0.0
        return self._pause_s(step, now, tasks)

    def _allocated(self) -> Object:
        """Returns the pod with the resources that the node has allocated. Containers get these."""
        return self._context.admission.allocated(self._pod)

    async def _pass_admission(self) -> None:
        """Checks whether the node accepts the pod. A rejected pod ends without being started."""
        self._ending = await self._context.admission.judge(self._pod, has_sandbox=bool(self.runtime.sandboxes))
        self._is_judged = True
        if self._ending is not None:
            self._context.measurements.rejections.labels(self._ending.reason).inc()
            self._context.events.event(
                self._pod, "Warning", self._ending.reason, self._ending.message.removeprefix("Pod was rejected: ")
            )

    def _situation(self) -> Situation:
        return Situation(
            runtime=self.runtime,
            health=self.probes.health(),
            stopping=dict(self._stops.due),
            stopped=frozenset(self._stopped),
            ending=self._ending,
            ending_since=self._ending_since,
            gone=self._gone,
        )

    def _note_ending(self, step: Plan, now: datetime) -> None:
        if step.ending is not None and self._ending is None:
            self._ending = step.ending
            self._context.events.event(self._pod, "Normal", step.ending.reason, step.ending.message)
        if self._ending_since is None and (self._gone or self._ending is not None or must_end(self._pod)):
            self._ending_since = now

    def _record_notices(self, step: Plan) -> None:
        for notice in step.notices:
            if notice not in self._notices:
                path = spec.field_path(self._pod, notice.container) if notice.container else ""
                self._context.events.event(self._pod, notice.type, notice.reason, notice.message, path)
        self._notices = step.notices

    async def _report(self, step: Plan, situation: Situation) -> None:
        """Reports the status.

        After the end, releases the volumes and devices before the final report, after which the API may delete the pod. The phase
        does not wait for that, since drivers can be slow. Only that of an evicted pod waits for its local files.
        """
        if step.ended:
            await self._stop_refresh()
            if self._ending is None or self._context.volumes.has_driver_volumes(self._uid):
                self._reporter.report(await self._build_status(step, situation), final=False)
            await self._context.volumes.tear_down_volumes(self._uid)
            await self._context.claims.unprepare(self._uid)
        self._reporter.report(await self._build_status(step, situation), final=step.ended)

    async def _build_status(self, step: Plan, situation: Situation) -> Object:
        waiting = {name: failure.waiting for name, failure in self._failures.items() if failure.waiting is not None}
        allocated = self._allocated()
        was_resizing = self._is_resizing
        self._is_resizing = is_resizing(self.runtime, desired_resources(allocated), self._applied_to_pod)
        if was_resizing and not self._is_resizing and self._ending is None:
            message = describe_resize("Pod resize completed", allocated)
            self._context.events.event(self._pod, "Normal", "ResizeCompleted", message)
        report = Report(
            runtime=self.runtime,
            health=situation.health,
            waiting={**waiting, **step.waiting},
            ending=self._ending,
            ended=step.ended,
            host_ips=self._context.host_ips,
            runtime_name=self._context.runtime_name,
            allocated=desired_resources(allocated),
            applied_to_pod=self._applied_to_pod,
            pending_resize=self._context.admission.pending_resize(self._uid),
            resize_error="; ".join(self._resize_errors.values()),
            device_health=self._context.claims.describe_health(self._pod),
        )
        pod = with_own_status(self._pod, self._status)
        status = await run_sized(measure_json(pod), build_pod_status, pod, report, self._context.env.clock.now())
        # A pod that has ended without containers gets no status of its own: the result only repeats that of the API.
        self._status = status if status.get("containerStatuses") or self._ending is not None else None
        if self._is_starting and status["phase"] != "Pending":
            self._is_starting = False
            self._context.measurements.pod_start_s.observe(self._context.env.clock.monotonic() - self._since_s)
        if self._is_static:
            # The apiserver may not be available, so the next plan reads this status.
            self._pod = {**self._pod, "status": status}
        return status

    # Acting

    async def _act(self, step: Plan, tasks: asyncio.TaskGroup, now: datetime) -> bool:
        """Executes the plan. Returns whether an action was executed, so that the state must be observed again."""
        acted = False
        for action in step.actions:
            if isinstance(action, StopContainer):
                self._observer.note(action.id, must_restart=action.restart)
                self._stops.begin(self._pod, self.runtime, action, tasks)
                continue
            name = _step_name(action)
            failure = self._failures.get(name)
            if failure is not None and now < failure.until:
                continue
            try:
                await self._perform_unless_ending(action)
                self._failures.pop(name, None)
            except StepFailed as error:
                self._note_failure(name, error)
            acted = True
        for stop in step.later_stops:
            self._stops.prepare(self._pod, self.runtime, stop, tasks)
        return acted

    async def _perform_unless_ending(self, action: Action) -> None:
        """Executes an action.

        Cancels the creation or start of a container if the pod must end, since pulls and hooks can be slow.
        """
        if not isinstance(action, CreateSandbox | StartContainer):
            await self._perform(action)
            return
        work = asyncio.ensure_future(self._perform(action))
        ending = asyncio.ensure_future(self._must_end.wait())
        try:
            await asyncio.wait((work, ending), return_when=asyncio.FIRST_COMPLETED)
            if not work.done():
                log.info("pod %s: canceled %s, because the pod must end", key_of(self._pod), action)
                return
            work.result()
        finally:
            ending.cancel()
            work.cancel()
            await asyncio.gather(work, ending, return_exceptions=True)

    async def _perform(self, action: Action) -> None:
        match action:
            case CreateSandbox(attempt):
                await wait_for_network(self._context, self._pod)
                await self._set_up_volumes(FRESH_S)
                await self._actions.prepare_claims(self._pod)
                await self._create_sandbox(self._allocated(), attempt)
            case StartContainer():
                await self._set_up_volumes(FRESH_S)
                await self._start_container(action)
            case ResizeContainer():
                await self._resize_container(action)
            case StopSandbox(sandbox_id):
                await self._actions.stop_sandbox(self._pod, sandbox_id)
                self._stopped.add(sandbox_id)
            case RemoveContainer(container_id, _):
                await self._actions.remove(container_id=container_id)
            case RemoveSandbox(sandbox_id):
                await self._actions.remove(sandbox_id=sandbox_id)

    async def _create_sandbox(self, pod: Object, attempt: int) -> None:
        await self._actions.create_sandbox(pod, attempt)
        self._limits, self._applied_to_pod = self._actions.group_limits(pod), pod["spec"].get("resources")

    async def _start_container(self, action: StartContainer) -> None:
        """Starts a container. A restart counts for the delay if the container was created, even if it did not start."""
        made, pod = True, self._allocated()
        try:
            await self._actions.start_container(pod, self.runtime, action)
        except StepFailed as error:
            made = error.waiting is not None and error.waiting.reason == "RunContainerError"
            raise
        finally:
            if made and action.attempt > 0:
                self._backoff.note_restart(spec.find_container(pod, action.name) or {}, self._context.env.clock.now())

    async def _resize_pod(self, pod: Object, now: datetime) -> None:
        """Sets the limits of the pod's cgroup, which apply to all its containers together, if they have changed."""
        wanted = self._actions.group_limits(pod)
        if wanted == self._limits:
            self._note_applied(pod)  # a request of memory is no limit of a cgroup
        if self._limits is not None and is_resizing(self.runtime, desired_resources(pod)):
            wanted = wanted.cover(self._limits)
        failure = self._failures.get(RESIZE_STEP)
        if wanted == self._limits or (failure is not None and now < failure.until):
            return
        self._resize_errors.pop("", None)
        try:
            await self._actions.resize_pod(pod, wanted, self.runtime)
        except StepFailed as error:
            self._resize_errors[""] = str(error)
            self._note_failure(RESIZE_STEP, error)
            return
        self._failures.pop(RESIZE_STEP, None)
        self._note_applied(pod)
        self._limits = wanted

    def _note_applied(self, pod: Object) -> None:
        resources = pod["spec"].get("resources")
        if self._limits is not None and resources != self._applied_to_pod:
            self._outdated |= list_outdated(pod, self.runtime, self._applied_to_pod)
        self._applied_to_pod = resources

    async def _resize_container(self, action: ResizeContainer) -> None:
        pod, running = self._allocated(), self.runtime.latest(action.name)
        self._resize_errors.pop(action.name, None)
        try:
            resources = await self._actions.resize_container(pod, action, running.resources if running else None)
        except StepFailed as error:
            self._resize_errors[action.name] = str(error)
            raise
        self._observer.note(action.id, resources=resources)

    async def _set_up_volumes(self, age_max_s: float) -> None:
        await self._actions.set_up_volumes(self._allocated(), age_max_s)
        self._volumes_due = self._context.env.clock.now() + timedelta(seconds=REFRESH_S)

    def _note_failure(self, name: str, error: StepFailed) -> None:
        log.warning("pod %s: %s", key_of(self._pod), error)
        if error.ending is not None:
            self._context.measurements.rejections.labels(error.ending.reason).inc()
            self.end(error.ending)
        earlier = self._failures.get(name)
        delay_s = STEP_RETRY_FIRST_S if earlier is None else backoff_s(earlier.delay_s, STEP_RETRY_MAX_S)
        after_s = delay_s if error.retry_after_s is None else error.retry_after_s
        self._failures[name] = _Failure(
            self._context.env.clock.now() + timedelta(seconds=after_s), delay_s, error.waiting
        )

    # After the end

    async def _clean_up(self) -> None:
        await self._context.claims.unprepare(self._uid)  # if the pod is gone from the API, nothing was reported before
        await self._context.groups.remove_pod_group(self._uid)
        self._context.admission.release(self._uid)
        self.is_released = True
        if self._gone:
            await self._stop_refresh()
            directory = log_directory(self._pod, self._context.facts.log_root)
            await self._context.volumes.remove_pod(self._uid, directory)
            self._context.sources.forget_pod(self._uid)
            self._context.admission.forget(self._uid)
            self.finished = True

    def _pause_s(self, step: Plan, now: datetime, tasks: asyncio.TaskGroup) -> float:
        """Returns the seconds until the plan, a failed step or the volumes need the next pass."""
        due = [failure.until for failure in self._failures.values() if failure.until > now]
        if step.wake_at is not None:
            due.append(step.wake_at)
        if not step.ended and not self._must_end.is_set() and self.runtime.sandbox is not None:
            if self._volumes_due <= now:
                if self._refresh is None or self._refresh.done():
                    self._refresh = tasks.create_task(self._refresh_volumes())
                    self._volumes_due = now + timedelta(seconds=REFRESH_S)
                else:
                    self._volumes_due = now + timedelta(seconds=STEP_RETRY_S)
            due.append(self._volumes_due)
        return max(min(((moment - now).total_seconds() for moment in due), default=REFRESH_S), 0.01)

    async def _refresh_volumes(self) -> None:
        """Updates the volumes of running containers. A driver that does not respond delays only this task."""
        try:
            await self._actions.set_up_volumes(self._allocated(), REFRESH_S / 2, is_refresh=True)
        except StepFailed as error:
            log.warning("pod %s: %s", key_of(self._pod), error)

    async def _stop_refresh(self) -> None:
        """Ends an update of the volumes, which could create them again."""
        if self._refresh is not None:
            self._refresh.cancel()
            await asyncio.wait([self._refresh])
            self._refresh = None


def _step_name(action: Action) -> str:
    match action:
        case StartContainer(name):
            return name
        case ResizeContainer(_, name):
            return f"{RESIZE_STEP}{name}"
    return SANDBOX_STEP
