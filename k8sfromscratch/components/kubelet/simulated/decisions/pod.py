"""State machine of a simulated pod: the kubelet's own plan, carried out by an imaginary container runtime.

    step(pod, now) ─► containers end whose run time is over
                   ─► pods.decisions.plan returns actions; each succeeds immediately; until there are no more
                   ─► Step: the status report, and when the next change is due

So init containers, sidecars, restarts with back-off and deadlines behave as on a real node. `behavior` defines how long
containers run and how they end. The state is in memory. After a restart of the process, `SimulatedPod` reads it from
the pod's status.
"""

import math
from collections.abc import Mapping
from dataclasses import field, replace
from datetime import datetime, timedelta
from typing import Any

from k8sfromscratch.api.objects import Object, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.common.records import mutable_record, record
from k8sfromscratch.components.kubelet.pods.decisions.actions import (
    Action,
    CreateSandbox,
    RemoveContainer,
    RemoveSandbox,
    ResizeContainer,
    StartContainer,
    StopContainer,
    StopSandbox,
)
from k8sfromscratch.components.kubelet.pods.decisions.backoff import CrashBackoff
from k8sfromscratch.components.kubelet.pods.decisions.container_status import list_container_statuses
from k8sfromscratch.components.kubelet.pods.decisions.plan import Plan, Situation, must_end, plan
from k8sfromscratch.components.kubelet.pods.decisions.report import Report
from k8sfromscratch.components.kubelet.simulated.decisions.behavior import Behavior, Behaviors, InvalidBehavior
from k8sfromscratch.core.containers.runtime_state import (
    Container,
    ContainerState,
    Ending,
    Health,
    PodRuntime,
    Sandbox,
    Waiting,
)

RUNTIME_NAME = "simulated"
TERMINATED, KILLED = 143, 137
"""Exit codes of containers that SIGTERM or SIGKILL ends."""

CONFIG_ERROR = "CreateContainerConfigError"

INSTANT_INITS_MAX = 32
START_PER_INIT_S = 0.02
"""In a pod with more init containers, each one starts after this time for each of them. Each needs its own plan of the
whole pod, so that starting thousands in one step would block all simulated nodes.
"""


@record
class Step:
    """The result of one call of `SimulatedPod.step`: the observed state, and when to call it again.

    `problems` maps the reason of each warning event to its message.
    """

    report: Report
    wake_at: datetime | None
    problems: Mapping[str, str]


@mutable_record
class SimulatedPod:
    """The simulated containers of one pod.

    `ips` are the pod's addresses. They are empty if the pod uses the host's network. `failed_before` is the number of
    failed pods of the same Job.
    """

    pod: Object
    ips: tuple[str, ...]
    host_ips: tuple[str, ...]
    failed_before: int = 0
    _runtime: PodRuntime = field(init=False)
    _containers: dict[str, Container] = field(default_factory=dict)
    """The containers of the runtime by id, while actions change them."""
    _specs: dict[str, Object] = field(default_factory=dict)
    _behaviors: dict[str, Behavior] = field(default_factory=dict)
    _problems: dict[str, str] = field(default_factory=dict)
    _waiting: dict[str, Waiting] = field(default_factory=dict)
    _backoff: CrashBackoff = field(default_factory=CrashBackoff)
    _startable_at: dict[str, datetime] = field(default_factory=dict)
    _stopping: dict[str, datetime] = field(default_factory=dict)
    _stopped: set[str] = field(default_factory=set)
    _ending: Ending | None = None
    _ending_since: datetime | None = None

    def __post_init__(self) -> None:
        self._runtime = runtime_from_status(self.pod, self.ips)

    def step(self, pod: Object, now: datetime) -> Step:
        """Brings the pod to its state at `now`. `pod` is its latest object."""
        self.pod = pod
        self._problems, self._waiting = {}, {}
        self._read_behaviors()
        while True:
            self._end_containers(now)
            planned = plan(pod, self._situation(), self._backoff, now)
            self._note_ending(planned, now)
            self._containers = {container.id: container for container in self._runtime.containers}
            changes = [self._perform(action, now) for action in planned.actions]
            self._runtime = replace(self._runtime, containers=tuple(self._containers.values()))
            if not any(changes):
                break
        for name, waiting in planned.waiting.items():
            self._problems["BackOff"] = f"Back-off restarting failed container {name} in pod {pod['metadata']['name']}"
            self._waiting[name] = waiting
        report = Report(
            runtime=self._runtime,
            health=self._health(now),
            waiting=self._waiting,
            ending=self._ending,
            ended=planned.ended,
            host_ips=self.host_ips,
            runtime_name=RUNTIME_NAME,
        )
        return Step(report, self._next_change(planned, now), self._problems)

    def _read_behaviors(self) -> None:
        """Reads the annotations that define how the containers behave.

        A container with an invalid annotation cannot start or restart. If it is running, it keeps its last behavior.
        """
        behaviors, inits = Behaviors(self.pod), len(spec.init_containers(self.pod))
        self._specs = {container["name"]: container for container in spec.all_containers(self.pod)}
        for position, container in enumerate(self._specs.values()):
            try:
                behavior = behaviors.read(container)
                if inits > INSTANT_INITS_MAX and position < inits:
                    behavior = replace(behavior, start_s=max(behavior.start_s, inits * START_PER_INIT_S))
                self._behaviors[container["name"]] = behavior
            except InvalidBehavior as error:
                self._problems["Failed"] = f"Error: {error}"
                self._waiting[container["name"]] = Waiting(CONFIG_ERROR, str(error))

    def _situation(self) -> Situation:
        return Situation(
            runtime=self._runtime,
            stopping=self._stopping,
            stopped=frozenset(self._stopped),
            ending=self._ending,
            ending_since=self._ending_since,
        )

    def _note_ending(self, planned: Plan, now: datetime) -> None:
        if planned.ending is not None and self._ending is None:
            self._ending = planned.ending
            self._problems[planned.ending.reason] = planned.ending.message
        if self._ending_since is None and (self._ending is not None or must_end(self.pod)):
            self._ending_since = now

    # Actions

    def _perform(self, action: Action, now: datetime) -> bool:
        """Executes an action of the plan. Returns whether the state of a container or sandbox has changed."""
        runtime = self._runtime
        match action:
            case CreateSandbox(attempt):
                sandbox = Sandbox(f"{self.pod['metadata']['uid']}-{attempt}", attempt, True, now, self.ips)
                self._runtime = replace(runtime, sandboxes=(*runtime.sandboxes, sandbox))
            case StartContainer():
                return self._start(action, now)
            case ResizeContainer(container_id, name):
                resources = self._specs.get(name, {}).get("resources") or {}
                self._change_container(container_id, resources=resources)
            case StopContainer(container_id, name, grace_s, restart=restart):
                self._change_container(container_id, must_restart=restart)
                stop_s = self._behavior(name).stop_s
                self._stopping[container_id] = now + timedelta(seconds=min(stop_s, grace_s))
                # A container that needs time to stop changes later.
                return stop_s == 0
            case StopSandbox(sandbox_id):
                self._stopped.add(sandbox_id)
                stopped = (replace(s, ready=False) if s.id == sandbox_id else s for s in runtime.sandboxes)
                self._runtime = replace(runtime, sandboxes=tuple(stopped))
            case RemoveContainer(container_id):
                self._containers.pop(container_id, None)
            case RemoveSandbox(sandbox_id):
                self._runtime = replace(runtime, sandboxes=tuple(s for s in runtime.sandboxes if s.id != sandbox_id))
                self._containers = {c.id: c for c in self._containers.values() if c.sandbox_id != sandbox_id}
        return True

    def _start(self, action: StartContainer, now: datetime) -> bool:
        name = action.name
        if name in self._waiting:
            return False
        behavior = self._behavior(name)
        if behavior.start_error:
            self._waiting[name] = Waiting(behavior.start_error, "simulated by an annotation of the pod")
            self._problems["Failed"] = f"Error: {behavior.start_error}"
            return False
        container = self._specs.get(name, {})
        if action.attempt == 0:
            startable_at = self._startable_at.setdefault(name, now + timedelta(seconds=behavior.start_s))
            if now < startable_at:
                return False
        else:
            self._backoff.note_restart(container, now)
        image = container.get("image", "")
        started = Container(
            id=f"{action.sandbox_id}-{name}-{action.attempt}",
            name=name,
            sandbox_id=action.sandbox_id,
            attempt=action.attempt,
            state=ContainerState.RUNNING,
            created_at=now,
            started_at=now,
            image=image,
            image_ref=image,
            spec_hash=spec.spec_hash(container),
            resources=container.get("resources") or {},
        )
        self._containers[started.id] = started
        return True

    def _change_container(self, container_id: str, **changes: Any) -> None:
        self._containers[container_id] = replace(self._containers[container_id], **changes)

    # Time

    def _behavior(self, name: str) -> Behavior:
        return self._behaviors.get(name) or Behavior()

    def _run_of(self, container: Container) -> tuple[datetime | None, int]:
        """Returns when the container ends by itself, and its exit code."""
        run_s, exit_code = self._behavior(container.name).run_of(self.failed_before + container.attempt)
        started = container.started_at or container.created_at
        return None if math.isinf(run_s) else started + timedelta(seconds=run_s), exit_code

    def _end_containers(self, now: datetime) -> None:
        changed = []
        for container in self._runtime.containers:
            if container.alive:
                stops_at = self._stopping.get(container.id)
                ends_at, exit_code = self._run_of(container)
                if ends_at is not None and ends_at <= now and (stops_at is None or ends_at <= stops_at):
                    reason = self._behavior(container.name).exit_reason
                    container = _ended(container, ends_at, exit_code, reason)
                elif stops_at is not None and stops_at <= now:
                    killed = self._behavior(container.name).stop_s > spec.grace_s(self.pod)
                    container = _ended(container, stops_at, KILLED if killed else TERMINATED)
            changed.append(container)
        self._runtime = replace(self._runtime, containers=tuple(changed))

    def _health(self, now: datetime) -> dict[str, Health]:
        return {
            c.id: Health(ready=(now - (c.started_at or now)).total_seconds() >= self._behavior(c.name).ready_s)
            for c in self._runtime.containers
            if c.alive
        }

    def _next_change(self, planned: Plan, now: datetime) -> datetime | None:
        moments = [planned.wake_at, *self._startable_at.values(), *self._stopping.values()]
        for container in self._runtime.alive():
            moments.append(self._run_of(container)[0])
            ready_s = self._behavior(container.name).ready_s
            if not math.isinf(ready_s):
                moments.append((container.started_at or now) + timedelta(seconds=ready_s))
        return min((moment for moment in moments if moment is not None and moment > now), default=None)


def _ended(container: Container, at: datetime, exit_code: int, reason: str = "") -> Container:
    return replace(container, state=ContainerState.EXITED, finished_at=at, exit_code=exit_code, reason=reason)


def runtime_from_status(pod: Object, ips: tuple[str, ...]) -> PodRuntime:
    """Returns the containers that the pod's status describes, so that a restart of the process does not restart them."""
    status = status_of(pod)
    began = parse_optional_time(status.get("startTime"))
    listed = list_container_statuses(pod)
    if began is None or not any(str(s.get("containerID", "")).startswith(f"{RUNTIME_NAME}://") for s in listed):
        return PodRuntime()
    sandbox = Sandbox(f"{pod['metadata']['uid']}-0", 0, True, began, ips)
    specs = {container["name"]: container for container in spec.all_containers(pod)}
    containers = []
    for each in listed:
        attempt = int(each.get("restartCount") or 0)
        current, last = each.get("state") or {}, each.get("lastState") or {}
        if "waiting" in current:
            # The last run has ended and the next one has not started.
            current, last = last, {}
        containers += [
            _container(specs, each, sandbox, current, attempt),
            _container(specs, each, sandbox, last, attempt - 1),
        ]
    return PodRuntime((sandbox,), tuple(c for c in containers if c is not None))


def _container(
    specs: Mapping[str, Object], status: Object, sandbox: Sandbox, state: Object, attempt: int
) -> Container | None:
    """Returns the container that a ContainerState describes, or None if it describes none."""
    details = state.get("running") or state.get("terminated")
    if not details:
        return None
    identifier = details.get("containerID") or status.get("containerID", "")
    started = parse_optional_time(details.get("startedAt")) or sandbox.created_at
    container = Container(
        id=identifier.removeprefix(f"{RUNTIME_NAME}://"),
        name=status["name"],
        sandbox_id=sandbox.id,
        attempt=attempt,
        state=ContainerState.RUNNING,
        created_at=started,
        started_at=started,
        image=status.get("image", ""),
        image_ref=status.get("imageID", ""),
        spec_hash=spec.spec_hash(specs.get(status["name"], status)),
        resources=status.get("resources"),
    )
    if "running" in state:
        return container
    ended = parse_optional_time(details.get("finishedAt")) or started
    return _ended(container, ended, int(details["exitCode"]), details.get("reason") or "")
