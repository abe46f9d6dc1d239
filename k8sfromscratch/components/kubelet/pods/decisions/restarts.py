"""Container restarts: which ended containers start again, by policies and rules for exit codes (KEP-5307, KEP-5532).

The first of these applies:

    rule         the first of the container's `restartPolicyRules` that matches its exit code
    container    the container's own `restartPolicy`
    pod          the pod's `restartPolicy`. Init containers that have succeeded do not run again.

A rule can also restart all containers of the pod. The kubelet stops them without their preStop hooks, and then starts
the pod again from its first init container, in the same sandbox. No state is necessary: containers that were created
before the end of the container with this rule belong to the last run of the pod. So do those that the kubelet has
started after it, before it noticed the end.

    init    ████
    app         ███████████                    exits with a code of the rule: this moment is `RestartOfAll.at`
    other       ██████████████                 is stopped
    init                       ████
    app                            █████…
"""

from collections.abc import Iterator
from datetime import datetime

from k8sfromscratch.api.objects import Object
from k8sfromscratch.api.pods import spec
from k8sfromscratch.common.records import record
from k8sfromscratch.core.containers.runtime_state import Container, ContainerState, PodRuntime

RESTART, RESTART_ALL = "Restart", "RestartAllContainers"


def is_restarted(pod: Object, container: Object, ended: Container) -> bool:
    """Returns whether the kubelet starts an ended container again."""
    return ended.must_restart or restarts_after(pod, container, ended.exit_code)


def restarts_after(pod: Object, container: Object, exit_code: int) -> bool:
    """Returns whether a container with this exit code starts again."""
    if _find_action(container, exit_code) in (RESTART, RESTART_ALL):
        return True
    policy = spec.container_policy(pod, container)
    return policy == "Always" or (policy == "OnFailure" and exit_code != 0)


def _find_action(container: Object, exit_code: int) -> str:
    """Returns the action of the first rule that matches the exit code, or an empty string."""
    for rule in container.get("restartPolicyRules") or ():
        codes = rule.get("exitCodes") or {}
        if (exit_code in (codes.get("values") or ())) == (codes.get("operator") == "In"):
            return str(rule.get("action", ""))
    return ""


# All containers


@record
class RestartOfAll:
    """The last restart of all containers. `cause` is the container whose end has started it, and `at` its end."""

    cause: Container
    at: datetime
    late: frozenset[str] = frozenset()
    """The IDs of the last run's containers that were created after `at`."""

    def affects(self, container: Container) -> bool:
        """Returns whether the container belongs to the last run of the pod."""
        return container.created_at <= self.at or container.id in self.late


def can_restart_all(pod: Object) -> bool:
    return any(
        rule.get("action") == RESTART_ALL
        for container in spec.all_containers(pod)
        for rule in container.get("restartPolicyRules") or ()
    )


def find_restart_of_all(pod: Object, runtime: PodRuntime) -> RestartOfAll | None:
    """Returns the last restart of all containers that a rule has started, or None."""
    if not can_restart_all(pod):
        return None
    bodies = {each["name"]: each for each in (*spec.init_containers(pod), *spec.regular_containers(pod))}
    causes = [
        RestartOfAll(c, c.finished_at or c.created_at)
        for c in runtime.containers
        if c.state is ContainerState.EXITED and _find_action(bodies.get(c.name) or {}, c.exit_code) == RESTART_ALL
    ]
    last = max(causes, key=lambda restart: restart.at, default=None)
    return None if last is None else RestartOfAll(last.cause, last.at, frozenset(_find_late(pod, runtime, last)))


def _find_late(pod: Object, runtime: PodRuntime, restart: RestartOfAll) -> Iterator[str]:
    """Containers are created in their order. So one after the cause is of the last run if it precedes the cause's successor."""
    cause = restart.cause
    successor = next((c for c in reversed(runtime.history(cause.name)) if c.attempt > cause.attempt), None)
    if successor is not None and successor.attempt != cause.attempt + 1:
        return  # it was removed, long after the restart
    names = [container["name"] for container in (*spec.init_containers(pod), *spec.regular_containers(pod))]
    for name in names[names.index(cause.name) + 1 :]:
        first = next((c for c in reversed(runtime.history(name)) if c.created_at > restart.at), None)
        if first is not None and (successor is None or first.created_at < successor.created_at):
            yield first.id


def is_restarting_all(pod: Object, runtime: PodRuntime) -> bool:
    """Returns whether a restart of all containers has begun, and none has started again."""
    restart = find_restart_of_all(pod, runtime)
    return restart is not None and all(restart.affects(c) for c in runtime.containers)


# The end of the pod


def is_complete(pod: Object, runtime: PodRuntime) -> bool:
    """Returns whether all containers have ended and will not be restarted, so that the pod has succeeded or failed."""
    restart = find_restart_of_all(pod, runtime)

    def has_ended(container: Object) -> bool:
        last = runtime.latest(container["name"])
        if last is None or last.state is not ContainerState.EXITED or (restart is not None and restart.affects(last)):
            return False
        return not is_restarted(pod, container, last)

    for container in spec.init_containers(pod):
        last = runtime.latest(container["name"])
        if last is not None and last.exit_code != 0 and has_ended(container):
            return True
    regular = spec.regular_containers(pod)
    if has_lost_last_sandbox(pod, runtime):
        return not any(last.alive for c in regular if (last := runtime.latest(c["name"])))
    return bool(regular) and all(has_ended(container) for container in regular)


def has_lost_last_sandbox(pod: Object, runtime: PodRuntime) -> bool:
    """Returns whether the sandbox has ended and gets no successor, because containers must not run twice."""
    regular, sandbox = spec.regular_containers(pod), runtime.sandbox
    never_restarts = all(spec.container_policy(pod, container) == "Never" for container in regular)
    has_begun = any(runtime.latest(container["name"]) for container in regular)
    return never_restarts and has_begun and sandbox is not None and not sandbox.ready
