"""Pod state machine: decides the next actions for one pod.

`plan` compares the desired state (the pod) with the observed state (`PodRuntime`) and returns a few actions. The
kubelet executes them in order, observes the runtime again and calls `plan` again, until no action is left. `plan` keeps
no state. After a restart, the kubelet finds the running containers and continues.

The first matching line applies:

    gone          removed from the API: stop everything, then remove everything
    ending        deleted, evicted, past its deadline, or terminal: stop everything, keep containers for their logs
    complete      all regular containers have ended and will not be restarted: stop the sidecars and the sandbox
    no sandbox    no sandbox is ready: stop the containers of the old one, create a new one
    restarting    a rule restarts all containers: stop those of the last run, and continue with the next line
    starting      start init containers and sidecars in their order
    running       restart regular containers according to the restart policy; resize those with changed resources

Ephemeral containers start as soon as the sandbox is ready, also before the init containers have ended. They have no
influence on the state of the pod, and stop with the regular containers.

Regular containers stop first, all at once. Then the sidecars stop one by one, in reverse order of their start
(KEP-753). All share one grace period. Other modules build the status (`status`), the configuration of containers
(`container_config`), and evaluate probes (`probes`).
"""

from collections.abc import Mapping
from dataclasses import field, replace
from datetime import datetime, timedelta

from k8sfromscratch.api.objects import Object, is_deleting, spec_of, status_of
from k8sfromscratch.api.pods import spec
from k8sfromscratch.api.times import parse_optional_time
from k8sfromscratch.common.records import record
from k8sfromscratch.components.kubelet.decisions.resize import find_change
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
from k8sfromscratch.components.kubelet.pods.decisions.restarts import (
    RestartOfAll,
    find_restart_of_all,
    has_lost_last_sandbox,
    is_complete,
    is_restarted,
    is_restarting_all,
)
from k8sfromscratch.components.kubelet.probes.decisions.probes import health_before_probes
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, Ending, Health, PodRuntime, Waiting

GRACE_MIN_S = 1.0
"""Minimum time between SIGTERM and SIGKILL, even if the pod's grace period has passed."""

KEPT_CONTAINERS = 2
"""Number of containers to keep per name: the current one, and the previous one for `kubectl logs --previous` and
lastState.
"""


@record
class Situation:
    """The observed state of a pod.

    `health` contains the probe results by container id. It has no entry for a container without probes or results.
    `stopping` contains the time of the SIGKILL by container id, for containers that are being stopped.
    `stopped` contains the ids of sandboxes that were stopped and whose networks were released.
    `ending_since` is when the kubelet first saw that the pod must end.
    `gone` is true if the pod was removed from the API.
    `outdated` contains the ids of containers that must restart, because a limit of their pod has changed.
    """

    runtime: PodRuntime = field(default_factory=PodRuntime)
    health: Mapping[str, Health] = field(default_factory=dict)
    stopping: Mapping[str, datetime] = field(default_factory=dict)
    stopped: frozenset[str] = frozenset()
    ending: Ending | None = None
    ending_since: datetime | None = None
    gone: bool = False
    outdated: frozenset[str] = frozenset()


@record
class Plan:
    """The next actions for a pod.

    `wake_at` is when to plan again at the latest. `waiting` contains the containers that must not start yet, with the
    reason. `ended` is true if no container of the pod runs or will run again. `later_stops` are those of
    sidecars that wait for other containers. Their preStop hooks run at once.
    """

    actions: tuple[Action, ...] = ()
    wake_at: datetime | None = None
    waiting: Mapping[str, Waiting] = field(default_factory=dict)
    ending: Ending | None = None
    ended: bool = False
    notices: tuple[Notice, ...] = ()
    later_stops: tuple[StopContainer, ...] = ()


def plan(pod: Object, situation: Situation, backoff: CrashBackoff, now: datetime) -> Plan:
    """Returns the next actions for a pod."""
    if situation.gone:
        return _remove(pod, situation, now)
    ending, deadline = find_ending(pod, situation, now)
    if ending is not None or must_end(pod) or is_complete(pod, situation.runtime):
        return _end(pod, situation, now, ending)
    kept = _keep_running(pod, situation, backoff, now)
    actions = kept.actions + _prune(situation.runtime, kept.actions)
    return replace(kept, actions=actions, wake_at=_earliest(kept.wake_at, deadline))


def must_end(pod: Object) -> bool:
    return is_deleting(pod) or spec.is_terminal(pod)


def find_ending(pod: Object, situation: Situation, now: datetime) -> tuple[Ending | None, datetime | None]:
    """Returns why the pod must end although it is not deleted, or None, and the time at which its deadline ends."""
    if situation.ending is not None:
        return situation.ending, None
    limit_s = spec_of(pod).get("activeDeadlineSeconds")
    started = parse_optional_time(status_of(pod).get("startTime"))
    if limit_s is None or started is None or must_end(pod):
        return None, None
    deadline = started + timedelta(seconds=int(limit_s))
    if now >= deadline:
        return Ending("DeadlineExceeded", "Pod was active on the node longer than the specified deadline"), None
    return None, deadline


# Ending


def _end(pod: Object, situation: Situation, now: datetime, ending: Ending | None) -> Plan:
    alive = situation.runtime.alive()
    if alive:
        return replace(_stop_in_order(pod, alive, situation, now), ending=ending)
    sandboxes = tuple(StopSandbox(s.id) for s in situation.runtime.sandboxes if s.id not in situation.stopped)
    return Plan(sandboxes, ending=ending, ended=not sandboxes)


def _remove(pod: Object, situation: Situation, now: datetime) -> Plan:
    ended = _end(pod, situation, now, None)
    if not ended.ended:
        return ended
    removals = tuple(RemoveSandbox(s.id) for s in situation.runtime.sandboxes)
    sandbox_ids = {s.id for s in situation.runtime.sandboxes}
    orphans = tuple(
        RemoveContainer(c.id, c.name) for c in situation.runtime.containers if c.sandbox_id not in sandbox_ids
    )
    return Plan(orphans + removals, ended=not (orphans or removals))


def _stop_in_order(pod: Object, alive: list[Container], situation: Situation, now: datetime) -> Plan:
    since = situation.ending_since or now
    grace_s: float = spec.grace_s(pod)
    if situation.ending is not None and situation.ending.grace_s is not None:
        grace_s = min(grace_s, situation.ending.grace_s)
    due = max(since + timedelta(seconds=grace_s), now + timedelta(seconds=GRACE_MIN_S))
    stops = [_stop(c, due, now, situation.stopping, f"Stopping container {c.name}") for c in alive]
    first = {container.id for container in _next_to_end(pod, alive)}
    return Plan(
        tuple(stop for stop in stops if stop is not None and stop.id in first),
        later_stops=tuple(stop for stop in stops if stop is not None and stop.id not in first),
    )


def _next_to_end(pod: Object, alive: list[Container]) -> list[Container]:
    order = {c["name"]: position for position, c in enumerate(spec.sidecars(pod))}
    others = [c for c in alive if c.name not in order]
    return others or [max(alive, key=lambda c: (order[c.name], c.attempt))]


def _stop(
    container: Container, due: datetime, now: datetime, stopping: Mapping[str, datetime], message: str
) -> StopContainer | None:
    """Returns the action that stops a container.

    Returns None if the container is already being stopped, unless the new grace period ends earlier.
    """
    current_due = stopping.get(container.id)
    if current_due is not None and current_due <= due + timedelta(seconds=0.5):
        return None
    return StopContainer(container.id, container.name, (due - now).total_seconds(), message)


# Running


def _keep_running(pod: Object, situation: Situation, backoff: CrashBackoff, now: datetime) -> Plan:
    runtime = situation.runtime
    sandbox = runtime.sandbox
    if sandbox is None:
        return Plan((CreateSandbox(0),))
    orphans = [c for c in runtime.alive() if c.sandbox_id != sandbox.id or not sandbox.ready]
    lost = Notice(sandbox.id, "Normal", "SandboxChanged", "Pod sandbox changed, it will be killed and re-created.")
    if orphans:
        is_replaced = not sandbox.ready and not has_lost_last_sandbox(pod, runtime)
        return replace(_stop_in_order(pod, orphans, situation, now), notices=(lost,) if is_replaced else ())
    if not sandbox.ready:
        old = tuple(StopSandbox(s.id) for s in runtime.sandboxes if s.id not in situation.stopped)
        return Plan((*old, CreateSandbox(sandbox.attempt + 1)), notices=(lost,))
    restart = find_restart_of_all(pod, runtime)
    if restart is not None and (old_run := [c for c in runtime.alive() if restart.affects(c)]):
        return Plan(_stop_old_run(old_run, restart, situation))
    step = _ContainerPass(pod, situation, backoff, now, sandbox.id, restart)
    if restart is not None and is_restarting_all(pod, runtime) and step.is_delayed(restart.cause):
        return Plan((), step.wake_at, step.waiting, notices=tuple(step.notices))
    step.start_ephemeral()
    if step.start_in_order():
        step.keep_regular()
    return Plan(tuple(step.actions), step.wake_at, step.waiting, notices=tuple(step.notices))


def _stop_old_run(containers: list[Container], restart: RestartOfAll, situation: Situation) -> tuple[Action, ...]:
    message = f"Stopping container {{}}, because the exit of container {restart.cause.name} restarts all containers"
    return tuple(
        StopContainer(c.id, c.name, GRACE_MIN_S, message.format(c.name), has_hook=False)
        for c in containers
        if c.id not in situation.stopping
    )


class _ContainerPass:
    """Checks each container of a pod whose sandbox is ready, and collects the actions."""

    def __init__(
        self,
        pod: Object,
        situation: Situation,
        backoff: CrashBackoff,
        now: datetime,
        sandbox_id: str,
        restart: RestartOfAll | None,
    ) -> None:
        self.actions: list[Action] = []
        self.notices: list[Notice] = []
        self.waiting: dict[str, Waiting] = {}
        self.wake_at: datetime | None = None
        self._pod = pod
        self._containers = {container["name"]: container for container in spec.all_containers(pod)}
        self._situation = situation
        self._runtime = situation.runtime
        self._backoff = backoff
        self._now = now
        self._sandbox_id = sandbox_id
        self._restart_of_all = restart

    def start_ephemeral(self) -> None:
        """Starts each ephemeral container that has never run, not even in an earlier sandbox."""
        for container in spec.ephemeral_containers(self._pod):
            last = self._runtime.latest(container["name"])
            if last is None or last.state is ContainerState.CREATED:
                self._ensure_running(container)

    def start_in_order(self) -> bool:
        """Starts init containers and sidecars. Returns whether the regular containers may run.

        After the first regular container was created in this sandbox, init containers never run again. Then this method
        only restarts sidecars.
        """
        initialized = any(self._find_current(c["name"]) for c in spec.regular_containers(self._pod))
        for container in spec.init_containers(self._pod):
            if spec.is_sidecar(container):
                started = self._ensure_running(container)
                if not started and not initialized:
                    return False
            elif not initialized:
                last = self._find_current(container["name"])
                if last is not None and last.state is ContainerState.EXITED and last.exit_code == 0:
                    continue
                self._ensure_running(container)
                return False
        return True

    def keep_regular(self) -> None:
        for container in spec.regular_containers(self._pod):
            self._ensure_running(container)

    def _find_current(self, name: str) -> Container | None:
        """Returns the newest container with this name if it belongs to the current run of the pod, else None."""
        last, restart = self._runtime.latest(name), self._restart_of_all
        if last is None or last.sandbox_id != self._sandbox_id or (restart is not None and restart.affects(last)):
            return None
        return last

    def _ensure_running(self, container: Object) -> bool:
        """Starts or restarts the container if necessary. Returns whether it runs and has started."""
        name = container["name"]
        last = self._find_current(name)
        if last is None:
            earlier = self._runtime.latest(name)
            self._start(name, 0 if earlier is None else earlier.attempt + 1)
        elif last.state is ContainerState.CREATED:
            self.actions.append(RemoveContainer(last.id, name))
            self._start(name, last.attempt)
        elif last.state is ContainerState.EXITED:
            if is_restarted(self._pod, container, last) and not self.is_delayed(last):
                self._start(name, last.attempt + 1)
        else:
            return self._check_running(container, last)
        return False

    def _check_running(self, container: Object, last: Container) -> bool:
        health = self._situation.health.get(last.id) or health_before_probes(container)
        grace_s: float = spec.grace_s(self._pod)
        change, is_changed = find_change(container, last.resources), False
        if last.state is ContainerState.UNKNOWN:
            message = f"Container {last.name} is in an unknown state, will be restarted"
        elif last.spec_hash and last.spec_hash != spec.spec_hash(container):
            message = f"Container {last.name} definition changed, will be restarted"
            is_changed = True
        elif health.failed:
            message = self._describe_failure(container, last, health.failed)
            grace_s = grace_s if health.failed_grace_s is None else min(health.failed_grace_s, spec.GRACE_MAX_S)
        elif change == "restart" or last.id in self._situation.outdated:
            message = f"Container {last.name} resize requires restart"
        else:
            if change == "resize" and last.id not in self._situation.stopping:
                self.actions.append(ResizeContainer(last.id, last.name))
            return health.started
        due = self._now + timedelta(seconds=max(grace_s, GRACE_MIN_S))
        if last.id not in self._situation.stopping:
            restart = is_changed or spec.container_policy(self._pod, container) != "Never"
            self.actions.append(StopContainer(last.id, last.name, (due - self._now).total_seconds(), message, restart))
        return False

    def _describe_failure(self, container: Object, failed: Container, message: str) -> str:
        """Returns the message for the stop after a failed probe. The last regular container ends the whole pod."""
        if container in spec.sidecars(self._pod):
            return message.replace("Container", "Init container", 1)
        if spec.container_policy(self._pod, container) != "Never":
            return f"{message}, will be restarted"
        regular = {each["name"] for each in spec.regular_containers(self._pod)}
        has_others = any(c.name in regular and c.id != failed.id for c in self._runtime.alive())
        return message if has_others else f"Stopping container {failed.name}"

    def is_delayed(self, ended: Container) -> bool:
        """Returns whether an ended container must not start again yet, because it has often been restarted."""
        name = ended.name
        container = self._containers.get(name, {})
        due = self._backoff.until(container, ended.finished_at or ended.created_at, self._now)
        if due is None:
            return False
        pod = "{name}_{namespace}({uid})".format_map(self._pod["metadata"])
        delay_s = round(self._backoff.delay_s(container, self._now))
        delay = f"{delay_s // 60}m{delay_s % 60}s" if delay_s >= 60 else f"{delay_s}s"
        message = f"back-off {delay} restarting failed container={name} pod={pod}"
        self.waiting[name] = Waiting("CrashLoopBackOff", message)
        message = f"Back-off restarting failed container {name} in pod {pod}"
        self.notices.append(Notice(ended.id, "Warning", "BackOff", message, name))
        self.wake_at = _earliest(self.wake_at, due)
        return True

    def _start(self, name: str, attempt: int) -> None:
        self.actions.append(StartContainer(name, self._sandbox_id, attempt))


def _prune(runtime: PodRuntime, actions: tuple[Action, ...]) -> tuple[Action, ...]:
    """Removes ended containers that are no longer kept, and old sandboxes without containers."""
    named = {a.id for a in actions if isinstance(a, RemoveContainer | StopSandbox)}
    removed: list[Action] = []
    kept_in: set[str] = set()
    for name in sorted({c.name for c in runtime.containers}):
        for position, container in enumerate(runtime.history(name)):
            if position >= KEPT_CONTAINERS and not container.alive and container.id not in named:
                removed.append(RemoveContainer(container.id, name))
            else:
                kept_in.add(container.sandbox_id)
    newest = runtime.sandbox
    removed += [
        RemoveSandbox(s.id)
        for s in runtime.sandboxes
        if newest is not None and s.id != newest.id and s.id not in kept_in and s.id not in named
    ]
    return tuple(removed)


def _earliest(a: datetime | None, b: datetime | None) -> datetime | None:
    return min((m for m in (a, b) if m is not None), default=None)
