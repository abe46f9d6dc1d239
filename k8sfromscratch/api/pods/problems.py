"""Finds the reason why a pod does not run, in its status and its Events.

`ContainerCreating`, `ImagePullBackOff` and `CrashLoopBackOff` are symptoms. The cause is the message of the scheduler, the
runtime or the registry, which is often only in an Event.

The provisioner prints the cause in one line. `tools.explain.pods` explains it for `kfs why`, with a remedy.
"""

from collections.abc import Iterable, Sequence

from k8sfromscratch.api.conditions import condition_of
from k8sfromscratch.api.objects import Object, metadata_of, spec_of, status_of

SYMPTOMS = ("ContainerCreating", "PodInitializing", "ImagePullBackOff", "CrashLoopBackOff")
VOLUME_PROBLEMS = ("FailedMount", "FailedAttachVolume", "FailedMapVolume")
SANDBOX_PROBLEMS = ("FailedCreatePodSandBox", "NetworkNotReady")
"""Reasons of Events for problems before the first container."""
NO_SCHEDULER = "no scheduler has processed it"
HEAD_CHARACTERS = 150
TAIL_CHARACTERS = 350
"""Of a long message. Its beginning names the step, and its end the innermost error."""


def shorten(message: str) -> str:
    """Returns the message in one line, without the middle of a long one."""
    line = " ".join(message.split())
    if len(line) <= HEAD_CHARACTERS + TAIL_CHARACTERS:
        return line
    return f"{line[:HEAD_CHARACTERS]} … {line[-TAIL_CHARACTERS:]}"


def select_events(subject: Object, events: Iterable[Object]) -> list[Object]:
    """Returns the Events about an object, the oldest first."""
    uid = subject["metadata"].get("uid")
    own = [event for event in events if event.get("involvedObject", {}).get("uid") == uid]
    return sorted(own, key=get_event_time)


def get_event_time(event: Object) -> str:
    """Returns the time of an event's last occurrence. The format sorts by time."""
    observed = (
        (event.get("series") or {}).get("lastObservedTime") or event.get("lastTimestamp") or event.get("eventTime")
    )
    return str(observed or metadata_of(event).get("creationTimestamp", ""))


def describe_reason(source: Object) -> str:
    """Returns `reason: message` of an Event, a condition, a status or a container's state."""
    return shorten(": ".join(filter(None, (source.get("reason"), source.get("message")))))


def find_cause(pod: Object, warnings: Sequence[Object]) -> str:
    """Returns the error that keeps the pod from running, or "" if no component has reported one."""
    status = status_of(pod)
    if not spec_of(pod).get("nodeName"):
        return describe_reason(condition_of(pod, "PodScheduled") or {})
    if status.get("reason"):
        return describe_reason(status)
    if obstacle := find_obstacle(pod, warnings):
        return describe_reason(obstacle)
    for container in _list_unready_containers(pod):
        if cause := _explain_container(container):
            return cause
    return describe_reason(find_warning(pod, warnings) or {})


def find_obstacle(pod: Object, warnings: Iterable[Object]) -> Object | None:
    """Returns the Event about the volume or the sandbox that keeps a pod from starting again, for example after a reboot.

    Such a pod keeps the phase Running, and its containers show only how they have ended.
    """
    states = [container.get("state") or {} for container in status_of(pod).get("containerStatuses") or ()]
    has_ended = status_of(pod).get("phase") == "Running" and not any("running" in state for state in states)
    return next(filter(is_obstacle, select_events(pod, warnings)[-1:]), None) if has_ended else None


def is_obstacle(event: Object) -> bool:
    return event.get("reason") in (*VOLUME_PROBLEMS, *SANDBOX_PROBLEMS)


def find_warning(pod: Object, warnings: Iterable[Object]) -> Object | None:
    """Returns the latest Event that can be the cause for a pod with a node."""
    causes = [event for event in select_events(pod, warnings) if not _is_symptom(event)]
    return causes[-1] if causes else None


def describe_problem(pod: Object, warnings: Sequence[Object] | None = None) -> str:
    """Returns the result of `find_cause`, or else the state in which the pod waits. All messages of the provisioner use it.

    `warnings` is None if the caller has not read the Events.
    """
    if cause := find_cause(pod, warnings or ()):
        return cause
    if not spec_of(pod).get("nodeName"):
        return NO_SCHEDULER
    if not status_of(pod).get("containerStatuses"):
        return "its kubelet has not reported"
    for container in _list_unready_containers(pod):
        if waiting := container.get("state", {}).get("waiting"):
            silence = "" if warnings is None else ", and no component reports an error"
            return f"it stays in {describe_reason(waiting)}{silence}"
    return "it is not ready"


def _list_unready_containers(pod: Object) -> Sequence[Object]:
    """Returns all containers if each is ready, because one that ends again and again is ready in between."""
    status = status_of(pod)
    containers = (*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ()))
    return [container for container in containers if not container.get("ready")] or containers


def _explain_container(container: Object) -> str:
    state = container.get("state", {})
    waiting = state.get("waiting", {})
    if waiting.get("reason") and waiting["reason"] not in SYMPTOMS:
        return describe_reason(waiting)
    ended = state.get("terminated") or container.get("lastState", {}).get("terminated")
    if ended and (ended.get("exitCode") or waiting.get("reason") == "CrashLoopBackOff"):
        return (
            f"the container {container['name']} ends with exit code {ended.get('exitCode')}, {describe_reason(ended)}"
        )
    return ""


def _is_symptom(event: Object) -> bool:
    """A pod with a node has overcome its FailedScheduling."""
    is_repetition = event.get("message") in ("Error: ErrImagePull", "Error: ImagePullBackOff")
    return is_repetition or event.get("reason") in ("BackOff", "FailedScheduling")
